//! The calls of S6. Each prepares its sender, and returns what is stepped through.

use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use mainspring::parts::{is_open, open_with_next_call};
use mainspring::{Engine, Progress, Sender, Seq};

use crate::scene::{CAPACITY, Message};

/// What a call can use. The receiver knows the sender's lane, which is empty.
pub(crate) struct Ends {
    pub(crate) engine: Engine,
    pub(crate) tx: Sender<Message>,
    pub(crate) progress: Progress,
}

pub(crate) type Call = Box<dyn FnMut() + Send>;

const OWN: Message = Message::OfSuspended;
const NOW: Duration = Duration::ZERO;
const FAR: Seq = Seq::new(1_000_000);

/// A call with its name.
pub(crate) type Named = (&'static str, fn(Ends) -> Call);

/// The engine has timestamps for the calls with this in their name.
pub(crate) const TIMED: &str = "with timestamps";

pub(crate) const CALLS: &[Named] = &[
    ("send", |ends| of_sender(ends.tx, |tx| tx.send(OWN))),
    ("the first send of a new lane", |ends| of_new_lane(ends.tx, |tx| tx.send(OWN))),
    ("try_send", |ends| of_sender(ends.tx, |tx| tx.try_send(OWN))),
    ("send_batch", |ends| of_sender(ends.tx, |tx| tx.send_batch([OWN, OWN]))),
    ("send_async", |ends| of_sender(ends.tx, |tx| poll_once(tx.send_async(OWN)))),
    ("reserve", |ends| of_sender(ends.tx, |tx| tx.reserve().map(|permit| permit.send(OWN)))),
    ("try_send at a full lane", |ends| of_sender(filled(ends.tx), |tx| tx.try_send(OWN))),
    ("send_timeout at a full lane", |ends| {
        of_sender(filled(ends.tx), |tx| tx.send_timeout(OWN, NOW))
    }),
    ("reserve_async at a full lane", |ends| {
        of_sender(filled(ends.tx), |tx| poll_once(tx.reserve_async()))
    }),
    // In a merge, these are stamps.
    ("send on an open lane", |ends| of_sender(opened(ends.tx), |tx| tx.send(OWN))),
    ("send_batch on an open lane", |ends| {
        of_sender(opened(ends.tx), |tx| tx.send_batch([OWN, OWN]))
    }),
    ("SharedSender::send on an open lane", |ends| {
        of_sender(opened(ends.tx).into_shared(), |tx| tx.send(OWN))
    }),
    ("send_stamped", |ends| of_sender(ends.tx, |tx| tx.send_stamped(OWN))),
    ("send_stamped ahead of the receiver", |mut ends| {
        (1..CAPACITY).for_each(|_| _ = ends.tx.send_stamped(OWN).unwrap());
        of_sender(ends.tx, |tx| tx.send_stamped(OWN))
    }),
    ("send_stamped with timestamps", |ends| of_sender(ends.tx, |tx| tx.send_stamped(OWN))),
    ("the send_stamped that opens its lane", |mut ends| {
        open_with_next_call(&mut ends.tx);
        of_sender(ends.tx, |tx| tx.send_stamped(OWN))
    }),
    ("a stamp", |ends| of_sender(opened(ends.tx), |tx| tx.send_stamped(OWN))),
    ("a stamp with timestamps", |ends| of_sender(opened(ends.tx), |tx| tx.send_stamped(OWN))),
    ("a stamp of a SharedSender", |ends| {
        of_sender(opened(ends.tx).into_shared(), |tx| tx.send_stamped(OWN))
    }),
    ("the first send_stamped of a new lane", |ends| {
        of_new_lane(ends.tx, |tx| tx.send_stamped(OWN))
    }),
    ("send_stamped_async", |ends| of_sender(ends.tx, |tx| poll_once(tx.send_stamped_async(OWN)))),
    ("stamped", |ends| of_sender(with_message(ends.tx), Sender::stamped)),
    ("send beside a waiter for the clock", send_beside_waiter),
    ("SharedSender::send", |ends| of_sender(ends.tx.into_shared(), |tx| tx.send(OWN))),
    ("SharedSender::send_stamped", |ends| {
        of_sender(ends.tx.into_shared(), |tx| tx.send_stamped(OWN))
    }),
    ("SharedSender::try_send at a full lane", |ends| {
        of_sender(filled(ends.tx).into_shared(), |tx| tx.try_send(OWN))
    }),
    ("SharedSender::send_timeout at a full lane", |ends| {
        of_sender(filled(ends.tx).into_shared(), |tx| tx.send_timeout(OWN, NOW))
    }),
    ("SharedSender::send_async at a full lane", |ends| {
        of_sender(filled(ends.tx).into_shared(), |tx| poll_once(tx.send_async(OWN)))
    }),
    ("SharedSender::reserve", |ends| {
        of_sender(ends.tx.into_shared(), |tx| tx.reserve().map(|permit| permit.send(OWN)))
    }),
    ("SharedSender::send_batch", |ends| {
        of_sender(ends.tx.into_shared(), |tx| tx.send_batch([OWN, OWN]).is_ok())
    }),
    ("new_lane and drop", |ends| of_sender(ends.tx, |tx| tx.new_lane())),
    ("new_lane behind a message, its send and its drop", |ends| {
        of_sender(with_message(ends.tx), |tx| tx.new_lane().send(OWN))
    }),
    ("drop", |ends| of_sender(Some(with_message(ends.tx)), Option::take)),
    ("stats", |ends| beside_message(ends, |ends| ends.engine.stats())),
    ("stats with timestamps", |ends| beside_message(ends, |ends| ends.engine.stats())),
    ("a wait for the clock", |ends| {
        beside_message(ends, |ends| ends.engine.clock().wait_for_timeout(FAR, NOW))
    }),
    ("a wait for a progress", |ends| {
        beside_message(ends, |ends| ends.progress.wait_handled_timeout(FAR, NOW))
    }),
];

fn of_sender<S: Send + 'static, R: 'static>(mut sender: S, call: fn(&mut S) -> R) -> Call {
    Box::new(move || drop(call(&mut sender)))
}

fn of_new_lane<R: 'static>(sender: Sender<Message>, call: fn(&mut Sender<Message>) -> R) -> Call {
    let mut both = [sender.new_lane(), sender];
    Box::new(move || drop(call(&mut both[0])))
}

fn beside_message<R: 'static>(ends: Ends, call: fn(&mut Ends) -> R) -> Call {
    of_sender(Ends { tx: with_message(ends.tx), ..ends }, call)
}

fn with_message(mut tx: Sender<Message>) -> Sender<Message> {
    tx.send(OWN).unwrap();
    tx
}

/// Beside a receiver that polls, the call that should open the lane can find the shard held.
fn opened(mut tx: Sender<Message>) -> Sender<Message> {
    while !is_open(&tx) {
        open_with_next_call(&mut tx);
        tx.send_stamped(OWN).unwrap();
    }
    tx
}

/// The lane stays full only beside a receiver that is busy.
fn filled(mut tx: Sender<Message>) -> Sender<Message> {
    tx.send_batch([OWN; CAPACITY]).unwrap();
    tx
}

pub(crate) fn poll_once(future: impl Future) -> bool {
    pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

fn send_beside_waiter(Ends { engine, tx, .. }: Ends) -> Call {
    let mut reached = Box::pin(engine.clock().reached(FAR));
    // The task yields before it parks.
    assert!((0..3).all(|_| !poll_once(reached.as_mut())));
    of_sender((tx, reached), |(tx, _)| tx.send(OWN))
}
