//! The socket of a node: where it listens, and where other nodes reach it.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::Arc;

use quinn::{AsyncUdpSocket, Runtime, TokioRuntime};
use socket2::SockRef;

/// How much the system may keep for the node before the node reads or sends it.
const SOCKET_BUFFER: usize = 4 << 20;

/// Checks that an address is a host and a port. The host may be unknown for now.
pub(in crate::node) fn check_address(address: &str) -> io::Result<()> {
    let is_valid = match address.rsplit_once(':') {
        Some((host, port)) => !host.is_empty() && port.parse::<u16>().is_ok(),
        None => false,
    };
    let invalid = || io::Error::new(io::ErrorKind::InvalidInput, "it is not a host and a port");
    if is_valid { Ok(()) } else { Err(invalid()) }
}

pub(in crate::node) fn resolve(address: &str) -> io::Result<SocketAddr> {
    let none = || io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    address.to_socket_addrs()?.next().ok_or_else(none)
}

/// A socket that no runtime polls yet.
pub(in crate::node) enum Socket {
    System(UdpSocket),
    Simulated(Arc<dyn AsyncUdpSocket>),
}

impl Socket {
    /// Registers the socket with the current runtime.
    pub(in crate::node) fn register(self) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        match self {
            Self::System(socket) => TokioRuntime.wrap_udp_socket(socket),
            Self::Simulated(socket) => Ok(socket),
        }
    }
}

pub(in crate::node) fn bind(address: &str) -> io::Result<(Socket, SocketAddr)> {
    let socket = UdpSocket::bind(resolve(address)?)?;
    // As much as the system allows. A burst that finds no room is lost, and slows the connection down.
    let options = SockRef::from(&socket);
    drop(options.set_recv_buffer_size(SOCKET_BUFFER));
    drop(options.set_send_buffer_size(SOCKET_BUFFER));
    let address = socket.local_addr()?;
    Ok((Socket::System(socket), address))
}

/// The address at which other nodes reach a socket.
pub(in crate::node) fn reachable_address(listens_at: SocketAddr, join: &[String]) -> SocketAddr {
    if !listens_at.ip().is_unspecified() {
        return listens_at;
    }
    // Connecting a datagram socket sends nothing. It only asks the system which way it would send. The last address is
    // set aside for documentation.
    let route_to = |other: SocketAddr| {
        let socket = UdpSocket::bind((listens_at.ip(), 0)).ok()?;
        socket.connect(other).ok()?;
        socket.local_addr().ok().filter(|found| !found.ip().is_unspecified())
    };
    let others = join.iter().filter_map(|address| resolve(address).ok());
    let anywhere = SocketAddr::from(([192, 0, 2, 1], 9));
    let found = others.chain([anywhere]).find_map(route_to);
    let ip = found.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |found| found.ip());
    SocketAddr::new(ip, listens_at.port())
}

/// Where a node listens unless it is told: on the loopback interface, if that reaches all nodes to join.
pub(in crate::node) fn default_address(join: &[String]) -> &'static str {
    // A host that is unknown for now counts as another machine.
    let ip =
        |address: &String| resolve(address).map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |it| it.ip());
    let others: Vec<_> = join.iter().map(ip).collect();
    // `localhost` has an address of each kind, and the node dials both.
    let names_ipv6 = join.iter().any(|address| address.starts_with('['));
    match others.iter().all(IpAddr::is_loopback) {
        true if names_ipv6 => "[::1]:0",
        true => "127.0.0.1:0",
        false if others.iter().any(IpAddr::is_ipv6) => "[::]:0",
        false => "0.0.0.0:0",
    }
}

#[cfg(test)]
mod tests {
    use super::default_address;

    #[test]
    fn a_node_listens_where_it_reaches_the_nodes_to_join() {
        for (join, expected) in [
            ("", "127.0.0.1:0"),
            ("127.0.0.1:1", "127.0.0.1:0"),
            ("[::1]:1", "[::1]:0"),
            ("127.0.0.1:1 192.0.2.1:1", "0.0.0.0:0"),
            ("[2001:db8::1]:1", "[::]:0"),
        ] {
            let join: Vec<_> = join.split_whitespace().map(str::to_owned).collect();
            assert_eq!(default_address(&join), expected);
        }
    }
}
