//! What the futures of all layers share.
//!
//! In reading order:
//! - `with_tokio.rs`, `without_tokio.rs`: tokio's budget; the same names, of which a build has one set
//! - [`budget`]: makes a busy task yield to its executor
//! - [`block`]: waits for a future on a thread, in real time in every build
//! - `waiting`: the public result of a node or an exchange, for a thread or a task
//! - [`wake_ups`]: wakers that are collected under a lock, and woken after it

mod block;
mod budget;
#[cfg(feature = "tokio")]
#[path = "with_tokio.rs"]
mod tokio_budget;
#[cfg(not(feature = "tokio"))]
#[path = "without_tokio.rs"]
mod tokio_budget;
#[cfg(any(feature = "net", feature = "websocket"))]
mod waiting;
mod wake_ups;

pub(crate) use block::{Awaitable, block_on, block_on_timeout};
pub(crate) use budget::{Budget, ThreadBudget, cooperative};
pub(crate) use tokio_budget::{is_tokio_task, unconstrained};
#[cfg(any(feature = "net", feature = "websocket"))]
pub use waiting::Waiting;
pub(crate) use wake_ups::WakeUps;
