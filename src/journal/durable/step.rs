//! Applies one record. Each recorded input is applied, whatever its key is, so no setting changes a replay.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::call::Call;
use super::error::{Error, Result};
use super::machine::{Context, StateMachine};
use super::tracker::{Tracker, digest_of_input};
use crate::Seq;
use crate::codec::error::panic_message;
use crate::journal::entry::{Entry, Record};

pub(super) type CallOf<M> = Call<<M as StateMachine>::Input, <M as StateMachine>::Output>;

/// Returns the output, if the record is an input. The context keeps the events. After a panic, the state is spoilt.
pub(super) fn step<M: StateMachine>(
    machine: &mut M,
    tracker: &mut Tracker,
    cx: &mut Context<M>,
    Entry { seq, time, record }: Entry<CallOf<M>>,
) -> Result<Option<M::Output>> {
    let mut keyed = None;
    let record = match record {
        Record::Message(Call { digest, key, input, .. }) => {
            digest.map_or(Ok(()), |recorded| tracker.check(recorded))?;
            keyed =
                key.filter(|_| tracker.limits.is_some()).map(|key| (key, digest_of_input(&input)));
            Record::Message(input)
        }
        Record::Tick => Record::Tick,
        Record::Gap(missed) => Record::Gap(missed),
    };

    cx.begin(seq, time, tracker.events.last());
    let is_applied = tracker.enter(seq, time);
    let output = if is_applied { catching_at(seq, || run(machine, cx, record))? } else { None };

    cx.events().iter().for_each(|event| tracker.add_event(event));
    if let Some(output) = &output {
        tracker.add_output(output);
    }
    if let Some((key, input_digest)) = keyed {
        tracker.add_key(key, input_digest, output.as_ref());
    }
    Ok(output)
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
