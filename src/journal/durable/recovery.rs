//! From a history to the state of the program's machine. Each earlier version replays its own records.

use super::error::{Error, Result};
use super::history::{History, Records};
use super::machine::{Context, Previous, StateMachine};
use super::snapshot::Draft;
use super::step::{CallOf, step};
use crate::base::log;
use crate::codec::error::{Error as CodecError, catching};

impl<M: StateMachine> Previous<M> {
    /// Names the machine `Old` by the function that converts its state.
    ///
    /// The function runs at each start and for each snapshot, until `M` has saved one. So it has to give the same
    /// result each time. The keys and the kept events stay, and `M` reads these by the names of their fields.
    ///
    /// `M` cannot read an output or event with a field that its type lacks: a repeat fails as
    /// [`Applied`](super::CallError::Applied), and the event is [`Lost`](Error::Lost). So give a renamed field an
    /// `alias`, and keep a removed one with `#[serde(default, skip_serializing)]`.
    ///
    /// The two machines need different schemas, or the program does not build:
    ///
    /// ```compile_fail,E0080
    /// # use mainspring::journal::durable::{Context, Previous, StateMachine};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Till<const UNIT: u32>(u32);
    /// impl<const UNIT: u32> StateMachine for Till<UNIT> {
    ///     const SCHEMA: &str = "till/1";
    /// #   type Input = ();
    /// #   type Output = ();
    /// #   type Event = ();
    /// #   fn apply(&mut self, (): (), _: &mut Context<Self>) {}
    /// }
    /// Previous::new(|euros: Till<100>| Till::<1>(euros.0 * 100));
    /// ```
    pub fn new<Old: StateMachine>(convert: impl FnOnce(Old) -> M + 'static) -> Self {
        const {
            let is_new = !is_equal(Old::SCHEMA.as_bytes(), M::SCHEMA.as_bytes());
            assert!(is_new, "a new version needs another `SCHEMA` than the previous one");
        }
        Self(Box::new(|history| {
            let old = last_state::<Old>(history)?;
            history.tracker.note_upgrade();
            catching::<_, CodecError>(|| Ok(convert(old))).map_err(Error::of_program)
        }))
    }
}

/// `==` for constants.
const fn is_equal(mut left: &[u8], mut right: &[u8]) -> bool {
    while let ([a, left_rest @ ..], [b, right_rest @ ..]) = (left, right)
        && *a == *b
    {
        (left, right) = (left_rest, right_rest);
    }
    left.is_empty() && right.is_empty()
}

/// Returns the state in front of the first record that `M` has to replay.
pub(super) fn first_state<M: StateMachine>(history: &mut History) -> Result<M> {
    if let Some(snapshot) = history.snapshot.take_if(|it| it.schema == M::SCHEMA) {
        return snapshot.state();
    }
    let converted = M::previous().map(|previous| previous.0(history));
    match &history.snapshot {
        // No version has taken it.
        Some(snapshot) => {
            Err(Error::OtherMachine { expected: M::SCHEMA.into(), found: snapshot.schema.clone() })
        }
        None => converted.expect("only an earlier version can have taken the snapshot"),
    }
}

/// Replays the records of `M`. Returns the later ones.
pub(super) fn replay<M: StateMachine>(
    machine: &mut M,
    history: &mut History,
) -> Result<Records<CallOf<M>>> {
    let mut cx = Context::new();
    history.replay(M::SCHEMA, |tracker, entry| step(machine, tracker, &mut cx, entry).map(drop))
}

/// Returns the state of an earlier version behind its last record.
fn last_state<M: StateMachine>(history: &mut History) -> Result<M> {
    let mut machine = first_state::<M>(history)?;
    let before = history.tracker.point.seq;
    match replay(&mut machine, history) {
        // A later version has the next record.
        Err(Error::OtherMachine { .. }) => {}
        Err(error) => return Err(error),
        // The snapshot is of this version, so that it can still start.
        Ok(_) if history.is_for_writer && history.tracker.point.seq > before => {
            match Draft::new(M::SCHEMA, &history.tracker, &machine).and_then(Draft::read_back::<M>)
            {
                Ok(bytes) => history.boundary = Some(bytes),
                // The conversion may mend the state.
                Err(error) => {
                    log!(WARN, cause = error; "the new version saves the snapshot, so the old one cannot start again");
                    history.tracker.is_repaired = true;
                }
            }
        }
        Ok(_) => {}
    }
    Ok(machine)
}
