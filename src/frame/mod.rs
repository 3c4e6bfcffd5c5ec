//! Frames: bytes of any length as an ordinary message.
//!
//! ```text
//!   Arena ──claim(len)──▶ Claim ──commit(len)──▶ Frame ──▶ any sender … any receiver ──drop──▶ the memory is free
//! ```
//!
//! A sending thread writes into the memory of its arena, and sends a frame of two words that points there. So the
//! engine needs no second kind of channel, and copies no bytes.
//!
//! In reading order:
//!
//! - [`error`]: why a claim fails.
//! - [`region`]: the memory, and the counts that say which of it is in use. All unsafe code is here.
//! - [`arena`]: which region serves a claim, and the public calls.
//! - [`traits`]: what a frame has in common with a slice.

mod arena;
mod error;
#[expect(
    unsafe_code,
    reason = "one thread writes a part of an allocation while others read the rest"
)]
mod region;
mod traits;

pub use arena::{Arena, Claim};
pub use error::ClaimError;
pub use region::Frame;
