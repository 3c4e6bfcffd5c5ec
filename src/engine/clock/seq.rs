//! `Seq`: a sequence number.

use std::fmt;

/// The sequence number of an event.
///
/// The numbers of an engine are dense, start at 1 (or after the chosen one), and are never reused.
///
/// ```
/// use mainspring::Seq;
/// assert!(Seq::ZERO < Seq::new(1));
/// assert_eq!(Seq::new(7).get(), 7);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(transparent))]
pub struct Seq(u64);

impl Seq {
    /// Before the first event.
    pub const ZERO: Self = Self(0);

    /// After every event: the progress of a receiver that will handle nothing more.
    pub const MAX: Self = Self(u64::MAX);

    /// Makes the sequence number with this value.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the value.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Seq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<Seq> for u64 {
    fn from(seq: Seq) -> Self {
        seq.0
    }
}

impl From<u64> for Seq {
    fn from(number: u64) -> Self {
        Self(number)
    }
}
