//! Channels that have been in use. The engine treats a lane by its past: it rings, streams, or is idle.

use mainspring::parts::WithInbox;
use mainspring::{Engine, Merge, Receiver, Sender, TryRecvError};

/// More messages than a sender passes fences for.
pub(crate) const STREAM: u64 = 3_000;

pub(crate) fn small_engine() -> Engine {
    Engine::builder().capacity(4).inbox(4).build().unwrap()
}

pub(crate) fn spinning(engine: &Engine, capacity: usize) -> (Sender<u64>, Receiver<u64>) {
    engine.options().capacity(capacity).spin().channel().unwrap()
}

/// Sends a message, and finds it by a poll.
pub(crate) fn pass_on(tx: &mut Sender<u64>, rx: &mut Receiver<u64>, value: u64) {
    tx.send(value).unwrap();
    assert_eq!(rx.try_recv().map(|(_, value)| value), Ok(value));
}

/// Sends messages, and receives each before it sends the next.
pub(crate) fn stream(tx: &mut Sender<u64>, rx: &mut Receiver<u64>, count: u64) {
    for value in 0..count {
        tx.send(value).unwrap();
        assert_eq!(rx.recv().unwrap().1, value);
    }
}

/// Takes all messages that are there.
pub(crate) fn read_all<T: Send>(rx: &mut Receiver<T>) -> Vec<T> {
    std::iter::from_fn(|| Some(rx.try_recv().ok()?.1)).collect()
}

/// A channel whose first message was received. So its next message needs a pass.
pub(crate) fn used_channel(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    rx.recv().unwrap();
    (tx, rx)
}

/// Makes senders that have each sent a message.
pub(crate) fn used_senders(
    engine: &Engine,
    rx: &mut Receiver<u64>,
    count: usize,
) -> Vec<Sender<u64>> {
    let mut senders: Vec<_> = (0..count).map(|_| engine.sender(&rx.address()).unwrap()).collect();
    senders.iter_mut().for_each(|tx| pass_on(tx, rx, 0));
    senders
}

/// A receiver that has had a message from each of its senders.
pub(crate) fn known_lanes(engine: &Engine, count: usize) -> (Vec<Sender<usize>>, Receiver<usize>) {
    let (tx, mut rx) = engine.channel();
    let mut senders = Vec::from_iter((1..count).map(|_| tx.new_lane()));
    senders.push(tx);
    for (value, tx) in senders.iter_mut().enumerate() {
        tx.send(value).unwrap();
        assert_eq!(rx.try_recv().unwrap().1, value);
    }
    (senders, rx)
}

/// A merge whose inputs have all had a message, and are silent.
pub(crate) fn silent_merge(engine: &Engine, inputs: usize) -> (Vec<Sender<usize>>, Merge<usize>) {
    let (mut senders, receivers): (Vec<_>, Vec<_>) = (0..inputs).map(|_| engine.channel()).unzip();
    let mut merge = Merge::new(receivers).unwrap();
    take_turns(&mut senders, &mut merge, 1000);
    assert_eq!(merge.try_recv(), Err(TryRecvError::Empty));
    (senders, merge)
}

/// Sends messages by one sender after the other, and receives each before it sends the next.
pub(crate) fn take_turns(senders: &mut [Sender<usize>], merge: &mut Merge<usize>, count: usize) {
    for value in 0..count {
        senders[value % senders.len()].send(value).unwrap();
        assert_eq!(merge.recv().unwrap().1, value);
    }
}

/// Makes thousands of senders, which send up to two messages each, and drops most of them. Returns the senders that
/// remain, and the number of messages.
pub(crate) fn come_and_go(engine: &Engine, rx: &Receiver<u64>) -> (Vec<Sender<u64>>, usize) {
    let (mut remaining, mut sent) = (Vec::new(), 0);
    for nth in 0..4000_u64 {
        let mut tx = engine.sender(&rx.address()).unwrap();
        for half in 0..nth % 3 {
            tx.send(2 * nth + half).unwrap();
            sent += 1;
        }
        match nth % 5 {
            0 => engine.run_until_idle(),
            1 => remaining.push(tx),
            2 if remaining.len() > 500 => drop(remaining.swap_remove(nth as usize % 500)),
            _ => {}
        }
    }
    engine.run_until_idle();
    (remaining, sent)
}
