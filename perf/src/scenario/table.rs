//! The table of capabilities: each scenario, with its forms and the peers that support it.
//!
//! Only the combinations in this table are compiled. The arguments of a scenario are values, so two
//! rows with one function share their machine code.

use super::actors::{chat, merge_tasks, workers};
#[cfg(target_os = "linux")]
use super::bystander::bystander;
use super::disturbed::{
    beside_clock, churn, parked_neighbours, slow_receiver, thousand_lanes, visits,
};
use super::gateways::Reading::{Batches, Singles};
use super::gateways::{gateway_tasks, gateways, stamped, stamped_crowd, stamped_trip};
use super::groups::Access::{ByRef, ByValue};
use super::groups::{broadcast, chosen, staged, work_queue};
use super::mesh::mesh;
use super::orders::{log_pipeline, marks, publishes, total_order};
use super::polling::{channels, empty_poll, polled_stream, polled_trip};
use super::singles::{
    events, group_visit, merge_of, polled_broadcast, polled_stages, progress, stage_trip,
    two_senders,
};
use super::streams::{many_to_one, merged, pairs, random, same_thread, shared_to_one};
#[cfg(target_os = "linux")]
use super::suspended::suspended_neighbour;
use super::tasks::Clones::{Lanes, Shared};
use super::tasks::{ask, funnels, request_reply, task_stream};
use super::trips::{ping_pong, ping_pong_events};
use super::under_load::under_load;
use super::wakeups::{busy_receiver, idle_wakeup, ping_pong_parked};
use super::{ALONE, AT_RATE, BATCH, BESIDE_WAITER, Runs, Scenario};
use crate::contenders::Choice::{ByKey, ByTurn};
use crate::contenders::Shape::{Diamond, Pipeline};
use crate::contenders::gateways::Way;
use crate::contenders::{ContenderId, types};
use crate::task_group::RuntimeKind::{OneThread, Smol, TwoWorkers};

/// `runs!(function(arguments), payloads: peers)` instantiates a scenario for mainspring and its peers.
///
/// The payloads are `word` (8 bytes) or `any`. The last peer can be one of the lists below.
macro_rules! runs {
    ($run:ident $args:tt, $payloads:ident: $($peer:ident)*) => {
        runs!(@($run $args $payloads) [Mainspring] $($peer)*)
    };
    (@$call:tt $ids:tt RIVALS) => { runs!(@$call $ids Crossfire CrossfireSpin Rapidfire) };
    // Polling does not help a receiver that has fallen asleep, so these come in their plain form.
    (@$call:tt $ids:tt SLEEPERS) => {
        runs!(@$call $ids Crossbeam Crossfire Rapidfire Kanal Flume Std Thingbuf TokioMpsc ClockedDispatch)
    };
    (@$call:tt $ids:tt CHANNELS) => {
        runs!(@$call $ids Crossbeam Kanal KanalSpin Flume FlumeSpin Std StdSpin Thingbuf ThingbufSpin
            TokioMpsc TokioMpscSpin ClockedDispatch RIVALS)
    };
    (@$call:tt $ids:tt ORDERS) => {
        runs!(@$call $ids MutexCrossbeam MutexRtrb SequencerCrossbeam SequencerRtrb Disruptor ClockedDispatch)
    };
    (@$call:tt $ids:tt TASKS) => { runs!(@$call $ids Thread TokioMpsc Flume AsyncChannel Crossfire Rapidfire) };
    (@$call:tt $ids:tt CROWDS) => { runs!(@$call $ids TokioMpsc Tachyonix Kanal) };
    (@$call:tt [$($id:ident)*] $next:ident $($rest:ident)*) => { runs!(@$call [$($id)* $next] $($rest)*) };
    (@$call:tt [$($id:ident)*]) => { &[$((ContenderId::$id, payloads!($id $call))),*] };
}

/// Instantiates a scenario for each payload of one contender.
macro_rules! payloads {
    ($id:ident ($run:ident $args:tt word)) => { &[payloads!($id $run $args u64)] };
    ($id:ident ($run:ident $args:tt any)) => {
        &[
            payloads!($id $run $args u64),
            #[cfg(feature = "large-payloads")] payloads!($id $run $args [u64; 8]),
            #[cfg(feature = "large-payloads")] payloads!($id $run $args [u64; 128]),
        ]
    };
    // These functions are most of the program. `tests/quick.rs` runs them, so the unit tests omit them.
    ($id:ident $run:ident ($($arg:expr),*) $message:ty) => {
        |load| if cfg!(test) { Ok(vec![("message", 1.0)]) } else { $run::<types::$id, $message>(load, $($arg),*) }
    };
}

/// All scenarios, in the order in which they run.
#[rustfmt::skip]
pub(crate) static ALL: &[Scenario] = &[
    batched("one-to-one", 2_000_000, "one sender, one receiver",
        runs!(pairs(1), any: Thread Yield Rtrb Disruptor CHANNELS)),
    batched("many-to-one-4", 2_000_000, "four senders, one receiver",
        runs!(many_to_one(4), any: Thread Yield Disruptor Fanring CHANNELS)),
    batched("many-to-one-8", 2_000_000, "eight senders, one receiver",
        runs!(many_to_one(8), any: Thread Yield Disruptor Fanring CHANNELS)),
    single("four-shared-to-one", 1_000_000, "four threads share one sender (SharedSender), one receiver",
        runs!(shared_to_one(4), word: Crossbeam Crossfire Kanal)),
    single("work-queue", 1_000_000, "four senders, and four threads that share one receiver (SharedReceiver)",
        runs!(work_queue(), word: Crossbeam Kanal Fanring)),
    batched("many-to-many", 2_000_000, "four senders, each with a receiver of its own",
        runs!(pairs(4), any: Rtrb Disruptor CHANNELS)),
    batched("many-to-many-random", 2_000_000,
        "four senders, each message or batch to a random one of four receivers",
        runs!(random(), any: Crossbeam ClockedDispatch)),
    batched("broadcast", 1_000_000, "one sender, each message to all of four receivers",
        runs!(broadcast(ByValue), any: Crossbeam Disruptor Bus TokioBroadcast ClockedDispatch)),
    batched("broadcast-by-ref", 1_000_000,
        "one sender, each message to all of four receivers, read by reference (recv_ref)",
        runs!(broadcast(ByRef), any: Crossbeam Disruptor)),
    batched("merge", 2_000_000, "four senders with two message types, received by one thread as one stream",
        runs!(merged(), word: Crossbeam Select)),
    batched("diamond", 1_000_000, "one sender, two receivers of each message, and a third behind both",
        runs!(staged(Diamond), word: Disruptor)),
    batched("pipeline", 1_000_000, "one sender, three receivers of each message, one behind the other",
        runs!(staged(Pipeline), word: Disruptor)),
    single("keyed", 1_000_000, "one sender, each message to one of four receivers, chosen by its key",
        runs!(chosen(ByKey), word: Crossbeam RIVALS)),
    single("by-turn", 1_000_000,
        "one sender, each message to one of four receivers in turn, those with free slots first",
        runs!(chosen(ByTurn), word: Crossbeam RIVALS)),
    batched("same-thread", 2_000_000, "one thread sends and receives in turn",
        runs!(same_thread(1, 1), any: Rtrb Disruptor CHANNELS)),
    batched("same-thread-burst", 2_000_000, "one thread sends 64 messages, then receives them",
        runs!(same_thread(1, 64), any: Rtrb Disruptor CHANNELS)),
    single("own-channels", 2_000_000, "two threads, each sends and receives in turn on a channel of its own",
        runs!(same_thread(2, 1), word: Crossbeam)),
    single("empty-poll", 2_000_000, "a try_recv that finds nothing",
        runs!(empty_poll(), word: Crossbeam Rtrb Fanring)),
    single("polled-stream", 2_000_000, "one sender, one receiver; both loop over try_send and try_recv",
        runs!(polled_stream(), word: Crossbeam Rtrb Crossfire)),
    single("polled-trip", 100_000, "a round trip between two threads that loop over try_recv",
        runs!(polled_trip(), word: Crossbeam Rtrb)),
    single("channels", 600_000, "one thread passes a message through each of its channels of 16 slots, in turn",
        runs!(channels([10, 1_000, 10_000]), word: Crossbeam Kanal))
        .with_settings(&["10", "1000", "10000"]),
    single("two-senders", 200_000, "one thread sends by two senders in turn, and receives each message (recv)",
        runs!(two_senders(), word: Crossbeam)),
    single("progress", 400_000, "one thread sends and polls; the receiver publishes its progress (Progress)",
        runs!(progress(), word: Crossbeam)),
    single("events", 400_000, "one thread sends and polls; mainspring also asks for the clock (try_recv_event)",
        runs!(events(), word: Crossbeam)),
    single("merge-2", 200_000, "one thread sends to two channels in turn, and receives from both (Merge)",
        runs!(merge_of(2), word: Select)),
    single("merge-32", 100_000, "merge-2 with 32 channels",
        runs!(merge_of(32), word: Select)),
    single("polled-broadcast", 200_000, "one thread broadcasts a message, and polls three members",
        runs!(polled_broadcast(3), word: TokioBroadcast)),
    single("group-visit", 2_000, "one thread: a member joins 100 others, all poll for one message, and it leaves",
        runs!(group_visit(100), word: TokioBroadcast)),
    single("polled-stages", 100_000, "one thread sends a message, and polls three stages; the peer chains channels",
        runs!(polled_stages(3), word: Crossbeam)),
    single("stage-trip", 30_000, "a round trip through a stage on another thread to the stage behind it; both poll",
        runs!(stage_trip(), word: Crossbeam)),
    single("hello", 200_000, "one thread sends to two channels in turn (send_stamped), another reads both (Merge)",
        runs!(gateways(1, 2, Way::Own, Singles), word: Select MutexCrossbeam)),
    single("hello-batches", 200_000, "hello, read in batches (recv_batch)",
        runs!(gateways(1, 2, Way::Own, Batches), word: Select)),
    single("hello-watched", 200_000, "hello, whose inputs publish their progress, as those of a journal do",
        runs!(gateways(1, 2, Way::Watched, Singles), word: Select)),
    single("hello-mixed", 200_000, "hello, with plain messages on its second channel",
        runs!(gateways(1, 2, Way::Mixed, Singles), word: Select)),
    single("hello-shared", 200_000, "hello, with shared senders (SharedSender)",
        runs!(gateways(1, 2, Way::Shared, Singles), word: MutexCrossbeam)),
    single("gateways-shared", 200_000, "hello-shared with two sending threads",
        runs!(gateways(2, 2, Way::Shared, Singles), word: MutexCrossbeam)),
    single("gateways-4", 200_000, "four threads send to a channel each (send_stamped), another reads all (Merge)",
        runs!(gateways(4, 4, Way::Own, Singles), word: Select MutexCrossbeam)),
    single("stamped", 200_000, "one to one; the sender learns the sequence number of each message (send_stamped)",
        runs!(stamped(), word: Disruptor Plain)),
    single("stamped-trip", 30_000, "a round trip through a merge of two channels, by send_stamped both ways",
        runs!(stamped_trip(), word: Plain)),
    single("stamped-crowd", 100_000, "one thread sends by each of 1,000 senders (send_stamped), and then receives all",
        runs!(stamped_crowd(1000), word: Plain)),
    batched("total-order", 1_000_000,
        "four senders, one receiver; the messages have consecutive sequence numbers",
        runs!(total_order(1), any: Thread Yield ReceiverSequencer ORDERS)),
    batched("total-order-4", 1_000_000,
        "four senders, each with a receiver of its own; all messages share one sequence of numbers",
        runs!(total_order(4), any: Thread Yield ORDERS)),
    single("log-pipeline", 500_000,
        "four readers, three workers by key, one writer in order; peers: a counter and a heap",
        runs!(log_pipeline(), word: Crossbeam RIVALS)),
    batched("ping-pong", 100_000, "a round trip between two threads that stay awake",
        runs!(ping_pong(), any: Thread Yield Rtrb Disruptor CHANNELS)),
    single("ping-pong-events", 100_000, "a round trip; mainspring also receives clock events (recv_event)",
        runs!(ping_pong_events(), any: Crossbeam)),
    single("ping-pong-parked", 1_500, "one way to a receiver that has fallen asleep",
        runs!(ping_pong_parked(), word: SLEEPERS)),
    single("idle-wakeup", 60,
        "one way to a receiver that has slept for 5 ms, and the duration of the send that wakes it",
        runs!(idle_wakeup(), word: SLEEPERS)),
    single("latency-under-load", 600_000,
        "one to one, so many million messages a second on a schedule; latency from the due time",
        runs!(under_load(gauge::RATES), word:
            Thread Crossbeam Rtrb Disruptor Kanal KanalSpin Flume FlumeSpin RIVALS))
        .with_settings(&AT_RATE),
    #[cfg(target_os = "linux")]
    single("bystander", 500,
        "the time that a pinned thread loses for each message to a sleeping receiver on another core",
        runs!(bystander(), word: Crossbeam)),
    batched("parked-neighbours", 4_000_000, "one to one, beside sleeping receivers",
        runs!(parked_neighbours([0, 1, 256]), word: Crossbeam))
        .with_settings(&[ALONE, "beside 1", "beside 256"]),
    single("beside-clock", 2_000_000,
        "one to one, beside a thread that waits for the clock; the peer's waits on another channel",
        runs!(beside_clock(), word: Crossbeam))
        .with_settings(&[ALONE, BESIDE_WAITER]),
    batched("slow-receiver", 4_000_000, "one to one, beside a receiver that never receives",
        runs!(slow_receiver(), word: Crossbeam))
        .with_settings(&[ALONE, "beside stuck"]),
    batched("thousand-lanes", 4_000_000, "eight to one, beside 9,992 idle lanes of 1,000 receivers, or of the same one",
        runs!(thousand_lanes(), word: Crossbeam))
        .with_settings(&[ALONE, "beside 9992", "beside 9992 own"]),
    #[cfg(target_os = "linux")]
    single("suspended-neighbour", 2_000,
        "one way to a sleeping receiver, while another channel's busy thread is suspended for 5 ms every 50 ms",
        runs!(suspended_neighbour(), word: Crossbeam))
        .with_settings(&[ALONE, "beside suspended"]),
    single("marks", 1_000_000,
        "a sequence number without a message: mark(), compared with a counter behind a mutex",
        runs!(marks(), word: Thread MutexCrossbeam))
        .with_settings(&[ALONE, "beside a background"]),
    single("publishes", 500_000, "publishing a state, beside readers that wait for changes",
        runs!(publishes([0, 1, 4]), any: Thread TokioWatch ArcSwap))
        .with_settings(&[ALONE, "beside 1", "beside 4"]),
    batched("churn", 2_000_000, "one to one, while other senders and receivers join and leave",
        runs!(churn(), word: Crossbeam RIVALS))
        .with_settings(&[ALONE, "spinning", "churning", "sharing"]),
    single("visits", 64_000, "one thread: a sender is cloned, sends one message, and is dropped",
        runs!(visits(), word: Crossbeam RIVALS)),
    single("busy-receiver", 300, "from a send until the clock covers it, while the receiver works for 500 µs",
        runs!(busy_receiver(), word: Thread Yield)),
    tasks("async-one-to-one", 1_000_000,
        "one task sends, one receives, each message with an .await, on tokio with two workers",
        runs!(task_stream(1, TwoWorkers), word: TASKS)),
    tasks("async-four-to-one", 1_000_000, "four tasks send, one receives, on tokio with two workers",
        runs!(task_stream(4, TwoWorkers), word: TASKS)),
    tasks("async-request-reply", 40_000,
        "a task sends a request, another answers over a second channel, on tokio with two workers",
        runs!(request_reply(TwoWorkers), word: TASKS)),
    tasks("async-ask", 40_000,
        "a task sends a request that carries its reply channel, on tokio with two workers",
        runs!(ask(TwoWorkers), word: TASKS)),
    tasks("local-one-to-one", 1_000_000, "async-one-to-one on one thread (tokio's current-thread runtime)",
        runs!(task_stream(1, OneThread), word: TASKS)),
    tasks("local-four-to-one", 1_000_000, "async-four-to-one on one thread",
        runs!(task_stream(4, OneThread), word: TASKS)),
    tasks("local-request-reply", 100_000, "async-request-reply on one thread",
        runs!(request_reply(OneThread), word: TASKS)),
    tasks("local-ask", 100_000, "async-ask on one thread",
        runs!(ask(OneThread), word: TASKS)),
    tasks("funnels", 500_000, "50 tasks receive from ten tasks each, on tokio with two workers",
        runs!(funnels(SLOTS, Lanes, TwoWorkers), word: CROWDS)).with_settings(WITH_SLOTS),
    tasks("funnels-shared", 500_000, "funnels, whose ten tasks share one sender (SharedSender)",
        runs!(funnels(SLOTS, Shared, TwoWorkers), word: CROWDS)).with_settings(WITH_SLOTS),
    tasks("smol-funnels-shared", 500_000, "funnels-shared on smol's executor with two threads",
        runs!(funnels(SLOTS, Shared, Smol), word: CROWDS)).with_settings(WITH_SLOTS),
    tasks("mesh", 300_000, "in each of 20 graphs, tokens hop at random between 13 tasks, on tokio with two workers",
        runs!(mesh(TOKENS, Lanes, TwoWorkers), word: CROWDS)).with_settings(WITH_TOKENS),
    tasks("mesh-shared", 300_000, "mesh, with one sender to each task (SharedSender)",
        runs!(mesh(TOKENS, Shared, TwoWorkers), word: CROWDS)).with_settings(WITH_TOKENS),
    tasks("smol-mesh", 300_000, "mesh on smol's executor with two threads",
        runs!(mesh(TOKENS, Lanes, Smol), word: CROWDS)).with_settings(WITH_TOKENS),
    tasks("merge-tasks", 100_000, "20 tasks each ask an actor that reads two channels (Merge; the peer: select!)",
        runs!(merge_tasks(TwoWorkers), word: TokioMpsc)),
    tasks("gateway-tasks", 200_000, "four tasks send to two channels in turn (send_stamped_async), another reads both",
        runs!(gateway_tasks(Way::Own, TwoWorkers), word: TokioMpsc)),
    tasks("gateway-tasks-shared", 200_000, "gateway-tasks, with shared senders (SharedSender)",
        runs!(gateway_tasks(Way::Shared, TwoWorkers), word: TokioMpsc)),
    tasks("chat", 40_000, "in each of 20 rooms, eight tasks read all lines, and broadcast the next one in turn",
        runs!(chat(TwoWorkers), word: TokioBroadcast)),
    tasks("workers", 100_000, "20 tasks each give one job at a time to four tasks that share a receiver",
        runs!(workers(TwoWorkers), word: AsyncChannel)),
];

const SLOTS: [usize; 4] = [1, 16, 1024, 10_000];
const WITH_SLOTS: &[&str] = &["1 slot", "16 slots", "1024 slots", "10000 slots"];
const TOKENS: [usize; 2] = [1, 40];
const WITH_TOKENS: &[&str] = &["1 token", "40 tokens"];

/// A scenario between threads that send one by one.
const fn single(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario { name, about, messages, batches: &[1], settings: &[ALONE], has_tasks: false, runs }
}

/// A scenario between threads that send one by one, and also in batches.
const fn batched(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario { batches: &[1, BATCH], ..single(name, messages, about, runs) }
}

/// A scenario between tasks.
const fn tasks(name: &'static str, messages: u64, about: &'static str, runs: Runs) -> Scenario {
    Scenario { has_tasks: true, ..single(name, messages, about, runs) }
}

impl Scenario {
    const fn with_settings(self, settings: &'static [&'static str]) -> Self {
        Self { settings, ..self }
    }
}
