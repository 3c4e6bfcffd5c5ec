//! The state on its way through its encoding.
//!
//! **A loaded copy is not the live state.** serde drops skipped fields, and a slab comes back with its free slots in
//! another order. So at a *reload*, the writer replaces its own state with the copy that its encoding gives, and saves
//! those bytes. The next record says so, and each copy of the machine that reads it does the same.

use std::fmt::Display;

use super::error::{Error, Result};
use super::machine::StateMachine;
use super::tracker::Tracker;
use crate::Seq;
use crate::codec::error::{Error as CodecError, catching};
use crate::codec::stop::Stop;
use crate::codec::stored::{CHANGED, Decoded, Encoding};
use crate::sync::drop_catching;

/// A state with at most so many bytes is *small*: it is reloaded without a further reason.
pub(super) const SMALL_BYTES_MAX: usize = 256 << 10;

/// The containers of these crates choose their next key by an order that they do not save.
const CRATES_OF_SLABS: [&str; 2] = ["slab", "slotmap"];

/// A state as a restart gets it.
pub(super) struct Loaded<M> {
    pub(super) state: M,
    pub(super) has_slab: bool,
}

impl<M> From<Decoded<M>> for Loaded<M> {
    fn from(Decoded { value, collections }: Decoded<M>) -> Self {
        Self { state: value, has_slab: CRATES_OF_SLABS.iter().any(|it| collections.has_crate(it)) }
    }
}

/// The bytes of a state, which are known to bring it back, and the copy that they give.
pub(super) struct Encoded<M> {
    pub(super) bytes: Vec<u8>,
    pub(super) copy: Loaded<M>,
}

pub(super) fn load<M: StateMachine>(seq: Seq, bytes: &[u8]) -> Result<Loaded<M>> {
    let load = || {
        let mut decoded = Encoding::<M>::new().read_with_types(bytes)?;
        decoded.value.on_load();
        Ok(decoded.into())
    };
    catching::<_, CodecError>(load).map_err(|cause| misfit(seq, cause))
}

/// Returns none if the state has more than `bytes_max`, or if the work was stopped.
pub(super) fn encode_within<M: StateMachine>(
    state: &M,
    seq: Seq,
    bytes_max: usize,
    stop: &Stop,
) -> Result<Option<Encoded<M>>> {
    let encoded = catching(|| Encoding::new().write_and_read(state, bytes_max, stop, M::on_load));
    let encoded = encoded.map_err(|cause| match cause.to_string() {
        cause if cause == CHANGED => misfit(seq, cause + "; or `on_load` changes a stored field"),
        cause => misfit(seq, cause),
    })?;
    Ok(encoded.map(|(bytes, copy)| Encoded { bytes, copy: copy.into() }))
}

pub(super) fn encode<M: StateMachine>(state: &M, seq: Seq) -> Result<Encoded<M>> {
    Ok(encode_within(state, seq, usize::MAX, &Stop::default())?
        .expect("nothing stops the encoding"))
}

/// Reloads a state until it has done so as often as the writer's, since the last record.
pub(super) fn reload_up_to<M: StateMachine>(
    state: &mut M,
    tracker: &mut Tracker,
    reloads: u32,
) -> Result {
    while tracker.reloads < reloads {
        let copy = encode(state, tracker.point.seq)?.copy;
        drop_catching(replace(state, tracker, copy), &mut None);
    }
    Ok(())
}

/// Reloads a state, unless that has happened since the last record, or it has more than `bytes_max`.
///
/// A state that cannot be encoded stays as it is, since the next version may mend it.
pub(super) fn reload_once<M: StateMachine>(state: &mut M, tracker: &mut Tracker, bytes_max: usize) {
    if tracker.reloads == 0
        && let Ok(Some(encoded)) =
            encode_within(state, tracker.point.seq, bytes_max, &Stop::default())
    {
        drop_catching(replace(state, tracker, encoded.copy), &mut None);
    }
}

/// Completes a reload. Returns the state that it has replaced.
pub(super) fn replace<M>(state: &mut M, tracker: &mut Tracker, copy: Loaded<M>) -> M {
    tracker.reloads += 1;
    tracker.has_slab = copy.has_slab;
    std::mem::replace(state, copy.state)
}

/// Returns why a state is reloaded at any size, if it is.
pub(super) fn reason_to_reload<M: StateMachine>(tracker: &Tracker) -> Option<&'static str> {
    if M::ALWAYS_RELOADS {
        Some("the machine asks for it")
    } else if tracker.has_slab {
        Some("it has a type of `slab` or `slotmap`")
    } else {
        tracker.has_differed.then_some("a replay has differed")
    }
}

/// Returns up to which size a state is reloaded.
pub(super) fn reload_bytes_max<M: StateMachine>(tracker: &Tracker) -> usize {
    if reason_to_reload::<M>(tracker).is_some() { usize::MAX } else { SMALL_BYTES_MAX }
}

fn misfit(seq: Seq, cause: impl Display) -> Error {
    Error::Snapshot { seq, cause: cause.to_string() }
}
