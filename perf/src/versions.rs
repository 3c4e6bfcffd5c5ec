//! The versions of the peers.

const LOCK: &str = include_str!("../Cargo.lock");

/// The version of a package with which this program was built.
pub(crate) fn of(package: &str) -> Option<&'static str> {
    // Another package of the workspace can need another version of a peer.
    gauge::dependency_version(LOCK, env!("CARGO_PKG_NAME"), package)
}
