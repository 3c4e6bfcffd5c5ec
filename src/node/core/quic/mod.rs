//! How a node uses QUIC: the `settings` of its connections, and the `silence` that tells when a way is cut.
//! `congestion` counts the acknowledgements for that.

mod congestion;
mod settings;
mod silence;

pub use settings::quic_settings;
pub(in crate::node) use settings::{Limits, endpoint_config, transport_config};
pub(in crate::node) use silence::{Counts, Silence};
