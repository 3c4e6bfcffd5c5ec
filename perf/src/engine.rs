//! `cargo perf engine` and `cargo perf ordered`: the figures of the engine that the manual shows.
//!
//! The cores keep a placement for longer than a trial lasts. So each round passes over all cases,
//! and each case meets every placement of the whole measurement.

use std::io::Write;

use gauge::{Better, Measure, Probe, Tally};

use crate::contenders::ContenderId::{self, *};
use crate::failure::Result;
use crate::load::CAPACITY;
use crate::scenario::{ALONE, BESIDE_WAITER};
use crate::trial::{Case, Effort, Trial, case};

const TRIP: &str = "trip p50";

/// The peer of a case that is compared with mainspring without the case's disturbance.
const UNDISTURBED: &str = "mainspring, alone";

/// Each case, with a description unless the row before it has one, and its peers. Without peers, it has
/// [`UNDISTURBED`].
type Cases = &'static [(Case, &'static str, &'static [ContenderId])];

#[rustfmt::skip]
const ENGINE: Cases = &[
    (case("one-to-one"), "one sender, one receiver", &[Crossbeam, Rtrb, Disruptor, Crossfire, Rapidfire]),
    (case("one-to-one").batched(), "", &[Crossbeam, Rtrb, Disruptor]),
    (case("many-to-one-4"), "four senders, one receiver", &[Crossbeam, Rapidfire, Fanring]),
    (case("many-to-one-4").batched(), "", &[Crossbeam]),
    (case("four-shared-to-one"), "four threads share a `SharedSender`", &[Crossbeam, Crossfire]),
    (case("work-queue"), "four threads share a `SharedReceiver`", &[Crossbeam, Fanring]),
    (case("many-to-many"), "four senders, each with its own receiver", &[Crossbeam]),
    (case("many-to-many-random"), "four outboxes to four receivers at random", &[Crossbeam]),
    (case("total-order"), "four senders, one receiver, one order without gaps", &[ReceiverSequencer, ClockedDispatch]),
    (case("total-order-4"), "the same with four receivers", &[MutexRtrb, SequencerRtrb]),
    (case("broadcast"), "one sender, four members; crossbeam sends four times", &[Crossbeam, Disruptor]),
    (case("broadcast-by-ref"), "the same without a clone", &[Disruptor]),
    (case("merge"), "four receivers as one stream; crossbeam has one channel", &[Crossbeam]),
    (case("diamond"), "stages that wait for each other", &[Disruptor]),
    (case("diamond").batched(), "", &[Disruptor]),
    (case("keyed"), "to one of four members by key", &[Crossbeam, Crossfire]),
    (case("by-turn"), "to one of four members in turn", &[Crossfire]),
    (case("log-pipeline"), "four readers, three workers, one writer in order", &[Crossbeam, Crossfire]),
    (case("same-thread"), "one thread sends and receives in turn", &[Crossbeam, Rapidfire]),
    (case("empty-poll"), "a `try_recv` that finds nothing", &[Crossbeam]),
    (case("polled-stream"), "`one-to-one` by `try_send` and `try_recv`", &[Crossbeam, Rtrb]),
    (case("polled-trip").per(TRIP), "a round trip by `try_recv`", &[Crossbeam]),
    (case("channels").setting("10"), "one thread visits so many channels in turn", &[Crossbeam]),
    (case("channels").setting("10000"), "", &[Crossbeam]),
    (case("ping-pong").per(TRIP), "a round trip, both threads awake", &[Crossbeam, Rtrb, Thread]),
    (case("ping-pong-parked").per("way p50"), "one way to a parked receiver", &[Crossbeam]),
    (case("busy-receiver").per("clock p50"), "until the clock covers a message; the receiver works for 500 µs",
        &[Thread]),
    (case("churn").setting("churning").per("visit"), "clone, send, drop", &[Crossbeam]),
    (case("churn").setting("sharing").per("visit"), "the same with a `SharedSender`", &[Crossbeam]),
    (case("publishes").per("state"), "a state that nothing reads", &[TokioWatch, ArcSwap]),
    (case("publishes").setting("beside 1").per("state"), "a state for which a reader waits", &[TokioWatch]),
    (case("async-one-to-one"), "tasks on two workers of tokio", &[Flume, Crossfire]),
    (case("async-four-to-one"), "four tasks send to one", &[Crossfire]),
    (case("async-request-reply").per(TRIP), "the reply comes by a second channel", &[TokioMpsc]),
    (case("async-ask").per(TRIP), "the request carries its reply; the peer's is a oneshot", &[TokioMpsc, Crossfire]),
    (case("local-one-to-one"), "tasks on one thread", &[Flume, Crossfire]),
    (case("funnels").setting("16 slots"), "50 tasks receive from ten tasks each", &[TokioMpsc, Tachyonix]),
    (case("funnels-shared").setting("16 slots"), "the same with a `SharedSender`", &[TokioMpsc, Kanal]),
    (case("mesh").setting("1 token"), "a token hops between 13 tasks, in 20 graphs", &[TokioMpsc, Tachyonix]),
    (case("mesh-shared").setting("1 token"), "the same with a `SharedSender`", &[TokioMpsc]),
];

#[rustfmt::skip]
const ORDERED: Cases = &[
    (case("hello"), "the README's program as a stream; the peer has no order", &[Select]),
    (case("hello-batches"), "the same, read in batches", &[Select]),
    (case("hello-watched"), "the same with a progress for each input", &[Select]),
    (case("hello-mixed"), "the same with plain messages on one channel", &[Select]),
    (case("gateways-4"), "four threads stamp into one merge", &[Select]),
    (case("hello-shared"), "one thread with `SharedSender`s; the peer counts under a mutex", &[MutexCrossbeam]),
    (case("gateways-shared"), "the same with two threads", &[MutexCrossbeam]),
    (case("gateway-tasks"), "four tasks stamp into one merge; the peer has a `select!`", &[TokioMpsc]),
    (case("gateway-tasks-shared"), "the same with `SharedSender`s", &[TokioMpsc]),
    (case("stamped"), "`send_stamped` to another thread", &[Disruptor]),
    (case("stamped-trip").per(TRIP), "a stamped request and its answer", &[Plain]),
    (case("stamped-crowd"), "1,000 senders stamp one message each", &[Plain]),
    (case("two-senders"), "two senders take turns", &[Crossbeam]),
    (case("progress"), "the receiver publishes its progress; the peer stores it in an atomic", &[Crossbeam]),
    (case("events"), "`try_recv_event`; the peer has no clock", &[Crossbeam]),
    (case("merge-2"), "a merge of two channels", &[Select]),
    (case("merge-32"), "a merge of 32 channels", &[Select]),
    (case("merge-tasks"), "a request to an actor that reads two channels, and its answer", &[TokioMpsc]),
    (case("polled-broadcast"), "a broadcast to three members", &[TokioBroadcast]),
    (case("chat"), "a line to a room of eight tasks", &[TokioBroadcast]),
    (case("group-visit"), "a member joins 100 others for one message", &[TokioBroadcast]),
    (case("polled-stages"), "three stages; the peer chains three channels", &[Crossbeam]),
    (case("stage-trip").per(TRIP), "a round trip through a stage on another thread", &[Crossbeam]),
    (case("workers"), "a job for four tasks that share a receiver, and its answer", &[AsyncChannel]),
    (case("beside-clock").setting(BESIDE_WAITER), "a stream, while a thread waits for the clock", &[]),
];

pub(crate) fn run(effort: Effort, out: &mut impl Write) -> Result<()> {
    measure("engine", ENGINE, effort, out)
}

pub(crate) fn run_ordered(effort: Effort, out: &mut impl Write) -> Result<()> {
    measure("ordered", ORDERED, effort, out)
}

fn measure(part: &str, cases: Cases, effort: Effort, out: &mut impl Write) -> Result<()> {
    let method = format!(
        "Nanoseconds for a message of 8 bytes, or the median of a latency, over channels of {CAPACITY} messages. A run \
         lasts from when all threads are ready until the receivers have everything, and a sum shows that nothing was \
         lost."
    );
    let mut tally = Tally::new(part, method)?;
    if effort.quick {
        tally.mark_quick();
    }
    let trial = |&(case, _, peers): &(Case, _, &[_])| {
        let mut trial = Trial { contenders: [&[Mainspring], peers].concat(), ..case.trial(effort) };
        if peers.is_empty() {
            // The first setting has no disturbance.
            trial.settings.push(0);
        }
        trial
    };
    let trials: Vec<_> = cases.iter().map(trial).collect();
    for id in trials.iter().flat_map(|trial| &trial.contenders).filter(|id| !id.is_mainspring()) {
        tally.version(id.package(), Some(id.version()));
    }

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(trials[0].rounds as usize) {
        for (trial, &(case, about, _)) in trials.iter().zip(cases) {
            let mut rows = Vec::new();
            let result = trial.round(round as u64, &mut probe, &mut rows, || Ok(()));
            result.map_err(|failure| failure.of(trial.to_string()))?;
            let measure = Measure { what: &what(case, about), better: Better::Less };
            for row in rows.iter().filter(|row| row.per == case.per) {
                let contender =
                    if row.setting == case.setting { &row.contender } else { UNDISTURBED };
                tally.add(measure, contender, row.samples.samples()[0]);
            }
        }
    }
    Ok(tally.finish(out)?)
}

fn what(Case { scenario, batch, setting, .. }: Case, about: &str) -> String {
    let mut what = format!("`{scenario}`");
    if batch > 1 {
        what += &format!(", in batches of {batch}");
    }
    if setting != ALONE {
        what += &format!(", {setting}");
    }
    if about.is_empty() { what } else { format!("{what}: {about}") }
}
