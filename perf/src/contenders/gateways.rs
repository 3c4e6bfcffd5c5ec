//! Senders that learn the sequence number of each message before their call returns, and what stands in for them.
//!
//! A select has no order, and only sends. [`Variant::Plain`] is mainspring without the order between its channels: the
//! least that a stamped message could cost.

use std::hint::black_box;

use mainspring::{Merge, SharedSender};

use super::actors::TaskMerge;
use super::channels::Crossbeam;
use super::mainspring::Mainspring;
use super::singles::Inputs;
use super::tasks::{TaskReceiver, TaskSender, TokioMpsc};
use super::{Closed, Contender, Receiver, Sender};
use crate::failure::{Failure, Result};
use crate::load::{Load, Variant};

/// How the gateways of mainspring send. A peer has one way.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// Each channel has one gateway.
    Own,
    /// As `Own`. Each input publishes its progress and tells of its end, as the inputs of a journal do.
    Watched,
    /// As `Own`. Every second channel has plain messages.
    Mixed,
    /// As `Own`. All channels have plain messages.
    Plain,
    /// Each gateway has a clone of each channel's `SharedSender`.
    Shared,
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
    fn task_gateways(
        &self,
        load: &Load,
        way: Way,
    ) -> Result<([impl TaskSender + Clone; 2], impl TaskReceiver)>;
}

/// Gives each gateway the same number of senders.
fn deal<S>(senders: impl ExactSizeIterator<Item = S>, gateways: usize) -> Vec<Vec<S>> {
    let (each, mut senders) = (senders.len() / gateways, senders);
    (0..gateways).map(|_| senders.by_ref().take(each).collect()).collect()
}

/// A sender of mainspring, and the call by which it sends.
#[derive(Clone)]
enum Gateway {
    Plain(mainspring::Sender<u64>),
    Stamping(mainspring::Sender<u64>),
    Shared(SharedSender<u64>),
}

impl Sender for Gateway {
    #[inline]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        let seq = match self {
            Self::Plain(sender) => return Sender::send(sender, value),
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
        let channel = |nth: usize| {
            let (sender, mut receiver) = self.0.channel();
            match way {
                Way::Shared => (Gateway::Shared(sender.into_shared()), Merge::from(receiver)),
                Way::Plain => (Gateway::Plain(sender), Merge::from(receiver)),
                Way::Mixed if nth % 2 == 1 => (Gateway::Plain(sender), Merge::from(receiver)),
                Way::Own | Way::Mixed => (Gateway::Stamping(sender), Merge::from(receiver)),
                Way::Watched => {
                    // The input keeps the handle.
                    let progress = receiver.progress();
                    let keep = move |value| (&progress, value).1;
                    (Gateway::Stamping(sender), receiver.map_then(keep, 0))
                }
            }
        };
        let (senders, inputs): (_, Vec<_>) = (0..channels).map(channel).unzip();
        Ok((senders, Merge::new(inputs).map_err(Failure::set_up)?))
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
            Way::Shared => Ok((vec![senders; gateways], merge)),
            _ => Ok((deal(senders.into_iter(), gateways), merge)),
        }
    }
}

impl Stamped for Mainspring {
    fn stamped(&self, load: &Load, senders: usize) -> Result<(Vec<impl Sender>, impl Receiver)> {
        let (sender, receiver) = self.0.channel();
        let gateway =
            if load.variant == Variant::Plain { Gateway::Plain } else { Gateway::Stamping };
        Ok((vec![gateway(sender); senders], receiver))
    }
}

impl TaskGateways for Mainspring {
    fn task_gateways(
        &self,
        _: &Load,
        way: Way,
    ) -> Result<([impl TaskSender + Clone; 2], impl TaskReceiver)> {
        let (senders, merge) = self.merged(2, way)?;
        let senders = <[_; 2]>::try_from(senders);
        Ok((senders.map_err(|_| Failure::set_up("a sender is missing"))?, merge))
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
        Ok((deal(senders.into_iter(), gateways), receivers))
    }
}

/// All channels are one.
impl Gateways for Crossbeam {
    type Inputs = crossbeam_channel::Receiver<u64>;

    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender, Self::Inputs> {
        let (sender, receiver) = crossbeam_channel::bounded(channels * load.capacity);
        Ok((vec![vec![sender]; gateways], receiver))
    }
}

impl TaskGateways for TokioMpsc {
    fn task_gateways(
        &self,
        load: &Load,
        _: Way,
    ) -> Result<([impl TaskSender + Clone; 2], impl TaskReceiver)> {
        self.merge(load)
    }
}
