//! A simulated stream. Each machine reaches it by a route of its own, which can fail any call, and has its own clock.
//!
//! That clock moves only while its machine pauses or waits for a message, and when a test moves it. So a patience of a
//! minute takes no time, and a lease of a day ends only when the test says so.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mainspring::journal::StreamRefusal;
use mainspring::journal::server_calls::{
    Attempt, Connection, Failure, Info, Label, Lookup, PULL_TIME, Servers,
};
use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::decoding::message::{Kind, StreamMessage};
use crate::support::LONG;

/// Small, so that a small block has several pieces.
pub(crate) const PIECE: usize = 64;
const PULLED_MAX: usize = 8;
/// A deposed leader lacks so many messages, and answers so many calls.
const DEPOSED: u64 = 3;

/// What goes wrong at a call.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fault {
    LostRequest,
    LostAnswer,
    /// A message arrives after so many further calls of any machine. A consumer loses its messages without an error.
    Delayed(usize),
    /// A message arrives twice, and the second answer comes back. A consumer brings its messages again.
    Repeated,
    /// A deposed leader answers: it has an old state, and commits nothing.
    Deposed,
}

pub(crate) const FAULTS: [Fault; 7] = [
    Fault::LostRequest,
    Fault::LostAnswer,
    Fault::Delayed(1),
    Fault::Delayed(3),
    Fault::Delayed(9),
    Fault::Repeated,
    Fault::Deposed,
];

#[derive(Clone)]
struct Published {
    token: u64,
    label: Label,
    index: u64,
    bytes: Bytes,
}

#[derive(Clone, Default)]
pub(crate) struct Stored {
    /// None while the stream does not exist.
    pub(crate) token: Option<u64>,
    /// All messages by their indices, also the purged ones.
    pub(crate) messages: BTreeMap<u64, (Label, Bytes)>,
    pub(crate) purged: u64,
    pub(crate) term: u64,
    pub(crate) is_full: bool,
    pub(crate) refuses_purges: bool,
    /// Each with the calls until it arrives.
    delayed: Vec<(usize, Published)>,
}

impl Stored {
    pub(crate) fn last(&self) -> u64 {
        self.messages.last_key_value().map_or(0, |(index, _)| *index)
    }

    fn append(&mut self, Published { token, label, index, bytes }: Published) -> bool {
        let is_next = self.token == Some(token) && index == self.last() + 1;
        self.messages.extend(is_next.then_some((index, (label, bytes))));
        is_next
    }

    fn deliver_delayed(&mut self) {
        for (calls, message) in std::mem::take(&mut self.delayed) {
            match calls {
                1 => _ = self.append(message),
                _ => self.delayed.push((calls - 1, message)),
            }
        }
    }

    /// Returns what is not purged, from one index to another.
    fn between(&self, first: u64, last: u64) -> impl Iterator<Item = (&u64, &(Label, Bytes))> {
        self.messages
            .range(first.max(self.purged + 1)..)
            .take_while(move |(index, _)| **index <= last)
    }

    /// Returns the labels of the messages that are not purged.
    pub(crate) fn labels_left(&self) -> impl Iterator<Item = Label> {
        self.between(0, u64::MAX).map(|(_, (label, _))| *label)
    }

    /// Asserts that each message follows the one before it, and that no writer has stored anything behind a rival.
    pub(crate) fn assert_one_chain(&self) {
        let (mut runs, mut before) = (Vec::new(), 0);
        for (index, (_, bytes)) in &self.messages {
            let (message, sum) = StreamMessage::decode(bytes).unwrap();
            assert_eq!(
                (message.index, message.sum_before),
                (*index, before),
                "the chain is broken"
            );
            if runs.last() != Some(&message.run) {
                assert!(!runs.contains(&message.run), "a fenced writer has stored message {index}");
                assert!(runs.is_empty() || message.piece.kind == Kind::Mark, "{index} is no claim");
                runs.push(message.run);
            }
            before = sum;
        }
    }
}

/// A value whose changes a thread can wait for.
#[derive(Default)]
pub(crate) struct Watched<T> {
    value: Mutex<T>,
    changed: Condvar,
}

impl<T> Watched<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock()
    }

    #[track_caller]
    pub(crate) fn wait_until(&self, holds: impl Fn(&T) -> bool) {
        assert!(!self.changed.wait_while_for(&mut self.lock(), |it| !holds(it), LONG).timed_out());
    }
}

pub(crate) type World = Arc<Watched<Stored>>;

#[derive(Default)]
pub(crate) struct RouteState {
    pub(crate) calls: usize,
    /// The index of the call that fails.
    pub(crate) fault: Option<(usize, Fault)>,
    /// Runs before the call with this index.
    pub(crate) meddling: Option<(usize, Box<dyn FnOnce() + Send>)>,
    /// With this, one call in ten fails.
    pub(crate) chance: Option<fastrand::Rng>,
    pub(crate) is_cut: bool,
    /// The address of a server that refuses the login.
    pub(crate) refusing: Option<usize>,
    /// A call with a shorter timeout gets no answer.
    pub(crate) transfer_time: Duration,
    pub(crate) clock: Duration,
    /// In place of [`PIECE`].
    pub(crate) piece_bytes: Option<usize>,
}

/// One machine's route to the stream.
#[derive(Clone)]
pub(crate) struct Route {
    pub(crate) world: World,
    pub(crate) state: Arc<Watched<RouteState>>,
}

impl Route {
    fn next_fault(&self, timeout: Duration) -> Option<Fault> {
        let mut state = self.state.lock();
        let call = state.calls;
        state.calls += 1;
        self.state.changed.notify_all();
        if let Some((_, meddle)) = state.meddling.take_if(|(at, _)| *at == call) {
            MutexGuard::unlocked(&mut state, meddle);
        }
        if state.is_cut || timeout < state.transfer_time {
            return Some(Fault::LostRequest);
        }
        let random = state
            .chance
            .as_mut()
            .and_then(|rng| FAULTS.get(rng.usize(..10 * FAULTS.len())).copied());
        state.fault.take_if(|(at, _)| *at == call).map(|(_, fault)| fault).or(random)
    }
}

impl Servers for Route {
    fn addresses(&self) -> usize {
        3
    }

    fn connect(&self, address: usize, _: Duration) -> Attempt<Box<dyn Connection>> {
        if self.state.lock().refusing == Some(address) {
            return Err(Failure::Refused(StreamRefusal::Login));
        }
        Ok(Box::new(Simulated { route: self.clone(), next: 0, deposed_calls: 0 }))
    }

    fn piece_bytes(&self) -> usize {
        self.state.lock().piece_bytes.unwrap_or(PIECE)
    }

    fn monotonic(&self) -> Duration {
        self.state.lock().clock
    }

    fn pause(&self, time: Duration) {
        self.state.lock().clock += time;
        self.world.changed.wait_for(&mut self.world.lock(), Duration::from_micros(500));
    }
}

struct Simulated {
    route: Route,
    /// The position of its consumer.
    next: u64,
    deposed_calls: u64,
}

impl Simulated {
    /// Makes a call. It gets the stream, the last index that the answering server knows, and the fault.
    fn call<R>(
        &mut self,
        timeout: Duration,
        call: impl FnOnce(&mut Stored, u64, Option<Fault>) -> Attempt<R>,
    ) -> Attempt<R> {
        let mut fault = self.route.next_fault(timeout);
        self.deposed_calls = if fault == Some(Fault::Deposed) {
            DEPOSED
        } else {
            self.deposed_calls.saturating_sub(1)
        };
        fault = fault.or_else(|| (self.deposed_calls > 0).then_some(Fault::Deposed));
        if fault == Some(Fault::LostRequest) {
            return Err(Failure::Timeout);
        }

        let mut stored = self.route.world.lock();
        let before = stored.last();
        stored.deliver_delayed();
        let mut last = stored.last();
        if fault == Some(Fault::Deposed) {
            // A server that has purged also has the snapshot for that.
            let is_snapshot = |label| stored.purged > 0 && matches!(label, Label::Snapshot(_));
            let snapshot = stored.messages.iter().rfind(|(_, (label, _))| is_snapshot(*label));
            last = last.saturating_sub(DEPOSED).max(snapshot.map_or(0, |(index, _)| *index));
        }
        let result = call(&mut stored, last, fault);
        if stored.last() > before {
            self.route.world.changed.notify_all();
        }
        if fault == Some(Fault::LostAnswer) { Err(Failure::Timeout) } else { result }
    }
}

impl Connection for Simulated {
    fn create(&mut self, token: u64, _: u8, timeout: Duration) -> Attempt {
        self.call(timeout, |stored, _, _| Ok(*stored.token.get_or_insert(token))).map(drop)
    }

    fn info(&mut self) -> Attempt<Info> {
        self.call(Duration::MAX, |stored, last, fault| {
            let token = stored.token.ok_or(Failure::Refused(StreamRefusal::Missing))?;
            let term = format!("{} {}", stored.term, fault == Some(Fault::Deposed));
            Ok(Info { token, first: stored.purged + 1, last, term, ..Info::default() })
        })
    }

    fn publish(
        &mut self,
        token: u64,
        label: Label,
        index: u64,
        bytes: Bytes,
        timeout: Duration,
    ) -> Attempt<bool> {
        let message = Published { token, label, index, bytes };
        self.call(timeout, |stored, _, fault| match fault {
            _ if stored.is_full => Err(Failure::Refused(StreamRefusal::Full("simulated".into()))),
            Some(Fault::Deposed) => Ok(false),
            Some(Fault::Delayed(calls)) => {
                stored.delayed.push((calls, message));
                Err(Failure::Timeout)
            }
            Some(Fault::Repeated) => {
                stored.append(message.clone());
                Ok(stored.append(message))
            }
            _ => Ok(stored.append(message)),
        })
    }

    fn get(&mut self, lookup: Lookup, timeout: Duration) -> Attempt<Option<Bytes>> {
        self.call(timeout, |stored, last, _| {
            let found = match lookup {
                Lookup::Index(index) => stored.between(index, last.min(index)).next(),
                Lookup::Last(_, label) => {
                    stored.between(0, last).filter(|(_, it)| it.0 == label).last()
                }
            };
            Ok(found.map(|(_, (_, bytes))| bytes.clone()))
        })
    }

    fn labels(&mut self, _: u64, timeout: Duration) -> Attempt<Vec<Label>> {
        self.call(timeout, |stored, last, _| {
            let labels = stored.between(0, last).map(|(_, (label, _))| *label);
            Ok(labels.filter(|it| matches!(it, Label::Segment(_) | Label::Snapshot(_))).collect())
        })
    }

    fn purge(&mut self, token: u64, index: u64, timeout: Duration) -> Attempt {
        self.call(timeout, |stored, _, fault| {
            if stored.refuses_purges || fault == Some(Fault::Deposed) {
                return Err(Failure::Timeout);
            }
            if stored.token == Some(token) {
                stored.purged = stored.purged.max(index - 1);
            }
            Ok(())
        })
    }

    fn seek(&mut self, index: u64) -> Attempt {
        self.next = index;
        self.call(Duration::MAX, |_, _, fault| match fault {
            Some(Fault::Deposed) => Err(Failure::Timeout),
            _ => Ok(()),
        })
    }

    fn pull(&mut self, token: u64, timeout: Duration) -> Attempt<Vec<Bytes>> {
        let mut next = self.next;
        let pulled = self.call(timeout, |stored, last, fault| {
            if stored.token != Some(token) {
                return Err(Failure::Timeout);
            }
            let found = Vec::from_iter(stored.between(next, last).take(PULLED_MAX));
            if let Some((index, _)) = found.last().filter(|_| fault != Some(Fault::Repeated)) {
                next = *index + 1;
            }
            let lost = if let Some(Fault::Delayed(count)) = fault { count } else { 0 };
            Ok(Vec::from_iter(found.into_iter().skip(lost).map(|(_, (_, bytes))| bytes.clone())))
        })?;
        self.next = next;
        if pulled.is_empty() {
            self.route.pause(PULL_TIME);
        }
        Ok(pulled)
    }
}
