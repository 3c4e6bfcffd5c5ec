//! `mainspring cat` and the library against nanocat and nngcat: every protocol, in both roles, bound and connected.

use std::fs;
use std::io::{self, Write};
use std::sync::Mutex;

use mainspring::sp::*;

use crate::devices::bridge;
use crate::process::{Process, has};
use crate::support::*;

/// The options of one side, and the message that it prints. Senders repeat, so the order of starting does not matter.
type Side = (&'static str, Option<&'static str>);

const CASES: [[Side; 2]; 7] = [
    [("--req -D ping -Q", Some("pong")), ("--rep -D pong -Q", Some("ping"))],
    [("--push -D job -i 1", None), ("--pull -Q", Some("job"))],
    [("--pub -D news.a -i 1", None), ("--sub --subscribe news -Q", Some("news.a"))],
    [("--surveyor -D who -i 1 -Q", Some("me")), ("--respondent -D me -Q", Some("who"))],
    [("--bus -D a -i 1", None), ("--bus -Q", Some("a"))],
    [("--pair0 -D a -i 1 -Q", Some("b")), ("--pair0 -D b -i 1 -Q", Some("a"))],
    [("--pair1 -D a -i 1 -Q", Some("b")), ("--pair1 -D b -i 1 -Q", Some("a"))],
];

/// A matrix starts up to 56 processes, so one runs at a time.
static MATRIX: Mutex<()> = Mutex::new(());

fn matrix(tool: &str, scheme: &str) {
    if !has(tool) {
        return;
    }
    let _alone = MATRIX.lock();
    let net = Net::new();
    let [cert, key] = [("cert", &LOCAL.0), ("key", &LOCAL.1)].map(|(name, pem)| {
        let path = net.folder.path().join(name);
        fs::write(&path, pem).unwrap();
        path.display().to_string()
    });
    let (host, verbs) = if ["tls+tcp", "wss"].contains(&scheme) {
        (
            "localhost",
            [format!("--cert {cert} --key {key} --bind"), format!("--cacert {cert} --connect")],
        )
    } else {
        ("127.0.0.1", ["--bind".to_owned(), "--connect".to_owned()])
    };
    let start = |programs: [&str; 2], sides: [Side; 2]| {
        let url = net.url(scheme).replace("127.0.0.1", host);
        [0, 1].map(|end| {
            let (options, printed) = sides[end];
            let options = match programs[end] {
                "nanocat" => options.replace("pair0", "pair"),
                "cat" => format!("{options} -q"),
                // nngcat fails if a send has waited for its peer longer than the interval.
                _ if options.contains("pair") => options.replace(" -i 1", ""),
                _ => options.to_owned(),
            };
            (Process::start(programs[end], &format!("{options} {} {url}", verbs[end])), printed)
        })
    };
    let check = |mut ends: [(Process, Option<&str>); 2]| {
        ends.iter_mut().try_for_each(|(process, printed)| {
            printed.map_or(Ok(()), |printed| process.check(&format!("{printed:?}")))
        })
    };
    let mut running = Vec::new();
    for &[a, b] in &CASES[..if tool == "nanocat" { 6 } else { 7 }] {
        for sides in [[a, b], [b, a]] {
            for programs in [["cat", tool], [tool, "cat"]] {
                running.push((programs, sides, start(programs, sides)));
            }
        }
    }
    for (programs, sides, ends) in running {
        // Under load a handshake can time out, and a message that is sent once is then lost.
        if let Err(failure) = check(ends) {
            writeln!(io::stderr(), "REPEATED: {failure}").ok();
            check(start(programs, sides)).unwrap();
        }
    }
}

macro_rules! matrices {
    ($($name:ident: $tool:literal, $scheme:literal;)+) => {$(
        #[test]
        fn $name() {
            matrix($tool, $scheme);
        }
    )+};
}

matrices! {
    nanocat_over_tcp: "nanocat", "tcp";
    nanocat_over_ipc: "nanocat", "ipc";
    nanocat_over_ws: "nanocat", "ws";
    nngcat_over_tcp: "nngcat", "tcp";
    nngcat_over_ipc: "nngcat", "ipc";
    nngcat_over_ws: "nngcat", "ws";
    nngcat_over_tls: "nngcat", "tls+tcp";
    nngcat_over_wss: "nngcat", "wss";
}

fn tools_and_schemes() -> impl Iterator<Item = (&'static str, &'static str)> {
    let tools = ["nanocat", "nngcat"].into_iter().filter(|tool| has(tool));
    tools.flat_map(|tool| ["tcp", "ipc", "ws"].map(|scheme| (tool, scheme)))
}

#[test]
fn another_protocol_and_another_topic_deliver_nothing() {
    for (tool, scheme) in tools_and_schemes() {
        let mut net = Net::new();
        let (mut sub, url) = (net.socket::<Sub>(), net.url(scheme));
        sub.subscribe("sport").unwrap();
        sub.bind(&url).unwrap();
        let _peers = ["--push -D sport", "--pub -D news"]
            .map(|options| Process::start(tool, &format!("{options} -i 1 --connect {url}")));
        until(&mut sub, |stats| stats.received.messages > 0 && count(stats, Fault::Mismatch) > 0);
        assert_fails!(sub.try_recv(), WouldBlock);
    }
}

#[test]
fn large_messages_of_the_tools_pass_two_devices() {
    for (tool, scheme) in tools_and_schemes() {
        let mut net = Net::new();
        let (front, mut inner, _) = bridge::<Rep, Req>(&mut net);
        let (mut next, back, _) = bridge::<Rep, Req>(&mut net);
        join(&mut inner, &mut next, ANY_PORT);
        let body = "x".repeat(100_000);
        let mut ends = [("rep", back), ("req", front)].map(|(protocol, socket)| {
            let endpoint = socket.bind(&net.url(scheme)).unwrap();
            Process::start(tool, &format!("--{protocol} -Q --connect {} -D {body}", endpoint.url()))
        });
        ends.iter_mut().for_each(|end| end.expect(&format!("{body:?}")));
    }
}

#[test]
fn a_push_that_exits_at_once_loses_nothing() {
    for (tool, scheme) in tools_and_schemes() {
        let net = Net::new();
        let url = net.url(scheme);
        let mut pull = Process::start(tool, &format!("--pull -Q --bind {url}"));
        let push =
            Process::start("cat", &format!("--push -D job --send-timeout 30 --connect {url}"));
        pull.expect("\"job\"");
        assert_eq!(push.finish().0, 0);
    }
}

#[test]
fn every_format_prints_the_bytes_that_nanocat_prints() {
    if !has("nanocat") {
        return;
    }
    let mut net = Net::new();
    let (mut rep, url) = (net.socket::<Rep>(), net.url("tcp"));
    rep.bind(&url).unwrap();
    for format in ["--raw", "-A", "-Q", "--hex", "--msgpack", "--format=quoted", "--format no"] {
        for size in [0, 255, 256, 65_536] {
            let [ours, theirs] = ["cat", "nanocat"].map(|program| {
                let req = Process::start(program, &format!("--req -Dx {format} --connect {url}"));
                expect(&mut rep, "x");
                rep.send((0..=255).cycle().take(size).collect::<Vec<u8>>()).unwrap();
                req.finish()
            });
            assert!(ours == theirs, "{format}, {size} bytes");
        }
    }
}
