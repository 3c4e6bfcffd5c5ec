//! The shapes of the types that have written a journal.
//!
//! A writer whose type differs from that of the last record stores `N.shape`, and begins the segment `N.log`. So a
//! reader has to look for a new shape only when it enters a segment. A shape without a record behind it binds nothing.

use super::folder::{Folder, Listing, shape_name};
use super::format::{Id, SegmentHeader};
use super::framed::Framed;
use crate::Seq;
use crate::codec::compact::layout_conflict;
use crate::codec::named::Codec;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};

/// The messages that a program writes or reads.
#[derive(Clone)]
pub(in crate::journal) struct MessageType {
    pub(in crate::journal) schema: Schema,
    /// None if the codec has no shapes, or nothing has to be compared.
    pub(in crate::journal) shape: Option<String>,
}

/// The content of `N.shape`, with its N.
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

impl MessageType {
    pub(in crate::journal) fn of<T>(schema: &str, codec: &impl Codec<T>) -> Self {
        let schema = Schema { name: schema.into(), codec: codec.name().into() };
        Self { schema, shape: codec.layout() }
    }

    /// Fails if this type would misread the records of a stored shape. Returns whether that shape is its own.
    pub(super) fn compare(&self, folder: &Folder, id: Id, after: Seq) -> Result<bool> {
        let Some(own) = &self.shape else { return Ok(false) };
        let content = Framed::Shape(after).read(folder, id)?.unwrap_or_default();
        let Some(stored) = content.strip_prefix(&prefix_of(&self.schema)[..]) else {
            return Ok(false);
        };
        if stored == own.as_bytes() {
            return Ok(true);
        }
        match layout_conflict(&String::from_utf8_lossy(stored), own) {
            Some(change) => Err(Error::OtherType { schema: self.schema.name.clone(), change }),
            None => Ok(false),
        }
    }

    /// Compares the type with each shape of the records up to `last`. Returns whether it needs a new file.
    pub(super) fn compare_all(
        &self,
        folder: &Folder,
        id: Id,
        listing: &Listing,
        last: Seq,
    ) -> Result<bool> {
        let mut is_stored = false;
        for &after in listing.shapes.iter().filter(|after| **after < last) {
            is_stored = self.compare(folder, id, after)?;
        }
        Ok(self.shape.is_some() && !is_stored)
    }

    /// Returns the shape for the records after a number.
    pub(super) fn shape_after(&self, after: Seq) -> Shape {
        let shape = self.shape.as_deref().unwrap_or_default();
        Shape { after, content: [&prefix_of(&self.schema), shape.as_bytes()].concat() }
    }
}

/// Returns what stands in front of a shape in its file.
pub(super) fn prefix_of(schema: &Schema) -> Vec<u8> {
    [&[schema.name.len() as u8], schema.name.as_bytes()].concat()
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
