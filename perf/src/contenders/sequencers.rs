//! Total orders as a user would build them from channels and rings.
//!
//! ```text
//!  mutex       S ─▶ [lock, seq += 1, send] ─▶ R
//!  thread      S ─▶ sequencer: seq += 1 ────▶ R
//!  receiver    S ───────────────────────────▶ R: seq += 1
//!  heap        S: seq += 1 ─▶ worker ───────▶ R: sorts
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;

use parking_lot::Mutex;
use rtrb::{Consumer, RingBuffer};

use super::channels::{Bounded, Crossbeam, hash};
use super::rtrb::Rtrb;
use super::{
    Closed, Mark, Marks, Order, Ordered, OrderedReceiver, Pair, Receiver, Reorder, SENDERS, Sender,
    WORKERS, waiting,
};
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::{Message, Sequenced, sender_of};

/// Messages that a sequencer reads from one channel at once, at most.
const BATCH_MAX: usize = 64;

/// Receives messages that carry their sequence numbers.
struct WithSeq<R>(R);

impl<T: Message, R: Receiver<Sequenced<T>>> OrderedReceiver<T> for WithSeq<R> {
    #[inline]
    fn recv(&mut self) -> Result<(u64, T), Closed> {
        self.0.recv().map(|Sequenced { seq, value }| (seq, value))
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(u64, T)) -> Result<usize, Closed> {
        self.0.recv_batch(max, |Sequenced { seq, value }| take(seq, value))
    }
}

/// Opens a channel for sequenced messages to each receiver.
fn outlets<T: Message>(
    peer: &impl Pair,
    load: &Load,
    receivers: usize,
) -> Result<(Vec<impl Sender<Sequenced<T>>>, Vec<impl OrderedReceiver<T>>)> {
    (0..receivers)
        .map(|_| peer.pair::<Sequenced<T>>(load).map(|(to, end)| (to, WithSeq(end))))
        .collect()
}

/// Spawns a thread between the senders and the receivers. If it ends early, they see closed channels.
pub(super) fn spawn(work: Box<dyn FnOnce() -> Result<(), Closed> + Send>) -> Result<()> {
    thread::Builder::new().name("relay".into()).spawn(work).map(drop).map_err(Failure::Thread)
}

/// A sender locks a mutex, takes the next sequence number, and sends. A batch locks it once.
///
/// At a full channel the sender blocks with the mutex locked, so that no later message overtakes.
#[derive(Default)]
pub(crate) struct MutexSequencer<C>(C);

/// The last sequence number, and the senders of the inner channels.
struct Locked<S> {
    last: u64,
    to: Vec<S>,
}

struct OrderedSender<S> {
    locked: Arc<Mutex<Locked<S>>>,
    /// The index of its receiver.
    target: usize,
}

impl<C: Pair + Default> Order for MutexSequencer<C> {
    fn order<T: Message>(
        &self,
        load: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let (to, ends) = outlets::<T>(&self.0, load, receivers)?;
        let locked = Arc::new(Mutex::new(Locked { last: 0, to }));
        let sender = |nth: usize| OrderedSender { locked: locked.clone(), target: nth % receivers };
        Ok(((0..SENDERS).map(sender).collect(), ends))
    }
}

impl MutexSequencer<Crossbeam> {
    /// Opens one channel with so many senders.
    pub(super) fn channel<T: Message>(
        load: &Load,
        senders: usize,
    ) -> (Vec<impl Sender<T>>, crossbeam_channel::Receiver<Sequenced<T>>) {
        let (to, receiver) = crossbeam_channel::bounded::<Sequenced<T>>(load.capacity);
        let locked = Arc::new(Mutex::new(Locked { last: 0, to: vec![to] }));
        let sender = |_| OrderedSender { locked: locked.clone(), target: 0 };
        ((0..senders).map(sender).collect(), receiver)
    }
}

impl Marks for MutexSequencer<Crossbeam> {
    fn marks<T: Message>(
        &self,
        load: &Load,
    ) -> Result<(impl Sender<T>, impl OrderedReceiver<T>, impl Mark)> {
        let (to, receiver) = Crossbeam::mpsc::<Sequenced<T>>(load);
        let locked = Arc::new(Mutex::new(Locked { last: 0, to: vec![to] }));
        let sender = OrderedSender { locked: locked.clone(), target: 0 };
        let mark = move || {
            let mut locked = locked.lock();
            locked.last += 1;
            Ok(locked.last)
        };
        Ok((sender, WithSeq(receiver), mark))
    }
}

impl<T: Message, S: Sender<Sequenced<T>>> Sender<T> for OrderedSender<S> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        let Locked { last, to } = &mut *self.locked.lock();
        *last += 1;
        to[self.target].send(Sequenced { seq: *last, value })
    }

    #[inline]
    fn send_batch(&mut self, values: impl Iterator<Item = T>) -> Result<(), Closed> {
        let Locked { last, to } = &mut *self.locked.lock();
        to[self.target].send_batch(values.map(|value| {
            *last += 1;
            Sequenced { seq: *last, value }
        }))
    }
}

/// A thread numbers the messages of one channel that all senders share, and sends them on.
#[derive(Default)]
pub(crate) struct ThreadSequencer;

impl Order for ThreadSequencer {
    fn order<T: Message>(
        &self,
        load: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let (sender, from) = Crossbeam::mpsc::<T>(load);
        let (to, ends) = outlets::<T>(&Crossbeam, load, receivers)?;
        spawn(Box::new(move || number(from, to)))?;
        Ok((vec![sender; SENDERS], ends))
    }
}

fn number<T: Message>(
    mut from: impl Receiver<T>,
    mut to: Vec<impl Sender<Sequenced<T>>>,
) -> Result<(), Closed> {
    let mut last = 0;
    loop {
        let mut sent = Ok(());
        from.recv_batch(BATCH_MAX, |value| {
            last += 1;
            let target = sender_of(value.key()) % to.len();
            if sent.is_ok() {
                sent = to[target].send(Sequenced { seq: last, value });
            }
        })?;
        sent?;
    }
}

/// A thread polls one ring of each sender, numbers the messages, and sends them on over rings.
#[derive(Default)]
pub(crate) struct RingSequencer;

impl Order for RingSequencer {
    fn order<T: Message>(
        &self,
        load: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let (senders, from) = (0..SENDERS).map(|_| RingBuffer::<T>::new(load.capacity)).unzip();
        let (to, ends) = outlets::<T>(&Rtrb, load, receivers)?;
        spawn(Box::new(move || number_rings(from, to)))?;
        Ok((senders, ends))
    }
}

fn number_rings<T: Message>(
    mut from: Vec<Consumer<T>>,
    mut to: Vec<impl Sender<Sequenced<T>>>,
) -> Result<(), Closed> {
    let mut last = 0;
    loop {
        waiting::spin_until(|| match round(&mut from, &mut last, &mut to) {
            Ok(true) => Some(Ok(())),
            Ok(false) => None,
            Err(closed) => Some(Err(closed)),
        })?;
    }
}

/// Polls each ring once and sends its messages on. Returns whether there were any.
fn round<T: Message>(
    from: &mut [Consumer<T>],
    last: &mut u64,
    to: &mut [impl Sender<Sequenced<T>>],
) -> Result<bool, Closed> {
    let (mut is_busy, mut all_gone) = (false, true);
    for (nth, ring) in from.iter_mut().enumerate() {
        // This order matters: after the producer has gone, the next line sees all of its messages.
        all_gone &= ring.is_abandoned();
        let available = ring.slots().min(BATCH_MAX);
        if available == 0 {
            continue;
        }
        is_busy = true;
        let chunk = ring.read_chunk(available).map_err(|_| Closed)?;
        to[nth % to.len()].send_batch(chunk.into_iter().map(|value| {
            *last += 1;
            Sequenced { seq: *last, value }
        }))?;
    }
    if all_gone && !is_busy { Err(Closed) } else { Ok(is_busy) }
}

/// The only receiver polls one ring of each sender, and numbers the messages that it reads.
///
/// No other thread knows these numbers, and there are none without a message.
#[derive(Default)]
pub(crate) struct ReceiverSequencer;

impl Order for ReceiverSequencer {
    fn order<T: Message>(
        &self,
        load: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        assert_eq!(receivers, 1, "several receivers cannot agree on the numbers");
        let (senders, rings) = (0..SENDERS).map(|_| RingBuffer::<T>::new(load.capacity)).unzip();
        Ok((senders, vec![Poller { rings, turn: 0, available: 0, last: 0 }]))
    }
}

struct Poller<T> {
    rings: Vec<Consumer<T>>,
    /// The current ring, and the number of messages that are known to be in it.
    turn: usize,
    available: usize,
    /// The last sequence number.
    last: u64,
}

impl<T: Message> Poller<T> {
    /// Waits for a ring with messages, beginning with the next one.
    #[inline]
    fn find(&mut self) -> Result<(), Closed> {
        let Self { rings, turn, available, .. } = self;
        waiting::spin_until(|| {
            let mut all_gone = true;
            for _ in 0..rings.len() {
                *turn = (*turn + 1) % rings.len();
                // This order matters: after the producer has gone, the next line sees all of its
                // messages.
                all_gone &= rings[*turn].is_abandoned();
                *available = rings[*turn].slots().min(BATCH_MAX);
                if *available > 0 {
                    return Some(Ok(()));
                }
            }
            all_gone.then_some(Err(Closed))
        })
    }
}

impl<T: Message> OrderedReceiver<T> for Poller<T> {
    #[inline]
    fn recv(&mut self) -> Result<(u64, T), Closed> {
        if self.available == 0 {
            self.find()?;
        }
        self.available -= 1;
        self.last += 1;
        Ok((self.last, self.rings[self.turn].pop().map_err(|_| Closed)?))
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(u64, T)) -> Result<usize, Closed> {
        if self.available == 0 {
            self.find()?;
        }
        let taken = self.available.min(max);
        self.available -= taken;
        let chunk = self.rings[self.turn].read_chunk(taken).map_err(|_| Closed)?;
        for value in chunk {
            self.last += 1;
            take(self.last, value);
        }
        Ok(taken)
    }
}

/// The senders share a counter, and the receiver sorts the output of the workers in a heap.
impl<B: Bounded> Reorder for B {
    fn reorder<T: Message + Ord>(
        &self,
        load: &Load,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let (output, from) = B::mpsc::<Sequenced<T>>(load);
        let mut workers = Vec::new();
        for mut output in vec![output; WORKERS] {
            let (worker, mut input) = B::mpsc::<Sequenced<T>>(load);
            workers.push(worker);
            spawn(Box::new(move || {
                loop {
                    output.send(input.recv()?)?;
                }
            }))?;
        }
        let sender = Counting { next: Arc::new(AtomicU64::new(1)), workers };
        Ok((vec![sender; SENDERS], vec![Sorting { from, early: BinaryHeap::new(), last: 0 }]))
    }
}

#[derive(Clone)]
struct Counting<S> {
    next: Arc<AtomicU64>,
    workers: Vec<S>,
}

impl<T: Message, S: Sender<Sequenced<T>>> Sender<T> for Counting<S> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        // Relaxed: the counter publishes no other data.
        let seq = self.next.fetch_add(1, Relaxed);
        self.workers[hash(value.key()) % WORKERS].send(Sequenced { seq, value })
    }
}

struct Sorting<R, T> {
    from: R,
    /// Messages that have overtaken an earlier one. Nothing limits their number.
    early: BinaryHeap<Reverse<(u64, T)>>,
    last: u64,
}

impl<T: Message + Ord, R: Receiver<Sequenced<T>>> OrderedReceiver<T> for Sorting<R, T> {
    #[inline]
    fn recv(&mut self) -> Result<(u64, T), Closed> {
        self.last += 1;
        if let Some(&Reverse(first)) = self.early.peek()
            && first.0 == self.last
        {
            self.early.pop();
            return Ok(first);
        }
        loop {
            let Sequenced { seq, value } = self.from.recv()?;
            if seq == self.last {
                return Ok((seq, value));
            }
            self.early.push(Reverse((seq, value)));
        }
    }
}
