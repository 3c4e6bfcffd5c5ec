//! The backlog of a group: a member that falls behind and returns, lanes that wait for a member, and streams that begin
//! and end. Also a lane that goes on in its next ring.

use std::sync::Arc;
use std::task::{Context, Waker};

use loom::sync::atomic::{AtomicBool, Ordering::Relaxed};
use loom::thread;
use mainspring::parts::{
    DuePass, hold_shard, hold_shard_and_stop, is_streaming, let_stream, pass_each_shard,
};
use mainspring::{Broadcaster, Engine, Merge, Receiver, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    a_member_returns_beside_the_next_run, 3, 10;
    a_bookmark_passes_no_run_of_another_group, 2, 10;
    a_progress_stays_before_a_bookmark, 3, 10;
    the_last_reader_drops_an_ended_lane, 3, 10;
    a_call_goes_on_to_the_next_holder, 2, 10;
    a_try_finds_an_eager_broadcast_beside_the_pass_that_is_due, 3, 10;
    a_pass_that_is_due_finds_the_broadcast, 2, 10;
    a_pass_is_due_until_its_work_is_visible, 4, 5;
    a_try_finds_the_last_broadcast_of_a_stream, 3, 10;
    a_try_finds_the_broadcast_that_another_member_numbers, 3, 10;
    a_stream_that_begins_wakes_a_parked_member, 2, 10;
    the_end_of_a_stream_on_fences_misses_no_broadcast, 3, 10;
    a_silent_member_of_a_merge_misses_no_broadcast, 2, 10;
    a_lane_grows_beside_its_receiver, 2, 10;
    a_full_lane_returns_to_its_first_ring, 2, 10;
}

/// A group whose members have had the broadcast 1. Each inbox has one entry.
fn scene<const N: usize>(
    capacity: usize,
    stream: Option<bool>,
) -> (Engine, Broadcaster<u64>, [Receiver<u64>; N]) {
    let engine = engine(capacity, 1);
    let mut all = engine.group().broadcaster();
    let mut members = [(); N].map(|()| all.group().subscribe());
    stream.inspect(|&passes_fences| let_stream(&all, passes_fences));
    all.send(1).unwrap();
    members.iter_mut().for_each(|member| assert_eq!(take(member, 1), [1]));
    assert_eq!(is_streaming(&all), stream.is_some());
    (engine, all, members)
}

/// Returns what so many tries find. Each message has its own number as its value.
fn take(member: &mut Receiver<u64>, tries: usize) -> Vec<u64> {
    let found = (0..tries).filter_map(|_| member.try_recv().ok());
    found.inspect(|(seq, value)| assert_eq!(seq.get(), *value)).map(|it| it.1).collect()
}

/// Has a task of the member park, which ends the streams of its group.
fn park(member: &mut Receiver<u64>) -> bool {
    std::pin::pin!(member.recv_async()).poll(&mut Context::from_waker(Waker::noop())).is_pending()
}

/// The broadcast 3 has a bookmark, and the member has read up to there.
fn behind() -> (Engine, Broadcaster<u64>, Receiver<u64>) {
    let (engine, mut all, [mut member]) = scene(4, None);
    (2..=3).for_each(|value| _ = all.send_stamped(value).unwrap());
    assert_eq!(take(&mut member, 1), [2]);
    (engine, all, member)
}

fn a_member_returns_beside_the_next_run() {
    let (_engine, mut all, mut member) = behind();
    let sender = thread::spawn(move || (all.send_stamped(4).unwrap(), all));
    assert_eq!(take(&mut member, 1), [3]);
    let _all = sender.join().unwrap();
    assert_eq!(take(&mut member, 2), [4]);
}

fn a_bookmark_passes_no_run_of_another_group() {
    let (engine, mut all, mut member) = behind();
    let mut other = engine.group().broadcaster();
    other.group().join(&member.address()).unwrap();
    let sender =
        thread::spawn(move || (other.send_stamped(4).unwrap(), all.send(5).unwrap(), all, other));
    let mut received = take(&mut member, 2);
    let _kept = sender.join().unwrap();
    received.extend(take(&mut member, 3));
    assert_eq!(received, [3, 4, 5]);
}

/// The member handles 3, and keeps 4 in hand. No entry of its inbox has had that number.
fn a_progress_stays_before_a_bookmark() {
    must_reach(&["it has handled 3"]);
    let (_engine, mut all, mut member) = behind();
    all.send_stamped(4).unwrap();
    let progress = member.progress();
    let asker = thread::spawn(move || (progress.now(), progress));
    assert_eq!(take(&mut member, 2), [3, 4]);
    let (now, _progress) = asker.join().unwrap();
    assert!(now < Seq::new(4));
    if now == Seq::new(3) {
        reach("it has handled 3");
    }
}

fn the_last_reader_drops_an_ended_lane() {
    let (group, value) = (engine(1, 1).group(), Arc::new(()));
    let (mut member, mut all, _keeps_open) =
        (group.subscribe(), group.broadcaster(), group.broadcaster());
    all.send_stamped(value.clone()).unwrap();
    let ending = thread::spawn(move || drop(all));
    member.try_recv().unwrap();
    ending.join().unwrap();
    member.try_recv().unwrap_err();
    assert_eq!(Arc::strong_count(&value), 1);
}

fn a_call_goes_on_to_the_next_holder() {
    let (_engine, mut all, members) = scene::<2>(1, None);
    all.send(2).unwrap();
    let readers = members.map(|mut member| thread::spawn(move || (take(&mut member, 1), member)));
    drop(all.reserve().unwrap());
    let read = readers.map(|reader| reader.join().unwrap());
    assert!(read.iter().all(|(values, _)| *values == [2]));
}

fn a_try_finds_an_eager_broadcast_beside_the_pass_that_is_due() {
    let (engine, mut all, [mut member]) = scene(2, None);
    assert!(hold_shard_and_stop(&member.address(), || all.send(2).unwrap()));
    let reader = thread::spawn(move || (take(&mut member, 1), member));
    pass_each_shard(&engine);
    assert_eq!(reader.join().unwrap().0, [2]);
}

/// The pass can begin when the writer has made it due, and has yet to request it.
fn a_pass_that_is_due_finds_the_broadcast() {
    let (engine, mut all, [mut member]) = scene(2, None);
    let sender = thread::spawn(move || (all.send(2).unwrap(), take(&mut member, 1), all, member));
    pass_each_shard(&engine);
    assert_eq!(sender.join().unwrap().1, [2]);
}

fn a_pass_is_due_until_its_work_is_visible() {
    must_reach(&["at rest"]);
    let shared = Arc::new((DuePass::default(), AtomicBool::new(false), AtomicBool::new(false)));
    let pass = thread::spawn({
        let shared = shared.clone();
        move || {
            let (due, is_sent, is_handed_out) = &*shared;
            if due.begin() {
                // After a yield, loom does not show a thread the value that it has seen before.
                is_handed_out.store(false, Relaxed);
                is_handed_out.store(is_sent.load(Relaxed), Relaxed);
                due.finish();
            }
        }
    });
    let (due, is_sent, is_handed_out) = &*shared;
    is_sent.store(true, Relaxed);
    due.set();
    thread::yield_now();
    if !due.is_set() {
        reach("at rest");
        assert!(is_handed_out.load(Relaxed));
    }
    pass.join().unwrap();
}

fn a_try_finds_the_last_broadcast_of_a_stream() {
    let (_engine, mut all, [mut member]) = scene(2, Some(false));
    all.send(2).unwrap();
    let reader = thread::spawn(move || (take(&mut member, 1), member));
    let _ends_the_stream = all.group().subscribe();
    assert_eq!(reader.join().unwrap().0, [2]);
}

fn a_try_finds_the_broadcast_that_another_member_numbers() {
    let (_engine, mut all, [mut first, mut second]) = scene(2, Some(false));
    all.send(2).unwrap();
    let reader = thread::spawn(move || (take(&mut second, 1), second));
    assert_eq!(take(&mut first, 1), [2]);
    assert_eq!(reader.join().unwrap().0, [2]);
}

/// The first member does not read, so the lane begins to stream unless the second one is parked.
fn a_stream_that_begins_wakes_a_parked_member() {
    must_reach(&["it streams", "it is eager"]);
    let (_engine, mut all, [_stuck, mut member]) = scene(4, None);
    (2..=3).for_each(|value| all.send(value).unwrap());
    assert_eq!(take(&mut member, 2), [2, 3]);
    let reader =
        thread::spawn(move || ([member.recv().unwrap().1, member.recv().unwrap().1], member));
    all.send(4).unwrap();
    reach(if is_streaming(&all) { "it streams" } else { "it is eager" });
    all.send(5).unwrap();
    assert_eq!(reader.join().unwrap().0, [4, 5]);
}

fn the_end_of_a_stream_on_fences_misses_no_broadcast() {
    let (_engine, mut all, [mut member]) = scene(2, Some(true));
    let sender = hold_shard(&member.address(), || {
        assert!(park(&mut member));
        thread::spawn(move || (all.send(2).unwrap(), all))
    });
    let _all = sender.join().unwrap();
    assert_eq!(take(&mut member, 1), [2]);
}

fn a_silent_member_of_a_merge_misses_no_broadcast() {
    let (engine, mut all, [member]) = scene(2, None);
    let mut merge = Merge::new([member, engine.receiver()]).unwrap();
    merge.try_recv().unwrap_err();
    let reader = thread::spawn(move || (merge.caught_up_to(), merge.recv(), merge));
    all.send(2).unwrap();
    let (caught_up, received, _merge) = reader.join().unwrap();
    assert_eq!((caught_up, received), (Seq::new(1), Ok((Seq::new(2), 2))));
}

/// The first ring has two slots.
fn a_lane_grows_beside_its_receiver() {
    let (mut tx, mut rx) = engine(8, 1).channel();
    (1..=2).for_each(|value| tx.send(value).unwrap());
    let sender = thread::spawn(move || ((3..=4).for_each(|value| tx.send(value).unwrap()), tx));
    let mut received = take(&mut rx, 3);
    let _tx = sender.join().unwrap();
    received.extend(take(&mut rx, 3));
    assert_eq!(received, [1, 2, 3, 4]);
}

/// The lane has grown at 2, so 9 and 10 take the slots of 1 and 2, and 11 begins a further piece.
fn a_full_lane_returns_to_its_first_ring() {
    must_reach(&["full", "the further piece"]);
    let (mut tx, mut rx) = engine(8, 1).channel();
    tx.send_batch(1..=8).unwrap();
    let mut received = take(&mut rx, 1);
    let sender = thread::spawn(move || ((9..=11).find(|&value| tx.try_send(value).is_err()), tx));
    received.extend(take(&mut rx, 2));
    let (refused, _tx) = sender.join().unwrap();
    reach(if refused.is_some() { "full" } else { "the further piece" });
    received.extend(take(&mut rx, 8));
    assert!(refused != Some(9) && received.into_iter().eq(1..refused.unwrap_or(12)));
}
