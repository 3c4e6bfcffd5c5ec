//! The contenders: mainspring and its peers, behind one trait for each capability.
//!
//! A scenario is generic over the capabilities that it needs. So a contender implements only what
//! its crate offers, and the compiler checks the table in `scenario/table.rs`.
//!
//! | file | has |
//! |---|---|
//! | `ends` | the calls that a scenario measures: send and receive |
//! | `id` | the names and the types of all contenders |
//! | `mainspring` | every capability |
//! | `channels` | bounded channels that block: crossbeam-channel, crossfire, flume and others |
//! | `rtrb`, `disruptor` | rings, which leave the `waiting` to their users |
//! | `broadcasts`, `select` | one sender to several receivers, and several channels to one |
//! | `sequencers`, `clocked_dispatch` | total orders |
//! | `gateways` | senders that wait for the sequence number of each message |
//! | `work_queues` | several receivers that share the messages of one channel |
//! | `states` | cells that hold the newest value |
//! | `singles` | a progress, merges, groups and stages, for single messages |
//! | `tasks`, `actors` | channels between tasks; merges, shared receivers and broadcasts between tasks |
//!
//! To add a peer, implement its capabilities, and name it in `id.rs` and `scenario/table.rs`.

pub(crate) mod actors;
mod broadcasts;
mod channels;
mod clocked_dispatch;
mod disruptor;
mod ends;
pub(crate) mod gateways;
mod id;
mod mainspring;
mod rtrb;
mod select;
mod sequencers;
pub(crate) mod singles;
pub(crate) mod states;
pub(crate) mod tasks;
mod waiting;
mod work_queues;

use std::time::Instant;

pub(crate) use self::ends::{Closed, OrderedReceiver, Receiver, Router, Sender};
pub(crate) use self::id::{ContenderId, types};
pub(crate) use self::waiting::Polled;
use crate::failure::Result;
use crate::load::Load;
use crate::message::Message;

/// One way to carry messages. Each run opens its own value, and keeps it until the run is over.
pub(crate) trait Contender: Sized + Send + Sync + 'static {
    fn open(load: &Load) -> Result<Self>;
}

impl<C: Default + Send + Sync + 'static> Contender for C {
    fn open(_: &Load) -> Result<Self> {
        Ok(Self::default())
    }
}

/// The contender's cheapest channel for one sender and one receiver.
pub(crate) trait Pair: Contender {
    fn pair<T: Message>(&self, load: &Load) -> Result<(impl Sender<T>, impl Receiver<T>)>;
}

/// Receivers to which any number of senders can be added.
pub(crate) trait FanIn: Contender {
    type Address<T: Message>;
    type Sender<T: Message>: Sender<T>;
    type Receiver<T: Message>: Receiver<T>;

    fn receiver<T: Message>(&self, load: &Load) -> Result<Addressed<Self, T>>;
    fn sender<T: Message>(&self, to: &Self::Address<T>) -> Result<Self::Sender<T>>;

    /// Opens a receiver whose channels hold `capacity` messages.
    fn small<T: Message>(&self, load: &Load, capacity: usize) -> Result<Addressed<Self, T>> {
        self.receiver(&Load { capacity, ..*load })
    }

    /// Returns a call that clones a sender, sends by the clone, and drops it. A peer's address is a sender.
    fn cloning<T: Message>(&self, to: &Self::Address<T>) -> Result<impl Fn(T) -> Result<()>> {
        Ok(move |value| Ok(self.sender(to)?.send(value)?))
    }

    /// Returns such a call for a sender whose clones share a channel.
    fn sharing<T: Message>(&self, to: &Self::Address<T>) -> Result<impl Fn(T) -> Result<()>> {
        self.cloning(to)
    }

    /// Opens senders that share one channel, as the clones of a peer's sender do.
    fn shared<T: Message>(
        &self,
        to: &Self::Address<T>,
        count: usize,
    ) -> Result<Vec<impl Sender<T>>> {
        (0..count).map(|_| self.sender(to)).collect()
    }

    /// Opens one sender that addresses several receivers.
    fn router<T: Message>(&self, to: &[Self::Address<T>]) -> Result<impl Router<T>> {
        to.iter().map(|to| self.sender(to)).collect::<Result<Vec<_>>>()
    }

    /// Completes the joining of these receivers and of all senders, if that is a separate step.
    fn complete_joins<T: Message>(&self, _receivers: &[Self::Receiver<T>]) -> Result<()> {
        Ok(())
    }
}

pub(crate) type Addressed<C, T> = (<C as FanIn>::Address<T>, <C as FanIn>::Receiver<T>);

/// A sender and its receivers.
pub(crate) type Group<S, R> = Result<(S, Vec<R>)>;

/// The number of receivers in a group.
pub(crate) const GROUP_SIZE: usize = 4;

/// One sender, and [`GROUP_SIZE`] receivers that get each of its messages.
pub(crate) trait Broadcast: Contender {
    fn broadcast<T: Message>(&self, load: &Load) -> Group<impl Sender<T>, impl Receiver<T>>;
}

/// A broadcast to three receivers, some of which get a message only after others have handled it.
pub(crate) trait Stages: Contender {
    fn stages<T: Message>(
        &self,
        load: &Load,
        shape: Shape,
    ) -> Group<impl Sender<T>, impl Receiver<T>>;
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    /// Two receivers without dependencies, and a third one behind both.
    Diamond,
    /// Three receivers, one behind the other.
    Pipeline,
}

/// One sender, and [`GROUP_SIZE`] receivers. Each message goes to one of them.
pub(crate) trait Choose: Contender {
    fn choose<T: Message>(
        &self,
        load: &Load,
        choice: Choice,
    ) -> Group<impl Sender<T>, impl Receiver<T>>;
}

/// How a sender chooses one receiver of a group.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Choice {
    /// By a hash of the message's key.
    ByKey,
    /// In turn, but receivers with free slots first.
    ByTurn,
}

/// [`SENDERS`] senders, and [`GROUP_SIZE`] receivers. The first receiver that asks gets the next message.
pub(crate) trait WorkQueue: Contender {
    fn work_queue<T: Message>(
        &self,
        load: &Load,
    ) -> Result<(Vec<impl Sender<T>>, Vec<impl Receiver<T>>)>;
}

/// Two senders, two more with another message type, and one receiver that merges their messages.
pub(crate) trait Merge: Contender {
    fn merge<T: Message>(
        &self,
        load: &Load,
    ) -> Merged<impl Sender<T>, impl Sender<T>, impl Receiver<T>>;
}

pub(crate) type Merged<A, B, R> = Result<([A; 2], [B; 2], R)>;

/// The number of senders of a total order, and of a work queue.
pub(crate) const SENDERS: usize = 4;
/// The number of workers of a log pipeline.
const WORKERS: usize = 3;

/// [`SENDERS`] senders whose messages get consecutive sequence numbers, and their receivers.
pub(crate) type Ordered<S, R> = Result<(Vec<S>, Vec<R>)>;

/// A total order in which sender n sends to receiver n modulo `receivers`.
pub(crate) trait Order: Contender {
    fn order<T: Message>(
        &self,
        load: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>>;
}

/// A total order that is split by key among [`WORKERS`] threads, and restored for one receiver.
pub(crate) trait Reorder: Contender {
    fn reorder<T: Message + Ord>(
        &self,
        load: &Load,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>>;
}

/// A channel, and a closure that takes sequence numbers of the same order without a message.
pub(crate) trait Marks: Contender {
    fn marks<T: Message>(
        &self,
        load: &Load,
    ) -> Result<(impl Sender<T>, impl OrderedReceiver<T>, impl Mark)>;
}

/// Takes the next sequence number of the order.
pub(crate) trait Mark: FnMut() -> Result<u64, Closed> + Send + 'static {}
impl<F: FnMut() -> Result<u64, Closed> + Send + 'static> Mark for F {}

/// A channel, and a clock that can be read without running the dispatcher.
pub(crate) trait Clocked {
    fn clocked<T: Message>(load: &Load) -> Result<(impl Sender<T>, impl Receiver<T>, impl Clock)>;
}

/// Returns how many messages have a sequence number, and since when.
pub(crate) trait Clock: Fn() -> (u64, Option<Instant>) + Send + 'static {}
impl<F: Fn() -> (u64, Option<Instant>) + Send + 'static> Clock for F {}

#[cfg(test)]
mod tests {
    use std::{iter, thread};

    use super::*;

    /// Scenarios check sums, which do not show a wrong order or a batch above its limit.
    fn keeps_the_order<C: Pair>() {
        for spins in [false, true] {
            let load = Load { spins, ..Load::of(64) };
            let contender = C::open(&load).unwrap();
            let (mut sender, mut receiver) = contender.pair::<u64>(&load).unwrap();
            thread::spawn(move || (0..100).try_for_each(|n| sender.send_batch(9 * n..9 * n + 9)));
            let mut received = Vec::new();
            while let Ok(value) = receiver.recv() {
                received.push(value);
                assert!(receiver.recv_batch(7, |value| received.push(value)).unwrap_or(0) <= 7);
            }
            assert!(received.into_iter().eq(0..900));
        }
    }

    #[test]
    fn each_kind_of_channel_keeps_the_order_until_the_end() {
        keeps_the_order::<types::Rtrb>();
        keeps_the_order::<types::Disruptor>();
        keeps_the_order::<types::Flume>();
        keeps_the_order::<types::Crossfire>();
        keeps_the_order::<types::Rapidfire>();
        keeps_the_order::<types::Fanring>();
    }

    #[test]
    fn each_chosen_receiver_gets_its_share() {
        let load = Load::of(64);
        for choice in [Choice::ByKey, Choice::ByTurn] {
            let (mut sender, receivers) = channels::Crossbeam.choose::<u64>(&load, choice).unwrap();
            sender.send_batch(0..64).unwrap();
            drop(sender);
            for mut receiver in receivers {
                assert!(iter::from_fn(|| receiver.recv().ok()).count() >= 8);
            }
        }
    }
}
