//! Throughput to a group. A message counts when its last receiver has it.
//!
//! ```text
//!  broadcast, chosen     diamond               pipeline
//!   S ─┬▶ R               S ─┬▶ B ─┬▶ D         S ─▶ B ─▶ C ─▶ D
//!      └▶ R                  └▶ C ─┘
//! ```

use super::{BATCH_RECEIVED, Figures, Load, MESSAGE, flow, per};
use crate::contenders::{
    Broadcast, Choice, Choose, GROUP_SIZE, Receiver, Sender, Shape, Stages, WorkQueue,
};
use crate::failure::Result;
use crate::message::{Expected, Message, values};
use crate::thread_group::ThreadGroup;

/// How the receivers of a broadcast read a message.
#[derive(Clone, Copy)]
pub(super) enum Access {
    ByValue,
    /// In its slot, if the contender supports it. The disruptor does so only in batches.
    ByRef,
}

/// Each receiver gets each message.
pub(super) fn broadcast<C: Broadcast, T: Message>(load: &Load, access: Access) -> Figures {
    let (contender, batch) = (C::open(load)?, load.batch);
    let (sender, receivers) = contender.broadcast::<T>(load)?;
    let values = values(0, load.messages_each(1));
    let expected = Expected::of::<T>([values.clone()]);
    let mut threads = ThreadGroup::new(1 + receivers.len(), load.spin_up);
    flow::spawn_sender(&mut threads, sender, values, load)?;
    for mut receiver in receivers {
        match access {
            Access::ByValue => flow::spawn_receiver(&mut threads, receiver, 1, expected, load)?,
            Access::ByRef => threads.spawn("reader", move |barrier| {
                receiver.recv()?;
                barrier.measure(|| read(&mut receiver, expected, batch))
            })?,
        }
    }
    flow::join(threads, expected.count, load)
}

/// Receives all expected messages by reference, and checks their sum.
fn read<T: Message>(
    receiver: &mut impl Receiver<T>,
    mut expected: Expected,
    batch: usize,
) -> Result<()> {
    let mut sum = 0_u64;
    if batch == 1 {
        for _ in 0..expected.count {
            sum = sum.wrapping_add(receiver.recv_by_ref(T::checksum)?);
        }
    } else {
        while expected.count > 0 {
            let add = |message: &T| sum = sum.wrapping_add(message.checksum());
            expected.subtract(receiver.recv_batch_by_ref(BATCH_RECEIVED, add)?)?;
        }
    }
    expected.check(sum)
}

/// Some receivers get a message only after others have handled it. They read batches in place.
///
/// A receiver has handled a message when it asks for the next one. So the last receiver could not
/// get the warm-up message before the start, and all receive it as part of the run.
pub(super) fn staged<C: Stages, T: Message>(load: &Load, shape: Shape) -> Figures {
    let contender = C::open(load)?;
    let (sender, receivers) = contender.stages::<T>(load, shape)?;
    let values = values(0, load.messages_each(1));
    let mut expected = Expected::of::<T>([values.clone()]);
    expected.add::<T>(flow::WARM_UP);
    let mut threads = ThreadGroup::new(1 + receivers.len(), load.spin_up);
    flow::spawn_sender(&mut threads, sender, values, load)?;
    for mut receiver in receivers {
        match load.batch {
            1 => flow::spawn_receiver(&mut threads, receiver, 0, expected, load)?,
            batch => threads.spawn("stage", move |barrier| {
                barrier.measure(|| read(&mut receiver, expected, batch))
            })?,
        }
    }
    flow::join(threads, expected.count, load)
}

/// One receiver gets each message. Mainspring uses an outbox, a peer a channel to each receiver.
///
/// The share of a receiver is not known beforehand. So the receivers receive until the sender has
/// gone, and their results are checked together.
pub(super) fn chosen<C: Choose, T: Message>(load: &Load, choice: Choice) -> Figures {
    /// Messages sent before the start and received after it: some for each receiver.
    const WARM_UPS: u64 = 16 * GROUP_SIZE as u64;

    let contender = C::open(load)?;
    let (mut sender, receivers) = contender.choose::<T>(load, choice)?;
    let (warm_up, values) = (values(1, WARM_UPS), values(0, load.messages_each(1)));
    let expected = Expected::of::<T>([warm_up.clone(), values.clone()]);
    let mut threads = ThreadGroup::new(1 + receivers.len(), load.spin_up);
    threads.spawn("sender", move |barrier| {
        for value in warm_up {
            sender.send(T::of(value))?;
        }
        barrier.measure_start(|| {
            for value in values {
                sender.send(T::of(value))?;
            }
            Ok(Expected::default())
        })
    })?;
    for mut receiver in receivers {
        threads.spawn("member", move |barrier| barrier.measure(|| Ok(receive(&mut receiver))))?;
    }
    let (took, received) = threads.join(load.timeout())?;
    expected.check_all(&received)?;
    Ok(vec![per(MESSAGE, took, expected.count)])
}

/// Several senders, and several receivers that take the messages as they come. They have no warm-up.
pub(super) fn work_queue<C: WorkQueue, T: Message>(load: &Load) -> Figures {
    let contender = C::open(load)?;
    let (senders, receivers) = contender.work_queue::<T>(load)?;
    let each = load.messages_each(senders.len());
    let ranges = (0..senders.len()).map(|index| values(index, each));
    let expected = Expected::of::<T>(ranges.clone());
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
    Ok(vec![per(MESSAGE, took, expected.count)])
}

/// Receives until the channel closes.
fn receive<T: Message>(receiver: &mut impl Receiver<T>) -> Expected {
    let mut received = Expected::default();
    while let Ok(message) = receiver.recv() {
        received.count += 1;
        received.sum = received.sum.wrapping_add(message.checksum());
    }
    received
}
