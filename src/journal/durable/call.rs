//! An input on its way to the machine.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::pending::Caller;
use crate::journal::entry::Record;

#[derive(Clone)]
pub(super) struct Call<I, O> {
    /// The digest of the outputs and events since the digest before. Only the first record of a block has one.
    pub(super) digest: Option<u64>,
    /// How often the writer's state has passed through its encoding since the record before.
    pub(super) reloads: u32,
    pub(super) key: Option<Key>,
    /// The input. A tick or a gap is in a call only if it follows a reload.
    pub(super) record: Record<I>,
    pub(super) caller: Caller<O>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Key {
    #[serde(with = "crate::base::serde_arc")]
    pub(super) text: Arc<str>,
    /// The seconds for which writers had run when the key came. So a key does not age while the service is down.
    pub(super) uptime: u32,
}

impl<I, O> Call<I, O> {
    /// The writer adds the digest, the reloads, and the uptime of the key.
    pub(super) fn new(key: Option<&str>, input: I, caller: Caller<O>) -> Self {
        let key = key.map(|text| Key { text: text.into(), uptime: 0 });
        Self { key, caller, ..Self::of(Record::Message(input)) }
    }

    pub(super) fn of(record: Record<I>) -> Self {
        Self { digest: None, reloads: 0, key: None, record, caller: Caller::default() }
    }

    pub(super) fn input(&self) -> Option<&I> {
        if let Record::Message(input) = &self.record { Some(input) } else { None }
    }
}
