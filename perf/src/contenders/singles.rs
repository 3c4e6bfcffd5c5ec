//! What a program does with an order, for single messages between threads: progress, merges, groups and stages.
//!
//! The peers have no order. Each stands for what a user of its crate would write instead.

use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Release};

use crossbeam_channel::bounded;
use mainspring::Progress;
use tokio::sync::broadcast;

use super::broadcasts::TokioBroadcast;
use super::channels::Crossbeam;
use super::mainspring::Mainspring;
use super::{Closed, Contender, Group, Reading, Receiver, Sender, waiting};
use crate::failure::{Failure, Result};
use crate::load::Load;

/// A channel whose receiver publishes how far it has got, so that other threads could read that.
pub(crate) trait Watched: Contender {
    fn watched(&self, load: &Load) -> (impl Sender, impl Receiver);
}

/// A receiver, and the handle by which other threads would read its progress.
struct WithProgress<R, P> {
    receiver: R,
    progress: P,
}

impl Watched for Mainspring {
    fn watched(&self, _: &Load) -> (impl Sender, impl Receiver) {
        let (sender, mut receiver) = self.0.channel();
        let progress = receiver.progress();
        (sender, WithProgress { receiver, progress })
    }
}

impl<R: Receiver> Receiver for WithProgress<R, Progress> {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        self.receiver.recv()
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<u64> {
        self.receiver.try_recv()
    }
}

/// The peer's progress is the key of its last message, in an atomic.
impl Watched for Crossbeam {
    fn watched(&self, load: &Load) -> (impl Sender, impl Receiver) {
        let (sender, receiver) = bounded(load.capacity);
        (sender, WithProgress { receiver, progress: Arc::new(AtomicU64::new(0)) })
    }
}

impl<R> WithProgress<R, Arc<AtomicU64>> {
    #[inline(always)]
    fn publish(&self, message: u64) {
        // Release: a reader of the progress would load it with Acquire.
        black_box(&self.progress).store(message, Release);
    }
}

impl<R: Receiver> Receiver for WithProgress<R, Arc<AtomicU64>> {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        self.receiver.recv().inspect(|&message| self.publish(message))
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<u64> {
        self.receiver.try_recv().inspect(|&message| self.publish(message))
    }
}

/// The receiving ends of several channels.
pub(crate) trait Inputs: Send + 'static {
    /// Returns a call that waits for a message of any channel. It borrows the ends, as crossbeam's `Select` does.
    fn reader(&mut self) -> impl FnMut() -> Result<u64, Closed>;

    /// Receives `count` messages, in batches if `reading` says so and the contender has such a call.
    #[inline(always)]
    fn read(&mut self, count: u64, _: Reading, mut take: impl FnMut(u64)) -> Result<(), Closed> {
        let mut receive = self.reader();
        (0..count).try_for_each(|_| receive().map(&mut take))
    }
}

impl<R: Receiver> Inputs for R {
    fn reader(&mut self) -> impl FnMut() -> Result<u64, Closed> {
        || self.recv()
    }

    #[inline(always)]
    fn read(&mut self, count: u64, reading: Reading, take: impl FnMut(u64)) -> Result<(), Closed> {
        self.recv_exactly(count, reading, take)
    }
}

impl Inputs for Vec<crossbeam_channel::Receiver<u64>> {
    fn reader(&mut self) -> impl FnMut() -> Result<u64, Closed> {
        let receivers = &*self;
        let mut select = crossbeam_channel::Select::new();
        for receiver in receivers {
            select.recv(receiver);
        }
        move || {
            let ready = waiting::spin_briefly(|| select.try_select().ok());
            let ready = ready.unwrap_or_else(|| select.select());
            let receiver = &receivers[ready.index()];
            ready.recv(receiver).map_err(|_| Closed)
        }
    }
}

/// A broadcast that members can join and leave at any time.
pub(crate) trait OpenGroup: Contender {
    fn open_group(&self, load: &Load) -> (impl Sender, impl Members);
}

/// Adds members to a broadcast.
pub(crate) trait Members: Send + 'static {
    type Member: Receiver;

    /// Adds a member of the contender's usual kind.
    fn join(&self) -> Self::Member;

    /// Adds a member that would miss messages instead of blocking the sender.
    #[inline]
    fn join_skipping(&self) -> Self::Member {
        self.join()
    }
}

impl OpenGroup for Mainspring {
    fn open_group(&self, _: &Load) -> (impl Sender, impl Members) {
        let group = self.0.group();
        (group.broadcaster(), group)
    }
}

impl Members for mainspring::Group<u64> {
    type Member = mainspring::Receiver<u64>;

    #[inline]
    fn join(&self) -> Self::Member {
        self.subscribe()
    }

    #[inline]
    fn join_skipping(&self) -> Self::Member {
        self.subscribe_skipping()
    }
}

impl OpenGroup for TokioBroadcast {
    fn open_group(&self, load: &Load) -> (impl Sender, impl Members) {
        let sender = broadcast::Sender::new(load.capacity);
        (sender.clone(), sender)
    }
}

impl Sender for broadcast::Sender<u64> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map(drop).map_err(|_| Closed)
    }
}

impl Members for broadcast::Sender<u64> {
    type Member = broadcast::Receiver<u64>;

    #[inline]
    fn join(&self) -> Self::Member {
        self.subscribe()
    }
}

/// Stages, one behind the other. A stage can get a message as soon as the stage before it has received it.
pub(crate) trait Chain: Contender {
    fn chain(&self, load: &Load, stages: usize) -> Group<impl Sender, impl Receiver>;
}

impl Chain for Mainspring {
    fn chain(&self, _: &Load, stages: usize) -> Group<impl Sender, impl Receiver> {
        let group = self.0.group();
        let mut members: Vec<_> = (0..stages).map(|_| group.subscribe()).collect();
        for nth in 1..stages {
            let before = members[nth - 1].progress();
            members[nth].behind(&[before]).map_err(Failure::set_up)?;
        }
        Ok((group.broadcaster(), members.into_iter().map(Stage).collect()))
    }
}

/// Receives batches of one message. A batch is handled when its call returns, a single message only at the next call.
struct Stage(mainspring::Receiver<u64>);

impl Receiver for Stage {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        let mut received = None;
        self.0.handle_batch(1, |_, value| received = Some(value)).map_err(|_| Closed)?;
        received.ok_or(Closed)
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<u64> {
        let mut received = None;
        self.0.try_handle_batch(1, |_, value| received = Some(value)).ok()?;
        received
    }
}

/// Each stage has a channel of its own, and sends each message on.
impl Chain for Crossbeam {
    fn chain(&self, load: &Load, stages: usize) -> Group<impl Sender, impl Receiver> {
        let (senders, inputs): (Vec<_>, Vec<_>) =
            (0..stages).map(|_| bounded(load.capacity)).unzip();
        let mut senders = senders.into_iter();
        let first = senders.next().ok_or_else(|| Failure::set_up("a chain needs a stage"))?;
        let links = inputs.into_iter().map(|input| Link { input, output: senders.next() });
        Ok((first, links.collect()))
    }
}

struct Link {
    input: crossbeam_channel::Receiver<u64>,
    /// `None` in the last stage.
    output: Option<crossbeam_channel::Sender<u64>>,
}

impl Link {
    #[inline(always)]
    fn send_on(&self, value: u64) -> Result<u64, Closed> {
        if let Some(output) = &self.output {
            output.send(value).map_err(|_| Closed)?;
        }
        Ok(value)
    }
}

impl Receiver for Link {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        self.send_on(self.input.recv().map_err(|_| Closed)?)
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<u64> {
        self.send_on(self.input.try_recv().ok()?).ok()
    }
}
