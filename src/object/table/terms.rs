//! What a contract says: its target and its terms.

use serde::{Deserialize, Serialize};

use crate::object::descriptor::{ObjectDescriptor, TagDescriptor};

/// What a contract is for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::object) enum Target<O = ObjectDescriptor> {
    Object(O),
    Tag(TagDescriptor),
}

/// What a contract does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::object) enum Terms {
    Observe,
    Expose {
        capacity: u32,
        limit: u32,
    },
    /// It keeps an object and its state for a home.
    #[serde(skip)]
    Hold,
}

impl Terms {
    pub(in crate::object) fn exposes(self) -> bool {
        matches!(self, Self::Expose { .. })
    }
}
