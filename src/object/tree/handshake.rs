//! The first message in each direction: the word `mainspring`, a version in one byte, and a value in postcard.
//!
//! A client names the highest version that it has, and a listener answers with the highest one that both have. Bytes
//! behind the value are for later versions.

use std::fmt;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::reason::CloseReason;
use crate::object::link::wire::Position;

const MAGIC: &[u8] = b"mainspring";
pub(super) const VERSION: u8 = 1;
/// The most bytes of a client's name.
pub(super) const NAME_MAX: usize = 255;

/// The first message of a client.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Hello {
    /// What the listener calls the client. It may be empty.
    pub name: String,
    /// The token, if the client has one.
    pub token: Option<String>,
    /// A random number that only the client and its listener know. It is the same in each connection of the client.
    pub instance: u64,
    /// The client wants one snapshot in place of a link.
    pub wants_snapshot: bool,
}

/// The listener's answer.
#[derive(Serialize, Deserialize)]
pub(super) struct Welcome {
    /// Each side closes a connection that is silent, or not read, for this time.
    pub(super) idle_timeout: Duration,
    pub(super) position: Position,
}

impl Hello {
    /// Returns the message.
    pub fn write(&self) -> Vec<u8> {
        write(self)
    }

    /// Reads the message.
    pub fn read(message: &[u8]) -> Result<Self, CloseReason> {
        let hello: Self = read(message, |version| version >= VERSION)?;
        if hello.name.len() > NAME_MAX { Err(CloseReason::TooLarge) } else { Ok(hello) }
    }
}

impl fmt::Debug for Hello {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hello").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Welcome {
    /// The range of `idle_timeout`.
    pub(super) const IDLE_MIN: Duration = Duration::from_millis(100);
    pub(super) const IDLE_MAX: Duration = Duration::from_secs(3600);

    pub(super) fn read(message: &[u8]) -> Result<Self, CloseReason> {
        let welcome: Self = read(message, |version| version == VERSION)?;
        let is_valid = (Self::IDLE_MIN..=Self::IDLE_MAX).contains(&welcome.idle_timeout);
        is_valid.then_some(welcome).ok_or(CloseReason::Malformed)
    }
}

pub(super) fn write(value: &impl Serialize) -> Vec<u8> {
    let start = [MAGIC, &[VERSION]].concat();
    postcard::serialize_with_flavor(value, start).expect("a first message can be serialized")
}

pub(super) fn read<T: DeserializeOwned>(
    message: &[u8],
    is_known: impl FnOnce(u8) -> bool,
) -> Result<T, CloseReason> {
    let Some([version, value @ ..]) = message.strip_prefix(MAGIC) else {
        return Err(CloseReason::Malformed);
    };
    if !is_known(*version) {
        return Err(CloseReason::Version);
    }
    postcard::from_bytes(value).map_err(|_| CloseReason::Malformed)
}
