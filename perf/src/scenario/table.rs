//! All scenarios, each with its parameters and the peers that run it.
//!
//! Only the combinations in this table are compiled. The parameters of a scenario are values, so two
//! rows with one function share their machine code.

use super::actors::{callers, chat, merge_tasks, select, short_actors, workers};
#[cfg(target_os = "linux")]
use super::bystander::bystander;
use super::disturbed::{beside_clock, churn, visits};
use super::gateways::{gateway_tasks, gateways, stamped, stamped_crowd, stamped_trip};
use super::groups::Access::{ByRef, ByValue};
use super::groups::{broadcast, chosen, diamond, work_queue};
use super::mesh::mesh;
use super::orders::{log_pipeline, publishes, total_order};
use super::polling::{channels, empty_poll, polled_stream, polled_trip};
use super::singles::{
    events, group_visit, merge_of, polled_broadcast, polled_stages, progress, stage_trip,
    two_senders,
};
use super::streams::{many_to_one, pairs, random, same_thread};
use super::tasks::{ask, funnels, request_reply, shared_tasks, task_stream};
use super::trips::ping_pong;
use super::under_load::under_load;
use super::wakeups::{busy_receiver, idle_wakeup, ping_pong_parked};
use super::{Calls, Runs, Scenario};
use crate::contenders::Choice::{ByKey, ByTurn};
use crate::contenders::Clones::{Lanes, Shared};
use crate::contenders::Reading::{Batches, Singles};
use crate::contenders::gateways::Way;
use crate::contenders::{ContenderId, types};
use crate::task_group::RuntimeKind::{OneThread, TwoWorkers};

/// `runs!(function(arguments): peers)` instantiates a scenario for mainspring and its peers.
macro_rules! runs {
    ($run:ident $args:tt: $($peer:ident)*) => { &[runs!(@Mainspring $run $args), $(runs!(@$peer $run $args)),*] };
    // These functions are most of the program. `tests/quick.rs` runs them, so the unit tests omit them.
    (@$id:ident $run:ident ($($arg:expr),*)) => {
        (ContenderId::$id, |load| if cfg!(test) { Ok(1.0) } else { $run::<types::$id>(load, $($arg),*) })
    };
}

/// A quantile of the latency, at so many million messages a second. All rates take the same time.
macro_rules! latency {
    ($name:literal, $quantile:literal, $rate:literal) => {
        two_threads($name, (30_000.0 * $rate) as u64,
            "that quantile of the latency, at so many million messages a second",
            runs!(under_load($quantile, $rate): Crossbeam Rtrb Disruptor Crossfire Rapidfire))
    };
}

#[rustfmt::skip]
pub(crate) static ALL: &[Scenario] = &[
    // Streams between threads.
    two_threads("one-to-one", 2_000_000, "one sender, one receiver",
        runs!(pairs(1): Crossbeam Rtrb RtrbChunks Disruptor Crossfire Rapidfire)),
    batches("one-to-one-batches", 2_000_000, "in batches of 32",
        runs!(pairs(1): Crossbeam Rtrb Disruptor Crossfire Rapidfire)),
    threads("four-to-one", 2_000_000, "four senders, one receiver",
        runs!(many_to_one(4, Lanes): Crossbeam Disruptor Crossfire Rapidfire Fanring)),
    batches("four-to-one-batches", 2_000_000, "in batches of 32",
        runs!(many_to_one(4, Lanes): Crossbeam Disruptor)),
    threads("four-shared-to-one", 1_000_000, "four threads share a `SharedSender`",
        runs!(many_to_one(4, Shared): Crossbeam Disruptor Crossfire)),
    threads("work-queue", 1_000_000, "four senders; four threads share a `SharedReceiver`",
        runs!(work_queue(): Crossbeam Fanring)),
    threads("four-pairs", 2_000_000, "four senders, each with its own receiver",
        runs!(pairs(4): Crossbeam Rtrb Disruptor Crossfire Rapidfire)),
    batches("four-pairs-batches", 2_000_000, "in batches of 32",
        runs!(pairs(4): Disruptor Crossfire Rapidfire)),
    threads("random", 2_000_000, "four outboxes to four receivers at random", runs!(random(): Crossbeam)),
    threads("total-order", 1_000_000, "four senders, one receiver, one order without gaps",
        runs!(total_order(1): ReceiverSequencer ClockedDispatch)),
    threads("total-order-4", 1_000_000, "four senders, four receivers, one order without gaps",
        runs!(total_order(4): MutexRtrb SequencerRtrb)),
    threads("broadcast", 1_000_000, "one sender, four members; crossbeam sends four times",
        runs!(broadcast(ByValue): Crossbeam Disruptor PhotonRing)),
    threads("broadcast-by-ref", 1_000_000, "the members read single messages in place",
        runs!(broadcast(ByRef(Singles)): Disruptor PhotonRing)),
    threads("broadcast-in-place", 1_000_000, "the members read batches in place",
        runs!(broadcast(ByRef(Batches)): Disruptor PhotonRing)),
    threads("merge", 1_000_000, "four threads send into a merge; a peer has one channel",
        runs!(gateways(4, 4, Way::Plain, Singles): Crossbeam Crossfire Disruptor)),
    threads("merge-lanes", 200_000, "one thread sends by 100 lanes in turn",
        runs!(gateways(1, 100, Way::Lanes, Singles): Crossbeam Crossfire Disruptor)),
    threads("merge-broadcasts", 400_000, "one thread sends by two broadcasters in turn",
        runs!(gateways(1, 2, Way::Broadcasts, Singles): Crossbeam Crossfire Disruptor)),
    threads("diamond", 1_000_000, "two stages, and a third one behind both",
        runs!(diamond(): Disruptor PhotonRing)),
    batches("diamond-batches", 1_000_000, "in batches of 32", runs!(diamond(): Disruptor PhotonRing)),
    threads("keyed", 1_000_000, "to one of four members by key",
        runs!(chosen(ByKey): Crossbeam Rtrb RtrbChunks Crossfire Rapidfire)),
    threads("by-turn", 1_000_000, "to one of four members in turn",
        runs!(chosen(ByTurn): Rtrb RtrbChunks Crossfire Rapidfire)),
    threads("log-pipeline", 500_000, "four readers, three workers, one writer in order",
        runs!(log_pipeline(): Crossbeam Rtrb Crossfire Rapidfire)),
    threads("publishes-read", 500_000, "a state for which a reader waits", runs!(publishes(1): TokioWatch)),

    // Polls, and single messages on one thread.
    alone("same-thread", 2_000_000, "one thread sends and receives in turn",
        runs!(same_thread(): Crossbeam Crossfire Rapidfire)),
    alone("empty-poll", 2_000_000, "a `try_recv` that finds nothing", runs!(empty_poll(): Crossbeam)),
    polled("polled-stream", 2_000_000, "a stream by `try_send` and `try_recv`",
        runs!(polled_stream(): Crossbeam Rtrb Crossfire)),
    polled("polled-trip", 125_000, "a round trip by `try_recv`", runs!(polled_trip(): Crossbeam Rtrb)),
    alone("channels-10", 600_000, "one thread visits so many channels of 16 slots in turn",
        runs!(channels(10): Crossbeam)),
    alone("channels-10000", 600_000, "one thread visits so many channels of 16 slots in turn",
        runs!(channels(10_000): Crossbeam)),
    alone("publishes", 500_000, "a state that nothing reads", runs!(publishes(0): TokioWatch ArcSwap)),
    alone("two-senders", 200_000, "one thread sends by two senders in turn", runs!(two_senders(): Crossbeam)),
    alone("progress", 400_000, "the receiver publishes its progress; the peer stores it in an atomic",
        runs!(progress(): Crossbeam)),
    alone("events", 400_000, "`try_recv_event`; the peer has no clock", runs!(events(): Crossbeam)),
    alone("merge-2", 200_000, "one thread sends to each input of a merge in turn",
        runs!(merge_of(2): Select Crossfire Disruptor)),
    alone("merge-32", 100_000, "one thread sends to each input of a merge in turn",
        runs!(merge_of(32): Select Crossfire Disruptor)),
    alone("polled-broadcast", 200_000, "one thread broadcasts, and polls three members",
        runs!(polled_broadcast(3): TokioBroadcast PhotonRing)),
    alone("group-visit", 2_000, "a skipping member joins 100 others for one message",
        runs!(group_visit(100): TokioBroadcast PhotonRing)),
    alone("polled-stages", 100_000, "one thread polls three stages; crossbeam chains three channels",
        runs!(polled_stages(3): Crossbeam PhotonRing)),
    polled("stage-trip", 40_000, "a round trip through a stage on another thread",
        runs!(stage_trip(): Crossbeam PhotonRing)),

    // Senders into a merge, and senders that wait for their sequence numbers.
    threads("hello", 200_000, "the README's program as a stream, by `send`; a `Select` has no order",
        runs!(gateways(1, 2, Way::Plain, Singles): Select OneEnum Crossfire Disruptor)),
    threads("hello-batches", 200_000, "read in batches",
        runs!(gateways(1, 2, Way::Plain, Batches): Select Disruptor)),
    threads("hello-watched", 200_000, "with a progress for each input, as in a journal",
        runs!(gateways(1, 2, Way::Watched, Singles): Select)),
    threads("hello-stamped", 200_000, "by `send_stamped`",
        runs!(gateways(1, 2, Way::Own, Singles): Select Disruptor)),
    threads("hello-mixed", 200_000, "by `send_stamped` on one channel, and `send` on the other",
        runs!(gateways(1, 2, Way::Mixed, Singles): Select)),
    threads("hello-shared", 200_000, "by `send_stamped` of `SharedSender`s; the peer counts under a mutex",
        runs!(gateways(1, 2, Way::Shared, Singles): MutexCrossbeam)),
    threads("gateways-shared", 200_000, "two threads stamp by `SharedSender`s",
        runs!(gateways(2, 2, Way::Shared, Singles): MutexCrossbeam)),
    threads("gateways-4", 200_000, "four threads stamp into one merge",
        runs!(gateways(4, 4, Way::Own, Singles): Select Disruptor)),
    threads("stamped", 200_000, "`send_stamped` to another thread; the peer has its ring for several senders",
        runs!(stamped(): Disruptor)),
    threads("stamped-trip", 40_000, "a stamped request and its answer", runs!(stamped_trip(): Plain)),
    alone("stamped-crowd", 100_000, "1,000 senders stamp one message each", runs!(stamped_crowd(1000): Plain)),

    // Latencies.
    two_threads("ping-pong", 125_000, "a round trip, both threads awake",
        runs!(ping_pong(): Thread Crossbeam Rtrb Disruptor Crossfire Rapidfire)),
    sleeping("ping-pong-parked", 500, "one way to a parked receiver",
        runs!(ping_pong_parked(): Crossbeam Crossfire Rapidfire)),
    sleeping("idle-wakeup", 60, "one way to a receiver that has slept for 5 ms",
        runs!(idle_wakeup(): Crossbeam Crossfire Rapidfire)),
    threads("busy-receiver", 300, "until the clock covers a message; the receiver works for 500 µs",
        runs!(busy_receiver(): Thread)),
    latency!("p50-at-0.1", 0.5, 0.1), latency!("p99-at-0.1", 0.99, 0.1),
    latency!("p50-at-1", 0.5, 1.0), latency!("p99-at-1", 0.99, 1.0),
    latency!("p50-at-5", 0.5, 5.0), latency!("p99-at-5", 0.99, 5.0),
    latency!("p50-at-20", 0.5, 20.0), latency!("p99-at-20", 0.99, 20.0),

    // Disturbances.
    #[cfg(target_os = "linux")]
    threads("bystander", 500, "the time that a pinned thread loses for each message to a sleeping receiver",
        runs!(bystander():)),
    threads("beside-clock", 2_000_000, "a stream, while a thread waits for the clock", runs!(beside_clock(): Alone)),
    threads("churn", 2_000_000, "`new_lane`, send and drop a `Sender`, beside a stream",
        runs!(churn(Lanes): Crossbeam Crossfire Rapidfire)),
    threads("churn-shared", 2_000_000, "clone, send and drop a `SharedSender`, beside a stream",
        runs!(churn(Shared): Crossbeam Crossfire Rapidfire)),
    alone("visits", 64_000, "`new_lane`, send and drop a `Sender`", runs!(visits(): Crossbeam)),

    // Tasks on two workers of tokio, or on one thread.
    sleeping("async-one-to-one", 1_000_000, "one task sends to another, on two workers of tokio",
        runs!(task_stream(1, TwoWorkers): Flume Crossfire Rapidfire)),
    sleeping("async-four-to-one", 1_000_000, "four tasks send to one",
        runs!(task_stream(4, TwoWorkers): Crossfire Rapidfire)),
    sleeping("async-request-reply", 50_000, "a request, whose answer comes by a second channel",
        runs!(request_reply(TwoWorkers): TokioMpsc Crossfire Rapidfire)),
    sleeping("async-ask", 50_000, "a request that carries its reply; the peer's is a oneshot",
        runs!(ask(TwoWorkers): TokioMpsc Crossfire Rapidfire)),
    alone("local-one-to-one", 1_000_000, "one task sends to another, on one thread",
        runs!(task_stream(1, OneThread): Flume Crossfire Rapidfire)),
    alone("local-ask", 125_000, "a request that carries its reply, on one thread",
        runs!(ask(OneThread): Crossfire Rapidfire)),
    sleeping("funnels", 500_000, "50 tasks receive from ten tasks each, with 16 slots for each sender",
        runs!(funnels(Lanes): TokioMpsc Tachyonix)),
    sleeping("funnels-shared", 500_000, "the ten tasks share a `SharedSender`, and its 16 slots",
        runs!(funnels(Shared): TokioMpsc Kanal)),
    sleeping("shared-tasks-16", 200_000, "100 tasks share a `SharedSender` with so many slots",
        runs!(shared_tasks(16): TokioMpsc)),
    sleeping("shared-tasks-64", 200_000, "100 tasks share a `SharedSender` with so many slots",
        runs!(shared_tasks(64): TokioMpsc)),
    sleeping("mesh", 300_000, "a token hops between 13 tasks, in 20 graphs", runs!(mesh(Lanes): TokioMpsc Tachyonix)),
    sleeping("mesh-shared", 300_000, "with a `SharedSender` to each task", runs!(mesh(Shared): TokioMpsc)),
    sleeping("select", 100_000, "20 tasks each ask an actor with a `select!` of two channels and a timer",
        runs!(select(): TokioMpsc)),
    sleeping("ask", 100_000, "100 tasks ask one actor through a `SharedSender`; the peer's reply is a oneshot",
        runs!(callers(): TokioMpsc)),
    sleeping("short-actors", 20_000, "spawn a task with a mailbox, ask it once, and stop it",
        runs!(short_actors(): TokioMpsc)),
    sleeping("merge-tasks", 100_000, "20 tasks each ask an actor that reads two channels",
        runs!(merge_tasks(): TokioMpsc)),
    sleeping("gateway-tasks", 200_000, "four tasks stamp into one merge; the peer has a `select!`",
        runs!(gateway_tasks(Way::Own): TokioMpsc)),
    sleeping("gateway-tasks-shared", 200_000, "with `SharedSender`s", runs!(gateway_tasks(Way::Shared): TokioMpsc)),
    sleeping("chat", 40_000, "in each of 20 rooms, eight tasks take turns to broadcast a line",
        runs!(chat(): TokioBroadcast)),
    sleeping("workers", 100_000, "20 tasks each give one job at a time to four tasks that share a receiver",
        runs!(workers(): AsyncChannel)),
];

/// A scenario with several threads, which send one by one.
const fn threads(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario {
        name,
        about,
        has_threads: true,
        has_two_threads: false,
        messages,
        batch: 1,
        calls: Calls::Blocking,
        runs,
    }
}

/// A scenario with two threads, which send one by one.
const fn two_threads(
    name: &'static str,
    messages: u64,
    about: &'static str,
    runs: Runs,
) -> Scenario {
    Scenario { has_two_threads: true, ..threads(name, messages, about, runs) }
}

/// A scenario with several threads, which send batches.
const fn batches(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario { batch: super::flow::BATCH, ..threads(name, messages, about, runs) }
}

/// A scenario with two threads, which use only the calls that do not block.
const fn polled(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario { calls: Calls::Polled, ..two_threads(name, messages, about, runs) }
}

/// A scenario with several threads, in which no contender may spin: it has tasks, or measures a wake-up.
const fn sleeping(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario { calls: Calls::Own, ..threads(name, messages, about, runs) }
}

/// A scenario on one thread.
const fn alone(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario { has_threads: false, ..sleeping(name, messages, about, runs) }
}
