//! Finds the shape of the records that a reader is reading, for their decoding as JSON.

use super::cursor::Cursor;
use super::folder::shape_name;
use super::framed::Framed;
use super::shapes::prefix_of;
use crate::Seq;
use crate::codec::compact::json::Shape;
use crate::codec::named::POSTCARD;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};

/// No trace of a type gives a larger shape.
const SHAPE_BYTES_MAX: u64 = 64 << 20;

/// The stored shape of the records that a cursor is reading.
#[derive(Default)]
pub(in crate::journal) struct ShapeInUse(Option<Loaded>);

struct Loaded {
    /// The shape holds up to the segment of this name, for this schema.
    last_segment: Seq,
    schema: Schema,
    shape: Result<Option<Shape>>,
}

impl ShapeInUse {
    /// Returns the shape of the last record that the cursor has returned. An error is remembered as a shape is.
    pub(in crate::journal) fn at(&mut self, cursor: &Cursor) -> Result<Option<&Shape>> {
        let (place, schema) = (cursor.place(), cursor.schema());
        if place.last <= place.segment || schema.codec != POSTCARD {
            return Ok(None);
        }
        let is_outdated = |it: &mut Loaded| place.segment > it.last_segment || it.schema != *schema;
        self.0.take_if(is_outdated);
        let loaded = match &mut self.0 {
            Some(loaded) => loaded,
            none => none.insert(Loaded::at(cursor)?),
        };
        loaded.shape.as_ref().map(Option::as_ref).map_err(Error::clone)
    }
}

impl Loaded {
    fn at(cursor: &Cursor) -> Result<Self> {
        let (segment, listing) = (cursor.place().segment, cursor.folder().list()?);
        let (earlier, later) =
            listing.shapes.split_at(listing.shapes.partition_point(|it| *it <= segment));

        // The last segment can still be replaced, together with its shape.
        let mut settled = listing.segments.iter().rev().skip(1);
        let last_segment = settled.find(|name| later.first().is_none_or(|next| *name < next));
        Ok(Self {
            last_segment: last_segment.map_or(segment, |name| segment.max(*name)),
            schema: cursor.schema().clone(),
            shape: earlier.last().map_or(Ok(None), |after| Self::read(cursor, *after)),
        })
    }

    /// Returns none if the file belongs to an earlier schema.
    fn read(cursor: &Cursor, after: Seq) -> Result<Option<Shape>> {
        let Some(file) = cursor.folder().open_file(&shape_name(after))? else { return Ok(None) };
        let damaged = || Error::DamagedShape { file: file.path.clone() };
        if file.size()? > SHAPE_BYTES_MAX {
            return Err(damaged());
        }
        let mut content = Vec::new();
        Framed::Shape(after).scan(&file, cursor.id(), |piece| content.extend_from_slice(piece))?;
        let text = content.strip_prefix(&prefix_of(cursor.schema())[..]);
        text.map(|text| Shape::from_stored(text).ok_or_else(damaged)).transpose()
    }
}
