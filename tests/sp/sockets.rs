//! What all sockets have: the forms of waiting, options, statistics, probes, the engine, and an end.

use std::io::Write;
use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::{Duration, Instant};

use mainspring::sp::ConfigOption::*;
use mainspring::sp::protocol::{Event, Kind, Step};
use mainspring::sp::*;
use mainspring::{Drive, Engine, Idle};
use smol::future::{block_on, or, poll_once};

use crate::support::*;

/// Runs a future, and fails if it is not woken.
fn finish<T>(future: impl Future<Output = T>) -> T {
    let timeout = async {
        smol::Timer::after(LONG).await;
        panic!("the future was not woken")
    };
    block_on(or(timeout, future))
}

#[test]
fn calls_without_a_peer_would_block_or_time_out() {
    let mut net = Net::new();
    let mut pair = net.with::<Pair>([SendTimeout(Some(SHORT)), RecvTimeout(Some(SHORT))]);
    assert_fails!(pair.try_send(""), WouldBlock);
    assert_fails!(pair.try_recv(), WouldBlock);
    let began = Instant::now();
    assert_fails!(pair.send(""), TimedOut);
    assert_fails!(pair.recv(), TimedOut);
    assert_fails!(pair.send_timeout("", 2 * SHORT), TimedOut);
    assert_fails!(pair.recv_timeout(2 * SHORT), TimedOut);
    assert!(began.elapsed() >= 6 * SHORT);
}

#[test]
fn waits_that_began_before_the_connection_complete_and_cancelled_ones_do_nothing() {
    let mut net = Net::new();
    let (mut push, mut pull) = (net.socket::<Push>(), net.socket::<Pull>());
    assert!(block_on(poll_once(push.send_async("cancelled"))).is_none());
    assert!(block_on(poll_once(pull.recv_async())).is_none());
    let (mut a, mut b) = (push.context(), pull.context());
    let mut both = pin!(smol::future::try_zip(a.send_async("job"), b.recv_async()));
    assert!(block_on(poll_once(&mut both)).is_none());
    push.connect(pull.bind(ANY_PORT).unwrap().url()).unwrap();
    assert_eq!(finish(both).unwrap().1.body, "job");
}

#[test]
fn a_task_that_is_always_ready_yields() {
    let mut net = Net::new();
    let mut publisher = net.socket::<Pub>();
    assert!((0..200).any(|_| block_on(poll_once(publisher.send_async(""))).is_none()));
}

#[test]
fn options_are_checked_and_read_back() {
    let mut net = Net::new();
    let socket = net.with::<Req>([Linger(SHORT), SendPriority(16), TcpNoDelay(false)]);
    let options = socket.context().options();
    assert_eq!((options.linger, options.send_priority, options.tcp_no_delay), (SHORT, 16, false));
    for bad in [
        SendPriority(0),
        RecvPriority(17),
        MaxTtl(0),
        RetryIvl(Duration::ZERO),
        TcpKeepAlive(Some(SHORT)),
        TcpKeepAliveIvl(Duration::MAX),
        TcpKeepAliveProbes(128),
        ReqLossesMax(Some(0)),
        WsOrigins(Some(vec!["https://app.example/".into()])),
        WsOrigins(Some(vec!["app.example".into()])),
        IpcPermissions(Some(660)),
    ] {
        assert_fails!(socket.set_option(bad), BadOption(_));
    }
    assert_eq!(socket.options(), options);
}

#[test]
fn the_longest_times_do_not_overflow() {
    let mut net = Net::new();
    let plain = [Linger, RetryIvl, HandshakeTimeout, FrameTimeout].map(|set| set(Duration::MAX));
    let optional = [ReqResendIvl, RetryIvlMax].map(|set| set(Some(Duration::MAX)));
    let mut req = net.with::<Req>(plain.into_iter().chain(optional));
    req.connect(&net.url("ipc")).unwrap();
    let mut rep = net.peer::<Rep>(&mut req);
    req.send_timeout("ping", Duration::MAX).unwrap();
    expect(&mut rep, "ping");
}

#[test]
fn statistics_count_for_the_socket_and_for_each_pipe() {
    let mut net = Net::new();
    let mut req = net.socket::<Req>();
    let mut rep = net.peer::<Rep>(&mut req);
    assert_eq!(rep.stats().received, Traffic::default());
    pass(&mut req, &mut rep, "question");
    pass(&mut rep, &mut req, "yes");
    let stats = rep.stats();
    let [pipe] = &stats.pipes[..] else { panic!("{stats:?}") };
    let traffic = [12, 7].map(|bytes| Traffic { messages: 1, bytes });
    assert_eq!([[stats.received, stats.sent], [pipe.received, pipe.sent]], [traffic; 2]);
    assert_eq!(pipe.peer.as_deref(), pipe.url.strip_prefix("tcp://"));
}

#[test]
fn a_probe_waits_for_all_or_for_any() {
    let [idle, send, recv] =
        [(false, false), (false, true), (true, false)].map(|(recv, send)| PollRes { recv, send });
    let mut net = Net::new();
    let (mut push, mut pull) = (net.socket::<Push>(), net.socket::<Pull>());
    let requests = [push.create_poll_req(false, true), pull.create_poll_req(true, false)];
    let mut probe = net.session.create_probe(requests);
    let began = Instant::now();
    assert_eq!(probe.poll_any(SHORT).unwrap(), [idle, idle]);
    push.connect(pull.bind(ANY_PORT).unwrap().url()).unwrap();
    assert_eq!(probe.poll_any(LONG).unwrap(), [send, idle]);
    push.send("job").unwrap();
    assert_eq!(probe.poll(LONG).unwrap(), [send, recv]);
    pull.try_recv().unwrap();
    assert_eq!(probe.poll(SHORT).unwrap(), [send, idle]);
    assert!((2 * SHORT..LONG).contains(&began.elapsed()));
    drop(pull);
    assert_fails!(probe.poll(LONG), Closed);
}

#[test]
fn arrivals_are_numbered_by_the_given_engine_whose_close_ends_the_session() {
    for drive in [Drive::Callers, Drive::thread(Idle::Park)] {
        let engine = Engine::builder().drive(drive).build().unwrap();
        let mut net = Net::of(Session::builder().engine(&engine).build().unwrap());
        let (mut tx, mut rx) = engine.channel();
        let mut pull = net.socket::<Pull>();
        let before = tx.send_stamped(()).unwrap();
        net.peer::<Push>(&mut pull).send("job").unwrap();
        let arrival = pull.recv().unwrap().seq.unwrap();
        assert!(before < arrival && arrival < tx.send_stamped(()).unwrap());
        assert_eq!(rx.messages().take(2).count(), 2);
        assert!(engine.close(LONG).is_clean());
        assert_fails!(finish(pull.recv_async()), Closed);
        assert_fails!(net.session.create_socket::<Pull>(), Closed);
    }
}

#[test]
fn an_engine_that_is_driven_by_hand_decides_when_a_message_arrives() {
    let engine = Engine::builder().drive(Drive::manual(|| ())).build().unwrap();
    let mut net = Net::of(Session::builder().engine(&engine).build().unwrap());
    let mut pull = net.socket::<Pull>();
    net.peer::<Push>(&mut pull).send("job").unwrap();
    until(&mut pull, |stats| stats.received.messages == 1);
    assert_fails!(pull.try_recv(), WouldBlock);
    let (message, ()) =
        finish(smol::future::zip(pull.recv_async(), async { engine.run_until_idle() }));
    assert_eq!(message.unwrap().body, "job");
}

#[test]
fn the_end_of_the_session_ends_every_wait() {
    let mut net = Net::new();
    let mut pair = net.socket::<Pair>();
    let (received, ()) = finish(smol::future::zip(pair.recv_async(), async { drop(net) }));
    assert_fails!(received, Closed);
    assert_fails!(pair.send(""), Closed);
    assert_fails!(pair.bind(ANY_PORT), Closed);
}

#[test]
fn a_full_socket_lingers_until_its_peer_has_everything() {
    for scheme in SCHEMES {
        let (mut near, mut far) = (Net::new(), Net::new());
        let (mut from, mut to) = (near.with::<Pair>([Linger(LONG)]), far.socket::<Pair>());
        join(&mut to, &mut from, &far.url(scheme));
        // Input that is never received must not reset the connection.
        (0..1000).for_each(|_| to.send(&[0; 100]).unwrap());
        let sent = (0..10_000).take_while(|_| from.try_send(&[1; 20_000]).is_ok()).count();
        assert!((10..10_000).contains(&sent), "{scheme}: {sent}");
        drop(from);
        let ending = thread::spawn(|| drop(near));
        (0..sent).for_each(|_| assert_eq!(*to.recv().unwrap(), [1; 20_000]));
        until_fault(&mut to, Fault::Disconnected);
        ending.join().unwrap();
    }
}

#[test]
fn a_linger_that_runs_out_reports_the_loss() {
    let mut net = Net::new();
    let mut push = net.with::<Push>([Linger(SHORT)]);
    let _never_reads = stranger(push.bind(ANY_PORT).unwrap().url(), &greeting(0x51));
    push.send(vec![0; 64 << 20]).unwrap();
    assert_fails!(push.close(), Unsent(1_000_000..));
}

#[test]
fn a_protocol_that_panics_ends_its_socket_alone() {
    #[derive(Default)]
    struct Broken;
    impl Protocol for Broken {
        fn kind(&self) -> Kind {
            Pull.kind()
        }
        fn handle(&mut self, event: Event, _: &mut Step) {
            assert!(matches!(event, Event::Opened(_)), "a mistake of the user");
        }
    }
    let mut net = Net::new();
    let mut broken = net.socket::<Broken>();
    let mut push = net.peer::<Push>(&mut broken);
    push.send("").unwrap();
    assert_fails!(broken.recv(), Closed);
    until_fault(&mut push, Fault::Disconnected);
    let mut pull = net.peer::<Pull>(&mut push);
    pass(&mut push, &mut pull, "job");
}

#[test]
fn a_lingering_pipe_discards_its_input_while_the_queue_is_full() {
    let mut net = Net::new();
    let mut pair = net.with::<Pair>([RecvBuffer(0), Linger(LONG)]);
    let endpoint = pair.bind(ANY_PORT).unwrap();
    let mut peer = stranger(endpoint.url(), &[greeting(0x10), frame(b"fills")].concat());
    until(&mut pair, |stats| stats.received.messages == 1);
    pair.send("last").unwrap();
    endpoint.close();
    let noise = frame(&[0; 100_000]);
    (0..500).for_each(|_| peer.write_all(&noise).unwrap());
    expect(&mut pair, "fills");
}

#[test]
fn a_probe_reports_the_end_of_a_survey_and_a_lost_request() {
    let mut net = Net::new();
    let mut surveyor = net.with::<Surveyor>([SurveyDeadline(SHORT)]);
    let mut req = net.with::<Req>([ReqResendIvl(None)]);
    let mut rep = net.peer::<Rep>(&mut req);
    let requests = [&surveyor, &req].map(|socket| socket.create_poll_req(true, false));
    let mut probe = net.session.create_probe(requests);
    pass(&mut req, &mut rep, "ping");
    surveyor.send("who").unwrap();
    drop(rep);
    assert!(probe.poll(LONG).unwrap().iter().all(|ready| ready.recv));
    assert_fails!(surveyor.try_recv(), TimedOut);
    assert_fails!(req.try_recv(), RequestLost);
    assert_eq!(probe.poll(Duration::ZERO).unwrap(), [PollRes::default(); 2]);
}

#[test]
fn a_replaced_waker_may_own_a_context() {
    struct Task(Socket);
    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.stats();
        }
    }
    let (done, outcome) = mpsc::channel();
    thread::spawn(move || {
        let mut net = Net::new();
        let mut pull = net.socket::<Pull>();
        for _ in 0..2 {
            let waker = Waker::from(Arc::new(Task(pull.context())));
            assert!(pin!(pull.recv_async()).poll(&mut Context::from_waker(&waker)).is_pending());
        }
        done.send(()).unwrap();
    });
    outcome.recv_timeout(LONG).unwrap();
}
