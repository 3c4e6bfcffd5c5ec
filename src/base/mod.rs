//! What several layers need. Nothing here has I/O, threads or a clock, or imports from the rest of the crate.
//!
//! | file | content |
//! |---|---|
//! | `backoff` | growing pauses between attempts |
//! | `deadlines` | which key is due when |
//! | `http` | requests, refusals and the upgrade to a WebSocket |
//! | `log` | events for the crate `tracing` |
//! | `metrics` | families and samples for Prometheus |
//! | `origin` | the origins of web pages |
//! | `serde_arc` | an `Arc` as serde's value |
//! | `tls` | certificates in PEM form, and the algorithms of TLS |
//! | `varint` | numbers on the wire, seven bits a byte |

mod backoff;
mod deadlines;
#[cfg(any(feature = "websocket", all(feature = "sp", unix)))]
pub(crate) mod http;
mod log;
#[cfg(feature = "openmetrics")]
#[clippy::msrv = "1.100"]
pub(crate) mod metrics;
#[cfg(any(feature = "websocket", all(feature = "sp", unix)))]
#[clippy::msrv = "1.100"]
pub(crate) mod origin;
#[cfg(feature = "serde")]
pub(crate) mod serde_arc;
#[cfg(any(
    all(feature = "jetstream", unix),
    feature = "net",
    feature = "websocket",
    all(feature = "sp", unix)
))]
pub(crate) mod tls;
pub(crate) mod varint;

pub(crate) use backoff::RetryPauses;
pub(crate) use deadlines::Deadlines;
#[allow(unused_imports, reason = "which layers there are depends on the features")]
pub(crate) use log::log;
