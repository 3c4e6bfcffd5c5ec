//! The writer of an open lane claims its own numbers, and each holder of the shard hands them out in their order.

use std::time::Duration;

use mainspring::parts::WithInbox;
use mainspring::parts::{hold_shard, is_open, open_with_next_call};
use mainspring::{Engine, Event, Merge, Notice, Reason, Receiver, Sender, Seq};

use crate::support::channels::used_channel;
use crate::support::{repeats, until};

type Numbered = (Seq, u64);

fn stamp(tx: &mut Sender<u64>, value: u64) -> Numbered {
    (tx.send_stamped(value).unwrap(), value)
}

fn stamp_many(tx: &mut Sender<u64>, count: u64) -> Vec<Numbered> {
    (0..count).map(|value| stamp(tx, value)).collect()
}

fn read_all(rx: &mut Receiver<u64>) -> Vec<Numbered> {
    std::iter::from_fn(|| rx.try_recv().ok()).collect()
}

/// A channel whose lane is open and empty.
fn open_channel(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, mut rx) = used_channel(engine);
    open_with_next_call(&mut tx);
    assert_eq!(Ok(stamp(&mut tx, 0)), rx.try_recv());
    assert!(is_open(&tx));
    (tx, rx)
}

#[test]
fn a_lane_opens_only_for_a_sender_that_stamps_again_and_again() {
    // So many plain messages, and then so many stamped ones, in each of 30 rounds.
    for (plain, stamped, opens) in [(0, 1, true), (1, 4, true), (1, 1, false), (20, 3, false)] {
        let (mut tx, mut rx) = used_channel(&Engine::new());
        for _ in 0..30 {
            tx.send_batch(0..plain).unwrap();
            let told = stamp_many(&mut tx, stamped);
            assert_eq!(read_all(&mut rx)[plain as usize..], told);
        }
        assert_eq!(is_open(&tx), opens, "{plain} and {stamped}");
    }
}

#[test]
fn an_open_lane_needs_no_free_shard_also_with_timestamps_or_beside_branches() {
    for has_timestamps in [false, true] {
        let engine = Engine::builder().timestamps(has_timestamps).build().unwrap();
        let (group, mut outbox) = (engine.group(), engine.outbox());
        let (mut tx, mut rx) = engine.channel();
        group.join(&rx.address()).unwrap();
        let (mut all, target) = (group.broadcaster(), outbox.add(&rx.address()).unwrap());
        stamp_many(&mut tx, 20);

        for _ in 0..3 {
            all.send(0).unwrap();
            outbox.send(target, 0).unwrap();
            read_all(&mut rx);
            let told = hold_shard(&rx.address(), || stamp_many(&mut tx, 100));
            assert_eq!(tx.stamped(), Ok(told[99].0));
            assert_eq!(read_all(&mut rx), told);
        }
    }
}

#[test]
fn the_cells_grow_with_a_backlog_at_any_capacity() {
    for capacity in [1, 2, 16, 32, 1 << 17] {
        let engine = Engine::builder().capacity(capacity).build().unwrap();
        let (mut tx, mut rx) = open_channel(&engine);
        for backlog in [1, 9, 17, 300, 70_000, 17].map(|len| len.min(capacity as u64)) {
            let told = hold_shard(&rx.address(), || stamp_many(&mut tx, backlog));
            assert!(read_all(&mut rx) == told, "{backlog} of {capacity}");

            // The end of a long backlog closes the lane, and the next call opens it.
            assert_eq!(is_open(&tx), backlog <= 128);
            assert_eq!(Ok(stamp(&mut tx, 0)), rx.try_recv());
            assert!(is_open(&tx));
        }
    }
}

/// The holder turns a few stamps into claims. It writes many as runs of their own.
#[test]
fn stamps_between_allotments_keep_their_order() {
    for between in [0, 1, 2, 3, 70] {
        let engine = Engine::new();
        let (first, mut rx) = open_channel(&engine);
        let mut senders = [first.new_lane(), first.new_lane(), first];
        let mut told = Vec::from_iter(senders.iter_mut().flat_map(|tx| stamp_many(tx, 10)));
        assert_eq!(read_all(&mut rx), std::mem::take(&mut told));

        for round in 0..6 {
            let tx = &mut senders[round % 3];
            tx.send(1000).unwrap();
            told.push((tx.stamped().unwrap(), 1000));
            told.extend((0..between).map(|nth| stamp(&mut senders[nth % 3], nth as u64)));
        }
        assert!(senders.iter().all(is_open));
        assert_eq!(read_all(&mut rx), told, "{between} stamps");
    }
}

#[test]
fn a_silent_lane_closes_and_opens_again() {
    let engine = Engine::new();
    let (mut tx, mut rx) = open_channel(&engine);
    let mut other = tx.new_lane();
    for value in 0..1000 {
        other.send(value).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, value);
    }
    assert!(!is_open(&tx));

    let told = stamp_many(&mut tx, 20);
    assert!(is_open(&tx));
    assert_eq!(read_all(&mut rx), told);
}

#[test]
fn a_progress_follows_the_clock_up_to_the_first_unread_stamp() {
    let engine = Engine::new();
    let (mut tx, mut rx) = open_channel(&engine);
    let (progress, marker) = (rx.progress(), engine.marker());
    for _ in 0..3 {
        assert!(rx.try_recv().is_err());
        let mark = marker.mark().unwrap();
        assert_eq!((progress.now(), rx.caught_up_to()), (mark, mark));

        let later = marker.mark().unwrap();
        let told = stamp_many(&mut tx, 2);
        marker.mark().unwrap();
        assert_eq!((progress.now(), rx.caught_up_to()), (later, later));
        assert_eq!(read_all(&mut rx), told);
    }
    assert!(is_open(&tx));
}

#[test]
fn a_notice_between_two_stamps_keeps_its_place() {
    let engine = Engine::new();
    let (mut tx, mut rx) = open_channel(&engine);
    let address = rx.address();
    // The notice takes its number at once, before the first stamp is handed out.
    let numbers = hold_shard(&address, || {
        let first = stamp(&mut tx, 1).0;
        drop(engine.notify(&address, Notice::new(())).unwrap());
        [first, Seq::new(first.get() + 1)]
    });
    let last = stamp(&mut tx, 2).0;

    assert_eq!(rx.try_recv(), Ok((numbers[0], 1)));
    assert!(matches!(rx.try_recv_event(), Ok(Event::Notice(seq, _)) if seq == numbers[1]));
    assert_eq!(rx.try_recv(), Ok((last, 2)));
}

#[test]
fn a_backlog_of_stamps_outlasts_each_event_that_closes_its_lane() {
    type Closing = fn(&Engine, &mut Option<Sender<u64>>, &Receiver<u64>);
    let events: [Closing; 4] = [
        |_, tx, _| *tx = None,
        |engine, _, _| _ = engine.close(Duration::ZERO),
        |engine, tx, _| {
            let tx = tx.as_mut().unwrap();
            engine.marker().fence(&[tx.source()]).unwrap().wait().unwrap();
            assert_eq!(tx.send_stamped(0).unwrap_err().reason, Reason::Fenced);
        },
        |engine, tx, rx| {
            let group = engine.group();
            let _members = [(); 3].map(|()| group.subscribe());
            group.join(&rx.address()).unwrap();
            assert!(!is_open(tx.as_ref().unwrap()));
        },
    ];
    for event in events {
        let engine = Engine::new();
        let (mut tx, mut rx) = open_channel(&engine);
        let told = stamp_many(&mut tx, 50);
        let mut tx = Some(tx);
        event(&engine, &mut tx, &rx);
        assert_eq!(read_all(&mut rx), told);
    }
}

#[test]
fn a_receiver_that_leaves_returns_its_stamps_and_refuses_later_ones() {
    let (mut tx, rx) = open_channel(&Engine::new());
    let told = stamp_many(&mut tx, 3);
    assert_eq!(rx.into_unread(), [0, 1, 2]);
    assert_eq!(tx.send_stamped(3).unwrap_err().value, 3);
    assert_eq!(tx.stamped(), Ok(told[2].0));
}

#[test]
fn reports_count_a_stamp_as_numbered_and_know_its_age() {
    const AGE: Duration = Duration::from_millis(2);
    let engine = Engine::builder().timestamps(true).build().unwrap();
    let (mut tx, _rx) = open_channel(&engine);
    let report = || engine.stats().receivers.remove(0);
    let began = std::time::Instant::now();
    stamp_many(&mut tx, 3);

    // First the cell has the time, and after the pass the shard.
    for _ in 0..2 {
        until(|| report().lag_time >= Some(AGE));
        assert!(report().lag_time <= Some(began.elapsed() * 9 / 8));
        engine.pass();
    }
    stamp_many(&mut tx, 2);
    assert_eq!(report().lanes[0].unnumbered, 0);
}

/// The inputs take turns for each message, within two masked runs.
#[test]
fn a_merge_publishes_the_progress_of_inputs_that_take_turns() {
    let engine = Engine::new();
    let (mut senders, mut receivers): (Vec<_>, Vec<_>) =
        (0..2).map(|_| open_channel(&engine)).unzip();
    let progresses = Vec::from_iter(receivers.iter_mut().map(Receiver::progress));
    let handled = || progresses.iter().map(|it| it.now()).min().unwrap();
    let mut merge = Merge::new(receivers).unwrap();

    for round in 0..3 {
        let mut told = (0..200).map(|value| stamp(&mut senders[value as usize % 2], value));
        let told = Vec::from_iter(&mut told);
        let check = |nth: usize, message: Numbered| {
            assert_eq!(message, told[nth]);
            assert_eq!(handled().get(), message.0.get() - 1, "round {round}");
        };
        (0..100).for_each(|nth| check(nth, merge.try_recv().unwrap()));
        for first in (100..200).step_by(20) {
            let mut nth = first..;
            let taken =
                merge.handle_batch(20, |seq, value| check(nth.next().unwrap(), (seq, value)));
            assert_eq!((taken, handled()), (Ok(20), told[first + 19].0));
        }
    }
}

/// Three lanes to two receivers of one shard stamp among all other kinds of events.
#[test]
fn stamps_keep_their_order_among_other_events() {
    for seed in 0..repeats(40) {
        let mut random = fastrand::Rng::with_seed(seed);
        let builder = Engine::builder().capacity(4096).inbox(1 << random.u8(..6));
        let engine = builder.timestamps(seed % 4 == 0).build().unwrap();
        let ((first, mut near), (second, mut far)) = (engine.channel(), engine.channel());
        let (group, mut outbox) = (engine.group(), engine.outbox());
        group.join(&near.address()).unwrap();
        let targets = [&near, &far].map(|rx| outbox.add(&rx.address()).unwrap());
        let mut all = group.broadcaster();
        let mut senders = [first.new_lane(), first, second];
        let (mut told, mut received) = (Vec::new(), Vec::new());

        let rarity = 20 << random.u8(..5);
        for value in 0..1500 {
            let tx = &mut senders[random.usize(..3)];
            let rx = if random.bool() { &mut near } else { &mut far };
            match random.u32(..rarity) {
                0 => {
                    _ = rx
                        .try_handle_batch(random.usize(1..99), |seq, it| received.push((seq, it)));
                }
                1 => _ = engine.pass(),
                2 => _ = engine.marker().mark().unwrap(),
                3 => tx.send(None).unwrap(),
                4 => all.send(None).unwrap(),
                5 => outbox.send(targets[random.usize(..2)], None).unwrap(),
                6 => *tx = tx.new_lane(),
                7 => mainspring::parts::sweep(&engine),
                _ => told.push((tx.send_stamped(Some(value)).unwrap(), Some(value))),
            }
        }

        drop((senders, all, outbox, group));
        for rx in [&mut near, &mut far] {
            let (caught_up, rest) = (rx.caught_up_to(), Vec::from_iter(rx.messages()));
            assert!(rest.is_sorted_by(|one, next| one.0 < next.0), "seed {seed}");
            assert!(rest.first().is_none_or(|(seq, _)| *seq > caught_up), "seed {seed}");
            received.extend(rest);
        }
        received.retain(|(_, value)| value.is_some());
        received.sort_unstable();
        assert!(received == told, "seed {seed}");
    }
}
