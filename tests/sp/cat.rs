//! `mainspring cat`: its links, its exit codes, and its messages for mistakes.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::Instant;

use mainspring::sp::*;

use crate::process::{MAINSPRING, Process, has};
use crate::support::*;

fn link(net: &Net, name: &str) -> String {
    let path = net.folder.path().join(name);
    std::os::unix::fs::symlink(MAINSPRING, &path).unwrap();
    path.display().to_string()
}

#[test]
fn the_name_of_a_link_chooses_the_socket_type() {
    let net = Net::new();
    let url = net.url("tcp");
    let port = url.rsplit(':').next().unwrap();
    let rep = Process::start(&link(&net, "nn_rep"), &format!("-L {port} -D pong -A -C 2"));
    let req = Process::start(&link(&net, "nn_req"), &format!("-l{port} -D -ping -Q -C 2"));
    assert_eq!(req.finish(), (0, b"\"pong\"\n\"pong\"\n".into()));
    assert_eq!(rep.finish(), (0, b"-ping\n-ping\n".into()));
}

#[test]
fn exit_codes_are_those_of_nanocat() {
    let net = Net::new();
    let ours = link(&net, "nanocat");
    for program in [&ours, "nanocat"].into_iter().filter(|program| has(program)) {
        for (options, code) in [
            ("--pul --recv-t=.01", 0),
            ("--req -Dx --recv-timeout .01", 0),
            ("--rep --recv-timeout .01", 0),
            ("--bus -Dx --recv-timeout .01", 0),
            ("--pub -Dx -i -1 -d .01 --socket-name news", 0),
            ("--help", 0),
            ("--push", 1),
            ("--pull -Dx", 1),
            ("--pull --sub", 1),
            ("--pull --subscribe a", 1),
            ("--push -Dx -A", 1),
            ("--push -F /no/such/file", 2),
            ("--push -Dx --send-timeout .01", 3),
            ("--rep -Dx --recv-timeout .01", 3),
            ("--pull --bind nonsense", 3),
        ] {
            let process = Process::start(program, &format!("{options} --bind {}", net.url("ipc")));
            assert_eq!(process.finish().0, code, "{program} {options}");
        }
    }
}

#[test]
fn json_has_the_text_or_the_base64_of_each_message() {
    let mut net = Net::new();
    let (mut push, url) = (net.socket::<Push>(), net.url("ipc"));
    push.bind(&url).unwrap();
    let cat = Process::start("cat", &format!("--pull --json -C 2 --connect {url}"));
    push.send("a \"b\"\n").unwrap();
    push.send(vec![0xff_u8]).unwrap();
    let lines = concat!(r#"{"text":"a \"b\"\n"}"#, "\n", r#"{"base64":"/w=="}"#, "\n");
    assert_eq!(cat.finish(), (0, lines.into()));
}

#[test]
fn without_a_format_each_message_is_a_line() {
    let mut net = Net::new();
    let (mut push, url) = (net.socket::<Push>(), net.url("ipc"));
    push.bind(&url).unwrap();
    let cat = Process::start("cat", &format!("--pull -C 2 --connect {url}"));
    push.send("Köln").unwrap();
    push.send(vec![0xff_u8]).unwrap();
    assert_eq!(cat.finish(), (0, b"K\xc3\xb6ln\n\xff\n".into()));
}

#[test]
fn sizes_and_times_take_units() {
    let mut net = Net::new();
    let (mut push, url) = (net.socket::<Push>(), net.url("ipc"));
    push.bind(&url).unwrap();
    let options = format!("--pull -A -Z 1KiB --delay 10ms --recv-timeout 2m --connect {url}");
    let mut cat = Process::start("cat", &options);
    push.send("x".repeat(1024)).unwrap();
    cat.expect(&"x".repeat(1024));
    push.send("x".repeat(1025)).unwrap();
    cat.expect("warning: a message is above the size limit (see --recv-maxsz)");
}

#[test]
fn a_mistake_is_named() {
    for (options, code, cause) in [
        ("--pull", 2, "--bind"),
        ("--pull -L 0 -d nan", 2, "seconds"),
        ("--pull -L 0 -d 1e30", 2, "seconds"),
        ("--pull --bind tcp://127.0.0.1", 3, "the port is missing"),
        ("--pull --bind inproc://a --bind inproc://a", 3, "in use"),
        ("--req -Dx -L 0 --send-timeout .01", 3, "cannot send"),
        ("--pull -L 0 --cacert /dev/null", 3, "no certificate"),
    ] {
        let (got, output) = Process::start("cat", options).finish();
        let output = String::from_utf8(output).unwrap();
        assert!(got == code && output.contains(cause), "{options}: {got}, {output}");
    }
}

#[test]
fn a_peer_of_another_protocol_is_reported() {
    let mut net = Net::new();
    let (bus, url) = (net.socket::<Bus>(), net.url("ipc"));
    bus.bind(&url).unwrap();
    Process::start("cat", &format!("--pull --connect {url}"))
        .expect("warning: the peer has another protocol");
}

#[test]
fn old_and_new_peers_are_served_when_no_descriptor_is_left() {
    let mut net = Net::new();
    let url = net.url("tcp");
    let script = format!("ulimit -n 40; exec \"$0\" cat --rep -D pong --format no --bind {url}");
    let mut server = Process::of(Command::new("sh").args(["-c", &script, MAINSPRING]));
    let [mut old, mut new] = [(); 2].map(|()| net.socket::<Req>());
    let ask = |req: &mut Socket| req.send("ping").map(|()| expect(req, "pong")).unwrap();
    old.connect(&url).unwrap();
    ask(&mut old);
    let silent: Vec<_> = (0..60).map(|_| stranger(&url, &[])).collect();
    ask(&mut old);
    new.connect(&url).unwrap();
    ask(&mut new);
    assert_closed(&silent[0]);
    assert_eq!(old.stats().opened, 1);
    server.expect("warning: no file descriptor is left");
}

#[test]
fn a_pair_receives_while_its_send_waits() {
    let mut net = Net::new();
    let (mut pair, url, body) = (net.socket::<Pair>(), net.url("ipc"), "x".repeat(100_000));
    pair.bind(&url).unwrap();
    let _cat =
        Process::start("cat", &format!("--pair --format no -C 1000 --connect {url} -D {body}"));
    (0..100).for_each(|_| pair.send(&body).unwrap());
    (0..100).for_each(|_| expect(&mut pair, &body));
}

#[test]
fn a_report_is_written_in_one_piece() {
    let (ours, theirs) = UnixDatagram::pair().unwrap();
    ours.set_read_timeout(Some(LONG)).unwrap();
    let words = "cat --pub -Dx -v --bind inproc://a".split(' ');
    Command::new(MAINSPRING).args(words).stderr(OwnedFd::from(theirs)).status().unwrap();
    let mut line = [0; 100];
    let length = ours.recv(&mut line).unwrap();
    assert_eq!(&line[..length], b"listening at inproc://a\n");
}

#[test]
fn a_long_message_is_reported_with_the_option_that_admits_it() {
    let mut net = Net::new();
    let (mut push, url) = (net.socket::<Push>(), net.url("ipc"));
    push.bind(&url).unwrap();
    let mut cat = Process::start("cat", &format!("--pull -Z 3 --connect {url}"));
    push.send("long").unwrap();
    cat.expect("warning: a message is above the size limit (see --recv-maxsz)");
}

#[test]
fn the_statistics_of_many_peers_are_read_less_often() {
    let url = Net::new().url("tcp");
    let mut cat = Process::start("cat", &format!("--pull -v --bind {url}"));
    cat.expect(&format!("listening at {url}"));
    let (began, mut peers) = (Instant::now(), Vec::new());
    while peers.len() < 150 {
        peers.push(stranger(&url, &greeting(0x50)));
        cat.expect(&format!("peers: {}", peers.len()));
    }
    assert!(began.elapsed().as_micros() >= 100 * (0..150).sum::<u128>());
}

#[track_caller]
fn assert_fails_with(cat: Process, cause: &str) {
    let (code, output) = cat.finish();
    let output = String::from_utf8(output).unwrap();
    let error = output.lines().find(|line| !line.starts_with("warning") && line.contains(cause));
    assert!(code == 3 && error.is_some(), "{code}, {output}");
}

#[test]
fn a_request_that_cannot_succeed_is_an_error() {
    let mut net = Net::new();
    let (mut rep, url) = (net.with::<Rep>([ConfigOption::RecvMaxSize(10)]), net.url("ipc"));
    let ask = |options| Process::start("cat", &format!("--req --connect {url} {options}"));
    assert_fails_with(ask("-Dx --recv-timeout .01"), "timed out");

    rep.bind(&url).unwrap();
    let cat = ask("-Dx -Z 10");
    expect(&mut rep, "x");
    rep.send("above-the-limit").unwrap();
    assert_fails_with(cat, "the reply is above the size limit (see --recv-maxsz)");
    assert_fails_with(ask("-D above-the-limit"), "the connection ended before the reply came");
}

#[test]
fn a_refusal_or_a_lost_message_is_an_error() {
    let mut net = Net::new();
    let (mut push, url) = (net.socket::<Push>(), net.url("ipc"));
    push.bind(&url).unwrap();
    let start = |options| Process::start("cat", &format!("--connect {url} {options}"));
    assert_fails_with(start("--sub --recv-timeout 2"), "another protocol");
    assert_fails_with(start("--pub -Dx -d 1"), "another protocol");

    let cat = start("--pull -Z 3 --recv-timeout 2");
    push.send("long").unwrap();
    assert_fails_with(cat, "above the size limit");
}

#[test]
fn a_count_is_received_or_missed_with_an_error() {
    let mut net = Net::new();
    let (mut pair, url) = (net.socket::<Pair>(), net.url("ipc"));
    pair.bind(&url).unwrap();
    let cat = Process::start("cat", &format!("--pair -Dx -A -C 2 --connect {url}"));
    (0..2).for_each(|_| expect(&mut pair, "x"));
    (0..2).for_each(|_| pair.send("y").unwrap());
    assert_eq!(cat.finish(), (0, b"y\ny\n".into()));

    // Each reply takes longer than the interval.
    let (mut rep, url) = (net.socket::<Rep>(), net.url("ipc"));
    rep.bind(&url).unwrap();
    let cat = Process::start("cat", &format!("--req -Dx -A -C 2 -i 1ms --connect {url}"));
    for _ in 0..2 {
        expect(&mut rep, "x");
        assert_fails!(rep.context().recv_timeout(SHORT), TimedOut);
        rep.send("y").unwrap();
    }
    assert_eq!(cat.finish(), (0, b"y\ny\n".into()));

    let cat = Process::start("cat", "--pull -C 2 --recv-timeout .01 --bind inproc://a");
    assert_fails_with(cat, "timed out after 0 of 2 messages");
}

#[test]
fn a_large_message_reaches_a_slow_peer_unless_the_send_timeout_ends_first() {
    let net = Net::new();
    let file = net.folder.path().join("large");
    std::fs::write(&file, vec![0; 16 << 20]).unwrap();
    let start = |options: &str, peer_id| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (file, address) = (file.display(), listener.local_addr().unwrap());
        let cat = Process::start("cat", &format!("{options} -F {file} --connect tcp://{address}"));
        let (mut peer, _) = listener.accept().unwrap();
        peer.set_read_timeout(Some(LONG)).unwrap();
        peer.write_all(&greeting(peer_id)).unwrap();
        peer.read_exact(&mut [0; 16]).unwrap(); // the greeting, and the length of the message
        (cat, peer)
    };

    // The peer's slowness is the subject, and the clock of another process cannot be moved.
    for (options, peer_id, pieces) in [("--push", 0x51, 1), ("--pub", 0x21, 64)] {
        let (cat, mut peer) = start(options, peer_id);
        for _ in 0..pieces {
            std::thread::sleep(SHORT * 64 / pieces);
            peer.read_exact(&mut vec![0; (16 << 20) / pieces as usize]).unwrap();
        }
        assert_closed(peer);
        assert_eq!(cat.finish(), (0, Vec::new()), "{options}");
    }

    let began = Instant::now();
    let (cat, _never_reads) = start("--push --send-timeout 2", 0x51);
    assert_fails_with(cat, "unsent");
    assert!(began.elapsed().as_secs() < 30);
}
