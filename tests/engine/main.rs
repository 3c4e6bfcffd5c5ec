//! The engine's tests, in folders named after those of `src/engine`. The folder `cost` has the tests of speed.
//!
//! They are one program, since building one for each file takes longer than running them.
//! `cargo test --test engine receive::` runs the tests of a folder, and `receive::merge::` those of a file.
//!
//! The folders are declared here, so that `cargo seeded` can leave out single files by a change of this one.

#![cfg(not(loom))]
#![warn(clippy::disallowed_types)]

#[path = "../support/properties.rs"]
mod properties;
mod support;

/// How threads and tasks park, spin and wake.
mod wait {
    mod doorbell;
    mod many_waiters;
    mod parking;
    mod spinning;
    mod tasks;
    mod waiting;
    mod wake_ups;
}

/// Lanes and inboxes, and the values in them.
mod lane {
    mod backpressure;
    mod drops;
    mod inbox;
    mod memory;
    mod recalls;
}

/// When a message gets its sequence number.
mod dispatcher {
    mod allotments;
    mod fairness;
    mod stamps;
}

/// Which thread runs a pass, and what a held shard delays.
mod driver {
    mod isolation;
    mod lock_free;
    mod polling;
    #[cfg(target_os = "linux")]
    mod sandbox;
    mod thread_drive;
    mod watcher;
}

/// Reports, metrics and tracing.
mod stats {
    mod counters;
    #[cfg(feature = "tracing")]
    mod events;
    mod lag;
    #[cfg(feature = "openmetrics")]
    mod open_metrics;
    mod reports;
    #[cfg(feature = "serde")]
    mod serde;
}

/// Receivers, their progress, and merges.
mod receive {
    mod behind;
    mod collecting;
    mod early_ends;
    mod kept_wakers;
    mod look;
    mod loops;
    mod lost_by_a_stage;
    mod merge;
    mod offers;
    mod progress;
    mod receiver_close;
    mod silent_inputs;
    mod stages;
    mod try_forms;
    mod work_queue;
}

/// Events that are no messages.
mod event {
    mod marks;
    mod notices;
    mod replies;
}

/// Senders, groups, outboxes and frames.
mod send {
    mod frames;
    pub(crate) mod groups;
    mod new_lanes;
    mod no_receiver;
    mod order;
    mod shared_sender;
    mod shares;
    mod skipping;
    mod stamped;
}

mod slot;

/// How an engine and its channels begin, fail and end.
mod handle {
    mod closing;
    mod errors;
    mod shutdown;
    mod unwinding;
}

/// Delivery in an order that is given elsewhere.
mod follow {
    mod follower;
    mod follower_groups;
}

/// The engine as a whole: its order, random schedules, and many features at once.
mod whole {
    mod gateways;
    mod mixed;
    mod model;
    mod promises;
    mod regressions;
    mod reported_numbers;
    mod soak;
    mod together;
}

/// What calls cost, counted in passes, fences, barriers, reads of lanes and yields.
///
/// A failure here means that the engine has become slower, not that it is wrong.
mod cost {
    mod barriers;
    mod bystanders;
    mod fences;
    mod lane_reads;
    mod pauses;
    mod steps;
    mod streams;
    mod sweeps;
    mod topology;
    mod wake_ups;
    mod yields;
}
