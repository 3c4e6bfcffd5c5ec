//! More than a channel between tasks: a merge of two channels, a shared receiver, and a broadcast.

use mainspring::{Broadcaster, Merge, SharedReceiver};
use tokio::sync::{broadcast, mpsc};

use super::broadcasts::TokioBroadcast;
use super::channels::TokioMpsc;
use super::mainspring::Mainspring;
use super::tasks::{AsyncChannel, TaskReceiver, TaskSender, Tasks};
use super::{Closed, Contender};
use crate::failure::{Failure, Result};
use crate::message::Message;

/// Two channels that one task reads together.
pub(crate) trait TaskMerge: Tasks {
    fn merge<T: Message>(
        &self,
        capacity: usize,
    ) -> Result<([Self::Tx<T>; 2], impl TaskReceiver<T>)>;
}

impl TaskMerge for Mainspring {
    fn merge<T: Message>(&self, _: usize) -> Result<([Self::Tx<T>; 2], impl TaskReceiver<T>)> {
        let [(first, of_first), (second, of_second)] = [(); 2].map(|()| self.0.channel::<T>());
        let merge = Merge::<T>::new([of_first, of_second]).map_err(Failure::set_up)?;
        Ok(([first, second], merge))
    }
}

impl<T: Message> TaskReceiver<T> for Merge<T> {
    #[inline]
    async fn recv(&mut self) -> Result<T, Closed> {
        self.recv_async().await.map(|(_, value)| value).map_err(|_| Closed)
    }
}

impl TaskMerge for TokioMpsc {
    fn merge<T: Message>(
        &self,
        capacity: usize,
    ) -> Result<([Self::Tx<T>; 2], impl TaskReceiver<T>)> {
        let [(first, of_first), (second, of_second)] = [capacity; 2].map(mpsc::channel);
        Ok(([first, second], Selected(of_first, of_second)))
    }
}

struct Selected<T>(mpsc::Receiver<T>, mpsc::Receiver<T>);

impl<T: Message> TaskReceiver<T> for Selected<T> {
    #[inline]
    async fn recv(&mut self) -> Result<T, Closed> {
        tokio::select! {
            Some(value) = self.0.recv() => Ok(value),
            Some(value) = self.1.recv() => Ok(value),
            else => Err(Closed),
        }
    }
}

/// A channel whose messages each reach one of the clones of its receiver.
pub(crate) trait TaskQueue: Tasks {
    fn queue<T: Message>(&self, capacity: usize) -> (Self::Tx<T>, impl TaskReceiver<T> + Clone);
}

impl TaskQueue for Mainspring {
    fn queue<T: Message>(&self, _: usize) -> (Self::Tx<T>, impl TaskReceiver<T> + Clone) {
        let (sender, receiver) = self.0.channel::<T>();
        (sender, receiver.into_shared())
    }
}

impl<T: Message> TaskReceiver<T> for SharedReceiver<T> {
    #[inline]
    async fn recv(&mut self) -> Result<T, Closed> {
        self.recv_async().await.map(|(_, value)| value).map_err(|_| Closed)
    }
}

impl TaskQueue for AsyncChannel {
    fn queue<T: Message>(&self, capacity: usize) -> (Self::Tx<T>, impl TaskReceiver<T> + Clone) {
        async_channel::bounded(capacity)
    }
}

/// A broadcast in which each member also sends.
pub(crate) trait TaskBroadcast: Contender {
    fn members<T: Message>(
        &self,
        capacity: usize,
        count: usize,
    ) -> Vec<(impl TaskSender<T>, impl TaskReceiver<T>)>;
}

impl TaskBroadcast for Mainspring {
    fn members<T: Message>(
        &self,
        _: usize,
        count: usize,
    ) -> Vec<(impl TaskSender<T>, impl TaskReceiver<T>)> {
        let group = self.0.group::<T>();
        (0..count).map(|_| (group.broadcaster(), group.subscribe())).collect()
    }
}

impl<T: Message> TaskSender<T> for Broadcaster<T> {
    #[inline]
    async fn send(&mut self, value: T) -> Result<(), Closed> {
        self.send_async(value).await.map_err(|_| Closed)
    }
}

/// The senders overwrite unread messages. A scenario has to read them before the channel is full.
impl TaskBroadcast for TokioBroadcast {
    fn members<T: Message>(
        &self,
        capacity: usize,
        count: usize,
    ) -> Vec<(impl TaskSender<T>, impl TaskReceiver<T>)> {
        let sender = broadcast::Sender::<T>::new(capacity);
        (0..count).map(|_| (sender.clone(), sender.subscribe())).collect()
    }
}

impl<T: Message> TaskSender<T> for broadcast::Sender<T> {
    #[inline]
    async fn send(&mut self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map(drop).map_err(|_| Closed)
    }
}

impl<T: Message> TaskReceiver<T> for broadcast::Receiver<T> {
    #[inline]
    async fn recv(&mut self) -> Result<T, Closed> {
        Self::recv(self).await.map_err(|_| Closed)
    }
}
