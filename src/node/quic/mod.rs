//! How a node uses QUIC: the `settings` of its connections, and the `silence` that tells when a way is cut.
//! `congestion` counts the acknowledgements for that. `transport` is the endpoint, and chooses the settings for each
//! connection.

mod congestion;
mod settings;
mod silence;
mod transport;

pub(super) use congestion::Acknowledged;
pub use settings::quic_settings;
pub(super) use settings::{Limits, endpoint_config};
pub(super) use silence::{Counts, Silence};
pub(super) use transport::{FirstDial, Transport};
