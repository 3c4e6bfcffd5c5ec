//! Several threads stamp into the inputs of one merge, while senders join, end and are fenced, and the engine closes.
//!
//! The merge has to return exactly the messages for which a sender was told a number, with those numbers, in their
//! order. The races that matter are short, so `cargo optimised gateways::` is the run that counts.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use mainspring::{Engine, Event, Merge, Notice, Sender, Seq, SharedSender};

use crate::support::executors::block_on;
use crate::support::{repeats, to_the_end};

const GATEWAYS: u64 = 3;
const INPUTS: usize = 3;

/// A message that was sent. A plain one has no number here.
type Told = (Option<Seq>, u64);

#[test]
fn a_merge_has_the_numbers_that_its_gateways_were_told() {
    let rounds = repeats(if cfg!(debug_assertions) { 12 } else { 400 });
    (0..rounds).for_each(|seed| to_the_end(move || round(seed)));
}

fn round(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let builder = Engine::builder().capacity([1, 8, 64, 1024][random.usize(..4)]);
    let engine = builder.timestamps(random.u8(..5) == 0).build().unwrap();
    let (senders, receivers): (Vec<_>, Vec<_>) = (0..INPUTS).map(|_| engine.channel()).unzip();
    let addresses = Vec::from_iter(receivers.iter().map(|rx| rx.address()));
    let mut merge = Merge::new(receivers).unwrap();
    let (shared, is_over) = (senders[0].new_lane().into_shared(), AtomicBool::new(false));

    let (mut told, received) = thread::scope(|threads| {
        let gateways = Vec::from_iter((0..GATEWAYS).map(|nth| {
            let (engine, senders, shared, random) =
                (&engine, senders.iter().map(Sender::new_lane).collect(), &shared, random.fork());
            threads.spawn(move || send_until_closed(engine, nth, senders, shared, random))
        }));
        let (mut choices, length) = (random.fork(), random.usize(100..5000));
        let (engine, addresses, is_over) = (&engine, &addresses, &is_over);
        threads.spawn(move || {
            // Each event runs a pass of the merge's shard, and some close its lanes.
            while !is_over.load(Relaxed) {
                let address = &addresses[choices.usize(..INPUTS)];
                match choices.u8(..4) {
                    0 => drop(engine.notify(address, Notice::new(())).unwrap().wait()),
                    1 => drop(engine.group().join(address)),
                    2 => drop(engine.marker().mark()),
                    _ => drop(engine.stats()),
                }
                (0..choices.u32(..30)).for_each(|_| thread::yield_now());
            }
            drop(engine.close(Duration::ZERO));
        });

        let received = receive_all(&mut merge, &mut random, |count| {
            is_over.fetch_or(count >= length, Relaxed);
        });
        (Vec::from_iter(gateways.into_iter().flat_map(|it| it.join().unwrap())), received)
    });

    let mut by_value = received;
    by_value.sort_unstable_by_key(|(_, value)| *value);
    told.sort_unstable_by_key(|(_, value)| *value);
    // A plain message that the close has left without a number is in its report.
    told.retain(|(seq, value)| {
        seq.is_some() || by_value.binary_search_by_key(value, |it| it.1).is_ok()
    });
    assert_eq!(by_value.len(), told.len(), "seed {seed}");
    for (&(seq, value), (told_seq, told_value)) in by_value.iter().zip(told) {
        assert_eq!((seq, value), (told_seq.unwrap_or(seq), told_value), "seed {seed}");
    }
}

/// Sends in each way, most often by `send_stamped`, and replaces its senders now and then.
fn send_until_closed(
    engine: &Engine,
    nth: u64,
    mut senders: Vec<Sender<u64>>,
    shared: &SharedSender<u64>,
    mut random: fastrand::Rng,
) -> Vec<Told> {
    let mut told = Vec::new();
    for value in (nth..).step_by(GATEWAYS as usize) {
        let tx = &mut senders[random.usize(..INPUTS)];
        let sent = match random.u32(..400) {
            0 => {
                *tx = tx.new_lane();
                continue;
            }
            1 => {
                let fenced = std::mem::replace(tx, tx.new_lane());
                _ = engine.marker().fence(&[fenced.source()]).unwrap().wait();
                continue;
            }
            2..10 => tx.send(value).map(|()| None),
            10..30 => block_on(tx.send_stamped_async(value)).map(Some),
            30..130 => shared.send_stamped(value).map(Some),
            _ => tx.send_stamped(value).map(Some),
        };
        match sent {
            Ok(seq) => told.push((seq, value)),
            Err(_) => break,
        }
    }
    told
}

/// Receives in each way until the merge closes. Checks that all numbers rise, also those of clocks and notices.
fn receive_all(
    merge: &mut Merge<u64>,
    random: &mut fastrand::Rng,
    note_count: impl Fn(usize),
) -> Vec<(Seq, u64)> {
    let (mut received, mut last) = (Vec::new(), Seq::ZERO);
    loop {
        let mut note = |seq: Seq, value: Option<u64>| {
            assert!(std::mem::replace(&mut last, seq) < seq, "{seq:?} has come too late");
            received.extend(value.map(|value| (seq, value)));
        };
        let has_message = match random.u8(..20) {
            0 => false,
            1 => merge.handle_batch(99, |seq, value| note(seq, Some(value))).is_ok(),
            2 => merge.try_recv().map(|(seq, value)| note(seq, Some(value))).is_ok(),
            _ => merge.recv().map(|(seq, value)| note(seq, Some(value))).is_ok(),
        };
        if !has_message {
            match merge.recv_event() {
                Ok(Event::Message(seq, value)) => note(seq, Some(value)),
                Ok(Event::Clock(seq) | Event::Notice(seq, _)) => note(seq, None),
                Ok(other) => panic!("an unknown event: {other:?}"),
                Err(_) => return received,
            }
        }
        note_count(received.len());
    }
}
