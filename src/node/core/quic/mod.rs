//! How a node uses QUIC: the `settings` of its connections, and the `silence` that tells when a way is cut.
//! `congestion` counts the acknowledgements for that, and `configs` chooses the settings for each connection.

mod configs;
mod congestion;
mod settings;
mod silence;

pub(in crate::node) use configs::{Config, Configs};
pub(in crate::node) use congestion::Acknowledged;
pub use settings::quic_settings;
pub(in crate::node) use settings::{Limits, endpoint_config};
pub(in crate::node) use silence::{Counts, Silence};
