//! The rules of a supervisor, one by one.

use std::collections::BTreeSet;
use std::time::Duration;

use mainspring::supervise::Strategy::{OneForAll, OneForOne, RestForOne};
use mainspring::supervise::{
    AutoShutdown, Backoff, Builder, Change, Child, Error, Outcome, Reason, Restart, State,
    Supervisor,
};

use crate::stage::{Stage, crash, now, root, secs};
use crate::support::{by_hand, to_the_end, until};

fn fixed(seconds: u64) -> Backoff {
    Backoff::exponential(secs(seconds)..=secs(seconds))
}

fn end_of(tree: &Supervisor) -> Option<Reason> {
    now(tree.ended()).map(|report| report.reason)
}

#[test]
fn s1_children_start_in_order_and_a_failure_stops_the_earlier_ones() {
    let stage = Stage::new();
    let children = ["a", "b", "c", "d"].map(|name| stage.child(name).ready_within(secs(1)));
    let started = root(OneForOne, children).start(&stage);
    assert_eq!([stage.run(), stage.ready("a"), stage.ready("b")], ["+a", "+b", "+c"]);
    assert_eq!(stage.fail("c"), "-c -b -a");
    assert_eq!(
        stage.finish(started).unwrap_err().to_string(),
        r#""c" did not start: it failed: failure"#
    );
}

#[test]
fn a_child_that_ends_while_dependent_ones_start_is_restarted_after_them() {
    let stage = Stage::new();
    let started =
        root(RestForOne, [stage.child("a"), stage.child("b").ready_within(secs(1))]).start(&stage);
    assert_eq!([stage.run(), stage.fail("a"), stage.ready("b")], ["+a +b", "-a", "-b +a +b"]);
    assert!(stage.finish(started).is_ok());
}

#[test]
fn a_slow_first_start_delays_no_independent_restart() {
    let stage = Stage::new();
    let children = [stage.child("a"), stage.child("b").ready_within(secs(99)), stage.child("c")];
    let mut started = root(OneForOne, children).intensity(3, secs(9)).start(&stage);
    assert_eq!([stage.run(), stage.fail("a")], ["+a +b", "-a +a"]);
    stage.fail_starts("a", 1);
    assert_eq!(stage.fail("a"), "-a !a +a");

    // Beyond the intensity, the end waits for the start, which does not fail because of it.
    assert_eq!((&*stage.fail("a"), now(&mut started).is_none()), ("-a", true));
    assert_eq!(stage.ready("b"), "+c -c -b");
    let tree = stage.finish(started).unwrap();
    assert!(matches!(end_of(&tree), Some(Reason::GaveUp { child, .. }) if &*child == "a"));
}

#[test]
fn a_slow_restart_delays_no_independent_start() {
    let stage = Stage::new();
    let slow = |name| stage.child(name).ready_within(secs(99));
    let started = root(OneForOne, [stage.child("a"), slow("b"), stage.child("c")]).start(&stage);
    assert_eq!([stage.run(), stage.ready("b")], ["+a +b", "+c"]);
    let tree = stage.finish(started).unwrap();
    assert_eq!(["b", "a", "c"].map(|name| stage.fail(name)), ["-b +b", "-a +a", "-c +c"]);

    // Added children keep their order among themselves.
    drop((tree.add(slow("d")), tree.add(stage.child("e"))));
    assert_eq!([stage.run(), stage.fail("c"), stage.ready("d")], ["+d", "-c +c", "+e"]);
}

#[test]
fn s2_children_stop_in_reverse_each_within_its_deadline() {
    let stage = Stage::new();
    let deadlines = [("a", Duration::MAX), ("b", secs(3)), ("c", Duration::ZERO)];
    let tree = stage
        .start(root(OneForOne, deadlines.map(|(name, time)| stage.deaf(name).stop_within(time))));
    drop(tree.stop());
    assert_eq!([stage.pass(2), stage.pass(1), stage.pass(1 << 30)], ["-c", "-b", ""]);
    assert_eq!(end_of(&tree), None);
    assert_eq!((&*stage.quit("a"), end_of(&tree)), ("-a", Some(Reason::Stopped)));
}

#[test]
fn s2_a_pool_starts_and_stops_all_at_once() {
    let stage = Stage::new();
    let started = Supervisor::pool("pool", 2, stage.deaf("w").ready_within(secs(1))).start(&stage);
    assert_eq!([stage.run(), stage.ready("w-1"), stage.ready("w-0")], ["+w-0 +w-1", "", ""]);
    drop(stage.finish(started).unwrap().stop());
    assert_eq!(stage.pass(5), "-w-0 -w-1");
}

#[test]
fn a_pool_grows_to_its_limit_and_forgets_finished_children() {
    let stage = Stage::new();
    let worker = stage.child("w").restart(Restart::Transient);
    let pool = stage.start(Supervisor::pool("pool", 2, worker).children_max(2));
    assert_eq!([stage.fail("w-0"), stage.quit("w-1")], ["-w-0 +w-0", "-w-1"]);
    assert_eq!(&*stage.finish(pool.grow()).unwrap(), "w-2");
    assert!(matches!(stage.finish(pool.grow()), Err(Error::Full(_))));
}

#[test]
fn s3_a_child_that_is_being_stopped_is_still_linked() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.deaf("a")]));
    let terminated = tree.terminate("a");
    assert_eq!(stage.run(), "");
    tree.line().kill();
    assert_eq!(stage.run(), "-a");
    assert!(matches!(stage.finish(terminated), Err(Error::NotRunning)));
}

#[test]
fn s4_children_end_with_a_supervisor_that_dies() {
    let stage = Stage::new();
    let tree =
        stage.start(root(OneForOne, [Child::supervisor(root(OneForOne, [stage.deaf("a")]))]));
    let leaf = stage.life("a").unwrap();
    tree.line().kill();
    assert_eq!(stage.finish(leaf.ended()).first_cause(), &stage.finish(tree.ended()));
}

#[test]
fn s4_children_end_with_a_supervisor_whose_task_is_stuck() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.deaf("a")]));
    let leaf = stage.life("a").unwrap();
    stage.freeze("root");
    let mut ending = tree.line().stop_within(secs(0));
    let end = to_the_end(move || {
        until(|| {
            stage.step(0);
            now(&mut ending).is_some()
        });
        tree.line().report().unwrap()
    });
    assert_eq!(end.reason, Reason::Overdue);
    assert_eq!(leaf.report().unwrap().first_cause(), &end);
}

#[test]
fn s5_the_intensity_slides_and_counts_a_group_once_and_a_failed_restart_again() {
    let stage = Stage::new();
    let tree =
        stage.start(root(OneForAll, ["a", "b"].map(|it| stage.child(it))).intensity(2, secs(20)));
    for _ in 0..8 {
        assert_eq!(stage.fail("a"), "-a -b +a +b");
        stage.pass(15);
    }
    stage.fail_starts("b", 1);
    assert_eq!(stage.fail("b"), "-b -a +a !b -a");
    assert!(matches!(end_of(&tree), Some(Reason::GaveUp { child, .. }) if &*child == "b"));
}

#[test]
fn s6_a_temporary_child_does_not_come_back_with_its_group() {
    let stage = Stage::new();
    let tree = stage
        .start(root(OneForAll, [stage.child("a"), stage.child("b").restart(Restart::Temporary)]));
    assert_eq!((&*stage.fail("a"), tree.tree().children.len()), ("-a -b +a", 1));
}

#[test]
fn s7_a_child_in_backoff_is_listed_and_takes_commands() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a").backoff(fixed(9)), stage.child("b")]));
    assert_eq!([stage.fail("a"), stage.fail("b")], ["-a", "-b +b"]);
    assert_eq!(tree.tree().children[0].state, State::Waiting);
    stage.finish(tree.restart("a")).unwrap();
    assert_eq!([stage.run(), stage.pass(9), stage.fail("a")], ["+a", "", "-a"]);
    stage.finish(tree.terminate("a")).unwrap();
    assert_eq!((&*stage.pass(99), tree.tree().children[0].state), ("", State::Ended));
}

#[test]
fn s8_ends_within_a_group_start_nothing_and_a_new_crash_extends_it() {
    let stage = Stage::new();
    let children = ["a", "b", "c", "d", "e"].map(|name| stage.deaf(name));
    let _tree = stage.start(root(RestForOne, children).intensity(2, secs(9)));
    assert_eq!(["c", "d", "a", "e"].map(|name| stage.fail(name)), ["-c", "-d", "-a", "-e"]);
    assert_eq!(stage.quit("b"), "-b +a +b +c +d +e");
}

#[test]
fn s9_a_stop_drops_pending_restarts_and_reaches_a_start() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a").backoff(fixed(1)), stage.child("b")]));
    let (begun, queued) =
        (tree.add(stage.child("c").ready_within(secs(9))), tree.add(stage.child("d")));
    assert_eq!([stage.run(), stage.fail("a")], ["+c", "-a"]);
    let stopped = tree.stop();
    assert_eq!([stage.run(), stage.pass(2)], ["-c -b", ""]);
    for added in [begun, queued] {
        assert!(matches!(now(added), Some(Err(Error::Start { reason: Reason::Stopped, .. }))));
    }
    assert_eq!(now(stopped).unwrap().to_string(), r#""root" stopped; "a" failed: failure"#);
}

#[test]
fn a_stop_reaches_the_first_starts_of_nested_supervisors_and_pools() {
    let stage = Stage::new();
    let pool = Supervisor::pool("pool", 2, stage.deaf("w").ready_within(secs(99)));
    let started = root(OneForOne, [stage.child("a"), Child::supervisor(pool)]).start(&stage);
    assert_eq!(stage.run(), "+a +w-0 +w-1");
    drop(started);
    assert_eq!([stage.pass(4), stage.pass(1)], ["", "-w-0 -w-1 -a"]);
}

#[test]
fn a_command_reaches_a_start_which_may_still_succeed() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, []));
    let added = tree.add(stage.deaf("a").ready_within(secs(99)));
    assert_eq!(stage.run(), "+a");
    let removed = tree.remove("a");
    assert_eq!([stage.ready("a"), stage.pass(5)], ["", "-a"]);
    assert!(stage.finish(added).is_ok() && stage.finish(removed).is_ok());
}

#[test]
fn a_restart_of_the_group_reaches_a_start_whose_caller_waits_for_the_next() {
    let stage = Stage::new();
    let tree = stage.start(root(RestForOne, [stage.child("a")]));
    let mut added = tree.add(stage.child("b").ready_within(secs(99)));
    assert_eq!([stage.run(), stage.fail("a")], ["+b", "-a -b +a +b"]);
    assert!(now(&mut added).is_none());
    stage.ready("b");
    assert!(stage.finish(added).is_ok());
}

#[test]
fn s10_a_parent_deals_with_the_end_of_a_supervisor() {
    let stage = Stage::new();
    let inner = Supervisor::builder("inner").intensity(0, secs(1)).child(stage.child("a"));
    let children = [Child::supervisor(inner), stage.child("b")];
    let tree = stage.start(root(RestForOne, children).intensity(1, secs(9)));
    stage.finish(tree.supervisor("inner").unwrap().add(stage.child("x"))).unwrap();
    assert_eq!([stage.fail("a"), stage.fail("a")], ["+x -a -x -b +a +b", "-a -b"]);
    assert_eq!(stage.finish(tree.ended()).first_cause().reason, Reason::error("failure"));
}

#[test]
fn the_handle_of_a_nested_supervisor_follows_its_restarts() {
    let stage = Stage::new();
    let middle =
        Supervisor::builder("middle").child(Child::supervisor(Supervisor::builder("inner")));
    let tree = stage.start(root(OneForOne, [Child::supervisor(middle)]));
    let middle = tree.supervisor("middle").unwrap();
    let inner = middle.supervisor("inner").unwrap();
    for killed in [&inner, &middle, &inner] {
        let life = inner.line();
        killed.line().kill();
        stage.run();
        assert!(life.report().is_some() && inner.line().report().is_none());
        stage.finish(inner.add(stage.child("a"))).unwrap();
        assert_eq!(inner.tree().children, tree.tree().children[0].children[0].children);
    }

    // Another child of the same name is another supervisor.
    stage.finish(middle.remove("inner")).unwrap();
    stage.finish(middle.add(Child::supervisor(Supervisor::builder("inner")))).unwrap();
    assert!(matches!(now(inner.add(stage.child("b"))), Some(Err(Error::NotRunning))));
}

#[test]
fn s11_significant_children_end_their_supervisor() {
    let stage = Stage::new();
    let pair = root(
        OneForOne,
        ["a", "b"].map(|it| stage.child(it).restart(Restart::Transient).significant()),
    );
    let any = stage.start(pair.clone().auto_shutdown(AutoShutdown::AnySignificant));
    assert_eq!([stage.fail("a"), stage.quit("a")], ["-a +a", "-a -b"]);
    let all = stage.start(pair.clone().auto_shutdown(AutoShutdown::AllSignificant));
    assert!(matches!(
        stage.finish(all.add(stage.child("c").significant())),
        Err(Error::Significant(_))
    ));
    assert_eq!([stage.quit("a"), stage.quit("b")], ["-a", "-b"]);
    assert!([any, all].iter().all(|tree| end_of(tree) == Some(Reason::Returned)));
    assert!(matches!(stage.finish(pair.start(&stage)), Err(Error::Significant(_))));
}

#[test]
fn s12_a_child_with_a_taken_name_comes_back() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a")]));
    let Err(Error::Duplicate(child)) = stage.finish(tree.add(stage.child("a"))) else { panic!() };
    stage.finish(tree.remove("a")).unwrap();
    stage.finish(tree.add(*child)).unwrap();
    assert_eq!(stage.run(), "-a +a");
}

#[test]
fn s13_a_restart_counts_when_it_is_made() {
    let stage = Stage::new();
    let children = [stage.child("a"), stage.child("b").backoff(fixed(6))];
    let _tree = stage.start(root(OneForAll, children).intensity(1, secs(5)));
    assert_eq!([stage.fail("a"), stage.fail("b")], ["-a -b +a +b", "-b -a"]);
    assert_eq!([stage.pass(6), stage.fail("a")], ["+a +b", "-a -b"]);
}

#[test]
fn s14_days_of_backoff_pass_in_the_time_of_the_spawner() {
    const DAY: u64 = 86_400;
    let stage = Stage::new();
    let backoff = Backoff::exponential(secs(DAY)..=secs(5 * DAY)).reset_after(secs(60));
    let _tree = stage.start(root(OneForOne, [stage.child("a").backoff(backoff)]));
    for (healthy, days) in [(0, 1), (0, 2), (59, 4), (0, 5), (0, 5), (60, 1)] {
        stage.pass(healthy);
        assert_eq!([stage.fail("a"), stage.pass(days * DAY - 1), stage.pass(1)], ["-a", "", "+a"]);
    }
}

/// Fails all children once a second, for ten minutes. Returns whether the supervisor still runs.
fn survives_an_outage(backoff: Backoff, settings: impl FnOnce(Builder) -> Builder) -> bool {
    let stage = Stage::new();
    let tree =
        stage.start(settings(Supervisor::pool("pool", 5, stage.child("w").backoff(backoff))));
    for _ in 0..600 {
        (0..5).for_each(|number| stage.tell(&format!("w-{number}"), Err("no database")));
        stage.pass(1);
    }
    end_of(&tree).is_none()
}

#[test]
fn the_default_intensity_spares_a_long_backoff() {
    let up_to = |longest| Backoff::exponential(Duration::from_millis(100)..=secs(longest));
    assert!(survives_an_outage(up_to(30), |it| it));
    assert!(survives_an_outage(up_to(2).jitter(0.5), |it| it));
    assert!(!survives_an_outage(up_to(1), |it| it));
    assert!(!survives_an_outage(Backoff::exponential(secs(0)..=secs(30)), |it| it));
    assert!(!survives_an_outage(up_to(30), |it| it.intensity(3, secs(5))));
}

#[test]
fn jitter_shortens_each_delay_within_its_share() {
    for (share, shortest, distinct) in [(0.2, 8, 10), (7.0, 0, 10), (f64::NAN, 10, 1)] {
        let stage = Stage::new();
        let tree =
            stage.start(root(OneForOne, [stage.child("a").backoff(fixed(10).jitter(share))]));
        (0..20).for_each(|_| assert_eq!([stage.fail("a"), stage.pass(10)], ["-a", "+a"]));
        let (mut events, mut delays) = (tree.events(), BTreeSet::new());
        while let Some(event) = events.try_recv() {
            if let Change::Backoff(delay) = event.change {
                delays.insert(delay);
            }
        }
        assert!(delays.len() >= distinct && delays.first() >= Some(&secs(shortest)), "{delays:?}");
    }
}

#[test]
fn a_task_is_ready_after_its_first_poll_although_its_report_waits_for_a_pass() {
    let (stage, engine) = (Stage::new(), by_hand());
    let (tx, _rx) = engine.channel::<u8>();
    let once = Child::task("once", move |cx| std::future::ready(cx.owns(&tx)));
    let tree = stage.start(root(OneForOne, [once.restart(Restart::Transient)]));
    engine.run_until_idle();
    stage.run();
    assert_eq!(tree.tree().children[0].last_reason, Some(Reason::Returned));
}

#[test]
fn a_task_is_ready_after_its_first_poll_although_its_outcome_panics() {
    struct Panics;
    impl Outcome for Panics {
        fn into_result(self) -> Result<(), Reason> {
            crash()
        }
    }
    let child = Child::task("a", |_| async { Panics }).backoff(fixed(1));
    let tree = Stage::new().start(root(OneForOne, [child]));
    assert!(matches!(tree.tree().children[0].last_reason, Some(Reason::Panic(_))));
}
