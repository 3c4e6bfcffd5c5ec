//! The scenes: each makes many handles of one kind, and counts calls beside them.
//!
//! All runs on one thread, so the counts hardly vary. A call may leave work to the next pass. So the rows that
//! change the handles count that pass too. This file has the senders and their receivers, and [`waiters`] the rest.

mod waiters;

use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use mainspring::{Broadcaster, Engine, Group, Merge, Receiver};

use super::meter::{Meter, Outcome, Row, row, stream};
use super::others::Others;

/// Counts its rows among these others.
type Scene = fn(&Engine, Others) -> Outcome;

/// The name of the others, the scene, and whether the others can send or be sent to.
pub(super) const ALL: &[(&str, Scene, bool)] = &[
    ("quiet channels", channels, true),
    ("silent senders", senders, true),
    ("silent outboxes", outboxes, true),
    ("silent broadcasters", broadcasters, true),
    ("reading members", reading_members, false),
    ("stuck skipping members", stuck_members, false),
    ("groups of the member", groups_of_one_member, true),
    ("merged channels", merged_channels, true),
    ("merged groups", merged_groups, true),
    ("targets of the outbox", targets, true),
    ("members of a group target", group_target, false),
    ("idle workers", waiters::idle_workers, false),
    ("busy workers", waiters::busy_workers, false),
    ("waiting shared senders", waiters::waiting_senders, false),
    ("waiters for the clock", waiters::clock_waiters, false),
    ("open requests", waiters::requests, false),
    ("slots", waiters::slots, true),
    ("readers of the slot", waiters::slot_readers, false),
];

const IN_TURN: &str = "each sends in turn, try_recv";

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

fn reporting(engine: &Engine) -> Outcome {
    row("Engine::stats").rounds(1, 1).may_grow("reports each handle").count(|| Ok(engine.stats()))
}

/// Counts `Engine::close`, which ends a scene.
fn closing(engine: &Engine) -> Outcome {
    let row = row("Engine::close").once().may_grow("closes each handle");
    row.count(|| Ok(engine.close(Duration::ZERO)))
}

fn channels(engine: &Engine, others: Others) -> Outcome {
    let channel = |has_sent| {
        let (mut sender, mut receiver) = engine.channel();
        if has_sent {
            sender.try_send(0_u64)?;
            receiver.try_recv()?;
        }
        Ok((sender, receiver))
    };
    let used_channel = || channel(true);
    others.crowd(engine, || channel(others.have_sent))?;
    let (mut sender, mut receiver) = used_channel()?;

    receiving!(receiver, sender.try_send(1));
    row("a channel for one message").count(|| used_channel().map(drop))?;
    row("Receiver::close").count_part(|meter| {
        let (_sender, receiver) = used_channel()?;
        meter.count(|| receiver.close());
        Ok(())
    })?;
    reporting(engine)?;
    closing(engine)
}

/// Counts the messages of the others to one receiver. `make` returns a further one of them, which has yet to send.
fn sources<S>(
    others: Others,
    in_turn: Row,
    (crowd, receiver): (&mut [S], &mut Receiver<u64>),
    mut make: impl FnMut() -> Outcome<S>,
    send: impl Fn(&mut S) -> Outcome,
) -> Outcome {
    let mut pass = |source: &mut S| {
        send(source)?;
        Ok(receiver.try_recv()?)
    };
    if others.have_sent {
        let mut turns = (0..crowd.len()).cycle();
        in_turn.count(|| pass(&mut crowd[turns.next().unwrap_or_default()]))?;
    }
    let newest = crowd.last_mut().ok_or("no others")?;
    row("the newest sends, ends, and is replaced").count(|| {
        send(newest)?;
        *newest = make()?;
        receiver.try_recv()?;
        ensure(receiver.try_recv().is_err())
    })
}

fn senders(engine: &Engine, others: Others) -> Outcome {
    let (mut sender, mut receiver) = engine.channel();
    let address = receiver.address();
    let new_sender = |receiver: &mut Receiver<u64>, has_sent| {
        let mut sender = engine.sender(&address)?;
        if has_sent {
            sender.try_send(0)?;
            receiver.try_recv()?;
        }
        Ok(sender)
    };
    let silent = others.crowd(engine, || new_sender(&mut receiver, others.have_sent))?;

    receiving!(receiver, sender.try_send(1));
    let make = || Ok(engine.sender(&address)?);
    sources(others, stream(IN_TURN), (silent, &mut receiver), make, |sender| {
        Ok(sender.try_send(1)?)
    })?;
    row("a sender that sends once").count(|| new_sender(&mut receiver, true).map(drop))?;
    reporting(engine)?;
    let receiver = receiver.into_shared();
    row("len of a shared receiver").count(|| Ok(receiver.len()))?;
    row("Receiver::close").once().may_grow("closes each sender").count(|| {
        receiver.close();
        Ok(())
    })
}

fn outboxes(engine: &Engine, others: Others) -> Outcome {
    let mut receiver = engine.receiver();
    let address = receiver.address();
    let make = || {
        let mut outbox = engine.outbox();
        let target = outbox.add(&address)?;
        Ok((outbox, target))
    };
    let silent = others.crowd(engine, || {
        let (mut outbox, target) = make()?;
        if others.have_sent {
            outbox.send(target, 0_u64)?;
            receiver.try_recv()?;
        }
        Ok((outbox, target))
    })?;

    let (outbox, target) = &mut silent[0];
    receiving!(receiver, outbox.send(*target, 1));
    let in_turn = stream(IN_TURN).may_grow("a pass polls the outboxes that are not yet idle");
    sources(others, in_turn, (silent, &mut receiver), make, |(outbox, to)| Ok(outbox.send(*to, 1)?))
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

/// A new broadcaster. If it `has_sent`, the member has received its first message.
fn new_broadcaster(
    group: &Group<u64>,
    member: &mut Receiver<u64>,
    has_sent: bool,
) -> Outcome<Broadcaster<u64>> {
    let mut broadcaster = group.broadcaster();
    if has_sent {
        broadcaster.try_send(0)?;
        member.try_recv()?;
    }
    Ok(broadcaster)
}

fn broadcasters(engine: &Engine, others: Others) -> Outcome {
    let group = engine.group();
    let mut member = group.subscribe();
    let silent = others.crowd(engine, || new_broadcaster(&group, &mut member, others.have_sent))?;

    receiving!(member, silent[0].try_send(1));
    let make = || Ok(group.broadcaster());
    sources(others, stream(IN_TURN), (silent, &mut member), make, |broadcaster| {
        Ok(broadcaster.try_send(1)?)
    })?;
    row("a broadcaster that sends once")
        .count(|| new_broadcaster(&group, &mut member, true).map(drop))?;
    membership(engine, &group, &mut member)?;
    reporting(engine)?;
    closing(engine)
}

fn reading_members(engine: &Engine, others: Others) -> Outcome {
    let group = engine.group();
    let mut broadcaster = group.broadcaster();
    let members = others.crowd(engine, || Ok(group.subscribe()))?;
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
    reporting(engine)?;
    closing(engine)
}

fn stuck_members(engine: &Engine, others: Others) -> Outcome {
    // A member is stuck once its inbox is full. Small inboxes shorten the set-up.
    let group = engine.options().capacity(1_024).group()?;
    let mut broadcaster = group.broadcaster();
    let stuck = others.crowd(engine, || Ok(group.subscribe_skipping()))?;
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
        .count(|| new_broadcaster(&group, &mut member, true).map(drop))?;
    closing(engine)
}

fn groups_of_one_member(engine: &Engine, others: Others) -> Outcome {
    let mut member = engine.receiver();
    let address = member.address();
    let broadcasters = others.crowd(engine, || {
        let group = engine.group();
        group.join(&address)?;
        new_broadcaster(&group, &mut member, others.have_sent)
    })?;

    receiving!(member, broadcasters[0].try_send(1));
    let group = broadcasters[others.kept / 2].group();
    row("leave, join").count(|| {
        ensure(group.leave(&address))?;
        group.join(&address)?;
        ensure(member.try_recv().is_err())
    })?;
    row("a broadcaster that sends once")
        .count(|| new_broadcaster(group, &mut member, true).map(drop))?;
    row("Receiver::close").once().may_grow("leaves each group").count(|| {
        member.close();
        Ok(())
    })
}

fn merged_channels(engine: &Engine, others: Others) -> Outcome {
    merging(engine, others, || engine.channel(), |sender| Ok(sender.try_send(1)?))
}

fn merged_groups(engine: &Engine, others: Others) -> Outcome {
    let make = || {
        let group = engine.group();
        let member = group.subscribe();
        (group.broadcaster(), member)
    };
    merging(engine, others, make, |broadcaster| Ok(broadcaster.try_send(1)?))
}

/// Counts the calls of a merge. `make` returns a source and its input.
fn merging<S: 'static>(
    engine: &Engine,
    others: Others,
    make: impl FnMut() -> (S, Receiver<u64>),
    send: impl Fn(&mut S) -> Outcome,
) -> Outcome {
    let (sources, inputs): (Vec<_>, Vec<_>) =
        std::iter::repeat_with(make).take(others.made).unzip();
    let merge = Box::leak(Box::new(Merge::<u64>::new(inputs)?));
    let sources = others.keep(engine, sources);
    if others.have_sent {
        let mut turns = (0..others.kept).cycle();
        // The warm-up includes the first message of each lane, which allocates.
        row(IN_TURN).rounds(1_024 + others.kept as u32, 1_024).count(|| {
            send(&mut sources[turns.next().unwrap_or_default()])?;
            Ok(merge.try_recv()?)
        })?;
    }
    receiving!(merge, send(&mut sources[0]));
    row("Merge::is_closed").count(|| ensure(!merge.is_closed()))?;
    row("Merge::missed").rounds(0, 1).may_grow("adds up each input").count(|| Ok(merge.missed()))
}

fn targets(engine: &Engine, others: Others) -> Outcome {
    let outbox = Box::leak(Box::new(engine.outbox()));
    let mut targets = others.make(|| {
        let mut receiver = engine.receiver();
        let target = outbox.add(&receiver.address())?;
        if others.have_sent {
            outbox.send(target, 0_u64)?;
            receiver.try_recv()?;
        }
        Ok((target, receiver))
    })?;
    for (target, _) in &mut targets[..others.made - others.kept] {
        ensure(outbox.remove(*target))?;
    }

    let (target, resident) = &mut others.keep(engine, targets)[others.kept / 2];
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

fn group_target(engine: &Engine, others: Others) -> Outcome {
    let group = engine.group();
    let members = others.make(|| Ok(group.subscribe()))?;
    let outbox = Box::leak(Box::new(engine.outbox()));
    let target = outbox.add_group(&group)?;
    outbox.try_send_next(target, 0)?;
    let members = others.keep(engine, members);

    // `stamped` includes the delivery. The warm-up includes the first message to each member, which allocates.
    row("send_next, stamped").rounds(64 + others.kept as u32, 64).count(|| {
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
        ensure(group.len() == others.kept + 1)?;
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
