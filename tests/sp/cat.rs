//! `mainspring cat`: its links, its exit codes, and its messages for mistakes.

use std::process::Command;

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
fn a_mistake_is_named() {
    for (options, code, cause) in [
        ("--pull", 2, "--bind"),
        ("--pull -L 0 -d nan", 2, "seconds"),
        ("--pull -L 0 -d 1e30", 2, "seconds"),
        ("--pull --bind tcp://127.0.0.1", 3, "the port is missing"),
        ("--pull --bind inproc://a --bind inproc://a", 3, "in use"),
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
    let script = format!("ulimit -n 40; exec \"$0\" cat --rep -D pong --bind {url}");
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
