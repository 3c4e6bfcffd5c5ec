//! A skipping member reads while it loses messages: to a broadcaster that needs their slots, or because they expire.
//!
//! Loom reports a slot that is written or freed while the member reads it as a race. A message has a value that is
//! one less than its number, so a slot that was used again shows, too.

use loom::thread;
use mainspring::{Broadcaster, Event, Group, Receiver, Skipped};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    a_skipping_member_never_reads_a_slot_that_is_written, 3, 30;
    a_skipping_member_that_reads_wakes_the_broadcaster, 2, 30;
    a_skipping_member_keeps_the_newest_half, 5, 100;
    a_skipping_member_counts_the_runs_of_a_compaction, 2, 500;
    a_skipping_member_loses_no_slot_that_another_holds, 3, 1000;
    a_broadcaster_wakes_to_skip_when_the_other_member_reads, 4, 1500;
    an_ended_lane_expires_beside_its_reader, 4, 200;
    a_member_that_has_left_reads_no_slot_that_is_written, 2, 500;
    a_lost_lane_is_released_beside_its_reader, 2, 400;
}

/// A skipping member, and a broadcaster that has sent the numbers below `sent`, each in a run of its own.
fn skipping(capacity: usize, inbox: usize, sent: u64) -> (Receiver<u64>, Broadcaster<u64>) {
    let group = engine(capacity, inbox).group();
    (group.subscribe_skipping(), broadcaster(&group, 0..sent))
}

/// A broadcaster that has sent these values, each in a run of its own.
fn broadcaster(group: &Group<u64>, values: std::ops::Range<u64>) -> Broadcaster<u64> {
    let mut all = group.broadcaster();
    values.for_each(|value| _ = all.send_stamped(value).unwrap());
    all
}

type Reader = thread::JoinHandle<(Vec<Event<u64>>, Receiver<u64>)>;

/// Has a thread try to receive an event, `looks` times.
fn read_beside(mut member: Receiver<u64>, looks: usize) -> Reader {
    thread::spawn(move || {
        ((0..looks).filter_map(|_| member.try_recv_event().ok()).collect(), member)
    })
}

/// Receives the rest. Checks that each number comes as a message, or is counted by a gap at its place.
///
/// Returns the values that the member has lost.
fn finish((mut events, mut member): (Vec<Event<u64>>, Receiver<u64>), sent: u64) -> Vec<u64> {
    let (mut next, mut lost) = (0, Vec::new());
    events.extend(std::iter::from_fn(|| member.try_recv_event().ok()));
    for event in &events {
        match event {
            Event::Message(seq, value) => {
                assert_eq!((seq.get(), *value), (next + 1, next), "{events:?}");
                next += 1;
            }
            Event::Notice(seq, gap) => {
                assert_eq!(seq.get(), next + 1, "a gap has the number of its first message");
                let end = next + gap.get::<Skipped>().unwrap().count;
                lost.extend(next..end);
                next = end;
            }
            Event::Clock(seq) => assert!(seq.get() <= next || next == sent, "{events:?}"),
            _ => unreachable!("there is no other event"),
        }
    }
    assert_eq!((next, member.missed()), (sent, lost.len() as u64));
    lost
}

fn a_skipping_member_never_reads_a_slot_that_is_written() {
    must_reach(&["it read", "it skipped"]);
    let (member, mut all) = skipping(1, 2, 1);
    let reader = read_beside(member, 1);
    let is_sent = all.try_send(1).is_ok();
    let lost = finish(reader.join().unwrap(), 1 + u64::from(is_sent));
    reach(if lost.is_empty() { "it read" } else { "it skipped" });
}

/// The broadcaster waits only while the member is within the message.
fn a_skipping_member_that_reads_wakes_the_broadcaster() {
    let (mut member, mut all) = skipping(1, 2, 1);
    let sender = thread::spawn(move || (all.send(1).unwrap(), all));
    let early = Vec::from_iter(member.try_recv_event().ok());
    let _all = sender.join().unwrap();
    finish((early, member), 2);
}

/// The broadcaster takes the older half, or nothing.
fn a_skipping_member_keeps_the_newest_half() {
    must_reach(&["it read", "it lost the older half", "full"]);
    let (member, mut all) = skipping(4, 2, 4);
    let reader = read_beside(member, 3);
    let is_sent = all.try_send(4).is_ok();
    let lost = finish(reader.join().unwrap(), 4 + u64::from(is_sent));
    reach(match (is_sent, &lost[..]) {
        (true, []) => "it read",
        (true, [0, 1]) => "it lost the older half",
        (false, []) => "full",
        other => panic!("{other:?}"),
    });
}

/// The member has a bookmark, and the backlog begins with lost runs.
fn a_skipping_member_counts_the_runs_of_a_compaction() {
    must_reach(&["it read", "it skipped"]);
    let (member, mut all) = skipping(2, 1, 5);
    let reader = read_beside(member, 2);
    all.send_stamped(5).unwrap();
    let lost = finish(reader.join().unwrap(), 6);
    assert!(lost == [0, 1, 2] || lost == [0, 1, 2, 3], "{lost:?}");
    reach(if lost.contains(&3) { "it skipped" } else { "it read" });
}

/// The other member frees one slot of the older half, or none. The skipping one loses no more than that.
fn a_skipping_member_loses_no_slot_that_another_holds() {
    must_reach(&["full", "it read", "it skipped"]);
    let group = engine(4, 4).group();
    let (member, other) = (group.subscribe_skipping(), group.subscribe());
    let mut all = broadcaster(&group, 0..4);
    let reader = read_beside(member, 1);
    let other = read_beside(other, 1);
    let is_sent = all.try_send(4).is_ok();
    let sent = 4 + u64::from(is_sent);
    assert_eq!(finish(other.join().unwrap(), sent), []);
    let lost = finish(reader.join().unwrap(), sent);
    reach(match (is_sent, &lost[..]) {
        (false, []) => "full",
        (true, []) => "it read",
        (true, [0]) => "it skipped",
        other => panic!("{other:?}"),
    });
}

/// The skipping member never reads. The broadcaster waits for the other one only.
fn a_broadcaster_wakes_to_skip_when_the_other_member_reads() {
    must_reach(&["one slot", "the older half"]);
    let group = engine(4, 4).group();
    let (member, other) = (group.subscribe_skipping(), group.subscribe());
    let mut all = broadcaster(&group, 0..4);
    let other = read_beside(other, 2);
    all.send(4).unwrap();
    assert_eq!(finish(other.join().unwrap(), 5), []);
    reach(match finish((Vec::new(), member), 5)[..] {
        [0] => "one slot",
        [0, 1] => "the older half",
        ref lost => panic!("{lost:?}"),
    });
}

/// The end of a second lane makes the messages of the first too many.
fn an_ended_lane_expires_beside_its_reader() {
    must_reach(&["it read", "it lost one", "it lost both"]);
    let group = engine(2, 1).group();
    let member = group.subscribe_skipping();
    let (first, second) = (broadcaster(&group, 0..2), broadcaster(&group, 2..4));
    drop(first);
    let reader = read_beside(member, 2);
    drop(second);
    reach(match finish(reader.join().unwrap(), 4)[..] {
        [] => "it read",
        [0] | [1] => "it lost one",
        [0, 1] => "it lost both",
        ref lost => panic!("{lost:?}"),
    });
}

/// The member leaves two lanes, so the older one's message expires. Its broadcaster uses the slot again.
fn a_member_that_has_left_reads_no_slot_that_is_written() {
    must_reach(&["it read", "it skipped", "the slot was used again"]);
    let group = engine(1, 1).group();
    let member = group.subscribe_skipping();
    let (mut first, _second) = (broadcaster(&group, 0..1), broadcaster(&group, 1..2));
    let address = member.address();
    let reader = read_beside(member, 1);
    assert!(group.leave(&address));
    if first.try_send(2).is_ok() {
        reach("the slot was used again");
    }
    reach(match finish(reader.join().unwrap(), 2)[..] {
        [] => "it read",
        [0] => "it skipped",
        ref lost => panic!("{lost:?}"),
    });
}

/// The second lane has its run behind a bookmark. It expires, and the next lane can get its id.
fn a_lost_lane_is_released_beside_its_reader() {
    must_reach(&["it read", "it skipped"]);
    let group = engine(1, 1).group();
    let member = group.subscribe_skipping();
    let _live = broadcaster(&group, 0..1);
    drop(broadcaster(&group, 1..2));
    let third = broadcaster(&group, 2..3);
    let reader = read_beside(member, 2);
    drop(third);
    let _fourth = broadcaster(&group, 3..4);
    reach(match finish(reader.join().unwrap(), 4)[..] {
        [] => "it read",
        [1] => "it skipped",
        ref lost => panic!("{lost:?}"),
    });
}
