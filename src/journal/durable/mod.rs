//! A state machine that survives crashes.
//!
//! <!-- For maintainers. Rustdoc shows the user's page instead.
//!
//! ```text
//!   callers ──▶ journal's writer: look up the key, write, sync, apply, answer
//!                      │ a number and its digest; at a reload, the bytes of the state
//!                      ▼
//!               keeper: load the last snapshot, replay, compare, save, prune
//! ```
//!
//! The writer, the keeper, a standby and a follower all run one function, `step`. In reading order:
//!
//! | file | content |
//! |---|---|
//! | `error`, `stats`, `settings` | what users are told, and what they choose |
//! | `schedule` | when a snapshot begins, and when it slows or stops the calls |
//! | `pending`, `call`, `call_codec` | the way of an answer; a call, and how it is recorded |
//! | `keys`, `event_log`, `tracker` | what is kept beside the machine |
//! | `snapshot`, `history`, `pruning` | the bytes of a snapshot; a snapshot with the records behind it; what stays |
//! | `machine`, `deep`, `state` | the user's trait; dropping a deep state; a state through its encoding |
//! | `step` | applying one record |
//! | `recovery` | from a history to the state, through earlier versions |
//! | `replay`, `test_machine` | the machine in another process, and in a test |
//! | `watched`, `state_lock`, `turnstile`, `board`, `hub` | what the handles and the two threads share |
//! | `live` | the writer's part |
//! | `saving`, `inputs`, `standby`, `keeper` | the keeper's part |
//! | `events`, `handle`, `builder` | a running machine, and its start |
//! -->
//!
#![cfg_attr(doc, doc = links!(
    Builder::accept_difference, Builder::history, Builder::inputs, Builder::skip, Builder::unsavable_for, CallError,
    Context::emit, Durable::call, Durable::call_once, Durable::close, Durable::ended, Durable::events_after,
    Durable::read, Durable::read_stale, Durable::stats, Durable::submit, Durable::wait_for_role, Inputs::add_once,
    Previous, Replay, Replay::open_at, StateMachine, StateMachine::ALWAYS_RELOADS, StateMachine::on_gap,
    StateMachine::on_load, StateMachine::on_timer, TestMachine,
))]
#![cfg_attr(doc, doc = include_str!("../../../docs/durable.md"))]

mod board;
mod builder;
mod call;
mod call_codec;
mod deep;
mod error;
mod event_log;
mod events;
mod handle;
mod history;
mod hub;
mod inputs;
mod keeper;
mod keys;
mod live;
mod machine;
mod pending;
mod pruning;
mod recovery;
mod replay;
mod saving;
mod schedule;
mod settings;
mod snapshot;
#[cfg(feature = "jetstream")]
mod standby;
mod state;
mod state_lock;
mod stats;
mod step;
mod test_machine;
mod tracker;
mod turnstile;
mod watched;

pub use builder::Builder;
pub use error::{CallError, Error, Refusal};
pub use events::Events;
pub use handle::Durable;
pub use inputs::Inputs;
pub use machine::{Context, Previous, StateMachine};
pub use pending::Pending;
pub use replay::{Replay, Step};
pub use snapshot::snapshot_to_json;
pub use stats::Stats;
pub use test_machine::TestMachine;
