//! Senders into a merge, senders that learn the sequence number of each message, and what stands in for them.
//!
//! A select has no order, and one channel has no separate capacities. [`Variant::Plain`] is mainspring with `send` in
//! place of `send_stamped`: the least that a stamped message could cost.

use std::hint::black_box;

use mainspring::{Broadcaster, Merge, SharedSender};

use super::actors::TaskMerge;
use super::channels::{Bounded, Crossbeam};
use super::mainspring::Mainspring;
use super::singles::Inputs;
use super::tasks::{TaskReceiver, TaskSender, TokioMpsc};
use super::waiting::Polling;
use super::{Closed, Contender, Receiver, Sender, several};
use crate::failure::{Failure, Result};
use crate::load::{Load, Variant};

/// How the gateways of mainspring send. A peer has one way.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// Each channel has one gateway, which calls `send_stamped`.
    Own,
    /// As `Plain`. Each input publishes its progress and tells of its end, as the inputs of a journal do.
    Watched,
    /// As `Own`. Every second channel has plain messages.
    Mixed,
    /// As `Own`. All channels have plain messages.
    Plain,
    /// Each gateway has a clone of each channel's `SharedSender`.
    Shared,
    /// The merge has two inputs, and each channel is a lane to one of them. All have plain messages.
    Lanes,
    /// Each channel is a group with a `Broadcaster`, and the merge reads a member of each.
    Broadcasts,
}

/// The senders of each gateway, and the inputs of the reader.
pub(crate) type Opened<S, I> = Result<(Vec<Vec<S>>, I)>;

/// Channels that one thread reads together.
pub(crate) trait Gateways: Contender {
    type Inputs: Inputs;

    /// Opens `channels` channels for `gateways` threads.
    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        way: Way,
    ) -> Opened<impl Sender, Self::Inputs>;
}

/// One receiver with several senders.
pub(crate) trait Stamped: Contender {
    fn stamped(&self, load: &Load, senders: usize) -> Result<(Vec<impl Sender>, impl Receiver)>;
}

/// Two channels that one task reads together.
pub(crate) trait TaskGateways: Contender {
    /// Gives each of `tasks` gateways a sender to each channel.
    fn task_gateways(
        &self,
        load: &Load,
        tasks: usize,
        way: Way,
    ) -> Opened<impl TaskSender, impl TaskReceiver>;
}

/// The load of a peer that has one channel in place of several.
///
/// That channel has the slots of at most four. A larger ring would leave the cache, and only slow the peer down.
pub(super) fn as_one_channel(load: &Load, channels: usize) -> Load {
    load.with_senders(channels.min(4))
}

/// Gives each gateway the same number of senders.
pub(super) fn deal<S>(senders: impl ExactSizeIterator<Item = S>, gateways: usize) -> Vec<Vec<S>> {
    let (each, mut senders) = (senders.len() / gateways, senders);
    (0..gateways).map(|_| senders.by_ref().take(each).collect()).collect()
}

/// A sender of mainspring, and the call by which it sends.
enum Gateway {
    Plain(mainspring::Sender<u64>),
    Stamping(mainspring::Sender<u64>),
    Shared(SharedSender<u64>),
    Broadcasting(Broadcaster<u64>),
}

impl Gateway {
    /// Returns a further sender of the same kind, to the same channel.
    fn another(&self) -> Self {
        match self {
            Self::Plain(sender) => Self::Plain(sender.new_lane()),
            Self::Stamping(sender) => Self::Stamping(sender.new_lane()),
            Self::Shared(sender) => Self::Shared(sender.clone()),
            Self::Broadcasting(sender) => Self::Broadcasting(sender.new_lane()),
        }
    }
}

/// Gives each gateway a sender to each channel.
fn to_each_channel(senders: Vec<Gateway>, gateways: usize) -> Vec<Vec<Gateway>> {
    several(senders, gateways, |senders| senders.iter().map(Gateway::another).collect())
}

impl Sender for Gateway {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        let seq = match self {
            Self::Plain(sender) => return Sender::send(sender, value),
            Self::Broadcasting(sender) => return Sender::send(sender, value),
            Self::Stamping(sender) => sender.send_stamped(value),
            Self::Shared(sender) => sender.send_stamped(value),
        };
        black_box(seq.map_err(|_| Closed)?);
        Ok(())
    }
}

impl TaskSender for Gateway {
    #[inline]
    async fn send(&mut self, value: u64) -> Result<(), Closed> {
        let seq = match self {
            Self::Plain(sender) => return TaskSender::send(sender, value).await,
            Self::Broadcasting(sender) => return TaskSender::send(sender, value).await,
            Self::Stamping(sender) => sender.send_stamped_async(value).await,
            Self::Shared(sender) => sender.send_stamped_async(value).await,
        };
        black_box(seq.map_err(|_| Closed)?);
        Ok(())
    }
}

impl Mainspring {
    /// Opens the channels of a merge.
    fn merged(&self, channels: usize, way: Way) -> Result<(Vec<Gateway>, Merge<u64>)> {
        let count = if way == Way::Lanes { 2 } else { channels };
        let (mut senders, inputs): (Vec<_>, Vec<_>) =
            (0..count).map(|nth| self.input(nth, way)).unzip();
        for nth in count..channels {
            senders.push(senders[nth % count].another());
        }
        Ok((senders, Merge::new(inputs).map_err(Failure::set_up)?))
    }

    /// Opens one input of a merge.
    fn input(&self, nth: usize, way: Way) -> (Gateway, Merge<u64>) {
        if way == Way::Broadcasts {
            let group = self.0.group();
            let member = group.subscribe();
            return (Gateway::Broadcasting(group.broadcaster()), Merge::from(member));
        }

        let (sender, mut receiver) = self.0.channel();
        let gateway = match way {
            Way::Shared => Gateway::Shared(sender.into_shared()),
            Way::Own => Gateway::Stamping(sender),
            Way::Mixed if nth.is_multiple_of(2) => Gateway::Stamping(sender),
            _ => Gateway::Plain(sender),
        };
        if way == Way::Watched {
            // The input keeps the handle.
            let progress = receiver.progress();
            return (gateway, receiver.map_then(move |value| (&progress, value).1, 0));
        }
        (gateway, Merge::from(receiver))
    }
}

impl Gateways for Mainspring {
    type Inputs = Merge<u64>;

    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        way: Way,
    ) -> Opened<impl Sender, Merge<u64>> {
        let way = if load.variant == Variant::Plain { Way::Plain } else { way };
        let (senders, merge) = self.merged(channels, way)?;
        match way {
            Way::Shared => Ok((to_each_channel(senders, gateways), merge)),
            _ => Ok((deal(senders.into_iter(), gateways), merge)),
        }
    }
}

impl Stamped for Mainspring {
    fn stamped(&self, load: &Load, senders: usize) -> Result<(Vec<impl Sender>, impl Receiver)> {
        let (sender, receiver) = self.0.channel();
        let gateway =
            if load.variant == Variant::Plain { Gateway::Plain } else { Gateway::Stamping };
        Ok((several(gateway(sender), senders, Gateway::another), receiver))
    }
}

impl TaskGateways for Mainspring {
    fn task_gateways(
        &self,
        _: &Load,
        tasks: usize,
        way: Way,
    ) -> Opened<impl TaskSender, impl TaskReceiver> {
        let (senders, merge) = self.merged(2, way)?;
        Ok((to_each_channel(senders, tasks), merge))
    }
}

#[derive(Default)]
pub(crate) struct Select;

impl Gateways for Select {
    type Inputs = Vec<crossbeam_channel::Receiver<u64>>;

    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender, Self::Inputs> {
        let (senders, receivers): (Vec<_>, _) =
            (0..channels).map(|_| crossbeam_channel::bounded(load.capacity)).unzip();
        Ok((deal(senders.into_iter().map(Polling), gateways), receivers))
    }
}

/// All channels are one.
impl<B: Bounded> Gateways for B {
    type Inputs = B::Rx<u64>;

    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender, Self::Inputs> {
        let (sender, receiver) = B::mpsc(&as_one_channel(load, channels));
        Ok((vec![vec![sender]; gateways], receiver))
    }
}

/// One channel of crossbeam, whose message is an enum with a variant for each of two inputs.
#[derive(Default)]
pub(crate) struct OneEnum;

#[derive(Clone, Copy)]
enum Request {
    Order(u64),
    Cancel(u64),
}

pub(crate) struct Requests(Polling<crossbeam_channel::Receiver<Request>>);

struct Requester {
    to: Polling<crossbeam_channel::Sender<Request>>,
    cancels: bool,
}

impl Gateways for OneEnum {
    type Inputs = Requests;

    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender, Requests> {
        let (to, receiver) = Crossbeam::mpsc(&as_one_channel(load, channels));
        let senders = (0..channels).map(|nth| Requester { to: to.clone(), cancels: nth % 2 == 1 });
        Ok((deal(senders, gateways), Requests(receiver)))
    }
}

impl Sender for Requester {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        let request = if self.cancels { Request::Cancel(value) } else { Request::Order(value) };
        self.to.send(request)
    }
}

impl Inputs for Requests {
    fn reader(&mut self) -> impl FnMut() -> Result<u64, Closed> {
        || match self.0.recv()? {
            Request::Order(value) | Request::Cancel(value) => Ok(value),
        }
    }
}

impl TaskGateways for TokioMpsc {
    fn task_gateways(
        &self,
        load: &Load,
        tasks: usize,
        _: Way,
    ) -> Opened<impl TaskSender, impl TaskReceiver> {
        let (senders, receiver) = self.merge(load)?;
        Ok((vec![senders.into(); tasks], receiver))
    }
}
