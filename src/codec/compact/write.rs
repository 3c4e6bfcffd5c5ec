//! Writes a message in postcard, and compares each call of its `Serialize` with a shape.
//!
//! Forced inlining turns a derived `Serialize` into straight code. Without optimisation it would only use up the stack.

use serde::ser::{self, Serialize, Serializer};

use super::read::EMPTY_ELEMENTS_MAX;
use super::shape::{Kind, Names, Part, Shape};
use crate::base::varint;
use crate::codec::depth::Depth;
#[cfg(all(feature = "journal", unix))]
use crate::codec::error::{AnyError, Oversize};
use crate::codec::error::{Error, Result};

/// How a message relates to a shape.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    /// A reader of the shape asks for exactly what was written.
    Exact,
    /// The message fits but for fields that the reader skips. A reader that goes by name gets the others.
    Partial,
    /// The writer has also left out fields, for which the reader takes defaults.
    ///
    /// The number sums up hashes of their levels. A count would miss a default that leaves out a field itself.
    Sparse(u32),
    /// The bytes are postcard, but a reader of the shape may take them for something else.
    Unproven,
    /// A sequence or map did not state its length. The bytes only tell the size of the message.
    Unwritable,
}

/// Appends a message to `out`.
#[inline]
pub(crate) fn write<T: Serialize + ?Sized>(
    message: &T,
    shape: &Shape,
    out: &mut Vec<u8>,
) -> Result<Fit> {
    Writer::new(out, shape, usize::MAX).message(message)
}

/// Appends a message to `out`. Fails with [`Oversize`] soon after `out` has more than `len_max` bytes.
#[cfg(all(feature = "journal", unix))]
#[inline]
pub(crate) fn write_within<T: Serialize>(
    message: &T,
    shape: &Shape,
    out: &mut Vec<u8>,
    len_max: usize,
) -> Result<Fit, AnyError> {
    let mut writer = Writer::new(out, shape, len_max);
    let fit = writer.message(message);
    match writer.len_min.max(writer.out.len()) {
        len if len > len_max => Err(Oversize(len).into()),
        _ => Ok(fit?),
    }
}

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    shape: &'a Shape,
    depth: Depth,
    fit: Fit,
    len_max: usize,
    /// The length that `out` would at least have reached, if the writer has stopped at `len_max`.
    #[cfg_attr(
        not(all(feature = "journal", unix)),
        allow(dead_code, reason = "for a state machine")
    )]
    len_min: usize,
}

impl<'a> Writer<'a> {
    #[inline]
    fn new(out: &'a mut Vec<u8>, shape: &'a Shape, len_max: usize) -> Self {
        Self { out, shape, depth: Depth::default(), fit: Fit::Exact, len_max, len_min: 0 }
    }

    #[inline]
    fn message<T: Serialize + ?Sized>(&mut self, message: &T) -> Result<Fit> {
        let part = &self.shape.root;
        message.serialize(Cursor { writer: self, part })?;
        Ok(self.fit)
    }

    /// Fails if so many further bytes pass the limit.
    #[inline]
    fn check_room(&mut self, bytes: usize) -> Result {
        let len = self.out.len().saturating_add(bytes);
        if len <= self.len_max {
            return Ok(());
        }
        self.len_min = len;
        Err(Error::new("the message is too large"))
    }

    #[inline]
    fn put_flag(&mut self, is_set: bool) {
        self.out.push(is_set.into());
    }

    /// Writes the bytes of postcard, which itself would build each number on the stack and call `memcpy` for it.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn put_varint(&mut self, value: u64) {
        varint::put(self.out, value);
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn put_string(&mut self, bytes: &[u8]) -> Result {
        self.check_room(bytes.len())?;
        self.put_varint(bytes.len() as u64);
        self.out.extend_from_slice(bytes);
        Ok(())
    }

    #[inline]
    fn require(&mut self, fits: bool) {
        if !fits {
            self.lower(Fit::Unproven);
        }
    }

    #[cold]
    fn lower(&mut self, fit: Fit) {
        self.fit = self.fit.max(fit);
    }

    /// The message leaves out a field that the reader asks for.
    #[cold]
    fn note_skipped(&mut self) {
        let hash = fastrand::Rng::with_seed(self.depth.levels() as u64).u32(..);
        match &mut self.fit {
            Fit::Sparse(sum) => *sum = sum.wrapping_add(hash),
            _ => self.lower(Fit::Sparse(hash)),
        }
    }

    /// Writes a field that the reader does not ask for, as with `skip_deserializing`. Its value need not fit.
    #[cold]
    fn surplus<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        let before = self.fit;
        value.serialize(Cursor { writer: self, part: &Part::Unknown })?;
        if self.fit != Fit::Unwritable {
            self.fit = before.max(Fit::Partial);
        }
        Ok(())
    }
}

/// The serializer of one value, for which the reader will ask as `part`. As two pointers, it is passed in registers.
struct Cursor<'w, 'a> {
    writer: &'w mut Writer<'a>,
    part: &'a Part,
}

impl<'w, 'a> Cursor<'w, 'a> {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn expect(&mut self, kind: Kind) -> (Names, &'a [Part]) {
        let container = self.writer.shape.container(*self.part, kind);
        self.writer.require(container.is_some());
        container.map_or((&[], &[]), |container| (container.names, &container.parts))
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn open(mut self, kind: Kind) -> Result<Open<'w, 'a>> {
        let (_, parts) = self.expect(kind);
        self.writer.depth.enter()?;
        Ok(Open { writer: self.writer, parts, len: parts.len(), written: 0 })
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn open_struct(mut self) -> Result<Fields<'w, 'a>> {
        let (names, parts) = self.expect(Kind::Struct);
        self.writer.depth.enter()?;
        // With equal lengths, one check of bounds serves both.
        Ok(Fields { writer: self.writer, names, parts: &parts[..names.len()], passed: 0 })
    }

    #[inline]
    fn open_counted(self, kind: Kind, len: Option<usize>) -> Result<Open<'w, 'a>> {
        if len.is_none() {
            self.writer.lower(Fit::Unwritable);
        }
        let len = len.unwrap_or(0);
        self.writer.check_room(len.saturating_sub(EMPTY_ELEMENTS_MAX))?;
        self.writer.put_varint(len as u64);
        Ok(Open { len, ..self.open(kind)? })
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn wrap<T: Serialize + ?Sized>(mut self, kind: Kind, value: &T) -> Result {
        let part = self.expect(kind).1.first().unwrap_or(&Part::Unknown);
        Self { part, ..self }.nest(value)
    }

    /// Writes a value one level deeper.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn nest<T: Serialize + ?Sized>(self, value: &T) -> Result {
        let Self { writer, part } = self;
        writer.depth.enter()?;
        value.serialize(Cursor { writer, part })?;
        writer.depth.leave();
        Ok(())
    }

    /// Writes the index of a variant, and moves on to its data.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn variant(mut self, index: u32, name: &str) -> Result<Self> {
        let (names, parts) = self.expect(Kind::Enum);
        self.writer.require(names.get(index as usize) == Some(&name));
        self.writer.put_varint(index.into());
        self.part = parts.get(index as usize).unwrap_or(&Part::Unknown);
        Ok(self)
    }
}

macro_rules! scalars {
    ($($method:ident($type:ty): $part:ident;)*) => {$(
        #[cfg_attr(not(debug_assertions), inline(always))]
        fn $method(self, value: $type) -> Result {
            self.writer.require(matches!(self.part, Part::$part));
            postcard::Serializer::from_flavor(&mut *self.writer.out).$method(value).map_err(Error::new)
        }
    )*};
}

macro_rules! varints {
    ($($method:ident($type:ty): $part:ident, $unsigned:path;)*) => {$(
        #[cfg_attr(not(debug_assertions), inline(always))]
        fn $method(self, value: $type) -> Result {
            self.writer.require(matches!(self.part, Part::$part));
            self.writer.put_varint($unsigned(value));
            Ok(())
        }
    )*};
}

/// Maps 0, -1, 1, -2 to 0, 1, 2, 3, as postcard does.
#[inline]
fn zigzag(value: impl Into<i64>) -> u64 {
    let value = value.into();
    ((value << 1) ^ (value >> 63)) as u64
}

impl<'w, 'a> Serializer for Cursor<'w, 'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Open<'w, 'a>;
    type SerializeMap = Open<'w, 'a>;
    type SerializeTuple = Open<'w, 'a>;
    type SerializeTupleStruct = Open<'w, 'a>;
    type SerializeTupleVariant = Open<'w, 'a>;
    type SerializeStruct = Fields<'w, 'a>;
    type SerializeStructVariant = Fields<'w, 'a>;

    scalars! {
        serialize_bool(bool): Bool;
        serialize_u8(u8): U8;
        serialize_u128(u128): U128;
        serialize_i8(i8): I8;
        serialize_i128(i128): I128;
        serialize_f32(f32): F32;
        serialize_f64(f64): F64;
        serialize_char(char): Char;
        serialize_unit_struct(&'static str): Unit;
    }

    varints! {
        serialize_u16(u16): U16, u64::from;
        serialize_u32(u32): U32, u64::from;
        serialize_u64(u64): U64, u64::from;
        serialize_i16(i16): I16, zigzag;
        serialize_i32(i32): I32, zigzag;
        serialize_i64(i64): I64, zigzag;
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn serialize_str(self, text: &str) -> Result {
        self.writer.require(matches!(self.part, Part::Text));
        self.writer.put_string(text.as_bytes())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        self.writer.require(matches!(self.part, Part::Bytes));
        self.writer.put_string(bytes)
    }

    #[inline]
    fn is_human_readable(&self) -> bool {
        false
    }

    #[inline]
    fn serialize_unit(self) -> Result {
        self.serialize_unit_struct("")
    }

    #[inline]
    fn serialize_none(mut self) -> Result {
        self.expect(Kind::Option);
        self.writer.put_flag(false);
        Ok(())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        self.writer.put_flag(true);
        self.wrap(Kind::Option, value)
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result {
        self.wrap(Kind::Newtype, value)
    }

    #[inline]
    fn serialize_seq(self, len: Option<usize>) -> Result<Open<'w, 'a>> {
        self.open_counted(Kind::Sequence, len)
    }

    #[inline]
    fn serialize_map(self, len: Option<usize>) -> Result<Open<'w, 'a>> {
        self.open_counted(Kind::Map, len)
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Result<Open<'w, 'a>> {
        self.open(Kind::Tuple)
    }

    #[inline]
    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Open<'w, 'a>> {
        self.open(Kind::Tuple)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn serialize_struct(self, _: &str, _: usize) -> Result<Fields<'w, 'a>> {
        self.open_struct()
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn serialize_unit_variant(self, _: &str, index: u32, name: &str) -> Result {
        self.variant(index, name)?.serialize_unit()
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        index: u32,
        name: &str,
        value: &T,
    ) -> Result {
        self.variant(index, name)?.nest(value)
    }

    #[inline]
    fn serialize_tuple_variant(
        self,
        _: &str,
        index: u32,
        name: &str,
        _: usize,
    ) -> Result<Open<'w, 'a>> {
        self.variant(index, name)?.open(Kind::Tuple)
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _: &str,
        index: u32,
        name: &str,
        _: usize,
    ) -> Result<Fields<'w, 'a>> {
        self.variant(index, name)?.open_struct()
    }
}

/// A sequence, map or tuple that is being written.
struct Open<'w, 'a> {
    writer: &'w mut Writer<'a>,
    parts: &'a [Part],
    /// How many elements or entries the reader will take.
    len: usize,
    written: usize,
}

impl Open<'_, '_> {
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn part<T: Serialize + ?Sized>(&mut self, index: usize, value: &T) -> Result {
        let part = self.parts.get(index).unwrap_or(&Part::Unknown);
        value.serialize(Cursor { writer: self.writer, part })
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn next<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.written += 1;
        self.part(self.written - 1, value)
    }

    /// Writes an element of a sequence, or a key of a map.
    #[inline]
    fn repeated<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.written += 1;
        self.part(0, value)
    }

    #[inline]
    fn entry_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.part(1, value)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn close(self) -> Result {
        self.writer.require(self.written == self.len);
        self.writer.depth.leave();
        Ok(())
    }
}

/// A struct that is being written.
struct Fields<'w, 'a> {
    writer: &'w mut Writer<'a>,
    names: Names,
    parts: &'a [Part],
    passed: usize,
}

impl<'a> Fields<'_, 'a> {
    /// Passes the next field, if it has this name.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn pass(&mut self, name: &str) -> Option<&'a Part> {
        // Inlined into the type's `Serialize`, this is a comparison with a constant.
        self.names.get(self.passed).filter(|next| **next == name)?;
        self.passed += 1;
        self.parts.get(self.passed - 1)
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result {
        match self.pass(name) {
            Some(part) => value.serialize(Cursor { writer: self.writer, part }),
            None => self.writer.surplus(value),
        }
    }

    #[inline]
    fn skip(&mut self, name: &str) -> Result {
        match self.pass(name) {
            Some(_) => self.writer.note_skipped(),
            None => self.writer.lower(Fit::Partial),
        }
        Ok(())
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn close(self) -> Result {
        self.writer.require(self.passed == self.names.len());
        self.writer.depth.leave();
        Ok(())
    }
}

macro_rules! containers {
    ($($trait:ident for $type:ident: $($method:ident($($name:ident)?) => $write:ident),*;)*) => {$(
        impl ser::$trait for $type<'_, '_> {
            type Ok = ();
            type Error = Error;

            $(#[cfg_attr(not(debug_assertions), inline(always))]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result {
                self.$write($($name,)? value)
            }

            $(#[inline]
            fn skip_field(&mut self, $name: &'static str) -> Result {
                self.skip($name)
            })?)*

            #[cfg_attr(not(debug_assertions), inline(always))]
            fn end(self) -> Result {
                self.close()
            }
        }
    )*};
}

containers! {
    SerializeSeq for Open: serialize_element() => repeated;
    SerializeMap for Open: serialize_key() => repeated, serialize_value() => entry_value;
    SerializeTuple for Open: serialize_element() => next;
    SerializeTupleStruct for Open: serialize_field() => next;
    SerializeTupleVariant for Open: serialize_field() => next;
    SerializeStruct for Fields: serialize_field(name) => field;
    SerializeStructVariant for Fields: serialize_field(name) => field;
}
