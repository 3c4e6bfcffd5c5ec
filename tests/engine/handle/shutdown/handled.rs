//! `wait_handled` succeeds only if the awaited message itself is handled, whatever became of the others.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::thread;
use std::time::Duration;

use mainspring::HandledTimeoutError::{Ended, Timeout};
use mainspring::{Engine, HandledError, HandledTimeoutError, Progress, SharedReceiver};

use crate::support::executors::{block_on, counter, forget, poll_until_asleep};
use crate::support::{seq, to_the_end};

fn outcome(progress: &Progress, number: u64) -> Result<(), HandledTimeoutError> {
    progress.wait_handled_timeout(seq(number), Duration::ZERO).map(drop)
}

fn ended_at(number: u64) -> Result<(), HandledTimeoutError> {
    Err(Ended { handled: seq(number) })
}

/// Returns the workers of a queue whose jobs have the numbers 1 to `jobs`.
fn queue<const N: usize>(engine: &Engine, jobs: u32) -> (Progress, [SharedReceiver<u32>; N]) {
    let (mut tx, mut rx) = engine.channel();
    tx.send_batch(1..=jobs).unwrap();
    let (progress, rx) = (rx.progress(), rx.into_shared());
    (progress, [(); N].map(|()| rx.clone()))
}

#[test]
fn each_job_has_its_own_outcome() {
    let (progress, [hung, dying, good]) = queue(&Engine::new(), 3);
    assert_eq!([&hung, &dying, &good].map(|worker| worker.recv().unwrap().1), [1, 2, 3]);
    drop(dying);
    good.recv().unwrap_err();

    assert_eq!([1, 2, 3].map(|job| outcome(&progress, job)), [Err(Timeout), ended_at(0), Ok(())]);
    assert_eq!(progress.now(), seq(0), "the first job still runs");
    hung.recv().unwrap_err();
    assert_eq!(outcome(&progress, 1), Ok(()));
}

#[test]
fn a_wait_for_a_job_wakes_for_each_of_its_ends() {
    type End = fn(&Engine, SharedReceiver<u32>) -> Option<SharedReceiver<u32>>;
    let ends: [(End, _); 3] = [
        (|_, worker| worker.recv().is_err().then_some(worker), Ok(seq(1))),
        (|_, _worker| None, Err(HandledError::Ended { handled: seq(0) })),
        (
            |engine, worker| (!engine.close(Duration::ZERO).is_clean()).then_some(worker),
            Err(HandledError::Closed),
        ),
    ];
    for ((end, expected), has_other_asked) in
        ends.into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let engine = Engine::new();
        let (progress, [worker, other]) = queue(&engine, 1);
        worker.recv().unwrap();
        if has_other_asked {
            other.recv().unwrap_err();
        }
        let (mut waiting, (waker, wakes)) = (pin!(progress.wait_handled_async(seq(1))), counter());
        poll_until_asleep(&mut waiting, &waker);

        let before = wakes.count();
        let _worker = end(&engine, worker);
        assert!(wakes.count() > before);
        assert_eq!(block_on(waiting), expected);
    }
}

#[test]
fn a_job_is_lost_with_a_thread_that_has_only_borrowed_the_handle() {
    to_the_end(|| {
        let (progress, [rx]) = queue(&Engine::new(), 1);
        thread::scope(|scope| {
            scope.spawn(|| rx.recv().unwrap());
            assert_eq!(progress.wait_handled(seq(1)), Err(HandledError::Ended { handled: seq(0) }));
        });
    });
}

#[test]
fn a_job_of_a_batch_is_handled_when_its_closure_has_returned() {
    let (progress, [worker, failing]) = queue(&Engine::new(), 2);
    worker.handle_batch(1, |_, _| ()).unwrap();
    assert_eq!(outcome(&progress, 1), Ok(()));
    drop(worker);
    catch_unwind(AssertUnwindSafe(|| failing.handle_batch(1, |_, _| panic!("in a job"))))
        .unwrap_err();
    drop(failing);
    assert_eq!([1, 2].map(|job| outcome(&progress, job)), [Ok(()), ended_at(1)]);
}

#[test]
fn a_job_that_was_only_offered_is_not_handled() {
    let (mut tx, mut rx) = Engine::new().channel();
    let (progress, rx) = (rx.progress(), rx.into_shared());
    let mut offered = rx.recv_async();
    poll_until_asleep(&mut offered, &counter().0);
    tx.send(1).unwrap();
    rx.clone().try_recv().unwrap_err();
    assert_eq!(outcome(&progress, 1), Err(Timeout));

    forget(offered);
    drop(rx);
    assert_eq!(outcome(&progress, 1), ended_at(0));
}

#[test]
fn a_removed_member_has_not_handled_what_it_has_missed_unless_it_skips() {
    let engine = Engine::new();
    let group = engine.group();
    let mut members = [group.subscribe(), group.subscribe_skipping()];
    let (mut feed, mut direct) =
        (group.broadcaster(), engine.sender(&members[0].address()).unwrap());
    (1..=3).for_each(|value| _ = feed.send_stamped(value).unwrap());
    direct.send_stamped(4).unwrap();

    let [plain, skipping] = members.each_mut().map(|member| {
        member.recv().unwrap();
        group.remove(&member.address());
        let progress = member.progress();
        while member.try_recv().is_ok() {}
        assert_eq!((member.missed(), progress.now()), (2, seq(4)));
        [1, 2, 3, 4].map(|number| outcome(&progress, number))
    });
    assert_eq!(plain, [Ok(()), ended_at(1), ended_at(1), Ok(())]);
    assert_eq!(skipping, [Ok(()); 4]);
}

#[test]
fn a_broadcast_whose_clone_panics_is_not_handled() {
    struct Fragile(bool);
    impl Clone for Fragile {
        fn clone(&self) -> Self {
            assert!(!self.0, "it breaks");
            Self(false)
        }
    }

    let group = Engine::new().group();
    let (mut member, mut feed) = (group.subscribe(), group.broadcaster());
    let progress = member.progress();
    assert!(feed.send_batch([Fragile(true), Fragile(false)]).is_ok());
    assert!(catch_unwind(AssertUnwindSafe(|| member.recv())).is_err());
    member.handle_batch(1, |_, _| ()).unwrap();
    assert_eq!([1, 2].map(|number| outcome(&progress, number)), [ended_at(0), Ok(())]);
}

#[test]
fn only_a_worker_that_has_ended_cleanly_has_reached_each_number() {
    for (has_closed, reads, expected) in
        [(true, 2, Ok(())), (true, 1, ended_at(0)), (true, 0, ended_at(0)), (false, 2, ended_at(1))]
    {
        let engine = Engine::new();
        let ((mut orders, mut desk), (mut quotes, mut feed)) = (engine.channel(), engine.channel());
        let alone = desk.progress();
        let both: Progress = [alone.clone(), feed.progress()].into_iter().collect();
        orders.send_stamped(1).unwrap();
        let _orders = (!has_closed).then_some(orders);
        (0..reads).for_each(|_| _ = desk.try_recv());
        drop(desk);

        quotes.send_stamped(2).unwrap();
        assert_eq!(outcome(&both, 2), expected.and(Err(Timeout)));
        feed.handle_batch(1, |_, _| ()).unwrap();
        assert_eq!(outcome(&both, 2), expected);
        assert_eq!(outcome(&alone, 2), expected);
    }
}

#[test]
fn only_the_end_of_a_job_wakes_a_close_that_waits_for_it() {
    let engine = Engine::new();
    let (_progress, [busy, idle]) = queue(&engine, 1);
    busy.recv().unwrap();
    idle.try_recv().unwrap_err();
    let mut closing = pin!(engine.close_async(Duration::from_secs(600)));
    let (waker, wakes) = counter();
    poll_until_asleep(&mut closing, &waker);

    let before = wakes.count();
    idle.try_recv().unwrap_err();
    drop(idle);
    assert_eq!(wakes.count(), before);
    busy.try_recv().unwrap_err();
    assert!(wakes.count() > before);
    assert!(block_on(closing).is_clean());
}
