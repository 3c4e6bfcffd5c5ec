//! `cargo perf sp`: mainspring's sockets beside libzmq, nng, nanomsg and scaproust, over TCP on the loopback interface.
//!
//! Each measurement has two fresh processes of this program: a server that binds, and a client that connects. The
//! libraries take turns, and each round passes over all cases.
//!
//! `libraries` opens the sockets, and `ends` has what the two processes do.

mod ends;
mod libraries;

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, io};

use gauge::{Better, Measure, Probe, Sample, Tally};
use libraries::{LIBRARIES, Result, Role};

struct Case {
    measure: Measure<'static>,
    /// The end that binds and measures, and the end that connects.
    roles: [Role; 2],
    size: usize,
}

const CASES: [Case; 3] = [
    Case {
        measure: Measure { what: "PUSH/PULL, 64 bytes, thousand/s", better: Better::More },
        roles: [Role::Pull, Role::Push],
        size: 64,
    },
    Case {
        measure: Measure { what: "PUSH/PULL, 64 KiB, thousand/s", better: Better::More },
        roles: [Role::Pull, Role::Push],
        size: 64 << 10,
    },
    Case {
        measure: Measure { what: "REQ/REP, 64 bytes, round trip, µs", better: Better::Less },
        roles: [Role::Req, Role::Rep],
        size: 64,
    },
];

fn main() -> ExitCode {
    let words: Vec<String> = env::args().skip(1).collect();
    run(&words).map_or_else(
        |error| {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

fn run(words: &[String]) -> Result<()> {
    match words {
        [rounds] => compare(rounds.parse::<std::num::NonZero<_>>()?.get(), "80"),
        [library, case, end, url, millis] => {
            let (_, open) = LIBRARIES[library.parse::<usize>()?];
            let case = &CASES[case.parse::<usize>()?];
            let role = case.roles[end.parse::<usize>()?];
            ends::run(open(role, url)?, role, case.size, Duration::from_millis(millis.parse()?))
        }
        _ => Err("usage: sockets ROUNDS".into()),
    }
}

fn compare(rounds: usize, millis: &str) -> Result<()> {
    let method =
        format!("Two fresh processes send over TCP on the loopback interface for {millis} ms.");
    let mut tally = Tally::new("sp", method)?;
    for (peer, package) in
        [("libzmq", "libzmq3-dev"), ("nng", "libnng-dev"), ("nanomsg", "libnanomsg-dev")]
    {
        tally.version(peer, gauge::package_version(package));
    }
    tally
        .version("scaproust", gauge::locked_version(include_str!("../../Cargo.lock"), "scaproust"));

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(rounds) {
        for (index, case) in CASES.iter().enumerate() {
            for library in gauge::in_turn(round, LIBRARIES.len()) {
                let (value, line_ns) = probe.around(|| measure(library, index, millis));
                let sample = Sample { value: value?, line_ns: Some(line_ns) };
                tally.add(case.measure, LIBRARIES[library].0, sample);
            }
        }
    }
    Ok(tally.finish(&mut io::stdout())?)
}

fn measure(library: usize, case: usize, millis: &str) -> Result<f64> {
    let url = format!("tcp://{}", TcpListener::bind("127.0.0.1:0")?.local_addr()?);
    let start = |end: usize| -> io::Result<Process> {
        let mut command = Command::new(env::current_exe()?);
        command.args([library, case, end].map(|index| index.to_string())).args([&url, millis]);
        command.stdout(Stdio::piped()).spawn().map(Process)
    };
    let mut server = start(0)?;
    let mut lines = BufReader::new(server.0.stdout.take().ok_or("no output")?).lines();
    let mut line = || lines.next().ok_or_else(|| format!("{} failed", LIBRARIES[library].0));
    line()??; // the server is bound
    let _client = start(1)?;
    Ok(line()??.parse()?)
}

/// A child that ends with its measurement.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}
