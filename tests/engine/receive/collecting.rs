//! A collected batch is handled when its receiver is asked again, or says so. A closure's batch is handled at once.

use std::time::Duration;

use mainspring::{Engine, Merge, Progress, Receiver, Seq, SharedReceiver, TryRecvError};

use crate::support::executors::block_on;
use crate::support::seq;

/// Returns a closed receiver with the messages 1 to 5, whose numbers are the same.
fn five() -> (Receiver<u64>, Progress) {
    let (mut sender, mut receiver) = Engine::new().channel();
    (1..=5).for_each(|row| _ = sender.send_stamped(row).unwrap());
    let progress = receiver.progress();
    (receiver, progress)
}

/// Returns how many of the first five messages are handled.
fn handled(progress: &Progress) -> usize {
    (1..=5).filter(|&it| progress.wait_handled_timeout(seq(it), Duration::ZERO).is_ok()).count()
}

/// Tries each form of the call, and each end of the batch. The kinds of receivers have no trait for that.
macro_rules! try_each_form {
    ($wrap:expr) => {
        for (form, ending) in (0..4).flat_map(|form| (0..4).map(move |ending| (form, ending))) {
            let (receiver, progress) = five();
            #[allow(unused_mut, reason = "a shared receiver needs none")]
            let (mut receiver, mut rows) = ($wrap(receiver), vec![(Seq::ZERO, 0)]);
            let count = match form {
                0 => receiver.recv_batch(9, &mut rows).ok(),
                1 => receiver.try_recv_batch(9, &mut rows).ok(),
                2 => receiver.recv_batch_timeout(9, Duration::MAX, &mut rows).ok(),
                _ => block_on(receiver.recv_batch_async(9, &mut rows)).ok(),
            };
            assert_eq!((count, rows), (Some(5), (0..=5).map(|it| (seq(it), it)).collect()));
            assert_eq!((progress.now(), handled(&progress)), (seq(0), 0));

            let expected = match ending {
                0 => 0,
                1 => receiver.try_recv().map_or(5, |_| 0),
                2 => (receiver.handled(Seq::MAX), 5).1,
                _ => (receiver.handled(seq(3)), 3).1,
            };
            assert_eq!(handled(&progress), expected, "form {form}, ending {ending}");
            drop(receiver);
            assert_eq!(handled(&progress), expected, "a drop finishes nothing");
        }
    };
}

#[test]
fn a_receiver_finishes_its_batch_when_it_asks_again_or_says_so() {
    try_each_form!(std::convert::identity);
}

#[test]
fn a_merge_finishes_its_batch_when_it_asks_again_or_says_so() {
    try_each_form!(Merge::from);
}

#[test]
fn a_shared_receiver_finishes_its_batch_when_it_asks_again_or_says_so() {
    try_each_form!(SharedReceiver::from);
}

#[test]
fn the_next_batch_finishes_only_the_one_before() {
    let (mut receiver, progress) = five();
    for expected in [0, 2, 4] {
        receiver.recv_batch(2, &mut Vec::new()).unwrap();
        assert_eq!(handled(&progress), expected);
    }
}

#[test]
fn a_progress_that_is_taken_after_a_batch_begins_before_it() {
    let (mut sender, mut receiver) = Engine::new().channel();
    (1..=5).for_each(|row| _ = sender.send_stamped(row).unwrap());
    receiver.recv().unwrap();
    receiver.recv_batch(3, &mut Vec::new()).unwrap();
    let progress = receiver.progress();
    assert_eq!(handled(&progress), 1);
    receiver.recv().unwrap();
    assert_eq!(handled(&progress), 4);
}

#[test]
fn a_closure_finishes_each_message_so_that_a_pipeline_moves_within_a_batch() {
    let (mut receiver, progress) = five();
    receiver.handle_batch(9, |_, row| assert_eq!(handled(&progress), row as usize - 1)).unwrap();
    drop(receiver);
    assert_eq!(handled(&progress), 5);
}

#[test]
fn a_merge_holds_each_input_of_its_batch_also_one_that_has_closed() {
    let engine = Engine::new();
    let ((mut orders, mut desk), (mut quotes, mut feed)) = (engine.channel(), engine.channel());
    let (mut plain, others) = engine.channel();
    let inputs = [desk.progress(), feed.progress()];
    let mut merge = desk.merge(feed).unwrap().merge(others).unwrap();
    orders.send(1).unwrap();
    quotes.send(2).unwrap();
    orders.send(3).unwrap();
    plain.send_batch(4..=6).unwrap();
    drop(orders);

    assert_eq!(merge.recv_batch(4, &mut Vec::new()), Ok(4));
    assert_eq!(inputs.each_ref().map(Progress::now), [seq(0), seq(1)]);
    assert_eq!(merge.recv(), Ok((seq(5), 5)));
    assert!(inputs.iter().all(|input| input.now() >= seq(4)));
}

#[test]
fn a_stage_in_a_merge_passes_what_the_merge_declares() {
    let (mut sender, mut store) = Engine::new().channel();
    let stored = store.stage();
    let mut merge = Merge::from(store);
    sender.send_batch(1..=5).unwrap();
    assert_eq!(merge.recv_batch(9, &mut Vec::new()), Ok(5));
    assert_eq!((merge.try_recv(), handled(&stored)), (Err(TryRecvError::Empty), 0));
    merge.handled(seq(4));
    assert_eq!(handled(&stored), 4);
}

#[test]
fn a_worker_finishes_only_its_own_batch() {
    let (receiver, progress) = five();
    let first = receiver.into_shared();
    let second = first.clone();
    for worker in [&first, &second] {
        assert_eq!(worker.try_recv_batch(2, &mut Vec::new()), Ok(2));
    }
    assert_eq!(second.try_recv(), Ok((seq(5), 5)));
    second.handled(Seq::MAX);
    assert_eq!((progress.now(), handled(&progress)), (seq(0), 3));
    drop(first);
    assert_eq!((progress.now(), handled(&progress)), (seq(5), 3));
}
