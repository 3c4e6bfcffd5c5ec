//! Work queues: several senders, and several receivers of which each message reaches one.

use std::iter;

use fanring::mpmc;

use super::channels::{Crossbeam, Fanring, Kanal, receiver};
use super::mainspring::Mainspring;
use super::{Closed, GROUP_SIZE, Receiver, SENDERS, Sender, WorkQueue};
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::Message;

fn cloned<S: Clone, R: Clone>((sender, receiver): (S, R)) -> Result<(Vec<S>, Vec<R>)> {
    Ok((vec![sender; SENDERS], vec![receiver; GROUP_SIZE]))
}

impl WorkQueue for Mainspring {
    fn work_queue<T: Message>(
        &self,
        _: &Load,
    ) -> Result<(Vec<impl Sender<T>>, Vec<impl Receiver<T>>)> {
        let (sender, receiver) = self.0.channel::<T>();
        cloned((sender, receiver.into_shared()))
    }
}

impl<T: Message> Receiver<T> for mainspring::SharedReceiver<T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        Self::recv(self).map(|(_, value)| value).map_err(|_| Closed)
    }
}

impl WorkQueue for Crossbeam {
    fn work_queue<T: Message>(
        &self,
        load: &Load,
    ) -> Result<(Vec<impl Sender<T>>, Vec<impl Receiver<T>>)> {
        cloned(crossbeam_channel::bounded::<T>(load.capacity))
    }
}

impl WorkQueue for Kanal {
    fn work_queue<T: Message>(
        &self,
        load: &Load,
    ) -> Result<(Vec<impl Sender<T>>, Vec<impl Receiver<T>>)> {
        cloned(kanal::bounded::<T>(load.capacity))
    }
}

impl WorkQueue for Fanring {
    fn work_queue<T: Message>(
        &self,
        load: &Load,
    ) -> Result<(Vec<impl Sender<T>>, Vec<impl Receiver<T>>)> {
        let (sender, receiver) = mpmc::channel::<T>(load.capacity);
        let senders: Option<_> = iter::repeat_with(|| sender.try_clone()).take(SENDERS).collect();
        Ok((senders.ok_or(Failure::Closed)?, vec![receiver; GROUP_SIZE]))
    }
}

impl<T: Message> Sender<T> for mpmc::Sender<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }
}

receiver!(mpmc::Receiver<T>, Self::recv, Self::try_recv);
