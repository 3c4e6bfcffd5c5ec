//! A parked wait learns of each change of what it waits for, and its waker runs while no lock is held.

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Group, Idle, Merge, Receiver, TryRecvError, parts};
use smol::stream::Stream;

use crate::support::executors::{Hooked, counter, poll_once, poll_until_asleep};
use crate::support::{TILL_ASLEEP, by_hand_with, repeats, to_the_end};

fn poll_next<S: Stream + Unpin>(stream: &mut S, waker: &Waker) -> Poll<Option<S::Item>> {
    Pin::new(stream).poll_next(&mut Context::from_waker(waker))
}

fn park(stream: &mut (impl Stream + Unpin), waker: &Waker) {
    (0..TILL_ASLEEP).for_each(|_| assert!(poll_next(stream, waker).is_pending()));
}

/// Goal: a parked merge is woken for an input that was added since, on either side.
#[test]
fn a_parked_merge_wakes_for_a_new_input() {
    for is_new_first in [false, true] {
        let engine = Engine::new();
        let ((_quiet, first), (mut tx, new)) = (engine.channel(), engine.channel());
        let (waker, woken) = counter();
        let mut all = Merge::from(first);
        park(&mut all, &waker);

        let before = woken.count();
        all = if is_new_first { new.merge(all) } else { all.merge(new) }.unwrap();
        assert!(woken.count() > before, "the task has to poll again");
        park(&mut all, &waker);

        let before = woken.count();
        tx.send(7).unwrap();
        assert!(woken.count() > before);
        assert_eq!(poll_next(&mut all, &waker), Poll::Ready(Some((1.into(), 7))));
    }
}

/// Goal: a parked stream that is put behind a dead stage ends.
#[test]
fn a_parked_stream_wakes_for_a_new_dependency() {
    let engine = Engine::new();
    let ((_to_journal, mut journal), (_to_desk, mut desk)) =
        (engine.channel::<u8>(), engine.channel::<u8>());
    let stage = journal.stage();
    drop(journal);
    let (waker, woken) = counter();
    park(&mut desk, &waker);

    let before = woken.count();
    desk.behind(&[stage]).unwrap();
    assert!(woken.count() > before);
    assert_eq!(poll_next(&mut desk, &waker), Poll::Ready(None));
}

/// Goal: an idle receiver stays at the clock beside an allotment that is for no receiver. Method: it has left a group,
/// and a sweep reserves numbers for the group's broadcasts. It has read the end of its membership, or not.
#[test]
fn an_allotment_for_no_receiver_blocks_none() {
    let engine = Engine::new();
    let ((_to_audit, mut audit), (mut to_desk, mut desk)) = (engine.channel(), engine.channel());
    let progress = audit.progress();
    desk.behind(std::slice::from_ref(&progress)).unwrap();
    let quotes = engine.group::<u32>();
    let mut feed = quotes.broadcaster();
    quotes.join(&audit.address()).unwrap();
    quotes.leave(&audit.address());
    parts::let_stream(&feed, false);
    feed.send_stamped(0).unwrap();

    for has_read_the_end in [false, true] {
        if has_read_the_end {
            assert_eq!(audit.try_recv(), Err(TryRecvError::Empty));
        }
        let (passes, clock) = (parts::shard_passes(&audit.address()), engine.clock().now());
        feed.send(1).unwrap();
        parts::sweep(&engine);
        assert!(engine.clock().now() > clock);
        assert_eq!(parts::shard_passes(&audit.address()), passes, "the number is only reserved");

        let seq = to_desk.send_stamped(7).unwrap();
        assert_eq!(progress.now(), seq);
        assert_eq!(desk.try_recv(), Ok((seq, 7)));
    }
}

/// Goal: each change of a group's members wakes a waiting outbox outside of the group's lock.
#[test]
fn the_waker_of_an_outbox_may_use_the_group() {
    type Change = fn(&Group<u32>, [&Receiver<u32>; 2]);
    let changes: [Change; 4] = [
        |group, _| drop(group.subscribe()),
        |group, [_, other]| group.join(&other.address()).unwrap(),
        |group, [member, _]| assert!(group.leave(&member.address())),
        |group, [member, _]| assert!(group.remove(&member.address())),
    ];
    to_the_end(move || {
        for change in changes {
            let engine = Engine::builder().capacity(1).build().unwrap();
            let (workers, mut out) = (engine.group(), engine.outbox());
            let (member, other) = (workers.subscribe(), engine.receiver());
            let to = out.add_group(&workers).unwrap();
            out.send_next(to, 1).unwrap();

            let group = workers.clone();
            let hooked = Hooked::new(move || _ = group.len());
            let mut sending = Box::pin(out.send_next_async(to, 2));
            poll_until_asleep(&mut sending, &Waker::from(hooked.clone()));
            let before = hooked.count();
            change(&workers, [&member, &other]);
            assert!(hooked.count() > before);
        }
    });
}

/// Goal: a broadcaster with a full lane wakes if a pass has handed its messages to a member that is being dropped.
/// Method: the drop wakes the broadcaster, whose waker parks it again, and then runs that pass.
#[test]
fn a_broadcaster_wakes_when_its_only_member_goes_before_the_pass() {
    let engine = by_hand_with(1, 4);
    let quotes = engine.group();
    let (member, mut feed) = (quotes.subscribe(), quotes.broadcaster());
    engine.pass();
    feed.send(1).unwrap();

    let (mut sending, (waker, woken)) = (feed.send_async(2), counter());
    poll_until_asleep(&mut sending, &waker);
    drop(member);
    poll_until_asleep(&mut sending, &waker);

    let before = woken.count();
    engine.pass();
    assert_eq!(woken.count(), before + 1);
    assert_eq!(poll_once(&mut sending, Waker::noop()), Poll::Ready(Ok(())));
}

/// Goal: a `try_` call finds a message in the overflow queue, when the end of another lane has filled the ring.
#[test]
fn a_try_finds_the_message_behind_the_end_of_a_lane() {
    let engine = Engine::builder().drive(Drive::thread(Idle::Park)).inbox(1).build().unwrap();
    for round in 0..repeats(2000) {
        let (mut leaves, mut rx) = engine.channel();
        let mut stays = leaves.new_lane();
        leaves.send(1).unwrap();
        rx.recv().unwrap();
        drop(leaves);
        stays.send(2).unwrap();
        let found = if round % 2 == 0 { rx.try_recv() } else { Merge::from(rx).try_recv() };
        assert_eq!(found.map(|(_, n)| n), Ok(2));
    }
}

/// Each wake-up without a free slot would be followed by a park, which asks all members for fences.
#[test]
fn only_the_slowest_member_wakes_a_broadcaster() {
    let reads: [fn(&mut Receiver<u64>); 3] = [
        |member| _ = member.recv().unwrap(),
        |member| drop(member.recv_ref().unwrap()),
        |member| _ = member.handle_batch(2, |_, _| {}).unwrap(),
    ];
    for read in reads {
        let group = Engine::builder().capacity(8).build().unwrap().group();
        let (mut fast, mut slow) = (group.subscribe(), group.subscribe());
        let mut all = group.broadcaster();
        all.send_batch(0..8).unwrap();
        read(&mut fast);

        let ((waker, wakes), mut sending) = (counter(), pin!(all.send_async(8)));
        poll_until_asleep(&mut sending, &waker);
        let before = wakes.count();
        read(&mut fast);
        assert_eq!(wakes.count(), before);
        read(&mut slow);
        assert_eq!(wakes.count(), before + 1);
        assert!(poll_once(&mut sending, &waker).is_ready());
    }
}
