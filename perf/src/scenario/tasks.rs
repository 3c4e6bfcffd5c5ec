//! Senders and receivers that are tasks of one runtime. Each message is one `.await`.
//!
//! In a round trip there is one request at a time. So both tasks park for most of the time, unless
//! they share a thread.

use std::time::Instant;

use super::{Figures, Load, MESSAGE, flow, per, trips};
use crate::contenders::tasks::{TaskAnswer, TaskReceiver, TaskReply, TaskSender, Tasks};
use crate::failure::check;
use crate::message::{Expected, Message, values};
use crate::task_group::{RuntimeKind, TaskGroup};
use crate::thread_group::Timed;

/// What the clones of mainspring's sender are. A peer has one kind of sender.
#[derive(Clone, Copy)]
pub(super) enum Clones {
    /// A `Sender` with a lane of its own.
    Lanes,
    /// A `SharedSender`.
    Shared,
}

/// Some tasks send to one task.
pub(super) fn task_stream<C: Tasks, T: Message>(
    load: &Load,
    senders: usize,
    on: RuntimeKind,
) -> Figures {
    let contender = C::open(load)?;
    if senders == 1 {
        let (sender, receiver) = contender.spsc::<T>(load.capacity);
        return streams(vec![(vec![sender], receiver)], load, on);
    }
    let (sender, receiver) = contender.mpsc::<T>(load.capacity);
    streams(vec![(vec![sender; senders], receiver)], load, on)
}

/// Fifty receivers with ten senders each. The setting gives the capacity.
pub(super) fn funnels<C: Tasks, T: Message>(
    load: &Load,
    capacities: [usize; 4],
    clones: Clones,
    on: RuntimeKind,
) -> Figures {
    fn funnels_of<S: Clone, R>(channel: impl Fn() -> (S, R)) -> Vec<(Vec<S>, R)> {
        (0..50).map(|_| channel()).map(|(sender, receiver)| (vec![sender; 10], receiver)).collect()
    }

    let capacity = capacities[load.setting];
    let contender = C::open(&Load { capacity, ..*load })?;
    match clones {
        Clones::Lanes => streams(funnels_of(|| contender.mpsc::<T>(capacity)), load, on),
        Clones::Shared => streams(funnels_of(|| contender.shared::<T>(capacity)), load, on),
    }
}

/// Measures the time for one message over these channels.
pub(super) fn streams<T: Message>(
    channels: Vec<(Vec<impl TaskSender<T>>, impl TaskReceiver<T>)>,
    load: &Load,
    on: RuntimeKind,
) -> Figures {
    let senders: usize = channels.iter().map(|(senders, _)| senders.len()).sum();
    let each = load.messages_each(senders);
    let mut tasks = TaskGroup::new(senders + channels.len(), load.spin_up, on)?;
    for (senders, receiver) in channels {
        spawn_stream(&mut tasks, senders, receiver, each);
    }
    let (took, _) = tasks.join(load.timeout())?;
    Ok(vec![per(MESSAGE, took, each * senders as u64)])
}

/// Spawns the tasks of one channel. Each sender sends `each` messages.
fn spawn_stream<T: Message>(
    tasks: &mut TaskGroup<()>,
    senders: Vec<impl TaskSender<T>>,
    mut receiver: impl TaskReceiver<T>,
    each: u64,
) {
    let count = senders.len();
    let ranges = (0..count).map(|index| values(index, each));
    let expected = Expected::of::<T>(ranges.clone());
    for (mut sender, values) in senders.into_iter().zip(ranges) {
        tasks.spawn(async move |start| {
            sender.send(T::of(flow::WARM_UP)).await?;
            let began = start.wait().await;
            for value in values {
                sender.send(T::of(value)).await?;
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
            sum = sum.wrapping_add(receiver.recv().await?.checksum());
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
            let mut trips_ns = trips::histogram()?;
            for $question in (0..warm_up).map(T::of) {
                check("sum", $question.checksum(), $client.checksum())?;
            }
            let start = start.wait().await;
            let mut began = start;
            for $question in (0..trips).map(T::of) {
                check("sum", $question.checksum(), $client.checksum())?;
                let ended = Instant::now();
                trips_ns.saturating_record((ended - began).as_nanos() as u64);
                began = ended;
            }
            Ok(Timed::until_now(start, Some(trips_ns)))
        });
        tasks.spawn(async move |start| {
            for _ in 0..warm_up {
                $server;
            }
            let start = start.wait().await;
            for _ in 0..trips {
                $server;
            }
            Ok(Timed::until_now(start, None))
        });
        let (_, found) = tasks.join($load.timeout())?;
        Ok(trips::figures(&trips::only(found)?, trips::TRIPS))
    }};
}

/// The answer comes over a second channel.
pub(super) fn request_reply<C: Tasks, T: Message>(load: &Load, on: RuntimeKind) -> Figures {
    let contender = C::open(load)?;
    let (mut request, mut at_server) = contender.spsc::<T>(load.capacity);
    let (mut reply, mut at_client) = contender.spsc::<T>(load.capacity);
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
pub(super) fn ask<C: Tasks, T: Message>(load: &Load, on: RuntimeKind) -> Figures {
    let contender = C::open(load)?;
    let (mut request, mut at_server) = contender.spsc(load.capacity);
    round_trips!(
        load,
        on,
        |question| {
            let (reply, answer) = contender.reply::<T>();
            request.send((question, reply)).await?;
            answer.wait().await?
        },
        {
            let (question, reply) = at_server.recv().await?;
            reply.send(question)?;
        }
    )
}
