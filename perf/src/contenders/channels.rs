//! Bounded channels that block. They have neither an order across channels nor a clock.
//!
//! A crate supplies its constructor ([`Bounded`]) and the names of its calls (`sender!` and
//! `receiver!`). The capabilities are built from these, as a user of the crate would build them.

use std::pin::pin;
use std::sync::mpsc as std_mpsc;
use std::task::{Context, Waker};

use crossfire::{MTx, Rx, Tx, mpsc, spsc};
use pollster::block_on;
use thingbuf::mpsc::blocking as thingbuf_mpsc;
use tokio::sync::mpsc as tokio_mpsc;

use super::waiting::Polling;
use super::{
    Addressed, Choice, Choose, Closed, Contender, FanIn, GROUP_SIZE, Group, Pair, Receiver, Sender,
};
use crate::failure::Result;
use crate::load::Load;
use crate::message::Message;

/// The channels of one crate.
pub(crate) trait Bounded: Contender {
    type Tx<T: Message>: Sender<T> + Clone;
    type Rx<T: Message>: Receiver<T>;

    fn mpsc<T: Message>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>);

    fn spsc<T: Message>(load: &Load) -> (impl Sender<T>, impl Receiver<T>) {
        Self::mpsc(load)
    }
}

impl<B: Bounded> Pair for B {
    fn pair<T: Message>(&self, load: &Load) -> Result<(impl Sender<T>, impl Receiver<T>)> {
        Ok(B::spsc(load))
    }
}

impl<B: Bounded> FanIn for B {
    type Address<T: Message> = B::Tx<T>;
    type Sender<T: Message> = B::Tx<T>;
    type Receiver<T: Message> = B::Rx<T>;

    fn receiver<T: Message>(&self, load: &Load) -> Result<Addressed<Self, T>> {
        Ok(B::mpsc(load))
    }

    fn sender<T: Message>(&self, to: &B::Tx<T>) -> Result<B::Tx<T>> {
        Ok(to.clone())
    }
}

impl<B: Bounded> Choose for B {
    fn choose<T: Message>(
        &self,
        load: &Load,
        choice: Choice,
    ) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (to, receivers) = (0..GROUP_SIZE).map(|_| B::spsc::<T>(load)).unzip();
        Ok((Chooser { to, choice, next: 0 }, receivers))
    }
}

/// Sends each message to one of several channels.
struct Chooser<S> {
    to: Vec<S>,
    choice: Choice,
    /// The channel whose turn is next, modulo their number.
    next: usize,
}

impl<T: Message, S: Sender<T>> Sender<T> for Chooser<S> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        let (first, count) = (self.next, self.to.len());
        if let Choice::ByKey = self.choice {
            return self.to[hash(value.key()) % count].send(value);
        }
        for at in (first..first + count).map(|turn| turn % count) {
            if self.to[at].try_send(value) {
                self.next = at + 1;
                return Ok(());
            }
        }
        self.next = first + 1;
        self.to[first % count].send(value)
    }
}

/// A hash that costs one multiplication. The high bits of the product are the better ones.
#[inline]
pub(super) fn hash(key: u64) -> usize {
    (key.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize
}

/// Implements [`Sender`] by a call that blocks and a call that does not.
macro_rules! sender {
    ($end:ty, $send:expr, $try_send:expr) => {
        impl<T: Message> Sender<T> for $end {
            #[inline]
            fn send(&mut self, value: T) -> Result<(), Closed> {
                $send(&*self, value).map_err(|_| Closed)
            }

            #[inline]
            fn try_send(&mut self, value: T) -> bool {
                $try_send(&*self, value).is_ok()
            }
        }
    };
}

/// Implements [`Receiver`] by a call that blocks and a call that does not.
macro_rules! receiver {
    ($end:ty, $recv:expr, $try_recv:expr) => {
        impl<T: Message> Receiver<T> for $end {
            #[inline]
            fn recv(&mut self) -> Result<T, Closed> {
                $recv(self).map_err(|_| Closed)
            }

            #[inline]
            fn try_recv(&mut self) -> Option<T> {
                $try_recv(self).ok()
            }
        }
    };
}
pub(super) use receiver;

/// Declares a peer whose ends poll before they block if the load asks for that.
macro_rules! polling_peer {
    ($peer:ident, $tx:ty, $rx:ty, $bounded:expr) => {
        #[derive(Default)]
        pub(crate) struct $peer;

        impl Bounded for $peer {
            type Tx<T: Message> = Polling<$tx>;
            type Rx<T: Message> = Polling<$rx>;

            fn mpsc<T: Message>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
                polling($bounded(load.capacity), load)
            }
        }
    };
}

fn polling<S, R>((tx, rx): (S, R), &Load { spins, .. }: &Load) -> (Polling<S>, Polling<R>) {
    (Polling { end: tx, spins }, Polling { end: rx, spins })
}

/// crossbeam-channel: the usual choice. It polls by itself, and has no batch operations.
#[derive(Default)]
pub(crate) struct Crossbeam;

impl Bounded for Crossbeam {
    type Tx<T: Message> = crossbeam_channel::Sender<T>;
    type Rx<T: Message> = crossbeam_channel::Receiver<T>;

    fn mpsc<T: Message>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        crossbeam_channel::bounded(load.capacity)
    }
}

sender!(crossbeam_channel::Sender<T>, Self::send, Self::try_send);
receiver!(crossbeam_channel::Receiver<T>, Self::recv, Self::try_recv);

/// crossfire: it has a cheaper flavour for one sender, and no batch operations.
#[derive(Default)]
pub(crate) struct Crossfire;

impl Bounded for Crossfire {
    type Tx<T: Message> = Polling<MTx<mpsc::Array<T>>>;
    type Rx<T: Message> = Polling<Rx<mpsc::Array<T>>>;

    fn mpsc<T: Message>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        crossfire::detect_backoff_cfg();
        polling(mpsc::bounded_blocking(load.capacity), load)
    }

    fn spsc<T: Message>(load: &Load) -> (impl Sender<T>, impl Receiver<T>) {
        crossfire::detect_backoff_cfg();
        polling(spsc::bounded_blocking::<T>(load.capacity), load)
    }
}

sender!(MTx<mpsc::Array<T>>, Tx::send, Tx::try_send);
sender!(Tx<spsc::Array<T>>, Self::send, Self::try_send);
receiver!(Rx<mpsc::Array<T>>, Self::recv, Self::try_recv);
receiver!(Rx<spsc::Array<T>>, Self::recv, Self::try_recv);

// rapidfire has no blocking calls, so a thread blocks on its futures. MPSC is its cheapest flavour.
polling_peer!(
    Rapidfire,
    rapidfire::Sender<T>,
    Drained<rapidfire::mpsc::Receiver<T>, T>,
    drained(rapidfire::mpsc::bounded)
);
sender!(rapidfire::Sender<T>, |to, value| block_on(Self::send(to, value)), Self::try_send);
receiver!(rapidfire::mpsc::Receiver<T>, |from| block_on(Self::recv(from)), Self::try_recv);

impl<T> Drain<T> for rapidfire::mpsc::Receiver<T> {
    #[inline]
    fn drain_to(&mut self, values: &mut Vec<T>, max: usize) {
        // On an empty channel, the future would register a waker. Dropping it loses no message.
        if !self.is_empty() {
            let _count =
                pin!(self.recv_many(values, max)).poll(&mut Context::from_waker(Waker::noop()));
        }
    }
}

/// fanring: a ring for each sender, as in mainspring, and no order between them.
#[derive(Default)]
pub(crate) struct Fanring;

impl Bounded for Fanring {
    type Tx<T: Message> = FanringTx<T>;
    type Rx<T: Message> = fanring::mpsc::Receiver<T>;

    fn mpsc<T: Message>(load: &Load) -> (Self::Tx<T>, Self::Rx<T>) {
        let (sender, receiver) = fanring::mpsc::channel(load.capacity);
        (FanringTx(Some(sender)), receiver)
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
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        self.0.as_mut().ok_or(Closed)?.send(value).map_err(|_| Closed)
    }

    #[inline]
    fn try_send(&mut self, value: T) -> bool {
        self.0.as_mut().is_some_and(|sender| sender.try_send(value).is_ok())
    }
}

receiver!(fanring::mpsc::Receiver<T>, Self::recv, Self::try_recv);

polling_peer!(Std, std_mpsc::SyncSender<T>, std_mpsc::Receiver<T>, std_mpsc::sync_channel);
sender!(std_mpsc::SyncSender<T>, Self::send, Self::try_send);
receiver!(std_mpsc::Receiver<T>, Self::recv, Self::try_recv);

polling_peer!(Flume, flume::Sender<T>, Drained<flume::Receiver<T>, T>, drained(flume::bounded));
sender!(flume::Sender<T>, Self::send, Self::try_send);
receiver!(flume::Receiver<T>, Self::recv, Self::try_recv);

impl<T> Drain<T> for flume::Receiver<T> {
    #[inline]
    fn drain_to(&mut self, values: &mut Vec<T>, _max: usize) {
        values.extend(self.drain());
    }
}

// kanal's calls that do not block return `Ok` at a full or an empty channel, too.
polling_peer!(Kanal, kanal::Sender<T>, Drained<kanal::Receiver<T>, T>, drained(kanal::bounded));
sender!(kanal::Sender<T>, Self::send, |to, value| match Self::try_send(to, value) {
    Ok(true) => Ok(()),
    _ => Err(()),
});
receiver!(kanal::Receiver<T>, Self::recv, |from| Self::try_recv(from).ok().flatten().ok_or(()));

impl<T> Drain<T> for kanal::Receiver<T> {
    #[inline]
    fn drain_to(&mut self, values: &mut Vec<T>, _max: usize) {
        // A closed channel yields nothing here. The next receive reports it.
        drop(self.drain_into(values));
    }
}

polling_peer!(
    TokioMpsc,
    tokio_mpsc::Sender<T>,
    Drained<tokio_mpsc::Receiver<T>, T>,
    drained(tokio_mpsc::channel)
);
sender!(tokio_mpsc::Sender<T>, Self::blocking_send, Self::try_send);
receiver!(tokio_mpsc::Receiver<T>, |from| Self::blocking_recv(from).ok_or(()), Self::try_recv);

impl<T> Drain<T> for tokio_mpsc::Receiver<T> {
    #[inline]
    fn drain_to(&mut self, values: &mut Vec<T>, max: usize) {
        // An empty channel would block the batch operation.
        if max > 0 && !self.is_empty() {
            self.blocking_recv_many(values, max);
        }
    }
}

type ThingbufTx<T> = thingbuf_mpsc::Sender<T, AsItIs>;
type ThingbufRx<T> = thingbuf_mpsc::Receiver<T, AsItIs>;

polling_peer!(Thingbuf, ThingbufTx<T>, ThingbufRx<T>, |capacity| thingbuf_mpsc::with_recycle(
    capacity, AsItIs
));
sender!(
    ThingbufTx<T>,
    |to, value| Self::send_ref(to).map(|mut slot| *slot = value),
    |to, value| Self::try_send_ref(to).map(|mut slot| *slot = value)
);
receiver!(ThingbufRx<T>, |from| Self::recv_ref(from).map(|slot| *slot).ok_or(()), |from| {
    Self::try_recv_ref(from).map(|slot| *slot)
});

/// Leaves the old value in its slot of thingbuf's ring, because the next send overwrites it.
pub(crate) struct AsItIs;

impl<T: Message> thingbuf::Recycle<T> for AsItIs {
    #[inline]
    fn new_element(&self) -> T {
        T::of(0)
    }

    #[inline]
    fn recycle(&self, _element: &mut T) {}
}

/// A receiver with a batch operation that fills a vector.
trait Drain<T> {
    /// Appends ready messages without blocking: up to `max`, or all if the operation has no limit.
    fn drain_to(&mut self, values: &mut Vec<T>, max: usize);
}

/// A receiver, and the messages that it has drained from its channel.
pub(crate) struct Drained<R, T> {
    from: R,
    values: Vec<T>,
    /// The index of the next message to hand out.
    next: usize,
}

fn drained<S, R, T>(bounded: fn(usize) -> (S, R)) -> impl Fn(usize) -> (S, Drained<R, T>) {
    move |capacity| {
        let (sender, from) = bounded(capacity);
        (sender, Drained { from, values: Vec::with_capacity(capacity), next: 0 })
    }
}

impl<R, T: Copy> Drained<R, T> {
    #[inline]
    fn pop(&mut self) -> Option<T> {
        self.values.get(self.next).copied().inspect(|_| self.next += 1)
    }
}

impl<T: Message, R: Receiver<T> + Drain<T>> Receiver<T> for Drained<R, T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        self.pop().map_or_else(|| self.from.recv(), Ok)
    }

    #[inline]
    fn try_recv(&mut self) -> Option<T> {
        self.pop().or_else(|| self.from.try_recv())
    }

    #[inline]
    fn try_recv_batch(&mut self, max: usize, take: impl FnMut(T)) -> usize {
        if self.next == self.values.len() {
            self.values.clear();
            self.next = 0;
            self.from.drain_to(&mut self.values, max);
        }
        let taken = (self.values.len() - self.next).min(max);
        let values = &self.values[self.next..self.next + taken];
        values.iter().copied().for_each(take);
        self.next += taken;
        taken
    }
}
