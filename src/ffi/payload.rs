//! `Payload`: a message of a channel of bytes.
//!
//! Each store into a lane waits for a cache line of the other core, so a message has to take as few stores as its bytes
//! do. An enum with the same contents has measured a fifth slower.

use std::mem::ManuallyDrop;

/// A message with so many bytes needs no allocation.
const INLINE_MAX: usize = 64;

#[repr(C)]
pub(super) struct Payload {
    /// `boxed` if `len` is above [`INLINE_MAX`], and otherwise `inline`.
    place: Place,
    len: usize,
}

#[repr(C)]
union Place {
    inline: [u8; INLINE_MAX],
    boxed: ManuallyDrop<Box<[u8]>>,
}

impl Payload {
    #[inline]
    pub(super) fn new(data: &[u8]) -> Self {
        match <&[u8; INLINE_MAX]>::try_from(data) {
            Ok(full) => Self::of_array(full),
            Err(_) => Self::of_other_len(data),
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
    fn of_other_len(data: &[u8]) -> Self {
        let mut inline = [0; INLINE_MAX];
        let place = match inline.get_mut(..data.len()) {
            Some(used) => {
                used.copy_from_slice(data);
                Place { inline }
            }
            None => Place { boxed: ManuallyDrop::new(data.into()) },
        };
        Self { place, len: data.len() }
    }

    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        if self.len > INLINE_MAX {
            // SAFETY: with this length, the place is boxed.
            unsafe { &self.place.boxed }
        } else {
            // SAFETY: with this length, the place is inline.
            unsafe { &self.place.inline[..self.len] }
        }
    }
}

impl Drop for Payload {
    #[inline]
    fn drop(&mut self) {
        if self.len > INLINE_MAX {
            // SAFETY: with this length, the place is boxed.
            let boxed = unsafe { &mut self.place.boxed };
            // SAFETY: nothing uses the box after the drop of its payload.
            unsafe { ManuallyDrop::drop(boxed) };
        }
    }
}
