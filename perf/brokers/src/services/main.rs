//! `cargo perf services`: requests and pools beside NATS, on the loopback interface. The first
//! argument is how many rounds, 31 by default.
//!
//! ```text
//!  near thread                       far thread
//!  askers    ◀──▶ (nats-server) ◀──▶ one server
//!  publisher ───▶ (nats-server) ───▶ three workers
//! ```
//!
//! `work` has the loops that are timed, which are the same for both contenders. `ours` and `nats`
//! connect the ends, once for all rounds.

#[path = "../../../src/node/ends.rs"]
mod ends;
mod nats;
#[path = "../nats_server.rs"]
mod nats_server;
mod ours;
mod work;

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;

use gauge::{Better, Measure, Probe, Sample, Tally};

use ends::Ends;
use work::{JOBS, OPEN, SIZE, WORKERS};

/// The prefetch of a pool whose jobs are short.
const PREFETCH: usize = 1024;

/// One loop of one contender.
struct Run<'a> {
    contender: &'static str,
    /// The rows of the table that get the result.
    rows: Vec<Measure<'a>>,
    measure: Box<dyn FnMut() -> f64 + 'a>,
}

impl<'a> Run<'a> {
    fn new(
        contender: &'static str,
        rows: &[Measure<'a>],
        measure: impl FnMut() -> f64 + 'a,
    ) -> Self {
        Self { contender, rows: rows.to_vec(), measure: Box::new(measure) }
    }
}

fn main() -> ExitCode {
    match run(&mut io::stdout()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let rounds = match std::env::args().nth(1).map_or(Ok(31), |rounds| rounds.parse()) {
        Ok(rounds @ 1..) => rounds,
        _ => return Err("the argument is the number of rounds, at least 1".into()),
    };
    let method = format!(
        "One thread asks or publishes. Another one runs a server, or {WORKERS} workers with a node or a \
         connection each. Requests, answers and jobs have {SIZE} bytes, and each request has a time limit. \
         A pool's run lasts until its workers have received {JOBS} jobs, one by one. NATS has a queue group, \
         the client async-nats, and no TLS."
    );
    let mut tally = Tally::new("services", method)?;
    tally.version("NATS", nats_server::version());
    let lock = include_str!("../../../Cargo.lock");
    tally.version("async-nats", gauge::dependency_version(lock, "brokers", "async-nats"));

    let ends = &Ends::start()?;
    let server = nats_server::Server::start()?;
    let our_asker = ours::asker(ends)?;
    let mut our_pool = ours::pool(ends, Some(PREFETCH))?;
    let mut our_default_pool = ours::pool(ends, None)?;
    let nats_asker = nats::asker(ends, server.address);
    let mut nats_pool = nats::pool(ends, server.address);

    let open = format!("{OPEN} open requests, thousand/s");
    let pool = format!("a pool with `prefetch({PREFETCH})`, thousand/s");
    let one = Measure { what: "one request, µs", better: Better::Less };
    let [open, pool, default_pool] = [&open, &pool, "a pool with the default prefetch, thousand/s"]
        .map(|what| Measure { what, better: Better::More });
    let mut runs = [
        Run::new("mainspring", &[one], || work::request_us(ends, &our_asker)),
        Run::new("NATS", &[one], || work::request_us(ends, &nats_asker)),
        Run::new("mainspring", &[open], || work::request_rate(ends, &our_asker) / 1e3),
        Run::new("NATS", &[open], || work::request_rate(ends, &nats_asker) / 1e3),
        Run::new("mainspring", &[pool], || our_pool.rate(ends) / 1e3),
        Run::new("NATS", &[pool, default_pool], || nats_pool.rate(ends) / 1e3),
        Run::new("mainspring", &[default_pool], || our_default_pool.rate(ends) / 1e3),
    ];

    // The first run of each warms up its connections, and does not count.
    for run in &mut runs {
        (run.measure)();
    }

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(rounds) {
        for index in gauge::in_turn(round, runs.len()) {
            let Run { contender, rows, measure } = &mut runs[index];
            let (value, line_ns) = probe.around(measure);
            for &row in &*rows {
                tally.add(row, contender, Sample { value, line_ns: Some(line_ns) });
            }
        }
    }
    Ok(tally.finish(out)?)
}
