//! Trials of journals in a stream. The first build writes first.

use std::fs;

use crate::process::{Build, Outcome, expect};
use crate::trials::Trial;

pub(crate) const ALL: [(&str, Trial); 2] = [
    ("mirrors follow saves and prunes, and a standby takes over", mirrors_and_a_standby),
    ("a standby follows a shape that grows, and takes over", a_shape_that_grows),
];

fn a_shape_that_grows(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let server = from.start(&std::env::var("NATS_SERVER")?, "-a 127.0.0.1 -p -1 -js -sd server")?;
    let url = format!("nats://{}/trades", server.read_note("client connections on ")?);
    from.command(&format!("journal create {url} writer --replicas 1"))?.succeed()?;
    let mut writer = from.typed(&format!("trades {url} writer"))?;
    writer.write_line("7")?;
    writer.expect_lines(&["standing by", "stored 1"])?;

    let mut standby = to.typed(&format!("trades {url} standby"))?;
    standby.expect_lines(&["standing by", "read 7"])?;
    writer.write_line("-7")?;
    standby.expect_lines(&["read -7"])?;
    expect(writer.end()?.0, Some(0))?;
    standby.write_line("-8")?;
    standby.expect_lines(&["stored 3"])?;

    from.typed(&format!("trades {url} writer"))?.expect_lines(&[
        "standing by",
        "read 7",
        "read -7",
        "read -8",
    ])?;
    to.command("journal check standby")?.succeed().map(drop)
}

fn mirrors_and_a_standby(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let server = from.start(&std::env::var("NATS_SERVER")?, "-a 127.0.0.1 -p -1 -js -sd server")?;
    let url = format!("nats://{}/lines", server.read_note("client connections on ")?);
    from.command(&format!("journal create {url} writer --replicas 1"))?.succeed()?;
    let mut writer = from.typed(&format!("journal {url} writer"))?;
    writer.write_line("line 1")?;
    writer.expect_lines(&["standing by", "1"])?;

    let mut standby = to.typed(&format!("journal {url} standby"))?;
    standby.expect_lines(&["standing by"])?;
    let mirror = to.command(&format!("journal mirror {url} mirror"))?;
    mirror.read_note("caught up")?;
    let reader = to.command("journal cat mirror --follow --after 1")?;
    for number in 2..=20 {
        let service = if number <= 10 { &mut writer } else { &mut standby };
        service.write_line(&format!("line {number}"))?;
        service.expect_lines(&[number.to_string()])?;
        reader.expect_lines(&[format!("line {number}")])?;
        if number % 10 == 0 {
            expect(service.end()?.0, Some(0))?;
        }
    }
    drop(mirror);

    // Each build goes on in a folder of the other one, and fills a new one from the purged stream.
    let snapshot_in = |folder| fs::read(to.file(&format!("{folder}/{:020}.snapshot", 20)));
    for (build, folder) in [(from, "mirror"), (to, "writer"), (from, "first"), (to, "second")] {
        build.command(&format!("journal mirror {url} {folder} --once"))?.succeed()?;
        build.command(&format!("journal check {folder}"))?.succeed()?;
        expect(
            build.command(&format!("journal cat {folder} --after 19"))?.succeed()?,
            vec!["line 20".into()],
        )?;
        expect(snapshot_in(folder)?, snapshot_in("standby")?)?;
    }
    Ok(())
}
