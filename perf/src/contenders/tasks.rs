//! Bounded channels between tasks. Each message is one `.await`.

use crossfire::oneshot::{RxOneshot, TxOneshot};
use crossfire::{AsyncRx, AsyncTx, MAsyncTx, mpsc, spsc};
use rapidfire::mpsc as rapidfire_mpsc;
use tokio::sync::{mpsc as tokio_mpsc, oneshot};

use super::channels::{Crossfire, Flume, Kanal, Rapidfire, TokioMpsc};
use super::mainspring::Mainspring;
use super::{Closed, Contender};
use crate::message::Message;

/// What a task can send.
pub(crate) trait Item: Send + Unpin + 'static {}
impl<T: Send + Unpin + 'static> Item for T {}

/// One way to carry messages between tasks.
pub(crate) trait Tasks: Contender {
    type Tx<T: Item>: TaskSender<T> + Clone;
    type Rx<T: Item>: TaskReceiver<T>;

    fn mpsc<T: Item>(&self, capacity: usize) -> (Self::Tx<T>, Self::Rx<T>);

    fn spsc<T: Item>(
        &self,
        capacity: usize,
    ) -> (impl TaskSender<T> + use<T, Self>, impl TaskReceiver<T> + use<T, Self>) {
        self.mpsc(capacity)
    }

    /// A channel that all clones of its sender share. Only mainspring has another sender for that.
    fn shared<T: Item>(
        &self,
        capacity: usize,
    ) -> (impl TaskSender<T> + Clone + use<T, Self>, Self::Rx<T>) {
        self.mpsc(capacity)
    }

    /// A channel for one answer. Contenders without one use tokio's `oneshot`.
    fn reply<T: Message>(
        &self,
    ) -> (impl TaskReply<T> + use<T, Self>, impl TaskAnswer<T> + use<T, Self>) {
        oneshot::channel()
    }
}

/// Sends messages. Waits while there is no free slot.
pub(crate) trait TaskSender<T>: Send + 'static {
    fn send(&mut self, value: T) -> impl Future<Output = Result<(), Closed>> + Send;
}

/// Receives messages. Waits while there are none.
pub(crate) trait TaskReceiver<T>: Send + 'static {
    fn recv(&mut self) -> impl Future<Output = Result<T, Closed>> + Send;
}

/// Answers the request that carries it.
pub(crate) trait TaskReply<T>: Item {
    fn send(self, value: T) -> Result<(), Closed>;
}

pub(crate) trait TaskAnswer<T>: Send + 'static {
    fn wait(self) -> impl Future<Output = Result<T, Closed>> + Send;
}

/// Implements both ends by the crate's calls. `$value` turns a received result into an `Option<T>`.
macro_rules! ends {
    ($tx:ty, $send:expr, $rx:ty, $recv:expr, $value:expr) => {
        impl<T: Item> TaskSender<T> for $tx {
            #[inline]
            async fn send(&mut self, value: T) -> Result<(), Closed> {
                $send(self, value).await.map_err(|_| Closed)
            }
        }

        impl<T: Item> TaskReceiver<T> for $rx {
            #[inline]
            async fn recv(&mut self) -> Result<T, Closed> {
                $value($recv(self).await).ok_or(Closed)
            }
        }
    };
}

/// Implements [`Tasks`] for a crate whose module has one `Sender`, `Receiver` and constructor.
macro_rules! peer {
    ($peer:ty, $module:ident::{$bounded:ident, $send:ident, $recv:ident}, $value:expr) => {
        impl Tasks for $peer {
            type Tx<T: Item> = $module::Sender<T>;
            type Rx<T: Item> = $module::Receiver<T>;

            fn mpsc<T: Item>(&self, capacity: usize) -> (Self::Tx<T>, Self::Rx<T>) {
                $module::$bounded(capacity)
            }
        }

        ends!($module::Sender<T>, Self::$send, $module::Receiver<T>, Self::$recv, $value);
    };
}

#[derive(Default)]
pub(crate) struct AsyncChannel;

#[derive(Default)]
pub(crate) struct Tachyonix;

peer!(AsyncChannel, async_channel::{bounded, send, recv}, Result::ok);
peer!(Flume, flume::{bounded, send_async, recv_async}, Result::ok);
peer!(Rapidfire, rapidfire_mpsc::{bounded, send, recv}, Result::ok);
peer!(Tachyonix, tachyonix::{channel, send, recv}, Result::ok);
peer!(TokioMpsc, tokio_mpsc::{channel, send, recv}, std::convert::identity);

impl<T: Message> TaskReply<T> for oneshot::Sender<T> {
    #[inline]
    fn send(self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }
}

impl<T: Message> TaskAnswer<T> for oneshot::Receiver<T> {
    #[inline]
    async fn wait(self) -> Result<T, Closed> {
        self.await.map_err(|_| Closed)
    }
}

impl Tasks for Kanal {
    type Tx<T: Item> = kanal::AsyncSender<T>;
    type Rx<T: Item> = kanal::AsyncReceiver<T>;

    fn mpsc<T: Item>(&self, capacity: usize) -> (Self::Tx<T>, Self::Rx<T>) {
        kanal::bounded_async(capacity)
    }
}

ends!(kanal::AsyncSender<T>, Self::send, kanal::AsyncReceiver<T>, Self::recv, Result::ok);

impl Tasks for Crossfire {
    type Tx<T: Item> = MAsyncTx<mpsc::Array<T>>;
    type Rx<T: Item> = AsyncRx<mpsc::Array<T>>;

    fn mpsc<T: Item>(&self, capacity: usize) -> (Self::Tx<T>, Self::Rx<T>) {
        mpsc::bounded_async(capacity)
    }

    fn spsc<T: Item>(
        &self,
        capacity: usize,
    ) -> (impl TaskSender<T> + use<T>, impl TaskReceiver<T> + use<T>) {
        spsc::bounded_async::<T>(capacity)
    }

    fn reply<T: Message>(&self) -> (impl TaskReply<T> + use<T>, impl TaskAnswer<T> + use<T>) {
        crossfire::oneshot::oneshot()
    }
}

ends!(MAsyncTx<mpsc::Array<T>>, AsyncTx::send, AsyncRx<mpsc::Array<T>>, Self::recv, Result::ok);
ends!(AsyncTx<spsc::Array<T>>, Self::send, AsyncRx<spsc::Array<T>>, Self::recv, Result::ok);

impl<T: Message> TaskReply<T> for TxOneshot<T> {
    #[inline]
    fn send(self, value: T) -> Result<(), Closed> {
        Self::send(self, value);
        Ok(())
    }
}

impl<T: Message> TaskAnswer<T> for RxOneshot<T> {
    #[inline]
    async fn wait(self) -> Result<T, Closed> {
        self.await.map_err(|_| Closed)
    }
}

impl Tasks for Mainspring {
    type Tx<T: Item> = mainspring::Sender<T>;
    type Rx<T: Item> = mainspring::Receiver<T>;

    fn mpsc<T: Item>(&self, _capacity: usize) -> (Self::Tx<T>, Self::Rx<T>) {
        self.0.channel()
    }

    fn shared<T: Item>(
        &self,
        _capacity: usize,
    ) -> (impl TaskSender<T> + Clone + use<T>, Self::Rx<T>) {
        let (sender, receiver) = self.0.channel();
        (sender.into_shared(), receiver)
    }

    fn reply<T: Message>(&self) -> (impl TaskReply<T> + use<T>, impl TaskAnswer<T> + use<T>) {
        self.0.reply()
    }
}

ends!(
    mainspring::Sender<T>,
    Self::send_async,
    mainspring::Receiver<T>,
    Self::recv_async,
    |received| Result::ok(received).map(|(_, value)| value)
);

impl<T: Item> TaskSender<T> for mainspring::SharedSender<T> {
    #[inline]
    async fn send(&mut self, value: T) -> Result<(), Closed> {
        self.send_async(value).await.map_err(|_| Closed)
    }
}

impl<T: Message> TaskReply<T> for mainspring::Reply<T> {
    #[inline]
    fn send(self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }
}

impl<T: Message> TaskAnswer<T> for mainspring::Answer<T> {
    #[inline]
    async fn wait(self) -> Result<T, Closed> {
        self.await.map(|(_, value)| value).map_err(|_| Closed)
    }
}
