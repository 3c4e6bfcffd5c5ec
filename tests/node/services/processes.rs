//! Three gateways in front of four workers, each in a process of its own. One worker is stuck, and the others restart.
//!
//! The processes are copies of this test. Each one leaves at the end of its input.

#![allow(
    clippy::print_stdout,
    reason = "the processes report through pipes, and the test prints its figure"
)]

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, SystemTime};
use std::{env, thread};

use mainspring::node::Node;
use serde::{Deserialize, Serialize};

use super::next;
use crate::support::{CHILDREN, LONG, done, start};

const ROLE: &str = "MAINSPRING_TEST_ROLE";
const FOLDER: &str = "MAINSPRING_TEST_FOLDER";
const GATEWAYS: [&str; 3] = ["busy", "first", "second"];
/// With the default prefetch, a whole queue takes longer than a job waits before it can be recalled.
const WORK: Duration = Duration::from_millis(8);

#[derive(Clone, Serialize, Deserialize)]
struct Job {
    gateway: String,
    number: u32,
    sent_at: SystemTime,
}

/// What a process tells the test, as a line of JSON.
#[derive(Serialize, Deserialize)]
enum Report {
    Ready,
    Begun { job: Job, wait: Duration },
    Left { gateway: String, jobs: u32 },
}

impl Report {
    fn print(&self) {
        // The test harness may have begun a line.
        println!("\n{}", serde_json::to_string(self).unwrap());
    }
}

fn run_worker(node: &Node, is_stuck: bool) {
    let jobs = node.topic::<Job>("jobs").unwrap();
    let mut inbox = jobs.subscribe_options().pool("workers").open().unwrap();
    if is_stuck {
        // It hangs in a job of its own node, so the gateways do not know that it has any.
        let own = Job { gateway: String::new(), number: 0, sent_at: SystemTime::now() };
        jobs.publisher().send(own).unwrap();
        next(&mut inbox);
        Report::Ready.print();
        return io::stdin().lines().for_each(drop);
    }

    thread::spawn(move || {
        for (_, job) in inbox.messages() {
            Report::Begun { wait: job.sent_at.elapsed().unwrap_or_default(), job }.print();
            thread::sleep(WORK);
        }
    });
    io::stdin().lines().for_each(drop);
    assert!(done(node.leave(LONG)));
}

/// The busy gateway keeps its pool full. The others send a job for each line of their input.
fn run_gateway(node: &Node, name: &str) {
    let jobs = node.topic_options().capacity(16).open::<Job>("jobs").unwrap();
    done(jobs.wait_for_subscribers(4)).unwrap();
    Report::Ready.print();

    let (mut publisher, mut count) = (jobs.publisher(), 0);
    let mut send = || {
        let job = Job { gateway: name.to_owned(), number: count, sent_at: SystemTime::now() };
        assert!(publisher.send(job).is_ok());
        count += 1;
    };
    if name == "busy" {
        let input = thread::spawn(|| io::stdin().lines().for_each(drop));
        while !input.is_finished() {
            send();
        }
    } else {
        io::stdin().lines().for_each(|_| send());
    }
    assert!(done(node.leave(LONG)));
    Report::Left { gateway: name.to_owned(), jobs: count }.print();
}

/// Is killed when the test ends.
struct Process(Child);

impl Process {
    fn start(role: &str, folder: &Path, reports: &mpsc::Sender<Report>) -> Self {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--nocapture", "--exact", thread::current().name().unwrap()]);
        command.env(ROLE, role).env(FOLDER, folder).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = {
            let _children = CHILDREN.read();
            command.spawn().unwrap()
        };

        let (output, reports) = (BufReader::new(child.stdout.take().unwrap()), reports.clone());
        let read = output.lines().filter_map(|line| serde_json::from_str(&line.ok()?).ok());
        thread::spawn(move || read.for_each(|report| drop(reports.send(report))));
        Self(child)
    }

    fn send_line(&self) {
        writeln!(self.0.stdin.as_ref().unwrap()).unwrap();
    }

    /// Ends the input, and waits for the process.
    fn end(mut self) {
        assert!(self.0.wait().unwrap().success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

#[derive(Default)]
struct Tally {
    ready: usize,
    /// The gateways and numbers of the jobs that have begun, and of all jobs of the gateways that have left.
    begun: BTreeSet<(String, u32)>,
    sent: BTreeSet<(String, u32)>,
    slowest: Duration,
}

impl Tally {
    fn read_until(&mut self, reports: &mpsc::Receiver<Report>, holds: impl Fn(&Self) -> bool) {
        let began = std::time::Instant::now();
        while !holds(self) {
            let rest = LONG.checked_sub(began.elapsed()).expect("a job waits for too long");
            match reports.recv_timeout(rest).unwrap() {
                Report::Ready => self.ready += 1,
                Report::Begun { job, wait } => {
                    self.slowest = self.slowest.max(wait);
                    assert!(self.begun.insert((job.gateway, job.number)), "a job runs twice");
                }
                Report::Left { gateway, jobs } => {
                    self.sent.extend((0..jobs).map(|number| (gateway.clone(), number)));
                }
            }
        }
    }
}

#[test]
fn the_jobs_of_each_gateway_run_beside_a_stuck_worker_and_restarts() {
    if let (Ok(role), Ok(folder)) = (env::var(ROLE), env::var(FOLDER)) {
        let node = start(Node::builder().state_dir(folder));
        return match &*role {
            "worker" | "stuck" => run_worker(&node, role == "stuck"),
            gateway => run_gateway(&node, gateway),
        };
    }

    let (folder, (sender, reports)) = (tempfile::tempdir().unwrap(), mpsc::channel());
    let start = |role| Process::start(role, folder.path(), &sender);
    let mut tally = Tally::default();
    let _stuck = start("stuck");
    tally.read_until(&reports, |tally| tally.ready == 1);
    let mut workers = Vec::from(["worker"; 3].map(start));
    let gateways = GATEWAYS.map(start);
    tally.read_until(&reports, |tally| tally.ready == 4);

    // In each round the quiet gateways send a job, and the oldest worker is replaced.
    for round in 0..3 {
        gateways[1..].iter().for_each(Process::send_line);
        workers.remove(0).end();
        workers.push(start("worker"));
        let has_begun = |tally: &Tally, name: &str| tally.begun.contains(&(name.to_owned(), round));
        tally.read_until(&reports, |tally| GATEWAYS.iter().all(|name| has_begun(tally, name)));
    }

    gateways.into_iter().for_each(Process::end);
    tally.read_until(&reports, |tally| tally.sent == tally.begun);
    println!(
        "{} jobs have run; the slowest has waited for {:.1?}",
        tally.sent.len(),
        tally.slowest
    );
}
