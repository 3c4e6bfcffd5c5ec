//! The I/O thread: it waits for descriptors, requests and alarms, and gives a turn to each socket that has work.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Instant;

use futures_core::Stream;
use parking_lot::Mutex;

use super::core::{Core, Shared};
use super::mailbox::{Key, Mailbox, Request, SocketId};
use super::wait::now;
use crate::base::Deadlines;
use crate::{Engine, Receiver, Sender};

/// The sockets of a session, each until it has closed and lingered.
#[derive(Debug, Default)]
pub(super) struct Sockets {
    pub(super) by_id: BTreeMap<SocketId, Arc<Shared>>,
    pub(super) is_closed: bool,
}

pub(super) struct Reactor {
    poll: mio::Poll,
    pub(super) mailbox: Arc<Mailbox>,
    pub(super) sockets: Arc<Mutex<Sockets>>,
    alarms: Deadlines<Instant, SocketId>,
    /// The sockets that get a turn, each with its ready pipes and endpoints.
    due: BTreeMap<SocketId, Vec<Key>>,
    /// A channel without messages, which ends when the engine closes.
    engine_end: (Sender<()>, Receiver<()>),
}

impl Reactor {
    pub(super) fn new(engine: &Engine) -> io::Result<Self> {
        let poll = mio::Poll::new()?;
        let engine_end = engine.options().name("sp session").capacity(1).channel();
        Ok(Self {
            mailbox: Arc::new(Mailbox::new(poll.registry())?),
            poll,
            sockets: Arc::default(),
            alarms: Deadlines::new(),
            due: BTreeMap::new(),
            engine_end: engine_end.map_err(io::Error::other)?,
        })
    }

    pub(super) fn run(mut self) {
        let mut events = mio::Events::with_capacity(1024);
        self.handle(Request::CheckEngine);
        while !self.is_done() {
            let timeout = self.alarms.first().map(|at| at.saturating_duration_since(now()));
            if let Err(error) = self.poll.poll(&mut events, timeout) {
                assert_eq!(error.kind(), ErrorKind::Interrupted, "cannot wait for I/O: {error}");
            }
            let ready = events.iter().map(|event| Request::Ready(event.token().0 as Key));
            for request in ready.chain(self.mailbox.take()) {
                self.handle(request);
            }
            let now = now();
            while let Some(socket) = self.alarms.take_due(now) {
                self.handle(Request::Turn(socket));
            }
            while let Some((socket, ready)) = self.due.pop_first() {
                self.turn(socket, &ready);
            }
        }
    }

    fn is_done(&self) -> bool {
        let sockets = self.sockets.lock();
        sockets.is_closed && sockets.by_id.is_empty()
    }

    fn handle(&mut self, request: Request) {
        match request {
            Request::Turn(socket) => _ = self.due.entry(socket).or_default(),
            Request::Alarm(socket, at) => self.alarms.set(socket, at),
            Request::Ready(key) => {
                if let Some(socket) = self.mailbox.owner(key) {
                    self.due.entry(socket).or_default().push(key);
                }
            }
            Request::CheckEngine => {
                let waker = self.mailbox.waker(|| Request::CheckEngine);
                let end = Pin::new(&mut self.engine_end.1);
                if end.poll_next(&mut Context::from_waker(&waker)).is_ready() {
                    self.end_all(Core::close);
                }
            }
            Request::Shutdown => self.end_all(Core::close),
        }
    }

    fn turn(&mut self, id: SocketId, ready: &[Key]) {
        let Some(socket) = self.sockets.lock().by_id.get(&id).cloned() else { return };
        let turn = |core: &mut Core| {
            // A panic in a user's protocol or transport ends its socket alone.
            if catch_unwind(AssertUnwindSafe(|| core.turn(ready))).is_err() {
                core.abort();
            }
            core.is_done()
        };
        if socket.with(turn) {
            self.sockets.lock().by_id.remove(&id);
            self.alarms.clear(id);
        }
    }

    fn end_all(&self, end: fn(&mut Core)) {
        let mut sockets = self.sockets.lock();
        sockets.is_closed = true;
        let all = sockets.by_id.clone();
        drop(sockets);
        all.values().for_each(|socket| socket.with(end));
    }
}

impl Drop for Reactor {
    /// Leaves no caller waiting if the thread has panicked.
    fn drop(&mut self) {
        self.end_all(Core::abort);
    }
}
