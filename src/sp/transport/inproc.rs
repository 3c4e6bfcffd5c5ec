//! Pipes within one process. The two ends hand over whole batches of frames.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::mem;
use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use parking_lot::Mutex;

use super::traits::{Connector, Incoming, Pipe, Setup, Transport, bad_address};
use crate::sp::error::Fault;
use crate::sp::mailbox::Watcher;
use crate::sp::message::Message;
use crate::sp::protocol::Kind;

/// The transport of `inproc://`: names that all sessions of a process share. A message without a header is not copied.
#[derive(Clone, Copy, Debug, Default)]
pub struct Inproc;

static BOUND: Mutex<BTreeMap<String, Backlog>> = Mutex::new(BTreeMap::new());

/// The pipes that a listener has not taken yet.
struct Backlog {
    listener: Party,
    pipes: VecDeque<Box<dyn Pipe>>,
    waker: Waker,
}

impl Transport for Inproc {
    fn connect(&self, name: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        Ok(Box::new(Party::new(name, setup)?))
    }

    fn bind(&self, name: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        let (listener, waker) = (Party::new(name, setup)?, setup.watcher.waker());
        let mut bound = BOUND.lock();
        if bound.contains_key(name) {
            return Err(ErrorKind::AddrInUse.into());
        }
        bound.insert(name.to_owned(), Backlog { listener, pipes: VecDeque::new(), waker });
        Ok(Box::new(Listener(name.to_owned())))
    }
}

/// A socket at a name. As a connector, it dials.
struct Party {
    name: String,
    kind: Kind,
    size_limit: u64,
}

impl Party {
    fn new(name: &str, setup: Setup<'_>) -> io::Result<Self> {
        if name.is_empty() {
            return Err(bad_address("the name is empty"));
        }
        Ok(Self { name: name.to_owned(), kind: setup.kind, size_limit: setup.options.size_limit() })
    }

    fn end(&self, peer: &Self, [inward, outward]: [&Arc<Mutex<Direction>>; 2]) -> Box<dyn Pipe> {
        Box::new(End {
            is_match: self.kind.peer_id == peer.kind.id,
            size_limit: self.size_limit,
            inward: Arc::clone(inward),
            outward: Arc::clone(outward),
            waker: None,
            unread: VecDeque::new(),
            unwritten: VecDeque::new(),
            queued: 0,
        })
    }
}

impl Connector for Party {
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
        let mut bound = BOUND.lock();
        let backlog = bound.get_mut(&self.name).ok_or(Fault::Io(ErrorKind::ConnectionRefused))?;
        let (there, back) = Default::default();
        backlog.pipes.push_back(backlog.listener.end(self, [&there, &back]));
        backlog.waker.wake_by_ref();
        Ok(Some(self.end(&backlog.listener, [&back, &there])))
    }
}

struct Listener(String);

impl Connector for Listener {
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
        Ok(BOUND.lock().get_mut(&self.0).and_then(|backlog| backlog.pipes.pop_front()))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        BOUND.lock().remove(&self.0);
    }
}

/// At most one batch on its way.
#[derive(Default)]
struct Direction {
    batch: VecDeque<Bytes>,
    is_closed: bool,
    /// The reader while there is no batch, or the writer while there is one.
    waiting: Option<Waker>,
}

impl Direction {
    fn exchange(&mut self, batch: &mut VecDeque<Bytes>) {
        mem::swap(&mut self.batch, batch);
        self.wake();
    }

    fn close(&mut self) {
        self.is_closed = true;
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waiting.take() {
            waker.wake();
        }
    }
}

struct End {
    is_match: bool,
    size_limit: u64,
    inward: Arc<Mutex<Direction>>,
    outward: Arc<Mutex<Direction>>,
    waker: Option<Waker>,
    unread: VecDeque<Bytes>,
    unwritten: VecDeque<Bytes>,
    /// The memory of `unwritten`.
    queued: usize,
}

impl Pipe for End {
    fn watch(&mut self, watcher: &Watcher) -> io::Result<()> {
        self.waker = Some(watcher.waker());
        Ok(())
    }

    fn handshake(&mut self) -> Result<bool, Fault> {
        if self.is_match { Ok(true) } else { Err(Fault::Mismatch) }
    }

    fn read(&mut self) -> Result<Incoming, Fault> {
        if self.unread.is_empty() {
            let mut inward = self.inward.lock();
            if !inward.batch.is_empty() {
                inward.exchange(&mut self.unread);
            } else if inward.is_closed {
                return Err(Fault::Disconnected);
            } else {
                inward.waiting.clone_from(&self.waker);
            }
        }
        match self.unread.pop_front() {
            Some(frame) if frame.len() as u64 > self.size_limit => {
                self.unread.push_front(frame);
                Err(Fault::TooLarge)
            }
            Some(frame) => Ok(Incoming::Frame(frame)),
            None => Ok(Incoming::Blocked { is_partial: false }),
        }
    }

    fn write(&mut self, message: &Message) {
        self.queued += size_of::<Bytes>() + message.size();
        self.unwritten.push_back(match &message.header[..] {
            [] => message.body.clone(),
            header => [header, &message.body].concat().into(),
        });
    }

    fn queued(&self) -> usize {
        self.queued
    }

    fn flush(&mut self) -> Result<bool, Fault> {
        if self.queued > 0 {
            let mut outward = self.outward.lock();
            if outward.is_closed {
                return Err(Fault::Disconnected);
            } else if outward.batch.is_empty() {
                outward.exchange(&mut self.unwritten);
                self.queued = 0;
            } else {
                outward.waiting.clone_from(&self.waker);
            }
        }
        Ok(self.queued == 0)
    }

    fn finish(&mut self) -> Result<bool, Fault> {
        let mut outward = self.outward.lock();
        if !outward.is_closed {
            // The frames outlive this end, so it need not wait for the reader.
            outward.batch.append(&mut self.unwritten);
            self.queued = 0;
        }
        outward.close();
        drop(outward);
        self.inward.lock().close();
        Ok(true)
    }

    fn refused_head(&mut self) -> Bytes {
        self.unread.pop_front().unwrap_or_default()
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.inward.lock().close();
        self.outward.lock().close();
    }
}
