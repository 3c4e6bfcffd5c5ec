//! Throughput to a group. A message counts when its last receiver has it.
//!
//! ```text
//!  broadcast, chosen     diamond
//!   S ─┬▶ R               S ─┬▶ B ─┬▶ D
//!      └▶ R                  └▶ C ─┘
//! ```

use super::{Load, flow, per};
use crate::contenders::{
    BATCH_RECEIVED, Broadcast, Choice, Choose, Diamond, GROUP_SIZE, Reading, Receiver, SENDERS,
    Sender, WorkQueue,
};
use crate::failure::Result;
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// How the receivers of a broadcast read a message.
#[derive(Clone, Copy)]
pub(super) enum Access {
    ByValue,
    /// In its slot, if the contender supports it.
    ByRef(Reading),
}

/// Each receiver gets each message.
pub(super) fn broadcast<C: Broadcast>(load: &Load, access: Access) -> Result<f64> {
    let contender = C::open(load)?;
    let (sender, receivers) = contender.broadcast(load)?;
    let values = values(0, load.messages_each(1));
    let expected = Expected::of([values.clone()]);
    let mut threads = ThreadGroup::new(1 + receivers.len(), load.spin_up);
    flow::spawn_sender(&mut threads, sender, values, load)?;
    for mut receiver in receivers {
        match access {
            Access::ByValue => flow::spawn_receiver(&mut threads, receiver, 1, expected, load)?,
            Access::ByRef(reading) => threads.spawn("reader", move |barrier| {
                receiver.recv()?;
                barrier.measure(|| read(&mut receiver, expected, reading))
            })?,
        }
    }
    flow::join(threads, expected.count, load)
}

/// Receives all expected messages by reference, and checks their sum.
fn read<R: Receiver>(receiver: &mut R, mut expected: Expected, reading: Reading) -> Result<()> {
    let mut sum = 0_u64;
    if reading == Reading::Singles && !R::READS_BATCHES {
        for _ in 0..expected.count {
            sum = sum.wrapping_add(receiver.recv_by_ref(|message| *message)?);
        }
    } else {
        while expected.count > 0 {
            let add = |message: &u64| sum = sum.wrapping_add(*message);
            expected.subtract(receiver.handle_batch_by_ref(BATCH_RECEIVED, add)?)?;
        }
    }
    expected.check(sum)
}

/// The third receiver gets a message only after the other two have handled it. They read any batches in place.
///
/// A receiver has handled a message when it asks for the next one. So the last receiver could not
/// get the warm-up message before the start, and all receive it as part of the run.
pub(super) fn diamond<C: Diamond>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (sender, receivers) = contender.diamond(load)?;
    let values = values(0, load.messages_each(1));
    let mut expected = Expected::of([values.clone()]);
    expected.add(flow::WARM_UP);
    let mut threads = ThreadGroup::new(1 + receivers.len(), load.spin_up);
    flow::spawn_sender(&mut threads, sender, values, load)?;
    for mut receiver in receivers {
        let batch = load.batch;
        threads.spawn("stage", move |barrier| {
            barrier.measure(|| {
                match batch {
                    1 => flow::receive(&mut receiver, expected, batch)?,
                    _ => read(&mut receiver, expected, Reading::Batches)?,
                }
                // This finishes the last message. A drop would lose it for the receiver behind.
                receiver.try_recv();
                Ok(())
            })
        })?;
    }
    flow::join(threads, expected.count, load)
}

/// One receiver gets each message. Mainspring uses an outbox, a peer a channel to each receiver.
///
/// The share of a receiver is not known beforehand. So the receivers receive until the sender has
/// gone, and their results are checked together.
pub(super) fn chosen<C: Choose>(load: &Load, choice: Choice) -> Result<f64> {
    /// Messages sent before the start and received after it: some for each receiver.
    const WARM_UPS: u64 = 16 * GROUP_SIZE as u64;

    let contender = C::open(load)?;
    let (mut sender, receivers) = contender.choose(load, choice)?;
    let (warm_up, values) = (values(1, WARM_UPS), values(0, load.messages_each(1)));
    let expected = Expected::of([warm_up.clone(), values.clone()]);
    let mut threads = ThreadGroup::new(1 + receivers.len(), load.spin_up);
    threads.spawn("sender", move |barrier| {
        for value in warm_up {
            sender.send(value)?;
        }
        barrier.measure_start(|| {
            for value in values {
                sender.send(value)?;
            }
            Ok(Expected::default())
        })
    })?;
    for mut receiver in receivers {
        threads.spawn("member", move |barrier| barrier.measure(|| Ok(receive(&mut receiver))))?;
    }
    let (took, received) = threads.join(load.timeout())?;
    expected.check_all(&received)?;
    Ok(per(took, expected.count))
}

/// Several senders, and several receivers that take the messages as they come. They have no warm-up.
pub(super) fn work_queue<C: WorkQueue>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (senders, receivers) = contender.work_queue(&load.with_senders(SENDERS))?;
    let each = load.messages_each(senders.len());
    let ranges = (0..senders.len()).map(|index| values(index, each));
    let expected = Expected::of(ranges.clone());
    let mut threads = ThreadGroup::new(senders.len() + receivers.len(), load.spin_up);
    for (mut sender, values) in senders.into_iter().zip(ranges) {
        threads.spawn("sender", move |barrier| {
            barrier
                .measure_start(|| flow::send(&mut sender, values, 1).map(|()| Expected::default()))
        })?;
    }
    for mut receiver in receivers {
        threads.spawn("worker", move |barrier| barrier.measure(|| Ok(receive(&mut receiver))))?;
    }
    let (took, received) = threads.join(load.timeout())?;
    expected.check_all(&received)?;
    Ok(per(took, expected.count))
}

/// Receives until the channel closes.
fn receive<R: Receiver>(receiver: &mut R) -> Expected {
    let mut received = Expected::default();
    if R::READS_BATCHES {
        while receiver.handle_batch(BATCH_RECEIVED, |message| received.add(message)).is_ok() {}
    } else {
        while let Ok(message) = receiver.recv() {
            received.add(message);
        }
    }
    received
}
