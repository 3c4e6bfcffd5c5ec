//! Work queues: several senders, and several receivers of which each message reaches one.

use std::iter;

use fanring::mpmc;

use super::channels::{Bounded, Crossbeam, Fanring, receiver};
use super::mainspring::Mainspring;
use super::waiting::Polling;
use super::{Closed, GROUP_SIZE, Many, Receiver, SENDERS, Sender, WorkQueue, several};
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::Message;

impl WorkQueue for Mainspring {
    fn work_queue(&self, _: &Load) -> Many<impl Sender, impl Receiver> {
        let (sender, receiver) = self.0.channel();
        let senders = several(sender, SENDERS, mainspring::Sender::new_lane);
        Ok((senders, vec![receiver.into_shared(); GROUP_SIZE]))
    }
}

impl Receiver for mainspring::SharedReceiver<u64> {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        Self::recv(self).map(|(_, value)| value).map_err(|_| Closed)
    }
}

impl WorkQueue for Crossbeam {
    fn work_queue(&self, load: &Load) -> Many<impl Sender, impl Receiver> {
        let (sender, receiver) = Self::mpsc(load);
        Ok((vec![sender; SENDERS], vec![receiver; GROUP_SIZE]))
    }
}

impl WorkQueue for Fanring {
    fn work_queue(&self, load: &Load) -> Many<impl Sender, impl Receiver> {
        let (sender, receiver) = mpmc::channel(load.capacity);
        let senders: Option<_> =
            iter::repeat_with(|| sender.try_clone().map(Polling)).take(SENDERS).collect();
        Ok((senders.ok_or(Failure::Closed)?, vec![Polling(receiver); GROUP_SIZE]))
    }
}

impl Sender for mpmc::Sender<u64> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }

    #[inline(always)]
    fn try_send(&mut self, value: u64) -> bool {
        Self::try_send(self, value).is_ok()
    }
}

receiver!(mpmc::Receiver<T>, Self::recv, Self::try_recv);
