//! Frames, skipping members, and ends that spin.
//!
//! Loom sees the bytes of a block as one cell. It reports a race if an arena writes or frees them while a frame may
//! still be read.

use loom::thread;
use mainspring::{Arena, Broadcaster, Event, Receiver, RecvError, Skipped};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    an_arena_writes_again_only_after_the_last_clone, 3, 10;
    the_last_frame_or_the_arena_frees_the_memory, 3, 4;
    a_skipping_member_never_reads_a_slot_that_is_written, 3, 30;
    a_skipping_member_that_reads_wakes_the_broadcaster, 2, 30;
    a_skipping_member_with_a_full_inbox_counts_each_message, 4, 30;
    spinning_ends_pass_each_message, 2, 10;
}

fn an_arena_writes_again_only_after_the_last_clone() {
    must_reach(&["full", "written again"]);
    let mut arena = Arena::with_capacity(64);
    let frame = arena.copy(&[1; 64]);
    let readers =
        [frame.clone(), frame].map(|frame| thread::spawn(move || assert_eq!(frame[0], 1)));
    reach(if arena.try_copy(&[2; 64]).is_ok() { "written again" } else { "full" });
    readers.into_iter().for_each(|reader| reader.join().unwrap());
    assert!(arena.try_claim(64).is_ok());
}

/// The frames are dropped before or after the arena has counted them.
fn the_last_frame_or_the_arena_frees_the_memory() {
    let mut arena = Arena::with_capacity(64);
    let frames = [arena.copy(&[1]), arena.copy(&[1])];
    let readers = frames.map(|frame| thread::spawn(move || assert_eq!(frame.clone()[0], 1)));
    drop(arena);
    readers.into_iter().for_each(|reader| reader.join().unwrap());
}

/// A skipping member, and a broadcaster that has sent the numbers below `sent`, each in a run of its own.
fn skipping(capacity: usize, inbox: usize, sent: u64) -> (Receiver<u64>, Broadcaster<u64>) {
    let group = engine(capacity, inbox).group();
    let (member, mut all) = (group.subscribe_skipping(), group.broadcaster());
    (0..sent).for_each(|value| _ = all.send_stamped(value).unwrap());
    (member, all)
}

/// Receives the rest. Checks that each number comes as a message, or is counted by a gap at its place.
fn finish(mut member: Receiver<u64>, early: Option<Event<u64>>, sent: u64) {
    let mut next = 0;
    for event in early.into_iter().chain(std::iter::from_fn(|| member.try_recv_event().ok())) {
        match event {
            Event::Message(seq, value) => {
                assert_eq!((seq.get(), value), (next + 1, next));
                next += 1;
            }
            Event::Notice(_, gap) => next += gap.get::<Skipped>().unwrap().count,
            Event::Clock(seq) => assert!(seq.get() <= next),
            _ => unreachable!("there is no other event"),
        }
    }
    assert_eq!(next, sent);
}

fn a_skipping_member_never_reads_a_slot_that_is_written() {
    must_reach(&["it read", "it skipped"]);
    let (mut member, mut all) = skipping(1, 2, 1);
    let reader = thread::spawn(move || (member.try_recv_event().ok(), member));
    let is_sent = all.try_send(1).is_ok();
    let (early, member) = reader.join().unwrap();
    reach(if matches!(early, Some(Event::Message(_, 0))) { "it read" } else { "it skipped" });
    finish(member, early, 1 + u64::from(is_sent));
}

/// The broadcaster waits only while the member is within the message.
fn a_skipping_member_that_reads_wakes_the_broadcaster() {
    let (mut member, mut all) = skipping(1, 2, 1);
    let sender = thread::spawn(move || (all.send(1).unwrap(), all));
    let early = member.try_recv_event().ok();
    let _all = sender.join().unwrap();
    finish(member, early, 2);
}

/// The ring has two runs, and so has the overflow queue. The next run makes the older ones lost.
fn a_skipping_member_with_a_full_inbox_counts_each_message() {
    must_reach(&["it read", "it skipped"]);
    let (mut member, mut all) = skipping(8, 2, 4);
    let reader = thread::spawn(move || (member.try_recv_event().ok(), member));
    all.send_stamped(4).unwrap();
    let (early, member) = reader.join().unwrap();
    reach(if matches!(early, Some(Event::Message(_, 0))) { "it read" } else { "it skipped" });
    finish(member, early, 5);
}

/// Only the receiver waits: loom cannot explore two threads that spin for each other.
fn spinning_ends_pass_each_message() {
    let (mut tx, mut rx) = engine(2, 2).options().spin().channel().unwrap();
    let sender = thread::spawn(move || (0..2).try_for_each(|value| tx.send(value)).unwrap());
    assert_eq!([(); 3].map(|()| rx.recv().map(|it| it.1)), [Ok(0), Ok(1), Err(RecvError::Closed)]);
    sender.join().unwrap();
}
