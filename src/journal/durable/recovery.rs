//! From a history to the state of the program's machine. Each earlier version replays its own records.

use std::marker::PhantomData;

use super::deep::{Deep, on_large_stack};
use super::error::{Error, Result};
use super::history::{History, Records};
use super::machine::{AnyState, Previous, StateMachine, Upgrade};
use super::state::{Loaded, SMALL_BYTES_MAX, load, reload_bytes_max, reload_once, reload_up_to};
use super::step::Stepper;
use super::tracker::{Conversion, Tracker};
use crate::codec::error::{Error as CodecError, catching};
use crate::codec::message::Message;
use crate::codec::stored::{Encoding, failure};
use crate::engine::now;
use crate::journal::entry::MachineFormat;

impl<M: StateMachine, O: Message, E: Message> Previous<M, O, E> {
    /// Names the machine `Old` by the function that converts its state.
    ///
    /// The function runs at each start and for each snapshot, until `M` has saved one. So it has to give the same
    /// result each time. The two machines need different schemas, or `open` fails.
    pub fn new<Old>(convert: impl FnOnce(Old) -> M + 'static) -> Self
    where
        Old: StateMachine<Output = O, Event = E>,
    {
        let convert = |old: AnyState| {
            convert(
                old.downcast::<Deep<Old>>()
                    .expect("`previous` always names the same type")
                    .into_inner(),
            )
        };
        let upgrade = Upgrade {
            check_schemas: check_schemas::<Old>,
            recover: |history| Ok(Box::new(last_state::<Old>(history)?)),
            convert: Box::new(convert),
            outputs: None,
            events: None,
        };
        Self { upgrade, kept: PhantomData }
    }

    /// Converts the output of each kept key, for a repeat that comes after the upgrade.
    #[must_use]
    pub fn outputs(
        mut self,
        convert: impl FnMut(O) -> M::Output + 'static,
    ) -> Previous<M, M::Output, E> {
        self.upgrade.outputs = Some(conversion(convert));
        self.outputs_by_name()
    }

    /// Converts each kept event, for a consumer that reads it after the upgrade.
    #[must_use]
    pub fn events(
        mut self,
        convert: impl FnMut(E) -> M::Event + 'static,
    ) -> Previous<M, O, M::Event> {
        self.upgrade.events = Some(conversion(convert));
        self.events_by_name()
    }

    /// States that the new type reads the kept outputs by the names of their fields, and that these mean the same.
    ///
    /// A new field needs `#[serde(default)]`. A field that the new type lacks makes a repeat
    /// [`Unreadable`](super::CallError::Unreadable), so give a renamed field an `alias`.
    #[must_use]
    pub fn outputs_by_name(self) -> Previous<M, M::Output, E> {
        Previous { upgrade: self.upgrade, kept: PhantomData }
    }

    /// States that the new type reads the kept events by the names of their fields, and that these mean the same.
    ///
    /// A new field needs `#[serde(default)]`. A field that the new type lacks makes an event
    /// [`Unreadable`](Error::Unreadable), so give a renamed field an `alias`.
    #[must_use]
    pub fn events_by_name(self) -> Previous<M, O, M::Event> {
        Previous { upgrade: self.upgrade, kept: PhantomData }
    }
}

/// A value that cannot be converted keeps the cause, and delays no start.
fn conversion<Old: Message, New: Message>(
    mut convert: impl FnMut(Old) -> New + 'static,
) -> Conversion {
    let (old, mut new) = (Encoding::new(), Encoding::new());
    Box::new(move |bytes| match catching(|| old.read(bytes).map(&mut convert)) {
        Ok(value) => {
            let mut bytes = Vec::new();
            new.write(&value, &mut bytes);
            bytes
        }
        Err(cause) => failure(&cause),
    })
}

/// Fails if `M` or one of its earlier versions has the schema of a later version.
pub(super) fn check_schemas<M: StateMachine>(later: &mut Vec<&'static str>) -> Result {
    if later.contains(&M::SCHEMA) {
        let schema = M::SCHEMA;
        return Err(Error::of_program(format!(
            "two versions have the schema {schema:?}; give the new one another"
        )));
    }
    later.push(M::SCHEMA);
    M::previous().map_or(Ok(()), |previous| (previous.upgrade.check_schemas)(later))
}

/// Returns the state in front of the first record that `M` has to replay.
pub(super) fn first_state<M: StateMachine>(history: &mut History) -> Result<Deep<M>> {
    if let Some(snapshot) = history.snapshot.take_if(|it| it.schema == M::SCHEMA) {
        let began = now();
        let Loaded { state, has_slab } = load(snapshot.seq, snapshot.state())?;
        history.loading += now() - began;
        history.tracker.has_slab = has_slab;
        // The first format has kept the outputs and events of earlier versions as they were.
        if snapshot.format == MachineFormat::First
            && let Some(previous) = M::previous()
        {
            history.tracker.convert_earlier(previous.upgrade.outputs, previous.upgrade.events);
        }
        return Ok(Deep::new(state));
    }

    let old = M::previous().map(|previous| (previous.upgrade.recover)(history));
    if let Some(snapshot) = &history.snapshot {
        // No version has taken it.
        return Err(Error::OtherMachine {
            expected: M::SCHEMA.into(),
            found: snapshot.schema.clone(),
        });
    }
    let old = old.expect("only an earlier version can have taken the snapshot")?;
    history.tracker.note_upgrade();
    // The conversion may drop a state that was too deep to save.
    on_large_stack(|| upgrade(old, &mut history.tracker))
}

fn upgrade<M: StateMachine>(old: AnyState, tracker: &mut Tracker) -> Result<Deep<M>> {
    let upgraded = catching::<_, CodecError>(|| {
        let Upgrade { convert, outputs, events, .. } =
            M::previous().expect("it has named a version").upgrade;
        let mut state = Deep::new(convert(old));
        state.on_load();
        tracker.convert_earlier(outputs, events);
        Ok(state)
    });
    upgraded.map_err(Error::of_program)
}

/// Replays the records of `M`. Returns the later ones.
pub(super) fn replay<M: StateMachine>(
    machine: &mut M,
    history: &mut History,
) -> Result<Records<M::Input, M::Output>> {
    let mut stepper = Stepper::new();
    history.replay(M::SCHEMA, |tracker, entry| stepper.step(machine, tracker, entry).map(drop))
}

/// Returns the state of an earlier version behind its last record.
fn last_state<M: StateMachine>(history: &mut History) -> Result<Deep<M>> {
    let mut machine = first_state::<M>(history)?;
    match replay(&mut *machine, history) {
        // A later version has the next record, if there is one.
        Ok(_) | Err(Error::OtherMachine { .. }) => {}
        Err(error) => return Err(error),
    }

    // No record tells of a reload here, so each copy has to decide alike: by the state's size, and by a snapshot that
    // a restart would load. What a copy knows of slabs differs, but such a restart has reloaded in any case.
    let saved = history.origin_here()?;
    let tracker = &mut history.tracker;
    reload_up_to(&mut *machine, tracker, saved.map_or(0, |it| it.reloads))?;
    let bytes_max = if saved.is_some() { reload_bytes_max::<M>(tracker) } else { SMALL_BYTES_MAX };
    reload_once(&mut *machine, tracker, bytes_max);
    Ok(machine)
}
