//! The journal in a stream of NATS JetStream.
//!
//! ```text
//!   writer ──▶ stream ──▶ the writer's folder ──▶ readers
//!                 └─────▶ a mirror's folder ────▶ readers
//! ```
//!
//! **Each change goes to the stream first, and to the folder second.** So each folder is a copy of what the stream has
//! committed, and none is ever rewound. JetStream does all consensus. One conditional append is the writer's fence, its
//! retry, and a standby's claim. The lease decides only when a standby tries.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `message` | the bytes of a message, and which pieces belong together; without I/O |
//! | `lease` | when a standby may claim; without I/O |
//! | `server_calls` | the calls of the servers, behind a trait |
//! | `nats/` | these calls, on async-nats |
//! | `settings` | what users say of a stream |
//! | `link` | one connection at a time: timeouts, the next address, patience |
//! | `chain` | the conditional append |
//! | `claim` | the writer's side: marks, the order of changes, purging |
//! | `following`, `mirror` | the thread of a mirror, and its handle |
//! | `monitor` | what a server's monitoring address tells |
//! | `create`, `status` | what an operator does |

mod chain;
mod claim;
mod create;
mod following;
mod lease;
mod link;
mod message;
mod mirror;
mod monitor;
mod nats;
pub mod server_calls;
mod settings;
mod status;

pub use mirror::Mirror;
pub use monitor::ServerSettings;
pub use server_calls::ServerStatus;
pub use settings::Stream;
pub use status::StreamStatus;
