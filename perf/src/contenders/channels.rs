//! Bounded channels that block. They have neither an order across channels nor a clock.
//!
//! A crate supplies its constructor ([`Bounded`]) and the names of its calls (`sender!` and
//! `receiver!`). The capabilities are built from these, as a user of the crate would build them.
//! Each end is [`Polling`], so that the crate gets its fastest wait.

use std::pin::pin;
use std::sync::mpsc as std_mpsc;
use std::task::{Context, Waker};

use crossfire::{MTx, Rx, Tx, mpsc, spsc};
use pollster::block_on;

use super::waiting::{Polling, polling};
use super::{
    ByHand, Choice, Choose, Closed, Contender, FanIn, GROUP_SIZE, Group, Many, Pair, Receiver,
    Router, Routers, Sender,
};
use crate::failure::Result;
use crate::load::Load;
use crate::message::Message;

/// The channels of one crate.
pub(crate) trait Bounded: Contender {
    type Tx<T: Message + Copy>: Sender<T> + Clone;
    type Rx<T: Message + Copy>: Receiver<T>;

    fn mpsc<T: Message + Copy>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>);

    fn spsc(load: &Load) -> (impl Sender + use<Self>, impl Receiver + use<Self>) {
        Self::mpsc(load)
    }
}

impl<B: Bounded> Pair for B {
    fn pair(&self, load: &Load) -> Result<(impl Sender + use<B>, impl Receiver + use<B>)> {
        Ok(B::spsc(load))
    }
}

impl<B: Bounded> ByHand for B {}

impl<B: Bounded> FanIn for B {
    type Sender = B::Tx<u64>;
    type Receiver = B::Rx<u64>;

    fn channel(&self, load: &Load) -> Result<(Self::Sender, Self::Receiver)> {
        Ok(B::mpsc(load))
    }

    fn new_lane(sender: &Self::Sender) -> Self::Sender {
        sender.clone()
    }

    fn share(sender: Self::Sender) -> impl Sender + Clone {
        sender
    }
}

/// Each router has a clone of each channel's sender.
impl<B: Bounded> Routers for B {
    fn routers(&self, load: &Load, count: usize) -> Many<impl Router, impl Receiver> {
        let (senders, receivers): (Vec<_>, _) = (0..count).map(|_| B::mpsc(load)).unzip();
        Ok((vec![senders; count], receivers))
    }
}

impl<S: Sender> Router for Vec<S> {
    #[inline(always)]
    fn send(&mut self, target: usize, value: u64) -> Result<(), Closed> {
        self[target].send(value)
    }
}

impl<P: ByHand> Choose for P {
    fn choose(&self, load: &Load, choice: Choice) -> Group<impl Sender, impl Receiver> {
        let (to, receivers) = (0..GROUP_SIZE).map(|_| self.pair(load)).collect::<Result<_>>()?;
        Ok((Chooser { to, choice, next: 0 }, receivers))
    }
}

/// Sends each message to one of [`GROUP_SIZE`] channels. A division by that constant costs nothing.
struct Chooser<S> {
    to: Vec<S>,
    choice: Choice,
    /// The channel whose turn is next, modulo their number.
    next: usize,
}

impl<S: Sender> Sender for Chooser<S> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        if let Choice::ByKey = self.choice {
            return self.to[hash(value) % GROUP_SIZE].send(value);
        }
        let first = self.next;
        for at in (first..first + GROUP_SIZE).map(|turn| turn % GROUP_SIZE) {
            if self.to[at].try_send(value) {
                self.next = at + 1;
                return Ok(());
            }
        }
        self.next = first + 1;
        self.to[first % GROUP_SIZE].send(value)
    }
}

/// A hash that costs one multiplication. The high bits of the product are the better ones.
#[inline(always)]
pub(super) fn hash(key: u64) -> usize {
    (key.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize
}

/// Implements [`Sender`] by a call that blocks and a call that does not.
macro_rules! sender {
    ($end:ty, $send:expr, $try_send:expr) => {
        impl<T: Message> Sender<T> for $end {
            #[inline(always)]
            fn send(&mut self, value: T) -> Result<(), Closed> {
                $send(&*self, value).map_err(|_| Closed)
            }

            #[inline(always)]
            fn try_send(&mut self, value: T) -> bool {
                $try_send(&*self, value).is_ok()
            }
        }
    };
}

/// Implements [`Receiver`] by a call that blocks and a call that does not.
macro_rules! receiver {
    ($end:ty, $recv:expr, $try_recv:expr) => {
        impl<T: Message + Copy> Receiver<T> for $end {
            #[inline(always)]
            fn recv(&mut self) -> Result<T, Closed> {
                $recv(self).map_err(|_| Closed)
            }

            #[inline(always)]
            fn try_recv(&mut self) -> Option<T> {
                $try_recv(self).ok()
            }
        }
    };
}
pub(super) use receiver;

/// crossbeam-channel: the usual choice. It polls by itself, and has no batch operations.
#[derive(Default)]
pub(crate) struct Crossbeam;

impl Bounded for Crossbeam {
    type Tx<T: Message + Copy> = Polling<crossbeam_channel::Sender<T>>;
    type Rx<T: Message + Copy> = Polling<crossbeam_channel::Receiver<T>>;

    fn mpsc<T: Message + Copy>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        polling(crossbeam_channel::bounded(load.shared_capacity()))
    }
}

sender!(crossbeam_channel::Sender<T>, Self::send, Self::try_send);
receiver!(crossbeam_channel::Receiver<T>, Self::recv, Self::try_recv);

/// crossfire: it has a cheaper flavour for one sender, and no batch operations.
#[derive(Default)]
pub(crate) struct Crossfire;

impl Bounded for Crossfire {
    type Tx<T: Message + Copy> = Polling<MTx<mpsc::Array<T>>>;
    type Rx<T: Message + Copy> = Polling<Rx<mpsc::Array<T>>>;

    fn mpsc<T: Message + Copy>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        crossfire::detect_backoff_cfg();
        polling(mpsc::bounded_blocking(load.shared_capacity()))
    }

    fn spsc(load: &Load) -> (impl Sender + use<>, impl Receiver + use<>) {
        crossfire::detect_backoff_cfg();
        polling(spsc::bounded_blocking::<u64>(load.capacity))
    }
}

sender!(MTx<mpsc::Array<T>>, Tx::send, Tx::try_send);
sender!(Tx<spsc::Array<T>>, Self::send, Self::try_send);
receiver!(Rx<mpsc::Array<T>>, Self::recv, Self::try_recv);
receiver!(Rx<spsc::Array<T>>, Self::recv, Self::try_recv);

/// rapidfire: it has no blocking calls, so a thread blocks on a future once a `try_` call has failed. MPSC is its
/// cheapest flavour.
#[derive(Default)]
pub(crate) struct Rapidfire;

impl Bounded for Rapidfire {
    type Tx<T: Message + Copy> = Polling<rapidfire::Sender<T>>;
    type Rx<T: Message + Copy> = Polling<RapidfireRx<T>>;

    fn mpsc<T: Message + Copy>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        let (sender, from) = rapidfire::mpsc::bounded(load.shared_capacity());
        polling((sender, RapidfireRx { from, batch: Vec::new() }))
    }
}

sender!(
    rapidfire::Sender<T>,
    |to, value| Self::try_send(to, value)
        .or_else(|error| block_on(Self::send(to, error.into_inner()))),
    Self::try_send
);

/// A receiver of rapidfire, and the vector that its batch operation fills.
pub(crate) struct RapidfireRx<T> {
    from: rapidfire::mpsc::Receiver<T>,
    batch: Vec<T>,
}

impl<T: Message> Receiver<T> for RapidfireRx<T> {
    #[inline(always)]
    fn recv(&mut self) -> Result<T, Closed> {
        self.from.try_recv().or_else(|_| block_on(self.from.recv())).map_err(|_| Closed)
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<T> {
        self.from.try_recv().ok()
    }

    #[inline(always)]
    fn try_handle_batch(&mut self, max: usize, take: impl FnMut(T)) -> usize {
        // On an empty channel, the future would register a waker. Dropping it loses no message.
        if !self.from.is_empty() {
            let receive = pin!(self.from.recv_many(&mut self.batch, max));
            let _count = receive.poll(&mut Context::from_waker(Waker::noop()));
        }
        self.batch.drain(..).map(take).count()
    }
}

/// fanring: a ring for each sender, as in mainspring, and no order between them.
#[derive(Default)]
pub(crate) struct Fanring;

impl Bounded for Fanring {
    type Tx<T: Message + Copy> = Polling<FanringTx<T>>;
    type Rx<T: Message + Copy> = Polling<fanring::mpsc::Receiver<T>>;

    fn mpsc<T: Message + Copy>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        let (sender, receiver) = fanring::mpsc::channel(load.capacity);
        polling((FanringTx(Some(sender)), receiver))
    }
}

/// A sender of fanring. A clone that was made after the receiver had gone has none.
pub(crate) struct FanringTx<T>(Option<fanring::mpsc::Sender<T>>);

impl<T> Clone for FanringTx<T> {
    fn clone(&self) -> Self {
        Self(self.0.as_ref().and_then(fanring::mpsc::Sender::try_clone))
    }
}

impl<T: Message> Sender<T> for FanringTx<T> {
    #[inline(always)]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        self.0.as_mut().ok_or(Closed)?.send(value).map_err(|_| Closed)
    }

    #[inline(always)]
    fn try_send(&mut self, value: T) -> bool {
        self.0.as_mut().is_some_and(|sender| sender.try_send(value).is_ok())
    }
}

receiver!(fanring::mpsc::Receiver<T>, Self::recv, Self::try_recv);

/// The standard library's `sync_channel`.
#[derive(Default)]
pub(crate) struct Std;

impl Pair for Std {
    fn pair(&self, load: &Load) -> Result<(impl Sender + use<>, impl Receiver + use<>)> {
        Ok(std_mpsc::sync_channel(load.capacity))
    }
}

sender!(std_mpsc::SyncSender<T>, Self::send, Self::try_send);
receiver!(std_mpsc::Receiver<T>, Self::recv, Self::try_recv);
