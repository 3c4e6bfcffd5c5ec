//! The scenes: each makes many handles of one kind, and counts calls beside them.
//!
//! All runs on one thread, so the counts hardly vary. A call may leave work to the next pass. So the rows that
//! change the handles count that pass too.

use std::pin::{Pin, pin};
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use mainspring::{Broadcaster, Engine, Group, Merge, Receiver, SharedReceiver};

use super::meter::{Meter, Outcome, row, stream};

/// Counts its rows among so many others.
type Scene = fn(&Engine, usize) -> Outcome;

pub(super) const ALL: &[(&str, Scene)] = &[
    ("quiet channels", channels),
    ("silent senders", senders),
    ("silent outboxes", outboxes),
    ("silent broadcasters", broadcasters),
    ("reading members", reading_members),
    ("stuck skipping members", stuck_members),
    ("groups of the member", groups_of_one_member),
    ("merged channels", merged_channels),
    ("merged groups", merged_groups),
    ("targets of the outbox", targets),
    ("members of a group target", group_target),
    ("idle workers", idle_workers),
    ("busy workers", busy_workers),
];

/// The handles of a scene. They are never dropped, because that would only prolong the child.
fn crowd<T>(others: usize, mut make: impl FnMut() -> Outcome<T>) -> Outcome<&'static mut [T]> {
    Ok((0..others).map(|_| make()).collect::<Outcome<Vec<T>>>()?.leak())
}

fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

fn ensure(is_as_expected: bool) -> Outcome {
    if is_as_expected { Ok(()) } else { Err("a call had an unexpected result".into()) }
}

/// Parks a receiving task, sends, and lets the task receive.
fn wake<T, E>(
    receive: impl Future<Output = Result<T, E>>,
    send: impl FnOnce() -> Outcome,
) -> Outcome {
    let mut receive = pin!(receive);
    // A task may yield before it parks, and when its cooperative budget is spent.
    ensure((0..2).all(|_| poll(receive.as_mut()).is_pending()))?;
    send()?;
    ensure((0..2).any(|_| matches!(poll(receive.as_mut()), Poll::Ready(Ok(_)))))
}

/// Counts the calls of a receiver or a merge that gets its messages from `$send`.
macro_rules! receiving {
    ($receiver:ident, $send:expr) => {
        stream("send, try_recv").count(|| {
            $send?;
            Ok($receiver.try_recv()?)
        })?;
        row("try_recv of nothing").count(|| ensure($receiver.try_recv().is_err()))?;
        row("park, send, recv_async").count(|| wake($receiver.recv_async(), || Ok($send?)))?;
        row("len of the receiver").rounds(2, 8).count_part(|meter| {
            $send?;
            ensure(meter.count(|| $receiver.len()) == 1)?;
            Ok($receiver.try_recv()?)
        })?;
    };
}

/// Counts `Engine::close`, which ends a scene.
fn closing(engine: &Engine) -> Outcome {
    let row = row("Engine::close").rounds(0, 1).may_grow("closes each handle");
    row.count(|| Ok(engine.close(Duration::ZERO)))
}

fn channels(engine: &Engine, others: usize) -> Outcome {
    let used_channel = || {
        let (mut sender, mut receiver) = engine.channel();
        sender.try_send(0_u64)?;
        receiver.try_recv()?;
        Ok((sender, receiver))
    };
    crowd(others, used_channel)?;
    let (mut sender, mut receiver) = used_channel()?;

    receiving!(receiver, sender.try_send(1));
    row("a channel for one message").count(|| used_channel().map(drop))?;
    row("Receiver::close").count_part(|meter| {
        let (_sender, receiver) = used_channel()?;
        meter.count(|| receiver.close());
        Ok(())
    })?;
    closing(engine)
}

fn senders(engine: &Engine, others: usize) -> Outcome {
    let (mut sender, mut receiver) = engine.channel();
    let used_sender = |receiver: &mut Receiver<u64>| {
        let mut sender = engine.sender(&receiver.address())?;
        sender.try_send(0)?;
        receiver.try_recv()?;
        Ok(sender)
    };
    let silent = crowd(others, || used_sender(&mut receiver))?;

    receiving!(receiver, sender.try_send(1));
    let mut turn = 0;
    stream("each sends in turn, try_recv").count(|| {
        turn += 1;
        silent[turn % others].try_send(1)?;
        Ok(receiver.try_recv()?)
    })?;
    row("a sender that sends once").count(|| used_sender(&mut receiver).map(drop))?;
    let receiver = receiver.into_shared();
    row("len of a shared receiver").count(|| Ok(receiver.len()))?;
    row("Receiver::close").rounds(0, 1).may_grow("closes each sender").count(|| {
        receiver.close();
        Ok(())
    })
}

fn outboxes(engine: &Engine, others: usize) -> Outcome {
    let mut receiver = engine.receiver();
    let silent = crowd(others, || {
        let mut outbox = engine.outbox();
        let target = outbox.add(&receiver.address())?;
        outbox.send(target, 0_u64)?;
        receiver.try_recv()?;
        Ok((outbox, target))
    })?;

    let (outbox, target) = &mut silent[0];
    receiving!(receiver, outbox.send(*target, 1));
    Ok(())
}

/// Counts how a member comes and goes. `resident` is a member that stays, and has nothing to read.
fn membership(engine: &Engine, group: &Group<u64>, resident: &mut Receiver<u64>) -> Outcome {
    // The resident's calls run the passes that are due: before the change uncounted, and after it counted.
    let mut change = |meter: Meter, call: &mut dyn FnMut() -> bool| {
        ensure(resident.try_recv().is_err())?;
        ensure(meter.count(|| call() && resident.try_recv().is_err()))
    };
    let row = |call| row(call).rounds(4, 16);

    row("subscribe").count_part(|meter| {
        let mut member = None;
        change(meter, &mut || member.insert(group.subscribe()).try_recv().is_err())
    })?;
    row("subscribe_skipping").count_part(|meter| {
        let mut member = None;
        change(meter, &mut || member.insert(group.subscribe_skipping()).try_recv().is_err())
    })?;
    row("join").count_part(|meter| {
        let member = engine.receiver();
        change(meter, &mut || group.join(&member.address()).is_ok())
    })?;
    row("leave").count_part(|meter| {
        let member = group.subscribe();
        change(meter, &mut || group.leave(&member.address()))
    })?;
    row("remove").count_part(|meter| {
        let member = group.subscribe();
        change(meter, &mut || group.remove(&member.address()))
    })?;
    row("drop of a member").count_part(|meter| {
        let mut member = Some(group.subscribe());
        change(meter, &mut || member.take().is_some())
    })?;
    row("Receiver::close").count_part(|meter| {
        let mut member = group.subscribe();
        change(meter, &mut || {
            member.close();
            member.try_recv().is_err()
        })
    })?;
    row("Group::len").count(|| Ok(group.len()))?;
    row("a broadcaster that never sends")
        .count_part(|meter| change(meter, &mut || !group.broadcaster().is_closed()))
}

/// A new broadcaster, whose first message the member has received.
fn used_broadcaster(group: &Group<u64>, member: &mut Receiver<u64>) -> Outcome<Broadcaster<u64>> {
    let mut broadcaster = group.broadcaster();
    broadcaster.try_send(0)?;
    member.try_recv()?;
    Ok(broadcaster)
}

fn broadcasters(engine: &Engine, others: usize) -> Outcome {
    let group = engine.group();
    let mut member = group.subscribe();
    let silent = crowd(others, || used_broadcaster(&group, &mut member))?;

    receiving!(member, silent[0].try_send(1));
    let mut turn = 0;
    stream("each sends in turn, try_recv").count(|| {
        turn += 1;
        silent[turn % others].try_send(1)?;
        Ok(member.try_recv()?)
    })?;
    row("a broadcaster that sends once")
        .count(|| used_broadcaster(&group, &mut member).map(drop))?;
    membership(engine, &group, &mut member)?;
    closing(engine)
}

fn reading_members(engine: &Engine, others: usize) -> Outcome {
    let group = engine.group();
    let mut broadcaster = group.broadcaster();
    let members = crowd(others, || Ok(group.subscribe()))?;
    let read =
        |members: &mut [Receiver<u64>]| ensure(members.iter_mut().all(|it| it.try_recv().is_ok()));

    row("a broadcast that all receive").rounds(2, 4).may_grow("delivers to each member").count(
        || {
            broadcaster.try_send(1)?;
            read(members)
        },
    )?;
    row("try_recv of a delivered broadcast").rounds(0, 4).count_part(|meter| {
        broadcaster.try_send(1)?;
        read(&mut members[1..])?;
        meter.count(|| read(&mut members[..1]))
    })?;
    row("len of the receiver").count(|| Ok(members[0].len()))?;
    membership(engine, &group, &mut members[0])?;
    closing(engine)
}

fn stuck_members(engine: &Engine, others: usize) -> Outcome {
    // A member is stuck once its inbox is full. Small inboxes shorten the set-up.
    let group = engine.options().capacity(1_024).inbox(16).group()?;
    let mut broadcaster = group.broadcaster();
    let stuck = crowd(others, || Ok(group.subscribe_skipping()))?;
    let mut member = group.subscribe_skipping();
    let mut pass = || {
        broadcaster.try_send(1)?;
        Ok(member.try_recv()?)
    };

    // The warm-up fills the lane, which then frees half of its slots.
    row("send, try_recv, with free slots").rounds(1_100, 256).count(&mut pass)?;
    stream("send, try_recv").may_grow("a full lane reads each member once").count(&mut pass)?;
    row("park, send, recv_async")
        .count(|| wake(member.recv_async(), || Ok(broadcaster.try_send(1)?)))?;
    row("len of a stuck receiver").count(|| Ok(stuck[0].len()))?;
    row("try_recv of a stuck receiver").rounds(0, 64).count(|| Ok(stuck[0].try_recv()?))?;
    membership(engine, &group, &mut member)?;
    // The backlog reads each member once in as many runs, so the row has to span these.
    row("a broadcaster that sends once")
        .rounds(1_024, 10_240)
        .count(|| used_broadcaster(&group, &mut member).map(drop))?;
    closing(engine)
}

fn groups_of_one_member(engine: &Engine, others: usize) -> Outcome {
    let mut member = engine.receiver();
    let address = member.address();
    let broadcasters = crowd(others, || {
        let group = engine.group();
        group.join(&address)?;
        used_broadcaster(&group, &mut member)
    })?;

    receiving!(member, broadcasters[0].try_send(1));
    let group = broadcasters[others / 2].group();
    row("leave, join").count(|| {
        ensure(group.leave(&address))?;
        group.join(&address)?;
        ensure(member.try_recv().is_err())
    })?;
    row("a broadcaster that sends once")
        .count(|| used_broadcaster(group, &mut member).map(drop))?;
    row("Receiver::close").rounds(0, 1).may_grow("leaves each group").count(|| {
        member.close();
        Ok(())
    })
}

fn merged_channels(engine: &Engine, others: usize) -> Outcome {
    let mut inputs = Vec::new();
    let senders = crowd(others, || {
        let (sender, receiver) = engine.channel();
        inputs.push(receiver);
        Ok(sender)
    })?;
    merging(inputs, &mut |input| Ok(senders[input].try_send(1)?))
}

fn merged_groups(engine: &Engine, others: usize) -> Outcome {
    let mut inputs = Vec::new();
    let broadcasters = crowd(others, || {
        let group = engine.group();
        inputs.push(group.subscribe());
        Ok(group.broadcaster())
    })?;
    merging(inputs, &mut |input| Ok(broadcasters[input].try_send(1)?))
}

/// Counts the calls of a merge. `send` sends to the input with this index.
fn merging(inputs: Vec<Receiver<u64>>, send: &mut dyn FnMut(usize) -> Outcome) -> Outcome {
    let others = inputs.len();
    let merge = Box::leak(Box::new(Merge::<u64>::new(inputs)?));
    let mut turn = 0;
    // The warm-up includes the first message of each lane, which allocates.
    row("each sends in turn, try_recv").rounds(1_024 + others as u32, 1_024).count(|| {
        turn += 1;
        send(turn % others)?;
        Ok(merge.try_recv()?)
    })?;
    receiving!(merge, send(0));
    Ok(())
}

fn targets(engine: &Engine, others: usize) -> Outcome {
    let outbox = Box::leak(Box::new(engine.outbox()));
    let targets = crowd(others, || {
        let mut receiver = engine.receiver();
        let target = outbox.add(&receiver.address())?;
        outbox.send(target, 0_u64)?;
        receiver.try_recv()?;
        Ok((target, receiver))
    })?;

    let (target, resident) = &mut targets[others / 2];
    receiving!(resident, outbox.send(*target, 1));
    row("Outbox::len").count(|| Ok(outbox.len()))?;
    for (call, is_add_counted) in [("Outbox::add", true), ("Outbox::remove", false)] {
        row(call).count_part(|meter| {
            let mut receiver = engine.receiver::<u64>();
            let (target, _) = meter
                .only_if(is_add_counted)
                .count(|| (outbox.add(&receiver.address()), receiver.try_recv()));
            let target = target?;
            meter
                .only_if(!is_add_counted)
                .count(|| ensure(outbox.remove(target) && receiver.try_recv().is_err()))
        })?;
    }
    Ok(())
}

fn group_target(engine: &Engine, others: usize) -> Outcome {
    let group = engine.group();
    let members = crowd(others, || Ok(group.subscribe()))?;
    let outbox = Box::leak(Box::new(engine.outbox()));
    let target = outbox.add_group(&group)?;

    // `stamped` includes the delivery. The warm-up includes the first message to each member, which allocates.
    row("send_next, stamped").rounds(64 + others as u32, 64).count(|| {
        outbox.try_send_next(target, 1_u64)?;
        Ok(outbox.stamped()?)
    })?;
    row("send_keyed, stamped").may_grow("its mapping weighs each member").count(|| {
        outbox.try_send_keyed(target, &7, 1)?;
        Ok(outbox.stamped()?)
    })?;
    row("subscribe, drop, send_next").rounds(4, 16).count(|| {
        drop(group.subscribe());
        outbox.try_send_next(target, 1)?;
        Ok(outbox.stamped()?)
    })?;
    let mut last = group.subscribe();
    row("subscribe, leave, send_next, len").rounds(4, 16).count(|| {
        let left = std::mem::replace(&mut last, group.subscribe());
        ensure(group.leave(&left.address()))?;
        outbox.try_send_next(target, 1)?;
        ensure(group.len() == others + 1)?;
        Ok(outbox.stamped()?)
    })?;
    // A member closes with its last source.
    row("the group's only broadcaster")
        .rounds(1, 4)
        .may_grow("begins and ends a source of each member")
        .count(|| ensure(!group.broadcaster().is_closed()))?;

    let _broadcaster = group.broadcaster();
    while members[0].try_recv().is_ok() {}
    membership(engine, &group, &mut members[0])
}

/// Puts the index of a worker into the queue of those to poll.
struct WorkerWaker {
    worker: usize,
    woken: mpsc::Sender<usize>,
}

impl Wake for WorkerWaker {
    fn wake(self: Arc<Self>) {
        self.woken.send(self.worker).ok();
    }
}

fn idle_workers(engine: &Engine, others: usize) -> Outcome {
    let (mut sender, mut receiver) = engine.channel();
    let progress = receiver.progress();
    let shared = receiver.into_shared();
    let workers = &*crowd(others, || Ok(shared.clone()))?;
    let calls = Vec::from_iter(workers.iter().map(SharedReceiver::recv_async)).leak();
    let (woken, to_poll) = mpsc::channel();
    let waker = |worker| Waker::from(Arc::new(WorkerWaker { worker, woken: woken.clone() }));
    let wakers = Vec::from_iter((0..others).map(waker));
    // Polls a worker until it waits. Returns whether it has received a message.
    let mut run = |worker: usize| {
        let mut context = Context::from_waker(&wakers[worker]);
        let mut has_received = false;
        while let Poll::Ready(Ok(_)) = Pin::new(&mut calls[worker]).poll(&mut context) {
            calls[worker] = workers[worker].recv_async();
            has_received = true;
        }
        has_received
    };
    ensure(!(0..others).any(&mut run))?;

    // Only the wakers tell which worker gets a message: an offer expires if this process is delayed.
    stream("send, recv_async, park").count(|| {
        sender.try_send(1_u64)?;
        while !run(to_poll.recv_timeout(Duration::from_secs(60))?) {}
        Ok(())
    })?;
    row("a worker parks, and is dropped")
        .count(|| ensure(poll(pin!(shared.clone().recv_async())).is_pending()))?;
    row("Progress::now").count(|| Ok(progress.now()))?;
    row("len of the receiver").count(|| Ok(shared.len()))
}

fn busy_workers(engine: &Engine, others: usize) -> Outcome {
    let (mut sender, mut receiver) = engine.channel();
    let progress = receiver.progress();
    let shared = receiver.into_shared();
    // A worker is busy with its message until it asks for the next one.
    let mut employ = |worker: &SharedReceiver<u64>| {
        sender.try_send(1)?;
        Ok(worker.try_recv()?)
    };
    let workers = crowd(others, || {
        let worker = shared.clone();
        employ(&worker).map(|_| worker)
    })?;

    stream("send, try_recv").count(|| employ(&workers[others / 2]))?;
    let mut turn = 0;
    stream("send, each receives in turn").count(|| {
        turn += 1;
        employ(&workers[(turn - 1) % others])
    })?;
    row("a worker for one message").count(|| employ(&shared.clone()))?;
    row("Progress::now").count(|| Ok(progress.now()))
}
