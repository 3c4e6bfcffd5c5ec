//! A stream from some senders to one receiver, each in a thread of its own.
//!
//! Before the start, each sender sends one message over each of its channels, and the receivers
//! receive them. So the figures do not include joining, allocating and the first page faults.

use std::iter;
use std::ops::Range;

use super::{Load, per};
use crate::contenders::{Reading, Receiver, Sender};
use crate::failure::Result;
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// The message that is sent before the start.
pub(super) const WARM_UP: u64 = 0;

/// The size of the batches in the scenarios that send any.
pub(super) const BATCH: usize = 32;

/// Measures the time for one message from these senders to this receiver.
pub(super) fn stream(
    senders: Vec<impl Sender>,
    receiver: impl Receiver,
    load: &Load,
) -> Result<f64> {
    let count = senders.len();
    let ranges = (0..count).map(|index| values(index, load.messages_each(count)));
    let expected = Expected::of(ranges.clone());
    let mut threads = ThreadGroup::new(count + 1, load.spin_up);
    for (sender, values) in senders.into_iter().zip(ranges) {
        spawn_sender(&mut threads, sender, values, load)?;
    }
    spawn_receiver(&mut threads, receiver, count, expected, load)?;
    join(threads, expected.count, load)
}

/// Waits for the threads, and returns the time for one of their messages.
pub(super) fn join(threads: ThreadGroup<()>, messages: u64, load: &Load) -> Result<f64> {
    let (took, _) = threads.join(load.timeout())?;
    Ok(per(took, messages))
}

/// Spawns a thread that sends these values.
pub(super) fn spawn_sender(
    threads: &mut ThreadGroup<()>,
    mut sender: impl Sender,
    values: Range<u64>,
    load: &Load,
) -> Result<()> {
    let batch = load.batch;
    threads.spawn("sender", move |barrier| {
        sender.send(WARM_UP)?;
        barrier.measure_start(|| send(&mut sender, values, batch))
    })
}

/// Sends these values in batches, or one by one if `batch` is 1.
#[inline]
pub(super) fn send(sender: &mut impl Sender, values: Range<u64>, batch: usize) -> Result<()> {
    if batch == 1 {
        for value in values {
            sender.send(value)?;
        }
        return Ok(());
    }

    // A program knows the size of its batches, so the compiler unrolls their loops.
    let Range { mut start, end } = values;
    while batch == BATCH && end - start >= BATCH as u64 {
        sender.send_batch((0..BATCH).map(|nth| start + nth as u64))?;
        start += BATCH as u64;
    }
    for values in batches(start..end, batch) {
        sender.send_batch(values)?;
    }
    Ok(())
}

/// Spawns a thread that receives the expected messages, after one warm-up message from each sender.
pub(super) fn spawn_receiver(
    threads: &mut ThreadGroup<()>,
    mut receiver: impl Receiver,
    senders: usize,
    expected: Expected,
    load: &Load,
) -> Result<()> {
    let batch = load.batch;
    threads.spawn("receiver", move |barrier| {
        for _ in 0..senders {
            receiver.recv()?;
        }
        barrier.measure(|| receive(&mut receiver, expected, batch))
    })
}

/// Receives all expected messages, and checks their sum.
pub(super) fn receive(
    receiver: &mut impl Receiver,
    expected: Expected,
    batch: usize,
) -> Result<()> {
    let reading = if batch == 1 { Reading::Singles } else { Reading::Batches };
    let mut sum = 0_u64;
    receiver.recv_exactly(expected.count, reading, |message| sum = sum.wrapping_add(message))?;
    expected.check(sum)
}

/// Splits the values into batches. The last one can be shorter.
pub(super) fn batches(values: Range<u64>, batch: usize) -> impl Iterator<Item = Range<u64>> {
    let Range { mut start, end } = values;
    iter::from_fn(move || {
        let first = start;
        start = (first + batch as u64).min(end);
        (first < end).then_some(first..start)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_batch_has_the_remaining_values() {
        let parts: Vec<_> = batches(10..75, 32).collect();
        assert_eq!(parts, [10..42, 42..74, 74..75]);
    }
}
