//! Trials of journals in a stream. The first build writes first.

use std::fs;

use crate::process::{Build, Outcome, Process, expect};
use crate::trials::Trial;

pub(crate) const ALL: [(&str, Trial); 2] = [
    ("mirrors follow saves and prunes, and a standby takes over", mirrors_and_a_standby),
    ("a standby follows a shape that grows, and takes over", a_shape_that_grows),
];

/// The old build cannot read the records of a new `Durable`, so these trials have one direction.
pub(crate) const UPGRADES: [(&str, Trial); 2] = [
    (
        "a `Durable` takes over from a killed one, with its keys, events and timers",
        a_killed_durable,
    ),
    ("the old `Durable` starts again while the new one has recorded nothing", a_rollback),
];

/// Starts a server, and creates a stream from the directory `writer`. Returns the server and the stream's URL.
fn create_stream(build: &Build<'_>, name: &str) -> Outcome<(Process, String)> {
    let server =
        build.start(&std::env::var("NATS_SERVER")?, "-a 127.0.0.1 -p -1 -js -sd server")?;
    let url = format!("nats://{}/{name}", server.read_note("client connections on ")?);
    build.command(&format!("journal create {url} writer --replicas 1"))?.succeed()?;
    Ok((server, url))
}

/// Gives a [till](crate::typed_durable) each command, and checks its answer.
fn converse(till: &mut Process, dialogue: &[(&str, &str)]) -> Outcome {
    for (command, answer) in dialogue {
        till.write_line(command)?;
        till.expect_lines(&[answer])?;
    }
    Ok(())
}

fn a_killed_durable(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let (_server, url) = create_stream(from, "till")?;
    let mut writer = from.typed(&format!("durable {url} writer"))?;
    writer.expect_lines(&["standing by"])?;
    converse(&mut writer, &[("pay a 5", "5"), ("save", "saved"), ("pay b 7", "12")])?;

    // The standby loads a snapshot, replays a record, and then follows. The loan is due before the lease ends.
    let mut standby = to.typed(&format!("durable {url} standby"))?;
    standby.expect_lines(&["standing by"])?;
    converse(&mut writer, &[("lend c 100", "112")])?;
    drop(writer);
    converse(
        &mut standby,
        &[
            ("events 4", "1: 5, 2: 7, 3: 100, 4: -100"),
            ("pay a 5", "5"),
            ("pay b 7", "12"),
            ("lend c 100", "112"),
            ("pay a 6", "key reused"),
            ("pay b 6", "key reused"),
            ("pay d 1", "13"),
        ],
    )?;

    // The new build starts in the directory that the old one was killed in, and takes over after a close.
    let mut restarted = to.typed(&format!("durable {url} writer"))?;
    restarted.expect_lines(&["standing by"])?;
    standby.succeed()?;
    converse(
        &mut restarted,
        &[
            ("pay a 5", "5"),
            ("pay d 1", "13"),
            ("pay d 2", "key reused"),
            ("pay e 2", "15"),
            ("events 6", "1: 5, 2: 7, 3: 100, 4: -100, 5: 1, 6: 2"),
        ],
    )?;
    restarted.succeed().map(drop)
}

fn a_rollback(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let (_server, url) = create_stream(from, "till")?;
    let runs: [(_, &[_]); 3] = [
        (from, &[("pay a 5", "5")]),
        (to, &[("pay a 5", "5"), ("save", "saved")]),
        (from, &[("pay a 5", "5"), ("pay b 1", "6")]),
    ];
    for (build, dialogue) in runs {
        let mut writer = build.typed(&format!("durable {url} writer"))?;
        writer.expect_lines(&["standing by"])?;
        converse(&mut writer, dialogue)?;
        writer.succeed()?;
    }
    Ok(())
}

fn a_shape_that_grows(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let (_server, url) = create_stream(from, "trades")?;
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
    let (_server, url) = create_stream(from, "lines")?;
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
