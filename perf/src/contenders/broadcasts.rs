//! Broadcasts by tokio, and by one channel of crossbeam-channel for each receiver.

use tokio::sync::broadcast;

use super::channels::{Bounded, Crossbeam, receiver};
use super::{Broadcast, Closed, GROUP_SIZE, Group, Receiver, Sender};
use crate::load::Load;
use crate::message::Message;

impl Broadcast for Crossbeam {
    fn broadcast(&self, load: &Load) -> Group<impl Sender, impl Receiver> {
        let (to, receivers) = (0..GROUP_SIZE).map(|_| Self::mpsc(load)).unzip();
        Ok((ToEach(to), receivers))
    }
}

/// Broadcasts by sending each message to each receiver.
struct ToEach<S>(Vec<S>);

impl<S: Sender> Sender for ToEach<S> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        for to in &mut self.0 {
            to.send(value)?;
        }
        Ok(())
    }
}

/// tokio's broadcast channel. Its sender overwrites unread messages, so a scenario reads them before it is full.
#[derive(Default)]
pub(crate) struct TokioBroadcast;

receiver!(broadcast::Receiver<T>, Self::blocking_recv, Self::try_recv);
