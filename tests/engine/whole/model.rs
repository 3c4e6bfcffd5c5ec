//! Every schedule of the engine keeps its promises: random ones against a simple model, on one thread.
//!
//! A schedule is a list of [`Op`]s. The [`World`] runs each on an engine with tiny lanes and inboxes, and keeps beside
//! it what must be true. The model does not predict how the dispatcher interleaves lanes. It learns the numbers as they
//! come and checks what is promised of them: dense, in the order of each handle, above every clock that could be read
//! before, increasing for each receiver, and no message late after a clock. It predicts exactly: full, closed, empty,
//! what comes back in errors, lengths and the moment of each drop.
//!
//! Each run tries the same cases. `MAINSPRING_SEED=7 MAINSPRING_CASES=20000 cargo test --test engine model::` tries
//! others. A failure is shrunk and printed as the setup and the steps, which [`replay`] takes as they are.

mod ends;
mod history;
mod marking;
mod op;
mod passing;
mod receiving;
mod sending;
mod world;

use proptest::prelude::ProptestConfig;
use proptest::test_runner::{TestCaseError, TestError, TestRunner};

use crate::properties::seeded;
use crate::support::{parcel, repeats};
use op::{Op, Setup};
use world::replay;

/// Goal: O1 to O5 and the whole single-threaded behaviour. Method: see above.
#[test]
fn every_schedule_keeps_the_promises() {
    let config = ProptestConfig { max_shrink_iters: 20_000, ..seeded(repeats(400) as u32) };
    let result = TestRunner::new(config).run(&op::schedule(), |(setup, ops)| {
        replay(setup, &ops);
        Ok::<(), TestCaseError>(())
    });
    if let Err(TestError::Fail(reason, (setup, ops))) = result {
        panic!("{reason}\nreplay({setup:?}, &{ops:#?})");
    }
    result.unwrap();
}

/// Goal: O2 and O4 through an overflow queue. Method: by hand, an outbox ends with messages for two receivers, one of
/// which has a backlog, and is followed by a sender that ends, too.
#[test]
fn an_outbox_that_ends_into_a_backlog_keeps_its_order() {
    let setup = Setup { capacity: 4, inbox: 1, callers: false, start: 0, settle: true, ending: 7 };
    let receiver = Op::Receiver { boxed: false, capacity: 4, inbox: 1 };
    let send = |target| Op::OutSend { out: 0, target };
    let ops = [
        receiver,
        receiver,
        Op::Outbox,
        Op::Sender { rx: 0 },
        Op::Add { out: 0, rx: 0 },
        Op::Add { out: 0, rx: 1 },
        Op::Send { tx: 0 },
        Op::Pass,
        send(0),
        send(1),
        send(0),
        send(1),
        Op::Remove { out: 0, target: 0 },
        Op::Add { out: 0, rx: 0 },
        Op::DropOutbox { out: 0 },
        Op::Send { tx: 0 },
        Op::DropSender { tx: 0 },
        Op::Pass,
        Op::CaughtUpTo { rx: 0 },
    ];
    replay(setup, &ops);
}

/// Goal: the rest of an ended outbox is numbered without the messages to dropped receivers. Method: by hand, a receiver
/// goes between two messages to one with a backlog; then the outbox ends.
#[test]
fn the_rest_of_an_outbox_skips_what_is_for_receivers_that_have_gone() {
    let setup = Setup { capacity: 4, inbox: 1, callers: false, start: 0, settle: true, ending: 7 };
    let receiver = Op::Receiver { boxed: true, capacity: 4, inbox: 1 };
    let send = |target| Op::OutSend { out: 0, target };
    let ops = [
        receiver,
        receiver,
        Op::Outbox,
        Op::Sender { rx: 0 },
        Op::Add { out: 0, rx: 0 },
        Op::Add { out: 0, rx: 1 },
        Op::Send { tx: 0 },
        Op::Pass,
        send(0),
        send(1),
        send(0),
        Op::DropReceiver { rx: 1 },
        Op::DropOutbox { out: 0 },
        Op::Pass,
    ];
    replay(setup, &ops);
}

/// Goal: a message that a pass of another shard leaves has its number after `Engine::pass`. Method: by hand, a sender
/// sends to an empty receiver, and then the first message of another channel requests a pass.
#[test]
fn a_pass_of_the_engine_numbers_what_another_shard_has_left() {
    let setup = Setup { capacity: 1, inbox: 1, callers: true, start: 0, settle: false, ending: 0 };
    let receiver = Op::Receiver { boxed: false, capacity: 1, inbox: 1 };
    let ops = [
        receiver,
        receiver,
        Op::Sender { rx: 0 },
        Op::Sender { rx: 1 },
        Op::Send { tx: 1 },
        Op::TryRecv { rx: 1 },
        Op::CaughtUpTo { rx: 1 },
        Op::Send { tx: 1 },
        Op::Send { tx: 0 },
        Op::CaughtUpTo { rx: 1 },
        Op::Pass,
        Op::CaughtUpTo { rx: 1 },
    ];
    replay(setup, &ops);
}

/// Goal: a second message takes a step beside receivers without a sender. Method: by hand.
#[test]
fn a_receiver_without_a_sender_does_not_disturb_a_step() {
    let setup = Setup { capacity: 1, inbox: 1, callers: true, start: 0, settle: false, ending: 0 };
    let receiver = Op::Receiver { boxed: false, capacity: 1, inbox: 1 };
    let (send, receive) = (Op::Send { tx: 0 }, Op::TryRecv { rx: 0 });
    replay(
        setup,
        &[receiver, Op::Sender { rx: 0 }, receiver, receiver, send, receive, send, receive],
    );
}

/// Goal: no clock follows `Closed`. Method: by hand, a batch finds a receiver closed, and then the clock moves.
#[test]
fn a_receiver_that_has_said_closed_in_a_batch_tells_no_further_clock() {
    let setup = Setup { capacity: 1, inbox: 1, callers: false, start: 0, settle: false, ending: 0 };
    let receiver = Op::Receiver { boxed: false, capacity: 1, inbox: 1 };
    let ops = [
        receiver,
        Op::Outbox,
        Op::Add { out: 0, rx: 0 },
        receiver,
        Op::Add { out: 0, rx: 1 },
        Op::Remove { out: 0, target: 1 },
        Op::Pass,
        Op::TryRecvBatch { rx: 1, max: 1 },
        Op::OutSend { out: 0, target: 6 },
        Op::Pass,
        Op::TryRecvEvent { rx: 1 },
    ];
    replay(setup, &ops);
}

/// Goal: a receiver is told the last move of the clock. Method: by hand, the call finds an allotted number in its
/// shard, and the pass that it runs for that numbers a further message of another receiver.
#[test]
fn the_clock_of_an_event_includes_the_pass_of_its_own_call() {
    let setup = Setup { capacity: 1, inbox: 1, callers: true, start: 0, settle: false, ending: 0 };
    let ops = [
        Op::Receiver { boxed: false, capacity: 1, inbox: 1 },
        Op::Receiver { boxed: false, capacity: 2, inbox: 1 },
        Op::Sender { rx: 1 },
        Op::Sender { rx: 1 },
        Op::Outbox,
        Op::Add { out: 0, rx: 0 },
        Op::Add { out: 0, rx: 1 },
        Op::Send { tx: 2 },
        Op::OutSend { out: 0, target: 1 },
        Op::OutSend { out: 0, target: 1 },
        Op::Send { tx: 2 },
        Op::Send { tx: 2 },
        Op::TryRecvEvent { rx: 0 },
    ];
    replay(setup, &ops);
}

/// Goal: a receiver is not caught up beyond an allotment that may be its own. Method: by hand, an outbox unites two
/// shards. A full lane to one receiver allots its numbers, and the other receiver gets a message without a number.
#[test]
fn an_allotment_for_a_neighbour_limits_a_receiver_with_an_unread_message() {
    let setup = Setup { capacity: 1, inbox: 1, callers: true, start: 0, settle: false, ending: 0 };
    let (sender, send) = (Op::Sender { rx: 0 }, Op::Send { tx: 1 });
    let ops = [
        Op::Receiver { boxed: false, capacity: 2, inbox: 1 },
        sender,
        Op::Outbox,
        sender,
        Op::Add { out: 0, rx: 0 },
        sender,
        sender,
        Op::Receiver { boxed: false, capacity: 1, inbox: 1 },
        Op::Remove { out: 0, target: 0 },
        sender,
        sender,
        Op::Add { out: 0, rx: 0 },
        Op::Add { out: 0, rx: 1 },
        sender,
        Op::OutTrySend { out: 0, target: 1, stray: true },
        Op::Send { tx: 2 },
        send,
        Op::TryRecv { rx: 1 },
        send,
        send,
        Op::OutSend { out: 0, target: 2 },
        Op::CaughtUpTo { rx: 1 },
        Op::TryRecv { rx: 1 },
    ];
    replay(setup, &ops);
}

/// Goal: a notice has a higher number than the join of its receiver. Method: by hand, one pass finds the join, the
/// notice, and an earlier message that a new lane has to follow.
#[test]
fn a_notice_comes_after_the_join_of_its_receiver() {
    let setup = Setup { capacity: 1, inbox: 1, callers: false, start: 0, settle: false, ending: 0 };
    let receiver = Op::Receiver { boxed: false, capacity: 1, inbox: 1 };
    let ops = [
        receiver,
        Op::Sender { rx: 0 },
        Op::Send { tx: 0 },
        Op::Clone { tx: 0 },
        receiver,
        Op::Notify { rx: 1 },
        Op::Pass,
        Op::TryRecv { rx: 1 },
    ];
    replay(setup, &ops);
}
