//! The numbers under which [`Refusal`] and [`Ended`] travel. The order of these public types is no protocol.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::node::reason::{Ended, Refusal};

/// Serializes a [`Refusal`] in a frame. The position of a variant here is its number, so a new one comes last.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Refusal")]
pub(super) enum RefusalCode {
    OtherSecret,
    Certificate(String),
    OtherProtocol,
    OtherCluster { expected: String, found: String },
    NameTaken { name: String, address: SocketAddr },
    OtherSchema { topic: String, expected: String, found: String },
    TooManySubscriptions { max: usize },
    Undecodable { topic: String, error: String },
    Objects(String),
    OtherCodec { topic: String, expected: String, found: String },
    // No node sends this one: an outdated dialler gets `OtherProtocol`.
    Outdated,
    Service { topic: String },
}

impl Ended {
    /// Returns the number of the reason, from 1. A cut has none of its own, since each node detects it itself.
    pub(in crate::node) fn code(self) -> u8 {
        match self {
            Self::Dropped => 1,
            Self::Removed => 2,
            Self::Left => 3,
            Self::Down | Self::Cut => 4,
            Self::Undecodable => 5,
        }
    }

    /// Returns the reason with this number. A reason of a later version counts as `Down`.
    pub(in crate::node) fn from_code(code: u8) -> Self {
        let known = [Self::Dropped, Self::Removed, Self::Left, Self::Undecodable];
        known.into_iter().find(|reason| reason.code() == code).unwrap_or(Self::Down)
    }
}
