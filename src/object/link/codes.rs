//! The numbers under which public enums travel. The order of the public types is no part of the protocol.
//!
//! Each enum here serializes its public twin, in frames and in snapshots. The position of a variant is its number, so a
//! new one comes last.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::wire::HomeOffer;
use crate::object::error::Denial;
use crate::object::state::StaleReason;

#[derive(Serialize, Deserialize)]
#[serde(remote = "HomeOffer", rename = "HomeOffer")]
enum OfferCode {
    Never,
    IfAlone,
    Always,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "StaleReason", rename = "StaleReason", rename_all = "snake_case")]
enum StaleCode {
    ExposerLost,
    HomeLost,
    NoQuorum,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Denial", rename = "Denial")]
enum DenialCode {
    Forbidden,
    TooManyContracts,
    Quorum,
    /// A frame has [`OUT_OF_MEMORY`](super::wire::OUT_OF_MEMORY) instead.
    OutOfMemory,
}

macro_rules! serialize_as {
    ($($public:ty => $code:ident),*) => {$(
        impl Serialize for $public {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                $code::serialize(self, serializer)
            }
        }

        impl<'de> Deserialize<'de> for $public {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                $code::deserialize(deserializer)
            }
        }
    )*};
}

serialize_as!(HomeOffer => OfferCode, StaleReason => StaleCode, Denial => DenialCode);
