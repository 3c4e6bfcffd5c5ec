//! A pipe ends when its peer is dead, and not while it is slow. `close` tells the truth, and no end kills the process.

use std::io::{Read, Write};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, thread};

use mainspring::sp::ConfigOption::*;
use mainspring::sp::*;
use tokio::signal::unix::{SignalKind, signal};

use crate::decoding::UPGRADE;
use crate::skipped::skip;
use crate::support::*;

/// Runs the current test again, alone in a process that these words start. Returns true in that process.
fn is_alone(launcher: &[&str]) -> bool {
    const MARK: &str = "MAINSPRING_TEST_ALONE";
    if env::var_os(MARK).is_some() {
        return true;
    }
    let mut command = Command::new("env");
    command.args(launcher).arg(env::current_exe().unwrap()).env(MARK, "1");
    let run = command.args(["--exact", thread::current().name().unwrap()]).output().unwrap();
    let said = String::from_utf8_lossy(&run.stdout);
    assert!(run.status.success() && said.contains("1 passed"), "{said}");
    false
}

fn succeeds(words: &str) -> bool {
    Command::new("env").args(words.split(' ')).output().is_ok_and(|run| run.status.success())
}

#[test]
fn both_sides_notice_a_peer_that_has_gone_silent_and_meet_again() {
    assert_eq!(Options::default().tcp_keep_alive, Some(Duration::from_secs(15)));
    if !succeeds("unshare --net ip link set lo up") {
        return skip("the test of keepalive (this user cannot make a network namespace)");
    }
    if !is_alone(&["unshare", "--net"]) {
        return;
    }
    // The namespace must be the new one, in which the interface is still down.
    assert!(std::net::TcpListener::bind("127.0.0.1:0").is_ok_and(|listener| {
        std::net::TcpStream::connect(listener.local_addr().unwrap()).is_err()
    }));
    assert!(succeeds("ip link set lo up"));

    let mut net = Net::new();
    let second = Duration::from_secs(1);
    let mut pairs = [Some(second), None].map(|idle| {
        let options = [TcpKeepAlive(idle), TcpKeepAliveIvl(second), TcpKeepAliveProbes(1)];
        let [mut a, mut b] = [(); 2].map(|()| net.with::<Pair>(options.clone()));
        join(&mut a, &mut b, ANY_PORT);
        [a, b]
    });

    assert!(succeeds("ip link set lo down"));
    for socket in &mut pairs[0] {
        until(socket, |stats| stats.pipes.is_empty());
    }
    assert!(succeeds("ip link set lo up"));
    for ([a, b], opened) in pairs.iter_mut().zip([2, 1]) {
        pass(a, b, "again");
        assert_eq!(a.stats().opened, opened);
    }
}

#[test]
fn a_slow_message_that_makes_progress_arrives() {
    let timeout = Duration::from_secs(2);
    let mut net = Net::new();
    let mut rep = net.with::<Rep>([FrameTimeout(timeout)]);
    let mut tcp = greeted(&mut rep);
    let mut ws = stranger(rep.bind("ws://127.0.0.1:0").unwrap().url(), UPGRADE.as_bytes());
    tcp.write_all(&(60 * 2000_u64).to_be_bytes()).unwrap();
    ws.write_all(b"\x02\x80mask").unwrap();

    let (began, piece) = (Instant::now(), [0x80; 2000]);
    for _ in 0..60 {
        thread::sleep(SHORT);
        tcp.write_all(&piece).unwrap();
        ws.write_all(&[&b"\x00\xfe\x07\xd0\0\0\0\0"[..], &piece].concat()).unwrap();
    }
    ws.write_all(b"\x80\x80mask").unwrap();
    assert!(began.elapsed() > timeout);
    assert_eq!(rep.stats().faults, [].into());
    (0..2).for_each(|_| assert_eq!(rep.recv().unwrap().len(), 60 * 2000 - 4));
}

/// Other systems have send buffers that are too small for this.
#[cfg(target_os = "linux")]
#[test]
fn close_reports_what_the_system_still_holds_and_a_late_answer_does_not_destroy_it() {
    let mut net = Net::new();
    let mut pair = net.with::<Pair>([Linger(SHORT)]);
    let mut peer = greeted(&mut pair);
    (0..400).for_each(|_| pair.send(&[1; 1000]).unwrap());
    until(&mut pair, |stats| stats.pipes[0].queued_bytes == 0);
    assert_fails!(pair.close(), Unsent(100_000..));
    drop(net);

    for _ in 0..400 {
        peer.write_all(&frame(b"ok")).unwrap();
        assert_eq!(read_frame(&mut peer), [1; 1000]);
    }
    assert_eq!(peer.read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_bad_answer_does_not_end_the_linger() {
    let mut net = Net::new();
    let mut pair = net.with::<Pair>([Linger(LONG)]);
    let endpoint = pair.bind(ANY_PORT).unwrap();
    let mut peer = stranger(endpoint.url(), &greeting(0x10));
    pair.send(vec![0; 32 << 20]).unwrap();
    endpoint.close();

    peer.write_all(&u64::MAX.to_be_bytes()).unwrap();
    peer.read_exact(&mut [0; 8]).unwrap();
    assert_eq!(read_frame(&mut peer).len(), 32 << 20);
    drop(peer);
    pair.close().unwrap();
}

#[test]
fn close_succeeds_when_all_has_arrived_whichever_side_leaves_first() {
    for (scheme, peer_leaves) in SCHEMES.iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut net = Net::new();
        let (mut push, mut pull) = (net.with::<Push>([Linger(LONG)]), net.socket::<Pull>());
        join(&mut pull, &mut push, &net.url(scheme));
        (0..50).for_each(|_| pass(&mut push, &mut pull, "job"));
        if peer_leaves {
            drop(pull);
            until(&mut push, |stats| stats.pipes.is_empty());
        }
        assert!(push.close().is_ok(), "{scheme}, {peer_leaves}");
    }

    let mut net = Net::new();
    let mut push = net.socket::<Push>();
    let _never_closes = greeted(&mut push);
    push.send("job").unwrap();
    push.close().unwrap();
}

#[test]
fn close_reports_an_earlier_loss_unless_the_protocol_may_drop() {
    fn close_after_loss<P: Protocol + Default>() -> Result<(), Error> {
        let mut net = Net::new();
        let mut socket = net.socket::<P>();
        let peer = greeted(&mut socket);
        socket.send(vec![0; 32 << 20]).unwrap();
        drop(peer);
        until(&mut socket, |stats| stats.unsent_bytes > 0);
        socket.close()
    }
    assert_fails!(close_after_loss::<Push>(), Unsent(_));
    assert_fails!(close_after_loss::<Pair>(), Unsent(_));
    assert_fails!(close_after_loss::<Pair1>(), Unsent(_));
    close_after_loss::<Pub>().unwrap();
}

#[test]
fn a_write_to_a_peer_that_has_left_raises_no_sigpipe() {
    if !is_alone(&[]) {
        return;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let _entered = runtime.enter();
    let mut signals = signal(SignalKind::pipe()).unwrap();
    let mut is_raised = |wait| runtime.block_on(tokio::time::timeout(wait, signals.recv())).is_ok();

    for scheme in SCHEMES {
        let mut net = Net::new();
        let (mut bus, mut leaver) = (net.with::<Bus>([RecvBuffer(0)]), net.socket::<Bus>());
        join(&mut bus, &mut leaver, &net.url(scheme));
        // With a full queue, the socket does not read that the peer has left.
        let mut filler = net.peer::<Bus>(&mut bus);
        filler.send("fills").unwrap();
        until(&mut bus, |stats| stats.received.messages == 1);
        leaver.close().unwrap();
        while bus.stats().dropped == 0 {
            pass(&mut bus, &mut filler, "news");
        }
        assert!(!is_raised(SHORT), "{scheme}");
    }

    // The test would see a signal.
    let (reader, mut writer) = std::io::pipe().unwrap();
    drop(reader);
    assert!(writer.write(b"x").is_err() && is_raised(LONG));
}
