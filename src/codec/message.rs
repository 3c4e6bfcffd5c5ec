//! What a topic can carry, and what the codecs for serde take.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// What a [topic](crate::node) can carry: any type that serde can serialize, and that a group can broadcast.
///
/// `Bytes` are sent as they are. For any other type the two nodes choose a format that keeps the value: see
/// [codecs](crate::codecs). The codecs `Postcard` and `Json` take these types, also for a [journal](crate::journal).
pub trait Message: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Clone + Send + Sync + 'static> Message for T {}
