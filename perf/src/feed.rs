//! `cargo perf feed`: how long a stopped subscriber delays another one.
//!
//! ```text
//!  publisher ──▶ reader       a node in this process; its worst delay is the result
//!      └───────▶ neighbour    a child process, which stops and resumes
//! ```
//!
//! A delay lasts from the beginning of a send until its message is received. So the time for which
//! the publisher is blocked counts, and a late end of its sleep does not.

use std::io::{self, Write};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use gauge::Tally;
use mainspring::node::{Node, Publisher, Secret, Slow};
use mainspring::{Engine, Receiver, RecvTimeoutError};
#[cfg(target_os = "linux")]
use rustix::process::{Pid, Signal, kill_process};

use crate::failure::{Failure, Result};

const TOPIC: &str = "ticks";
/// The bytes of a message. It begins with its number, and the time of its send.
const SIZE: usize = 64;
/// So many messages are due at the beginning of each millisecond.
const BURST: u64 = 100;
/// The neighbour resumes at this message. The messages before it are about twice what a node keeps for it.
const RESUME_AT: u64 = 40_000;
/// The reader ends at this message.
const END_AT: u64 = 50_000;
/// A run fails if a step takes longer.
const LIMIT: Duration = Duration::from_secs(120);

/// What the neighbour does until it resumes.
#[derive(Clone, Copy, PartialEq)]
enum Stop {
    /// It reads all the time: the control.
    Never,
    /// Its node runs, but it does not read.
    Reading,
    /// Its process gets SIGSTOP.
    #[cfg(target_os = "linux")]
    Process,
}

/// A row of the table.
struct Case {
    slow: Slow,
    stop: Stop,
    beside: &'static str,
}

const CASES: &[Case] = &[
    Case { slow: Slow::Skip, stop: Stop::Never, beside: "a subscriber that reads" },
    Case { slow: Slow::Skip, stop: Stop::Reading, beside: "a subscriber that does not read" },
    #[cfg(target_os = "linux")]
    Case { slow: Slow::Skip, stop: Stop::Process, beside: "a stopped process" },
    Case { slow: Slow::Wait, stop: Stop::Reading, beside: "a subscriber that does not read" },
];

pub(crate) fn run(rounds: usize, out: &mut impl Write) -> Result<()> {
    let method = format!(
        "A node publishes {BURST} messages of {SIZE} bytes each millisecond, for {:?}, to two other nodes on the \
         loopback interface. One of them stops for the first {:?}. A round's result is the worst delay at the other \
         one, from the beginning of a send to the receipt.",
        due(END_AT),
        due(RESUME_AT),
    );
    let mut tally = Tally::new("feed", method)?;

    let mut delays_ms = vec![Vec::new(); CASES.len()];
    while let Some(round) = tally.next_round(rounds) {
        for index in gauge::in_turn(round, CASES.len()) {
            delays_ms[index].push(worst_delay(&CASES[index])?.as_secs_f64() * 1e3);
        }
    }

    for (case, delays_ms) in CASES.iter().zip(delays_ms) {
        let what = format!("worst delay with `Slow::{:?}`, ms", case.slow);
        tally.add_range(&what, case.beside, &delays_ms);
    }
    Ok(tally.finish(out)?)
}

/// When a message is due, from the beginning of the feed.
fn due(number: u64) -> Duration {
    Duration::from_millis(number / BURST)
}

fn start_node(secret: &Secret, seed: Option<&str>) -> Result<Node> {
    let builder = Node::builder().secret(secret.clone()).listen("127.0.0.1:0").join(seed);
    builder.start(&Engine::new()).map_err(Failure::set_up)
}

fn subscribe(node: &Node) -> Result<Receiver<Bytes>> {
    node.topic(TOPIC).and_then(|topic| topic.subscribe()).map_err(Failure::set_up)
}

fn worst_delay(case: &Case) -> Result<Duration> {
    let secret = Secret::generate();
    let publishing = start_node(&secret, None)?;
    let topic = publishing.topic_options().slow(case.slow).open::<Bytes>(TOPIC);
    let topic = topic.map_err(Failure::set_up)?;
    let seed = publishing.address().to_string();

    let reading = start_node(&secret, Some(&seed))?;
    let mut ticks = subscribe(&reading)?;
    let mut neighbour = Neighbour::start(&secret, &seed)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    let subscribed = async { tokio::time::timeout(LIMIT, topic.wait_for_subscribers(2)).await };
    runtime.block_on(subscribed).map_err(Failure::set_up)?.map_err(Failure::set_up)?;

    // The first send of a new node waits until each member has stated its subscriptions.
    let mut publisher = topic.publisher();
    publisher.send(Bytes::new()).map_err(Failure::set_up)?;
    ticks.recv_timeout(LIMIT).map_err(Failure::set_up)?;

    neighbour.stop(case.stop)?;
    let began = Instant::now();
    let publishing_thread = thread::spawn(move || publish(publisher, began));
    let worst = read(case, &mut ticks, &mut neighbour, began)?;

    // Both subscriptions still exist, so only skipped messages are undelivered.
    let has_skipped = topic.stats().undelivered > 0;
    if case.slow == Slow::Skip && case.stop != Stop::Never && !has_skipped {
        return Err(Failure::set_up("the stopped subscriber has not reached its limit"));
    }

    drop(publishing);
    publishing_thread.join().map_err(|_| Failure::Died)?;
    Ok(worst)
}

/// Sends each message when it is due, or as soon as it can, until its node ends.
fn publish(mut publisher: Publisher<Bytes>, began: Instant) {
    for number in 0_u64.. {
        if number.is_multiple_of(BURST) {
            // The pace of the feed.
            thread::sleep(due(number).saturating_sub(began.elapsed()));
        }

        let mut tick = vec![0; SIZE];
        tick[..8].copy_from_slice(&number.to_le_bytes());
        tick[8..24].copy_from_slice(&began.elapsed().as_nanos().to_le_bytes());
        if publisher.send(tick.into()).is_err() {
            return;
        }
    }
}

/// Reads the feed, lets the neighbour resume, and returns the worst delay.
fn read(
    case: &Case,
    ticks: &mut Receiver<Bytes>,
    neighbour: &mut Neighbour,
    began: Instant,
) -> Result<Duration> {
    let mut next = 0;
    let mut worst = Duration::ZERO;
    let mut is_stopped = true;
    while next < END_AT {
        // With `Wait`, the feed cannot come to that message before the neighbour resumes.
        let has_waited = case.slow == Slow::Wait && began.elapsed() >= due(RESUME_AT);
        if is_stopped && (next >= RESUME_AT || has_waited) {
            neighbour.resume(case.stop)?;
            is_stopped = false;
        }

        match ticks.recv_timeout(Duration::from_millis(5)) {
            Ok((_, mut tick)) => {
                let (number, sent) =
                    (tick.get_u64_le(), Duration::from_nanos_u128(tick.get_u128_le()));
                // If messages were skipped here, the first of them is delayed until now.
                let sent = if number == next { sent } else { due(next) };
                worst = worst.max(began.elapsed().saturating_sub(sent));
                next = number + 1;
            }
            Err(RecvTimeoutError::Timeout) if began.elapsed() < LIMIT => {}
            Err(RecvTimeoutError::Timeout) => return Err(Failure::Stalled(LIMIT)),
            Err(_) => return Err(Failure::Closed),
        }
    }
    Ok(worst)
}

/// The child process with the second subscriber. The drop ends it.
///
/// The first line of its input is the secret. The second one lets it read.
struct Neighbour(Child);

impl Neighbour {
    fn start(secret: &Secret, seed: &str) -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        let child = command.args(["feed-neighbour", seed]).stdin(Stdio::piped()).spawn()?;
        let mut neighbour = Self(child);
        neighbour.write_line(&secret.to_string())?;
        Ok(neighbour)
    }

    fn stop(&mut self, stop: Stop) -> io::Result<()> {
        match stop {
            Stop::Never => self.write_line("read"),
            Stop::Reading => Ok(()),
            #[cfg(target_os = "linux")]
            Stop::Process => self.write_line("read").and_then(|()| self.signal(Signal::STOP)),
        }
    }

    fn resume(&mut self, stop: Stop) -> io::Result<()> {
        match stop {
            Stop::Never => Ok(()),
            Stop::Reading => self.write_line("read"),
            #[cfg(target_os = "linux")]
            Stop::Process => self.signal(Signal::CONT),
        }
    }

    fn write_line(&mut self, line: &str) -> io::Result<()> {
        writeln!(self.0.stdin.as_mut().expect("the input is a pipe"), "{line}")
    }

    #[cfg(target_os = "linux")]
    fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }
}

impl Drop for Neighbour {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

/// Runs the neighbour in this process, until its input ends.
pub(crate) fn run_neighbour(seed: &str) -> Result<()> {
    let mut lines = io::stdin().lines();
    let secret = lines.next().transpose()?.unwrap_or_default();
    let node = start_node(&secret.parse().map_err(Failure::set_up)?, Some(seed))?;
    let mut ticks = subscribe(&node)?;

    lines.next().transpose()?;
    thread::spawn(move || ticks.messages().count());
    lines.next().transpose()?;
    Ok(())
}
