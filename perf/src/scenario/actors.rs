//! Single messages between tasks, through merges, replies, shared receivers and broadcasts.
//!
//! ```text
//!  merge_tasks, select     workers                  chat
//!   C ─┬▶ r ─┬▶ A ─▶ C      C ─▶ r ─┬▶ W ─┬▶ C       M ◀─┬─▶ M
//!      └▶ r ─┘                      └▶ W ─┘          M ◀─┴─▶ M
//! ```
//!
//! Each scenario has [`COPIES`] of its drawing. One message at a time is on its way in each, so most tasks are parked.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::{Load, flow, per};
use crate::contenders::actors::{TaskBroadcast, TaskMerge, TaskQueue};
use crate::contenders::tasks::{TaskAnswer, TaskReceiver, TaskReply, TaskSender, Tasks};
use crate::failure::{Failure, Result, check};
use crate::message::{Expected, values};
use crate::task_group::RuntimeKind::{TwoWorkers, WithTimers};
use crate::task_group::TaskGroup;
use crate::thread_group::Timed;

/// The number of clients, or of chat rooms.
const COPIES: usize = 20;
const WORKERS: usize = 4;
const ROOM_SIZE: usize = 8;
const CALLERS: usize = 100;
const TICK: Duration = Duration::from_millis(5);

/// An actor reads two channels. Its client asks on each in turn, and waits for the answer.
pub(super) fn merge_tasks<C: TaskMerge>(load: &Load) -> Result<f64> {
    let (contender, each) = (C::open(load)?, load.messages_each(COPIES));
    let mut tasks = TaskGroup::new(COPIES, load.spin_up, TwoWorkers)?;
    for client in 0..COPIES {
        let (requests, at_actor) = contender.merge(load)?;
        let (answers, at_client) = contender.mpsc(load);
        spawn_server(&mut tasks, at_actor, answers);
        spawn_client(&mut tasks, requests, at_client, values(client, each));
    }
    join(tasks, each, load)
}

/// The same with a `select!`, which also has a timer.
pub(super) fn select<C: Tasks>(load: &Load) -> Result<f64> {
    let load = &load.with_capacity(32);
    let (contender, each) = (C::open(load)?, load.messages_each(COPIES));
    let mut tasks = TaskGroup::new(COPIES, load.spin_up, WithTimers)?;
    for client in 0..COPIES {
        let [(to_left, mut left), (to_right, mut right), (mut answers, at_client)] =
            [(); 3].map(|()| contender.mpsc::<u64>(load));
        tasks.spawn(async move |_| {
            let mut timer = tokio::time::interval(TICK);
            loop {
                let request = tokio::select! {
                    request = left.recv() => request,
                    request = right.recv() => request,
                    _ = timer.tick() => continue,
                };
                let Ok(request) = request else { return Ok(Timed::unmeasured(())) };
                answers.send(request).await?;
            }
        });
        spawn_client(&mut tasks, [to_left, to_right], at_client, values(client, each));
    }
    join(tasks, each, load)
}

/// Many callers share a handle to one actor. Each request carries its reply.
pub(super) fn callers<C: Tasks + Send + Sync + 'static>(load: &Load) -> Result<f64> {
    let load = &load.with_capacity(128);
    let (contender, each) = (Arc::new(C::open(load)?), load.messages_each(CALLERS));
    let mut tasks = TaskGroup::new(CALLERS, load.spin_up, TwoWorkers)?;
    let (handle, mut mailbox) = contender.shared(load);
    for mut handle in vec![handle; CALLERS] {
        let contender = contender.clone();
        tasks.spawn(async move |start| {
            let began = start.wait().await;
            for question in 0..each {
                let (reply, answer) = contender.reply();
                handle.send((question, reply)).await?;
                check("answer", question, answer.wait().await?)?;
            }
            Ok(Timed::until_now(began, ()))
        });
    }
    tasks.spawn(async move |_| {
        while let Ok((question, reply)) = mailbox.recv().await {
            reply.send(question)?;
        }
        Ok(Timed::unmeasured(()))
    });
    let (took, _) = tasks.join(load.timeout())?;
    Ok(per(took, each * CALLERS as u64))
}

/// One task starts an actor after the other. It asks the actor once, stops it, and waits for its end.
pub(super) fn short_actors<C: Tasks + Send + Sync + 'static>(load: &Load) -> Result<f64> {
    let load = load.with_capacity(16);
    let (contender, actors, timeout) = (C::open(&load)?, load.messages_each(1), load.timeout());
    let mut tasks = TaskGroup::new(1, load.spin_up, TwoWorkers)?;
    tasks.spawn(async move |start| {
        let began = start.wait().await;
        for question in 0..actors {
            let (mut handle, mut mailbox) = contender.shared(&load);
            let (reply, answer) = contender.reply();
            handle.send(Some(reply)).await?;
            let actor = tokio::spawn(async move {
                while let Some(reply) = mailbox.recv().await? {
                    reply.send(question)?;
                }
                Result::<()>::Ok(())
            });
            check("answer", question, answer.wait().await?)?;
            handle.send(None).await?;
            actor.await.map_err(|_| Failure::Died)??;
        }
        Ok(Timed::until_now(began, ()))
    });
    let (took, _) = tasks.join(timeout)?;
    Ok(per(took, actors))
}

/// Workers share a receiver of jobs, and a sender of answers. Their client waits for one job after the other.
pub(super) fn workers<C: TaskQueue>(load: &Load) -> Result<f64> {
    let (contender, each) = (C::open(load)?, load.messages_each(COPIES));
    let mut tasks = TaskGroup::new(COPIES, load.spin_up, TwoWorkers)?;
    for client in 0..COPIES {
        let (jobs, at_workers) = contender.queue(load);
        let (answers, at_client) = contender.shared(load);
        for _ in 0..WORKERS {
            spawn_server(&mut tasks, at_workers.clone(), answers.clone());
        }
        spawn_client(&mut tasks, [jobs], at_client, values(client, each));
    }
    join(tasks, each, load)
}

/// Spawns a task that sends each request back, until its client has gone. It does not wait for the start.
fn spawn_server(
    tasks: &mut TaskGroup<()>,
    mut requests: impl TaskReceiver,
    mut answers: impl TaskSender,
) {
    tasks.spawn(async move |_| {
        while let Ok(request) = requests.recv().await {
            answers.send(request).await?;
        }
        Ok(Timed::unmeasured(()))
    });
}

/// Spawns a task that sends these values by its senders in turn, and waits for the answer to each.
fn spawn_client<const SENDERS: usize>(
    tasks: &mut TaskGroup<()>,
    mut requests: [impl TaskSender; SENDERS],
    mut answers: impl TaskReceiver,
    values: Range<u64>,
) {
    let expected = Expected::of([values.clone()]);
    tasks.spawn(async move |start| {
        for sender in &mut requests {
            sender.send(flow::WARM_UP).await?;
            answers.recv().await?;
        }
        let began = start.wait().await;

        let mut sum = 0_u64;
        for (turn, value) in values.enumerate() {
            requests[turn % SENDERS].send(value).await?;
            sum = sum.wrapping_add(answers.recv().await?);
        }
        expected.check(sum)?;
        Ok(Timed::until_now(began, ()))
    });
}

/// Each member of a room reads all lines, and writes the next one when it is its turn. A line counts as one message.
pub(super) fn chat<C: TaskBroadcast>(load: &Load) -> Result<f64> {
    let (contender, each) = (C::open(load)?, load.messages_each(COPIES));
    let mut tasks = TaskGroup::new(COPIES * ROOM_SIZE, load.spin_up, TwoWorkers)?;
    for room in 0..COPIES {
        let members = contender.members(load, ROOM_SIZE);
        for (index, (sender, receiver)) in members.into_iter().enumerate() {
            spawn_member(&mut tasks, index, sender, receiver, values(room, each));
        }
    }
    join(tasks, each, load)
}

fn spawn_member(
    tasks: &mut TaskGroup<()>,
    index: usize,
    mut sender: impl TaskSender,
    mut receiver: impl TaskReceiver,
    lines: Range<u64>,
) {
    let expected = Expected::of([lines.clone()]);
    tasks.spawn(async move |start| {
        sender.send(flow::WARM_UP).await?;
        for _ in 0..ROOM_SIZE {
            receiver.recv().await?;
        }
        let began = start.wait().await;

        let mut sum = 0_u64;
        for (turn, line) in lines.enumerate() {
            if turn % ROOM_SIZE == index {
                sender.send(line).await?;
            }
            sum = sum.wrapping_add(receiver.recv().await?);
        }
        expected.check(sum)?;
        Ok(Timed::until_now(began, ()))
    });
}

/// Waits for the tasks, and returns the time for one message. Each copy has had `each` messages.
fn join(tasks: TaskGroup<()>, each: u64, load: &Load) -> Result<f64> {
    let (took, _) = tasks.join(load.timeout())?;
    Ok(per(took, each * COPIES as u64))
}
