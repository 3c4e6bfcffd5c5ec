//! `cargo perf sp`: mainspring's sockets beside libzmq, nng, nanomsg and scaproust, over TCP on the loopback interface.
//!
//! Each measurement has two fresh processes of this program: a server that binds, and a client that connects. The
//! libraries take turns, round by round. A table has the medians, and the median of the ratios of a round.
//!
//! `libraries` opens the sockets, and `ends` has what the two processes do.

mod ends;
mod libraries;

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;
use std::{env, io};

use libraries::{LIBRARIES, Result, Role};

struct Case {
    title: &'static str,
    /// The end that binds and measures, and the end that connects.
    roles: [Role; 2],
    size: usize,
}

const CASES: [Case; 3] = [
    Case { title: "PUSH/PULL 64 B, 1,000/s", roles: [Role::Pull, Role::Push], size: 64 },
    Case { title: "PUSH/PULL 64 KiB, 1,000/s", roles: [Role::Pull, Role::Push], size: 64 << 10 },
    Case { title: "REQ/REP 64 B, µs", roles: [Role::Req, Role::Rep], size: 64 },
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
        [rounds, millis] => compare(rounds.parse::<std::num::NonZero<_>>()?.get(), millis),
        [library, case, end, url, millis] => {
            let (_, open) = LIBRARIES[library.parse::<usize>()?];
            let case = &CASES[case.parse::<usize>()?];
            let role = case.roles[end.parse::<usize>()?];
            ends::run(open(role, url)?, role, case.size, Duration::from_millis(millis.parse()?))
        }
        _ => Err("expected the number of rounds, and the milliseconds of each".into()),
    }
}

fn compare(rounds: usize, millis: &str) -> Result<()> {
    for (case, Case { title, .. }) in CASES.iter().enumerate() {
        let mut figures = LIBRARIES.map(|_| Vec::new());
        for round in 0..rounds {
            for library in (0..LIBRARIES.len()).map(|turn| (round + turn) % LIBRARIES.len()) {
                figures[library].push(measure(library, case, millis)?);
            }
        }
        println!(
            "| {title:25} |   median | mainspring / it |\n|{:-<27}|---------:|{:->17}|",
            "", ":"
        );
        for ((name, _), theirs) in LIBRARIES.iter().zip(&figures) {
            let ratios = figures[0].iter().zip(theirs).map(|(ours, theirs)| ours / theirs);
            let (figure, ratio) = (ends::median(theirs.clone()), ends::median(ratios.collect()));
            println!("| {name:25} | {figure:8.1} | {ratio:15.2} |");
        }
        println!();
    }
    println!("{rounds} rounds of {millis} ms, two processes, TCP on the loopback interface.");
    Ok(())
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
