//! The versions of the peers.

/// The version of a package with which this program was built.
pub(crate) fn of(package: &str) -> Option<&'static str> {
    gauge::locked_version(include_str!("../Cargo.lock"), package)
}
