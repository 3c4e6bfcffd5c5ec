//! A port that a test names before a server has it, or between two servers.

use std::net::TcpListener;

/// The port is below those that the system hands out, so no other socket gets it by chance.
pub(crate) fn free_port() -> u16 {
    let mut ports = std::iter::repeat_with(|| fastrand::u16(10_000..30_000));
    ports.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).unwrap()
}
