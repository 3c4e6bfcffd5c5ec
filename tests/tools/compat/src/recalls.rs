//! Trials of recalls, required pools and retained lines. The first build publishes.

use crate::process::{Build, Outcome, Process, expect};
use crate::trials::{Trial, write_lines};

pub(crate) const ALL: [(&str, Trial); 4] = [
    ("the jobs behind a long one are recalled, without a repeat", recalled_jobs),
    ("a time limit repeats the job that has begun, and no other", overdue_job),
    ("a required pool keeps its jobs, and `members` shows it", required_pool),
    ("retained lines reach a later subscriber", retained_lines),
];

fn expect_job(worker: &Process, text: &str, repeats: u64) -> Outcome {
    let job = worker.read_json()?;
    expect((job["text"].as_str(), job["repeats"].as_u64().unwrap_or(0)), (Some(text), repeats))
}

fn recalled_jobs(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let mut busy = to.typed("services hold-many")?;
    let mut publisher = from.command("publish t --wait-for 1")?;
    publisher.write_line("long\nsecond\nthird")?;
    busy.expect_lines(&["long"])?;
    // The busy worker holds all three jobs, so only a recall can bring them to another worker.
    to.wait_until_shown("members", "(3)")?;

    let free = to.command("subscribe t --pool workers --json")?;
    expect_job(&free, "second", 0)?;
    expect_job(&free, "third", 0)?;

    busy.write_line("drop it")?;
    expect_job(&free, "long", 1)?;
    publisher.succeed().map(drop)
}

fn overdue_job(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let hung = to.typed("services hold-many")?;
    let publisher = from.typed("services limit")?;
    hung.expect_lines(&["long"])?;

    let free = to.command("subscribe t --pool workers --json")?;
    let mut jobs = [free.read_json()?, free.read_json()?]
        .map(|job| (job["text"].as_str().map(str::to_owned), job["repeats"].as_u64().unwrap_or(0)));
    jobs.sort();
    expect(jobs, [(Some("long".to_owned()), 1), (Some("second".to_owned()), 0)])?;
    publisher.succeed().map(drop)
}

fn required_pool(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 10)?;
    let auditor = to.command("subscribe t")?;
    let publisher = from.command("publish t lines --require-pool late")?;
    auditor.expect_lines(&lines)?;
    to.wait_until_shown("members", " late ")?;

    let worker = to.command("subscribe t --pool late")?;
    worker.expect_lines(&lines)?;
    publisher.succeed().map(drop)
}

fn retained_lines(from: &Build<'_>, to: &Build<'_>) -> Outcome {
    let lines = write_lines(from, 10)?;
    let first = to.command("subscribe t")?;
    let _publisher = from.command("publish t lines --retain 3 --wait-for 1")?;
    first.expect_lines(&lines)?;

    to.command("subscribe t --retained")?.expect_lines(&lines[7..])
}
