//! clocked-dispatch: one dispatcher thread numbers the messages of all channels and informs every
//! receiver.
//!
//! Its receivers also get clock updates, which are skipped here. Mainspring reports the clock only
//! on request. A waiting thread sleeps at once: the receivers could poll first, but the dispatcher
//! thread could not.

use clocked_dispatch::{ClockedReceiver, ClockedSender};

use super::{Closed, Many, Order, OrderedReceiver, SENDERS, Sender};
use crate::load::Load;
use crate::message::Sequenced;

#[derive(Default)]
pub(crate) struct ClockedDispatch;

impl Order for ClockedDispatch {
    fn order(&self, load: &Load, receivers: usize) -> Many<impl Sender, impl OrderedReceiver> {
        // Each end needs a name of its own.
        let dispatcher = clocked_dispatch::new(load.shared_capacity());
        let channel = |nth| dispatcher.new(format!("to {nth}"), format!("receiver {nth}"));
        let (to, ends): (Vec<_>, _) = (0..receivers).map(channel).unzip();
        let sender = |nth: usize| ClockedSender::clone(&to[nth % receivers], nth.to_string());
        Ok(((0..SENDERS).map(sender).collect(), ends))
    }
}

impl Sender for ClockedSender<u64> {
    #[inline]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        Self::send(self, value);
        Ok(())
    }
}

impl OrderedReceiver for ClockedReceiver<u64> {
    #[inline]
    fn recv(&mut self) -> Result<Sequenced, Closed> {
        loop {
            if let (Some(value), seq) = Self::recv(self).map_err(|_| Closed)? {
                return Ok((seq as u64, value));
            }
        }
    }
}
