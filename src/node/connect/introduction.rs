//! `Introduction`: the extension of the first two frames on a connection.

use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::node::identity::NodeId;
use crate::node::wire::Abilities;

/// What a node says of itself beyond the first release. An earlier version ends it before the last fields.
#[derive(Default, Serialize)]
pub(super) struct Introduction {
    pub(super) abilities: Abilities,
    /// The name, if the id has only its short form.
    long_name: Option<String>,
}

impl Introduction {
    pub(super) fn of(id: &NodeId) -> Self {
        Self { abilities: Abilities::OWN, long_name: id.long_name().map(str::to_owned) }
    }

    /// Adds the full name to the id of the same frame.
    pub(super) fn complete(&self, id: NodeId) -> NodeId {
        match &self.long_name {
            Some(name) => id.with_name(name),
            None => id,
        }
    }
}

impl<'de> Deserialize<'de> for Introduction {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(2, Fields)
    }
}

struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = Introduction;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the abilities of a node")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Introduction, A::Error> {
        let abilities = fields.next_element()?.ok_or_else(|| Error::missing_field("abilities"))?;
        let long_name = fields.next_element().ok().flatten().flatten();
        Ok(Introduction { abilities, long_name })
    }
}
