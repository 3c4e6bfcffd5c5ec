//! Receivers in loops: `for`, streams and batches of shared receivers, timed batches, and the counts of a merge.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::time::Duration;

use mainspring::{Engine, Merge, Notice, Receiver, RecvError, RecvTimeoutError};
use smol::stream::StreamExt;

use crate::support::executors::{block_on, counter, poll_until_asleep};
use crate::support::seq;

const MOMENT: Duration = Duration::from_millis(1);

/// Returns a closed receiver that has 1, a notice, and 3.
fn with_notice() -> Receiver<u64> {
    let engine = Engine::new();
    let (mut tx, rx) = engine.channel();
    tx.send_stamped(1).unwrap();
    engine.notify(&rx.address(), Notice::new(())).unwrap().wait().unwrap();
    tx.send(3).unwrap();
    rx
}

#[test]
fn only_a_loop_that_borrows_its_receiver_stops_at_a_notice() {
    let all = [(seq(1), 1), (seq(3), 3)];
    assert_eq!(Vec::from_iter(with_notice()), all);
    assert_eq!(Vec::from_iter(Merge::from(with_notice())), all);
    assert_eq!(Vec::from_iter(with_notice().into_shared()), all);
    assert_eq!(Vec::from_iter(&with_notice().into_shared()), all);
    let mut rx = with_notice();
    assert_eq!((Vec::from_iter(&mut rx).len(), rx.recv()), (1, Err(RecvError::Notice)));
}

#[test]
fn a_timed_batch_ends_with_its_time_a_notice_or_the_receiver() {
    let (_tx, mut rx) = Engine::new().channel::<u64>();
    assert_eq!(rx.handle_batch_timeout(9, MOMENT, |_, _| ()), Err(RecvTimeoutError::Timeout));
    assert_eq!(rx.handle_batch_timeout(0, Duration::MAX, |_, _| ()), Ok(0));

    let mut merge = Merge::from(with_notice());
    let batches = [(); 2].map(|()| merge.handle_batch_timeout(9, Duration::MAX, |_, _| ()));
    assert_eq!(batches, [Ok(1), Err(RecvTimeoutError::Notice)]);

    let shared = with_notice().into_shared();
    let batches = [(); 2].map(|()| shared.handle_batch_timeout(9, Duration::MAX, |_, _| ()));
    assert_eq!(batches, [Ok(2), Err(RecvTimeoutError::Closed)]);
}

#[test]
fn a_shared_batch_loses_nothing_by_a_cancel_or_a_panic() {
    let (mut tx, rx) = Engine::new().channel();
    let jobs = rx.into_shared();
    let mut cancelled = Box::pin(jobs.handle_batch_async(9, |_, _| unreachable!()));
    poll_until_asleep(&mut cancelled, &counter().0);
    tx.send_batch(1..=5).unwrap();
    drop(cancelled);

    let panics = || jobs.handle_batch(9, |_, job| assert_ne!(job, 2, "a closure that panics"));
    assert!(catch_unwind(AssertUnwindSafe(panics)).is_err());
    let mut rest = Vec::new();
    assert_eq!(jobs.try_handle_batch(2, |_, job| rest.push(job)), Ok(2));
    assert_eq!(block_on(jobs.handle_batch_async(2, |_, job| rest.push(job))), Ok(1));
    assert_eq!((rest, jobs.handle_batch(0, |_, _| ())), (vec![3, 4, 5], Ok(0)));
}

#[test]
fn a_shared_batch_takes_no_message_from_a_call_that_waits() {
    let (mut tx, rx) = Engine::new().channel();
    let (jobs, (waker, _)) = (rx.into_shared(), counter());
    let (mut batch, mut single) = (pin!(jobs.handle_batch_async(9, |_, _| ())), jobs.recv_async());
    poll_until_asleep(&mut batch, &waker);
    poll_until_asleep(&mut single, &waker);
    tx.send_batch(1..=3).unwrap();
    assert_eq!((block_on(batch), block_on(single)), (Ok(2), Ok((seq(2), 2))));
}

#[test]
fn a_dropped_stream_passes_its_message_on_and_the_last_one_ends() {
    let (mut tx, rx) = Engine::new().channel();
    let mut first = rx.into_shared();
    let mut second = first.clone();
    poll_until_asleep(&mut first.next(), &counter().0);
    tx.send_batch(0..300).unwrap();
    drop((first, tx));
    assert_eq!(block_on(second.next()), Some((seq(1), 0)));
    assert_eq!(block_on(second.count()), 299);
}

#[test]
fn a_merge_counts_what_its_inputs_hold_and_have_missed() {
    let engine = Engine::new();
    let ((mut tx, rx), group) = (engine.channel(), engine.options().capacity(4).group().unwrap());
    let mut merge = rx.merge(group.subscribe_skipping()).unwrap();
    tx.send(0).unwrap();
    group.broadcaster().send_batch(1..=5).unwrap();
    assert_eq!(merge.len(), 4);
    assert_eq!(std::iter::from_fn(|| merge.try_recv().ok()).count(), 4);

    // The member has closed, and the merge has dropped it.
    let merge = engine.receiver().merge(merge).unwrap();
    assert_eq!((merge.missed(), merge.is_empty()), (2, true));
    merge.close();
    assert!(merge.is_closed() && tx.is_closed());
}

/// The passes for the member's first messages have cleared the wake-up flag of its broadcaster.
#[test]
fn a_parked_stream_wakes_for_an_input_that_was_added_since() {
    let engine = Engine::new();
    let ((_tx, rx), group) = (engine.channel(), engine.group());
    let (mut member, mut all) = (group.subscribe(), group.broadcaster());
    // The merge finds one shard. Uniting two would wake the task, and set the flag again.
    let mut uniting = engine.outbox();
    [rx.address(), member.address()].iter().for_each(|to| _ = uniting.add(to).unwrap());
    for value in 0..3 {
        all.send_stamped(value).unwrap();
        member.recv().unwrap();
    }
    let (mut merge, (waker, wakes)) = (Merge::from(rx), counter());
    poll_until_asleep(&mut merge.next(), &waker);
    let before = wakes.count();
    let mut merge = merge.merge(member).unwrap();
    assert!(wakes.count() > before, "the task has to learn of its new input");
    poll_until_asleep(&mut merge.next(), &waker);

    let before = wakes.count();
    all.send(3).unwrap();
    assert!(wakes.count() > before);
}
