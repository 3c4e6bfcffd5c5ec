//! The error of claiming bytes from an arena.

use std::fmt;

/// Why an [`Arena`](crate::Arena) has no bytes for a claim without allocating.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum ClaimError {
    /// Frames keep too much of the arena's memory in use. The claim can succeed when some of them were dropped.
    Full,
    /// The claim can never succeed.
    TooLong {
        /// The length of the claim.
        len: usize,
        /// The greatest possible length.
        max: usize,
    },
}

impl fmt::Display for ClaimError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full => f.write_str("the arena is full: its frames are still in use"),
            Self::TooLong { len, max } => {
                write!(f, "a claim of {len} bytes is above the limit of {max}")
            }
        }
    }
}

impl std::error::Error for ClaimError {}
