//! Bounded channels between tasks. Each message is one `.await`.

use crossfire::oneshot::{RxOneshot, TxOneshot};
use crossfire::{AsyncRx, AsyncTx, MAsyncTx, mpsc, spsc};
use rapidfire::mpsc as rapidfire_mpsc;
use tokio::sync::{mpsc as tokio_mpsc, oneshot};

use super::channels::{Crossfire, Rapidfire};
use super::mainspring::Mainspring;
use super::{Closed, Contender};
use crate::load::Load;
use crate::message::Message;

/// One way to carry messages between tasks.
pub(crate) trait Tasks: Contender {
    type Tx<T: Message>: TaskSender<T>;
    type Rx<T: Message>: TaskReceiver<T>;

    fn mpsc<T: Message>(&self, load: &Load) -> (Self::Tx<T>, Self::Rx<T>);

    fn spsc<T: Message>(
        &self,
        load: &Load,
    ) -> (impl TaskSender<T> + use<T, Self>, impl TaskReceiver<T> + use<T, Self>) {
        self.mpsc(load)
    }

    /// Returns a further sender to the same receiver. A peer clones its sender.
    fn new_lane<T: Message>(sender: &Self::Tx<T>) -> Self::Tx<T>;

    /// A channel that all clones of its sender share. Only mainspring has another sender for that.
    fn shared<T: Message>(
        &self,
        load: &Load,
    ) -> (impl TaskSender<T> + Clone + use<T, Self>, Self::Rx<T>);

    /// A channel for one answer. Contenders without one use tokio's `oneshot`.
    fn reply(&self) -> (impl TaskReply + use<Self>, impl TaskAnswer + use<Self>) {
        oneshot::channel()
    }
}

/// Sends messages. Waits while there is no free slot.
pub(crate) trait TaskSender<T = u64>: Send + 'static {
    fn send(&mut self, value: T) -> impl Future<Output = Result<(), Closed>> + Send;
}

/// Receives messages. Waits while there are none.
pub(crate) trait TaskReceiver<T = u64>: Send + 'static {
    fn recv(&mut self) -> impl Future<Output = Result<T, Closed>> + Send;
}

/// Answers the request that carries it.
pub(crate) trait TaskReply: Message {
    fn send(self, value: u64) -> Result<(), Closed>;
}

pub(crate) trait TaskAnswer: Send + 'static {
    fn wait(self) -> impl Future<Output = Result<u64, Closed>> + Send;
}

/// Implements both ends by the crate's calls. `$value` turns a received result into an `Option<T>`.
macro_rules! ends {
    ($tx:ty, $send:expr, $rx:ty, $recv:expr, $value:expr) => {
        impl<T: Message> TaskSender<T> for $tx {
            #[inline]
            async fn send(&mut self, value: T) -> Result<(), Closed> {
                $send(self, value).await.map_err(|_| Closed)
            }
        }

        impl<T: Message> TaskReceiver<T> for $rx {
            #[inline]
            async fn recv(&mut self) -> Result<T, Closed> {
                $value($recv(self).await).ok_or(Closed)
            }
        }
    };
}

/// Implements `new_lane` and `shared` of [`Tasks`] for a peer, which has one kind of sender.
macro_rules! by_clones {
    () => {
        fn new_lane<T: Message>(sender: &Self::Tx<T>) -> Self::Tx<T> {
            sender.clone()
        }

        fn shared<T: Message>(
            &self,
            load: &Load,
        ) -> (impl TaskSender<T> + Clone + use<T>, Self::Rx<T>) {
            self.mpsc(load)
        }
    };
}

/// Implements [`Tasks`] for a crate whose module has one `Sender`, `Receiver` and constructor.
macro_rules! peer {
    ($peer:ty, $module:ident::{$bounded:ident, $send:ident, $recv:ident}, $value:expr) => {
        impl Tasks for $peer {
            type Tx<T: Message> = $module::Sender<T>;
            type Rx<T: Message> = $module::Receiver<T>;

            fn mpsc<T: Message>(&self, load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
                $module::$bounded(load.shared_capacity())
            }

            by_clones!();
        }

        ends!($module::Sender<T>, Self::$send, $module::Receiver<T>, Self::$recv, $value);
    };
}

#[derive(Default)]
pub(crate) struct AsyncChannel;

#[derive(Default)]
pub(crate) struct Flume;

#[derive(Default)]
pub(crate) struct Kanal;

#[derive(Default)]
pub(crate) struct Tachyonix;

#[derive(Default)]
pub(crate) struct TokioMpsc;

peer!(AsyncChannel, async_channel::{bounded, send, recv}, Result::ok);
peer!(Flume, flume::{bounded, send_async, recv_async}, Result::ok);
peer!(Rapidfire, rapidfire_mpsc::{bounded, send, recv}, Result::ok);
peer!(Tachyonix, tachyonix::{channel, send, recv}, Result::ok);
peer!(TokioMpsc, tokio_mpsc::{channel, send, recv}, std::convert::identity);

impl TaskReply for oneshot::Sender<u64> {
    #[inline]
    fn send(self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }
}

impl TaskAnswer for oneshot::Receiver<u64> {
    #[inline]
    async fn wait(self) -> Result<u64, Closed> {
        self.await.map_err(|_| Closed)
    }
}

impl Tasks for Kanal {
    type Tx<T: Message> = kanal::AsyncSender<T>;
    type Rx<T: Message> = kanal::AsyncReceiver<T>;

    fn mpsc<T: Message>(&self, load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        kanal::bounded_async(load.shared_capacity())
    }

    by_clones!();
}

ends!(kanal::AsyncSender<T>, Self::send, kanal::AsyncReceiver<T>, Self::recv, Result::ok);

impl Tasks for Crossfire {
    type Tx<T: Message> = MAsyncTx<mpsc::Array<T>>;
    type Rx<T: Message> = AsyncRx<mpsc::Array<T>>;

    fn mpsc<T: Message>(&self, load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        mpsc::bounded_async(load.shared_capacity())
    }

    by_clones!();

    fn spsc<T: Message>(
        &self,
        load: &Load,
    ) -> (impl TaskSender<T> + use<T>, impl TaskReceiver<T> + use<T>) {
        spsc::bounded_async::<T>(load.shared_capacity())
    }

    fn reply(&self) -> (impl TaskReply + use<>, impl TaskAnswer + use<>) {
        crossfire::oneshot::oneshot()
    }
}

ends!(MAsyncTx<mpsc::Array<T>>, AsyncTx::send, AsyncRx<mpsc::Array<T>>, Self::recv, Result::ok);
ends!(AsyncTx<spsc::Array<T>>, Self::send, AsyncRx<spsc::Array<T>>, Self::recv, Result::ok);

impl TaskReply for TxOneshot<u64> {
    #[inline]
    fn send(self, value: u64) -> Result<(), Closed> {
        Self::send(self, value);
        Ok(())
    }
}

impl TaskAnswer for RxOneshot<u64> {
    #[inline]
    async fn wait(self) -> Result<u64, Closed> {
        self.await.map_err(|_| Closed)
    }
}

impl Tasks for Mainspring {
    type Tx<T: Message> = mainspring::Sender<T>;
    type Rx<T: Message> = mainspring::Receiver<T>;

    fn mpsc<T: Message>(&self, _: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        self.0.channel()
    }

    fn new_lane<T: Message>(sender: &Self::Tx<T>) -> Self::Tx<T> {
        sender.new_lane()
    }

    fn shared<T: Message>(&self, _: &Load) -> (impl TaskSender<T> + Clone + use<T>, Self::Rx<T>) {
        let (sender, receiver) = self.0.channel();
        (sender.into_shared(), receiver)
    }

    fn reply(&self) -> (impl TaskReply + use<>, impl TaskAnswer + use<>) {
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

impl<T: Message> TaskSender<T> for mainspring::SharedSender<T> {
    #[inline]
    async fn send(&mut self, value: T) -> Result<(), Closed> {
        self.send_async(value).await.map_err(|_| Closed)
    }
}

impl TaskReply for mainspring::Reply<u64> {
    #[inline]
    fn send(self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }
}

impl TaskAnswer for mainspring::Answer<u64> {
    #[inline]
    async fn wait(self) -> Result<u64, Closed> {
        self.await.map(|(_, value)| value).map_err(|_| Closed)
    }
}
