//! One host of a URL, and the addresses that its name has.
//!
//! A lookup runs on a thread of its own, so it takes as long as the name server needs. Only the first one is awaited.
//! Later connects use the last addresses at once, and have them looked up again for the next time.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;
use std::{io, process, thread};

use parking_lot::{Condvar, Mutex};

use super::session::transient;
use crate::journal::stream::server_calls::Attempt;
use crate::sync::without_signals;

pub(super) struct Host {
    /// A name or an IP address, without brackets.
    pub(super) name: String,
    port: u16,
    state: Mutex<State>,
    looked_up: Condvar,
}

#[derive(Default)]
struct State {
    /// The address that has failed last is the last one.
    addresses: Vec<SocketAddr>,
    /// Why the last lookup has failed.
    failure: Option<String>,
    /// The process in which a lookup runs. The child of a fork does not have that thread.
    looking_up: Option<u32>,
}

impl Host {
    pub(super) fn new(name: &str, port: u16) -> Arc<Self> {
        let literal = name.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, port));
        let state = State { addresses: Vec::from_iter(literal), ..State::default() };
        Arc::new(Self { name: name.into(), port, state: state.into(), looked_up: Condvar::new() })
    }

    /// Begins a lookup, unless one runs, or the host needs none.
    pub(super) fn look_up(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if self.name.parse::<IpAddr>().is_ok() || state.looking_up == Some(process::id()) {
            return;
        }
        let host = self.clone();
        let look_up = move || {
            let found = (host.name.as_str(), host.port).to_socket_addrs();
            host.state.lock().update(found.map(Vec::from_iter));
            host.looked_up.notify_all();
        };
        let builder = thread::Builder::new().name("mainspring-lookup".into());
        match without_signals(|| builder.spawn(look_up)) {
            Ok(_) => state.looking_up = Some(process::id()),
            Err(error) => state.update(Err(error)),
        }
    }

    /// Returns the addresses in the order in which to try them. Without any, it waits so long for the lookup.
    pub(super) fn addresses(&self, wait: Duration) -> Attempt<Vec<SocketAddr>> {
        let mut state = self.state.lock();
        let is_awaited = |it: &mut State| it.addresses.is_empty() && it.looking_up.is_some();
        self.looked_up.wait_while_for(&mut state, is_awaited, wait);
        if state.addresses.is_empty() {
            let cause = state.failure.as_deref().unwrap_or("the name server has not answered");
            return Err(transient(format_args!("{}: {cause}", self.name)));
        }
        Ok(state.addresses.clone())
    }

    /// Has the other addresses tried before this one.
    pub(super) fn note_failure(&self, address: SocketAddr) {
        self.state.lock().addresses.sort_by_key(|it| *it == address);
    }
}

impl State {
    /// Takes the result of a lookup. The known addresses keep their order, and stay if the lookup has failed.
    fn update(&mut self, found: io::Result<Vec<SocketAddr>>) {
        self.looking_up = None;
        self.failure = found.as_ref().err().map(ToString::to_string);
        let Some(found) = found.ok().filter(|it| !it.is_empty()) else { return };
        self.addresses.retain(|known| found.contains(known));
        for address in found {
            if !self.addresses.contains(&address) {
                self.addresses.push(address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_outlast_the_name_server_and_one_that_has_failed_stays_last() {
        let [a, b, c] = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let host = Host::new("servers", 0);
        let after = |found| {
            host.state.lock().update(found);
            host.addresses(Duration::ZERO).ok()
        };
        assert_eq!(after(Err(io::Error::other("no answer"))), None);
        assert_eq!(after(Ok(vec![a, b, a])), Some(vec![a, b]));
        host.note_failure(a);
        assert_eq!(after(Err(io::Error::other("no answer"))), Some(vec![b, a]));
        assert_eq!(after(Ok(vec![a, b])), Some(vec![b, a]));
        assert_eq!(after(Ok(vec![c, a])), Some(vec![a, c]));
    }
}
