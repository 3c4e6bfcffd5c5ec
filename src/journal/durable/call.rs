//! An input as the journal records it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::pending::Caller;
use crate::codec::message::Message;

#[derive(Clone, Serialize, Deserialize)]
#[serde(bound = "I: Message")]
pub(super) struct Call<I, O> {
    /// The digest of the outputs and events since the digest before. Only the first record of a block has one.
    pub(super) digest: Option<u64>,
    pub(super) key: Option<Key>,
    #[serde(with = "catching")]
    pub(super) input: I,
    #[serde(skip)]
    pub(super) caller: Caller<O>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) text: Arc<str>,
    /// The seconds for which writers had run when the key came. So a key does not age while the service is down.
    pub(super) uptime: u32,
}

impl<I, O> Call<I, O> {
    /// The writer adds the digest, and the uptime of the key.
    pub(super) fn new(key: Option<&str>, input: I, caller: Caller<O>) -> Self {
        Self {
            digest: None,
            key: key.map(|text| Key { text: text.into(), uptime: 0 }),
            input,
            caller,
        }
    }
}

/// Turns a panic of the input's type into an error, so that one input cannot end the journal.
mod catching {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

    use crate::codec::error::{Error, catching};

    pub(super) fn serialize<T: Serialize, S: Serializer>(
        input: &T,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        catching::<_, Error>(|| Ok(input.serialize(to))).map_err(ser::Error::custom)?
    }

    pub(super) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        catching::<_, Error>(|| Ok(T::deserialize(from))).map_err(de::Error::custom)?
    }
}
