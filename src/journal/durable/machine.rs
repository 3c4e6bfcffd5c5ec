//! What a program implements.

use std::fmt;
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Result;
use super::history::History;
use crate::Seq;
use crate::codec::message::Message;

/// A state that depends on nothing but its inputs and their times. [The manual](super) has an example.
///
/// Each method runs again in a replay, and has to give the same result. So it must not read a clock, draw a random
/// number, ask another service, or depend on a setting or on the order of a `HashMap`. Put such values into the input.
///
/// The state, the events and the outputs of keyed calls are kept in CBOR, with their fields by name, and at most 512
/// levels deep. A field with `#[serde(skip)]` comes back as its default. As with JSON, variants of an `untagged` enum
/// that look alike come back as the first one. serde reads no 128-bit integer within `tag`, `untagged` or `flatten`.
pub trait StateMachine: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Names the types and the rules of this version, such as `seats/1`. It has at most 245 bytes.
    const SCHEMA: &str;

    /// What a call brings. It is recorded in [`Postcard`](crate::journal::Postcard).
    type Input: Message;
    /// What a call returns.
    type Output: Message;
    /// What the machine [emits](Context::emit), or `()`.
    type Event: Message;

    /// Applies an input that is on the disk. To reject it, return an output that says so: a panic stops the machine.
    fn apply(&mut self, input: Self::Input, cx: &mut Context<Self>) -> Self::Output;

    /// Returns the earliest deadline in the state, such as [`Timers::first`](crate::journal::Timers::first).
    fn next_timer(&self) -> Option<SystemTime> {
        None
    }

    /// Takes all timers that are due at [`cx.time()`](Context::time).
    ///
    /// It runs before the first record whose time has reached [`next_timer`](Self::next_timer). If no input comes, the
    /// journal records a tick. While it leaves a timer due, the journal records ten ticks a second.
    fn on_timer(&mut self, cx: &mut Context<Self>) {
        let _ = cx;
    }

    /// Learns that a [further input](super::Builder::inputs) has lost so many messages here, or an unknown count.
    fn on_gap(&mut self, missed: Option<u64>, cx: &mut Context<Self>) {
        let _ = (missed, cx);
    }

    /// Names the version before this one, whose directories this version opens.
    fn previous() -> Option<Previous<Self>> {
        None
    }
}

/// The version before the machine `M`, and the conversion of its state. [`StateMachine::previous`] returns it.
pub struct Previous<M>(pub(super) Box<Recover<M>>);

/// Replays the earlier version, and converts its state.
type Recover<M> = dyn FnOnce(&mut History) -> Result<M>;

/// What a machine may know of the record that it applies, and where it emits events.
pub struct Context<M: StateMachine> {
    seq: Seq,
    time: SystemTime,
    /// The number of the last event before this record.
    events_before: u64,
    events: Vec<M::Event>,
}

impl<M: StateMachine> Context<M> {
    pub(super) fn new() -> Self {
        Self { seq: Seq::ZERO, time: SystemTime::UNIX_EPOCH, events_before: 0, events: Vec::new() }
    }

    pub(super) fn begin(&mut self, seq: Seq, time: SystemTime, events_before: u64) {
        self.seq = seq;
        self.time = time;
        self.events_before = events_before;
        self.events.clear();
    }

    /// Returns the number of the record. Numbers rise, and can have holes, so one can serve as an id.
    pub fn seq(&self) -> Seq {
        self.seq
    }

    /// Returns the time at which the record was written. It never falls, and is the same in each replay.
    pub fn time(&self) -> SystemTime {
        self.time
    }

    /// Emits an event for the [consumers](super::Durable::events_after). Returns its number: 1, 2, 3 and so on.
    pub fn emit(&mut self, event: M::Event) -> u64 {
        self.events.push(event);
        self.events_before + self.events.len() as u64
    }

    /// Returns the events of this record.
    pub(super) fn events(&self) -> &[M::Event] {
        &self.events
    }

    /// Takes the events of this record, each with its number.
    pub(super) fn take_events(&mut self) -> impl Iterator<Item = (u64, M::Event)> {
        (self.events_before + 1..).zip(self.events.drain(..))
    }
}

impl<M> fmt::Debug for Previous<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Previous").finish_non_exhaustive()
    }
}

impl<M: StateMachine> fmt::Debug for Context<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context")
            .field("seq", &self.seq)
            .field("time", &self.time)
            .finish_non_exhaustive()
    }
}
