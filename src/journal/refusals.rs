//! The messages that the writer has refused: their causes, and whether a caller has learnt of each.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::error::Error;
use crate::Seq;

/// The causes of so many refusals are kept.
const KEPT_MAX: usize = 4096;

#[derive(Default)]
pub(super) struct Refusals {
    kept: BTreeMap<Seq, Refusal>,
    /// The first refusal that was forgotten before a wait had reported it.
    forgotten: Option<Error>,
}

struct Refusal {
    cause: Error,
    is_reported: bool,
}

impl Refusals {
    pub(super) fn add(&mut self, seq: Seq, cause: Error, is_reported: bool) {
        self.kept.insert(seq, Refusal { cause, is_reported });
        if self.kept.len() > KEPT_MAX
            && let Some((_, Refusal { cause, is_reported: false })) = self.kept.pop_first()
        {
            self.forgotten.get_or_insert(cause);
        }
    }

    /// A wait for these numbers fails.
    pub(super) fn report(&mut self, seqs: RangeInclusive<Seq>) {
        self.kept.range_mut(seqs).for_each(|(_, refusal)| refusal.is_reported = true);
    }

    /// Returns the error for a number that is not stored.
    pub(super) fn cause_of(&self, seq: Seq) -> Error {
        self.kept.get(&seq).map_or(Error::NotStored { seq }, |refusal| refusal.cause.clone())
    }

    pub(super) fn first_unreported(&self) -> Option<Error> {
        let kept = || self.kept.values().find(|it| !it.is_reported).map(|it| &it.cause);
        self.forgotten.as_ref().or_else(kept).cloned()
    }
}
