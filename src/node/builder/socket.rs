//! The socket of a node: where it listens.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use quinn::AsyncUdpSocket;
use socket2::{Domain, Type};

use crate::node::connect::Host;
use crate::sync::Waiting;

/// How much the system may keep for the node before the node reads or sends it.
const SOCKET_BUFFER: usize = 4 << 20;
/// How long a start waits for names without which there is no socket.
const LOOKUP: Duration = Duration::from_secs(2);

/// A socket that no runtime polls yet.
pub(super) enum Socket {
    System(UdpSocket),
    Simulated(Arc<dyn AsyncUdpSocket>),
}

impl Socket {
    /// Registers the socket with the current runtime.
    pub(super) fn register(self) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        match self {
            #[cfg(target_os = "linux")]
            Self::System(socket) => Ok(Arc::new(crate::node::socket::EpollSocket::new(socket)?)),
            #[cfg(not(target_os = "linux"))]
            Self::System(socket) => quinn::Runtime::wrap_udp_socket(&quinn::TokioRuntime, socket),
            Self::Simulated(socket) => Ok(socket),
        }
    }
}

/// Listens at the first address of a host that this machine has.
pub(super) fn bind(host: &Host) -> io::Result<UdpSocket> {
    let late = || io::Error::new(ErrorKind::TimedOut, "the lookup of the name does not end");
    let mut addresses = host.look_up().wait_timeout(LOOKUP).ok_or_else(late)??;
    // Many systems add 127.0.1.1 to the addresses of their own name.
    addresses.sort_by_key(|address| address.ip().is_loopback());
    bind_first(&addresses)
}

/// Listens at a free port: of the loopback interface, if that reaches all seeds.
pub(super) fn bind_default(seeds: &[Host], has_credentials: bool) -> io::Result<UdpSocket> {
    let mut others: Vec<_> = seeds.iter().map(|seed| seed.fixed.first().copied()).collect();
    if !has_credentials {
        // The node can only start if all names are those of this machine.
        let lookups: Vec<_> = seeds.iter().map(Host::look_up).collect();
        let mut all = Waiting::new(async {
            let mut found = Vec::new();
            for lookup in lookups {
                // Of a name with both families, IPv4 counts: the other nodes of the state folder listen there.
                let addresses = lookup.await.unwrap_or_default();
                found.push(addresses.into_iter().min_by_key(SocketAddr::is_ipv6));
            }
            found
        });
        others = all.wait_timeout(LOOKUP).unwrap_or(others);
    }
    let ips = default_ips(&others);
    bind_first(&Vec::from_iter(ips.into_iter().map(|ip| SocketAddr::new(ip, 0))))
}

/// Returns where to listen, the best first. A seed without an address counts as another machine, of either family.
fn default_ips(seeds: &[Option<SocketAddr>]) -> Vec<IpAddr> {
    let is_local = seeds.iter().all(|seed| seed.is_some_and(|it| it.ip().is_loopback()));
    let needs_ipv6 = seeds.iter().any(|seed| seed.is_none_or(|it| it.is_ipv6()));
    match (is_local, needs_ipv6) {
        (true, true) => vec![Ipv6Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into()],
        (true, false) => vec![Ipv4Addr::LOCALHOST.into()],
        (false, true) => vec![Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()],
        (false, false) => vec![Ipv4Addr::UNSPECIFIED.into()],
    }
}

fn bind_first(addresses: &[SocketAddr]) -> io::Result<UdpSocket> {
    let mut result = Err(ErrorKind::AddrNotAvailable.into());
    for &address in addresses {
        result = bind_to(address);
        // A port that is taken is a mistake to report, and no reason to listen elsewhere.
        if result.as_ref().err().is_none_or(|error| error.kind() == ErrorKind::AddrInUse) {
            break;
        }
    }
    result
}

fn bind_to(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = socket2::Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    if address.is_ipv6() {
        // Systems differ in their default, and some cannot serve both families.
        drop(socket.set_only_v6(false));
    }
    // As much as the system allows. A burst that finds no free space is lost, and slows the connection down.
    drop(socket.set_recv_buffer_size(SOCKET_BUFFER));
    drop(socket.set_send_buffer_size(SOCKET_BUFFER));
    socket.bind(&address.into())?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::default_ips;

    #[test]
    fn a_node_listens_where_it_reaches_the_nodes_to_join() {
        for (join, expected) in [
            ("", "127.0.0.1"),
            ("127.0.0.1:1", "127.0.0.1"),
            ("[::1]:1", "::1"),
            ("127.0.0.1:1 192.0.2.1:1", "0.0.0.0"),
            ("[2001:db8::1]:1", "::"),
            ("127.0.0.1:1 name:1", "::"),
        ] {
            let seeds: Vec<_> = join.split_whitespace().map(|it| it.parse().ok()).collect();
            assert_eq!(default_ips(&seeds)[0].to_string(), expected);
        }
    }
}
