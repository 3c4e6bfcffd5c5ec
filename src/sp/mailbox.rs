//! How the I/O thread learns that a socket has work: by a request, or by the readiness of a file descriptor.

use std::collections::btree_map::{BTreeMap, Entry};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::Instant;
use std::{io, mem};

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use parking_lot::Mutex;

pub(super) type SocketId = u64;

/// Names a pipe or an endpoint, in 31 bits.
pub(super) type Key = u32;

const KEY_MAX: Key = u32::MAX >> 1;

/// What the I/O thread is asked to do.
#[derive(Debug)]
pub(super) enum Request {
    /// Give the socket a turn now.
    Turn(SocketId),
    /// Give the socket a turn at this time, which replaces the time before.
    Alarm(SocketId, Instant),
    /// Treat a pipe or endpoint as ready.
    Ready(Key),
    /// Look whether the engine has closed.
    CheckEngine,
    /// Close all sockets, and end when they have lingered.
    Shutdown,
}

#[derive(Debug)]
pub(super) struct Mailbox {
    registry: Registry,
    waker: mio::Waker,
    requests: Mutex<Vec<Request>>,
    keys: Mutex<Keys>,
}

#[derive(Debug)]
struct Keys {
    last: Key,
    owners: BTreeMap<Key, SocketId>,
}

impl Mailbox {
    pub(super) fn new(registry: &Registry) -> io::Result<Self> {
        Ok(Self {
            registry: registry.try_clone()?,
            waker: mio::Waker::new(registry, Token(KEY_MAX as usize + 1))?,
            requests: Mutex::default(),
            keys: Mutex::new(Keys { last: fastrand::u32(..KEY_MAX), owners: BTreeMap::new() }),
        })
    }

    pub(super) fn post(&self, request: Request) {
        let mut requests = self.requests.lock();
        requests.push(request);
        if requests.len() == 1 {
            drop(requests);
            self.waker.wake().expect("the mailbox keeps its descriptors open");
        }
    }

    pub(super) fn take(&self) -> Vec<Request> {
        mem::take(&mut self.requests.lock())
    }

    pub(super) fn owner(&self, key: Key) -> Option<SocketId> {
        self.keys.lock().owners.get(&key).copied()
    }

    /// Reserves a key for as long as the watcher lives.
    pub(super) fn watcher(self: &Arc<Self>, socket: SocketId) -> Watcher {
        let mut keys = self.keys.lock();
        loop {
            let key = (keys.last + 1) & KEY_MAX;
            keys.last = key;
            if let Entry::Vacant(owner) = keys.owners.entry(key) {
                owner.insert(socket);
                return Watcher { mailbox: Arc::clone(self), key };
            }
        }
    }

    /// Returns a waker that posts a request.
    pub(super) fn waker(
        self: &Arc<Self>,
        request: impl Fn() -> Request + Send + Sync + 'static,
    ) -> Waker {
        Arc::new(Posting(Arc::clone(self), request)).into()
    }
}

struct Posting<F>(Arc<Mailbox>, F);

impl<F: Fn() -> Request> Wake for Posting<F> {
    fn wake(self: Arc<Self>) {
        self.0.post(self.1());
    }
}

/// Notifies a socket that a pipe or a connector can go on.
#[derive(Debug)]
pub struct Watcher {
    mailbox: Arc<Mailbox>,
    pub(super) key: Key,
}

impl Watcher {
    /// Watches a non-blocking file descriptor until it is closed. Readiness is edge-triggered.
    ///
    /// # Errors
    ///
    /// If the system cannot watch the descriptor.
    pub fn watch(&self, descriptor: impl AsFd) -> io::Result<()> {
        let (raw, token) = (descriptor.as_fd().as_raw_fd(), Token(self.key as usize));
        let both = Interest::READABLE | Interest::WRITABLE;
        self.mailbox.registry.register(&mut SourceFd(&raw), token, both)
    }

    /// Returns a waker that reports readiness, for a transport without a file descriptor.
    pub fn waker(&self) -> Waker {
        let key = self.key;
        self.mailbox.waker(move || Request::Ready(key))
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.mailbox.keys.lock().owners.remove(&self.key);
    }
}
