//! Receivers that outlive their reader.

use std::sync::{Arc, Barrier, mpsc};
use std::thread;
use std::time::Duration;

use mainspring::supervise::Strategy::OneForOne;
use mainspring::supervise::{
    Change, Child, Device, Kept, LendError, Reason, Spawner, Supervisor, Threads,
};
use mainspring::{Engine, Seq};

use crate::stage::{Defer, Exit, Stage, crash, now, root, secs};
use crate::support::{repeats, to_the_end, until};

/// A task that passes each message to `handler`, after an `.await` at which it can be killed.
pub(crate) fn reader<T: Send + Sync + 'static>(
    kept: &Kept<T>,
    handler: impl Fn(Seq, &T) -> Exit + Clone + Send + Sync + 'static,
) -> Child {
    let kept = kept.clone();
    Child::task("reader", move |cx| {
        let (kept, handler) = (kept.clone(), handler.clone());
        async move {
            let handler = async move |seq, message: &T| {
                smol::future::yield_now().await;
                handler(seq, message)
            };
            kept.serve_async(&cx, handler).await
        }
    })
}

#[test]
fn a_message_is_repeated_and_set_aside_and_full_dead_letters_delay_nothing() {
    let (stage, engine, (note, seen)) = (Stage::new(), Engine::new(), mpsc::channel());
    let ((mut tx, rx), (aside, mut dead)) =
        (engine.channel(), engine.options().capacity(1).channel().unwrap());
    let kept = Kept::new(rx).redeliver(2).dead_letters(aside);
    tx.send_batch(["panic", "fine", "error", "fine"]).unwrap();
    let child = reader(&kept, move |seq, &message| {
        note.send(seq.get()).unwrap();
        match message {
            "panic" => crash(),
            "error" => Err(message),
            _ => Ok(()),
        }
    });
    let tree = stage.start(root(OneForOne, [child]));
    assert_eq!(Vec::from_iter(seen.try_iter()), [1, 1, 1, 2, 3, 3, 3, 4]);
    let (stats, (_, letter), mut events) = (kept.stats(), dead.try_recv().unwrap(), tree.events());
    assert_eq!((stats.handled, stats.repeated, stats.set_aside, stats.dropped), (2, 4, 2, 1));
    assert_eq!((letter.seq.get(), letter.message), (1, "panic"));
    assert!(
        std::iter::from_fn(|| events.try_recv()).any(|it| it.change == Change::SetAside(3.into()))
    );

    // The receiver goes with the child's place, although a handle of the tree is left.
    drop(kept);
    assert!(!tx.is_closed());
    stage.finish(tree.stop());
    assert!(tx.is_closed());
}

#[test]
fn with_the_defaults_a_supervisor_survives_a_poison_message() {
    let (stage, (mut tx, rx)) = (Stage::new(), Engine::new().channel());
    let kept = Kept::new(rx);
    tx.send_batch([Err("poison"), Ok(())]).unwrap();
    let tree = stage.start(Supervisor::builder("root").child(reader(&kept, |_, &exit| exit)));
    assert_eq!((kept.stats().set_aside, kept.stats().handled, tree.line().report()), (1, 1, None));
}

#[test]
fn a_dead_letter_may_panic_in_its_destructor() {
    let (stage, (mut tx, rx)) = (Stage::new(), Engine::new().channel());
    let kept = Kept::new(rx).redeliver(0);
    tx.send(Defer(crash)).unwrap();
    let tree = stage.start(root(OneForOne, [reader(&kept, |_, _| crash())]));
    assert_eq!((kept.stats().dropped, tree.tree().children[0].restarts), (1, 1));
}

#[test]
fn a_reader_learns_of_notices_the_close_and_the_stop() {
    let (stage, (mut tx, rx)) = (Stage::new(), Engine::new().channel());
    let _tree = stage.start(root(OneForOne, [stage.child("a")]));
    rx.monitor(&Device::new()).unwrap();
    tx.send(7).unwrap();
    let (kept, cx) = (Kept::new(rx), stage.life("a").unwrap());
    assert!(matches!(kept.lend(&cx), Err(LendError::Notice(..))));
    assert_eq!(kept.lend(&cx).unwrap().repeats(), 0);
    let loan = kept.lend(&cx).unwrap();
    assert_eq!((loan.seq().get(), loan.repeats(), loan.done()), (2, 1, 7));
    assert!(now(kept.lend_async(&cx)).is_none());
    drop(tx);
    assert_eq!(kept.lend(&cx).unwrap_err(), LendError::Closed);
    cx.stop();
    assert_eq!(kept.lend(&cx).unwrap_err(), LendError::Stopping);
}

#[test]
fn an_async_handler_borrows_the_state_of_its_child() {
    let (stage, (mut tx, rx), (note, sums)) =
        (Stage::new(), Engine::new().channel::<String>(), mpsc::channel());
    let kept = Kept::new(rx);
    let child = Child::task_once("adder", |cx| async move {
        let (mut sum, weight) = (0, String::from("ab"));
        let add = async |_, text: &String| {
            smol::future::yield_now().await;
            sum += text.len() * weight.len();
            Exit::Ok(())
        };
        kept.serve_async(&cx, add).await.unwrap();
        note.send(sum)
    });
    tx.send_batch(["one", "three"].map(String::from)).unwrap();
    drop(tx);
    let _tree = stage.start(root(OneForOne, [child]));
    assert_eq!(sums.try_recv(), Ok(16));
}

#[test]
fn a_message_that_is_set_aside_fails_only_its_own_wait_and_is_skipped_behind() {
    let (stage, engine) = (Stage::new(), Engine::new());
    let group = engine.group();
    let (mut check, mut desk, mut tx) = (group.subscribe(), group.subscribe(), group.broadcaster());
    let progress = check.progress();
    desk.behind(std::slice::from_ref(&progress)).unwrap();
    let kept = Kept::new(check);
    let orders = [Ok(()), Err("poison"), Ok(())];
    let [first, poison, last] = orders.map(|order| tx.send_stamped(order).unwrap());
    let _tree = stage.start(root(OneForOne, [reader(&kept, |_, &exit| exit)]));

    let is_handled = |seq| now(progress.wait_handled_async(seq)).unwrap().is_ok();
    assert_eq!([first, poison, last].map(is_handled), [true, false, true]);
    let later = tx.send_stamped(Ok(())).unwrap();
    stage.run();
    assert!(is_handled(later));
    to_the_end(move || assert_eq!([(); 3].map(|()| desk.recv().unwrap().0), [first, last, later]));
}

#[test]
fn after_a_supervisor_has_given_up_only_finished_messages_count_as_handled() {
    let (stage, (mut tx, mut rx)) = (Stage::new(), Engine::new().channel());
    let progress = rx.progress();
    let child = reader(&Kept::new(rx), |_, &exit| exit);
    let tree = stage.start(root(OneForOne, [child]).intensity(0, secs(1)));
    let seqs = [Ok(()), Err("poison"), Ok(())].map(|it| tx.send_stamped(it).unwrap());
    assert!(matches!(stage.finish(tree.ended()).reason, Reason::GaveUp { .. }));

    let is_handled = |seq| now(progress.wait_handled_async(seq)).unwrap().is_ok();
    assert_eq!(seqs.map(is_handled), [true, false, false]);
}

#[test]
fn close_when_quiet_waits_for_a_lent_message_without_a_progress() {
    let (stage, engine) = (Stage::new(), Engine::new());
    let ((mut tx, rx), (mut results, mut desk)) = (engine.channel(), engine.channel());
    let _tree = stage.start(root(OneForOne, [stage.child("a")]));
    let (kept, cx) = (Kept::new(rx), stage.life("a").unwrap());
    tx.send(7).unwrap();
    let loan = kept.lend(&cx).unwrap();

    // Both receivers wait for a message, so only the loan is left.
    let mut next = Box::pin(kept.lend_async(&cx));
    let mut result = Box::pin(desk.recv_async());
    assert!(now(&mut next).is_none() && now(&mut result).is_none());
    let mut closing = Box::pin(engine.close_when_quiet_async(secs(60)));
    assert!((0..3).all(|_| now(&mut closing).is_none()));

    results.send(*loan).expect("the engine is open");
    loan.done();
    assert_eq!(smol::block_on(result).unwrap().1, 7);
    drop(desk);
    assert!(smol::block_on(closing).is_clean());
}

#[test]
fn the_message_of_a_killed_thread_goes_to_the_next_life() {
    to_the_end(|| {
        let ((mut tx, rx), (note, seen)) = (Engine::new().channel(), mpsc::channel());
        let kept = Kept::new(rx);
        let child = Child::thread("reader", move |cx| {
            kept.serve(&cx, |_, &message| {
                note.send(message).unwrap();
                if cx.restarts() > 0 {
                    return Ok(());
                }
                cx.stopping().wait();
                Err("interrupted")
            })
        });
        let tree = root(OneForOne, [child.stop_within(Duration::MAX)]).start_blocking().unwrap();
        tx.send_batch([1, 2]).unwrap();
        assert_eq!(seen.recv(), Ok(1));
        tree.child("reader").unwrap().kill();
        assert_eq!([seen.recv(), seen.recv()], [Ok(1), Ok(2)]);
    });
}

#[test]
fn a_stuck_thread_keeps_one_message_and_not_the_queue() {
    to_the_end(|| {
        let (engine, gate) = (Engine::new(), Arc::new(Barrier::new(2)));
        let ((mut tx, rx), (aside, mut dead)) = (engine.channel(), engine.channel());
        let (kept, (results, mut handled)) = (Kept::new(rx).dead_letters(aside), engine.channel());
        let stuck = gate.clone();
        let child = Child::thread("reader", move |cx| {
            let mut results = results.new_lane();
            cx.owns(&results).unwrap();
            kept.serve(&cx, |_, &message| {
                (0..2).filter(|_| message == 0).for_each(|_| _ = stuck.wait());
                results.send(message)
            })
        });
        let tree = root(OneForOne, [child.stop_within(Duration::ZERO)]).start_blocking().unwrap();
        tx.send_batch(0..3).unwrap();
        gate.wait();
        tree.terminate("reader").wait().unwrap();
        tree.restart("reader").wait().unwrap();
        assert_eq!([(); 2].map(|()| handled.recv().unwrap().1), [1, 2]);
        gate.wait();
        assert_eq!(dead.recv().unwrap().1.message, 0, "its sender is fenced");
    });
}

/// Handlers fail and panic, and another thread kills them, while a sender keeps a small lane full.
fn kill_at_random(spawner: impl Spawner + Clone, readers: usize) {
    to_the_end(move || {
        let (engine, count, (note, seen)) = (Engine::new(), repeats(8000), mpsc::channel());
        let (mut tx, rx) = engine.options().capacity(8).channel().unwrap();
        let (aside, mut dead) = engine.options().capacity(count as usize).channel().unwrap();
        let kept = Kept::new(rx).dead_letters(aside);
        let chance = Arc::new(parking_lot::Mutex::new(fastrand::Rng::with_seed(1)));
        let child = reader(&kept, move |_, &message| match chance.lock().u8(..20) {
            0 => crash(),
            1 => Err("failure"),
            _ => note.send(message).or(Err("the test has ended")),
        });
        let pool = Supervisor::pool("pool", readers, child).intensity(u32::MAX, secs(1));
        let (pool, mut random) =
            (pool.start(&spawner).wait().unwrap(), fastrand::Rng::with_seed(2));
        for message in 0..count {
            tx.send(message).expect("no sender sees an error");
            if let Some(life) = pool.child(&format!("reader-{}", random.u8(..30))) {
                life.kill();
                thread::yield_now();
            }
        }
        until(|| kept.stats().handled + kept.stats().set_aside == count);
        assert!(!pool.stop().wait().reason.is_fault() && kept.stats().repeated > 0);
        drop(kept);
        let mut all = Vec::from_iter(seen);
        assert!(readers > 1 || all.is_sorted());
        all.extend(dead.messages().map(|(_, letter)| letter.message));
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(0..count));
    });
}

#[test]
fn random_kills_lose_nothing_on_threads() {
    kill_at_random(Threads, 1);
}

#[test]
fn random_kills_lose_nothing_in_a_pool() {
    kill_at_random(Threads, 3);
}

#[cfg(feature = "tokio")]
#[test]
fn random_kills_lose_nothing_on_tokio() {
    kill_at_random(tokio::runtime::Runtime::new().unwrap().handle().clone(), 1);
}

#[cfg(feature = "smol")]
#[test]
fn random_kills_lose_nothing_on_smol() {
    kill_at_random(mainspring::supervise::Smol, 1);
}
