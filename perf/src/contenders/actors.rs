//! More than a channel between tasks: a merge of two channels, a shared receiver, and a broadcast.

use mainspring::{Broadcaster, Merge, SharedReceiver};
use tokio::sync::{broadcast, mpsc};

use super::broadcasts::TokioBroadcast;
use super::mainspring::Mainspring;
use super::tasks::{AsyncChannel, TaskReceiver, TaskSender, Tasks, TokioMpsc};
use super::{Closed, Contender};
use crate::failure::{Failure, Result};
use crate::load::Load;

/// Two channels that one task reads together.
pub(crate) trait TaskMerge: Tasks {
    fn merge(&self, load: &Load) -> Result<([Self::Tx<u64>; 2], impl TaskReceiver)>;
}

impl TaskMerge for Mainspring {
    fn merge(&self, _: &Load) -> Result<([Self::Tx<u64>; 2], impl TaskReceiver)> {
        let [(first, of_first), (second, of_second)] = [(); 2].map(|()| self.0.channel());
        let merge = Merge::<u64>::new([of_first, of_second]).map_err(Failure::set_up)?;
        Ok(([first, second], merge))
    }
}

impl TaskReceiver for Merge<u64> {
    #[inline]
    async fn recv(&mut self) -> Result<u64, Closed> {
        self.recv_async().await.map(|(_, value)| value).map_err(|_| Closed)
    }
}

impl TaskMerge for TokioMpsc {
    fn merge(&self, load: &Load) -> Result<([Self::Tx<u64>; 2], impl TaskReceiver)> {
        let [(first, of_first), (second, of_second)] =
            [load.shared_capacity(); 2].map(mpsc::channel);
        Ok(([first, second], Selected(of_first, of_second)))
    }
}

struct Selected(mpsc::Receiver<u64>, mpsc::Receiver<u64>);

impl TaskReceiver for Selected {
    #[inline]
    async fn recv(&mut self) -> Result<u64, Closed> {
        tokio::select! {
            Some(value) = self.0.recv() => Ok(value),
            Some(value) = self.1.recv() => Ok(value),
            else => Err(Closed),
        }
    }
}

/// A channel whose messages each reach one of the clones of its receiver.
pub(crate) trait TaskQueue: Tasks {
    fn queue(&self, load: &Load) -> (Self::Tx<u64>, impl TaskReceiver + Clone);
}

impl TaskQueue for Mainspring {
    fn queue(&self, _: &Load) -> (Self::Tx<u64>, impl TaskReceiver + Clone) {
        let (sender, receiver) = self.0.channel();
        (sender, receiver.into_shared())
    }
}

impl TaskReceiver for SharedReceiver<u64> {
    #[inline]
    async fn recv(&mut self) -> Result<u64, Closed> {
        self.recv_async().await.map(|(_, value)| value).map_err(|_| Closed)
    }
}

impl TaskQueue for AsyncChannel {
    fn queue(&self, load: &Load) -> (Self::Tx<u64>, impl TaskReceiver + Clone) {
        async_channel::bounded(load.capacity)
    }
}

/// A broadcast in which each member also sends.
pub(crate) trait TaskBroadcast: Contender {
    fn members(&self, load: &Load, count: usize) -> Vec<(impl TaskSender, impl TaskReceiver)>;
}

impl TaskBroadcast for Mainspring {
    fn members(&self, _: &Load, count: usize) -> Vec<(impl TaskSender, impl TaskReceiver)> {
        let group = self.0.group();
        (0..count).map(|_| (group.broadcaster(), group.subscribe())).collect()
    }
}

impl TaskSender for Broadcaster<u64> {
    #[inline]
    async fn send(&mut self, value: u64) -> Result<(), Closed> {
        self.send_async(value).await.map_err(|_| Closed)
    }
}

impl TaskBroadcast for TokioBroadcast {
    fn members(&self, load: &Load, count: usize) -> Vec<(impl TaskSender, impl TaskReceiver)> {
        let sender = broadcast::Sender::new(load.capacity);
        (0..count).map(|_| (sender.clone(), sender.subscribe())).collect()
    }
}

impl TaskSender for broadcast::Sender<u64> {
    #[inline]
    async fn send(&mut self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map(drop).map_err(|_| Closed)
    }
}

impl TaskReceiver for broadcast::Receiver<u64> {
    #[inline]
    async fn recv(&mut self) -> Result<u64, Closed> {
        Self::recv(self).await.map_err(|_| Closed)
    }
}
