//! Broadcasts by bus, by tokio, and by one channel of crossbeam-channel for each receiver.

use tokio::sync::broadcast;

use super::channels::{Bounded, Crossbeam, receiver};
use super::waiting::{self, Polling};
use super::{Broadcast, Closed, GROUP_SIZE, Group, Receiver, Sender};
use crate::load::Load;
use crate::message::Message;

impl Broadcast for Crossbeam {
    fn broadcast<T: Message>(&self, load: &Load) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (to, receivers) = (0..GROUP_SIZE).map(|_| Self::mpsc::<T>(load)).unzip();
        Ok((ToEach(to), receivers))
    }
}

/// Broadcasts by sending each message to each receiver.
struct ToEach<T>(Vec<crossbeam_channel::Sender<T>>);

impl<T: Message> Sender<T> for ToEach<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        self.0.iter().try_for_each(|to| to.send(value).map_err(|_| Closed))
    }
}

/// bus: a ring whose slots count their readers. A waiting thread spins briefly, then sleeps.
#[derive(Default)]
pub(crate) struct Bus;

impl Broadcast for Bus {
    fn broadcast<T: Message>(&self, load: &Load) -> Group<impl Sender<T>, impl Receiver<T>> {
        let mut bus = bus::Bus::<T>::new(load.capacity);
        let receivers = (0..GROUP_SIZE).map(|_| bus.add_rx()).collect();
        Ok((bus, receivers))
    }
}

impl<T: Message> Sender<T> for bus::Bus<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        self.broadcast(value);
        Ok(())
    }
}

receiver!(bus::BusReader<T>, Self::recv, Self::try_recv);

/// tokio's broadcast channel, used from threads without a runtime: each receiver gets each message.
///
/// A full channel does not block its sender, but overwrites unread messages. To lose none, the
/// sender here reads the number of free slots, sends as many messages without another check, and
/// then waits until a quarter of the slots is free. Each check locks a dozen slots, so one check a
/// message would cost more than the message.
///
/// The receivers poll for a while before they block, as crossbeam-channel does by itself. Without
/// this, they would take several times as long.
#[derive(Default)]
pub(crate) struct TokioBroadcast;

impl Broadcast for TokioBroadcast {
    fn broadcast<T: Message>(&self, load: &Load) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (sender, capacity) = (broadcast::Sender::<T>::new(load.capacity), load.capacity);
        let subscribe = |_| Polling { end: sender.subscribe(), spins: true };
        let receivers = (0..GROUP_SIZE).map(subscribe).collect();
        Ok((LosslessSender { sender, capacity, free_slots: capacity }, receivers))
    }
}

struct LosslessSender<T> {
    sender: broadcast::Sender<T>,
    capacity: usize,
    /// The messages that can be sent without another check.
    free_slots: usize,
}

impl<T: Message> LosslessSender<T> {
    #[cold]
    fn wait_for_free_slots(&mut self) -> Result<(), Closed> {
        let Self { sender, capacity, .. } = self;
        self.free_slots = waiting::spin_until(|| {
            let free_slots = *capacity - sender.len();
            (free_slots >= (*capacity / 4).max(1)).then_some(Ok(free_slots))
        })?;
        Ok(())
    }
}

impl<T: Message> Sender<T> for LosslessSender<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        if self.free_slots == 0 {
            self.wait_for_free_slots()?;
        }
        self.free_slots -= 1;
        self.sender.send(value).map(drop).map_err(|_| Closed)
    }
}

receiver!(broadcast::Receiver<T>, Self::blocking_recv, Self::try_recv);
