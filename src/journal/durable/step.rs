//! Applies one record. Each recorded input is applied, whatever its key is, so no setting changes a replay.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::call::{Call, Key};
use super::call_codec::CallCodec;
use super::error::{CallError, Error, Refusal, Result};
use super::keys::Kept;
use super::machine::{Context, StateMachine};
use super::state::reload_up_to;
use super::tracker::{Tracker, digest_of_input};
use crate::Seq;
use crate::codec::error::panic_message;
use crate::codec::stored::Encoding;
use crate::journal::entry::{Entry, MachineFormat, Record};

pub(super) type CallOf<M> = Call<<M as StateMachine>::Input, <M as StateMachine>::Output>;

/// What applying needs beside the machine and its tracker.
pub(super) struct Stepper<M: StateMachine> {
    /// It keeps the events of the last record.
    pub(super) cx: Context<M>,
    pub(super) inputs: CallCodec,
    pub(super) outputs: Encoding<M::Output>,
    pub(super) events: Encoding<M::Event>,
    /// The last output or event, as it is kept.
    encoded: Vec<u8>,
}

impl<M: StateMachine> Stepper<M> {
    pub(super) fn new() -> Self {
        Self {
            cx: Context::new(),
            inputs: CallCodec::new::<M::Input>(MachineFormat::NEWEST),
            outputs: Encoding::new(),
            events: Encoding::new(),
            encoded: Vec::new(),
        }
    }

    /// Returns the output, if the record is an input. After a panic, the state is spoilt.
    pub(super) fn step(
        &mut self,
        machine: &mut M,
        tracker: &mut Tracker,
        Entry { seq, time, record }: Entry<CallOf<M>>,
    ) -> Result<Option<M::Output>> {
        let mut keyed = None;
        let record = match record {
            Record::Message(Call { digest, reloads, key, record, .. }) => {
                digest.map_or(Ok(()), |recorded| tracker.check(recorded))?;
                reload_up_to(machine, tracker, reloads)?;
                if let (Some(key), Record::Message(input), Some(_)) = (key, &record, tracker.limits)
                {
                    keyed = Some((key, digest_of_input(input)));
                }
                record
            }
            Record::Tick => Record::Tick,
            Record::Gap(missed) => Record::Gap(missed),
        };

        self.cx.begin(seq, time, tracker.events.last());
        let is_applied = tracker.enter(seq, time);
        let output = if is_applied {
            catching_at(seq, || run(machine, &mut self.cx, record))?
        } else {
            None
        };

        for event in self.cx.events() {
            if tracker.limits.is_some() {
                self.events.write(event, &mut self.encoded);
            }
            tracker.add_event(event, &self.encoded);
        }
        if let Some(output) = &output {
            tracker.add_output(output);
        }
        if let Some((key, input_digest)) = keyed {
            self.keep(tracker, key, input_digest, output.as_ref());
        }
        Ok(output)
    }

    /// Keeps a key with the output of its call. A record that was skipped has none.
    pub(super) fn keep(
        &mut self,
        tracker: &mut Tracker,
        key: Key,
        input_digest: u64,
        output: Option<&M::Output>,
    ) {
        let output = output.map(|output| {
            self.outputs.write(output, &mut self.encoded);
            self.encoded[..].into()
        });
        tracker.add_key(key, input_digest, output);
    }

    /// Whether an input repeats the one that the machine has got, which had this digest.
    pub(super) fn is_repeat(&self, input: &M::Input, first_digest: u64) -> bool {
        // The machine has got a decoded copy, in which a field that is never read has its default.
        let decoded = || self.inputs.pass(input).ok();
        digest_of_input(input) == first_digest
            || decoded().is_some_and(|it| digest_of_input(&it) == first_digest)
    }

    /// Returns the answer to a call whose key is kept.
    pub(super) fn answer_repeat(
        &self,
        kept: &Kept,
        version: u32,
        input: &M::Input,
    ) -> Result<M::Output, CallError> {
        if kept.version == version && !self.is_repeat(input, kept.input_digest) {
            return Err(CallError::KeyReused);
        }
        self.first_answer(kept)
    }

    pub(super) fn first_answer(&self, kept: &Kept) -> Result<M::Output, CallError> {
        match kept.output.as_deref().ok_or(Refusal::Skipped)? {
            [] => Err(CallError::Applied),
            bytes => self
                .outputs
                .read(bytes)
                .map_err(|it| CallError::Unreadable { cause: it.to_string() }),
        }
    }
}

/// Calls the machine for a record: first its timers.
pub(super) fn run<M: StateMachine>(
    machine: &mut M,
    cx: &mut Context<M>,
    record: Record<M::Input>,
) -> Option<M::Output> {
    if machine.next_timer().is_some_and(|deadline| deadline <= cx.time()) {
        machine.on_timer(cx);
    }
    let mut output = None;
    match record {
        Record::Message(input) => output = Some(machine.apply(input, cx)),
        Record::Gap(missed) => machine.on_gap((missed > 0).then_some(missed), cx),
        Record::Tick => {}
    }
    // A deadline that cannot be computed is the fault of this record, and not of the next.
    machine.next_timer();
    output
}

/// Runs the machine's code for a record.
pub(super) fn catching_at<R>(seq: Seq, run: impl FnOnce() -> R) -> Result<R> {
    catch_unwind(AssertUnwindSafe(run))
        .map_err(|panic| Error::Panicked { seq, message: panic_message(&*panic).into() })
}
