//! The machine in a test.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use super::call::Key;
use super::error::{CallError, Refusal, Result};
use super::keys::check_text;
use super::machine::StateMachine;
use super::recovery::check_schemas;
use super::settings::Settings;
use super::state::{SMALL_BYTES_MAX, encode, encode_within};
use super::step::{Stepper, run};
use super::tracker::{Point, Tracker, digest_of_input};
use crate::Seq;
use crate::codec::message::Message;
use crate::codec::stop::Stop;
use crate::codec::stored::Encoding;
use crate::journal::entry::{Entry, Record};
use crate::journal::error::Error as JournalError;

/// A large state is measured again after twice as many records as the last time, up to so many.
const UNMEASURED_MAX: u32 = 1024;

/// Runs a machine without a disk, a thread or a clock. Its time begins in 1970, and moves only when the test says so.
///
/// Each input, output and event passes through its encoding. So does the state after each record, while it has at most
/// 256 KiB. [The manual](super#tests) has an example.
///
/// # Panics
///
/// A panic of the machine reaches the test. Each method that applies a record also panics if one of these values does
/// not come back from its encoding, and names the cause.
pub struct TestMachine<M: StateMachine> {
    machine: M,
    stepper: Stepper<M>,
    tracker: Tracker,
    emitted: u64,
    events: Vec<M::Event>,
    /// How many records have followed the last reload.
    unreloaded: u32,
}

impl<M: StateMachine> TestMachine<M> {
    /// Begins with this state, as a new directory would load it.
    ///
    /// # Panics
    ///
    /// If the state cannot be saved, or if two versions of the machine have the same schema.
    #[track_caller]
    pub fn new(machine: M) -> Self {
        let loaded = check_schemas::<M>(&mut Vec::new()).and_then(|()| encode(&machine, Seq::ZERO));
        Self {
            machine: or_panic(loaded, "the machine does not open").copy.state,
            stepper: Stepper::new(),
            tracker: Tracker::new(
                Point::first(SystemTime::UNIX_EPOCH),
                Some(Settings::default().limits),
            ),
            emitted: 0,
            events: Vec::new(),
            unreloaded: 0,
        }
    }

    /// Returns the state.
    pub fn state(&self) -> &M {
        &self.machine
    }

    /// Returns the events since the last call of this, as a consumer gets them.
    pub fn take_events(&mut self) -> Vec<M::Event> {
        std::mem::take(&mut self.events)
    }

    /// Applies an input at the present time, under the next number. Returns its output.
    #[track_caller]
    pub fn call(&mut self, input: M::Input) -> M::Output {
        self.apply(self.next(Record::Message(input))).expect("an input has an output")
    }

    /// Applies an input once for its key, and returns the output of the first call.
    ///
    /// Keys have the default limits of a [`Builder`](super::Builder), and age with the time of the test.
    ///
    /// # Errors
    ///
    /// Those that [`Durable::call_once`](super::Durable::call_once) has for this key and this input.
    #[track_caller]
    pub fn call_once(
        &mut self,
        key: impl AsRef<str>,
        input: M::Input,
    ) -> Result<M::Output, CallError> {
        let text = key.as_ref();
        check_text(text)?;
        if let Some(kept) = self.tracker.keys.get(text) {
            return self.stepper.answer_repeat(kept, self.tracker.version, &input);
        }
        let uptime =
            self.tracker.point.time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let key =
            Key { text: text.into(), uptime: uptime.as_secs().try_into().unwrap_or(u32::MAX) };
        if !self.tracker.keys.make_room(key.uptime, 0, &Settings::default().limits) {
            return Err(Refusal::TooManyKeys.into());
        }

        let input = self.pass(&input)?;
        let input_digest = digest_of_input(&input);
        let output = self.run(self.next(Record::Message(input))).expect("an input has an output");
        self.stepper.keep(&mut self.tracker, key, input_digest, Some(&output));
        Ok(output)
    }

    /// Notifies the machine that a further input has lost so many messages. 0 stands for an unknown count.
    #[track_caller]
    pub fn gap(&mut self, missed: u64) {
        self.run(self.next(Record::Gap(missed)));
    }

    /// Lets time pass. Each timer fires at its deadline.
    #[track_caller]
    pub fn advance(&mut self, time: Duration) {
        self.advance_to(self.tracker.point.time + time);
    }

    /// Lets time pass up to a point, unless that is in the past. Each timer fires at its deadline.
    #[track_caller]
    pub fn advance_to(&mut self, end: SystemTime) {
        let end = end.max(self.tracker.point.time);
        while let Some(deadline) = self.machine.next_timer().filter(|it| *it <= end) {
            let time = self.tracker.point.time.max(deadline);
            self.run(Entry { time, ..self.next(Record::Tick) });
            assert!(
                self.machine.next_timer().is_none_or(|next| next > time),
                "`on_timer` has left a timer that is due"
            );
        }
        self.tracker.point.time = end;
    }

    /// Applies an entry under its own number and time, such as one of a bare journal. Returns the output of an input.
    #[track_caller]
    pub fn apply(&mut self, mut entry: Entry<M::Input>) -> Option<M::Output> {
        if let Record::Message(input) = &mut entry.record {
            *input = or_panic(self.pass(input), "the machine refuses the input");
        }
        self.run(entry)
    }

    /// Replaces the state with what a restart would load from its snapshot, however large it is.
    ///
    /// # Errors
    ///
    /// [`Snapshot`](super::Error::Snapshot) if the state cannot be saved, or would come back changed.
    pub fn restart(&mut self) -> Result {
        self.machine = encode(&self.machine, self.tracker.point.seq)?.copy.state;
        Ok(())
    }

    fn next(&self, record: Record<M::Input>) -> Entry<M::Input> {
        let Point { seq, time, .. } = self.tracker.point;
        Entry { seq: Seq::new(seq.get() + 1), time, record }
    }

    /// Returns an input as it comes back from the journal.
    fn pass(&self, input: &M::Input) -> Result<M::Input, Refusal> {
        let seq = self.next(Record::Tick).seq;
        self.stepper
            .inputs
            .pass(input)
            .map_err(|cause| Refusal::BadInput(Arc::new(JournalError::of_encoding(seq, cause))))
    }

    #[track_caller]
    fn run(&mut self, Entry { seq, time, record }: Entry<M::Input>) -> Option<M::Output> {
        self.tracker.enter(seq, time);
        let Stepper { cx, outputs, events, .. } = &mut self.stepper;
        cx.begin(seq, time, self.emitted);
        let output = run(&mut self.machine, cx, record);
        for (number, event) in cx.take_events() {
            self.emitted = number;
            self.events.push(through(
                events,
                &event,
                "an event does not come back from its encoding",
            ));
        }
        // The first caller gets the output itself, and only a repeat gets the copy.
        if let Some(output) = &output {
            through(outputs, output, "the output does not come back from its encoding");
        }
        self.reload();
        output
    }

    #[track_caller]
    fn reload(&mut self) {
        self.unreloaded += 1;
        if self.unreloaded.is_power_of_two() || self.unreloaded.is_multiple_of(UNMEASURED_MAX) {
            let encoded = encode_within(
                &self.machine,
                self.tracker.point.seq,
                SMALL_BYTES_MAX,
                &Stop::default(),
            );
            if let Some(encoded) = or_panic(encoded, "the state cannot be saved") {
                self.machine = encoded.copy.state;
                self.unreloaded = 0;
            }
        }
    }
}

#[track_caller]
fn through<T: Message>(encoding: &mut Encoding<T>, value: &T, failure: &str) -> T {
    let mut bytes = Vec::new();
    encoding.write(value, &mut bytes);
    or_panic(encoding.read(&bytes), failure)
}

#[track_caller]
fn or_panic<T>(result: Result<T, impl fmt::Display>, failure: &str) -> T {
    match result {
        Ok(value) => value,
        Err(cause) => panic!("{failure}: {cause}"),
    }
}

impl<M: StateMachine> fmt::Debug for TestMachine<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Point { seq, time, .. } = self.tracker.point;
        f.debug_struct("TestMachine")
            .field("seq", &seq)
            .field("time", &time)
            .finish_non_exhaustive()
    }
}
