//! `cargo perf node`: mainspring's nodes beside plain connections, on the loopback interface.
//!
//! Each contender connects two ends, and each end has a thread with a runtime. It sends messages of
//! 64 bytes one way for a while, and then one message there and back, many times. The contenders
//! take turns, round by round; the table has the medians, and the median of the ratios of a round.

mod connection;
mod mainspring;
mod quinn;
mod tcp;

use std::io::{self, Write};
use std::time::Duration;

use comfy_table::{CellAlignment, Table, presets::ASCII_MARKDOWN};
use tokio::runtime::{Builder, Handle};

/// The size of a message.
pub(crate) const SIZE: usize = 64;
/// How many messages a plain connection writes at once: the chunks of mainspring's nodes have as
/// many.
pub(crate) const BATCH: usize = 512;
/// How many round trips are measured.
pub(crate) const ROUND_TRIPS: usize = 3000;

/// The runtimes of the two ends, each on a thread of its own.
#[derive(Clone, Debug)]
pub(crate) struct Ends {
    pub(crate) near: Handle,
    pub(crate) far: Handle,
}

/// What a contender has achieved in a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Figures {
    /// Messages a second.
    pub(crate) rate: f64,
    /// The median of the round trips.
    pub(crate) round_trip: Duration,
}

/// A way to send messages from one end to the other.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contender {
    pub(crate) name: &'static str,
    /// Sends for this time.
    pub(crate) measure: fn(&Ends, Duration) -> Figures,
}

const CONTENDERS: [Contender; 5] = [
    Contender { name: "mainspring", measure: mainspring::measure::<mainspring::Block> },
    Contender { name: "mainspring, Bytes", measure: mainspring::measure::<bytes::Bytes> },
    Contender { name: "mainspring, a struct", measure: mainspring::measure::<mainspring::Order> },
    Contender { name: "quinn, a stream", measure: quinn::measure },
    Contender { name: "TCP with rustls", measure: tcp::measure },
];

/// The index of the bare stream in [`CONTENDERS`].
const QUINN: usize = 3;

/// Runs so many rounds, and prints a table. `others` take part, too.
pub(crate) fn run(
    rounds: usize,
    time: Duration,
    others: &[Contender],
    out: &mut impl Write,
) -> io::Result<()> {
    let ends = Ends { near: start_runtime()?, far: start_runtime()? };
    let contenders: Vec<_> = CONTENDERS.iter().chain(others).collect();
    let mut found: Vec<Vec<Figures>> = vec![Vec::new(); contenders.len()];
    for round in 0..rounds {
        for turn in 0..contenders.len() {
            // The next round begins with another one.
            let index = (round + turn) % contenders.len();
            found[index].push((contenders[index].measure)(&ends, time));
        }
    }
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN);
    table.set_header([
        "",
        "million messages/s",
        "beside quinn",
        "mainspring has",
        "round trip",
        "mainspring takes",
    ]);
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    for (contender, figures) in contenders.iter().zip(&found) {
        let rate = median(figures.iter().map(|it| it.rate));
        let round_trip = median(figures.iter().map(|it| it.round_trip.as_secs_f64()));
        let shares = figures.iter().zip(&found[QUINN]).map(|(it, quinn)| it.rate / quinn.rate);
        let pairs = || found[0].iter().zip(figures);
        let rates = median(pairs().map(|(ours, theirs)| ours.rate / theirs.rate));
        let times =
            median(pairs().map(|(ours, theirs)| {
                ours.round_trip.as_secs_f64() / theirs.round_trip.as_secs_f64()
            }));
        table.add_row([
            contender.name.to_owned(),
            format!("{:.2}", rate / 1e6),
            format!("{:.3} ×", median(shares)),
            format!("{rates:.2} ×"),
            format!("{:.0} µs", round_trip * 1e6),
            format!("{times:.2} ×"),
        ]);
    }
    writeln!(out, "{table}")?;
    writeln!(out, "\nMedians of {rounds} rounds, 64 bytes a message, on the loopback interface.")
}

fn start_runtime() -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    std::thread::Builder::new()
        .spawn(move || runtime.block_on(std::future::pending::<()>()))
        .map(|_| handle)
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// The median of the round trips of a round.
pub(crate) fn median_time(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times.get(times.len() / 2).copied().unwrap_or_default()
}
