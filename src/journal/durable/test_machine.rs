//! The machine in a test.

use std::fmt;
use std::time::{Duration, SystemTime};

use super::error::Result;
use super::machine::{Context, StateMachine};
use super::snapshot::{Draft, Snapshot};
use super::step::run;
use super::tracker::{Point, Tracker};
use crate::Seq;
use crate::journal::entry::{Entry, Record};

/// Runs a machine without a disk, a thread or a clock. Its time begins in 1970, and moves only when the test says so.
///
/// A panic of the machine reaches the test. [The manual](super#tests) has an example.
pub struct TestMachine<M: StateMachine> {
    machine: M,
    cx: Context<M>,
    seq: Seq,
    time: SystemTime,
    emitted: u64,
    events: Vec<M::Event>,
}

impl<M: StateMachine> TestMachine<M> {
    /// Begins with this state.
    pub fn new(machine: M) -> Self {
        Self {
            machine,
            cx: Context::new(),
            seq: Seq::ZERO,
            time: SystemTime::UNIX_EPOCH,
            emitted: 0,
            events: Vec::new(),
        }
    }

    /// Returns the state.
    pub fn state(&self) -> &M {
        &self.machine
    }

    /// Returns the events since the last call of this.
    pub fn take_events(&mut self) -> Vec<M::Event> {
        std::mem::take(&mut self.events)
    }

    /// Applies an input at the present time, under the next number. Returns its output.
    pub fn call(&mut self, input: M::Input) -> M::Output {
        self.record(Record::Message(input)).expect("an input has an output")
    }

    /// Notifies the machine that a further input has lost so many messages. 0 stands for an unknown count.
    pub fn gap(&mut self, missed: u64) {
        self.record(Record::Gap(missed));
    }

    /// Lets time pass. Each timer fires at its deadline.
    pub fn advance(&mut self, time: Duration) {
        self.advance_to(self.time + time);
    }

    /// Lets time pass up to a point, unless that is in the past. Each timer fires at its deadline.
    pub fn advance_to(&mut self, end: SystemTime) {
        let end = end.max(self.time);
        while let Some(deadline) = self.machine.next_timer().filter(|it| *it <= end) {
            self.time = self.time.max(deadline);
            self.record(Record::Tick);
            assert!(
                self.machine.next_timer().is_none_or(|next| next > self.time),
                "`on_timer` has left a timer that is due"
            );
        }
        self.time = end;
    }

    /// Applies an entry under its own number and time, such as one of a bare journal. Returns the output of an input.
    pub fn apply(&mut self, Entry { seq, time, record }: Entry<M::Input>) -> Option<M::Output> {
        self.seq = seq;
        self.time = time;
        self.cx.begin(seq, time, self.emitted);
        let output = run(&mut self.machine, &mut self.cx, record);
        for (number, event) in self.cx.take_events() {
            self.emitted = number;
            self.events.push(event);
        }
        output
    }

    /// Replaces the state with what a restart would load from its snapshot.
    ///
    /// # Errors
    ///
    /// [`Snapshot`](super::Error::Snapshot) if the state cannot be saved, or would come back changed.
    pub fn restart(&mut self) -> Result {
        let tracker = Tracker::new(Point { seq: self.seq, ..Point::first(self.time) }, None);
        let bytes = Draft::new(M::SCHEMA, &tracker, &self.machine)?.read_back::<M>()?;
        self.machine = Snapshot::parse(self.seq, bytes, None)?.0.state()?;
        Ok(())
    }

    fn record(&mut self, record: Record<M::Input>) -> Option<M::Output> {
        self.apply(Entry { seq: Seq::new(self.seq.get() + 1), time: self.time, record })
    }
}

impl<M: StateMachine> fmt::Debug for TestMachine<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestMachine")
            .field("seq", &self.seq)
            .field("time", &self.time)
            .finish_non_exhaustive()
    }
}
