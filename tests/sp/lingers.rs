//! A closed PUSH or PAIR sends its rest while the peer takes bytes, and no socket waits without a reason or a limit.
//!
//! Most sockets here have a virtual time. A linger that needs more of it than the test lets pass does not end.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use mainspring::sp::ConfigOption::*;
use mainspring::sp::*;

use crate::support::*;

const SECOND: Duration = Duration::from_secs(1);
/// A message of this size does not fit into the system's buffers.
const LARGE: usize = 16 << 20;
/// The bytes before a message on `ipc://`.
const PREFIX: usize = 9;

fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Receiver<T> {
    let (done, outcome) = mpsc::channel();
    thread::spawn(move || done.send(work()).ok());
    outcome
}

/// Stops the socket's clock, and sends a large message to a new peer. Unlike TCP, `ipc://` moves no bytes by itself.
fn send_large(net: &Net, socket: &mut Socket) -> UnixStream {
    socket.advance_clock(Duration::ZERO);
    let endpoint = socket.bind(&net.url("ipc")).unwrap();
    let mut peer = UnixStream::connect(&endpoint.url()["ipc://".len()..]).unwrap();
    peer.set_read_timeout(Some(LONG)).unwrap();
    peer.write_all(&greeting(socket.kind().peer_id as u8)).unwrap();
    peer.read_exact(&mut [0; 8]).unwrap();
    until(socket, |stats| stats.opened == 1);
    socket.send(vec![0; LARGE]).unwrap();
    peer
}

/// Reads so little that Linux reports no readiness to the writer.
fn take_some(peer: &mut UnixStream) {
    peer.read_exact(&mut vec![0; 100_000]).unwrap();
}

/// Drops the session in another thread, and returns when the socket's linger has begun.
fn drop_session(net: Net, socket: &mut Socket) -> Receiver<()> {
    let ended = in_background(|| drop(net));
    assert_fails!(socket.wait_until(LONG, |_| false), Closed);
    ended
}

/// Lets seconds pass one by one. Returns whether the socket has given up a message.
fn gives_up_within(socket: &Socket, seconds: u32) -> bool {
    (0..seconds).for_each(|_| socket.advance_clock(SECOND));
    socket.stats().unsent_bytes > 0
}

#[test]
fn a_dropped_push_sends_its_rest_to_a_worker_that_pauses_in_real_time() {
    let (mut near, mut far) = (Net::new(), Net::new());
    let workers = SCHEMES.map(|scheme| {
        let (mut push, mut pull) = (near.socket::<Push>(), far.with::<Pull>([RecvMaxSize(0)]));
        join(&mut pull, &mut push, &far.url(scheme));
        push.send(vec![0; 1 << 20]).unwrap();
        // The worker's queue is full now, so it reads no more.
        until(&mut pull, |stats| stats.received.messages == 1);
        push.send(vec![0; LARGE]).unwrap();
        pull
    });
    let ended = in_background(|| drop(near));
    assert!(ended.recv_timeout(SECOND * 5 / 2).is_err());

    for mut pull in workers {
        assert_eq!([(); 2].map(|()| pull.recv().unwrap().len()), [1 << 20, LARGE]);
    }
    ended.recv_timeout(LONG).unwrap();
}

#[test]
fn push_and_pair_send_until_the_peer_has_taken_nothing_for_30_seconds() {
    for create in [Net::socket::<Push>, Net::socket::<Pair>, Net::socket::<Pair1>] {
        let mut net = Net::new();
        let mut socket = create(&mut net);
        let mut peer = send_large(&net, &mut socket);
        // The time before the linger does not count.
        assert!(!gives_up_within(&socket, 60));
        let ended = drop_session(net, &mut socket);
        for _ in 0..3 {
            assert!(!gives_up_within(&socket, 29));
            take_some(&mut peer);
        }
        // The socket looks once a second, so it dates the last progress a second late.
        assert!(!gives_up_within(&socket, 30));
        assert!(gives_up_within(&socket, 1));
        ended.recv_timeout(LONG).unwrap();
    }
}

#[test]
fn a_linger_ends_a_second_after_the_last_byte_though_the_peer_stays() {
    for pause in [0, 10] {
        let mut net = Net::new();
        let mut push = net.socket::<Push>();
        let mut peer = send_large(&net, &mut push);
        let ended = drop_session(net, &mut push);
        assert!(!gives_up_within(&push, pause));
        assert_eq!(peer.read_to_end(&mut Vec::new()).unwrap(), PREFIX + LARGE);
        assert!(!gives_up_within(&push, 1));
        ended.recv_timeout(LONG).unwrap();
    }
}

#[test]
fn a_linger_that_the_program_has_set_is_a_fixed_limit() {
    for seconds in [1, 40] {
        let mut net = Net::new();
        let mut push = net.with::<Push>([Linger(SECOND * seconds)]);
        let mut peer = send_large(&net, &mut push);
        let ended = drop_session(net, &mut push);
        assert!(!gives_up_within(&push, seconds - 1));
        take_some(&mut peer);
        assert!(gives_up_within(&push, 1));
        ended.recv_timeout(LONG).unwrap();
    }
}

#[test]
fn a_socket_without_a_peer_ends_at_once() {
    let mut net = Net::new();
    let mut push = net.socket::<Push>();
    push.advance_clock(Duration::ZERO);
    push.connect(&net.url("ipc")).unwrap();
    let _never_greets = stranger(push.bind(ANY_PORT).unwrap().url(), &[]);
    until(&mut push, |stats| stats.handshakes > 0);
    drop_session(net, &mut push).recv_timeout(LONG).unwrap();
}

#[test]
fn a_linger_ends_at_once_when_the_peer_has_gone() {
    for leaves_first in [true, false] {
        let mut net = Net::new();
        let mut push = net.socket::<Push>();
        let peer = send_large(&net, &mut push);
        let peer = (!leaves_first).then_some(peer);
        let ended = drop_session(net, &mut push);
        drop(peer);
        ended.recv_timeout(LONG).unwrap();
        assert!(push.stats().unsent_bytes > 0);
    }
}

#[test]
fn a_session_does_not_wait_for_its_own_sockets_to_read() {
    fn check<A: Protocol + Default, B: Protocol + Default>(scheme: &str) {
        let mut net = Net::new();
        let mut sockets = [net.socket::<A>(), net.socket::<B>()];
        let [from, to] = &mut sockets;
        join(to, from, &net.url(scheme));
        let message = Message::from(vec![0; 100_000]);
        for socket in &mut sockets {
            socket.advance_clock(Duration::ZERO);
            while socket.try_send(message.clone()).is_ok() {}
        }
        in_background(|| drop(net)).recv_timeout(LONG).expect(scheme);
    }
    for scheme in SCHEMES {
        check::<Push, Pull>(scheme);
        check::<Pair, Pair>(scheme);
    }
}

#[test]
fn a_slow_subscriber_does_not_prolong_the_drop_of_a_publisher() {
    let mut net = Net::new();
    let mut news = net.socket::<Pub>();
    let mut peer = send_large(&net, &mut news);
    let ended = drop_session(net, &mut news);
    take_some(&mut peer);
    assert!(gives_up_within(&news, 1));
    ended.recv_timeout(LONG).unwrap();
}

#[test]
fn close_waits_while_the_peer_takes_bytes_and_then_reports_the_loss() {
    fn check<P: Protocol + Default>(patience_s: u32) {
        let mut net = Net::new();
        let mut socket = net.socket::<P>();
        let mut peer = send_large(&net, &mut socket);
        let context = socket.context();
        let closed = in_background(|| context.close());
        assert_fails!(socket.wait_until(LONG, |_| false), Closed);
        for _ in 0..3 {
            take_some(&mut peer);
            assert!(!gives_up_within(&socket, patience_s));
        }
        assert!(gives_up_within(&socket, 1));
        assert_fails!(closed.recv_timeout(LONG).unwrap(), Unsent(_));
    }
    check::<Push>(30);
    check::<Pub>(1);
}
