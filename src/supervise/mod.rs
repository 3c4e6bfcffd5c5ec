//! Supervision: tasks and threads that learn of each other's end, and are restarted.
//!
//! ```text
//!   the work ends ──▶ its destructors run ──▶ its senders are fenced ──▶ Report ──▶ receivers, devices, supervisor
//! ```
//!
//! The source, in reading order: `panic` and `report` (why a device has ended), `wait` and `spawner` (threads, tasks
//! and time), `device` (links), `rules` (a supervisor as a state machine), `tree` (the shell around it), and
//! `handler` and `kept` (receivers that outlive their reader).
//!
#![cfg_attr(doc, doc = include_str!("../../docs/rustdoc/supervise.md"))]

mod device;
mod handler;
mod kept;
mod panic;
mod report;
mod rules;
mod spawner;
mod tree;
mod wait;

#[cfg(feature = "net")]
pub(crate) use device::StandIn;
pub use device::{Crash, Device, Line, LinkMode, Message, Monitor, OwnError, Watched};
pub use kept::{DeadLetter, Kept, KeptStats, LendError, Loan};
pub use panic::{Panic, chain_panic_hook};
pub use report::{ChildFailure, DeviceID, Reason, Report};
pub use rules::{AutoShutdown, Backoff, Change, Restart, State, Strategy};
#[cfg(feature = "smol")]
pub use spawner::Smol;
pub use spawner::{Spawner, Task, Threads};
pub use tree::{Builder, Child, Context, Error, Event, Events, Outcome, Supervisor, Tree};
pub use wait::Completion;
