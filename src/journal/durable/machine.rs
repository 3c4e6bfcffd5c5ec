//! What a program implements.

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::time::SystemTime;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::Result;
use super::history::History;
use super::tracker::Conversion;
use crate::Seq;
use crate::codec::message::Message;

/// A state that depends on nothing but its inputs and their times. [The manual](super) has an example.
///
/// Each method runs again in a replay, and has to give the same result. So it must not read a clock, draw a random
/// number, ask another service, or depend on a setting or on the order of a `HashMap`. Put such values into the input.
///
/// The state, the inputs, the outputs and the events come back from the disk as a [message](Message) does from a topic,
/// or an error names the cause. The state also passes through its encoding while the machine runs, so a field with
/// `#[serde(skip)]` can become its default between any two records, and [`on_load`](Self::on_load) has to rebuild it. A
/// skipped field of an input never reaches `apply`.
///
/// Two variants of an `untagged` enum can look alike, and a value of the later one is then an error. But serde hides an
/// enum that stands directly in an `Option`, a pointer or a newtype, or within `flatten` or a tagged or untagged enum.
/// **There, the later variant becomes the earlier one.** Give such an enum a tag.
///
/// An `Arc` that two places share would come back as two. So serde takes one only with its feature `rc`.
pub trait StateMachine: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Names the types and the rules of this version, such as `seats/1`. It has at most 245 bytes.
    const SCHEMA: &str;

    /// Whether each snapshot passes the live state through its encoding, however long the calls pause for that.
    ///
    /// That always happens to a state of at most 256 KiB, if it takes less than 100 ms.
    ///
    /// Set it if a container of the state behaves differently after it is loaded, such as a pool that does not save the
    /// order of its free slots. A type of the crates `slab` and `slotmap` has this effect by itself.
    const ALWAYS_RELOADS: bool = false;

    /// What a call brings.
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

    /// Rebuilds what the state does not store, such as an index. It runs after each loading, and after an upgrade.
    ///
    /// It has to replace what it rebuilds, and must change nothing that is stored.
    ///
    /// ```
    /// # use std::collections::HashMap;
    /// # use mainspring::journal::durable::{Context, StateMachine, TestMachine};
    /// #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// struct Members {
    ///     names: Vec<String>,
    ///     #[serde(skip)]
    ///     ids: HashMap<String, usize>,
    /// }
    ///
    /// impl StateMachine for Members {
    /// #   const SCHEMA: &str = "members/1";
    /// #   type Input = String;
    /// #   type Output = usize;
    /// #   type Event = ();
    ///     fn apply(&mut self, name: String, _: &mut Context<Self>) -> usize {
    ///         *self.ids.entry(name.clone()).or_insert_with(|| {
    ///             self.names.push(name);
    ///             self.names.len() - 1
    ///         })
    ///     }
    ///
    ///     fn on_load(&mut self) {
    ///         self.ids = self.names.iter().cloned().zip(0..).collect();
    ///     }
    /// }
    /// # let mut members = TestMachine::new(Members::default());
    /// # assert_eq!(["ada", "bob", "ada"].map(|name| members.call(name.into())), [0, 1, 0]);
    /// ```
    fn on_load(&mut self) {}

    /// Names the version before this one, whose directories this version opens.
    fn previous() -> Option<Previous<Self>> {
        None
    }
}

/// The version before the machine `M`, with the conversions to `M`. [`StateMachine::previous`] returns it.
///
/// The kept keys and events stay across an upgrade. `O` and `E` are the types that their outputs and events have so
/// far. If one of these is not the type of `M`, the program does not build until it converts them, with
/// [`outputs`](Self::outputs) or [`events`](Self::events), or states that they are read
/// [by name](Self::outputs_by_name). That is all that a version without events needs:
/// [`events_by_name`](Self::events_by_name). Convert the values, too, if a type stays and its meaning changes.
///
/// If only a rule changes, a const parameter saves a second copy of the machine:
///
/// ```
/// # use mainspring::journal::durable::{Context, Previous, StateMachine, TestMachine};
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Till<const VERSION: u32>(u64);
///
/// impl<const VERSION: u32> StateMachine for Till<VERSION> {
///     const SCHEMA: &str = if VERSION == 1 { "till/1" } else { "till/2" };
///     type Input = u64;
///     type Output = u64;
///     type Event = ();
///
///     fn apply(&mut self, cents: u64, _: &mut Context<Self>) -> u64 {
///         let fee = if VERSION == 1 { 0 } else { 10 };
///         self.0 += cents + fee;
///         self.0
///     }
///
///     fn previous() -> Option<Previous<Self>> {
///         (VERSION == 2).then(|| Previous::new(|old: Till<1>| Self(old.0)))
///     }
/// }
/// # assert_eq!(TestMachine::new(Till::<2>(0)).call(5), 15);
/// ```
///
/// Here the output changes from euros to cents, and has no conversion:
///
/// ```compile_fail,E0308
/// # use mainspring::journal::durable::{Context, Previous, StateMachine};
/// # #[derive(Clone, serde::Serialize, serde::Deserialize)]
/// # struct Euros(u32);
/// # impl StateMachine for Euros {
/// #     const SCHEMA: &str = "till/1";
/// #     type Input = ();
/// #     type Output = Self;
/// #     type Event = ();
/// #     fn apply(&mut self, (): (), _: &mut Context<Self>) -> Self { self.clone() }
/// # }
/// # #[derive(Clone, serde::Serialize, serde::Deserialize)]
/// # struct Cents(u32);
/// impl StateMachine for Cents {
///     type Output = Cents;
/// #   const SCHEMA: &str = "till/2";
/// #   type Input = ();
/// #   type Event = ();
/// #   fn apply(&mut self, (): (), _: &mut Context<Self>) -> Self { self.clone() }
///
///     fn previous() -> Option<Previous<Self>> {
///         Some(Previous::new(|old: Euros| Cents(old.0 * 100))) // it lacks `.outputs(|old| Cents(old.0 * 100))`
///     }
/// }
/// ```
pub struct Previous<
    M: StateMachine,
    O = <M as StateMachine>::Output,
    E = <M as StateMachine>::Event,
> {
    pub(super) upgrade: Upgrade<M>,
    pub(super) kept: PhantomData<fn() -> (O, E)>,
}

/// The way from an earlier version to `M`, without the types of that version.
pub(super) struct Upgrade<M> {
    /// Fails if that version, or one before it, has the schema of one of these later versions.
    pub(super) check_schemas: fn(&mut Vec<&'static str>) -> Result,
    /// Replays that version, and returns its state.
    pub(super) recover: fn(&mut History) -> Result<AnyState>,
    pub(super) convert: Box<dyn FnOnce(AnyState) -> M>,
    pub(super) outputs: Option<Conversion>,
    pub(super) events: Option<Conversion>,
}

pub(super) type AnyState = Box<dyn Any + Send>;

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

impl<M: StateMachine, O, E> fmt::Debug for Previous<M, O, E> {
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
