//! The error of claiming bytes from an arena.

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

impl_error! {
    ClaimError {
        Self::Full => "the arena is full: its frames are still in use",
        Self::TooLong { len, max } => format_args!("a claim of {len} bytes is above the limit of {max}"),
    }
}
