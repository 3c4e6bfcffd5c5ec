//! What the futures of all layers share.
//!
//! In reading order:
//! - [`budget`]: makes a busy task yield to its executor
//! - [`block`]: waits for a future on a thread, in real time in every build
//! - `waiting`: the public result of a node or an exchange, for a thread or a task

mod block;
mod budget;
#[cfg(any(feature = "net", feature = "websocket"))]
mod waiting;

pub(crate) use block::{Awaitable, block_on, block_on_timeout};
pub(crate) use budget::{Budget, ThreadBudget};
#[cfg(any(feature = "net", feature = "websocket"))]
pub use waiting::Waiting;
