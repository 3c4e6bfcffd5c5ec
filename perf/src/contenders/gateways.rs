//! Senders that learn the sequence number of each message before their call returns, and what stands in for them.
//!
//! A select has no order, and only sends. The mutex counts the messages of one channel. [`Plain`] is mainspring
//! without the order between its channels: the least that a stamped message could cost.

use std::hint::black_box;
use std::iter::repeat_with;

use mainspring::{Merge, SharedSender};

use super::actors::TaskMerge;
use super::channels::{Crossbeam, TokioMpsc};
use super::disruptor::Disruptor;
use super::mainspring::Mainspring;
use super::select::Select;
use super::sequencers::MutexSequencer;
use super::singles::Inputs;
use super::tasks::{TaskReceiver, TaskSender};
use super::{Closed, Contender, FanIn, Receiver, Sender};
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::{Message, Sequenced};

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
    type Inputs<T: Message>: Inputs<T>;

    /// Opens `channels` channels for `gateways` threads.
    fn gateways<T: Message>(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        way: Way,
    ) -> Opened<impl Sender<T>, Self::Inputs<T>>;
}

/// One receiver with several senders.
pub(crate) trait Stamped: Contender {
    fn stamped<T: Message>(
        &self,
        load: &Load,
        senders: usize,
    ) -> Result<(Vec<impl Sender<T>>, impl Receiver<T>)>;
}

/// Two channels that one task reads together.
pub(crate) trait TaskGateways: Contender {
    fn task_gateways<T: Message>(
        &self,
        load: &Load,
        way: Way,
    ) -> Result<([impl TaskSender<T> + Clone; 2], impl TaskReceiver<T>)>;
}

/// Gives each gateway the same number of senders.
fn deal<S>(senders: impl ExactSizeIterator<Item = S>, gateways: usize) -> Vec<Vec<S>> {
    let (each, mut senders) = (senders.len() / gateways, senders);
    (0..gateways).map(|_| senders.by_ref().take(each).collect()).collect()
}

/// A sender of mainspring, and the call by which it sends.
#[derive(Clone)]
enum Gateway<T: Message> {
    Plain(mainspring::Sender<T>),
    Stamping(mainspring::Sender<T>),
    Shared(SharedSender<T>),
}

impl<T: Message> Sender<T> for Gateway<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        let seq = match self {
            Self::Plain(sender) => return Sender::send(sender, value),
            Self::Stamping(sender) => sender.send_stamped(value),
            Self::Shared(sender) => sender.send_stamped(value),
        };
        black_box(seq.map_err(|_| Closed)?);
        Ok(())
    }
}

impl<T: Message> TaskSender<T> for Gateway<T> {
    #[inline]
    async fn send(&mut self, value: T) -> Result<(), Closed> {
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
    fn merged<T: Message>(&self, channels: usize, way: Way) -> Result<(Vec<Gateway<T>>, Merge<T>)> {
        let channel = |nth: usize| {
            let (sender, mut receiver) = self.0.channel::<T>();
            match way {
                Way::Shared => (Gateway::Shared(sender.into_shared()), Merge::from(receiver)),
                Way::Plain => (Gateway::Plain(sender), Merge::from(receiver)),
                Way::Mixed if nth % 2 == 1 => (Gateway::Plain(sender), Merge::from(receiver)),
                Way::Own | Way::Mixed => (Gateway::Stamping(sender), Merge::from(receiver)),
                Way::Watched => {
                    // The input keeps the handle.
                    let progress = receiver.progress();
                    let keep = move |value| (&progress, value).1;
                    (Gateway::Stamping(sender), receiver.map_then(keep, T::of(0)))
                }
            }
        };
        let (senders, inputs): (_, Vec<_>) = (0..channels).map(channel).unzip();
        Ok((senders, Merge::new(inputs).map_err(Failure::set_up)?))
    }
}

impl Gateways for Mainspring {
    type Inputs<T: Message> = Merge<T>;

    fn gateways<T: Message>(
        &self,
        _: &Load,
        gateways: usize,
        channels: usize,
        way: Way,
    ) -> Opened<impl Sender<T>, Merge<T>> {
        let (senders, merge) = self.merged(channels, way)?;
        match way {
            Way::Shared => Ok((vec![senders; gateways], merge)),
            _ => Ok((deal(senders.into_iter(), gateways), merge)),
        }
    }
}

impl Stamped for Mainspring {
    fn stamped<T: Message>(
        &self,
        _: &Load,
        senders: usize,
    ) -> Result<(Vec<impl Sender<T>>, impl Receiver<T>)> {
        let (sender, receiver) = self.0.channel::<T>();
        Ok((vec![Gateway::Stamping(sender); senders], receiver))
    }
}

impl TaskGateways for Mainspring {
    fn task_gateways<T: Message>(
        &self,
        _: &Load,
        way: Way,
    ) -> Result<([impl TaskSender<T> + Clone; 2], impl TaskReceiver<T>)> {
        let (senders, merge) = self.merged::<T>(2, way)?;
        let senders = <[_; 2]>::try_from(senders);
        Ok((senders.map_err(|_| Failure::set_up("a sender is missing"))?, merge))
    }
}

/// Mainspring with `send` in place of `send_stamped`.
pub(crate) struct Plain(Mainspring);

impl Contender for Plain {
    fn open(load: &Load) -> Result<Self> {
        Mainspring::open(load).map(Self)
    }
}

impl Gateways for Plain {
    type Inputs<T: Message> = Merge<T>;

    fn gateways<T: Message>(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender<T>, Merge<T>> {
        self.0.gateways(load, gateways, channels, Way::Plain)
    }
}

impl Stamped for Plain {
    fn stamped<T: Message>(
        &self,
        _: &Load,
        senders: usize,
    ) -> Result<(Vec<impl Sender<T>>, impl Receiver<T>)> {
        let (sender, receiver) = self.0.0.channel::<T>();
        Ok((vec![sender; senders], receiver))
    }
}

impl Gateways for Select {
    type Inputs<T: Message> = Vec<crossbeam_channel::Receiver<T>>;

    fn gateways<T: Message>(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender<T>, Self::Inputs<T>> {
        let (senders, receivers): (Vec<_>, _) =
            (0..channels).map(|_| crossbeam_channel::bounded::<T>(load.capacity)).unzip();
        Ok((deal(senders.into_iter(), gateways), receivers))
    }
}

/// All channels are one.
impl Gateways for MutexSequencer<Crossbeam> {
    type Inputs<T: Message> = WithoutSeq<crossbeam_channel::Receiver<Sequenced<T>>>;

    fn gateways<T: Message>(
        &self,
        load: &Load,
        gateways: usize,
        _: usize,
        _: Way,
    ) -> Opened<impl Sender<T>, Self::Inputs<T>> {
        let (senders, receiver) = Self::channel(load, gateways);
        Ok((deal(senders.into_iter(), gateways), WithoutSeq(receiver)))
    }
}

/// Receives messages, and discards their sequence numbers.
pub(crate) struct WithoutSeq<R>(R);

impl<T: Message, R: Receiver<Sequenced<T>>> Inputs<T> for WithoutSeq<R> {
    fn reader(&mut self) -> impl FnMut() -> Result<T, Closed> {
        || self.0.recv().map(|message| message.value)
    }
}

/// The ring for several producers, which returns the position of each message.
impl Stamped for Disruptor {
    fn stamped<T: Message>(
        &self,
        load: &Load,
        senders: usize,
    ) -> Result<(Vec<impl Sender<T>>, impl Receiver<T>)> {
        let (address, receiver) = self.receiver::<T>(load)?;
        let senders = repeat_with(|| self.sender(&address)).take(senders);
        Ok((senders.collect::<Result<_>>()?, receiver))
    }
}

impl TaskGateways for TokioMpsc {
    fn task_gateways<T: Message>(
        &self,
        load: &Load,
        _: Way,
    ) -> Result<([impl TaskSender<T> + Clone; 2], impl TaskReceiver<T>)> {
        self.merge::<T>(load.capacity)
    }
}
