//! The rows of `cargo perf against`. Each run of a row is a process, which prints one cost: nanoseconds, or bytes.
//!
//! The scenarios use only calls that both the release, 2d60ea02, and the checkout have. A scenario panics if a
//! message is lost.
//!
//! `load` has the loops that all share. `streams`, `merges`, `singles`, `tasks`, `crews`, `groups`, `journal` and
//! `memory` have the scenarios. `affinity` and `logs` belong to `cargo perf`.

#![cfg(target_os = "linux")]

#[path = "../../../src/affinity.rs"]
mod affinity;
mod crews;
mod groups;
mod journal;
mod load;
#[path = "../../../journal/src/logs.rs"]
mod logs;
mod memory;
mod merges;
mod singles;
mod streams;
mod tasks;

use std::time::Duration;
use std::{env, panic, process, thread};

use mainspring::{Drive, Engine, Idle};

use crate::crews::Crew;
use crate::merges::Call;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A name, and a scenario that returns its cost.
pub type Row = (&'static str, fn() -> f64);

/// All rows. `cargo perf against --help` explains their names.
pub const ROWS: &[Row] = &[
    ("stream", || streams::one_to_one(Engine::new())),
    ("stream-busy", || busy(|| streams::one_to_one(Engine::new()))),
    ("stream-dispatcher", || streams::one_to_one(with_dispatcher_thread())),
    ("stream-batches", streams::batches),
    ("stream-strings", streams::strings),
    ("senders-4", || streams::many_to_one(4)),
    ("senders-100", || streams::many_to_one(100)),
    ("shared-sender-4", || streams::shared_sender(4, 1024)),
    ("shared-sender-100-slots-16", || streams::shared_sender(100, 16)),
    ("shared-sender-100-slots-64", || streams::shared_sender(100, 64)),
    ("jobs-4", || streams::jobs(4, false)),
    ("jobs-progress-4", || streams::jobs(4, true)),
    ("merge", || merges::senders(2, Call::Send)),
    ("stamped-merge", || merges::senders(2, Call::SendStamped)),
    ("merge-lanes-100", || merges::senders(100, Call::Send)),
    ("stamped-merge-lanes-100", || merges::senders(100, Call::SendStamped)),
    ("merge-shared", || merges::shared_senders(Call::Send)),
    ("stamped-merge-shared", || merges::shared_senders(Call::SendStamped)),
    ("merge-broadcast", || merges::broadcasters(Call::Send)),
    ("stamped-merge-broadcast", || merges::broadcasters(Call::SendStamped)),
    ("merge-batches-4", merges::batches::<4>),
    ("merge-batches-256", merges::batches::<256>),
    ("merge-outbox", merges::outbox),
    ("map-alone", merges::map_alone),
    ("single", singles::send_and_receive),
    ("single-job-progress", singles::job_with_progress),
    ("round-trip", singles::round_trip),
    ("round-trip-busy", || busy(singles::round_trip)),
    ("reply", singles::reply),
    ("channel-per-message", singles::channel_per_message),
    ("lane-per-message", singles::lane_per_message),
    ("clone-per-message", || singles::clone_per_message(0)),
    ("clone-beside-silent", || singles::clone_per_message(20_000)),
    ("clone-stream", streams::clone_per_message),
    ("task-stream", || tasks::many_to_one(1)),
    ("task-senders-100", || tasks::many_to_one(100)),
    ("task-shared-100-slots-16", || tasks::shared_sender(100, 16)),
    ("task-shared-100-slots-64", || tasks::shared_sender(100, 64)),
    ("task-broadcast-100", || tasks::broadcast(100)),
    ("task-round-trip", tasks::round_trip),
    ("channels-4", || Crew::in_turn(4).flood()),
    ("channels-16", || Crew::in_turn(16).flood()),
    ("channels-100", || Crew::in_turn(100).flood()),
    ("keyed-16", || Crew::keyed(16).flood()),
    ("keyed-100", || Crew::keyed(100).flood()),
    ("broadcast-4", || Crew::to_all(4).flood()),
    ("broadcast-16", || Crew::to_all(16).flood()),
    ("broadcast-100", || Crew::to_all(100).flood()),
    ("broadcast-4-busy", || busy(|| Crew::to_all(4).flood())),
    ("pipeline-8", || crews::pipeline(8)),
    ("pipeline-8-busy", || busy(|| crews::pipeline(8))),
    ("quiet-p50", || crews::quiet_beside_flood(0.5)),
    ("quiet-p90", || crews::quiet_beside_flood(0.9)),
    ("after-flood-busy-p90", || busy(|| crews::quiet_after_flood(0.9))),
    ("bursts-busy-p50", || busy(|| Crew::in_turn(1).delay(16, 0.5))),
    ("volleys-busy-p50", || busy(|| Crew::to_all(8).delay(8, 0.5))),
    ("ticks-busy-p90", || busy(|| Crew::to_all(32).delay(1, 0.9))),
    ("calls-4-busy", || busy(|| crews::calls(4))),
    ("calls-32-busy", || busy(|| crews::calls(32))),
    ("room", || groups::line(0)),
    ("room-after-peak", || groups::line(50_000)),
    ("len-after-peak", || groups::len(50_000)),
    ("join-and-leave", groups::join_and_leave),
    ("no-member", || groups::to_no_member(Engine::new())),
    ("no-member-dispatcher", || groups::to_no_member(with_dispatcher_thread())),
    ("journal-stream", journal::stream),
    ("journal-typed", journal::typed_stream),
    ("journal-replay", journal::replay),
    ("journal-skipping-input", journal::skipping_input),
    ("journal-p50", journal::single_record),
    ("journal-busy-p50", || busy(journal::single_record)),
    ("channels-memory", || memory::peak_of(memory::channels)),
    ("senders-memory", || memory::peak_of(memory::senders)),
    ("members-memory", || memory::peak_of(memory::members)),
    ("prefault-memory", || memory::peak_of(memory::prefaulted_groups)),
    ("dropped-backlog-memory", || memory::peak_of(memory::dropped_backlog)),
    ("journal-memory", || memory::peak_of(journal::stream)),
];

/// No scenario needs a tenth of this time.
const TIME_LIMIT: Duration = Duration::from_secs(30);

fn busy(scenario: impl FnOnce() -> f64) -> f64 {
    gauge::beside_computing(2, scenario)
}

fn with_dispatcher_thread() -> Engine {
    Engine::builder().drive(Drive::thread(Idle::Park)).build().unwrap()
}

/// Runs the row that the argument names on two cores, and prints its cost. The working directory has to be empty.
pub fn main() {
    let name = env::args().nth(1).expect("the argument is a row");
    let (_, scenario) = ROWS.iter().find(|row| row.0 == name).expect("the argument is a row");

    // After a panic in one thread, the others would wait for its messages.
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        report(panic);
        process::exit(1);
    }));
    thread::spawn(move || {
        thread::sleep(TIME_LIMIT);
        panic!("{name} has not ended within {TIME_LIMIT:?}");
    });

    affinity::pin(&affinity::allowed().unwrap()[..2]).unwrap();
    println!("{}", scenario());
}
