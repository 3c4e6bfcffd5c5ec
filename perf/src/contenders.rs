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
//! | `channels` | bounded channels that block: crossbeam-channel, crossfire and others |
//! | `rtrb`, `disruptor`, `photon_ring` | rings, which only poll |
//! | `waiting` | how a peer's thread waits, and the choice of its fastest wait |
//! | `broadcasts` | one sender to several receivers |
//! | `sequencers`, `clocked_dispatch` | total orders |
//! | `gateways` | senders into a merge, and senders that wait for the sequence number of each message |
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
mod photon_ring;
mod rtrb;
mod sequencers;
pub(crate) mod singles;
pub(crate) mod states;
pub(crate) mod tasks;
pub(crate) mod waiting;
mod work_queues;

use std::time::Instant;

pub(crate) use self::ends::{
    BATCH_RECEIVED, Closed, OrderedReceiver, Reading, Receiver, Router, Sender,
};
pub(crate) use self::id::{ContenderId, types};
pub(crate) use self::waiting::{Polled, Wait, Waits};
use crate::failure::Result;
use crate::load::Load;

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
    fn pair(&self, load: &Load) -> Result<(impl Sender + use<Self>, impl Receiver + use<Self>)>;
}

/// A peer whose user builds a group or a pipeline from separate pairs.
pub(crate) trait ByHand: Pair {}

/// Channels with several senders.
pub(crate) trait FanIn: Contender {
    type Sender: Sender;
    type Receiver: Receiver;

    fn channel(&self, load: &Load) -> Result<(Self::Sender, Self::Receiver)>;

    /// Returns a further sender to the same receiver. A peer clones its sender.
    fn new_lane(sender: &Self::Sender) -> Self::Sender;

    /// Returns a sender whose clones share one queue, as those of most peers do anyway.
    fn share(sender: Self::Sender) -> impl Sender + Clone;
}

/// Returns `count` senders: `first`, and those that `another` makes from it.
pub(crate) fn several<S>(first: S, count: usize, another: impl Fn(&S) -> S) -> Vec<S> {
    let mut senders = Vec::from_iter((1..count).map(|_| another(&first)));
    senders.push(first);
    senders
}

/// What the senders of one receiver are in mainspring. A peer has one kind of sender.
#[derive(Clone, Copy)]
pub(crate) enum Clones {
    /// Each is a `Sender` with a lane of its own.
    Lanes,
    /// They are one `SharedSender`.
    Shared,
}

impl Clones {
    /// The number of lanes that so many clones have.
    pub(crate) fn lanes(self, clones: usize) -> usize {
        match self {
            Self::Lanes => clones,
            Self::Shared => 1,
        }
    }
}

/// So many senders, each of which can send to each of as many receivers.
pub(crate) trait Routers: Contender {
    fn routers(&self, load: &Load, count: usize) -> Many<impl Router, impl Receiver>;
}

/// Some senders and some receivers.
pub(crate) type Many<S, R> = Result<(Vec<S>, Vec<R>)>;

/// A sender and its receivers.
pub(crate) type Group<S, R> = Result<(S, Vec<R>)>;

/// The number of receivers in a group.
pub(crate) const GROUP_SIZE: usize = 4;

/// One sender, and [`GROUP_SIZE`] receivers that get each of its messages.
pub(crate) trait Broadcast: Contender {
    fn broadcast(&self, load: &Load) -> Group<impl Sender, impl Receiver>;
}

/// A broadcast to three receivers. The third gets a message only after the other two have handled it.
pub(crate) trait Diamond: Contender {
    fn diamond(&self, load: &Load) -> Group<impl Sender, impl Receiver>;
}

/// One sender, and [`GROUP_SIZE`] receivers. Each message goes to one of them.
pub(crate) trait Choose: Contender {
    fn choose(&self, load: &Load, choice: Choice) -> Group<impl Sender, impl Receiver>;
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
    fn work_queue(&self, load: &Load) -> Many<impl Sender, impl Receiver>;
}

/// The number of senders of a total order, and of a work queue.
pub(crate) const SENDERS: usize = 4;
/// The number of workers of a log pipeline.
const WORKERS: usize = 3;

/// A total order in which sender n sends to receiver n modulo `receivers`.
pub(crate) trait Order: Contender {
    fn order(&self, load: &Load, receivers: usize) -> Many<impl Sender, impl OrderedReceiver>;
}

/// A total order that is split by key among [`WORKERS`] threads, and restored for one receiver.
pub(crate) trait Reorder: Contender {
    fn reorder(&self, load: &Load) -> Many<impl Sender, impl OrderedReceiver>;
}

/// A channel, and a clock that can be read without running the dispatcher.
pub(crate) trait Clocked {
    fn clocked(load: &Load) -> Result<(impl Sender, impl Receiver, impl Clock)>;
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
        let load = Load::SINGLE.with_capacity(64);
        let contender = C::open(&load).unwrap();
        let (mut sender, mut receiver) = contender.pair(&load).unwrap();
        thread::spawn(move || (0..100).try_for_each(|n| sender.send_batch(9 * n..9 * n + 9)));
        let mut received = Vec::new();
        while let Ok(value) = receiver.recv() {
            received.push(value);
            assert!(receiver.handle_batch(7, |value| received.push(value)).unwrap_or(0) <= 7);
        }
        assert!(received.into_iter().eq(0..900));
    }

    #[test]
    fn each_kind_of_channel_keeps_the_order_until_the_end() {
        keeps_the_order::<types::Rtrb>();
        keeps_the_order::<types::RtrbChunks>();
        keeps_the_order::<types::Disruptor>();
        keeps_the_order::<types::Crossfire>();
        keeps_the_order::<types::Rapidfire>();
        keeps_the_order::<types::Fanring>();
    }

    /// The messages that four senders of 64 slots can send to a receiver that does not read.
    fn buffered<C: FanIn>() -> usize {
        let load = Load::SINGLE.with_capacity(64).with_senders(4);
        let contender = C::open(&load).unwrap();
        let (sender, _receiver) = contender.channel(&load).unwrap();
        let fill = |sender: &mut C::Sender| (0..).take_while(|&nth| sender.try_send(nth)).count();
        several(sender, 4, C::new_lane).iter_mut().map(fill).sum()
    }

    #[test]
    fn a_shared_channel_holds_as_much_as_the_lanes_of_its_senders() {
        assert_eq!(buffered::<types::Mainspring>(), 256);
        assert_eq!(buffered::<types::Crossbeam>(), 256);
        assert_eq!(buffered::<types::Crossfire>(), 256);
        assert_eq!(buffered::<types::Rapidfire>(), 256);
        assert_eq!(buffered::<types::Fanring>(), 256);
    }

    #[test]
    fn each_chosen_receiver_gets_its_share() {
        for choice in [Choice::ByKey, Choice::ByTurn] {
            let (mut sender, receivers) =
                channels::Crossbeam.choose(&Load::SINGLE, choice).unwrap();
            sender.send_batch(0..64).unwrap();
            drop(sender);
            for mut receiver in receivers {
                assert!(iter::from_fn(|| receiver.recv().ok()).count() >= 8);
            }
        }
    }
}
