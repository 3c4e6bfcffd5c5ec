//! `cargo perf node`: mainspring's nodes beside plain connections, on the loopback interface.
//!
//! Each contender connects two ends, and each end has a thread with a runtime. It sends messages of
//! 64 bytes one way for a while, and then one message there and back, many times. The contenders
//! take turns, round by round. `distance` and `topics` are measured apart.

mod connection;
mod distance;
mod ends;
mod mainspring;
mod postcard;
mod quinn;
mod tcp;
mod topics;

use std::io::{self, Write};
use std::time::Duration;

use gauge::{Better, Measure, Probe, Sample, Tally};

pub(crate) use ends::Ends;

/// The size of a message.
pub(crate) const SIZE: usize = 64;
/// How many messages a plain connection writes at once: the chunks of mainspring's nodes have as
/// many.
pub(crate) const BATCH: usize = 512;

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
    /// A peer's package, or the type of mainspring's messages.
    pub(crate) name: &'static str,
    /// Sends for this time.
    pub(crate) measure: fn(&Ends, Duration) -> Figures,
}

const OURS: [Contender; 4] = [
    Contender { name: "a block", measure: mainspring::measure::<mainspring::Block> },
    Contender { name: "`Bytes`", measure: mainspring::measure::<bytes::Bytes> },
    Contender { name: "a struct", measure: mainspring::measure::<mainspring::Order> },
    Contender { name: "a block, node threads", measure: mainspring::measure_with_own_threads },
];

/// The peer that encodes a struct, and is compared only with that.
const TYPED: &str = "postcard";

const PLAIN: [Contender; 3] = [
    Contender { name: "quinn", measure: quinn::measure },
    Contender { name: "rustls", measure: tcp::measure },
    Contender { name: TYPED, measure: postcard::measure },
];

/// Runs so many rounds, and prints a table. The peers are the `brokers`, or else plain connections.
pub(crate) fn run(
    rounds: usize,
    time: Duration,
    brokers: &[Contender],
    version: impl Fn(&str) -> Option<String>,
    out: &mut impl Write,
) -> io::Result<()> {
    let (part, ours, peers, method) = if brokers.is_empty() {
        let method = format!(
            "Two ends, each with one thread, send messages of {SIZE} bytes over the loopback interface for {time:?}, \
             and then {} round trips. The peers are a bare stream of quinn and TCP with rustls, which \
             write batches of the same size. quinn has the settings of a node. The peer postcard encodes the struct \
             on such a stream, and hands it to a task through tokio's channel. With node threads, each node has a \
             further thread, as it has by default.",
            round_trips(time)
        );
        ("node", &OURS[..], &PLAIN[..], method)
    } else {
        let method = format!("The same blocks are sent for {time:?} through peers without TLS.");
        ("brokers", &OURS[..1], brokers, method)
    };
    let mut tally = Tally::new(part, method)?;
    peers.iter().for_each(|peer| tally.version(peer.name, version(peer.name)));

    let ends = Ends::start()?;
    let contenders = [ours, peers].concat();
    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(rounds) {
        for index in gauge::in_turn(round, contenders.len()) {
            let (figures, line_ns) = probe.around(|| (contenders[index].measure)(&ends, time));
            // A plain peer's run is compared with each type of message.
            let (name, messages) = match ours.get(index..=index) {
                Some(own) => ("mainspring", own),
                None if contenders[index].name == TYPED => (TYPED, &OURS[2..3]),
                None => (contenders[index].name, ours),
            };
            for message in messages {
                let mut add = |unit, better, value| {
                    let what = &format!("{}, {unit}", message.name);
                    tally.add(
                        Measure { what, better },
                        name,
                        Sample { value, line_ns: Some(line_ns) },
                    );
                };
                add("million/s", Better::More, figures.rate / 1e6);
                add("round trip, µs", Better::Less, figures.round_trip.as_secs_f64() * 1e6);
            }
        }
    }
    tally.finish(out)
}

/// Makes so many round trips and nothing else, between two nodes or on a bare stream of quinn.
#[allow(dead_code, reason = "the program for the brokers has this module, too")]
pub(crate) fn run_trips(trips: usize, is_bare: bool) -> io::Result<()> {
    let ends = Ends::start()?;
    if is_bare {
        quinn::run(&ends, Duration::ZERO, trips);
    } else {
        mainspring::run::<mainspring::Block>(
            &ends,
            mainspring::Threads::Shared,
            Duration::ZERO,
            trips,
        );
    }
    Ok(())
}

/// Prints the rates of a subscription and of a bare stream over a long distance.
#[allow(dead_code, reason = "the program for the brokers has this module, too")]
pub(crate) fn run_distance(out: &mut impl Write) -> io::Result<()> {
    distance::run(out)
}

/// Prints what many topics cost.
#[allow(dead_code, reason = "the program for the brokers has this module, too")]
pub(crate) fn run_topics(out: &mut impl Write) -> io::Result<()> {
    topics::run(out)
}

/// How many round trips follow a stream of this duration. They take about as long.
pub(crate) fn round_trips(time: Duration) -> usize {
    20 * time.as_millis() as usize
}

/// The median of the round trips of a round.
pub(crate) fn median_time(times: Vec<Duration>) -> Duration {
    Duration::from_secs_f64(gauge::median(times.iter().map(Duration::as_secs_f64)))
}
