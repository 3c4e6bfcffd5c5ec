//! Do two builds work together? `tests/tools/compat/run` builds this program in both trees, and starts it.
//!
//! `trials`, `services`, `routers`, `recalls` and `streams` list what is tried, and `process` runs the programs.
//! `typed` has programs that use only what the first release has. `typed_services` needs commit cbebb1c, which also
//! brought the feature `websocket`; so that feature tells the two apart. `typed_journal` needs the feature `jetstream`.

#![allow(clippy::print_stdout, reason = "the program reports, and its parts talk through pipes")]

mod process;
mod recalls;
mod routers;
mod services;
mod streams;
mod trials;
mod typed;
#[cfg(feature = "jetstream")]
mod typed_journal;
#[cfg(feature = "websocket")]
mod typed_services;

use std::path::Path;
use std::process::ExitCode;

use process::{Build, Outcome};
use trials::Trial;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["try", newest, old, new] => try_all(&trials_up_to(newest), Path::new(old), Path::new(new)),
        #[cfg(feature = "jetstream")]
        ["journal", url, folder] => typed_journal::run(url, folder),
        #[cfg(feature = "websocket")]
        ["services", program] => typed_services::run(program),
        ["ask"] => typed::ask(),
        ["answer"] => typed::answer(),
        ["refuse", role] => typed::refuse(role == "subscriber"),
        _ => Err("start this program with tests/tools/compat/run".into()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the trials for a release, by the name of the newest kind that it has.
fn trials_up_to(newest: &str) -> Vec<(&'static str, Trial)> {
    let kinds = [
        ("first", &trials::ALL[..]),
        ("services", &services::ALL),
        ("services", &routers::ALL),
        ("recalls", &recalls::ALL),
        ("streams", &streams::ALL),
    ];
    let last =
        kinds.iter().rposition(|(name, _)| *name == newest).expect("the script names a kind");
    kinds[..=last].iter().flat_map(|(_, trials)| trials.iter().copied()).collect()
}

fn try_all(trials: &[(&str, Trial)], old: &Path, new: &Path) -> Outcome {
    let mut failures = 0;
    for (name, trial) in trials {
        for (direction, from, to) in [("old to new", old, new), ("new to old", new, old)] {
            let home = tempfile::tempdir()?;
            match trial(&Build::new(from, home.path()), &Build::new(to, home.path())) {
                Ok(()) => println!("ok     {direction}  {name}"),
                Err(error) => {
                    println!("FAILS  {direction}  {name}: {error}");
                    failures += 1;
                }
            }
        }
    }

    let total = 2 * trials.len();
    if failures > 0 {
        return Err(format!("{failures} of {total} trials have failed").into());
    }
    println!("all {total} trials hold");
    Ok(())
}
