//! A monitor learns the end of a device on another node once: with its reason, or as the loss of its node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use mainspring::node::{Builder, MonitorError, Node, RegisterError};
use mainspring::supervise::{
    Child, Context, Device, Line, LinkMode, Message, Reason, Report, Supervisor,
};
use mainspring::{Engine, Event};

use super::support::{LONG, Nodes, behind_relay, connect, done, pair, start};
use super::ways::{Way, eventually};

const MONITORS_MAX: usize = 10_000;
/// For a wait that has to run out.
const SHORT: Duration = Duration::from_millis(100);

fn registered(node: &Node, name: &str) -> Device {
    let device = Device::new();
    node.register(name, &device).unwrap();
    device
}

#[track_caller]
fn monitor(from: &Node, to: &Node, name: &str) -> Line {
    done(from.monitor(to.id().name(), name, LONG)).unwrap()
}

#[track_caller]
fn end_of(line: &Line) -> Report {
    line.ended().wait_timeout(LONG).expect("the line ends")
}

fn lost(node: &str) -> Reason {
    Reason::NodeLost { node: node.into() }
}

/// Two nodes whose connection breaks after a second of a cut. No cut is too long for them.
fn brittle_way() -> Way {
    let short = |it: Builder| it.idle_timeout(Duration::from_secs(1)).cut_timeout(Duration::MAX);
    Way::new(short, short)
}

fn break_connection(way: &Way) {
    way.cut(true);
    for node in [&way.here, &way.there] {
        eventually(|| node.stats().peers[0].round_trip.is_none());
    }
}

/// Attaches so many monitors to the device "worker", as soon as their places are free.
fn fill(from: &Node, to: &Node, count: usize) -> Vec<Line> {
    let (began, mut lines) = (Instant::now(), Vec::new());
    while lines.len() < count {
        assert!(began.elapsed() < 5 * LONG, "only {} places are free", lines.len());
        let batch = (count - lines.len()).min(500);
        let asked: Vec<_> =
            (0..batch).map(|_| from.monitor(to.id().name(), "worker", LONG)).collect();
        lines.extend(asked.into_iter().filter_map(|it| done(it).ok()));
    }
    lines
}

#[test]
fn links_receivers_and_cascades_get_the_reason_once() {
    let (here, there) = pair();
    let (worker, other) = (registered(&there, "worker"), registered(&there, "other"));
    let other_line = monitor(&here, &there, "other");

    // No line is kept: each of these uses keeps its monitor.
    let mut boss = Device::new();
    boss.link(&monitor(&here, &there, "worker"), LinkMode::Monitor);
    let (sender, mut receiver) = here.engine().channel::<u8>();
    receiver.monitor(&monitor(&here, &there, "worker")).unwrap();
    drop(sender);
    let dependent = Device::new();
    dependent.link(&monitor(&here, &there, "worker"), LinkMode::Monitor);
    let dependent_line = dependent.line();
    let work = dependent.manage(std::future::pending::<Result<(), String>>());
    std::thread::spawn(move || smol::block_on(work));

    // The node frees unused topics and unused monitors in the same look.
    drop(here.topic::<u32>("unused"));
    eventually(|| here.stats().topics.is_empty());

    let reason = Reason::error("disk full");
    worker.disconnect(reason.clone());
    let Some(Message::Disconnected(report)) = boss.recv_timeout(LONG) else { panic!("no report") };
    assert_eq!(report.reason, reason);
    // The receiver closes after the notice.
    let events = std::iter::from_fn(|| receiver.recv_event_timeout(LONG).ok());
    let notices = events.filter_map(|event| match event {
        Event::Notice(_, notice) => Some(notice.get::<Report>().unwrap().reason.clone()),
        _ => None,
    });
    assert_eq!(notices.collect::<Vec<_>>(), std::slice::from_ref(&reason));
    assert_eq!(end_of(&dependent_line).first_cause().reason, reason);

    assert_eq!(other_line.report(), None);
    other.disconnect(Reason::Returned);
    assert_eq!(end_of(&other_line).reason, Reason::Returned);
    drop((there, here));
    assert_eq!(boss.receive(), None);
}

#[test]
fn a_name_belongs_to_one_running_device() {
    let node = Nodes::new().start("alone", &[]);
    let (first, second) = (registered(&node, "worker"), Device::new());
    assert_eq!(node.register("worker", &first), Ok(()));
    assert_eq!(node.register("worker", &second), Err(RegisterError::Taken));
    let line = done(node.monitor("alone", "worker", Duration::ZERO)).unwrap();
    assert_eq!(line, first.line());

    drop(first);
    assert_eq!(done(node.monitor("alone", "worker", Duration::ZERO)), Err(MonitorError::Unknown));
    assert_eq!(node.register("worker", &line), Err(RegisterError::Ended));
    assert_eq!(node.register("worker", &second), Ok(()));

    for name in ["", "a\nb", &"n".repeat(256)] {
        assert_eq!(node.register(name, &second), Err(RegisterError::Name));
        assert_eq!(done(node.monitor("alone", name, LONG)), Err(MonitorError::Name));
        assert_eq!(done(node.monitor(name, "worker", LONG)), Err(MonitorError::Name));
    }

    let waiting = node.monitor("absent", "worker", Duration::MAX);
    assert!(done(node.leave(LONG)));
    assert_eq!(done(waiting), Err(MonitorError::Left));
    assert_eq!(done(node.monitor("alone", "worker", LONG)), Err(MonitorError::Left));
    assert_eq!(node.register("late", &second), Err(RegisterError::Left));
}

#[test]
fn a_monitor_waits_for_the_node_and_for_the_name() {
    let nodes = Nodes::new();
    let (node_name, name) = ("n".repeat(255), "d".repeat(255));
    let here = start(nodes.builder("here", &[]));
    let early = here.monitor(&node_name, &name, Duration::MAX);
    assert_eq!(done(here.monitor(&node_name, &name, SHORT)), Err(MonitorError::Unreached));

    let there = start(nodes.builder(&node_name, &[here.address()]));
    eventually(|| done(here.monitor(&node_name, &name, SHORT)) == Err(MonitorError::Unknown));

    let _worker = registered(&there, &name);
    let line = done(early).unwrap();
    assert!(done(there.leave(LONG)));
    assert_eq!(end_of(&line).reason, lost(&node_name));
}

#[test]
fn each_life_of_a_child_has_the_name_and_a_supervisor_keeps_its_own() {
    let (here, there) = pair();
    let there = Arc::new(there);
    let node = there.clone();
    let child = Child::thread("worker", move |cx: Context| -> Result<(), String> {
        node.register("worker", &cx).unwrap();
        cx.stopping().wait();
        panic!("life {}", cx.restarts())
    });
    let tree = Supervisor::builder("app").intensity(2, 100 * LONG).child(child);
    let tree = tree.start_blocking().unwrap();
    there.register("app", &tree.line()).unwrap();
    let app = monitor(&here, &there, "app");

    for life in 0..3 {
        let line = monitor(&here, &there, "worker");
        monitor(&there, &there, "worker").stop();
        let Reason::Panic(panic) = end_of(&line).reason else { panic!("no panic") };
        assert_eq!(*panic.text, format!("life {life}"));
    }
    let report = end_of(&app);
    assert!(matches!(report.reason, Reason::GaveUp { .. }));
    assert_eq!((report.name(), report.device), (Some("app"), app.device_id()));
    assert_eq!(report.reason, end_of(&tree.line()).reason);
}

#[test]
fn a_kill_ends_only_the_line() {
    let (here, there) = pair();
    let worker = registered(&there, "worker");
    let (killed, other) = (monitor(&here, &there, "worker"), monitor(&here, &there, "worker"));
    killed.kill();
    worker.disconnect(Reason::Returned);
    assert_eq!(end_of(&other).reason, Reason::Returned);
    assert_eq!(end_of(&killed).reason, Reason::Overdue);
}

#[test]
fn a_long_or_deep_reason_arrives_with_its_first_cause() {
    let (here, there) = pair();
    let pass = |reason: Reason| {
        let worker = registered(&there, "worker");
        let line = monitor(&here, &there, "worker");
        worker.disconnect(reason);
        end_of(&line)
    };
    let huge: Arc<str> = "€".repeat(400_000).into();
    assert_eq!(pass(Reason::error(&huge)).reason, Reason::error(&huge));

    let mut reason = Reason::Error(huge.clone());
    for _ in 0..600 {
        let device = Device::new();
        let line = device.line();
        device.disconnect(reason);
        reason = Reason::GaveUp { child: huge.clone(), cause: Arc::new(end_of(&line)) };
    }
    let report = pass(reason);
    assert_eq!(report.first_cause().reason, Reason::error(&huge));
    let chain = std::iter::successors(Some(&report), |report| match &report.reason {
        Reason::GaveUp { cause, .. } => Some(cause),
        _ => None,
    });
    assert_eq!(chain.count(), 18);
}

#[test]
fn a_broken_connection_neither_ends_a_monitor_nor_moves_it_to_the_successor() {
    let way = brittle_way();
    let (first, lasting) = (registered(&way.there, "worker"), registered(&way.there, "lasting"));
    let line = monitor(&way.here, &way.there, "worker");
    let lasting_line = monitor(&way.here, &way.there, "lasting");

    break_connection(&way);
    first.disconnect(Reason::error("first"));
    let second = registered(&way.there, "worker");
    let asked_meanwhile = way.here.monitor("there", "worker", LONG);
    assert_eq!(line.report(), None);

    way.cut(false);
    assert_eq!(end_of(&line).reason, Reason::error("first"));
    let second_line = done(asked_meanwhile).unwrap();
    second.disconnect(Reason::error("second"));
    lasting.disconnect(Reason::Stopped);
    assert_eq!(end_of(&second_line).reason, Reason::error("second"));
    assert_eq!(end_of(&lasting_line).reason, Reason::Stopped);
}

#[test]
fn a_report_that_is_lost_with_its_connection_is_repeated_before_the_node_leaves() {
    let way = brittle_way();
    let worker = registered(&way.there, "worker");
    let line = monitor(&way.here, &way.there, "worker");
    way.cut(true);
    worker.disconnect(Reason::Stopped);
    let leaving = way.there.leave(LONG);
    break_connection(&way);

    way.cut(false);
    assert_eq!(end_of(&line).reason, Reason::Stopped);
    assert!(done(leaving));
}

#[test]
fn a_node_that_leaves_without_its_report_says_so() {
    let way = brittle_way();
    let worker = registered(&way.there, "worker");
    let _line = monitor(&way.here, &way.there, "worker");
    way.cut(true);
    drop(worker);
    assert!(!done(way.there.leave(SHORT)));
}

#[test]
fn a_way_that_stays_cut_is_a_loss_and_a_new_monitor_follows() {
    let hasty =
        |it: Builder| it.idle_timeout(Duration::from_secs(1)).cut_timeout(Duration::from_secs(2));
    let way = Way::new(hasty, hasty);
    let worker = registered(&way.there, "worker");
    let line = monitor(&way.here, &way.there, "worker");
    way.cut(true);
    assert_eq!(end_of(&line).reason, lost("there"));
    assert_eq!(done(way.here.monitor("there", "worker", SHORT)), Err(MonitorError::Unreached));

    way.cut(false);
    monitor(&way.here, &way.there, "worker");
    drop(worker);
    // The lost monitor does not wait for this report.
    assert!(done(way.there.leave(LONG)));
    assert_eq!(line.report().unwrap().reason, lost("there"));
}

#[test]
fn the_end_of_either_node_is_a_loss() {
    let ends: [fn(Node); 2] = [drop, |node| assert!(done(node.leave(LONG)))];
    for end in ends {
        let (here, there) = pair();
        let _workers = (registered(&here, "worker"), registered(&there, "worker"));
        let (outward, inward) =
            (monitor(&here, &there, "worker"), monitor(&there, &here, "worker"));
        end(here);
        assert_eq!(outward.report().unwrap().reason, lost("there"));
        // A busy machine can lose the last packet. The membership then needs a minute.
        assert_eq!(inward.ended().wait_timeout(10 * LONG).unwrap().reason, lost("here"));
    }
}

#[test]
fn the_end_of_the_runtime_is_a_loss() {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
    let way = Way::new(|it| it.runtime(runtime.handle().clone()), |it| it);
    let _worker = registered(&way.there, "worker");
    let line = monitor(&way.here, &way.there, "worker");
    drop(runtime);
    assert_eq!(end_of(&line).reason, lost("there"));
    assert_eq!(done(way.here.monitor("there", "worker", LONG)), Err(MonitorError::Left));
}

#[test]
fn a_node_that_vanishes_is_a_loss_also_if_its_next_run_has_the_name() {
    for is_restarted in [false, true] {
        // Only the membership, or the next run, can end the monitor.
        let nodes = Nodes::new();
        let here = nodes.builder("here", &[]).cut_timeout(Duration::MAX);
        let (here, way_back) = behind_relay(here, &Engine::new());
        let join = || nodes.builder("there", &[way_back.address]);
        let (there, relay) = behind_relay(join(), &Engine::new());
        let _worker = registered(&there, "worker");
        let line = monitor(&here, &there, "worker");

        [&relay, &way_back].iter().for_each(|relay| relay.lose(100));
        drop(there);
        let next_run = is_restarted.then(|| {
            way_back.lose(0);
            let there = join().start(&Engine::new()).unwrap();
            (registered(&there, "worker"), there)
        });
        assert_eq!(end_of(&line).reason, lost("there"));
        if let Some((_worker, there)) = next_run {
            monitor(&here, &there, "worker");
        }
    }
}

#[test]
fn monitors_are_bounded_take_no_place_of_a_subscription_and_leave_nothing_behind() {
    let way = Way::new(|it| it.cut_timeout(10 * LONG), |it| it.subscriptions_max(1));
    let Way { here, there, .. } = &way;
    let worker = registered(there, "worker");
    let mut lines = fill(here, there, MONITORS_MAX);
    assert_eq!(done(here.monitor("there", "worker", LONG)), Err(MonitorError::TooMany));

    let (topic, mut receiver) = connect::<u32>(there, here);
    topic.publisher().send(7).unwrap();
    assert_eq!(receiver.recv_timeout(LONG).unwrap().1, 7);

    // Each of these four is the last use of a monitor.
    drop(lines.pop());
    assert!(receiver.monitor(&lines.pop().unwrap()).unwrap().cancel());
    Device::new().link(&lines.pop().unwrap(), LinkMode::Peer);
    drop(lines.pop().unwrap().ended());
    drop(here.monitor("there", "worker", LONG));
    lines.extend(fill(here, there, 4));

    worker.disconnect(Reason::Returned);
    assert!(lines.iter().all(|line| end_of(line).reason == Reason::Returned));
    let _successor = registered(there, "worker");
    fill(here, there, 1);
}
