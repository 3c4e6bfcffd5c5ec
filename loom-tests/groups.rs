//! Broadcasts: several members that read one slot, and that come and go while the broadcaster looks for a free one.
//!
//! The values are boxed. Loom reports a value that is dropped while a member reads it, or read after it was dropped, as
//! a race on its slot, and a value that is never dropped as a leak.

use loom::sync::Arc;
use loom::thread;
use mainspring::{Broadcaster, Engine, Group, Receiver, RecvError, TrySendError, parts};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    slots_are_free_behind_the_slowest, 4, 30;
    new_member_against_the_slowest_cursor, 2, 500;
    member_removed_while_it_reads, 3, 300;
    member_removed_while_the_broadcaster_is_parked, 2, 100;
    member_dropped_while_the_broadcaster_is_parked, 2, 100;
    member_that_reads_wakes_the_broadcaster, 2, 50;
    assigned_for_all_members_or_for_none, 2, 500;
    new_member_that_is_parked, 2, 100;
    member_removed_by_a_third_thread, 2, 100;
    member_removed_within_a_message, 1, 10;
    member_that_reads_and_leaves, 3, 50;
    blocked_broadcaster_wakes_for_a_new_member, 2, 100;
    member_that_reads_on, 3, 20;
    first_member, 2, 100;
    first_member_keeps_its_slot, 3, 1000;
}

type Value = Arc<u64>;

fn group_of(engine: &Engine, members: usize) -> (Group<Value>, Vec<Receiver<Value>>) {
    let group = engine.group();
    let members = (0..members).map(|_| group.subscribe()).collect();
    engine.run_until_idle();
    (group, members)
}

/// What can be received without waiting, in `looks` attempts.
fn take(member: &mut Receiver<Value>, looks: usize) -> Vec<u64> {
    (0..looks).filter_map(|_| member.try_recv_ref().ok().map(|value| **value)).collect()
}

/// A member of a group whose broadcaster has filled its lane of `capacity` slots; all of it is numbered.
fn begun(capacity: usize) -> (Group<Value>, Receiver<Value>, Broadcaster<Value>) {
    let engine = engine(capacity, 4);
    let (group, mut members) = group_of(&engine, 1);
    let mut all = group.broadcaster();
    for value in 1..=capacity as u64 {
        all.send(Arc::new(value)).unwrap();
    }
    engine.run_until_idle();
    (group, members.remove(0), all)
}

/// A lane of one slot: the broadcaster writes the second value when both members have released the first.
fn slots_are_free_behind_the_slowest() {
    must_reach(&["a slot was used again"]);
    let engine = engine(1, 2);
    let (group, mut members) = group_of(&engine, 2);
    let mut all = group.broadcaster();
    all.send(Arc::new(1)).unwrap();
    engine.run_until_idle();
    let mut second = members.pop().unwrap();
    let mut first = members.pop().unwrap();
    let reader = thread::spawn(move || {
        take(&mut first, 1);
        first
    });
    take(&mut second, 1);
    if all.try_send(Arc::new(2)).is_ok() {
        reach("a slot was used again");
    }
    let mut first = reader.join().unwrap();
    drop(all);
    let mut received = take(&mut first, 3);
    received.extend(take(&mut second, 3));
    assert!(received.iter().all(|&value| value == 2));
}

/// A member joins while the broadcaster reads the heads: it either holds the slot, or begins behind it.
fn new_member_against_the_slowest_cursor() {
    must_reach(&["the newcomer read", "the newcomer came too late"]);
    let engine = engine(1, 4);
    let (group, mut members) = group_of(&engine, 1);
    let mut all = group.broadcaster();
    engine.run_until_idle();
    let joining = thread::spawn({
        let group = group.clone();
        move || {
            let mut newcomer = group.subscribe();
            let received = take(&mut newcomer, 2);
            (newcomer, received)
        }
    });
    let mut received = Vec::new();
    let mut sent = Vec::new();
    for value in [1, 2] {
        if all.try_send(Arc::new(value)).is_ok() {
            sent.push(value);
        }
        received.extend(take(&mut members[0], 1));
    }
    let (mut newcomer, mut of_newcomer) = joining.join().unwrap();
    drop(all);
    received.extend(take(&mut members[0], 3));
    of_newcomer.extend(take(&mut newcomer, 3));
    assert_eq!(received, sent);
    // The new member has the end of the sent messages, without a gap.
    assert!(sent.ends_with(&of_newcomer), "{of_newcomer:?} of {sent:?}");
    reach(if of_newcomer.is_empty() { "the newcomer came too late" } else { "the newcomer read" });
}

/// Removed while it reads: either it reads the value, or it never touches the slot, which is then used again.
fn member_removed_while_it_reads() {
    must_reach(&["it read", "it missed"]);
    let (group, mut member, mut all) = begun(1);
    let address = member.address();
    let reader = thread::spawn(move || {
        let received = take(&mut member, 1);
        (member, received)
    });
    assert!(group.remove(&address));
    let sent = all.try_send(Arc::new(2));
    let (mut member, received) = reader.join().unwrap();
    assert!(received == [1] || received.is_empty());
    reach(if received.is_empty() { "it missed" } else { "it read" });
    if let Err(TrySendError::Full(value)) = sent {
        // It was being read.
        all.try_send(value).unwrap();
    }
    drop(all);
    assert_eq!(member.recv().map(|_| ()), Err(RecvError::Closed));
    assert_eq!(member.missed() as usize + received.len(), 1);
}

fn full(engine: &Engine, group: &Group<Value>) -> thread::JoinHandle<()> {
    let mut all = group.broadcaster();
    all.send(Arc::new(1)).unwrap();
    engine.run_until_idle();
    thread::spawn(move || {
        // No slot is free, until a member is removed.
        all.send(Arc::new(2)).unwrap();
    })
}

fn member_removed_while_the_broadcaster_is_parked() {
    let engine = engine(1, 4);
    let (group, members) = group_of(&engine, 1);
    let author = full(&engine, &group);
    assert!(group.remove(&members[0].address()));
    author.join().unwrap();
}

fn member_dropped_while_the_broadcaster_is_parked() {
    let engine = engine(1, 4);
    let (group, members) = group_of(&engine, 1);
    let author = full(&engine, &group);
    drop(members);
    author.join().unwrap();
}

fn member_that_reads_wakes_the_broadcaster() {
    let engine = engine(1, 4);
    let (group, mut members) = group_of(&engine, 1);
    let author = full(&engine, &group);
    assert_eq!(*members[0].recv().unwrap().1, 1);
    author.join().unwrap();
    assert_eq!(*members[0].recv().unwrap().1, 2);
}

/// One member's ring is full, and the other's is not. When one has the broadcast, the other has it with that number.
fn assigned_for_all_members_or_for_none() {
    must_reach(&["before the broadcast", "after it"]);
    let engine = engine(4, 1);
    let (group, mut members) = group_of(&engine, 2);
    let mut all = group.broadcaster();
    all.send_stamped(Arc::new(1)).unwrap();
    let (mut behind, mut ahead) = (members.remove(1), members.remove(0));
    assert_eq!(take(&mut ahead, 1), [1]);
    let sender = thread::spawn(move || (all.send_stamped(Arc::new(2)).unwrap(), all));
    let early = ahead.try_recv().ok();
    assert_eq!(take(&mut behind, 1), [1]);
    let second = if early.is_some() {
        reach("after it");
        behind.try_recv().unwrap()
    } else {
        reach("before the broadcast");
        behind.recv().unwrap()
    };
    let first = early.unwrap_or_else(|| ahead.try_recv().unwrap());
    let (seq, _all) = sender.join().unwrap();
    assert_eq!([(first.0, *first.1), (second.0, *second.1)], [(seq, 2); 2]);
}

/// A parked receiver becomes a member: a later broadcast finds its flag, or the pass that adds the member finds the
/// broadcast.
fn new_member_that_is_parked() {
    let engine = engine(2, 4);
    let (group, mut members) = group_of(&engine, 1);
    let mut all = group.broadcaster();
    parts::let_stream(&all, false);
    all.send(Arc::new(1)).unwrap();
    engine.run_until_idle();
    // The lane is active now, and no flag is set.
    take(&mut members[0], 1);
    let mut sleeper = engine.receiver::<Value>();
    let address = sleeper.address();
    let requests = parts::pass_requests(&engine);
    let sleeper = thread::spawn(move || assert_eq!(*sleeper.recv().unwrap().1, 2));
    while parts::pass_requests(&engine) == requests {
        thread::yield_now();
    }
    // The member makes no pass any more, until it is woken.
    let joining = thread::spawn(move || {
        group.join(&address).unwrap();
        all.send(Arc::new(2)).unwrap();
        (group, all)
    });
    parts::pass_each_shard(&engine);
    let _kept = joining.join().unwrap();
    sleeper.join().unwrap();
}

/// The same with three threads: the broadcaster, the member, and one that removes it.
fn member_removed_by_a_third_thread() {
    must_reach(&["a slot was used again"]);
    let (group, mut member, mut all) = begun(1);
    let address = member.address();
    let reader = thread::spawn(move || {
        take(&mut member, 1);
        member
    });
    let remover = thread::spawn(move || assert!(group.remove(&address)));
    if all.try_send(Arc::new(2)).is_ok() {
        reach("a slot was used again");
    }
    remover.join().unwrap();
    reader.join().unwrap();
}

/// The broadcaster comes last, and learns only from the removing thread that the member is within a message.
fn member_removed_within_a_message() {
    must_reach(&["it was lent"]);
    let (group, mut member, mut all) = begun(1);
    let address = member.address();
    let reader =
        thread::spawn(move || (member.try_recv_ref().map(std::mem::forget).is_ok(), member));
    let remover = thread::spawn(move || (group.remove(&address), group));
    let sender = thread::spawn(move || (all.try_send(Arc::new(2)).is_ok(), all));
    let (is_sent, _all) = sender.join().unwrap();
    let (is_lent, _member) = reader.join().unwrap();
    assert!(remover.join().unwrap().0);
    if is_lent {
        reach("it was lent");
        assert!(!is_sent, "the slot of a lent message was written");
    }
}

/// A member reads, and is dropped: its slot is used again when it has read.
fn member_that_reads_and_leaves() {
    must_reach(&["a slot was used again"]);
    let (_group, mut member, mut all) = begun(1);
    let reader = thread::spawn(move || {
        // Forgotten: only the member's end releases the slot.
        if let Ok(value) = member.try_recv_ref() {
            assert_eq!(**value, 1);
            std::mem::forget(value);
        }
    });
    for value in [2, 3] {
        if all.try_send(Arc::new(value)).is_ok() {
            reach("a slot was used again");
        }
    }
    reader.join().unwrap();
}

/// A group without members gets one, while its broadcaster sends.
fn first_member() {
    must_reach(&["it came too late", "it read"]);
    let engine = engine(1, 4);
    let (group, _) = group_of(&engine, 0);
    let mut all = group.broadcaster();
    engine.run_until_idle();
    all.send(Arc::new(1)).unwrap();
    let joining = thread::spawn(move || {
        let mut member = group.subscribe();
        let received = take(&mut member, 1);
        (member, received)
    });
    let sent: Vec<_> =
        [2, 3].into_iter().filter(|&value| all.try_send(Arc::new(value)).is_ok()).collect();
    let (mut member, mut received) = joining.join().unwrap();
    drop(all);
    received.extend(take(&mut member, 2));
    assert!(sent.ends_with(&received), "{received:?} of {sent:?}");
    reach(if received.is_empty() { "it came too late" } else { "it read" });
}

/// The broadcaster learns of the first member only by the number that the member's pass has given to its message.
fn first_member_keeps_its_slot() {
    must_reach(&["it came too late", "it read"]);
    let engine = engine(1, 4);
    let (group, _) = group_of(&engine, 0);
    let mut all = group.broadcaster();
    all.send_stamped(Arc::new(0)).unwrap();
    let sender = thread::spawn(move || {
        let sent = [1, 2].into_iter().filter(|&value| all.try_send(Arc::new(value)).is_ok());
        (sent.collect::<Vec<_>>(), all)
    });
    let mut member = group.subscribe();
    let mut received = take(&mut member, 1);
    let (sent, _all) = sender.join().unwrap();
    received.extend(take(&mut member, 2));
    assert!(sent.ends_with(&received), "{received:?} of {sent:?}");
    reach(if received.is_empty() { "it came too late" } else { "it read" });
}

/// The only member has no free slot; another joins, which has one.
fn blocked_broadcaster_wakes_for_a_new_member() {
    let engine = engine(1, 4);
    let (group, _members) = group_of(&engine, 1);
    let mut out = engine.outbox();
    let to = out.add_group(&group).unwrap();
    out.send_next(to, Arc::new(1)).unwrap();
    engine.run_until_idle();
    let author = thread::spawn(move || out.send_next(to, Arc::new(2)).unwrap());
    let _newcomer = group.subscribe();
    author.join().unwrap();
}

/// A member reads the second message: the slot of the first, which it has read before, is used again.
fn member_that_reads_on() {
    must_reach(&["a slot was used again"]);
    let (_group, mut member, mut all) = begun(2);
    let reader = thread::spawn(move || {
        take(&mut member, 2);
        member
    });
    if all.try_send(Arc::new(3)).is_ok() {
        reach("a slot was used again");
    }
    reader.join().unwrap();
}
