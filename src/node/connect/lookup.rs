//! Addresses as users write them, and the lookup of host names.
//!
//! The system's lookup blocks, and cannot be cancelled. So each one runs on a thread of its own, which nothing joins.
//! The blocking pool of a runtime would not do: the drop of the runtime waits for it.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::node::socket::canonical;
use crate::sync::{Waiting, without_signals};

/// The pauses between two lookups of one name.
pub(super) const LOOKUP_PAUSE_MIN: Duration = Duration::from_millis(100);
pub(super) const LOOKUP_PAUSE_MAX: Duration = Duration::from_secs(5);
/// How many addresses of one name count: one for each node of the largest cluster, in each family.
const ADDRESSES_MAX: usize = 1024;

type Lookup = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// Finds the addresses of a host name with a port.
#[derive(Clone)]
pub(in crate::node) struct Resolver(pub(in crate::node) Arc<Lookup>);

impl Resolver {
    pub(in crate::node) fn system() -> Self {
        // The system reads an address with the name of an interface only without its brackets.
        Self(Arc::new(|text| Ok(text.replace(['[', ']'], "").to_socket_addrs()?.collect())))
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}

// A `Builder` can cross `catch_unwind`, which the trait object would forbid.
impl std::panic::UnwindSafe for Resolver {}
impl std::panic::RefUnwindSafe for Resolver {}

/// A host and a port.
#[derive(Clone)]
pub(in crate::node) struct Host {
    /// As the user has written it.
    pub(in crate::node) text: String,
    /// Its addresses. Empty for a name that needs a lookup.
    pub(in crate::node) fixed: Vec<SocketAddr>,
    /// Which of the addresses of a name count.
    is_usable: fn(&SocketAddr) -> bool,
    resolver: Resolver,
}

impl Host {
    /// Reads an address to listen at.
    pub(in crate::node) fn parse(text: &str, resolver: &Resolver) -> io::Result<Self> {
        let fixed = match text.parse() {
            Ok(address) => vec![address],
            Err(_) => {
                let (host, port) = split(text)?;
                fixed_ips(host)?.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()
            }
        };
        let fixed = fixed.into_iter().map(canonical).collect();
        Ok(Self { text: text.to_owned(), fixed, is_usable: |_| true, resolver: resolver.clone() })
    }

    /// Reads an address to which nodes send.
    pub(in crate::node) fn parse_destination(text: &str, resolver: &Resolver) -> io::Result<Self> {
        let host = Self::parse(text, resolver)?;
        if split(text)?.1 == 0 {
            return Err(invalid("no node can be reached at the port 0"));
        }
        if !host.fixed.iter().all(is_one_machine) {
            return Err(invalid("it is not the address of one machine"));
        }
        Ok(Self { is_usable: is_one_machine, ..host })
    }

    pub(in crate::node) fn is_name(&self) -> bool {
        self.fixed.is_empty()
    }

    /// Begins to find the addresses. The result has at least one.
    pub(in crate::node) fn look_up(&self) -> Waiting<io::Result<Vec<SocketAddr>>> {
        if !self.is_name() {
            return Waiting::new(std::future::ready(Ok(self.fixed.clone())));
        }

        let Self { text, is_usable, resolver, .. } = self.clone();
        let (answer, answered) = oneshot::channel();
        let work = move || drop(answer.send(resolver.0(&text)));
        let builder = std::thread::Builder::new().name("mainspring-lookup".to_owned());
        let spawned = without_signals(|| builder.spawn(work));
        Waiting::new(async move {
            spawned?;
            let found =
                answered.await.map_err(|_| io::Error::other("the resolver has panicked"))??;
            let found = found.into_iter().map(canonical).filter(is_usable);
            let found = Vec::from_iter(found.take(ADDRESSES_MAX));
            if found.is_empty() {
                return Err(io::Error::new(ErrorKind::NotFound, "the host has no address"));
            }
            Ok(found)
        })
    }
}

fn split(text: &str) -> io::Result<(&str, u16)> {
    let parts = text.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    parts.filter(|(host, _)| !host.is_empty()).ok_or_else(|| invalid("it is not a host and a port"))
}

/// Returns the addresses of a host that needs no lookup, and none for any other name.
fn fixed_ips(host: &str) -> io::Result<Vec<IpAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![ip]);
    }
    if host.eq_ignore_ascii_case("localhost") {
        return Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]);
    }

    // The system also reads short numeric forms such as `127.1`, and the name of an interface behind `%`.
    let bare = host.strip_circumfix('[', ']').unwrap_or(host);
    let has_interface = bare.split_once('%').is_some_and(|(ip, _)| ip.parse::<Ipv6Addr>().is_ok());
    let is_numeric =
        host.split('.').count() > 3 && host.chars().all(|c| c.is_ascii_digit() || c == '.');
    let is_name = host.chars().all(|c| c.is_alphanumeric() || "-._".contains(c));
    if has_interface || is_name && !is_numeric {
        return Ok(Vec::new());
    }
    Err(invalid(&format!("{host:?} is neither a host name nor an IP address")))
}

fn is_one_machine(address: &SocketAddr) -> bool {
    let ip = address.ip();
    !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST
}

fn invalid(cause: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, cause)
}
