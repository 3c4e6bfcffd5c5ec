//! Writes postcard as JSON, by a stored layout.
//!
//! A layout comes from a file, so it may be a circle without an end, or a tree with more leaves than any memory holds.
//! The decoder limits its depth, and its work by the size of the message.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::layout::{Layout, Member, Type};
use crate::codec::depth::DEPTH_MAX;
use crate::codec::described;

/// The names of two variants that only say how their value is encoded. The JSON has that value alone.
const IN_POSTCARD: &str = "(postcard)";
const IN_CBOR: &str = "(cbor)";

/// A variant and its fields are one level of a message, and two of a layout.
const LEVELS_MAX: usize = 2 * DEPTH_MAX + 2;
/// The work for a message is the count of its values, and the bytes of their JSON.
const WORK_MIN: usize = 64 << 10;
const WORK_PER_BYTE: usize = 256;
const WORK_MAX: usize = 256 << 20;

/// The names and types that a journal has stored for its [`Postcard`](crate::journal::Postcard) messages.
///
/// [`Reader::shape`](crate::journal::Reader::shape) returns it. With it, a tool can show the messages of any program.
pub struct Shape(Layout);

/// Why a [`Shape`] cannot turn a message into JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum ShapeError {
    /// The bytes are not one value of the shape.
    #[error("the message does not fit the stored shape")]
    Misfit,
    /// The message has a part that the shape does not describe. Only a writer before 0.2.0 has stored such messages.
    #[error("the stored shape lacks a part of the message")]
    Incomplete,
    /// The JSON would be nested too deeply, or be too long: above 64 KiB and 256 bytes for each byte of the message, or
    /// above 256 MiB.
    #[error("the message would be too large as JSON")]
    TooLarge,
}

type Result<T = ()> = std::result::Result<T, ShapeError>;

impl Shape {
    /// Reads the text that a journal stores.
    #[doc(hidden)] // for tests
    pub fn from_stored(text: &[u8]) -> Option<Self> {
        serde_json::from_slice(text).ok().map(Self)
    }

    /// Returns a message as one line of JSON.
    ///
    /// The JSON is what `serde_json` writes for the original value: integers have all their digits, and a float that is
    /// not finite is `null`. A shape does not tell some types apart, and these have a fixed form:
    ///
    /// | type | form |
    /// |---|---|
    /// | a newtype, or a tuple or array of one element | the element alone |
    /// | a struct, tuple or array without elements | `null`; as the data of a variant, only the variant's name |
    /// | a map with other keys than text | an object, with each key's JSON as a text: `{"7":…}`, `{"[1,2]":…}` |
    /// | a field or variant with several names | of the names that it is read by, the first in the alphabet |
    /// | a type with a compact form for binary formats | that form: an address is `{"V4":[[127,0,0,1],80]}` |
    ///
    /// # Errors
    ///
    /// If the bytes do not fit the shape, if the shape lacks a part of them, or if the JSON would be too large.
    pub fn to_json(&self, message: &[u8]) -> Result<String> {
        let work_max = message.len().saturating_mul(WORK_PER_BYTE).saturating_add(WORK_MIN);
        let mut decoder = Decoder {
            types: &self.0.types,
            rest: message,
            json: Vec::new(),
            work_left: work_max.min(WORK_MAX),
        };
        decoder.value(self.0.root, 0)?;
        if !decoder.rest.is_empty() {
            return Err(ShapeError::Misfit);
        }
        Ok(String::from_utf8(decoder.json).expect("JSON is text"))
    }
}

struct Decoder<'a> {
    types: &'a [Type],
    rest: &'a [u8],
    json: Vec<u8>,
    work_left: usize,
}

impl<'a> Decoder<'a> {
    /// Decodes a value of the type with this index.
    fn value(&mut self, index: usize, level: usize) -> Result {
        self.spend(1)?;
        let inner = Some(level + 1).filter(|it| *it <= LEVELS_MAX).ok_or(ShapeError::TooLarge)?;
        match self.types.get(index).ok_or(ShapeError::Incomplete)? {
            Type::Unknown | Type::Any => Err(ShapeError::Incomplete),
            Type::Scalar(name) => self.scalar(name),
            Type::Option(content) if self.take()? => self.value(*content, inner),
            Type::Option(_) => self.put("null"),
            Type::Sequence(element) => {
                let len = self.take()?;
                self.list(["[", "]"], len, |decoder, _| decoder.value(*element, inner))
            }
            Type::Map(key, value) => {
                let len = self.take()?;
                self.list(["{", "}"], len, |decoder, _| {
                    decoder.key(*key, inner)?;
                    decoder.value(*value, inner)
                })
            }
            Type::Struct(fields) => self.fields(fields, inner),
            Type::Enum(variants) | Type::OpenEnum(variants) => self.variant(variants, inner),
        }
    }

    /// It is not inlined, so that each level takes little of the stack.
    #[inline(never)]
    fn scalar(&mut self, name: &str) -> Result {
        match name {
            "bool" => self.copy::<bool>(),
            "u8" => self.copy::<u8>(),
            "u16" => self.copy::<u16>(),
            "u32" => self.copy::<u32>(),
            "u64" => self.copy::<u64>(),
            "u128" => self.copy::<u128>(),
            "i8" => self.copy::<i8>(),
            "i16" => self.copy::<i16>(),
            "i32" => self.copy::<i32>(),
            "i64" => self.copy::<i64>(),
            "i128" => self.copy::<i128>(),
            "f32" => self.copy::<f32>(),
            "f64" => self.copy::<f64>(),
            "char" => self.copy::<char>(),
            "text" => self.copy::<&str>(),
            _ => Err(ShapeError::Incomplete),
        }
    }

    fn fields(&mut self, fields: &[Member], level: usize) -> Result {
        let has_names = fields.first().is_some_and(|field| !field.names.is_empty());
        match fields {
            [] => self.put("null"),
            [only] if !has_names => self.value(only.content, level),
            _ => {
                let brackets = if has_names { ["{", "}"] } else { ["[", "]"] };
                self.list(brackets, fields.len() as u64, |decoder, index| {
                    let field = &fields[index as usize];
                    if has_names {
                        decoder.name(field)?;
                        decoder.put(":")?;
                    }
                    decoder.value(field.content, level)
                })
            }
        }
    }

    fn variant(&mut self, variants: &[Member], level: usize) -> Result {
        let variant = variants.get(self.take::<u32>()? as usize).ok_or(ShapeError::Misfit)?;
        match variant.names.first().map(String::as_str) {
            Some(IN_POSTCARD) => return self.value(variant.content, level),
            Some(IN_CBOR) => {
                let json = described::to_json(self.take()?).map_err(|_| ShapeError::Misfit)?;
                return self.put(&json);
            }
            _ => {}
        }
        if matches!(self.types.get(variant.content), Some(Type::Struct(fields)) if fields.is_empty())
        {
            return self.name(variant);
        }
        self.put("{")?;
        self.name(variant)?;
        self.put(":")?;
        self.value(variant.content, level)?;
        self.put("}")
    }

    /// Decodes the key of a map, with its colon. JSON has only texts there.
    fn key(&mut self, index: usize, level: usize) -> Result {
        let start = self.json.len();
        self.value(index, level)?;
        if self.json[start] != b'"' {
            let key = String::from_utf8(self.json.split_off(start)).expect("JSON is text");
            self.write(&key)?;
        }
        self.put(":")
    }

    fn list(
        &mut self,
        [open, close]: [&str; 2],
        len: u64,
        mut element: impl FnMut(&mut Self, u64) -> Result,
    ) -> Result {
        self.put(open)?;
        for index in 0..len {
            self.put(if index > 0 { "," } else { "" })?;
            element(self, index)?;
        }
        self.put(close)
    }

    fn name(&mut self, member: &Member) -> Result {
        self.write(member.names.first().ok_or(ShapeError::Incomplete)?)
    }

    fn copy<T: Deserialize<'a> + Serialize>(&mut self) -> Result {
        let value = self.take::<T>()?;
        self.write(&value)
    }

    fn take<T: Deserialize<'a>>(&mut self) -> Result<T> {
        let value;
        (value, self.rest) =
            postcard::take_from_bytes(self.rest).map_err(|_| ShapeError::Misfit)?;
        Ok(value)
    }

    fn write(&mut self, scalar: &impl Serialize) -> Result {
        let start = self.json.len();
        serde_json::to_writer(&mut self.json, scalar).expect("a vector takes each scalar");
        self.spend(self.json.len() - start)
    }

    fn put(&mut self, json: &str) -> Result {
        self.json.extend_from_slice(json.as_bytes());
        self.spend(json.len())
    }

    fn spend(&mut self, work: usize) -> Result {
        self.work_left = self.work_left.checked_sub(work).ok_or(ShapeError::TooLarge)?;
        Ok(())
    }
}

impl fmt::Debug for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shape").field("types", &self.0.types.len()).finish_non_exhaustive()
    }
}
