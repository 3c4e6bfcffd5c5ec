//! A slow subscriber is skipped or removed, and a late one begins after its number.

use std::thread;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{self, Ended, Gap, Node, ReachedError, Slow, Topic, Undeliverable};
use mainspring::{Engine, Event, Receiver, Seq};

use super::{QUICK_KEY, STUCK_KEY, far_and_near, next, until};
use crate::support::{
    LONG, Nodes, behind_relay, connect, done, messages_of, pair, read_to_end, start,
};

/// So many ticks are far more than a subscriber may hold.
const TICKS: u32 = 3000;

fn tick(number: u32) -> Bytes {
    number.to_le_bytes().repeat(512).into()
}

fn ticks(node: &Node, slow: Slow) -> Topic<Bytes> {
    node.topic_options().slow(slow).capacity(64).open("ticks").unwrap()
}

/// The next message, or the gap in its place.
#[track_caller]
fn next_or_gap<T: Send + 'static>(receiver: &mut Receiver<T>) -> Result<T, Gap> {
    loop {
        match receiver.recv_event_timeout(LONG).expect("an event comes") {
            Event::Message(_, message) => return Ok(message),
            Event::Notice(_, notice) => return Err(notice.get::<Gap>().unwrap().clone()),
            _ => {}
        }
    }
}

#[test]
fn a_skipped_subscriber_blocks_nothing_and_is_told_what_it_lacks() {
    far_and_near(|here, there| {
        let topic = ticks(here, Slow::Skip);
        let mut undelivered = topic.undelivered();
        let mut stopped = ticks(there, Slow::Skip).subscribe().unwrap();
        let mut publisher = topic.publisher();
        for number in 0..TICKS {
            publisher.send_timeout(tick(number), LONG).unwrap();
        }

        let (mut expected, mut missing) = (0, Vec::new());
        while expected < TICKS {
            match next_or_gap(&mut stopped) {
                Ok(message) => {
                    assert_eq!(message, tick(expected));
                    expected += 1;
                }
                Err(Gap { count, reason, node, .. }) => {
                    assert_eq!((reason, &node), (Undeliverable::Skipped, here.id()));
                    let end = expected + count.unwrap() as u32;
                    missing.extend((expected..end).map(tick));
                    expected = end;
                }
            }
        }
        assert!(missing.len() > 1000);
        assert_eq!(stopped.missed(), missing.len() as u64);
        assert_eq!(messages_of(&mut undelivered), missing);

        publisher.send(tick(TICKS)).unwrap();
        assert_eq!(next_or_gap(&mut stopped), Ok(tick(TICKS)));
    });
}

#[test]
fn a_subscriber_within_the_patience_loses_nothing() {
    far_and_near(|here, there| {
        let options = here.topic_options().slow(Slow::Remove).patience(Duration::MAX).capacity(64);
        let mut publisher = options.open("ticks").unwrap().publisher();
        let mut reader = ticks(there, Slow::Remove).subscribe().unwrap();
        thread::spawn(move || (0..TICKS).for_each(|number| publisher.send(tick(number)).unwrap()));
        assert!((0..TICKS).all(|number| next_or_gap(&mut reader) == Ok(tick(number))));
    });
}

#[test]
fn a_removed_subscriber_blocks_nothing_and_closes_after_a_gap() {
    far_and_near(|here, there| {
        let topic = ticks(here, Slow::Remove);
        let mut undelivered = topic.undelivered();
        let mut stopped = ticks(there, Slow::Remove).subscribe().unwrap();
        done(topic.wait_for_subscribers(1)).unwrap();
        let mut feed = topic.broadcaster();
        for number in 0..TICKS {
            feed.send_timeout(tick(number), LONG).unwrap();
        }

        assert_eq!(next(&mut undelivered).reason, Undeliverable::Ended(Ended::Removed));
        let read = read_to_end(&mut stopped);
        assert!(read.iter().zip(0..).all(|(message, number)| *message == tick(number)));
        assert!(stopped.missed() > 0 && topic.subscribers().is_empty());
    });
}

#[test]
fn a_full_pool_skips_only_the_jobs_of_its_stuck_worker() {
    far_and_near(|here, there| {
        let topic = ticks(here, Slow::Skip);
        let mut undelivered = topic.undelivered();
        let worker =
            |id| ticks(there, Slow::Skip).subscribe_options().pool("a").id(id).open().unwrap();
        let (_stuck, mut quick) = (worker("stuck"), worker("quick"));
        done(topic.wait_for_subscribers(2)).unwrap();

        let mut publisher = topic.publisher();
        (0..TICKS).for_each(|number| publisher.send_keyed(&STUCK_KEY, tick(number)).unwrap());
        publisher.send_keyed(&QUICK_KEY, tick(0)).unwrap();
        assert_eq!(next(&mut quick), tick(0));
        assert_eq!(next(&mut undelivered).reason, Undeliverable::Skipped);
    });
}

#[test]
fn a_late_subscriber_begins_after_its_number_while_the_feed_runs() {
    const LAST: u32 = 20_000;
    far_and_near(|here, there| {
        let topic = here.topic_options().retain(LAST as usize).open::<u32>("numbers").unwrap();
        let mut feed = topic.broadcaster();
        let seqs: Vec<_> = (0..8).map(|number| feed.send_stamped(number).unwrap()).collect();
        assert!(topic.subscribers().is_empty() && topic.group().is_empty());

        let numbers = there.topic::<u32>("numbers").unwrap();
        thread::scope(|scope| {
            scope.spawn(move || (8..=LAST).for_each(|number| feed.send(number).unwrap()));
            for (last, seq) in (0..).zip(seqs) {
                let mut late = numbers.subscribe_options().after(here.id(), seq).open().unwrap();
                scope.spawn(move || {
                    (last + 1..=LAST).for_each(|it| assert_eq!(next_or_gap(&mut late), Ok(it)));
                });
            }
        });
    });
}

#[test]
fn a_replay_that_fills_the_link_is_not_skipped() {
    far_and_near(|here, there| {
        let options = here.topic_options().slow(Slow::Skip).patience(Duration::ZERO);
        let topic = options.retain(TICKS as usize).open("ticks").unwrap();
        let mut feed = topic.broadcaster();
        (0..TICKS).for_each(|number| feed.send(tick(number)).unwrap());

        let mut late =
            there.topic::<Bytes>("ticks").unwrap().subscribe_options().retained().open().unwrap();
        done(topic.wait_for_subscribers(1)).unwrap();
        (TICKS..2 * TICKS).for_each(|number| feed.send_timeout(tick(number), LONG).unwrap());
        assert!((0..2 * TICKS).all(|number| next_or_gap(&mut late) == Ok(tick(number))));
    });
}

#[test]
fn a_number_that_is_too_old_is_told() {
    for retain in [0, 3] {
        far_and_near(|here, there| {
            let topic = here.topic_options().retain(retain).open::<u32>("numbers").unwrap();
            let mut feed = topic.broadcaster();
            let seqs: Vec<_> = (0..10).map(|number| feed.send_stamped(number).unwrap()).collect();
            let numbers = there.topic::<u32>("numbers").unwrap();
            let after = |seq| numbers.subscribe_options().after(here.id(), seq).open().unwrap();
            let (mut too_old, mut oldest) = (after(seqs[8 - retain]), after(seqs[9 - retain]));
            let mut future = after(Seq::MAX);
            done(topic.wait_for_subscribers(3)).unwrap();
            feed.send(10).unwrap();

            assert_eq!(next_or_gap(&mut too_old).unwrap_err().reason, Undeliverable::TooOld);
            for number in 10 - retain as u32..=10 {
                assert_eq!(
                    (next_or_gap(&mut too_old), next_or_gap(&mut oldest)),
                    (Ok(number), Ok(number))
                );
            }
            assert_eq!(next_or_gap(&mut future), Ok(10));
            let lacking = numbers.reached(&too_old, here.id(), seqs[9 - retain]);
            assert_eq!(done(lacking), Err(ReachedError::Interrupted));
        });
    }
}

#[test]
fn a_number_of_an_earlier_run_is_a_gap_and_the_later_run_begins_with_its_first_message() {
    let nodes = Nodes::new();
    let reader = start(nodes.builder("reader", &[]));
    let earlier = start(nodes.builder("feed", &[])).id().clone();
    let later = start(nodes.builder("feed", &[reader.address()]));
    let topic = later.topic_options().retain(10).open::<u32>("numbers").unwrap();
    topic.broadcaster().send_stamped(1).unwrap();

    let numbers = reader.topic::<u32>("numbers").unwrap();
    let mut late = numbers.subscribe_options().after(&earlier, Seq::new(500)).open().unwrap();
    assert_eq!(next_or_gap(&mut late).unwrap_err().node, earlier);
    assert_eq!(next_or_gap(&mut late), Ok(1));
}

#[test]
fn retained_messages_outlast_the_handles_of_their_topic() {
    let (here, there) = pair();
    let open = || here.topic_options().retain(2).open::<u32>("numbers").unwrap();
    (0..5).for_each(|number| _ = open().broadcaster().send_stamped(number).unwrap());
    drop(here.topic::<u32>("witness").unwrap());
    while here.stats().topics.len() > 1 {
        // A node has no event for a freed topic.
        thread::sleep(Duration::from_millis(20));
    }

    let mut late =
        there.topic::<u32>("numbers").unwrap().subscribe_options().retained().open().unwrap();
    assert_eq!((next_or_gap(&mut late), next_or_gap(&mut late)), (Ok(3), Ok(4)));
}

#[test]
fn a_subscriber_keeps_the_messages_of_its_own_node_after_the_end() {
    let (here, _there) = pair();
    let topic = here.topic_options().capacity(8).open::<u32>("numbers").unwrap();
    let mut late_reader = topic.subscribe_options().open_deliveries().unwrap();
    // Half of them are in the subscriber's lane, and half still in the group.
    topic.broadcaster().send_batch(0..16).unwrap();
    assert!(done(here.leave(LONG)));
    drop(here);

    assert!(read_to_end(&mut late_reader).into_iter().map(|it| it.message).eq(0..16));
    assert_eq!(late_reader.missed(), 0);
}

#[test]
fn a_node_retains_no_more_than_its_limit_in_bytes() {
    far_and_near(|here, there| {
        let topic = here.topic_options().retain_bytes(7000).open::<Bytes>("ticks").unwrap();
        let mut feed = topic.broadcaster();
        (0..10).for_each(|number| _ = feed.send_stamped(tick(number)).unwrap());
        let ticks = there.topic::<Bytes>("ticks").unwrap();
        let mut late = ticks.subscribe_options().retained().open().unwrap();
        assert!((7..10).all(|number| next(&mut late) == tick(number)));
    });
}

#[test]
fn the_stricter_of_the_two_limits_of_retained_messages_counts() {
    let (here, _there) = pair();
    for (messages, bytes, first) in [(2, 7000, 8), (5, 3 * 2048, 7), (5, 2047, 10)] {
        let options = here.topic_options().retain(messages).retain_bytes(bytes);
        let topic = options.open::<Bytes>(&format!("from {first}")).unwrap();
        let mut feed = topic.broadcaster();
        let seqs: Vec<_> = (0..10).map(|it| feed.send_stamped(tick(it)).unwrap()).collect();
        let mut late = topic.subscribe_options().after(here.id(), seqs[0]).open().unwrap();
        feed.send(tick(10)).unwrap();
        assert_eq!(next_or_gap(&mut late).unwrap_err().reason, Undeliverable::TooOld);
        assert!((first..=10).all(|number| next_or_gap(&mut late) == Ok(tick(number))));
    }
}

#[test]
fn a_late_subscriber_is_not_skipped_until_it_has_caught_up() {
    let (here, there) = pair();
    let options = here.topic_options().slow(Slow::Skip).patience(Duration::ZERO).capacity(64);
    let topic = options.retain(TICKS as usize).open::<Bytes>("ticks").unwrap();
    let mut feed = topic.broadcaster();
    // This message is the whole replay, and leaves the link full.
    feed.send_stamped(vec![0; 1 << 20].into()).unwrap();
    let mut late = ticks(&there, Slow::Wait).subscribe_options().retained().open().unwrap();
    assert_eq!(next(&mut late).len(), 1 << 20);

    (0..300).for_each(|number| feed.send_timeout(tick(number), LONG).unwrap());
    assert!((0..300).all(|number| next_or_gap(&mut late) == Ok(tick(number))));
    assert!(late.try_recv().is_err());
    done(topic.flush()).unwrap();

    (0..TICKS).for_each(|number| feed.send_timeout(tick(number), LONG).unwrap());
    assert!(topic.stats().undelivered > 0);
}

#[test]
fn the_limit_in_bytes_holds_for_a_late_subscriber_when_the_messages_grow() {
    let (here, there) = pair();
    let options = here.topic_options().slow(Slow::Skip).capacity(64).retain_bytes(2 << 20);
    let topic = options.open::<Bytes>("ticks").unwrap();
    let mut feed = topic.broadcaster();
    // The replay fills the link, but its messages are small on average.
    feed.send_stamped(vec![0; 1 << 20].into()).unwrap();
    (0..TICKS).for_each(|_| _ = feed.send_stamped(Bytes::new()).unwrap());
    let _stopped = ticks(&there, Slow::Wait).subscribe_options().retained().open().unwrap();
    done(topic.wait_for_subscribers(1)).unwrap();

    // Three times the limit.
    (0..TICKS).for_each(|number| feed.send_timeout(tick(number), LONG).unwrap());
    assert!(topic.stats().undelivered > 0);
}

#[test]
fn a_late_subscriber_that_was_declared_dead_goes_on_after_its_last_number() {
    let nodes = Nodes::new();
    let (there, relay) = behind_relay(nodes.builder("there", &[]), &Engine::new());
    let (here, back) = behind_relay(nodes.builder("here", &[relay.address]), &Engine::new());
    let lose = |percent| [&relay, &back].map(|relay| relay.lose(percent));
    let topic = here.topic_options().retain(100).open::<u32>("numbers").unwrap();
    let numbers = there.topic::<u32>("numbers").unwrap();
    let mut reader = numbers.subscribe_options().retained().open().unwrap();
    let mut feed = topic.broadcaster();
    feed.send_batch(0..10).unwrap();
    (0..10).for_each(|number| assert_eq!(next(&mut reader), number));

    lose(100);
    // The first messages are lost with the link, and the others find no subscriber.
    feed.send_batch(10..20).unwrap();
    until(|| topic.subscribers().is_empty());
    (20..30).for_each(|number| _ = feed.send_stamped(number).unwrap());

    lose(0);
    done(topic.wait_for_subscribers(1)).unwrap();
    feed.send(30).unwrap();
    (10..=30).for_each(|number| assert_eq!(next(&mut reader), number));
}

/// quinn merges the pieces of a stream when it has 2,048, but not the large ones. It fails if over 1,024 are left.
#[test]
fn a_subscriber_that_does_not_read_breaks_no_connection() {
    const LINES: u32 = 4500;
    let line = |number: u32| tick(number).slice(..if number.is_multiple_of(3) { 600 } else { 8 });
    let (here, there) = pair();
    let (pings, mut pinged) = connect::<u32>(&here, &there);
    let mut stopped = ticks(&there, Slow::Wait).subscribe().unwrap();
    let (mut lines, mut pings) = (ticks(&here, Slow::Wait).publisher(), pings.publisher());
    let mut events = there.events();
    while events.try_recv().is_ok() {}

    for number in 0..LINES {
        lines.send_timeout(line(number), LONG).unwrap();
        // The pause gives each line a packet of its own. So many round trips would take a minute on a busy machine.
        thread::sleep(Duration::from_millis(1));
    }
    pings.send(7).unwrap();
    assert_eq!(next(&mut pinged), 7);
    assert!((0..LINES).all(|number| next_or_gap(&mut stopped) == Ok(line(number))));
    while let Ok((_, event)) = events.try_recv() {
        assert!(!matches!(event, node::Event::Disconnected { .. }), "{event}");
    }
}

#[test]
fn a_late_subscriber_that_gains_on_the_feed_is_not_skipped() {
    far_and_near(|here, there| {
        let options = here.topic_options().slow(Slow::Skip).patience(LONG / 10).capacity(64);
        let mut feed = options.retain(10_000).open("ticks").unwrap().broadcaster();
        (0..1000).for_each(|number| _ = feed.send_stamped(tick(number)).unwrap());
        let mut late = ticks(there, Slow::Skip).subscribe_options().retained().open().unwrap();
        for number in 0..2000 {
            let got = next_or_gap(&mut late);
            assert_eq!(got.map(|it| it == tick(number)), Ok(true), "{}", there.id());
            if number % 2 == 0 {
                feed.send_stamped(tick(1000 + number / 2)).unwrap();
                // A feed with pauses: each message is passed on alone.
                thread::sleep(Duration::from_micros(200));
            }
        }
    });
}
