//! The engine's tests, as one program, since building one for each file takes longer than running them. `cargo test
//! --test engine FILE::` runs the tests of one file.

#![cfg(not(loom))]

mod backpressure;
mod barriers;
mod behind;
mod busy;
mod closing;
mod counters;
mod doorbell;
mod drops;
mod errors;
#[cfg(feature = "tracing")]
mod events;
mod fairness;
mod follower;
mod follower_groups;
mod frames;
mod groups;
mod inbox;
mod isolation;
mod lag;
mod lock_free;
mod look;
mod loops;
mod lost_by_a_stage;
mod many_waiters;
mod marks;
mod memory;
mod merge;
mod mixed;
mod model;
mod no_receiver;
mod notices;
mod offers;
#[cfg(feature = "openmetrics")]
mod open_metrics;
mod parking;
mod polling;
mod progress;
mod promises;
mod recalls;
mod receiver_close;
mod regressions;
mod replies;
mod reported_numbers;
mod reservations;
#[cfg(target_os = "linux")]
mod sandbox;
#[cfg(feature = "serde")]
mod serde;
mod shared_sender;
mod shares;
mod shutdown;
mod silent_inputs;
mod skipping;
mod slots;
mod soak;
mod spinning;
mod stages;
mod stamped;
mod stats;
mod support;
mod tasks;
mod thread_drive;
mod together;
mod try_forms;
mod unwinding;
mod waiting;
mod wake_ups;
mod watcher;
mod work_queue;
