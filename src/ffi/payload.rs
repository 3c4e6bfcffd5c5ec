//! `Payload`: a message of a channel of bytes.
//!
//! Each store into a lane waits for a cache line of the other core, so a message has to take as few stores as its bytes
//! do. An enum with the same contents has measured a fifth slower.

use std::mem::ManuallyDrop;

use crate::{Arena, Frame};

/// A message with so many bytes stands in its lane. A longer one is a frame.
const INLINE_MAX: usize = 64;

#[repr(C)]
pub(super) struct Payload {
    /// `frame` if `len` is above [`INLINE_MAX`], and otherwise `inline`.
    place: Place,
    len: usize,
}

#[repr(C)]
union Place {
    inline: [u8; INLINE_MAX],
    frame: ManuallyDrop<Frame>,
}

impl Payload {
    /// Copies the bytes. The first long message makes the arena.
    #[inline]
    pub(super) fn new(data: &[u8], arena: &mut Option<Arena>) -> Self {
        match <&[u8; INLINE_MAX]>::try_from(data) {
            Ok(full) => Self::of_array(full),
            Err(_) if data.len() < INLINE_MAX => Self::of_short(data),
            Err(_) => arena.get_or_insert_default().copy(data).into(),
        }
    }

    /// A copy of a constant length is a few instructions, and any other one a call.
    #[inline(always)]
    pub(super) fn of_array<const LEN: usize>(data: &[u8; LEN]) -> Self {
        const { assert!(LEN <= INLINE_MAX) };
        let mut inline = [0; INLINE_MAX];
        inline[..LEN].copy_from_slice(data);
        Self { place: Place { inline }, len: LEN }
    }

    #[inline]
    fn of_short(data: &[u8]) -> Self {
        let mut inline = [0; INLINE_MAX];
        inline[..data.len()].copy_from_slice(data);
        Self { place: Place { inline }, len: data.len() }
    }

    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        if self.len > INLINE_MAX {
            // SAFETY: with this length, the place is a frame.
            unsafe { &self.place.frame }
        } else {
            // SAFETY: with this length, the place is inline.
            unsafe { &self.place.inline[..self.len] }
        }
    }
}

impl From<Frame> for Payload {
    #[inline]
    fn from(frame: Frame) -> Self {
        match frame.len() {
            ..=INLINE_MAX => Self::of_short(&frame),
            len => Self { place: Place { frame: ManuallyDrop::new(frame) }, len },
        }
    }
}

impl Drop for Payload {
    #[inline]
    fn drop(&mut self) {
        if self.len > INLINE_MAX {
            // SAFETY: with this length, the place is a frame.
            let frame = unsafe { &mut self.place.frame };
            // SAFETY: nothing uses the frame after the drop of its payload.
            unsafe { ManuallyDrop::drop(frame) };
        }
    }
}
