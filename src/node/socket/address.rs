//! `OwnAddress`: where the other nodes reach this one.
//!
//! At its start, a node that listens on all interfaces can only guess. So it chooses an address for each connection,
//! and states that in the handshake. It takes the first of these that the other node can use:
//!
//! 1. an address that the user advertises,
//! 2. the address at which the socket listens,
//! 3. the address from which this machine sends to the other node.
//!
//! The membership spreads one address to all. That one changes only if it was a guess, or is no longer this node's.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use parking_lot::Mutex;
use tokio::sync::watch;

/// Addresses that are set aside for documentation. The routes to them are the default routes.
const ANYWHERE: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), 9),
];

pub(in crate::node) struct OwnAddress {
    state: Mutex<State>,
    /// False while the first lookup of an advertised name is awaited.
    is_ready: watch::Sender<bool>,
}

struct State {
    /// What the membership spreads.
    spread: SocketAddr,
    /// No node on another machine has been connected yet.
    is_guess: bool,
    advertised: Vec<SocketAddr>,
}

impl OwnAddress {
    /// `others` are addresses of other nodes, as far as they are known without a lookup.
    pub(in crate::node) fn new(listens_at: SocketAddr, others: &[SocketAddr]) -> Self {
        let mut spread = listens_at;
        if listens_at.ip().is_unspecified() {
            let others = others.iter().chain(&ANYWHERE);
            let routes = others.filter(|other| obstacle(listens_at, **other).is_none());
            let found = routes.filter_map(|other| route_to(*other)).find(|ip| !ip.is_loopback());
            spread.set_ip(found.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)));
        }
        let state = State { spread, is_guess: true, advertised: Vec::new() };
        Self { state: Mutex::new(state), is_ready: watch::Sender::new(true) }
    }

    /// Returns the address that the membership spreads.
    pub(in crate::node) fn get(&self) -> SocketAddr {
        self.state.lock().spread
    }

    /// Sets what the user advertises: one address, or those of a name.
    pub(crate) fn advertise(&self, mut addresses: Vec<SocketAddr>, listens_at: SocketAddr) {
        addresses.sort_by_key(|it| (it.ip().is_loopback(), it.is_ipv4() != listens_at.is_ipv4()));
        let mut state = self.state.lock();
        if let Some(&best) = addresses.first()
            && !addresses.contains(&state.spread)
            && (state.is_guess || !best.ip().is_loopback())
        {
            state.spread = best;
        }
        state.advertised = addresses;
    }

    pub(in crate::node) fn set_ready(&self, is_ready: bool) {
        self.is_ready.send_replace(is_ready);
    }

    /// Waits until the node may state its address.
    pub(in crate::node) async fn ready(&self) {
        drop(self.is_ready.subscribe().wait_for(|is_ready| *is_ready).await);
    }

    /// Returns the address to state to the node at `other`. [`get`](Self::get) may change to it.
    pub(in crate::node) fn choose(&self, other: SocketAddr, listens_at: SocketAddr) -> SocketAddr {
        let mut state = self.state.lock();
        let spread = state.spread;
        let is_remote = !other.ip().is_loopback();
        let is_usable = |own: &SocketAddr| !(is_remote && own.ip().is_loopback());
        let is_other_family = |own: &SocketAddr| own.is_ipv4() != other.is_ipv4();

        let advertised = state.advertised.iter().copied().filter(is_usable);
        let (chosen, is_outdated) = match advertised.min_by_key(is_other_family) {
            Some(chosen) => (chosen, false),
            None if !listens_at.ip().is_unspecified() => (listens_at, true),
            None if !is_remote && !is_other_family(&spread) => (spread, false),
            None => {
                let chosen = route_to(other).map(|ip| SocketAddr::new(ip, listens_at.port()));
                (chosen.unwrap_or(spread), is_remote && !is_on_this_machine(spread))
            }
        };

        if is_outdated || is_remote && state.is_guess {
            state.spread = chosen;
        }
        state.is_guess &= !is_remote;
        chosen
    }

    /// Whether a dial of this address would reach this node itself.
    pub(in crate::node) fn is_own(&self, address: SocketAddr, listens_at: SocketAddr) -> bool {
        let is_among_all = listens_at.ip().is_unspecified()
            && address.port() == listens_at.port()
            && obstacle(listens_at, address).is_none();
        address == listens_at || is_among_all && is_on_this_machine(address)
    }
}

/// Says why a socket cannot send to an address.
pub(in crate::node) fn obstacle(listens_at: SocketAddr, other: SocketAddr) -> Option<String> {
    let cause = if listens_at.ip().is_loopback() && !is_on_this_machine(other) {
        "which other machines cannot reach"
    } else if listens_at.is_ipv4() && other.is_ipv6() {
        "which cannot reach an address of IPv6"
    } else if listens_at.is_ipv6() && other.is_ipv4() && !listens_at.ip().is_unspecified() {
        "which cannot reach an address of IPv4"
    } else {
        return None;
    };
    Some(format!("this node listens at {listens_at}, {cause}"))
}

/// Returns an address of IPv4 as such, also if a socket of IPv6 has mapped it.
pub(in crate::node) fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

fn is_on_this_machine(address: SocketAddr) -> bool {
    address.ip().is_loopback() || route_to(address) == Some(address.ip())
}

/// Returns the address from which this machine would send to another one.
fn route_to(other: SocketAddr) -> Option<IpAddr> {
    let any = if other.is_ipv4() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED)
    } else {
        IpAddr::V6(Ipv6Addr::UNSPECIFIED)
    };
    // Connecting a datagram socket sends nothing. It only asks the system which way it would send.
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(other).ok()?;
    Some(socket.local_addr().ok()?.ip()).filter(|ip| !ip.is_unspecified())
}
