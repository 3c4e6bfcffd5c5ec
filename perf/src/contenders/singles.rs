//! What a program does with an order, for single messages between threads: progress, merges, groups and stages.
//!
//! The peers have no order. Each stands for what a user of its crate would write instead.

use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Release};
use std::time::Duration;

use crossbeam_channel::bounded;
use mainspring::{Merge, Progress, Seq};
use tokio::sync::broadcast;

use super::broadcasts::TokioBroadcast;
use super::channels::Crossbeam;
use super::mainspring::Mainspring;
use super::select::Select;
use super::{Closed, Contender, Group, Receiver, Sender};
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::Message;

/// A channel whose receiver publishes how far it has got, so that other threads could read that.
pub(crate) trait Watched: Contender {
    fn watched<T: Message>(&self, load: &Load) -> (impl Sender<T>, impl Receiver<T>);
}

/// A receiver, and the handle by which other threads would read its progress.
struct WithProgress<R, P> {
    receiver: R,
    progress: P,
}

impl Watched for Mainspring {
    fn watched<T: Message>(&self, _: &Load) -> (impl Sender<T>, impl Receiver<T>) {
        let (sender, mut receiver) = self.0.channel::<T>();
        let progress = receiver.progress();
        (sender, WithProgress { receiver, progress })
    }
}

impl<T, R: Receiver<T>> Receiver<T> for WithProgress<R, Progress> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        self.receiver.recv()
    }

    #[inline]
    fn try_recv(&mut self) -> Option<T> {
        self.receiver.try_recv()
    }
}

/// The peer's progress is the key of its last message, in an atomic.
impl Watched for Crossbeam {
    fn watched<T: Message>(&self, load: &Load) -> (impl Sender<T>, impl Receiver<T>) {
        let (sender, receiver) = bounded::<T>(load.capacity);
        (sender, WithProgress { receiver, progress: Arc::new(AtomicU64::new(0)) })
    }
}

impl<R> WithProgress<R, Arc<AtomicU64>> {
    #[inline]
    fn publish(&self, message: &impl Message) {
        // Release: a reader of the progress would load it with Acquire.
        black_box(&self.progress).store(message.key(), Release);
    }
}

impl<T: Message, R: Receiver<T>> Receiver<T> for WithProgress<R, Arc<AtomicU64>> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        self.receiver.recv().inspect(|message| self.publish(message))
    }

    #[inline]
    fn try_recv(&mut self) -> Option<T> {
        self.receiver.try_recv().inspect(|message| self.publish(message))
    }
}

/// Any number of channels that one thread reads together.
pub(crate) trait MergeMany: Contender {
    fn merge_many<T: Message>(
        &self,
        load: &Load,
        channels: usize,
    ) -> Result<(Vec<impl Sender<T>>, impl Inputs<T>)>;
}

/// The receiving ends of several channels.
pub(crate) trait Inputs<T>: Send + 'static {
    /// Returns a call that waits for a message of any channel. It borrows the ends, as crossbeam's `Select` does.
    fn reader(&mut self) -> impl FnMut() -> Result<T, Closed>;

    /// Receives `count` messages, in batches of at most `max` if the contender has such a call.
    #[inline]
    fn read(&mut self, count: u64, _max: usize, mut take: impl FnMut(T)) -> Result<(), Closed> {
        let mut receive = self.reader();
        (0..count).try_for_each(|_| receive().map(&mut take))
    }
}

impl MergeMany for Mainspring {
    fn merge_many<T: Message>(
        &self,
        _: &Load,
        channels: usize,
    ) -> Result<(Vec<impl Sender<T>>, impl Inputs<T>)> {
        let (senders, receivers): (_, Vec<_>) =
            (0..channels).map(|_| self.0.channel::<T>()).unzip();
        Ok((senders, Merge::<T>::new(receivers).map_err(Failure::set_up)?))
    }
}

impl<T: Message> Inputs<T> for Merge<T> {
    fn reader(&mut self) -> impl FnMut() -> Result<T, Closed> {
        || Receiver::recv(self)
    }

    #[inline]
    fn read(&mut self, count: u64, max: usize, mut take: impl FnMut(T)) -> Result<(), Closed> {
        if max == 1 {
            return (0..count).try_for_each(|_| Receiver::recv(self).map(&mut take));
        }
        let mut left = count as usize;
        while left > 0 {
            left -= Receiver::recv_batch(self, max.min(left), &mut take)?;
        }
        Ok(())
    }
}

impl MergeMany for Select {
    fn merge_many<T: Message>(
        &self,
        load: &Load,
        channels: usize,
    ) -> Result<(Vec<impl Sender<T>>, impl Inputs<T>)> {
        Ok((0..channels).map(|_| bounded::<T>(load.capacity)).unzip::<_, _, Vec<_>, Vec<_>>())
    }
}

impl<T: Message> Inputs<T> for Vec<crossbeam_channel::Receiver<T>> {
    fn reader(&mut self) -> impl FnMut() -> Result<T, Closed> {
        let receivers = &*self;
        let mut select = crossbeam_channel::Select::new();
        for receiver in receivers {
            select.recv(receiver);
        }
        move || {
            let ready = select.select();
            let receiver = &receivers[ready.index()];
            ready.recv(receiver).map_err(|_| Closed)
        }
    }
}

/// A broadcast that members can join and leave at any time.
pub(crate) trait OpenGroup: Contender {
    fn open_group<T: Message>(&self, load: &Load) -> (impl Sender<T>, impl Members<T>);
}

/// Adds members to a broadcast.
pub(crate) trait Members<T>: Send + 'static {
    type Member: Receiver<T>;

    /// Adds a member of the contender's usual kind.
    fn join(&self) -> Self::Member;

    /// Adds a member that would miss messages instead of blocking the sender.
    #[inline]
    fn join_skipping(&self) -> Self::Member {
        self.join()
    }
}

impl OpenGroup for Mainspring {
    fn open_group<T: Message>(&self, _: &Load) -> (impl Sender<T>, impl Members<T>) {
        let group = self.0.group::<T>();
        (group.broadcaster(), group)
    }
}

impl<T: Message> Members<T> for mainspring::Group<T> {
    type Member = mainspring::Receiver<T>;

    #[inline]
    fn join(&self) -> Self::Member {
        self.subscribe()
    }

    #[inline]
    fn join_skipping(&self) -> Self::Member {
        self.subscribe_skipping()
    }
}

/// The sender overwrites unread messages. A scenario has to read them before the channel is full.
impl OpenGroup for TokioBroadcast {
    fn open_group<T: Message>(&self, load: &Load) -> (impl Sender<T>, impl Members<T>) {
        let sender = broadcast::Sender::<T>::new(load.capacity);
        (sender.clone(), sender)
    }
}

impl<T: Message> Sender<T> for broadcast::Sender<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map(drop).map_err(|_| Closed)
    }
}

impl<T: Message> Members<T> for broadcast::Sender<T> {
    type Member = broadcast::Receiver<T>;

    #[inline]
    fn join(&self) -> Self::Member {
        self.subscribe()
    }
}

/// Stages, one behind the other. A stage can get a message as soon as the stage before it has received it.
pub(crate) trait Chain: Contender {
    fn chain<T: Message>(
        &self,
        load: &Load,
        stages: usize,
    ) -> Group<impl Sender<T>, impl Receiver<T>>;
}

impl Chain for Mainspring {
    fn chain<T: Message>(
        &self,
        _: &Load,
        stages: usize,
    ) -> Group<impl Sender<T>, impl Receiver<T>> {
        let group = self.0.group::<T>();
        let mut members: Vec<_> = (0..stages).map(|_| group.subscribe()).collect();
        for nth in 1..stages {
            let before = members[nth - 1].progress();
            members[nth].behind(&[before]).map_err(Failure::set_up)?;
        }
        Ok((group.broadcaster(), members.into_iter().map(Stage).collect()))
    }
}

/// Receives batches of one message. A batch is handled when its call returns, a single message only at the next call.
struct Stage<T: Message>(mainspring::Receiver<T>);

impl<T: Message> Receiver<T> for Stage<T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        let mut received = None;
        self.0.recv_batch(1, |_, value| received = Some(value)).map_err(|_| Closed)?;
        received.ok_or(Closed)
    }

    #[inline]
    fn try_recv(&mut self) -> Option<T> {
        let mut received = None;
        self.0.try_recv_batch(1, |_, value| received = Some(value)).ok()?;
        received
    }
}

/// Each stage has a channel of its own, and sends each message on.
impl Chain for Crossbeam {
    fn chain<T: Message>(
        &self,
        load: &Load,
        stages: usize,
    ) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (senders, inputs): (Vec<_>, Vec<_>) =
            (0..stages).map(|_| bounded::<T>(load.capacity)).unzip();
        let mut senders = senders.into_iter();
        let first = senders.next().ok_or_else(|| Failure::set_up("a chain needs a stage"))?;
        let links = inputs.into_iter().map(|input| Link { input, output: senders.next() });
        Ok((first, links.collect()))
    }
}

struct Link<T> {
    input: crossbeam_channel::Receiver<T>,
    /// `None` in the last stage.
    output: Option<crossbeam_channel::Sender<T>>,
}

impl<T: Message> Link<T> {
    #[inline]
    fn send_on(&self, value: T) -> Result<T, Closed> {
        if let Some(output) = &self.output {
            output.send(value).map_err(|_| Closed)?;
        }
        Ok(value)
    }
}

impl<T: Message> Receiver<T> for Link<T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        self.send_on(self.input.recv().map_err(|_| Closed)?)
    }

    #[inline]
    fn try_recv(&mut self) -> Option<T> {
        self.send_on(self.input.try_recv().ok()?).ok()
    }
}

/// A wait for something that does not happen during a run.
pub(crate) trait LongWait: Contender {
    /// Returns a call that blocks, and a call that ends this wait. The second can close the contender's channels.
    fn long_wait(&self) -> (impl FnOnce() + Send + 'static, impl FnOnce());
}

impl LongWait for Mainspring {
    fn long_wait(&self) -> (impl FnOnce() + Send + 'static, impl FnOnce()) {
        /// Far above the messages of any run.
        const NEVER: u64 = 1 << 40;

        let clock = self.0.clock();
        let wait = move || assert!(clock.wait_for(Seq::from(NEVER)).is_err(), "the engine closes");
        (wait, || drop(self.0.close(Duration::ZERO)))
    }
}

/// The peer has no clock, so its thread waits for a message on another channel.
impl LongWait for Crossbeam {
    fn long_wait(&self) -> (impl FnOnce() + Send + 'static, impl FnOnce()) {
        let (sender, receiver) = bounded::<()>(1);
        (move || assert!(receiver.recv().is_err(), "the channel closes"), || drop(sender))
    }
}
