//! Supervisors: the shell that connects the [rules](super::rules) with devices, a spawner and the time.
//!
//! ```text
//!   Supervisor ──commands──▶ Machine, behind a lock ◀──reports, time── Shell, one task ──spawns, stops──▶ children
//! ```
//!
//! In reading order:
//!
//! - `events`, `context`: the log of a tree, and what a child gets.
//! - `readers`: the children that read a `Kept`, for which an orderly stop waits.
//! - `child`, `error`: what a supervisor is to run, and what it refuses.
//! - `shell`: the task of a supervisor.
//! - `wind_down`: from the end of that task to the supervisor's report.
//! - `view`, `handle`, `builder`: seeing, commanding and starting it.

mod builder;
mod child;
mod context;
mod error;
mod events;
mod handle;
mod readers;
mod shell;
mod view;
mod wind_down;

pub use builder::Builder;
pub use child::{Child, Outcome};
pub use context::Context;
pub use error::Error;
pub use events::{Event, Events};
pub use handle::Supervisor;
pub(super) use readers::{Mailbox, Messages};
pub use view::Tree;
