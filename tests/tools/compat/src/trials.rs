//! Trials of topics and objects. The first build sends, and the second one receives.
//!
//! The two share one state folder, unless a trial has a secret.

use std::fs;

use crate::process::{Build, Outcome, Process, expect};

pub(crate) type Trial = fn(&Build<'_>, &Build<'_>) -> Outcome;

pub(crate) const ALL: [(&str, Trial); 12] = [
    ("`members` shows the nodes of both builds, and their versions", members),
    ("lines reach a running subscriber", running_subscriber),
    ("lines reach a later subscriber", later_subscriber),
    ("a secret file admits a node", secret_file),
    ("a node with two secrets meets a node with either one", two_secrets),
    ("a key selects one subscriber from both builds", keys),
    ("a line that is too large is undelivered alone", large_line),
    ("lines for an ended subscriber are undelivered", ended_subscriber),
    ("typed messages arrive equal, and so does the clock", typed_messages),
    ("both ends are told of another schema", other_schema),
    ("states reach an observer that is the home", observer_is_home),
    ("states reach an observer from the home", exposer_is_home),
];

/// Writes lines of many lengths into the file `lines`.
pub(crate) fn write_lines(build: &Build<'_>, count: usize) -> Outcome<Vec<String>> {
    let line = |number| format!("{number} {}", "é".repeat(number % 100));
    let lines: Vec<_> = (0..count).map(line).collect();
    fs::write(build.file("lines"), lines.join("\n"))?;
    Ok(lines)
}

pub(crate) fn read_lines(build: &Build<'_>, name: &str) -> Outcome<Vec<String>> {
    Ok(fs::read_to_string(build.file(name))?.lines().map(str::to_owned).collect())
}

/// Returns what `--version` prints behind the name of the command.
fn version_of(build: &Build<'_>) -> Outcome<String> {
    let line = build.command("--version")?.succeed()?.concat();
    Ok(line.strip_prefix("mainspring ").ok_or("no version")?.to_owned())
}

/// The first build lists a node of each build.
fn members(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let versions = [version_of(from)?, version_of(to)?];
    let _nodes =
        [from.command("subscribe first --name a")?, to.command("subscribe second --name b")?];

    // The nodes need a moment to open their topics, and to meet.
    let is_shown = (0..20).any(|_| expect_members(from, &versions).is_ok());
    if is_shown { Ok(()) } else { expect_members(from, &versions) }
}

/// Checks what `members` shows of the node `a`, which is of the same build, and of the node `b`.
fn expect_members(build: &Build<'_>, [own, other]: &[String; 2]) -> Outcome {
    let expected = [["node", "topics", "version"], ["a", "first", own], ["b", "second", other]];
    let expected = expected.iter().map(|row| row.join(" "));

    let without_address = |row: &String| {
        let words = row.split_whitespace().enumerate().filter(|&(column, _)| column != 1);
        Vec::from_iter(words.map(|(_, word)| word)).join(" ")
    };
    let table = build.command("members")?.succeed()?;
    expect(Vec::from_iter(table.iter().map(without_address)), expected.collect())?;

    let all: serde_json::Value = build.command("members --json")?.succeed()?.concat().parse()?;
    let shown = [0, 1].map(|node| all["nodes"][node]["version"].as_str());
    expect(shown, [Some(own.as_str()), Some(other.as_str())])
}

fn running_subscriber(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 50_000)?;
    let subscriber = to.command("subscribe t --name reader")?;
    from.wait_until_shown("members", "reader")?;
    from.command("publish t lines")?.succeed()?;
    subscriber.expect_lines(&lines)
}

fn later_subscriber(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 1000)?;
    let publisher = from.command("publish t lines --name writer")?;
    to.wait_until_shown("members", "writer")?;
    let subscriber = to.command("subscribe t")?;
    subscriber.expect_lines(&lines)?;
    publisher.succeed().map(drop)
}

fn secret_file(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 10)?;
    fs::write(from.file("secret"), from.command("secret")?.succeed()?.concat() + "\n")?;
    let address = std::net::UdpSocket::bind("127.0.0.1:0")?.local_addr()?;
    let subscriber = to.command(&format!("subscribe t --secret-file secret -l {address}"))?;
    from.command(&format!("publish t lines --secret-file secret --join {address}"))?.succeed()?;
    subscriber.expect_lines(&lines)
}

fn two_secrets(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 10)?;
    let secrets = [from.command("secret")?.succeed()?, to.command("secret")?.succeed()?].concat();
    fs::write(from.file("both"), secrets.join("\n"))?;

    for secret in secrets {
        fs::write(from.file("one"), secret)?;
        for (sending, receiving) in [("both", "one"), ("one", "both")] {
            let address = std::net::UdpSocket::bind("127.0.0.1:0")?.local_addr()?;
            let subscriber =
                to.command(&format!("subscribe t --secret-file {receiving} -l {address}"))?;
            from.command(&format!("publish t lines --secret-file {sending} -j {address}"))?
                .succeed()?;
            subscriber.expect_lines(&lines)?;
        }
    }
    Ok(())
}

fn keys(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    const KEYS: usize = 200;
    write_lines(from, KEYS)?;
    let subscribers = [from.command("subscribe t")?, to.command("subscribe t")?];
    let mut shares = Vec::new();
    for publisher in [from, to] {
        publisher.command("publish t lines --key 1 --wait-for 2")?.succeed()?;
        let mut last = publisher.command("publish t --wait-for 2")?;
        last.write_line("end")?;
        last.succeed()?;
        for subscriber in &subscribers {
            let lines = std::iter::repeat_with(|| subscriber.read_line());
            let share = lines.take_while(|line| !line.as_ref().is_ok_and(|line| line == "end"));
            shares.push(share.collect::<Outcome<Vec<_>>>()?);
        }
    }
    expect(shares.iter().any(Vec::is_empty), false)?;
    expect(shares[0].len() + shares[1].len(), KEYS)?;
    expect(&shares[..2], &shares[2..])
}

fn large_line(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let large = "x".repeat((1 << 20) + 1);
    fs::write(from.file("lines"), format!("before\n{large}\nafter\n"))?;
    let subscriber = to.command("subscribe t")?;
    expect(from.command("publish t lines --undelivered rest")?.end()?.0, Some(1))?;
    subscriber.expect_lines(&["before", "after"])?;
    expect(read_lines(from, "rest")?, vec![large])
}

fn ended_subscriber(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 100)?;
    // It keeps the topic subscribed: without a subscriber, the publisher would wait for one.
    let staying = to.command("subscribe t")?;
    let ending = to.command("subscribe t --count 10")?;
    let mut publisher = from.command("publish t -w 2 --undelivered rest")?;
    publisher.write_line(&lines[0])?;
    ending.expect_lines(&lines[..1])?;

    // A line that is sent after the subscriber's end would not be for it. So it is stopped until all lines are sent.
    ending.signal("STOP")?;
    publisher.write_line(&lines[1..].join("\n"))?;
    staying.expect_lines(&lines)?;
    ending.signal("CONT")?;
    expect(publisher.end()?.0, Some(1))?;
    expect(&ending.succeed()?[..], &lines[1..10])?;

    // A printed line is listed, too, if the last acknowledgement is lost with the subscriber.
    let rest = read_lines(from, "rest")?;
    if !lines.ends_with(&rest) || !rest.ends_with(&lines[10..]) {
        let numbers: Vec<_> = rest.iter().filter_map(|line| line.split(' ').next()).collect();
        return Err(format!("the undelivered lines are {}", numbers.join(" ")).into());
    }
    Ok(())
}

fn typed_messages(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let (mut asking, answering) = (from.typed("ask")?, to.typed("answer")?);
    asking.write_line(&answering.read_line()?)?;
    asking.succeed()?;
    answering.succeed().map(drop)
}

fn other_schema(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let ends = [from.typed("refuse publisher")?, to.typed("refuse subscriber")?];
    ends.iter().try_for_each(|end| end.expect_lines(&["order/2 order/1"]))
}

/// Writes three states, each when the last one has arrived. The second large one travels as a difference.
pub(crate) fn pass_states(exposer: &mut Process, observer: &Process) -> Outcome {
    for state in ["small".to_owned(), "x".repeat(100_000), "x".repeat(99_999) + "y"] {
        exposer.write_line(&state)?;
        observer.expect_lines(&[state])?;
    }
    Ok(())
}

fn observer_is_home(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let observer = to.command("observe 1 --name reader")?;
    from.wait_until_shown("objects", "The home is reader.")?;
    let mut exposer = from.command("expose 1 --exit")?;
    pass_states(&mut exposer, &observer)?;
    exposer.succeed().map(drop)
}

fn exposer_is_home(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let mut exposer = from.command("expose 1 --name writer")?;
    exposer.write_line("first")?;
    to.wait_until_shown("objects", "The home is writer.")?;
    let observer = to.command("observe 1")?;
    observer.expect_lines(&["first"])?;
    exposer.write_line("second")?;
    observer.expect_lines(&["second"])
}
