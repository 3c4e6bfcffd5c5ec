//! A skipping member makes no broadcaster wait, keeps its newest messages, and reports each gap at its place.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Barrier};
use std::task::Poll;
use std::thread;
use std::time::Duration;

use mainspring::parts::WithInbox;
use mainspring::{
    Broadcaster, Drive, Engine, Event, Group, Merge, Notice, Receiver, Seq, Skipped, TryRecvError,
    TrySendError,
};

use crate::support::executors::{counter, poll_once, poll_until_asleep};
use crate::support::{Drops, repeats, seq, to_the_end};

fn group_of(capacity: usize, inbox: usize) -> (Engine, Group<u64>) {
    let engine = Engine::builder().capacity(capacity).inbox(inbox).build().unwrap();
    let group = engine.group();
    (engine, group)
}

fn send_all(feed: &mut Broadcaster<u64>, values: std::ops::Range<u64>) {
    values.for_each(|value| feed.try_send(value).unwrap());
}

/// Returns the values that the member has now.
fn read_all(rx: &mut Receiver<u64>) -> Vec<u64> {
    std::iter::from_fn(|| Some(rx.try_recv().ok()?.1)).collect()
}

#[track_caller]
fn expect_gap(event: Result<Event<u64>, TryRecvError>) -> (Seq, u64) {
    let Ok(Event::Notice(seq, notice)) = event else { panic!("{event:?} is no gap") };
    (seq, notice.get::<Skipped>().unwrap().count)
}

#[test]
fn a_former_member_loses_nothing_for_a_lane_that_it_does_not_read() {
    let (engine, quotes) = group_of(4, 64);
    let (mut slow_feed, mut fast_feed) = (quotes.broadcaster(), quotes.broadcaster());
    let _stuck = quotes.subscribe_skipping();
    send_all(&mut slow_feed, 0..1);
    let mut former = quotes.subscribe_skipping();
    send_all(&mut slow_feed, 1..4);
    assert!(quotes.leave(&former.address()));
    engine.run_until_idle();

    send_all(&mut fast_feed, 10..15);
    send_all(&mut slow_feed, 4..5);
    assert_eq!(read_all(&mut former), [1, 2, 3]);
}

#[test]
fn a_member_that_does_not_read_keeps_the_newest_half() {
    for (capacity, inbox) in [(1, 1), (2, 64), (64, 1), (64, 8), (64, 1_024)] {
        for has_desk in [false, true] {
            let (_, quotes) = group_of(capacity, inbox);
            let (mut chart, mut desk) =
                (quotes.subscribe_skipping(), has_desk.then(|| quotes.subscribe()));
            let mut feed = quotes.broadcaster();
            for quote in 0..1_000 {
                feed.try_send(quote).unwrap();
                desk.iter_mut().for_each(|desk| assert_eq!(desk.try_recv().unwrap().1, quote));
            }
            drop(feed);

            let (_, lost) = expect_gap(chart.try_recv_event());
            assert_eq!(read_all(&mut chart), Vec::from_iter(lost..1_000));
            assert!(1_000 - lost >= capacity.div_ceil(2) as u64, "{lost} are lost");
            assert_eq!((chart.missed(), chart.try_recv()), (lost, Err(TryRecvError::Closed)));
        }
    }
}

#[test]
fn a_member_that_keeps_up_loses_nothing() {
    let (_, quotes) = group_of(8, 8);
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    for start in (0..80).step_by(8) {
        send_all(&mut feed, start..start + 8);
        assert_eq!(read_all(&mut chart), Vec::from_iter(start..start + 8));
    }
    assert_eq!(chart.missed(), 0);
}

#[test]
fn a_gap_within_a_run_stands_at_its_place() {
    let (engine, quotes) = group_of(8, 8);
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    send_all(&mut feed, 0..8);
    assert_eq!(chart.try_recv(), Ok((seq(1), 0)));
    send_all(&mut feed, 8..10);
    assert_eq!(chart.len(), 5);

    assert_eq!(expect_gap(chart.try_recv_event()), (seq(2), 4));
    assert_eq!(read_all(&mut chart), [5, 6, 7, 8, 9]);
    let stats = &engine.stats().receivers[0];
    assert_eq!((stats.received, stats.missed, chart.len()), (6, 4, 0));
}

#[test]
fn only_the_message_that_is_being_read_makes_a_broadcaster_wait() {
    let (_, quotes) = group_of(16, 8);
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    send_all(&mut feed, 0..16);
    let lent = chart.try_recv_ref().unwrap();
    assert_eq!((feed.try_send(16), *lent), (Err(TrySendError::Full(16)), 0));
    drop(lent);
    feed.try_send(16).unwrap();

    // A batch by reference keeps no message but the one that it lends: each step frees the slot before.
    let mut lent = Vec::new();
    let lend = |_, quote: &u64| {
        let free_slots = std::iter::from_fn(|| feed.try_send(0).ok()).count();
        lent.push((*quote, free_slots));
    };
    assert_eq!(chart.try_handle_batch_ref(4, lend), Ok(4));
    assert_eq!(lent, [(1, 0), (2, 1), (3, 1), (4, 1)]);
    // The sends that failed have cost the member nothing.
    assert_eq!((chart.try_recv().unwrap().1, chart.missed()), (5, 0));
    send_all(&mut feed, 0..100);
}

#[test]
fn notices_and_the_members_own_senders_lose_nothing() {
    let (engine, quotes) = group_of(16, 2);
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    let mut control = engine.sender(&chart.address()).unwrap();
    let mut flood = || (0..100).for_each(|_| _ = feed.send_stamped(0).unwrap());
    control.send_stamped(7).unwrap();
    flood();
    engine.notify(&chart.address(), Notice::new(())).unwrap().wait().unwrap();
    flood();
    control.send(8).unwrap();

    assert_eq!(chart.try_recv(), Ok((seq(1), 7)));
    assert_eq!(chart.try_recv(), Err(TryRecvError::Notice));
    assert_eq!(chart.missed(), 100);
    assert!(matches!(chart.try_recv_event(), Ok(Event::Notice(at, _)) if at == seq(102)));
    let rest = read_all(&mut chart);
    // Quotes are lost eight at a time, so the last of 200 has filled the lane.
    assert_eq!((rest, chart.missed()), ([[0; 16].as_slice(), &[8]].concat(), 184));
}

#[test]
fn an_outbox_broadcasts_to_it_and_never_selects_it() {
    let (engine, quotes) = group_of(4, 4);
    let (mut chart, mut desk) = (quotes.subscribe_skipping(), quotes.subscribe());
    let mut out = engine.outbox();
    let to = out.add_group(&quotes).unwrap();
    for value in 0..100 {
        out.try_send_all(to, value).unwrap();
        out.try_send_next(to, 1_000).unwrap();
        out.try_send_keyed(to, &value, 1_001).unwrap();
        assert_eq!(read_all(&mut desk), [value, 1_000, 1_001]);
    }
    let seen = read_all(&mut chart);
    assert_eq!(seen, Vec::from_iter(chart.missed()..100));
}

#[test]
fn a_merge_passes_over_a_gap_and_a_task_is_woken_after_one() {
    let (_, quotes) = group_of(4, 4);
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    let mut merge = Merge::from(quotes.subscribe_skipping());
    send_all(&mut feed, 0..5);
    assert_eq!((merge.try_recv(), read_all(&mut chart)), (Ok((seq(3), 2)), vec![2, 3, 4]));

    let (waker, wakes) = counter();
    let mut receiving = chart.recv_async();
    poll_until_asleep(&mut receiving, &waker);
    let before = wakes.count();
    send_all(&mut feed, 5..10);
    assert_eq!(wakes.count(), before + 1);
    assert_eq!(poll_once(&mut receiving, &waker), Poll::Ready(Ok((seq(8), 7))));
}

#[test]
fn a_removed_member_counts_all_that_it_has_lost() {
    let (_, quotes) = group_of(8, 2);
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    (0..50).for_each(|quote| _ = feed.send_stamped(quote).unwrap());
    assert!(quotes.remove(&chart.address()));
    assert_eq!((chart.try_recv(), chart.missed()), (Err(TryRecvError::Closed), 50));
    assert!(chart.caught_up_to() <= seq(50));
}

#[test]
fn each_value_is_dropped_once_and_a_close_waits_for_no_lost_one() {
    let (engine, drops) = (Engine::builder().capacity(4).build().unwrap(), Drops::default());
    let quotes = engine.group();
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    (0..21).for_each(|_| assert!(feed.try_send(Arc::new(drops.value())).is_ok()));
    assert_eq!(chart.try_handle_batch(9, |_, _| ()), Ok(3));
    assert!(engine.close(Duration::ZERO).is_clean());
    drop((chart, feed, quotes, engine));
    assert_eq!(drops.count(), 21);
}

#[test]
fn the_ends_of_other_lanes_cost_no_message() {
    let (engine, quotes) = group_of(64, 8);
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    let mut others = [(); 8].map(|()| quotes.broadcaster());
    others.iter_mut().for_each(|other| other.send(0).unwrap());
    assert_eq!(read_all(&mut chart).len(), 8);

    (0..9).for_each(|quote| _ = feed.send_stamped(quote).unwrap());
    drop(others);
    engine.run_until_idle();
    assert_eq!(read_all(&mut chart), Vec::from_iter(0..9));
}

#[test]
fn no_clock_covers_a_gap_before_it_is_told() {
    let (engine, quotes) = group_of(4, 64);
    let (mut journal, mut chart) = (quotes.subscribe(), quotes.subscribe_skipping());
    chart.behind(&[journal.stage()]).unwrap();
    let mut feed = quotes.broadcaster();
    for quote in 0..20 {
        feed.send_stamped(quote).unwrap();
        journal.try_recv().unwrap();
    }
    // A later notice does not divide the gap.
    engine.notify(&chart.address(), Notice::new(())).unwrap().wait().unwrap();
    journal.handled(seq(10));
    assert_eq!(chart.caught_up_to(), Seq::ZERO);
    assert_eq!(expect_gap(chart.try_recv_event()), (seq(1), 16));
}

#[test]
fn a_spinning_merge_reports_each_gap() {
    to_the_end(|| {
        let quotes = Engine::new().options::<u64>().capacity(4).spin().group().unwrap();
        let (mut merge, mut feed) =
            (Merge::from(quotes.subscribe_skipping()), quotes.broadcaster());
        let sent = repeats(4_000);
        let feed = thread::spawn(move || {
            for quote in 0..sent {
                feed.send(quote).unwrap();
                if quote % 9 == 0 {
                    // The pace of a feed: the merge begins to wait between the bursts.
                    thread::sleep(Duration::from_micros(50));
                }
            }
        });
        let events = Vec::from_iter(std::iter::from_fn(|| merge.recv_event().ok()));
        feed.join().unwrap();
        assert_gaps_are_exact(&events, &Vec::from_iter((0..sent).map(|it| (seq(it + 1), it))));
    });
}

#[test]
fn a_batch_wakes_the_broadcaster_before_its_closure_runs() {
    /// Its clone lasts until the other thread has passed the barrier twice.
    struct Slow(Arc<Barrier>);
    impl Clone for Slow {
        fn clone(&self) -> Self {
            (0..2).for_each(|_| _ = self.0.wait());
            Self(self.0.clone())
        }
    }

    let quotes = Engine::new().options().capacity(1).group().unwrap();
    let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    let (barrier, (waker, wakes)) = (Arc::new(Barrier::new(2)), counter());
    assert!(feed.send(Slow(barrier.clone())).is_ok());
    let mut sending = feed.send_async(Slow(barrier.clone()));
    let mut in_closure = 0;
    let before = thread::scope(|scope| {
        let reader = scope.spawn(|| chart.handle_batch(1, |_, _| in_closure = wakes.count()));
        barrier.wait();
        poll_until_asleep(&mut sending, &waker);
        let before = wakes.count();
        barrier.wait();
        assert_eq!(reader.join().unwrap(), Ok(1));
        before
    });
    assert_eq!(in_closure, before + 1);
}

#[test]
fn a_stage_cannot_skip() {
    let mut chart = group_of(4, 4).1.subscribe_skipping();
    assert!(catch_unwind(AssertUnwindSafe(|| chart.stage())).is_err());
}

/// Checks the events of a skipping member against the numbers of all broadcasts, which a plain member has seen.
#[track_caller]
fn assert_gaps_are_exact(events: &[Event<u64>], all: &[(Seq, u64)]) {
    let (mut next, mut told) = (0, Seq::ZERO);
    for event in events {
        let (Event::Message(at, _) | Event::Notice(at, _) | Event::Clock(at)) = *event else {
            unreachable!("there is no other event")
        };
        assert!(at > std::mem::replace(&mut told, at), "{event:?} is late");
        match event {
            Event::Message(_, value) => assert_eq!((at, *value), all[next]),
            Event::Notice(_, notice) => {
                let lost = &all[next..][..notice.get::<Skipped>().unwrap().count as usize];
                assert_eq!(at, lost[0].0);
                next += lost.len() - 1;
            }
            _ => {
                assert!(
                    all.get(next).is_none_or(|(seq, _)| *seq > at),
                    "{event:?} passes a message"
                );
                continue;
            }
        }
        next += 1;
    }
    assert_eq!(next, all.len());
}

/// Goal: O4 and O5, and exact counts. Method: broadcasters that come and go, in random steps of one thread.
#[test]
fn random_schedules_report_each_gap_exactly() {
    for seed in 0..repeats(4_000) {
        let mut random = fastrand::Rng::with_seed(seed);
        let (engine, quotes) = group_of(1 << random.u8(..5), 1 << random.u8(..4));
        let (mut chart, mut desk) = (quotes.subscribe_skipping(), quotes.subscribe());
        let mut feeds = [(); 3].map(|()| quotes.broadcaster());
        let (mut events, mut all, rarity) = (Vec::new(), Vec::new(), random.u8(2..30));
        let lifetime = [3, 20][random.usize(..2)];
        for value in 0..200 {
            let feed = &mut feeds[random.usize(..3)];
            while feed.try_send(value).is_err() {
                all.push(desk.try_recv().expect("only the desk applies backpressure"));
            }
            match random.u8(..lifetime) {
                0 => *feed = quotes.broadcaster(),
                1 => _ = engine.marker().mark(),
                2..12 => all.extend(desk.try_recv()),
                _ => {}
            }
            if random.u8(..rarity) == 0 {
                events.extend((0..random.u8(..8)).flat_map(|_| chart.try_recv_event()));
            }
        }
        drop(feeds);
        all.extend(desk.messages());
        events.extend(std::iter::from_fn(|| chart.recv_event().ok()));
        assert_eq!(all.len(), 200);
        assert_gaps_are_exact(&events, &all);
    }
}

#[test]
fn threads_report_each_gap_exactly() {
    for (capacity, inbox) in [(2, 2), (64, 2), (16, 1_024)] {
        to_the_end(move || {
            let quotes = group_of(capacity, inbox).1;
            let (mut chart, mut desk) = (quotes.subscribe_skipping(), quotes.subscribe());
            let feeds = [quotes.broadcaster(), quotes.broadcaster()].map(|mut feed| {
                thread::spawn(move || (0..repeats(20_000)).try_for_each(|quote| feed.send(quote)))
            });
            let chart = thread::spawn(move || {
                let events = std::iter::from_fn(|| chart.recv_event().ok());
                events.inspect(|_| thread::yield_now()).collect::<Vec<_>>()
            });
            let all = Vec::from_iter(desk.messages());
            feeds.into_iter().for_each(|feed| feed.join().unwrap().unwrap());
            assert_gaps_are_exact(&chart.join().unwrap(), &all);
        });
    }
}

#[test]
fn the_pass_that_allows_a_skip_wakes_the_broadcaster() {
    for has_desk in [false, true] {
        let engine = Engine::builder().capacity(8).drive(Drive::manual(|| {})).build().unwrap();
        let quotes = engine.group();
        let (_chart, mut desk) =
            (quotes.subscribe_skipping(), has_desk.then(|| quotes.subscribe()));
        let mut feed = quotes.broadcaster();
        engine.run_until_idle();
        send_all(&mut feed, 0..1);
        engine.run_until_idle();
        desk.iter_mut().for_each(|desk| assert_eq!(read_all(desk), [0]));
        send_all(&mut feed, 1..8);

        let ((waker, wakes), mut sending) = (counter(), feed.send_async(8));
        poll_until_asleep(&mut sending, &waker);
        let before = wakes.count();
        engine.run_until_idle();
        assert_eq!(wakes.count(), before + 1);
        assert_eq!(poll_once(&mut sending, &waker), Poll::Ready(Ok(())));
    }
}
