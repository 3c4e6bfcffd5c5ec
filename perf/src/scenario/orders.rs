//! Throughput with sequence numbers: of messages, and of states.
//!
//! In a total order, the scenario checks that:
//!
//! - the sequence numbers of a receiver increase,
//! - the messages of each sender keep their order,
//! - all receivers together get each number from 1 on, exactly once. This includes the first
//!   message of each sender, which is sent before the start.

use std::array;

use super::{Load, flow, per};
use crate::contenders::states::{Publisher, Reader, State};
use crate::contenders::{Order, OrderedReceiver, Reorder, SENDERS, Sender};
use crate::failure::{self, Failure, Result};
use crate::message::{Expected, sender_of, values};
use crate::thread_group::ThreadGroup;

/// Four senders in one order, with one receiver for all of them or one for each.
pub(super) fn total_order<C: Order>(load: &Load, receivers: usize) -> Result<f64> {
    let contender = C::open(load)?;
    ordered(contender.order(&load.with_senders(SENDERS / receivers), receivers)?, load)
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
pub(super) fn log_pipeline<C: Reorder>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    ordered(contender.reorder(load)?, load)
}

fn ordered(
    (senders, ends): (Vec<impl Sender>, Vec<impl OrderedReceiver>),
    load: &Load,
) -> Result<f64> {
    let receivers = ends.len();
    let each = load.messages_each(SENDERS);
    let mut threads = ThreadGroup::new(SENDERS + receivers, load.spin_up);
    for (nth, mut sender) in senders.into_iter().enumerate() {
        let mut values = values(nth, each + 1);
        threads.spawn("sender", move |barrier| {
            values.next().map_or(Ok(()), |first| sender.send(first))?;
            barrier.measure_start(|| {
                flow::send(&mut sender, values, 1)?;
                Ok(Tally::default())
            })
        })?;
    }
    for mut receiver in ends {
        let senders_each = SENDERS / receivers;
        threads.spawn("receiver", move |barrier| {
            let mut tally = Tally::default();
            for _ in 0..senders_each {
                let (seq, value) = receiver.recv()?;
                tally.sums.add(&mut tally.next, seq, value);
            }
            let count = each * senders_each as u64;
            barrier.measure(|| receive(&mut receiver, tally, count))
        })?;
    }
    let (took, found) = threads.join(load.timeout())?;
    check(&found, each + 1)?;
    Ok(per(took, each * SENDERS as u64))
}

fn receive(receiver: &mut impl OrderedReceiver, tally: Tally, count: u64) -> Result<Tally> {
    // As separate variables, the sums can stay in registers.
    let Tally { mut next, mut sums } = tally;
    for _ in 0..count {
        let (seq, value) = receiver.recv()?;
        sums.add(&mut next, seq, value);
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
    values: u64,
}

impl Default for Tally {
    fn default() -> Self {
        let next = array::from_fn(|index| values(index, 0).start);
        Self { next, sums: Sums::default() }
    }
}

impl Sums {
    #[inline]
    fn add(&mut self, next: &mut [u64; SENDERS], seq: u64, message: u64) {
        let next = &mut next[sender_of(message) % SENDERS];
        self.disorder |= (message ^ *next) | u64::from(seq <= self.last);
        *next += 1;
        self.last = seq;
        self.squares = self.squares.wrapping_add(seq.wrapping_mul(seq));
        self.values = self.values.wrapping_add(message);
    }
}

/// Checks the messages of all receivers together. `each` is the number of messages of each sender.
fn check(found: &[Tally], each: u64) -> Result<()> {
    let all =
        |of: fn(&Sums) -> u64| found.iter().map(|tally| of(&tally.sums)).fold(0, u64::wrapping_add);
    let expected = Expected::of((0..SENDERS).map(|index| values(index, each)));
    let square = |seq: u64| seq.wrapping_mul(seq);
    let squares = (1..=expected.count).map(square).fold(0, u64::wrapping_add);
    failure::check("order", 0, all(|sums| u64::from(sums.disorder != 0)))?;
    failure::check("sum of the numbers' squares", squares, all(|sums| sums.squares))?;
    expected.check(all(|sums| sums.values))
}

/// Publishes states beside readers that wait for changes.
///
/// A reader can skip values, but it sees them in order, and it always sees the last one. The
/// readers do not count for the end of the run.
pub(super) fn publishes<C: State>(load: &Load, readers: usize) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut publisher, all) = contender.state(readers);
    let states = values(0, load.messages_each(1));
    let count = states.end - states.start;
    let last = states.end - 1;
    let mut threads = ThreadGroup::new(1 + readers, load.spin_up);
    threads.spawn("publisher", move |barrier| {
        publisher.publish(flow::WARM_UP)?;
        barrier.measure(|| {
            for state in states {
                publisher.publish(state)?;
            }
            Ok(())
        })
    })?;
    for mut reader in all {
        threads
            .spawn("reader", move |barrier| barrier.run_unmeasured(|| read(&mut reader, last)))?;
    }
    let (took, _) = threads.join(load.timeout())?;
    Ok(per(took, count))
}

/// Reads until the last value, and checks the order of the values.
fn read(reader: &mut impl Reader, last: u64) -> Result<()> {
    let mut before = None;
    while before != Some(last) {
        let state = reader.changed()?;
        // The first value can be the warm-up.
        if before.is_some_and(|before| before >= state) {
            let what = "order of states";
            return Err(Failure::Wrong { what, sent: last, received: state });
        }
        before = Some(state);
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
            tally.sums.add(&mut tally.next, seq, values(index, 0).start + nth);
        }
        tally
    }

    fn wrong(found: &[Tally]) -> &'static str {
        match check(found, 1) {
            Err(Failure::Wrong { what, .. }) => what,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_number_once_in_the_order_of_each_sender_is_accepted() {
        let whole = tally(&[(1, 0, 0), (2, 3, 0), (3, 1, 0), (4, 2, 0)]);
        assert!(check(&[whole], 1).is_ok());
        let parts = [tally(&[(1, 0, 0), (4, 2, 0)]), tally(&[(2, 3, 0), (3, 1, 0)])];
        assert!(check(&parts, 1).is_ok());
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
        altered.sums.values ^= 1;
        assert_eq!(wrong(&[altered]), "sum");
    }
}
