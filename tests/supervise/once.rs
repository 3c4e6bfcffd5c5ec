//! Children that run once, and own a value.

use std::sync::mpsc::{TryRecvError, channel};

use mainspring::supervise::Strategy::OneForOne;
use mainspring::supervise::{Child, Error, Restart, Supervisor};

use crate::stage::{Stage, now, root};
use crate::support::to_the_end;

#[test]
fn a_refused_child_keeps_its_value_and_its_life_drops_it() {
    let (stage, (connection, client)) = (Stage::new(), channel());
    let tree = stage.start(root(OneForOne, [stage.child("taken")]));
    let session = Child::task_once("taken", |_| async move { connection.send("hello") });
    let Err(Error::Duplicate(session)) = stage.finish(tree.add(session)) else { panic!() };
    assert_eq!(client.try_recv(), Err(TryRecvError::Empty));

    stage.finish(tree.add(session.clone().named("free"))).unwrap();
    assert_eq!(
        [client.try_recv(), client.try_recv()],
        [Ok("hello"), Err(TryRecvError::Disconnected)]
    );
    assert_eq!(tree.tree().children.len(), 1);

    let again = stage.finish(tree.add(session.named("again"))).unwrap_err();
    assert!(again.to_string().ends_with("the child runs once, and has run"), "{again}");
}

#[test]
fn a_thread_consumes_a_value_that_is_not_sync() {
    to_the_end(|| {
        let ((jobs, inbox), (note, sums)) = (channel::<u32>(), channel());
        let adder = Child::thread_once("adder", move |_| note.send(inbox.into_iter().sum::<u32>()));
        let _tree = root(OneForOne, [adder]).start_blocking().unwrap();
        [3, 4].into_iter().for_each(move |job| jobs.send(job).unwrap());
        assert_eq!(Vec::from_iter(sums), [7]);
    });
}

#[test]
fn a_child_that_runs_once_must_be_temporary() {
    let once = Child::thread_once("a", |_| ()).restart(Restart::Transient);
    assert!(matches!(
        now(root(OneForOne, [once]).start(&Stage::new())),
        Some(Err(Error::RunsOnce(_)))
    ));
}

#[test]
fn a_restarted_supervisor_leaves_out_a_child_that_has_run() {
    let stage = Stage::new();
    let inner = Supervisor::builder("inner").child(Child::task_once("once", |cx| cx.stopping()));
    let tree = stage.start(root(OneForOne, [Child::supervisor(inner.child(stage.child("a")))]));
    tree.child("inner").unwrap().kill();
    assert_eq!(stage.run(), "-a +a");
    let inner = &tree.tree().children[0];
    assert_eq!((inner.restarts, inner.children.len()), (1, 1));
}
