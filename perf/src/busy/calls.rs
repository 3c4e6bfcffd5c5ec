//! The runs of the second table: each kind of blocking call of mainspring, and the event that it waits for.
//!
//! The thread that causes the events owns every handle that keeps the wait open. Where a call waits for another
//! receiver, that thread also receives. So a delay includes no wake-up of the other receiver.

use std::mem;
use std::time::Duration;

use mainspring::{Answer, Drive, Engine, Event, Idle, Merge, Seq};

use super::delays::{self, Delays};
use crate::contenders::{Closed, Receiver, Sender};
use crate::failure::{Failure, Result};

/// One kind of blocking call.
pub(super) struct Call {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) run: fn(Duration) -> Result<Delays>,
}

#[rustfmt::skip]
pub(super) const CALLS: &[Call] = &[
    Call { name: "member", about: "`recv` of a group's member", run: member },
    Call { name: "merge", about: "`recv` of a merge of two channels", run: merge },
    Call { name: "workers", about: "two threads share a `SharedReceiver`", run: workers },
    Call { name: "stage", about: "`recv` behind a stage", run: stage },
    Call { name: "full-lane", about: "`send` waits for a free slot", run: full_lane },
    Call { name: "reply", about: "`Answer::wait`", run: reply },
    Call { name: "slot", about: "`Latest::wait_changed`", run: slot },
    Call { name: "progress", about: "`Progress::wait_handled`", run: progress },
    Call { name: "events", about: "`recv_event`", run: events },
    Call { name: "dispatcher", about: "`recv` with `Drive::thread(Idle::Park)`", run: dispatcher },
];

fn member(time: Duration) -> Result<Delays> {
    let group = Engine::new().group::<u64>();
    let member = group.subscribe();
    let sender = group.broadcaster();
    drop(group);
    delays::of_channel(time, sender, member)
}

fn merge(time: Duration) -> Result<Delays> {
    let engine = Engine::new();
    let (mut senders, receivers): (Vec<_>, Vec<_>) =
        (0..2).map(|_| engine.channel::<u64>()).unzip();
    let mut merge = Merge::<u64>::new(receivers).map_err(Failure::set_up)?;
    let send = move |index| Sender::send(&mut senders[index as usize % 2], index);
    delays::measure(time, send, vec![move |_| Receiver::recv(&mut merge)])
}

fn workers(time: Duration) -> Result<Delays> {
    let (mut sender, receiver) = Engine::new().channel::<u64>();
    let mut shared = receiver.into_shared();
    let wait = move |_| Receiver::recv(&mut shared);
    delays::measure(time, move |index| Sender::send(&mut sender, index), vec![wait; 2])
}

fn stage(time: Duration) -> Result<Delays> {
    let group = Engine::new().group::<u64>();
    let mut first = group.subscribe();
    let mut second = group.subscribe();
    second.behind(&[first.progress()]).map_err(Failure::set_up)?;
    let mut sender = group.broadcaster();
    drop(group);

    let cause = move |index| {
        Sender::send(&mut sender, index)?;
        handle_one(&mut first)
    };
    delays::measure(time, cause, vec![move |_| Receiver::recv(&mut second)])
}

/// The lane is full at the start, so each send waits for the receive with the same index.
fn full_lane(time: Duration) -> Result<Delays> {
    let (mut sender, mut receiver) = Engine::new().channel::<u64>();
    while sender.try_send(0).is_ok() {}
    let wait = move |index| Sender::send(&mut sender, index).map(|()| index);
    delays::measure(time, move |_| handle_one(&mut receiver), vec![wait])
}

fn reply(time: Duration) -> Result<Delays> {
    /// Each reply carries the next `Answer`, so that the threads need no channel for requests.
    struct Next(Answer<Self>);

    let engine = Engine::new();
    let (mut reply, mut answer) = engine.reply::<Next>();
    let cause = move |_| {
        let (next_reply, next_answer) = engine.reply();
        mem::replace(&mut reply, next_reply).send(Next(next_answer)).map_err(|_| Closed)
    };
    let wait = move |index| {
        let (_, Next(next)) = answer.wait().map_err(|_| Closed)?;
        answer = next;
        Ok(index)
    };
    delays::measure(time, cause, vec![wait])
}

/// A skipped state counts until a newer one is read. The age of the newest state would hide a late reader.
fn slot(time: Duration) -> Result<Delays> {
    let slot = Engine::new().slot::<u64>();
    let mut publisher = slot.publisher();
    let mut latest = slot.latest();
    drop(slot);

    let publish = move |index| publisher.publish(index).map(drop).map_err(|_| Closed);
    let mut first_unseen = 0;
    let wait = move |index| {
        while first_unseen <= index {
            first_unseen = **latest.wait_changed().map_err(|_| Closed)? + 1;
        }
        Ok(index)
    };
    delays::measure(time, publish, vec![wait])
}

fn progress(time: Duration) -> Result<Delays> {
    let (mut sender, mut receiver) = Engine::new().channel::<u64>();
    let progress = receiver.progress();
    let cause = move |index| {
        Sender::send(&mut sender, index)?;
        handle_one(&mut receiver)
    };
    // Sequence numbers begin at 1. A receiver that has ended cleanly is at `Seq::MAX`.
    let wait = move |index: u64| match progress.wait_handled(Seq::from(index + 1)) {
        Ok(reached) if reached != Seq::MAX => Ok(index),
        _ => Err(Closed),
    };
    delays::measure(time, cause, vec![wait])
}

fn events(time: Duration) -> Result<Delays> {
    let (mut sender, mut receiver) = Engine::new().channel::<u64>();
    let wait = move |_| loop {
        if let Event::Message(_, index) = receiver.recv_event().map_err(|_| Closed)? {
            return Ok(index);
        }
    };
    delays::measure(time, move |index| Sender::send(&mut sender, index), vec![wait])
}

fn dispatcher(time: Duration) -> Result<Delays> {
    // The dispatcher thread runs as long as this handle exists.
    let engine =
        Engine::builder().drive(Drive::thread(Idle::Park)).build().map_err(Failure::set_up)?;
    let (sender, receiver) = engine.channel::<u64>();
    delays::of_channel(time, sender, receiver)
}

/// Receives a batch of one message. After `recv`, the message would count as handled only at the next call.
fn handle_one(receiver: &mut impl Receiver<u64>) -> Result<(), Closed> {
    receiver.handle_batch(1, drop).map(drop)
}
