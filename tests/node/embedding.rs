//! A node inside a program: it shares ports, threads, runtimes and random numbers with other code.

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::pin::pin;
use std::sync::{Arc, Barrier, mpsc};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use mainspring::Engine;
use mainspring::node::{Down, Event, Node};
use tokio::runtime::{self, Runtime};

use crate::budget::assert_yields;
use crate::support::{
    CHILDREN, LONG, Nodes, connect, done, pair, read_to_end, start, until, wait_for,
};

fn one_thread() -> Runtime {
    runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

fn two_threads() -> Runtime {
    runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

#[test]
fn the_port_is_free_after_leave_and_after_the_drop_whatever_handles_are_left() {
    let _no_children = CHILDREN.write();
    let (here, there) = pair();
    let _handles = (connect::<u32>(&here, &there), connect::<u32>(&there, &here));
    assert!(done(here.leave(LONG)));
    UdpSocket::bind(here.address()).unwrap();

    let address = there.address();
    drop(there);
    UdpSocket::bind(address).unwrap();
}

#[test]
fn a_node_that_is_dropped_in_a_runtime_frees_its_port_and_tells_the_others() {
    let _no_children = CHILDREN.write();
    for (runtime, is_in_task) in
        [(one_thread(), false), (one_thread(), true), (two_threads(), false), (two_threads(), true)]
    {
        let nodes = Nodes::new();
        let there = start(nodes.builder("there", &[]));
        // The probes for larger datagrams could fill the new connection's window, and hold the last packet back.
        let here = nodes.builder("here", &[there.address()]).datagram_max(1200);
        let here = start(here.runtime(runtime.handle().clone()));
        let mut receiver = there.topic::<u32>("t").unwrap().subscribe().unwrap();
        let topic = here.topic::<u32>("t").unwrap();
        runtime.block_on(async {
            topic.publisher().send_async(7).await.unwrap();
            receiver.recv_async().await.unwrap();
        });

        let end = async move {
            let address = here.address();
            drop(here);
            UdpSocket::bind(address).unwrap();
        };
        match is_in_task {
            true => runtime.block_on(runtime.spawn(end)).unwrap(),
            false => runtime.block_on(end),
        }
        // A runtime with one thread does not run again.
        let lost = wait_for(&mut there.events(), |event| matches!(event, Event::Lost { .. }));
        assert!(lost.to_string().ends_with("the node has left"), "{lost}");
    }
}

#[test]
fn a_node_that_is_dropped_while_it_leaves_goes_on_in_its_runtime() {
    let _no_children = CHILDREN.write();
    let (runtime, nodes) = (two_threads(), Nodes::new());
    let there = start(nodes.builder("there", &[]));
    let here = start(nodes.builder("here", &[there.address()]).runtime(runtime.handle().clone()));
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let mut events = there.events();
    wait_for(&mut events, |event| matches!(event, Event::MemberUp(_)));
    topic.publisher().send(7).unwrap();

    let (address, leaving) = (here.address(), here.leave(LONG));
    drop(here);
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 7);
    receiver.try_recv().unwrap_err();
    assert!(done(leaving));
    UdpSocket::bind(address).unwrap();
    wait_for(&mut events, |event| matches!(event, Event::MemberDown { cause: Down::Left, .. }));
}

#[test]
fn nodes_start_at_once_in_threads_with_one_seed_and_a_new_state_folder() {
    const THREADS: usize = 6;
    let (folder, together) = (tempfile::tempdir().unwrap(), Barrier::new(THREADS));
    let start = || {
        fastrand::seed(7);
        together.wait();
        Node::builder().state_dir(folder.path().join("new")).start(&Engine::new()).unwrap()
    };
    let nodes = std::thread::scope(|scope| {
        [(); THREADS].map(|()| scope.spawn(start)).map(|it| it.join().unwrap())
    });
    assert_eq!(BTreeSet::from_iter(nodes.iter().map(|it| it.id().name())).len(), THREADS);

    let _receivers = nodes.each_ref().map(|it| it.topic::<u32>("t").unwrap().subscribe().unwrap());
    done(nodes[0].topic::<u32>("t").unwrap().wait_for_subscribers(THREADS)).unwrap();
}

#[test]
fn a_result_that_is_there_does_not_time_out_in_a_task_without_budget() {
    let (here, there) = pair();
    let (topic, _receiver) = connect::<u32>(&here, &there);
    let runtime = one_thread();
    // Each answer of one of tokio's channels takes a unit of the budget, which has 128.
    let task = runtime.spawn(async move {
        for _ in 0..1000 {
            assert!(topic.wait_for_subscribers(1).wait_timeout(Duration::ZERO).is_some());
        }
    });
    runtime.block_on(task).unwrap();
}

#[test]
fn a_leave_waits_for_a_link_whose_task_is_about_to_start() {
    /// Holds the node's thread where it has just announced the subscriber.
    struct Preemption(mpsc::Sender<()>);

    impl Wake for Preemption {
        fn wake(self: Arc<Self>) {
            self.0.send(()).ok();
            // A correct leave only waits meanwhile, so there is no event to await.
            std::thread::sleep(Duration::from_millis(300));
        }
    }

    let (runtime, folder) = (two_threads(), tempfile::tempdir().unwrap());
    let builder = || Node::builder().state_dir(folder.path());
    let (there, here) = (start(builder()), start(builder().runtime(runtime.handle().clone())));
    let topic = here.topic::<u32>("messages").unwrap();
    let (announce, announced) = mpsc::channel();
    let waker = Waker::from(Arc::new(Preemption(announce)));
    let mut subscribed = pin!(topic.wait_for_subscribers(1));
    assert!(subscribed.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());

    let mut receiver = there.topic::<u32>("messages").unwrap().subscribe().unwrap();
    announced.recv_timeout(LONG).unwrap();
    topic.publisher().send(7).unwrap();
    let leaving = here.leave(LONG);
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 7);
    receiver.try_recv().unwrap_err();
    assert!(done(leaving));
}

#[test]
fn a_task_whose_waits_are_always_over_yields() {
    let node = Nodes::new().start("alone", &[]);
    let topic = node.topic::<u32>("news").unwrap();
    let _subscriber = topic.subscribe().unwrap();
    assert_yields(async || topic.wait_for_subscribers(1).await.unwrap());
    assert_yields(async || topic.flush().await.unwrap());

    let service = node.service::<u32, u32>("squares").unwrap();
    assert!(done(node.leave(LONG)));
    assert_yields(async || assert!(service.ask(1).await.is_err()));
}

#[test]
fn no_wait_hangs_in_an_executor_that_is_nested_in_tokio() {
    let node = Nodes::new().start("alone", &[]);
    let topic = node.topic::<u32>("news").unwrap();
    let service = node.service::<u32, u32>("squares").unwrap();
    assert!(done(node.leave(LONG)));
    let waits = async {
        for _ in 0..300 {
            topic.flush().await.unwrap();
            assert!(service.ask(1).await.is_err());
        }
    };
    let limit = async { panic!("still waiting at {:?}", smol::Timer::after(LONG).await) };
    let runtime = runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async { smol::block_on(smol::future::or(waits, limit)) });
}

#[test]
fn events_that_the_program_has_not_asked_for_are_no_backlog_and_delay_no_close() {
    let (here, there) = pair();
    let engine = here.engine();
    until(|| here.members() == [there.id().clone()]);
    assert!(done(here.leave(LONG)));
    assert_eq!(engine.stats().receivers.len(), 0);

    let closing = engine.close(Duration::ZERO);
    assert!(closing.is_clean(), "{closing}");
    let events = read_to_end(&mut here.events());
    assert!(events.contains(&Event::MemberUp(there.id().clone())), "{events:?}");
}

#[test]
fn a_receiver_of_events_has_a_name() {
    let node = Nodes::new().start("alone", &[]);
    let _events = node.events();
    let names = node.engine().stats().receivers.into_iter().map(|receiver| receiver.name);
    assert_eq!(Vec::from_iter(names), [Some("events of alone".into())]);
}
