//! Total orders as a user would build them from channels and rings.
//!
//! ```text
//!  mutex       S ─▶ [lock, seq += 1, send] ─▶ R
//!  thread      S ─▶ sequencer: seq += 1 ────▶ R
//!  receiver    S ───────────────────────────▶ R: seq += 1
//!  turns       S ─▶ [lock, note the worker] ─▶ worker ─▶ R: follows the notes
//! ```

use std::sync::Arc;

use parking_lot::Mutex;
use rtrb::{Consumer, Producer, RingBuffer};

use super::channels::{Bounded, Crossbeam, hash};
use super::ends::spawn;
use super::gateways::{Gateways, Opened, Way, as_one_channel};
use super::singles::Inputs;
use super::waiting::Polling;
use super::{
    BATCH_RECEIVED, ByHand, Closed, Many, Order, OrderedReceiver, Receiver, Reorder, SENDERS,
    Sender, WORKERS, waiting,
};
use crate::failure::Result;
use crate::load::Load;
use crate::message::Sequenced;

/// Receives messages that carry their sequence numbers.
pub(crate) struct WithSeq<R>(R);

impl<R: Receiver<Sequenced>> OrderedReceiver for WithSeq<R> {
    #[inline(always)]
    fn recv(&mut self) -> Result<Sequenced, Closed> {
        self.0.recv()
    }
}

impl<R: Receiver<Sequenced>> Inputs for WithSeq<R> {
    fn reader(&mut self) -> impl FnMut() -> Result<u64, Closed> {
        || self.0.recv().map(|(_, value)| value)
    }
}

/// Opens a ring for sequenced messages to each receiver.
fn outlets(load: &Load, receivers: usize) -> (Vec<Producer<Sequenced>>, Vec<impl OrderedReceiver>) {
    let ring = |_| RingBuffer::new(load.shared_capacity());
    (0..receivers).map(ring).map(|(to, end)| (to, WithSeq(end))).unzip()
}

/// A sender that locks a mutex, takes the next sequence number, and sends.
///
/// At a full channel it blocks with the mutex locked, so that no later message overtakes.
struct Locking<S> {
    /// The last sequence number, and the senders of the inner channels.
    locked: Arc<Mutex<(u64, Vec<S>)>>,
    /// The index of its receiver.
    target: usize,
}

impl<S> Locking<S> {
    /// Returns so many senders. Sender n sends to channel n, modulo their number.
    fn all(to: Vec<S>, senders: usize) -> impl Iterator<Item = Self> {
        let channels = to.len();
        let locked = Arc::new(Mutex::new((0, to)));
        (0..senders).map(move |nth| Self { locked: locked.clone(), target: nth % channels })
    }
}

impl<S: Sender<Sequenced>> Sender for Locking<S> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        let (last, to) = &mut *self.locked.lock();
        *last += 1;
        to[self.target].send((*last, value))
    }
}

#[derive(Default)]
pub(crate) struct MutexRtrb;

impl Order for MutexRtrb {
    fn order(&self, load: &Load, receivers: usize) -> Many<impl Sender, impl OrderedReceiver> {
        let (to, ends) = outlets(load, receivers);
        Ok((Locking::all(to, SENDERS).collect(), ends))
    }
}

#[derive(Default)]
pub(crate) struct MutexCrossbeam;

/// All channels are one.
impl Gateways for MutexCrossbeam {
    type Inputs = WithSeq<Polling<crossbeam_channel::Receiver<Sequenced>>>;

    fn gateways(
        &self,
        load: &Load,
        gateways: usize,
        channels: usize,
        _: Way,
    ) -> Opened<impl Sender, Self::Inputs> {
        let (to, receiver) = Crossbeam::mpsc(&as_one_channel(load, channels));
        let senders = Locking::all(vec![to], gateways).map(|sender| vec![sender]);
        Ok((senders.collect(), WithSeq(receiver)))
    }
}

/// A thread polls one ring of each sender, numbers the messages, and sends them on over rings.
#[derive(Default)]
pub(crate) struct RingSequencer;

impl Order for RingSequencer {
    fn order(&self, load: &Load, receivers: usize) -> Many<impl Sender, impl OrderedReceiver> {
        let (senders, from) = (0..SENDERS).map(|_| RingBuffer::new(load.capacity)).unzip();
        let (to, ends) = outlets(load, receivers);
        spawn(Box::new(move || number_rings(from, to)))?;
        Ok((senders, ends))
    }
}

fn number_rings(
    mut from: Vec<Consumer<u64>>,
    mut to: Vec<impl Sender<Sequenced>>,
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
fn round(
    from: &mut [Consumer<u64>],
    last: &mut u64,
    to: &mut [impl Sender<Sequenced>],
) -> Result<bool, Closed> {
    let (mut is_busy, mut all_gone) = (false, true);
    for (nth, ring) in from.iter_mut().enumerate() {
        // This order matters: after the producer has gone, the next line sees all of its messages.
        all_gone &= ring.is_abandoned();
        let available = ring.slots().min(BATCH_RECEIVED);
        if available == 0 {
            continue;
        }
        is_busy = true;
        let chunk = ring.read_chunk(available).map_err(|_| Closed)?;
        to[nth % to.len()].send_batch(chunk.into_iter().map(|value| {
            *last += 1;
            (*last, value)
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
    fn order(&self, load: &Load, receivers: usize) -> Many<impl Sender, impl OrderedReceiver> {
        assert_eq!(receivers, 1, "several receivers cannot agree on the numbers");
        let (senders, rings) = (0..SENDERS).map(|_| RingBuffer::new(load.capacity)).unzip();
        Ok((senders, vec![Poller { rings, turn: 0, available: 0, last: 0 }]))
    }
}

struct Poller {
    rings: Vec<Consumer<u64>>,
    /// The current ring, and the number of messages that are known to be in it.
    turn: usize,
    available: usize,
    /// The last sequence number.
    last: u64,
}

impl Poller {
    /// Waits for a ring with messages, beginning with the next one.
    #[inline(always)]
    fn find(&mut self) -> Result<(), Closed> {
        let Self { rings, turn, available, .. } = self;
        waiting::spin_until(|| {
            let mut all_gone = true;
            for _ in 0..rings.len() {
                *turn = (*turn + 1) % rings.len();
                // This order matters: after the producer has gone, the next line sees all of its
                // messages.
                all_gone &= rings[*turn].is_abandoned();
                *available = rings[*turn].slots().min(BATCH_RECEIVED);
                if *available > 0 {
                    return Some(Ok(()));
                }
            }
            all_gone.then_some(Err(Closed))
        })
    }
}

impl OrderedReceiver for Poller {
    #[inline(always)]
    fn recv(&mut self) -> Result<Sequenced, Closed> {
        if self.available == 0 {
            self.find()?;
        }
        self.available -= 1;
        self.last += 1;
        Ok((self.last, self.rings[self.turn].pop().map_err(|_| Closed)?))
    }
}

/// A sender notes the worker of each message in one more channel, which tells the receiver where the next one is.
///
/// Every queue is bounded, as in mainspring, and holds as much as the lanes that it stands for.
impl<P: ByHand> Reorder for P {
    fn reorder(&self, load: &Load) -> Many<impl Sender, impl OrderedReceiver> {
        let (mut inputs, mut outputs) = (Vec::new(), Vec::new());
        for _ in 0..WORKERS {
            let (input, mut jobs) = self.pair(&load.with_capacity(SENDERS * load.capacity))?;
            let (mut results, output) = self.pair(load)?;
            spawn(Box::new(move || {
                loop {
                    results.send(jobs.recv()?)?;
                }
            }))?;
            inputs.push(input);
            outputs.push(output);
        }

        let in_flight = WORKERS * (SENDERS + 1) * load.capacity;
        let (to_turns, turns) = self.pair(&load.with_capacity(in_flight))?;
        let splitter = Arc::new(Mutex::new(Splitter { inputs, turns: to_turns }));
        Ok((vec![splitter; SENDERS], vec![Joiner { outputs, turns, last: 0 }]))
    }
}

/// The channels to the workers, and the channel of their turns. The senders share it under a mutex.
struct Splitter<S> {
    inputs: Vec<S>,
    turns: S,
}

impl<S: Sender> Sender for Arc<Mutex<Splitter<S>>> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        let worker = hash(value) % WORKERS;
        let mut splitter = self.lock();
        splitter.inputs[worker].send(value)?;
        splitter.turns.send(worker as u64)
    }
}

/// Receives from the worker whose turn it is.
struct Joiner<R> {
    outputs: Vec<R>,
    turns: R,
    /// The last sequence number.
    last: u64,
}

impl<R: Receiver> OrderedReceiver for Joiner<R> {
    #[inline(always)]
    fn recv(&mut self) -> Result<Sequenced, Closed> {
        let worker = self.turns.recv()? as usize;
        self.last += 1;
        Ok((self.last, self.outputs[worker].recv()?))
    }
}
