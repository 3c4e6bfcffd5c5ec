//! Throughput with sequence numbers: of messages, of marks, and of states.
//!
//! In a total order, the scenario checks that:
//!
//! - the sequence numbers of a receiver increase,
//! - the messages of each sender keep their order,
//! - all receivers together get each number from 1 on, exactly once. This includes the first
//!   message of each sender, which is sent before the start.

use std::array;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::background::BackgroundThreads;
use super::{BATCH_RECEIVED, Figures, Load, MESSAGE, flow, per};
use crate::contenders::states::{Publisher, Reader, State};
use crate::contenders::{Closed, Marks, Order, OrderedReceiver, Reorder, SENDERS, Sender};
use crate::failure::{self, Failure, Result};
use crate::message::{Expected, Message, sender_of, values};
use crate::thread_group::ThreadGroup;

/// Four senders in one order, with one receiver for all of them or one for each.
pub(super) fn total_order<C: Order, T: Message>(load: &Load, receivers: usize) -> Figures {
    let contender = C::open(load)?;
    ordered(contender.order::<T>(load, receivers)?, load)
}

/// Four readers send log lines to three workers by key, and one writer gets them in one order.
///
/// ```text
///  reader ─┐  1 2 3 4  ┌─▶ worker  1 4 ─┐
///  reader ─┼───────────┼─▶ worker  3   ─┼─▶ writer  1 2 3 4
///  reader ─┘           └─▶ worker  2   ─┘
/// ```
///
/// A line is its own key, and a worker passes it on unchanged. So a figure is the cost of numbering,
/// splitting and sorting alone.
pub(super) fn log_pipeline<C: Reorder, T: Message + Ord>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    ordered(contender.reorder::<T>(load)?, load)
}

fn ordered<T: Message>(
    (senders, ends): (Vec<impl Sender<T>>, Vec<impl OrderedReceiver<T>>),
    load: &Load,
) -> Figures {
    let receivers = ends.len();
    let each = load.messages_each(SENDERS);
    let mut threads = ThreadGroup::new(SENDERS + receivers, load.spin_up);
    for (nth, mut sender) in senders.into_iter().enumerate() {
        let mut values = values(nth, each + 1);
        let batch = load.batch;
        threads.spawn("sender", move |barrier| {
            values.next().map_or(Ok(()), |first| sender.send(T::of(first)))?;
            barrier.measure_start(|| {
                flow::send(&mut sender, values, batch)?;
                Ok(Tally::default())
            })
        })?;
    }
    for mut receiver in ends {
        let (senders_each, batch) = (SENDERS / receivers, load.batch);
        threads.spawn("receiver", move |barrier| {
            let mut tally = Tally::default();
            for _ in 0..senders_each {
                let (seq, value) = receiver.recv()?;
                tally.sums.add(&mut tally.next, seq, &value);
            }
            let count = each * senders_each as u64;
            let timed = barrier.measure(|| receive(&mut receiver, tally, count, batch))?;
            // A finished receiver has to go on receiving: if all receivers read one ring, the
            // others depend on it.
            match receiver.recv() {
                Err(Closed) => Ok(timed),
                Ok((seq, _)) => {
                    let what = "number after the last";
                    Err(Failure::Wrong { what, sent: 0, received: seq })
                }
            }
        })?;
    }
    let (took, found) = threads.join(load.timeout())?;
    check::<T>(&found, each + 1)?;
    Ok(vec![per(MESSAGE, took, each * SENDERS as u64)])
}

fn receive<T: Message>(
    receiver: &mut impl OrderedReceiver<T>,
    tally: Tally,
    count: u64,
    batch: usize,
) -> Result<Tally> {
    // As separate variables, the sums can stay in registers.
    let Tally { mut next, mut sums } = tally;
    let mut left = Expected { count, sum: 0 };
    if batch == 1 {
        for _ in 0..count {
            let (seq, value) = receiver.recv()?;
            sums.add(&mut next, seq, &value);
        }
    } else {
        while left.count > 0 {
            let add = |seq, value| sums.add(&mut next, seq, &value);
            left.subtract(receiver.recv_batch(BATCH_RECEIVED, add)?)?;
        }
    }
    Ok(Tally { next, sums })
}

/// The messages of a receiver, in compact form.
struct Tally {
    /// The next expected value of each sender.
    next: [u64; SENDERS],
    sums: Sums,
}

#[derive(Default)]
struct Sums {
    last: u64,
    /// Not zero if a sequence number did not increase, or a message was not the next one of its
    /// sender.
    disorder: u64,
    /// The sum of the squared sequence numbers. In practice, only the numbers from 1 on without
    /// gaps and duplicates have the expected sum.
    squares: u64,
    checksums: u64,
}

impl Default for Tally {
    fn default() -> Self {
        let next = array::from_fn(|index| values(index, 0).start);
        Self { next, sums: Sums::default() }
    }
}

impl Sums {
    #[inline]
    fn add(&mut self, next: &mut [u64; SENDERS], seq: u64, message: &impl Message) {
        let next = &mut next[sender_of(message.key()) % SENDERS];
        self.disorder |= (message.key() ^ *next) | u64::from(seq <= self.last);
        *next += 1;
        self.last = seq;
        self.squares = self.squares.wrapping_add(seq.wrapping_mul(seq));
        self.checksums = self.checksums.wrapping_add(message.checksum());
    }
}

/// Checks the messages of all receivers together. `each` is the number of messages of each sender.
fn check<T: Message>(found: &[Tally], each: u64) -> Result<()> {
    let all =
        |of: fn(&Sums) -> u64| found.iter().map(|tally| of(&tally.sums)).fold(0, u64::wrapping_add);
    let expected = Expected::of::<T>((0..SENDERS).map(|index| values(index, each)));
    let square = |seq: u64| seq.wrapping_mul(seq);
    let squares = (1..=expected.count).map(square).fold(0, u64::wrapping_add);
    failure::check("order", 0, all(|sums| u64::from(sums.disorder != 0)))?;
    failure::check("sum of the numbers' squares", squares, all(|sums| sums.squares))?;
    expected.check(all(|sums| sums.checksums))
}

/// Takes sequence numbers without a message: alone, and beside a pair that shares their order.
pub(super) fn marks<C: Marks, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let (mut sender, mut receiver, mut mark) = contender.marks::<T>(load)?;
    let is_over = Arc::new(AtomicBool::new(false));
    let mut background = BackgroundThreads::new();
    if load.setting == 1 {
        let is_over = is_over.clone();
        background.spawn("sender", move || {
            // Relaxed: this flag publishes no other data.
            while !is_over.load(Relaxed) && sender.send(T::of(flow::WARM_UP)).is_ok() {}
        })?;
        background.spawn("receiver", move || {
            let mut last = 0;
            while let Ok((seq, _)) = receiver.recv() {
                assert!(seq > last, "{seq} after {last}");
                last = seq;
            }
        })?;
        background.wait_until_blocked();
    }
    let marks = load.messages_each(1);
    let mut threads = ThreadGroup::new(1, load.spin_up);
    threads.spawn("marker", move |barrier| {
        let mut last = mark()?;
        barrier.measure(|| {
            let first = last;
            let mut wrong = 0;
            for _ in 0..marks {
                let next = mark()?;
                wrong += u64::from(next <= last);
                last = next;
            }
            failure::check("order of marks", 0, wrong).map(|()| last - first)
        })
    })?;
    let finished = threads.join(load.timeout());
    // Relaxed: this flag publishes no other data.
    is_over.store(true, Relaxed);
    background.join(load.timeout())?;
    let (took, found) = finished?;
    if load.setting == 0 {
        failure::check("number of numbers", marks, found[0])?;
    }
    Ok(vec![per("mark", took, marks)])
}

/// Publishes states beside readers that wait for changes. `readers` has their number by setting.
///
/// A reader can skip values, but it sees them in order, and it always sees the last one. The
/// readers do not count for the end of the run.
pub(super) fn publishes<C: State, T: Message>(load: &Load, readers: [usize; 3]) -> Figures {
    let (contender, readers) = (C::open(load)?, readers[load.setting]);
    let (mut publisher, all) = contender.state::<T>(readers);
    let states = values(0, load.messages_each(1));
    let count = states.end - states.start;
    let last = states.end - 1;
    let mut threads = ThreadGroup::new(1 + readers, load.spin_up);
    threads.spawn("publisher", move |barrier| {
        publisher.publish(T::of(flow::WARM_UP))?;
        barrier.measure(|| {
            for state in states {
                publisher.publish(T::of(state))?;
            }
            Ok(())
        })
    })?;
    for mut reader in all {
        threads
            .spawn("reader", move |barrier| barrier.run_unmeasured(|| read(&mut reader, last)))?;
    }
    let (took, _) = threads.join(load.timeout())?;
    Ok(vec![per("state", took, count)])
}

/// Reads until the last value, and checks the order of the values.
fn read<T: Message>(reader: &mut impl Reader<T>, last: u64) -> Result<()> {
    let mut before = None;
    while before != Some(last) {
        let state = reader.changed()?;
        failure::check("checksum of a state", T::of(state.key()).checksum(), state.checksum())?;
        // The first value can be the warm-up.
        if before.is_some_and(|before| before >= state.key()) {
            let what = "order of states";
            return Err(Failure::Wrong { what, sent: last, received: state.key() });
        }
        before = Some(state.key());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A tally of messages, each given by its sequence number, its sender and its index there.
    fn tally(numbered: &[(u64, usize, u64)]) -> Tally {
        let mut tally = Tally::default();
        for &(seq, index, nth) in numbered {
            tally.sums.add(&mut tally.next, seq, &(values(index, 0).start + nth));
        }
        tally
    }

    fn wrong(found: &[Tally]) -> &'static str {
        match check::<u64>(found, 1) {
            Err(Failure::Wrong { what, .. }) => what,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_number_once_in_the_order_of_each_sender_is_accepted() {
        let whole = tally(&[(1, 0, 0), (2, 3, 0), (3, 1, 0), (4, 2, 0)]);
        assert!(check::<u64>(&[whole], 1).is_ok());
        let parts = [tally(&[(1, 0, 0), (4, 2, 0)]), tally(&[(2, 3, 0), (3, 1, 0)])];
        assert!(check::<u64>(&parts, 1).is_ok());
    }

    #[test]
    fn every_other_order_is_refused() {
        let not_ascending = tally(&[(2, 0, 0), (1, 3, 0), (3, 1, 0), (4, 2, 0)]);
        assert_eq!(wrong(&[not_ascending]), "order");
        let overtaken = tally(&[(1, 0, 1), (2, 0, 0), (3, 1, 0), (4, 2, 0)]);
        assert_eq!(wrong(&[overtaken]), "order");
        let gap = tally(&[(1, 0, 0), (2, 3, 0), (3, 1, 0), (5, 2, 0)]);
        assert_eq!(wrong(&[gap]), "sum of the numbers' squares");
        let twice = [tally(&[(1, 0, 0), (4, 1, 0)]), tally(&[(1, 2, 0), (4, 3, 0)])];
        assert_eq!(wrong(&twice), "sum of the numbers' squares");
        let mut altered = tally(&[(1, 0, 0), (2, 3, 0), (3, 1, 0), (4, 2, 0)]);
        altered.sums.checksums ^= 1;
        assert_eq!(wrong(&[altered]), "sum");
    }
}
