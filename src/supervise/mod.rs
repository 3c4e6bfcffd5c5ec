//! Supervision: tasks and threads that learn of each other's end, and are restarted.
//!
//! <!-- For maintainers. Rustdoc shows the user's page instead.
//!
//! ```text
//!   the work ends ──▶ its destructors run ──▶ its senders are fenced ──▶ Report ──▶ receivers, devices, supervisor
//! ```
//!
//! The source, in reading order: `panic` and `report` (why a device has ended), `wait` and `spawner` (threads, tasks
//! and time), `device` (links), `rules` (a supervisor as a state machine), `tree` (the shell around it), and
//! `handler` and `kept` (receivers that outlive their reader).
//! -->
//!
#![cfg_attr(doc, doc = links!(
    Backoff, Builder::intensity, Builder::start, Child::ready_within, Child::stop_within, Child::supervisor,
    Child::task_once, Child::thread_once, Context::ready, Device, Kept, Kept::dead_letters,
    Kept::lend, Kept::lend_async, Kept::redeliver, Kept::serve, Kept::serve_async, Line, Line::owns, Line::stopping,
    Line::until_stopping, Loan::done, Reason::Error, Reason::NodeLost, Reason::Overdue, Report, Report::failures,
    Report::first_cause, Report::seq, Restart, Spawner, Strategy, Supervisor, Supervisor::add, Supervisor::events,
    Supervisor::pool, Supervisor::stop, Supervisor::tree, chain_panic_hook, mainspring::Receiver::monitor,
))]
#![cfg_attr(all(doc, any(not(doctest), feature = "net")), doc = include_str!("../../docs/supervise.md"))]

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
