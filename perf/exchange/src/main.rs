//! `cargo perf exchange`: a whole service, beside the same one by hand. The argument is how many rounds, 15 by default.
//!
//! ```text
//!   4 gateways ──▶ one order ──▶ journal ──▶ matcher ──▶ reports to the gateways, and updates to 2 feeds
//! ```
//!
//! The files are in `target`, or in the folder `PERF_DISK`. That has to be a real disk: in memory, a sync is free.

mod book;
mod by_hand;
mod load;
mod ours;

use std::error::Error;
use std::fs;
use std::hint::black_box;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use gauge::{Better, Measure, Probe, Sample, Tally};

use book::{GATEWAYS, Order, Report, Update};
use load::Schedule;

type Result<T = ()> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const METHOD: &str = "Four gateways send orders by `send_stamped`. The journal stores them in `Postcard`, and a \
    matcher reads them, answers the gateways, and updates two feeds, for which it waits. The peer has crossbeam's \
    channels, and a thread that numbers, writes and syncs the orders in batches, into a file that was filled with \
    zeros before. It checks no message, and hands them to the matcher in memory. Each gateway has at most 1,024 orders \
    without an answer. A latency lasts from when an order is due until its gateway has the answer. The orders come in \
    bursts, and a run has those of 0.4 s, or 400,000.";

/// A gateway has at most so many orders without an answer. So no queue of [`CAPACITY`] is ever full of them.
const WINDOW: usize = 1024;
const CAPACITY: usize = GATEWAYS * WINDOW;
const FEEDS: usize = 2;
/// A gateway that gets no answer for so long fails the run.
const ANSWER_MAX: Duration = Duration::from_secs(60);

/// Each row has its mean rate, in orders a second. Without one, all orders are due at once.
const ROWS: [(&str, Option<f64>); 4] = [
    ("a flood, orders/s", None),
    ("5,000 orders/s, median latency, µs", Some(5e3)),
    ("50,000 orders/s, median latency, µs", Some(5e4)),
    ("500,000 orders/s, median latency, µs", Some(5e5)),
];

const FEED_SHARE: &str = "a flood, updates that the feeds get, %";

type Start = fn(&Path) -> Result<Service>;

const CONTENDERS: [(&str, Start); 2] =
    [("mainspring", ours::start), ("crossbeam and a log by hand", by_hand::start)];

/// A running service. It ends when its gateways are dropped.
struct Service {
    gateways: Vec<Gateway>,
    feeds: Vec<Box<dyn Iterator<Item = Update> + Send>>,
    /// Returns how many updates it has sent to each feed.
    matcher: JoinHandle<Result<usize>>,
}

struct Run {
    took: Duration,
    latencies: Vec<Duration>,
    /// How many of the updates the feeds have got, in percent.
    feed_share: f64,
}

struct Gateway {
    send: Box<dyn FnMut(Order) -> Result + Send>,
    /// Waits for a report, for this time at most.
    recv: Box<dyn FnMut(Duration) -> Option<Report> + Send>,
}

impl Gateway {
    /// Sends each order when it is due, and returns the latencies.
    fn drive(mut self, orders: &[(Duration, Order)], began: Instant) -> Result<Vec<Duration>> {
        #[cfg(target_os = "linux")]
        rustix::thread::set_current_timer_slack(std::num::NonZero::new(1))?;

        let (mut sent, mut latencies) = (0, Vec::with_capacity(orders.len()));
        while let Some(&(oldest_due, oldest)) = orders.get(latencies.len()) {
            let now = began.elapsed();
            let next = orders.get(sent).filter(|_| sent - latencies.len() < WINDOW);
            if let Some(&(_, order)) = next.filter(|(due, _)| *due <= now) {
                (self.send)(Order { sent: now.as_nanos() as u64, ..order })?;
                sent += 1;
                continue;
            }

            match (self.recv)(next.map_or(ANSWER_MAX, |(due, _)| *due - now)) {
                Some(Report::Done { request, .. }) if request == oldest.request => {
                    latencies.push(began.elapsed() - oldest_due);
                }
                Some(Report::Done { .. }) => return Err("an order was lost or doubled".into()),
                None if next.is_none() => return Err("an order has no answer".into()),
                fill => _ = black_box(fill),
            }
        }
        Ok(latencies)
    }
}

/// Offers the load.
fn run(service: Service, load: &Schedule) -> Result<Run> {
    let Service { gateways, feeds, matcher } = service;
    let began = Instant::now();
    let (latencies, received): (Result<Vec<_>>, usize) = thread::scope(|scope| {
        // A feed notes when each update has come.
        let note = move |update: &Update| _ = black_box((*update, began.elapsed()));
        let feeds = feeds.into_iter().map(|feed| scope.spawn(move || feed.inspect(note).count()));
        let feeds = Vec::from_iter(feeds);
        let threads = gateways.into_iter().zip(load);
        let threads = threads.map(|(it, orders)| scope.spawn(move || it.drive(orders, began)));
        let latencies = Vec::from_iter(threads).into_iter().map(|it| it.join().expect("no panic"));
        (latencies.collect(), feeds.into_iter().map(|it| it.join().expect("no panic")).sum())
    });
    let took = began.elapsed();
    let sent = FEEDS * matcher.join().expect("no panic")?;
    let feed_share = 100.0 * received as f64 / sent as f64;
    Ok(Run { took, latencies: latencies?.concat(), feed_share })
}

fn main() -> Result {
    let rounds = match std::env::args().nth(1).map(|it| it.parse()) {
        None => 15,
        Some(Ok(rounds @ 1..=1000)) => rounds,
        _ => return Err("usage: exchange [ROUNDS]".into()),
    };
    let disk = std::env::var_os("PERF_DISK").map_or_else(|| "target".into(), PathBuf::from);
    fs::create_dir_all(&disk)?;

    let mut tally = Tally::new("exchange", METHOD.into())?;
    let version = gauge::locked_version(include_str!("../../Cargo.lock"), "crossbeam-channel");
    tally.version("crossbeam-channel", version);
    let (loads, mut probe) = (ROWS.map(|(_, rate)| load::schedule(rate)), Probe::default());
    while let Some(round) = tally.next_round(rounds) {
        for ((what, rate), load) in ROWS.into_iter().zip(&loads) {
            for (name, start) in gauge::in_turn(round, CONTENDERS.len()).map(|it| CONTENDERS[it]) {
                let folder = tempfile::tempdir_in(&disk)?;
                let (result, line_ns) = probe.around(|| run(start(folder.path())?, load));
                let Run { took, latencies, feed_share } = result?;
                let micros = latencies.iter().map(|it| it.as_secs_f64() * 1e6);
                let (better, value) = match rate {
                    None => (Better::More, latencies.len() as f64 / took.as_secs_f64()),
                    Some(_) => (Better::Less, gauge::median(micros)),
                };
                tally.add(Measure { what, better }, name, Sample { value, line_ns: Some(line_ns) });
                if rate.is_none() {
                    let share = Sample { value: feed_share, line_ns: Some(line_ns) };
                    tally.add(Measure { what: FEED_SHARE, better: Better::More }, name, share);
                }
            }
        }
    }
    Ok(tally.finish(&mut std::io::stdout())?)
}
