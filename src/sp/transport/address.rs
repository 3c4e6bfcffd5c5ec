//! The address of a TCP endpoint: `[source;]host[:port][/path]`.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use tungstenite::http::Uri;

use super::traits::bad_address;
use crate::sp::error::Fault;

/// A version of IP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sp) enum Family {
    V4,
    V6,
}

impl Family {
    pub(super) fn has(self, address: SocketAddr) -> bool {
        address.is_ipv4() == (self == Self::V4)
    }
}

#[derive(Clone, Debug)]
pub(super) struct HostPort {
    /// The local address from which a dialer connects.
    pub(super) source: Option<IpAddr>,
    /// A name, an IP address without brackets, or nothing for all interfaces.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) path: String,
}

impl HostPort {
    pub(super) fn parse(address: &str, default_port: Option<u16>) -> io::Result<Self> {
        let (rest, path) = address.split_at(address.find('/').unwrap_or(address.len()));
        let (source, rest) = rest.split_once(';').map_or((None, rest), |(a, b)| (Some(a), b));
        let source = source.map(|source| source.trim_matches(['[', ']']).parse()).transpose();
        let source = source.map_err(|_| bad_address("the part before `;` is no IP address"))?;
        let (host, port) = match rest.rsplit_once(':').filter(|_| !rest.ends_with(']')) {
            Some((host, port)) => {
                (host, port.parse().map_err(|_| bad_address("the port is no number up to 65535"))?)
            }
            None => (rest, default_port.ok_or_else(|| bad_address("the port is missing"))?),
        };
        let is_name = host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        let host = match host.strip_circumfix('[', ']') {
            Some(inner) if inner.parse::<Ipv6Addr>().is_ok() => inner,
            None if host == "*" => "",
            None if is_name => host,
            _ => return Err(bad_address("the host is no name, IPv4 address or [IPv6 address]")),
        };
        Ok(Self { source, host: host.to_owned(), port, path: path.to_owned() })
    }

    fn host_or_any(&self) -> &str {
        if self.host.is_empty() { "0.0.0.0" } else { &self.host }
    }

    /// Returns the socket address, if no name has to be resolved for it.
    pub(super) fn numeric(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.host_or_any().parse().ok()?, self.port))
    }

    /// Returns at least one address, those of IPv4 first. Blocks while the system resolves a name.
    pub(super) fn resolve(&self, family: Option<Family>) -> Result<Vec<SocketAddr>, Fault> {
        let all = (self.host_or_any(), self.port).to_socket_addrs().into_iter().flatten();
        let mut found: Vec<_> = all.filter(|&it| family.is_none_or(|only| only.has(it))).collect();
        found.sort_by_key(SocketAddr::is_ipv6);
        if found.is_empty() { Err(Fault::Unresolved) } else { Ok(found) }
    }

    /// Returns the address as text, without its source.
    pub(super) fn text(&self) -> String {
        match self.numeric() {
            Some(address) => format!("{address}{}", self.path),
            None => format!("{}:{}{}", self.host, self.port, self.path),
        }
    }

    pub(super) fn uri(&self) -> io::Result<Uri> {
        format!("ws://{}", self.text()).parse().map_err(|_| bad_address("the path is not valid"))
    }
}
