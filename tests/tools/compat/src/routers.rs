//! Trials of routers and their clients. The first build exposes.

use std::fs;

use crate::process::{Build, Outcome, Process, expect};
use crate::trials::{Trial, pass_states};

pub(crate) const ALL: [(&str, Trial); 4] = [
    ("states pass a router between clients of the other build", foreign_clients),
    ("states pass a router below a router of the other build", two_levels),
    ("states reach the client of a router that is a node", router_is_node),
    ("a token file admits, denies and refuses clients", tokens),
];

/// Returns a router and its URL.
fn router(build: &Build<'_>, options: &str) -> Outcome<(Process, String)> {
    let router = build.command(format!("router --bind ws://127.0.0.1:0 {options}").trim())?;
    let url = router.read_note("listening at ")?.split(';').next().unwrap_or_default().to_owned();
    Ok((router, url))
}

/// Passes states between two commands, which the options connect.
fn pass(exposing: (&Build<'_>, &str), observing: (&Build<'_>, &str)) -> Outcome {
    let observer = observing.0.command(format!("observe 1 {}", observing.1).trim())?;
    pass_states(&mut exposing.0.command(format!("expose 1 {}", exposing.1).trim())?, &observer)
}

fn foreign_clients(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let (_router, url) = router(to, "")?;
    let observer = from.command(&format!("observe 1 -u {url} --name reader"))?;
    from.wait_until_shown(&format!("objects -u {url}"), "reader")?;
    let mut exposer = from.command(&format!("expose 1 -u {url} --exit"))?;
    pass_states(&mut exposer, &observer)?;
    exposer.succeed().map(drop)
}

fn two_levels(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let (_root, root) = router(to, "")?;
    let (_branch, branch) = router(from, &format!("--upstream {root}"))?;
    let (at_root, at_branch) = (format!("-u {root}"), format!("-u {branch}"));
    pass((from, &at_branch), (to, &at_root))?;
    pass((to, &at_root), (from, &at_branch))
}

fn router_is_node(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let (_router, url) = router(to, "--node --open")?;
    pass((from, ""), (from, &format!("-u {url}")))
}

fn tokens(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let mut entries = String::new();
    for (name, right) in [("sensor", "expose"), ("dashboard", "observe")] {
        let token = from.command("secret")?.succeed()?.concat();
        fs::write(from.file(name), format!("{token}\n"))?;
        entries +=
            &format!("{{\"name\": \"{name}\", \"token\": \"{token}\", \"{right}\": true}}\n");
    }
    fs::write(to.file("tokens"), entries)?;
    let (_router, url) = router(to, "--tokens tokens")?;
    let [sensor, dashboard] =
        ["sensor", "dashboard"].map(|name| format!("-u {url} --token-file {name}"));

    expect(from.command(&format!("observe 1 -u {url}"))?.end()?.0, Some(3))?;
    expect(from.command(&format!("observe 1 {sensor}"))?.end()?.0, Some(3))?;
    pass((from, &sensor), (from, &dashboard))
}
