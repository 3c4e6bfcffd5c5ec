//! Senders and receivers that are tasks of one runtime. Each message is one `.await`.
//!
//! In a round trip there is one request at a time. So both tasks park for most of the time, unless
//! they share a thread.

use std::time::Instant;

use super::trips::{self, Times};
use super::{Load, flow, per};
use crate::contenders::tasks::{TaskAnswer, TaskReceiver, TaskReply, TaskSender, Tasks};
use crate::contenders::{Clones, several};
use crate::failure::{Result, check};
use crate::message::{Expected, values};
use crate::task_group::{RuntimeKind, TaskGroup};
use crate::thread_group::Timed;

/// Some tasks send to one task.
pub(super) fn task_stream<C: Tasks>(load: &Load, senders: usize, on: RuntimeKind) -> Result<f64> {
    let contender = C::open(load)?;
    if senders == 1 {
        let (sender, receiver) = contender.spsc(load);
        return streams(vec![(vec![sender], receiver)], load, on);
    }
    let (sender, receiver) = contender.mpsc(&load.with_senders(senders));
    streams(vec![(several(sender, senders, C::new_lane), receiver)], load, on)
}

/// A hundred tasks share one queue of so many slots, so most of them wait for a slot.
pub(super) fn shared_tasks<C: Tasks>(load: &Load, slots: usize) -> Result<f64> {
    let load = &load.with_capacity(slots);
    let contender = C::open(load)?;
    let (sender, receiver) = contender.shared(load);
    streams(vec![(vec![sender; 100], receiver)], load, RuntimeKind::TwoWorkers)
}

/// Fifty receivers with ten senders each.
pub(super) fn funnels<C: Tasks>(load: &Load, clones: Clones) -> Result<f64> {
    fn funnels_of<S, R>(channel: impl Fn() -> (S, R), another: fn(&S) -> S) -> Vec<(Vec<S>, R)> {
        let funnel = |(sender, receiver)| (several(sender, 10, another), receiver);
        (0..50).map(|_| channel()).map(funnel).collect()
    }

    let load = &load.with_capacity(16).with_senders(clones.lanes(10));
    let (contender, on) = (C::open(load)?, RuntimeKind::TwoWorkers);
    match clones {
        Clones::Lanes => streams(funnels_of(|| contender.mpsc(load), C::new_lane), load, on),
        Clones::Shared => streams(funnels_of(|| contender.shared(load), Clone::clone), load, on),
    }
}

/// Measures the time for one message over these channels.
pub(super) fn streams(
    channels: Vec<(Vec<impl TaskSender>, impl TaskReceiver)>,
    load: &Load,
    on: RuntimeKind,
) -> Result<f64> {
    let senders: usize = channels.iter().map(|(senders, _)| senders.len()).sum();
    let each = load.messages_each(senders);
    let mut tasks = TaskGroup::new(senders + channels.len(), load.spin_up, on)?;
    for (senders, receiver) in channels {
        spawn_stream(&mut tasks, senders, receiver, each);
    }
    let (took, _) = tasks.join(load.timeout())?;
    Ok(per(took, each * senders as u64))
}

/// Spawns the tasks of one channel. Each sender sends `each` messages.
fn spawn_stream(
    tasks: &mut TaskGroup<()>,
    senders: Vec<impl TaskSender>,
    mut receiver: impl TaskReceiver,
    each: u64,
) {
    let count = senders.len();
    let ranges = (0..count).map(|index| values(index, each));
    let expected = Expected::of(ranges.clone());
    for (mut sender, values) in senders.into_iter().zip(ranges) {
        tasks.spawn(async move |start| {
            sender.send(flow::WARM_UP).await?;
            let began = start.wait().await;
            for value in values {
                sender.send(value).await?;
            }
            Ok(Timed::start_only(began, ()))
        });
    }
    tasks.spawn(async move |start| {
        for _ in 0..count {
            receiver.recv().await?;
        }
        let began = start.wait().await;
        let mut sum = 0_u64;
        for _ in 0..expected.count {
            sum = sum.wrapping_add(receiver.recv().await?);
        }
        expected.check(sum)?;
        Ok(Timed::until_now(began, ()))
    });
}

/// Measures round trips. `$client` asks and yields the answer, and `$server` answers once.
///
/// This is no function, because a bound cannot say that the future of an async closure is `Send`.
macro_rules! round_trips {
    ($load:ident, $on:ident, |$question:ident| $client:expr, $server:expr) => {{
        let trips = $load.messages_each(1);
        let warm_up = trips::warm_up(trips);
        let mut tasks = TaskGroup::new(2, $load.spin_up, $on)?;
        tasks.spawn(async move |start| {
            let mut times = Times::new();
            for $question in 0..warm_up {
                check("answer", $question, $client)?;
            }
            let start = start.wait().await;
            let mut began = start;
            for $question in warm_up..trips {
                check("answer", $question, $client)?;
                let ended = Instant::now();
                times.record(ended - began);
                began = ended;
            }
            Ok(Timed::until_now(start, Some(times.ns_at(0.5))))
        });
        tasks.spawn(async move |start| {
            for _ in 0..warm_up {
                $server;
            }
            let start = start.wait().await;
            for _ in warm_up..trips {
                $server;
            }
            Ok(Timed::until_now(start, None))
        });
        let (_, found) = tasks.join($load.timeout())?;
        trips::only(found)
    }};
}

/// The answer comes over a second channel.
pub(super) fn request_reply<C: Tasks>(load: &Load, on: RuntimeKind) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut request, mut at_server) = contender.spsc(load);
    let (mut reply, mut at_client) = contender.spsc(load);
    round_trips!(
        load,
        on,
        |question| {
            request.send(question).await?;
            at_client.recv().await?
        },
        reply.send(at_server.recv().await?).await?
    )
}

/// The answer comes over a one-shot channel that the request carries.
pub(super) fn ask<C: Tasks>(load: &Load, on: RuntimeKind) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut request, mut at_server) = contender.spsc(load);
    round_trips!(
        load,
        on,
        |question| {
            let (reply, answer) = contender.reply();
            request.send((question, reply)).await?;
            answer.wait().await?
        },
        {
            let (question, reply) = at_server.recv().await?;
            reply.send(question)?;
        }
    )
}
