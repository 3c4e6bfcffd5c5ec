//! `Clients`: the connected clients of a listener, and the counts of its connections.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::watch;

use super::access::Access;
use crate::base::metrics::{Families, counter, gauge};
use crate::object::table::Budget;
use crate::object::time::{self, Instant};
use crate::object::tree::handshake::Hello;
use crate::object::tree::reason::CloseReason;
use crate::object::tree::websocket::socket::End;
use crate::object::tree::websocket::token::{Digest, Pass, digest_of};

/// A connected client. [`WebsocketListener::clients`](super::WebsocketListener::clients) returns it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ClientSnapshot {
    /// The name that the client has given itself, or else its address.
    pub name: String,
    /// The address of the client, or of its proxy.
    pub address: SocketAddr,
    /// The name of its token.
    pub token_name: Option<String>,
    /// How many contracts it has, with those of its own clients.
    pub contracts: usize,
    /// How long it has been connected.
    pub age: Duration,
}

pub(super) struct Clients {
    max: usize,
    pub(super) budget: Arc<Budget>,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    access: Access,
    /// By the order of admission.
    connected: BTreeMap<u64, Arc<Client>>,
    admitted: u64,
    /// By code.
    closed: BTreeMap<u16, u64>,
    refused_requests: u64,
}

pub(super) struct Client {
    pub(super) name: String,
    pub(super) pass: Pass,
    address: SocketAddr,
    token: Option<Digest>,
    /// None for a client that wants a snapshot.
    instance: Option<u64>,
    since: Instant,
    contracts: AtomicUsize,
    eviction: watch::Sender<Option<CloseReason>>,
}

/// The place of a client, until this is dropped.
pub(super) struct Admission<'a> {
    pub(super) client: Arc<Client>,
    clients: &'a Clients,
    key: u64,
}

/// The code that RFC 6455 has for a connection that ends without a close frame.
const BROKEN: u16 = 1006;

impl Clients {
    pub(super) fn new(access: Access, max: usize, budget: Arc<Budget>) -> Self {
        Self { max, budget, inner: Mutex::new(Inner { access, ..Inner::default() }) }
    }

    pub(super) fn pass_for(&self, token: Option<&str>) -> Result<Pass, CloseReason> {
        self.inner.lock().access.admit(token.map(digest_of).as_ref())
    }

    pub(super) fn is_access_unset(&self) -> bool {
        self.inner.lock().access.is_unset()
    }

    pub(super) fn has_tokens(&self) -> bool {
        self.inner.lock().access.tokens.is_some()
    }

    pub(super) fn admit(
        &self,
        hello: &Hello,
        address: SocketAddr,
    ) -> Result<Admission<'_>, CloseReason> {
        let token = hello.token.as_deref().map(digest_of);
        let instance = (!hello.wants_snapshot).then_some(hello.instance);
        let mut inner = self.inner.lock();
        let pass = inner.access.admit(token.as_ref())?;

        // The client has given up its last connection, whose contracts would otherwise stay until the idle timeout.
        let is_same =
            |it: &Client| instance.is_some() && it.instance == instance && it.token == token;
        for (_, earlier) in inner.connected.extract_if(.., |_, it| is_same(it)) {
            earlier.eviction.send_replace(Some(CloseReason::Replaced));
        }
        if inner.connected.len() >= self.max {
            return Err(CloseReason::Busy);
        }

        let client = Arc::new(Client {
            name: if hello.name.is_empty() { address.to_string() } else { hello.name.clone() },
            pass,
            address,
            token,
            instance,
            since: time::now(),
            contracts: AtomicUsize::new(0),
            eviction: watch::Sender::new(None),
        });
        inner.admitted += 1;
        let key = inner.admitted;
        inner.connected.insert(key, client.clone());
        Ok(Admission { client, clients: self, key })
    }

    /// Evicts the clients that would not get the same rights again.
    pub(super) fn change_access(&self, change: impl FnOnce(&mut Access)) {
        let Inner { access, connected, .. } = &mut *self.inner.lock();
        change(access);
        for client in connected.values() {
            let reason = match access.admit(client.token.as_ref()) {
                Ok(pass) if pass.rights == client.pass.rights => continue,
                Ok(_) => CloseReason::NewRights,
                Err(reason) => reason,
            };
            client.eviction.send_replace(Some(reason));
        }
    }

    pub(super) fn snapshot(&self) -> Vec<ClientSnapshot> {
        let inner = self.inner.lock();
        let linked = inner.connected.values().filter(|client| client.instance.is_some());
        linked.map(|client| client.snapshot()).collect()
    }

    pub(super) fn count_end(&self, end: &End) {
        let code = match end {
            End::Here(reason) | End::There(reason) => reason.code(),
            End::Broken(_) => BROKEN,
        };
        *self.inner.lock().closed.entry(code).or_default() += 1;
    }

    pub(super) fn count_refused_request(&self) {
        self.inner.lock().refused_requests += 1;
    }

    pub(super) fn families(&self) -> Families {
        let clients = self.snapshot();
        let contracts: usize = clients.iter().map(|client| client.contracts).sum();
        let (used, max) = (self.budget.used(), self.budget.max());
        let Inner { admitted, closed, refused_requests: refused, .. } = &*self.inner.lock();
        let mut all = Families::of([
            (gauge("listener_clients", "Connected clients."), clients.len().into()),
            (gauge("listener_contracts", "Contracts of all clients."), contracts.into()),
            (gauge("listener_memory_bytes", "Estimated memory of all clients."), used.into()),
            (gauge("listener_memory_max_bytes", "The limit of that memory."), max.into()),
            (counter("listener_admitted", "Clients that were admitted."), (*admitted).into()),
            (
                counter("listener_refused_requests", "HTTP requests that were refused."),
                (*refused).into(),
            ),
        ]);
        let by_code =
            closed.iter().map(|(code, it)| (vec![("code", code.to_string())], (*it).into()));
        all.add(
            counter("listener_closed", "WebSockets that have ended, by the code of their close."),
            by_code,
        );
        all
    }
}

impl Client {
    pub(super) fn set_contracts(&self, contracts: usize) {
        // Relaxed: the count is only shown.
        self.contracts.store(contracts, Relaxed);
    }

    pub(super) async fn evicted(&self) -> CloseReason {
        let mut eviction = self.eviction.subscribe();
        let reason = eviction.wait_for(Option::is_some).await.ok().and_then(|reason| *reason);
        reason.unwrap_or(CloseReason::GoingAway)
    }

    fn snapshot(&self) -> ClientSnapshot {
        ClientSnapshot {
            name: self.name.clone(),
            address: self.address,
            token_name: self.pass.token_name.clone(),
            // Relaxed: see `set_contracts`.
            contracts: self.contracts.load(Relaxed),
            age: time::now() - self.since,
        }
    }
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        self.clients.inner.lock().connected.remove(&self.key);
    }
}
