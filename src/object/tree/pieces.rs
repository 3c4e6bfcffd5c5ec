//! Frames and large states in one stream of bytes.
//!
//! A large state is a `Large` frame without data, and then its data in `Piece` frames. Other frames pass between the
//! pieces, so a large state delays no small one. One large state is on its way at a time.

use super::reason::CloseReason;
use crate::object::link::transfer::Transfer;
use crate::object::link::wire::{BATCH, Frame};
use crate::object::state::DataBytes;

/// The most bytes of a message. Its ends need not be those of frames.
pub(super) const MESSAGE_MAX: usize = 64 << 10;
const PIECE: usize = 32 << 10;

#[derive(Default)]
pub(super) struct Outbound {
    pub(super) frames: Vec<u8>,
    /// How many bytes of `frames` are sent.
    taken: usize,
    /// The data of the large state, and how many bytes of it are in frames.
    large: Option<(DataBytes, usize)>,
}

impl Outbound {
    /// How many bytes of frames wait.
    pub(super) fn len(&self) -> usize {
        self.frames.len() - self.taken
    }

    /// Whether the link may write its next batch. Until then, newer states replace older ones.
    pub(super) fn wants_batch(&self) -> bool {
        self.len() < BATCH
    }

    /// Whether a large state has further pieces.
    pub(super) fn is_within_large(&self) -> bool {
        self.large.is_some()
    }

    /// Writes the next piece, of a new large state if the last one is done.
    pub(super) fn write_piece(&mut self, transfer: &mut Transfer) {
        if self.large.is_none()
            && let Some((frame, data)) = transfer.next_large()
        {
            self.frames.extend(frame);
            self.large = Some((data, 0));
        }
        let Some((data, from)) = self.large.take() else { return };
        let to = data.len().min(from + PIECE);
        Frame::Piece.write_with(&data[from..to], &mut self.frames);
        self.large = (to < data.len()).then_some((data, to));
    }

    pub(super) fn take_message(&mut self) -> Option<Vec<u8>> {
        if self.len() > MESSAGE_MAX {
            self.taken += MESSAGE_MAX;
            let message = self.frames[self.taken - MESSAGE_MAX..self.taken].to_vec();
            if self.taken > self.len() {
                self.frames.drain(..std::mem::take(&mut self.taken));
            }
            return Some(message);
        }
        let mut message = std::mem::take(&mut self.frames);
        message.drain(..std::mem::take(&mut self.taken));
        (!message.is_empty()).then_some(message)
    }
}

#[derive(Default)]
pub(super) struct Inbound {
    /// The beginning of a frame whose end has yet to arrive.
    partial: Vec<u8>,
    large: Option<Box<Large>>,
}

/// A large state whose data has yet to arrive. The memory grows with the data, not with the announced length.
struct Large {
    frame: Frame,
    len: usize,
    data: Vec<u8>,
}

impl Inbound {
    /// How many bytes wait for the rest of their large state.
    pub(super) fn large_len(&self) -> usize {
        self.large.as_ref().map_or(0, |large| large.data.len())
    }

    /// How many of these bytes belong to the next frame.
    pub(super) fn frame_len(&self, bytes: &[u8]) -> usize {
        let mut head = self.partial.iter().chain(bytes).copied();
        let Some((low, high)) = head.next().zip(head.next()) else { return bytes.len() };
        bytes.len().min(2 + usize::from(u16::from_le_bytes([low, high])) - self.partial.len())
    }

    /// Passes each whole frame to `handle`, and each `Large` frame when all its data is there.
    pub(super) fn read(
        &mut self,
        bytes: &[u8],
        large_max: usize,
        mut handle: impl FnMut(Frame, &[u8]) -> Result<(), CloseReason>,
    ) -> Result<(), CloseReason> {
        let mut joined = std::mem::take(&mut self.partial);
        let mut rest = bytes;
        if !joined.is_empty() {
            joined.extend_from_slice(bytes);
            rest = &joined;
        }
        while let Some((frame, data)) = Frame::take(&mut rest)? {
            match frame {
                Frame::Large { len, .. } if len > large_max => return Err(CloseReason::TooLarge),
                Frame::Large { .. } if self.large.is_some() => return Err(CloseReason::Malformed),
                Frame::Large { len, .. } => {
                    self.large = Some(Box::new(Large { frame, len, data: Vec::new() }));
                }
                Frame::Piece => {
                    if let Some(large) = self.add_piece(data)? {
                        handle(large.frame, &large.data)?;
                    }
                }
                frame => handle(frame, data)?,
            }
        }

        // A long frame arrives in many calls, and is not copied in each.
        let is_unchanged = !joined.is_empty() && rest.len() == joined.len();
        self.partial = if is_unchanged { joined } else { rest.to_vec() };
        Ok(())
    }

    /// Returns the large state if this piece is its last.
    fn add_piece(&mut self, piece: &[u8]) -> Result<Option<Box<Large>>, CloseReason> {
        let large = self.large.as_mut().filter(|it| it.data.len() + piece.len() <= it.len);
        large.ok_or(CloseReason::Malformed)?.data.extend_from_slice(piece);
        Ok(self.large.take_if(|large| large.data.len() == large.len))
    }
}
