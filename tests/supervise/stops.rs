//! An orderly stop loses no waiting message in silence.

use std::sync::mpsc;
use std::time::Duration;

use mainspring::supervise::Strategy::{OneForAll, OneForOne};
use mainspring::supervise::{
    AutoShutdown, Backoff, Child, Kept, LendError, Reason, Report, Restart, Spawner, Supervisor,
};
use mainspring::{Engine, Sender};

use crate::kept::reader;
use crate::stage::{Exit, Stage, now, root, secs};
use crate::support::{by_hand, repeats, to_the_end};

const CLEAN: &str = r#""root" stopped"#;

fn inbox() -> (Sender<u32>, Kept<u32>) {
    let (tx, rx) = Engine::new().channel();
    (tx, Kept::new(rx))
}

/// A child that takes a second for each message, and then sends it to `next`.
fn slow(stage: &Stage, name: &str, kept: &Kept<u32>, next: Option<Sender<u32>>) -> Child {
    let (stage, kept) = (stage.clone(), kept.clone());
    Child::task(name, move |cx| {
        let (stage, kept, mut next) =
            (stage.clone(), kept.clone(), next.as_ref().map(Sender::new_lane));
        async move {
            while let Ok(loan) = kept.lend_async(&cx).await {
                // The child still works after the end of its loan.
                let message = loan.done();
                stage.sleep(secs(1)).await;
                next.iter_mut().for_each(|next| next.try_send(message).unwrap());
            }
        }
    })
}

fn nested(name: &str, child: Child) -> Child {
    Child::supervisor(Supervisor::builder(name).child(child))
}

/// Returns how many seconds pass until the supervisor has ended, and its report.
fn end_of(stage: &Stage, tree: &Supervisor) -> (u64, Report) {
    stage.run();
    for seconds in 0..60 {
        if let Some(report) = tree.line().report() {
            return (seconds, report);
        }
        stage.pass(1);
    }
    panic!("the supervisor does not end");
}

fn stop(stage: &Stage, tree: &Supervisor) -> (u64, String) {
    drop(tree.stop());
    let (seconds, report) = end_of(stage, tree);
    (seconds, report.to_string())
}

#[test]
fn a_stop_waits_for_the_messages_that_were_sent() {
    let (stage, engine) = (Stage::new(), by_hand());
    let (mut tx, rx) = engine.options().capacity(512).channel().unwrap();
    let kept = Kept::new(rx);
    let tree = stage.start(root(OneForOne, [reader(&kept, |_, _| Ok(()))]));
    (0..500).for_each(|number| tx.try_send(number).unwrap());
    let stopped = tree.stop();
    stage.run();
    engine.run_until_idle();
    assert_eq!(stage.finish(stopped).to_string(), CLEAN);
    assert_eq!(kept.stats().handled, 500);
}

#[test]
fn a_thread_writes_all_lines_however_soon_the_stop_comes() {
    to_the_end(|| {
        for _ in 0..repeats(200) {
            let (mut tx, kept) = inbox();
            let lender = kept.clone();
            let writer = Child::thread("writer", move |cx| lender.serve(&cx, |_, _| Exit::Ok(())));
            let tree = root(OneForOne, [writer]).start_blocking().unwrap();
            tx.send_batch(0..100).unwrap();
            assert_eq!(tree.stop().wait().to_string(), CLEAN);
            assert_eq!(kept.stats().handled, 100);
        }
    });
}

#[test]
fn a_pipeline_is_drained_in_either_order_and_on_all_levels() {
    for (is_reversed, is_nested) in [(false, false), (true, false), (false, true), (true, true)] {
        let (stage, (mut tx, front), (middle, back)) = (Stage::new(), inbox(), inbox());
        let mut children =
            [slow(&stage, "reader", &front, Some(middle)), slow(&stage, "writer", &back, None)];
        if is_reversed {
            children.reverse();
        }
        if is_nested {
            children = children.map(|child| nested(child.clone().name(), child));
        }
        let tree = stage.start(root(OneForOne, children));
        tx.send_batch(0..3).unwrap();
        assert_eq!(stop(&stage, &tree), (4, CLEAN.into()));
        assert_eq!(back.stats().handled, 3);
    }
}

#[test]
fn a_pipeline_of_threads_is_never_taken_for_idle() {
    to_the_end(|| {
        for _ in 0..repeats(400) {
            let ((mut tx, front), (middle, back)) = (inbox(), inbox());
            let (middle, lender) = (middle.into_shared(), back.clone());
            let reader =
                Child::thread("reader", move |cx| front.serve(&cx, |_, &it| middle.send(it)));
            let (note, written) = mpsc::channel();
            let writer =
                Child::thread("writer", move |cx| lender.serve(&cx, |_, &it| note.send(it)));
            let tree = root(OneForOne, [reader, writer]).start_blocking().unwrap();
            tx.send(0).unwrap();
            written.recv().unwrap();

            tx.send_batch(0..3).unwrap();
            assert_eq!(tree.stop().wait().to_string(), CLEAN);
            assert_eq!(back.stats().handled, 4);
        }
    });
}

#[test]
fn a_pool_is_drained_and_then_stops_at_once() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let (clock, lender) = (stage.clone(), kept.clone());
    let worker = Child::task("worker", move |cx| {
        let (clock, lender) = (clock.clone(), lender.clone());
        async move {
            while let Ok(loan) = lender.lend_async(&cx).await {
                clock.sleep(secs(1)).await;
                loan.done();
            }
            clock.sleep(secs(1)).await;
        }
    });
    let tree = stage.start(Supervisor::pool("root", 3, worker));
    tx.send_batch(0..6).unwrap();
    assert_eq!((stop(&stage, &tree), kept.stats().handled), ((3, CLEAN.into()), 6));
}

#[test]
fn a_sender_that_never_stops_delays_the_stop_for_five_seconds() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let tree = stage.start(root(OneForOne, [nested("inner", slow(&stage, "writer", &kept, None))]));
    tx.send_batch(0..10).unwrap();
    let mut stopped = tree.stop();
    // A handler that has begun by the deadline takes one more second.
    for second in 0..6 {
        assert!(second == 5 || now(&mut stopped).is_none());
        tx.send(second).unwrap();
        stage.pass(1);
    }
    let report = tree.line().report().unwrap();
    let left = 16 - kept.stats().handled;
    assert_eq!(report.failures()[0].reason, Reason::Unhandled { messages: left as usize });
    assert_eq!(
        report.to_string(),
        format!(r#"{CLEAN}; "inner/writer" left {left} messages unhandled"#)
    );
}

#[test]
fn the_messages_of_a_kept_that_ends_with_its_pool_are_reported_once() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let tree = stage.start(Supervisor::pool("root", 2, slow(&stage, "worker", &kept, None)));
    let (mut lines, own) = inbox();
    let clock = stage.clone();
    let session = Child::task_once("session", |cx| async move {
        own.serve_async(&cx, async |_, _: &u32| {
            clock.sleep(secs(7)).await;
            Exit::Ok(())
        })
        .await
    });
    stage.finish(tree.add(session)).unwrap();
    drop(kept);
    tx.send_batch(0..100).unwrap();
    lines.send_batch(0..2).unwrap();

    drop(tree.stop());
    let (_, report) = end_of(&stage, &tree);
    let [session, worker] = report.failures() else { panic!("{report}") };
    assert_eq!(session.to_string(), r#""session" left 1 message unhandled"#);
    assert_eq!(&*worker.child, "worker-1");
}

#[test]
fn a_restart_of_siblings_drains_nothing() {
    for is_nested in [false, true] {
        let (stage, (mut tx, kept)) = (Stage::new(), inbox());
        let writer = slow(&stage, "writer", &kept, None);
        let writer = if is_nested { nested("inner", writer) } else { writer };
        let tree = stage.start(root(OneForAll, [stage.child("a"), writer]));
        tx.send_batch(0..3).unwrap();
        stage.run();
        let life = tree.child(if is_nested { "inner" } else { "writer" }).unwrap();
        assert_eq!((stage.fail("a"), stage.pass(1)), ("-a".into(), "+a".into()));
        assert!(life.report().unwrap().failures().is_empty());
        assert_eq!((stop(&stage, &tree).1, kept.stats().handled), (CLEAN.into(), 3));
    }
}

#[test]
fn a_kill_or_a_fault_does_not_wait() {
    for (is_killed, was_stopping) in [(true, false), (true, true), (false, false), (false, true)] {
        let (stage, (mut tx, kept)) = (Stage::new(), inbox());
        let writer = nested("inner", slow(&stage, "writer", &kept, None));
        let tree = stage.start(root(OneForOne, [stage.child("a"), writer]).intensity(0, secs(1)));
        tx.send_batch(0..10).unwrap();
        if was_stopping {
            drop(if is_killed { tree.stop() } else { tree.supervisor("inner").unwrap().stop() });
        }
        stage.run();
        if is_killed {
            tree.line().kill();
        } else {
            stage.fail("a");
        }
        let (seconds, report) = end_of(&stage, &tree);
        assert!(report.reason.is_fault());
        assert_eq!((seconds, kept.stats().handled), (u64::from(!is_killed), 1));
    }
}

#[test]
fn a_child_that_waits_for_a_restart_delays_nothing_and_its_messages_are_reported() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let backoff = Backoff::exponential(secs(60)..=secs(60));
    let tree =
        stage.start(root(OneForOne, [reader(&kept, |_, _| Err("no disk")).backoff(backoff)]));
    tx.send_batch(0..3).unwrap();
    stage.run();
    let report =
        format!(r#"{CLEAN}; "reader" failed: no disk; "reader" left 3 messages unhandled"#);
    assert_eq!(stop(&stage, &tree), (0, report));
}

#[test]
fn a_reader_that_ends_for_good_ends_the_wait_on_all_levels() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let writer = slow(&stage, "writer", &kept, None).restart(Restart::Temporary);
    let tree = stage.start(root(OneForOne, [nested("inner", writer)]));
    tx.send_batch(0..3).unwrap();
    let stopped = tree.stop();
    stage.run();
    tree.supervisor("inner").unwrap().child("writer").unwrap().kill();
    let report = stage.finish(stopped).to_string();
    assert_eq!(report, format!(r#"{CLEAN}; "inner/writer" left 2 messages unhandled"#));
}

#[test]
fn an_idle_supervisor_stops_at_once() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let writer = nested("inner", reader(&kept, |_, _| Ok(())));
    let tree = stage.start(root(OneForOne, [stage.child("a"), writer, stage.child("b")]));
    tx.send(0).unwrap();
    stage.run();
    assert_eq!(stop(&stage, &tree), (0, CLEAN.into()));
}

#[test]
fn the_end_of_a_significant_child_is_an_orderly_stop() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let import = stage.child("import").restart(Restart::Transient).significant();
    let children = [slow(&stage, "writer", &kept, None), import];
    let tree = stage.start(root(OneForOne, children).auto_shutdown(AutoShutdown::AnySignificant));
    tx.send_batch(0..3).unwrap();
    stage.quit("import");
    let (seconds, report) = end_of(&stage, &tree);
    assert_eq!((seconds, report.failures(), kept.stats().handled), (3, &[][..], 3));
}

#[test]
fn to_terminate_a_nested_supervisor_is_an_orderly_stop() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let tree = stage.start(root(OneForOne, [nested("inner", slow(&stage, "writer", &kept, None))]));
    tx.send_batch(0..3).unwrap();
    drop(tree.terminate("inner"));
    let (seconds, report) = end_of(&stage, &tree.supervisor("inner").unwrap());
    assert_eq!((seconds, report.failures(), kept.stats().handled), (3, &[][..], 3));
}

#[test]
fn a_late_reader_gets_its_messages_until_the_deadline_or_a_kill() {
    for end in ["pass", "deadline", "kill"] {
        let (stage, engine) = (Stage::new(), by_hand());
        let (mut tx, rx) = engine.channel();
        let tree = stage.start(root(OneForOne, [stage.deaf("a").stop_within(Duration::MAX)]));
        let (kept, cx) = (Kept::new(rx), stage.life("a").unwrap());
        tx.try_send(7).unwrap();
        drop(tree.stop());
        stage.run();
        assert!(cx.is_stopping());

        let (note, results) = mpsc::channel();
        let life = cx.clone();
        let lend =
            async move { note.send(kept.lend_async(&life).await.map(|it| it.done())).unwrap() };
        stage.spawn("lend", Box::pin(lend)).unwrap();
        stage.run();
        assert!(results.try_recv().is_err());
        match end {
            "pass" => engine.run_until_idle(),
            "deadline" => _ = stage.pass(5),
            _ => cx.kill(),
        }
        stage.run();
        assert_eq!(
            results.try_recv(),
            Ok(if end == "pass" { Ok(7) } else { Err(LendError::Stopping) })
        );
    }
}

#[test]
fn a_reader_that_was_idle_gets_no_message_after_the_request_to_stop() {
    let (stage, (mut tx, kept)) = (Stage::new(), inbox());
    let tree = stage.start(root(OneForOne, [stage.deaf("a")]));
    let cx = stage.life("a").unwrap();
    assert!(now(kept.lend_async(&cx)).is_none());
    let stopped = tree.stop();
    stage.run();

    tx.send(7).unwrap();
    assert_eq!(kept.lend(&cx).unwrap_err(), LendError::Stopping);
    stage.quit("a");
    assert_eq!(stage.finish(stopped).failures()[0].reason, Reason::Unhandled { messages: 1 });
}

#[cfg(feature = "net")]
#[test]
fn a_message_that_its_publisher_gets_back_is_no_failure() {
    use mainspring::node::Node;
    use mainspring::supervise::ChildFailure;

    use crate::support::until;

    let kinds = ["worker", "member", "forwarded"].into_iter();
    for (kind, is_remote) in kinds.flat_map(|kind| [(kind, false), (kind, true)]) {
        let (stage, folder) = (Stage::new(), tempfile::tempdir().unwrap());
        let start = || Node::builder().state_dir(folder.path()).start(&Engine::new()).unwrap();
        let (here, there) = (start(), is_remote.then(start));
        let topic = here.topic::<u32>("jobs").unwrap();
        let receiver = match kind {
            "worker" => topic.subscribe_options().pool("workers").prefetch(8).open().unwrap(),
            "member" => topic.subscribe().unwrap(),
            _ => topic.subscribe_options().retained().open().unwrap(),
        };
        let source = there.as_ref().unwrap_or(&here).topic::<u32>("jobs").unwrap();
        let (mut undelivered, mut publisher) = (source.undelivered(), source.publisher());
        (0..3).for_each(|job| publisher.send(job).unwrap());
        until(|| receiver.len() == 3);

        let child = reader(&Kept::new(receiver), |_, _| Err("no disk"));
        let backoff = Backoff::exponential(secs(60)..=secs(60));
        let tree = stage.start(root(OneForOne, [child.backoff(backoff)]));
        let report = stage.finish(tree.stop());
        let is_unhandled = |it: &&ChildFailure| matches!(it.reason, Reason::Unhandled { .. });
        let is_given_back = kind == "worker" || is_remote;
        assert_eq!(
            report.failures().iter().filter(is_unhandled).count(),
            usize::from(!is_given_back)
        );
        if is_given_back {
            drop(there.as_ref().unwrap_or(&here).leave(secs(1)));
            to_the_end(move || (0..3).for_each(|_| _ = undelivered.recv().unwrap()));
        }
    }
}
