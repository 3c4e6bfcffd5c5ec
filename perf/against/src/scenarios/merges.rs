//! One thread sends to the two inputs of a merge in turn, as fast as it can. Another thread reads the merge.

use mainspring::{Engine, Merge, Receiver, Sender};

use crate::load::{Count, SHORT, flood};
use crate::streams::send_by;

/// The call that sends a single message.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Call {
    Send,
    SendStamped,
}

/// Floods a merge by these handles in turn. `$call` selects the method, which the handles have no trait for.
macro_rules! singles {
    ($senders:ident, $merge:ident, $call:ident) => {{
        let mut turns = (0..$senders.len()).cycle();
        let send = move |number| match $call {
            Call::Send => $senders[turns.next().unwrap()].send(number).unwrap(),
            Call::SendStamped => _ = $senders[turns.next().unwrap()].send_stamped(number).unwrap(),
        };
        flood(SHORT, [send], [reader($merge, true)], 1)
    }};
}

/// Returns a reader for [`flood`]. If `is_ordered`, it panics unless the messages are 0, 1, 2 and so on.
fn reader(mut merge: Merge<u64>, is_ordered: bool) -> impl FnOnce() -> Count + Send {
    move || {
        let mut count = Count::default();
        for (expected, (_, number)) in (0..).zip(merge.messages()) {
            assert!(!is_ordered || number == expected, "{number} in place of {expected}");
            count.add(number);
        }
        count
    }
}

fn merge_of([first, second]: [Receiver<u64>; 2]) -> Merge<u64> {
    first.merge(second).unwrap()
}

/// Returns `count` senders, which alternate between the inputs of the merge.
fn channels(count: usize) -> (Vec<Sender<u64>>, Merge<u64>) {
    let engine = Engine::new();
    let inputs = [(); 2].map(|()| engine.receiver());
    let senders = (0..count).map(|nth| engine.sender(&inputs[nth % 2].address()).unwrap());
    (senders.collect(), merge_of(inputs))
}

/// With two lanes and `send`, this is the README's program.
pub(crate) fn senders(lanes: usize, call: Call) -> f64 {
    let (mut senders, merge) = channels(lanes);
    singles!(senders, merge, call)
}

pub(crate) fn shared_senders(call: Call) -> f64 {
    let (senders, merge) = channels(2);
    let senders = Vec::from_iter(senders.into_iter().map(Sender::into_shared));
    singles!(senders, merge, call)
}

/// Each input is the only member of a group.
pub(crate) fn broadcasters(call: Call) -> f64 {
    let engine = Engine::new();
    let groups = [(); 2].map(|()| engine.group());
    let merge = merge_of(groups.each_ref().map(|group| group.subscribe()));
    let mut senders = groups.map(|group| group.broadcaster());
    singles!(senders, merge, call)
}

/// Returns the nanoseconds for one message, and not for one batch.
pub(crate) fn batches<const BATCH: usize>() -> f64 {
    let (mut senders, merge) = channels(2);
    let send = move |number| {
        assert_eq!(senders[number as usize % 2].send_batch([number; BATCH]).ok(), Some(BATCH));
    };
    flood(SHORT, [send], [reader(merge, false)], BATCH) / BATCH as f64
}

pub(crate) fn outbox() -> f64 {
    let engine = Engine::new();
    let inputs = [(); 2].map(|()| engine.receiver());
    let mut outbox = engine.outbox();
    let targets = inputs.each_ref().map(|input| outbox.add(&input.address()).unwrap());
    let send = move |number| outbox.send(targets[number as usize % 2], number).unwrap();
    flood(SHORT, [send], [reader(merge_of(inputs), true)], 1)
}

/// `map` returns a `Merge`, but its one channel has no other input to keep an order with.
pub(crate) fn map_alone() -> f64 {
    let (sender, receiver) = Engine::new().channel();
    flood(SHORT, [send_by(sender)], [reader(receiver.map(|number| number), true)], 1)
}
