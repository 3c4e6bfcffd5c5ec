//! The forms of receiving, each with the most instructions that one send and one receive should take.
//!
//! One thread sends a message and receives it, so no thread waits and the counts have no noise. The calls are
//! mainspring's own: no peer has most of them, and an adapter would add instructions.

use std::hint::black_box;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use mainspring::{Broadcaster, Engine, Event, Group, Merge, Outbox, Receiver, Sender, Seq, Target};

use crate::failure::{Failure, Result, check};

/// One way to receive a message.
pub(super) struct Form {
    pub(super) name: &'static str,
    pub(super) instructions_max: u32,
    /// Sends and receives so many messages.
    run: fn(&Engine, u64) -> Result<()>,
}

const fn form(
    name: &'static str,
    instructions_max: u32,
    run: fn(&Engine, u64) -> Result<()>,
) -> Form {
    Form { name, instructions_max, run }
}

const TIMEOUT: Duration = Duration::from_secs(10);
/// The limit of a batch, which has only one message here.
const BATCH: usize = 8;

#[rustfmt::skip]
pub(super) const ALL: &[Form] = &[
    form("recv",                  300, |on, n| pass(n, on.channel(), |rx| value(rx.recv()))),
    form("try_recv",              300, |on, n| pass(n, on.channel(), |rx| value(rx.try_recv()))),
    form("recv_async",            300, |on, n| pass(n, on.channel(), |rx| value(ready(rx.recv_async())))),
    form("recv_ref",              450, |on, n| pass(n, on.channel(), |rx| rx.recv_ref().ok().map(|it| *it))),
    form("try_recv_ref",          450, |on, n| pass(n, on.channel(), |rx| rx.try_recv_ref().ok().map(|it| *it))),
    form("recv_timeout",          450, |on, n| pass(n, on.channel(), |rx| value(rx.recv_timeout(TIMEOUT)))),
    form("recv_event",            450, |on, n| pass(n, on.channel(), |rx| message(rx.recv_event()))),
    form("try_recv_event",        450, |on, n| pass(n, on.channel(), |rx| message(rx.try_recv_event()))),
    form("recv_event_async",      450, |on, n| pass(n, on.channel(), |rx| message(ready(rx.recv_event_async())))),
    form("handle_batch",            550, |on, n| pass(n, on.channel(), batch)),
    form("try_handle_batch",        550, |on, n| pass(n, on.channel(), polled_batch)),
    form("progress, recv",        550, |on, n| with_progress(on, n, |rx| value(rx.recv()))),
    form("progress, try_recv",    550, |on, n| with_progress(on, n, |rx| value(rx.try_recv()))),
    form("progress, recv_async",  550, |on, n| with_progress(on, n, |rx| value(ready(rx.recv_async())))),
    form("two senders, recv",     600, |on, n| pass(n, two_senders(on), |rx| value(rx.recv()))),
    form("two senders, try_recv", 600, |on, n| pass(n, two_senders(on), |rx| value(rx.try_recv()))),
    form("shared, recv",          700, |on, n| pass(n, shared(on), |rx| value(rx.recv()))),
    form("shared, recv_async",    700, |on, n| pass(n, shared(on), |rx| value(ready(rx.recv_async())))),
    form("member, recv",          700, |on, n| pass(n, group(on, Group::subscribe), |rx| value(rx.recv()))),
    form("member, try_recv",      700, |on, n| pass(n, group(on, Group::subscribe), |rx| value(rx.try_recv()))),
    form("skipping member, recv_async", 850,
        |on, n| pass(n, group(on, Group::subscribe_skipping), |rx| value(ready(rx.recv_async())))),
    form("behind another, try_recv", 850, behind_another),
    form("outbox, try_recv",      1300, |on, n| pass(n, outbox(on)?, |rx| value(rx.try_recv()))),
    form("merge of 1, recv",       850, |on, n| pass(n, merge_of_one(on), |rx| value(rx.recv()))),
    form("merge of 1, recv_async", 850, |on, n| pass(n, merge_of_one(on), |rx| value(ready(rx.recv_async())))),
    form("merge of 2, recv",      1200, |on, n| pass(n, merge::<2>(on)?, |rx| value(rx.recv()))),
    form("merge of 32, recv",     1200, |on, n| pass(n, merge::<32>(on)?, |rx| value(rx.recv()))),
    form("three members, try_recv", 1500, three_members),
];

/// Sends and receives so many messages in the form of this name, on a new engine.
pub(crate) fn run(name: &str, messages: u64) -> Result<()> {
    let form = ALL.iter().find(|form| form.name == name);
    let form = form.ok_or_else(|| Failure::set_up("unknown name"))?;
    (form.run)(&Engine::new(), messages)
}

/// Sends each number below `messages`, and checks that `receive` returns it.
fn pass<R>(
    messages: u64,
    (mut source, mut receiver): (impl Source, R),
    mut receive: impl FnMut(&mut R) -> Option<u64>,
) -> Result<()> {
    for sent in 0..messages {
        let received = if source.send(sent) { receive(&mut receiver) } else { None };
        let Some(received) = received else { return Err(Failure::Closed) };
        check("message", sent, black_box(received))?;
    }
    Ok(())
}

/// The sending side of a form.
trait Source {
    /// False if the value was not sent.
    fn send(&mut self, value: u64) -> bool;
}

impl Source for Sender<u64> {
    #[inline]
    fn send(&mut self, value: u64) -> bool {
        Self::send(self, value).is_ok()
    }
}

impl Source for Broadcaster<u64> {
    #[inline]
    fn send(&mut self, value: u64) -> bool {
        Self::send(self, value).is_ok()
    }
}

impl Source for (Outbox, Target<u64>) {
    #[inline]
    fn send(&mut self, value: u64) -> bool {
        self.0.send(self.1, value).is_ok()
    }
}

/// The senders take turns, because the values count up.
impl<const SENDERS: usize> Source for [Sender<u64>; SENDERS] {
    #[inline]
    fn send(&mut self, value: u64) -> bool {
        self[value as usize % SENDERS].send(value).is_ok()
    }
}

#[inline]
fn value<E>(received: Result<(Seq, u64), E>) -> Option<u64> {
    received.ok().map(|(_, value)| value)
}

#[inline]
fn message<E>(received: Result<Event<u64>, E>) -> Option<u64> {
    if let Ok(Event::Message(_, value)) = received { Some(value) } else { None }
}

/// Polls a future until it is ready. It is pending only when the cooperative budget makes it yield.
#[inline]
fn ready<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return output;
        }
    }
}

#[inline]
fn batch(receiver: &mut Receiver<u64>) -> Option<u64> {
    let mut received = None;
    receiver.handle_batch(BATCH, |_, value| received = Some(value)).ok()?;
    received
}

#[inline]
fn polled_batch(receiver: &mut Receiver<u64>) -> Option<u64> {
    let mut received = None;
    receiver.try_handle_batch(BATCH, |_, value| received = Some(value)).ok()?;
    received
}

fn with_progress(
    engine: &Engine,
    messages: u64,
    receive: impl FnMut(&mut Receiver<u64>) -> Option<u64>,
) -> Result<()> {
    let (sender, mut receiver) = engine.channel();
    let _progress = receiver.progress();
    pass(messages, (sender, receiver), receive)
}

/// The other receiver has a sender, but no messages.
fn behind_another(engine: &Engine, messages: u64) -> Result<()> {
    let (sender, mut receiver) = engine.channel();
    let (_idle, mut other) = engine.channel::<u64>();
    receiver.behind(&[other.progress()]).map_err(Failure::set_up)?;
    pass(messages, (sender, receiver), |receiver| value(receiver.try_recv()))
}

fn three_members(engine: &Engine, messages: u64) -> Result<()> {
    let ends = group(engine, |group| [(); 3].map(|()| group.subscribe()));
    pass(messages, ends, |[first, second, third]| {
        value(first.try_recv())?;
        value(second.try_recv())?;
        value(third.try_recv())
    })
}

fn two_senders(engine: &Engine) -> ([Sender<u64>; 2], Receiver<u64>) {
    let (sender, receiver) = engine.channel();
    ([sender.new_lane(), sender], receiver)
}

fn shared(engine: &Engine) -> (Sender<u64>, mainspring::SharedReceiver<u64>) {
    let (sender, receiver) = engine.channel();
    (sender, receiver.into_shared())
}

fn group<R>(engine: &Engine, subscribe: fn(&Group<u64>) -> R) -> (Broadcaster<u64>, R) {
    let group = engine.group();
    (group.broadcaster(), subscribe(&group))
}

fn outbox(engine: &Engine) -> Result<(impl Source + use<>, Receiver<u64>)> {
    let (mut outbox, receiver) = (engine.outbox(), engine.receiver());
    let target = outbox.add(&receiver.address()).map_err(Failure::set_up)?;
    Ok(((outbox, target), receiver))
}

fn merge_of_one(engine: &Engine) -> (Sender<u64>, Merge<u64>) {
    let (sender, receiver) = engine.channel();
    (sender, Merge::from(receiver))
}

fn merge<const CHANNELS: usize>(engine: &Engine) -> Result<([Sender<u64>; CHANNELS], Merge<u64>)> {
    let mut receivers = Vec::new();
    let senders = [(); CHANNELS].map(|()| {
        let (sender, receiver) = engine.channel::<u64>();
        receivers.push(receiver);
        sender
    });
    Ok((senders, Merge::new(receivers).map_err(Failure::set_up)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With more messages than a lane holds, and than the cooperative budget allows.
    #[test]
    fn each_form_receives_each_message() {
        for Form { name, .. } in ALL {
            run(name, 2_000).unwrap_or_else(|failure| panic!("{name}: {failure}"));
        }
    }
}
