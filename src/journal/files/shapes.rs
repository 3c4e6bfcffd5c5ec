//! The shapes of the types that have written a journal.
//!
//! Before a record that the last shape does not describe, a writer stores `N.shape`, and begins the segment `N.log`. So
//! a reader has to look for a new shape only when it enters a segment. A shape without a record binds nothing.

use super::folder::{Folder, Listing, shape_name};
use super::format::{Id, SegmentHeader};
use super::framed::Framed;
use crate::Seq;
use crate::journal::entry::Schema;
use crate::journal::error::Result;

/// The content of `N.shape`, with its N.
#[derive(Clone)]
pub(super) struct Shape {
    pub(super) after: Seq,
    pub(super) content: Vec<u8>,
}

impl Shape {
    /// Returns a segment's header for a stream. Each one has the shape, since a new mirror may begin there.
    pub(super) fn behind(header: &SegmentHeader, shape: Option<&Self>) -> Vec<u8> {
        let mut bytes = header.encode();
        if let Some(shape) = shape {
            bytes.extend(shape.after.get().to_le_bytes());
            bytes.extend(&shape.content);
        }
        bytes
    }

    pub(super) fn write(&self, folder: &Folder, id: Id) -> Result {
        Framed::Shape(self.after).write(folder, id, &self.content)
    }
}

/// Returns what stands in front of a shape in its file.
pub(super) fn prefix_of(schema: &Schema) -> Vec<u8> {
    [&[schema.name.len() as u8], schema.name.as_bytes()].concat()
}

impl Listing {
    /// Returns how many shapes lie wholly in front of this segment.
    pub(super) fn shapes_before(&self, segment: Seq) -> usize {
        self.shapes.partition_point(|after| *after <= segment).saturating_sub(1)
    }
}

impl Folder {
    /// Reads the shape that applies to the record with this number.
    pub(super) fn shape_of(&self, id: Id, listing: &Listing, seq: Seq) -> Result<Option<Shape>> {
        let Some(&after) = listing.shapes.iter().rfind(|after| **after < seq) else {
            return Ok(None);
        };
        Ok(Framed::Shape(after).read(self, id)?.map(|content| Shape { after, content }))
    }

    /// Removes the shapes that have no record, in a journal that ends at `last`.
    pub(super) fn remove_unused_shapes(&self, listing: &Listing, last: Seq) -> Result {
        for &after in listing.shapes.iter().filter(|after| **after >= last) {
            self.remove(&shape_name(after))?;
            self.sync_names()?;
        }
        Ok(())
    }
}
