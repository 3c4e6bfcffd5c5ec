//! Tries a writer's type on the stored records, so that it never records behind something that it cannot read.
//!
//! A shape begins with the record that has made it grow. So the first record of each shape shows the parts that no
//! trace reaches. The records after the newest snapshot are all decoded only in doubt: where the type lacks a variant
//! of the shape, or has not met one of its parts. JSON has no shapes, and is always in doubt. So are the
//! records of a writer before 0.2.0, whose shapes may lack parts.
//!
//! No shape tells a date from another text. So the first of these records are decoded in any case.

use super::cursor::Cursor;
use super::folder::{Folder, Listing, segment_name};
use super::format::{Head, Id};
use super::message_type::MessageType;
use crate::Seq;
use crate::codec::named::{Codec, JSON};
use crate::journal::entry::Record;
use crate::journal::error::{Error, Result, damage_apart};

/// A journal without a snapshot may be a plain log of any size, so only about so much of it is in doubt.
const UNSAVED_BYTES_MAX: u64 = 64 << 20;

/// So many messages after the newest snapshot are decoded without a doubt.
const SAMPLES: usize = 256;

pub(super) struct Trial<'a, T> {
    pub(super) folder: &'a Folder,
    pub(super) id: Id,
    pub(super) listing: &'a Listing,
    pub(super) head: Head,
    pub(super) messages: &'a mut MessageType,
    pub(super) codec: &'a dyn Codec<T>,
}

impl<T: 'static> Trial<'_, T> {
    /// Fails if the type would misread a record. Otherwise returns why it cannot read one after the newest snapshot.
    pub(super) fn run(mut self) -> Result<Option<Error>> {
        let (listing, last) = (self.listing, self.head.last);
        let saved = listing.snapshots.last().copied();
        if !self.messages.has_shapes() && self.messages.schema.codec != JSON {
            return Ok(None);
        }
        let recent = saved.map_or_else(|| self.find_last_segments(), Ok)?;
        if self.messages.schema.codec == JSON {
            return self.decode(recent, last, |_| true);
        }

        let first = listing.segments.first().copied().unwrap_or_default();
        let shapes = &listing.shapes[listing.shapes_before(first)..];
        let shapeless_end = shapes.first().map_or(last, |after| last.min(*after));
        let mut unreadable = self.decode(recent.max(first), shapeless_end, |_| true)?;
        let mut samples_left = SAMPLES;
        for (index, &after) in shapes.iter().enumerate().filter(|(_, after)| **after < last) {
            let end = shapes.get(index + 1).map_or(last, |next| last.min(*next));
            self.messages.enter_shape(self.folder, self.id, after)?;
            if after >= first && self.messages.is_in_doubt() {
                self.decode(after, end, |_| false)?;
            }
            if unreadable.is_none() && (samples_left > 0 || self.messages.is_in_doubt()) {
                let unsaved = after.max(first).max(saved.unwrap_or_default());
                unreadable = self.decode(unsaved, end, |messages| {
                    samples_left = samples_left.saturating_sub(1);
                    samples_left > 0 || messages.is_in_doubt()
                })?;
            }
            if unreadable.is_none() && !self.messages.has_covering_shape() {
                unreadable = self.decode(after.max(first).max(recent), end, |_| true)?;
            }
            self.messages.compare()?;
        }
        Ok(unreadable)
    }

    /// Returns the name of the segment from which on the journal has at least [`UNSAVED_BYTES_MAX`], or of its first.
    fn find_last_segments(&self) -> Result<Seq> {
        let (mut first, mut bytes) = (self.head.last, 0);
        for &after in self.listing.segments.iter().rev() {
            if bytes < UNSAVED_BYTES_MAX {
                bytes +=
                    self.folder.open_file(&segment_name(after))?.map_or(Ok(0), |it| it.size())?;
                first = after;
            }
        }
        Ok(first)
    }

    /// Decodes the messages of the type's schema between two numbers, while that `goes_on`. Returns the first failure.
    ///
    /// Damage ends the decoding, and is left to the readers: a service may start in spite of it.
    fn decode(
        &mut self,
        after: Seq,
        up_to: Seq,
        mut goes_on: impl FnMut(&MessageType) -> bool,
    ) -> Result<Option<Error>> {
        let Self { folder, listing, head, messages, codec, .. } = self;
        let Some(&segment) = listing.segments.iter().rfind(|it| **it <= after && after < up_to)
        else {
            return Ok(None);
        };
        let mut decode_all = || {
            let mut cursor = Cursor::in_segment((*folder).clone(), segment, after)?;
            while cursor.returned() < up_to
                && let Some(entry) = cursor.skim(head)?
            {
                if let Record::Message(bytes) = entry.record
                    && *cursor.schema() == messages.schema
                {
                    let failure = messages.decode(*codec, entry.seq, cursor.bytes(bytes)).err();
                    if failure.is_some() || !goes_on(messages) {
                        return Ok(failure);
                    }
                }
            }
            Ok(None)
        };
        Ok(damage_apart(decode_all())?.unwrap_or(None))
    }
}
