//! The type of a program's messages, beside the stored shape of the records that it reads or writes.
//!
//! **Each part of a message is compared before the message counts.** A writer's shape has all parts of its records. A
//! reader's description has all parts of a message that it has decoded. So the two are compared at each new shape, and
//! whenever a message has added to the description.

use std::sync::Arc;

use super::folder::{Folder, shape_name};
use super::format::Id;
use super::framed::Framed;
use super::shapes::prefix_of;
use crate::Seq;
use crate::codec::compact::{Comparison, Description, Findings, Layout, compare};
use crate::codec::named::Codec;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};

const VARIES: &str = "its `Deserialize` asks for different types at one place, which no stored shape can describe; \
     use the codec `Json`, or one of your own";

#[derive(Clone)]
pub(in crate::journal) struct MessageType {
    pub(in crate::journal) schema: Schema,
    /// None if the codec has no shapes.
    own: Option<Description>,
    /// None if the current records have no shape.
    stored: Option<Arc<Layout>>,
    /// None if one of the two has changed since they were found to agree.
    comparison: Option<Arc<Comparison>>,
}

impl MessageType {
    pub(in crate::journal) fn of<T>(schema: &str, codec: &impl Codec<T>) -> Self {
        let schema = Schema { name: schema.into(), codec: codec.name().into() };
        Self { schema, own: codec.describe(), stored: None, comparison: None }
    }

    pub(super) fn has_shapes(&self) -> bool {
        self.own.is_some()
    }

    pub(in crate::journal) fn needs_names(&self) -> bool {
        self.own.as_ref().is_some_and(|own| own.layout().needs_names())
    }

    /// Whether the codec alone does all that a message needs.
    #[inline]
    pub(in crate::journal) fn is_settled(&self) -> bool {
        self.own.as_ref().is_none_or(|own| own.is_complete() && self.comparison.is_some())
    }

    /// Whether a record of the stored shape may be one that this type cannot read.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.comparison.as_ref().is_none_or(|it| it.is_in_doubt())
    }

    /// Whether the writer of the stored shape has made sure that it has all parts of its records.
    pub(super) fn has_covering_shape(&self) -> bool {
        self.stored.as_ref().is_some_and(|it| it.covers)
    }

    /// Whether the stored shape is known to have all parts of the description.
    pub(in crate::journal) fn is_covered(&self) -> bool {
        self.has_covering_shape() && self.comparison.as_ref().is_some_and(|it| !it.adds)
    }

    pub(super) fn forget_shape(&mut self) {
        (self.stored, self.comparison) = (None, None);
    }

    /// Goes on with the records of the shape with this name, and [compares](Self::compare) it. False if there is none.
    pub(super) fn enter_shape(&mut self, folder: &Folder, id: Id, after: Seq) -> Result<bool> {
        let Some(content) = Framed::Shape(after).read(folder, id)? else { return Ok(false) };
        let damaged = || Error::DamagedShape { file: folder.path_of(&shape_name(after)) };
        let text = content.strip_prefix(&prefix_of(&self.schema)[..]);
        self.stored =
            text.map(|it| Layout::parse(it).map(Arc::new).ok_or_else(damaged)).transpose()?;
        self.comparison = None;
        self.compare().map(|_| true)
    }

    /// Fails if the type, as far as it is known, would misread the records of the stored shape.
    pub(super) fn compare(&mut self) -> Result<Arc<Comparison>> {
        if let Some(comparison) = &self.comparison {
            return Ok(comparison.clone());
        }
        let comparison = match (&self.stored, &self.own) {
            (Some(stored), Some(own)) => {
                compare(stored, own.layout()).map_err(|it| self.changed(it))?
            }
            _ => Comparison::default(),
        };
        Ok(self.comparison.insert(Arc::new(comparison)).clone())
    }

    fn changed(&self, change: String) -> Error {
        Error::OtherType { schema: self.schema.name.clone(), change }
    }

    /// Decodes a message, and adds what it shows to the description.
    fn learn<T>(&mut self, codec: &dyn Codec<T>, seq: Seq, bytes: &[u8]) -> (Result<T>, Findings)
    where
        T: 'static,
    {
        let mut findings = Findings::default();
        let decoded = match &mut self.own {
            Some(own) => codec.decode_describing(bytes, own, &mut findings),
            None => codec.decode(bytes),
        };
        self.comparison.take_if(|_| findings.has_grown);
        (decoded.map_err(|source| Error::Codec { seq, source: source.into() }), findings)
    }

    /// Decodes a stored message. Fails unless the type asks for what the shape has.
    pub(super) fn decode<T: 'static>(
        &mut self,
        codec: &dyn Codec<T>,
        seq: Seq,
        bytes: &[u8],
    ) -> Result<T> {
        let (decoded, findings) = self.learn(codec, seq, bytes);
        if self.comparison.is_some() && !findings.has_varied && decoded.is_ok() {
            return decoded;
        }
        let comparison = self.compare()?;
        if let Some(missing) = findings.lacked.and_then(|it| comparison.name_lacked(it)) {
            return Err(self.changed(format!("{missing}, and record {seq} has it")));
        }
        // A writer before 0.2.0 has stored the messages of such types, too.
        if findings.has_varied && self.has_covering_shape() {
            return Err(self.changed(format!("it asks for other types than record {seq} has")));
        }
        decoded
    }

    /// Adds what a new message shows to the description. Fails if no shape can describe the message.
    pub(in crate::journal) fn describe<T: 'static>(
        &mut self,
        codec: &dyn Codec<T>,
        seq: Seq,
        bytes: &[u8],
    ) -> Result {
        match self.learn(codec, seq, bytes) {
            (Ok(_), Findings { has_varied: true, .. }) => Err(Error::Codec {
                seq,
                source: Box::<dyn std::error::Error + Send + Sync>::from(VARIES).into(),
            }),
            (decoded, _) => decoded.map(drop),
        }
    }

    /// Returns the content of a new shape, if the stored one lacks something of the description. The caller stores it.
    pub(in crate::journal) fn grow_shape(&mut self) -> Result<Option<Vec<u8>>> {
        let comparison = self.compare()?;
        let Some(own) = self.own.as_ref().filter(|_| !self.is_covered()) else {
            return Ok(None);
        };

        let merged = comparison.merge(&self.stored.take().unwrap_or_default(), own.layout());
        let content = [prefix_of(&self.schema), merged.to_text()].concat();
        self.stored = Some(Arc::new(merged));
        // The new shape is made of the description, so the two agree.
        self.comparison = Some(Arc::default());
        Ok(Some(content))
    }
}
