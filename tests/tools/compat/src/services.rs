//! Trials of services, pools and feeds. The first build asks or publishes.

use std::collections::BTreeSet;

use crate::process::{Build, Outcome, Process, expect};
use crate::trials::{Trial, read_lines, write_lines};

pub(crate) const ALL: [(&str, Trial); 9] = [
    ("each request has its answer", answers),
    ("a failed request may have run, and the next one is answered", failed_request),
    ("a key selects one server from both builds", keyed_requests),
    ("typed requests are answered, dropped and abandoned", typed_requests),
    ("a pool and an auditor get each line", pool_and_auditor),
    ("a key selects one worker from both builds", keyed_jobs),
    ("the jobs of a lost worker come again, with their count", lost_worker),
    ("a worker drains without a repeat", draining_worker),
    ("a skipped subscriber is told how many lines it has missed", skipped_subscriber),
];

fn answers(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let _server = to.command("serve s --parallel 4 --exec tr a-z A-Z")?;
    let mut asker = from.command("ask s --wait-for 1 --parallel 8")?;
    let requests: Vec<_> = (0..100).map(|number| format!("request {number}")).collect();
    requests.iter().try_for_each(|request| asker.write_line(request))?;
    expect(asker.succeed()?, requests.iter().map(|request| request.to_uppercase()).collect())
}

fn failed_request(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let _server = to.command("serve s --exec grep good")?;
    let mut asker = from.command("ask s --wait-for 1 --json")?;
    asker.write_line("bad\ngood")?;
    expect(asker.read_json()?["may_have_run"].as_bool(), Some(true))?;
    expect(asker.read_json()?["text"].as_str(), Some("good"))?;
    expect(asker.end()?.0, Some(1))
}

fn keyed_requests(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let _servers = [
        from.command("serve s --id one --exec sed s/.*/one/")?,
        to.command("serve s --id two --exec sed s/.*/two/")?,
    ];
    let servers_of_keys = |build: &Build<'_>| {
        let mut asker = build.command("ask s --wait-for 2 --key 1")?;
        (0..40).try_for_each(|key| asker.write_line(&key.to_string()))?;
        asker.succeed()
    };
    let servers = servers_of_keys(from)?;
    expect(servers.iter().collect::<BTreeSet<_>>().len(), 2)?;
    expect(servers_of_keys(to)?, servers)
}

fn typed_requests(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let server = to.typed("services serve")?;
    let mut asker = from.typed("services request")?;
    server.expect_lines(&["holds a request"])?;
    asker.write_line("abandon it")?;
    asker.succeed()?;
    server.succeed().map(drop)
}

fn worker(build: &Build<'_>, options: &str) -> Outcome<Process> {
    build.command(&format!("subscribe t --pool workers {options}"))
}

/// Ends a command in order, and returns the rest of its output.
fn rest_of(mut process: Process) -> Outcome<Vec<String>> {
    process.signal("TERM")?;
    let (code, lines) = process.end()?;
    expect(code, Some(143)).map(|()| lines)
}

fn sorted(mut lines: Vec<String>) -> Vec<String> {
    lines.sort();
    lines
}

fn pool_and_auditor(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 5000)?;
    let (one, other) = (worker(from, "--id one")?, worker(to, "--id other")?);
    let auditor = to.command("subscribe t")?;
    from.command("publish t lines --wait-for 3")?.succeed()?;
    auditor.expect_lines(&lines)?;

    let shares = [rest_of(one)?, rest_of(other)?];
    expect(shares.iter().any(Vec::is_empty), false)?;
    expect(sorted(shares.concat()), sorted(lines))
}

fn keyed_jobs(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 200)?;
    let (one, other) = (worker(from, "--id one")?, worker(to, "--id other")?);
    for publisher in [from, to] {
        publisher.command("publish t lines --wait-for 2 --by broadcast --key 1")?.succeed()?;
    }

    let mut jobs = Vec::new();
    for share in [rest_of(one)?, rest_of(other)?] {
        let (first, second) = share.split_at(share.len() / 2);
        expect(first.is_empty(), false)?;
        expect(first, second)?;
        jobs.extend_from_slice(first);
    }
    expect(sorted(jobs), sorted(lines))
}

fn lost_worker(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let mut holder = to.typed("services hold")?;
    let mut publisher = from.command("publish t --wait-for 1")?;
    publisher.write_line("held")?;
    holder.expect_lines(&["held"])?;

    // The holder has a prefetch of 1. So the next job shows that the publisher knows the other worker.
    let other = worker(to, "--json")?;
    publisher.write_line("next")?;
    expect(other.read_json()?["text"].as_str(), Some("next"))?;

    holder.write_line("drop it")?;
    let job = other.read_json()?;
    expect((job["text"].as_str(), job["repeats"].as_u64()), (Some("held"), Some(1)))?;
    publisher.succeed().map(drop)
}

fn draining_worker(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 50_000)?;
    let (leaving, staying) = (worker(to, "--id leaving")?, worker(to, "--id staying")?);
    let publisher = from.command("publish t lines --wait-for 2")?;
    let mut jobs = vec![leaving.read_line()?];
    jobs.extend(rest_of(leaving)?);
    publisher.succeed()?;
    jobs.extend(rest_of(staying)?);
    expect(sorted(jobs), sorted(lines))
}

fn skipped_subscriber(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 50_000)?;
    let mut stopped = to.typed("services pause")?;
    let options = "--slow skip --patience 10ms --unhandled-max 64K --undelivered rest";
    let mut publisher = from.command(&format!("publish t lines {options}"))?;
    publisher.read_note("warning: undelivered")?;

    stopped.write_line(&lines.len().to_string())?;
    expect(publisher.end()?.0, Some(1))?;
    expect(stopped.succeed()?, vec![read_lines(from, "rest")?.len().to_string()])
}
