//! clocked-dispatch: one dispatcher thread numbers the messages of all channels and informs every
//! receiver.
//!
//! Its receivers also get clock updates, which are skipped here. Mainspring reports the clock only
//! on request. There are no batch operations. A waiting thread sleeps at once: the receivers could
//! poll first, but the dispatcher thread could not.

use std::any::Any;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use clocked_dispatch::{ClockedBroadcaster, ClockedReceiver, ClockedSender, Dispatcher};
use parking_lot::Mutex;

use super::{
    Addressed, Broadcast, Closed, FanIn, GROUP_SIZE, Group, Order, Ordered, OrderedReceiver, Pair,
    Receiver, SENDERS, Sender,
};
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::Message;

#[derive(Default)]
pub(crate) struct ClockedDispatch {
    /// The dispatcher, which has the message type of the first channel.
    dispatcher: Mutex<Option<Box<dyn Any + Send>>>,
    /// The number of names so far. Each channel end needs a unique name.
    named: AtomicUsize,
}

impl ClockedDispatch {
    fn name(&self) -> String {
        // Relaxed: each name is used once, and their order does not matter.
        self.named.fetch_add(1, Relaxed).to_string()
    }
}

impl FanIn for ClockedDispatch {
    type Address<T: Message> = ClockedSender<T>;
    type Sender<T: Message> = ClockedSender<T>;
    type Receiver<T: Message> = ClockedReceiver<T>;

    fn receiver<T: Message>(&self, load: &Load) -> Result<Addressed<Self, T>> {
        let mut dispatcher = self.dispatcher.lock();
        let dispatcher = dispatcher
            .get_or_insert_with(|| Box::new(clocked_dispatch::new::<T>(load.capacity)))
            .downcast_ref::<Dispatcher<T>>()
            .ok_or_else(|| Failure::SetUp("a dispatcher has one message type".into()))?;
        Ok(dispatcher.new(self.name(), self.name()))
    }

    fn sender<T: Message>(&self, to: &ClockedSender<T>) -> Result<ClockedSender<T>> {
        Ok(to.clone(self.name()))
    }
}

impl Pair for ClockedDispatch {
    fn pair<T: Message>(&self, load: &Load) -> Result<(impl Sender<T>, impl Receiver<T>)> {
        self.receiver::<T>(load)
    }
}

impl Broadcast for ClockedDispatch {
    fn broadcast<T: Message>(&self, load: &Load) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (first, receiver) = self.receiver::<T>(load)?;
        // This comes first, because the other senders close their channels when they go.
        let sender = first.into_broadcaster();
        let mut receivers = vec![receiver];
        for _ in 1..GROUP_SIZE {
            receivers.push(self.receiver::<T>(load)?.1);
        }
        Ok((sender, receivers))
    }
}

impl Order for ClockedDispatch {
    fn order<T: Message>(
        &self,
        load: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let channels = (0..receivers).map(|_| self.receiver::<T>(load));
        let (to, ends): (Vec<_>, Vec<_>) = channels.collect::<Result<_>>()?;
        Ok(((0..SENDERS).map(|nth| to[nth % receivers].clone(self.name())).collect(), ends))
    }
}

impl<T: Message> Sender<T> for ClockedSender<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        Self::send(self, value);
        Ok(())
    }
}

impl<T: Message> Sender<T> for ClockedBroadcaster<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        self.broadcast(value);
        Ok(())
    }
}

impl<T: Message> OrderedReceiver<T> for ClockedReceiver<T> {
    #[inline]
    fn recv(&mut self) -> Result<(u64, T), Closed> {
        loop {
            if let (Some(value), seq) = Self::recv(self).map_err(|_| Closed)? {
                return Ok((seq as u64, value));
            }
        }
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(u64, T)) -> Result<usize, Closed> {
        let (seq, value) = OrderedReceiver::recv(self)?;
        take(seq, value);
        let mut taken = 1;
        while taken < max
            && let Ok((Some(value), seq)) = Self::try_recv(self)
        {
            take(seq as u64, value);
            taken += 1;
        }
        Ok(taken)
    }
}

impl<T: Message> Receiver<T> for ClockedReceiver<T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        OrderedReceiver::recv(self).map(|(_, value)| value)
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(T)) -> Result<usize, Closed> {
        OrderedReceiver::recv_batch(self, max, |_, value| take(value))
    }
}
