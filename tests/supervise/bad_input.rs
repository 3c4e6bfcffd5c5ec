//! Each mistake has the outcome that the manual names, and nothing hangs.

use std::future::{pending, poll_fn};
use std::io;
use std::panic::resume_unwind;
use std::sync::{Arc, Barrier, mpsc};
use std::task::Poll;
use std::time::Duration;

use mainspring::supervise::Strategy::{OneForAll, OneForOne};
use mainspring::supervise::{
    Child, Crash, Device, Error, LinkMode, Reason, Spawner, Supervisor, Task, Threads,
};

use crate::stage::{Defer, Exit, Stage, crash, now, root, secs};
use crate::support::{to_the_end, until};

fn last_reason(tree: &Supervisor) -> Reason {
    tree.tree().children[0].last_reason.clone().unwrap()
}

#[test]
fn a_link_to_oneself_does_nothing() {
    to_the_end(|| {
        let device = Device::new();
        device.unlink(&device, LinkMode::Peer);
        device.link(&device, LinkMode::Peer);
        device.kill();
        assert_eq!(std::iter::from_fn(|| device.receive()).count(), 1, "the request alone");
    });
}

#[test]
fn wrong_names_and_late_commands_are_refused() {
    let stage = Stage::new();
    let twins = root(OneForOne, [stage.child("a"), stage.child("a")]);
    let nested = root(OneForOne, [stage.child("first"), Child::supervisor(twins)]);
    assert!(matches!(now(nested.clone().children_max(1).start(&stage)), Some(Err(Error::Full(_)))));
    assert!(matches!(now(nested.start(&stage)), Some(Err(Error::Duplicate(_)))));
    assert_eq!(stage.run(), "");
    let tree = stage.start(root(OneForOne, [stage.child("a")]));
    for command in [Supervisor::terminate, Supervisor::remove, Supervisor::restart] {
        assert!(
            matches!(now(command(&tree, "b")), Some(Err(Error::Unknown(name))) if &*name == "b")
        );
    }
    assert!(matches!(now(tree.grow()), Some(Err(Error::NoPool))));
    drop(tree.stop());
    assert!(matches!(now(tree.add(stage.child("b"))), Some(Err(Error::NotRunning))));
}

#[test]
fn intensity_0_allows_no_restart() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a")]).intensity(0, Duration::ZERO));
    assert_eq!(stage.fail("a"), "-a");
    assert!(matches!(stage.finish(tree.ended()).reason, Reason::GaveUp { .. }));
}

#[test]
fn a_factory_that_panics_is_a_failed_start() {
    let stage = Stage::new();
    let builder = root(OneForOne, [stage.child("a")]).intensity(3, secs(1));
    let _tree = stage.start(builder.clone());
    stage.fail_starts("a", u32::MAX);
    assert_eq!(stage.fail("a"), "-a !a !a !a");
    assert!(matches!(
        stage.finish(builder.start(&stage)),
        Err(Error::Start { reason: Reason::Panic(_), .. })
    ));
}

#[test]
fn work_that_cannot_be_spawned_is_a_failed_start() {
    #[derive(Clone)]
    struct Discards;

    impl Spawner for Discards {
        fn spawn(&self, _: &str, _: Task) -> io::Result<()> {
            Ok(())
        }
    }

    let started = now(root(OneForOne, []).start(&Discards));
    assert!(matches!(started, Some(Err(Error::Start { reason: Reason::Cancelled, .. }))));
    let started = to_the_end(|| root(OneForOne, [Child::thread("\0", |_| ())]).start_blocking());
    assert!(started.unwrap_err().to_string().contains("zero byte"));
}

#[test]
fn a_child_that_never_gets_ready_is_stopped() {
    let stage = Stage::new();
    let started = root(OneForOne, [stage.deaf("a").ready_within(secs(2))]).start(&stage);
    assert_eq!([stage.pass(2), stage.ready("a"), stage.pass(5)], ["+a", "", "-a"]);
    assert!(matches!(stage.finish(started), Err(Error::Start { reason: Reason::NotReady, .. })));
}

#[test]
fn an_ended_life_cannot_make_the_next_one_ready() {
    let stage = Stage::new();
    let children = [stage.child("a").ready_within(secs(2)), stage.child("b")];
    let _started = root(OneForAll, children).start(&stage);
    assert_eq!([stage.run(), stage.ready("a"), stage.fail("b")], ["+a", "+b", "-b -a +a"]);
    let ended = stage.life("a").unwrap();
    assert_eq!(stage.fail("a"), "-a +a");
    ended.ready();
    assert_eq!([stage.run(), stage.ready("a")], ["", "+b"]);
}

#[test]
fn a_task_that_ignores_the_stop_is_killed_on_every_runtime() {
    fn check(spawner: &(impl Spawner + Clone)) {
        let child = Child::task("a", |_| pending::<()>()).stop_within(Duration::from_millis(2));
        let tree = root(OneForOne, [child]).start(spawner).wait().unwrap();
        assert_eq!(tree.stop().wait().reason, Reason::Stopped);
        // A loaded machine may need more than the second after which a killed task is overdue.
        assert!(matches!(last_reason(&tree), Reason::Killed | Reason::Overdue));
        until(|| tree.tree().children[0].overdue == 0);
    }
    to_the_end(|| {
        check(&Threads);
        #[cfg(feature = "tokio")]
        check(tokio::runtime::Runtime::new().unwrap().handle());
        #[cfg(feature = "smol")]
        check(&mainspring::supervise::Smol);
    });
}

#[test]
fn a_task_that_is_stuck_is_overdue() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a"), stage.child("stuck")]));
    stage.freeze("stuck");
    drop(tree.stop());
    assert_eq!([stage.pass(5), stage.pass(1)], ["", "-a"]);
    assert!(tree.tree().to_string().contains("stuck: ended, overdue: 1, last end: did not stop"));
}

#[test]
fn a_thread_that_ignores_the_stop_is_overdue_until_it_returns() {
    to_the_end(|| {
        let gate = Arc::new(Barrier::new(2));
        let stuck = gate.clone();
        let child = Child::thread("a", move |_| _ = stuck.wait()).stop_within(Duration::ZERO);
        let tree = root(OneForOne, [child]).start_blocking().unwrap();
        tree.stop().wait();
        assert_eq!((last_reason(&tree), tree.tree().children[0].overdue), (Reason::Overdue, 1));
        gate.wait();
        until(|| tree.tree().children[0].overdue == 0);
    });
}

#[test]
fn a_child_cannot_restart_itself_from_its_destructor() {
    to_the_end(|| {
        let (stage, (note, answers)) = (Stage::new(), mpsc::channel());
        let tree = stage.start(root(OneForOne, []));
        let handle = tree.clone();
        let restart = move || note.send(handle.restart("a").wait()).unwrap();
        let of_factory = Defer(restart.clone());
        let child = Child::task("a", move |cx| {
            let (_held, of_life) = (&of_factory, Defer(restart.clone()));
            async move { drop((of_life, cx.stopping().await)) }
        });
        stage.finish(tree.add(child)).unwrap();
        stage.finish(tree.remove("a")).unwrap();
        let answers = Vec::from_iter(answers);
        assert!(matches!(answers[..], [Err(Error::Running(_)), Err(Error::Unknown(_))]));
    });
}

#[test]
fn dropping_the_last_handle_stops_the_tree_in_order() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a"), stage.child("b")]));
    drop(tree.clone());
    assert_eq!(stage.run(), "");
    drop(tree);
    assert_eq!(stage.run(), "-b -a");
}

#[test]
fn destructors_of_payloads_and_of_work_may_panic() {
    struct Bomb;

    impl Drop for Bomb {
        fn drop(&mut self) {
            resume_unwind(Box::new(Self));
        }
    }

    let bomb = Bomb;
    let work = poll_fn(move |_| {
        let _held = &bomb;
        Poll::Ready(Exit::Ok(()))
    });
    assert!(matches!(now(Device::new().manage(work)), Some(Err(Crash::Panic(_)))));
    let thread = Device::new().run_thread("a", |_| -> Exit { resume_unwind(Box::new(Bomb)) });
    assert!(matches!(thread.unwrap().join(), Ok(Err(Crash::Panic(_)))));
}

#[test]
fn the_text_of_an_error_is_cut_and_may_panic() {
    assert_eq!(Reason::error("€".repeat(9999)), Reason::Error("€".repeat(1365).into()));
    assert!(matches!(Reason::error(std::fmt::from_fn(|_| crash())), Reason::Panic(_)));
}
