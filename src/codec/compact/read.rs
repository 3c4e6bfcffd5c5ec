//! Reads postcard within limits of depth and length, and keeps the reasons that the user's code gives.

use std::collections::VecDeque;
use std::marker::PhantomData;

use postcard::DecodeError::{BadBool, BadChar, BadOption, BadUtf8, BadVarint, Pop};
use postcard::{DeserializerError, UnexpectedEnd};
use serde::de::{
    self, Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, Visitor,
};

use super::shape::{Kind, Names, Part};
use crate::base::varint;
use crate::codec::depth::Depth;
use crate::codec::error::{Error, Result};

/// How many elements a message may have beyond one for each of its bytes. An element such as `()` takes no byte.
pub(super) const EMPTY_ELEMENTS_MAX: usize = 1 << 20;

/// Reads a message. If bytes are left over, `left_over` gets the message and their count, and decides.
#[inline]
pub(crate) fn read<T: DeserializeOwned>(
    bytes: &[u8],
    left_over: impl FnOnce(T, usize) -> Result<T>,
) -> Result<T> {
    let mut reader = Reader::new(bytes, ());
    let message = T::deserialize(&mut reader);
    match reader.rest.len() {
        0 => message,
        len => left_over(message?, len),
    }
}

/// Reads a message that has no bytes left over, and tells `notes` what its type asks for.
#[cfg(all(feature = "journal", unix))]
#[inline]
pub(super) fn read_noting<T: DeserializeOwned>(bytes: &[u8], notes: impl Notes) -> Result<T> {
    let mut reader = Reader::new(bytes, notes);
    let message = T::deserialize(&mut reader);
    match reader.rest.len() {
        0 => message,
        len => message.and(Err(Error::left_over(len))),
    }
}

/// Reads a message that has no bytes left over, and puts it in its place.
///
/// The message moves once. Each move of a `Result` would split it at the fields of the error, and a load that spans two
/// fresh stores stalls the processor.
#[inline(always)]
pub(crate) fn read_into<T: DeserializeOwned>(bytes: &[u8], place: &mut Option<T>) -> Result {
    let mut reader = Reader::new(bytes, ());
    match T::deserialize(&mut reader) {
        Ok(message) if reader.rest.is_empty() => *place = Some(message),
        Ok(_) => return Err(Error::left_over(reader.rest.len())),
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Follows a reader through a message. `()` notes nothing, and costs nothing.
pub(super) trait Notes {
    /// How far a container is read.
    type Parts;

    const CAN_ASK_NAMES: bool = false;

    /// The type asks for a value without parts.
    #[inline(always)]
    fn leaf(&mut self, _: Part) {}

    /// The visitor `V` asks for a container with so many parts.
    fn open<V>(&mut self, kind: Kind, names: Names, len: usize) -> Self::Parts;

    /// The next value is the next part of a container.
    #[inline(always)]
    fn enter(&mut self, _: &mut Self::Parts) {}

    /// The next value is the data of a variant, of the enum that was opened last.
    #[inline(always)]
    fn enter_variant(&mut self, _index: usize) {}

    /// Whether the identifier of the container that was opened last should [group its names](Self::group_names).
    #[inline(always)]
    fn asks_names(&self) -> bool {
        false
    }

    /// Returns one name for each place of that container, if its identifier `I` tells them.
    fn group_names<'de, I: Deserialize<'de>>(&mut self) -> Option<Vec<&'static str>> {
        None
    }
}

impl Notes for () {
    type Parts = ();

    #[inline(always)]
    fn open<V>(&mut self, _: Kind, _: Names, _: usize) {}
}

/// Says in words what postcard calls `Pop` or `BadBool`.
#[cold]
fn malformed(error: DeserializerError<UnexpectedEnd, !>) -> Error {
    let DeserializerError::Decode(cause) = error else { return Error::new(error) };
    Error::new(match cause {
        Pop(_) => "the message ends too early",
        BadVarint => "a number is too large for its type",
        BadBool => "a bool is neither 0 nor 1",
        BadOption => "the flag of an option is neither 0 nor 1",
        BadUtf8 => "a text is not UTF-8",
        BadChar => "a char is not one character",
        _ => "the message is not postcard",
    })
}

struct Reader<'de, N> {
    rest: &'de [u8],
    depth: Depth,
    /// What the sequences and maps that follow may claim together.
    elements_left: usize,
    notes: N,
}

impl<'de, N: Notes> Reader<'de, N> {
    #[inline]
    fn new(bytes: &'de [u8], notes: N) -> Self {
        let elements_left = bytes.len() + EMPTY_ELEMENTS_MAX;
        Self { rest: bytes, depth: Depth::default(), elements_left, notes }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take<T: Deserialize<'de>>(&mut self) -> Result<T> {
        let value;
        (value, self.rest) = postcard::take_from_bytes(self.rest).map_err(malformed)?;
        Ok(value)
    }

    /// Postcard itself would read byte by byte.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take_u64(&mut self) -> Result<u64> {
        match varint::take(&mut self.rest) {
            Ok(Some(value)) => Ok(value),
            Ok(None) => Err(malformed(Pop(UnexpectedEnd).into())),
            Err(varint::Overflow) => Err(malformed(BadVarint.into())),
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take_bytes(&mut self) -> Result<&'de [u8]> {
        let len = usize::try_from(self.take_u64()?).unwrap_or(usize::MAX);
        self.rest.split_off(..len).ok_or_else(|| malformed(Pop(UnexpectedEnd).into()))
    }

    #[inline]
    fn take_str(&mut self) -> Result<&'de str> {
        str::from_utf8(self.take_bytes()?).map_err(|_| malformed(BadUtf8.into()))
    }

    #[inline]
    fn take_len(&mut self) -> Result<usize> {
        let len = self.take()?;
        if len > self.elements_left {
            return Err(Error::new("the message claims more elements than it can have"));
        }
        self.elements_left -= len;
        Ok(len)
    }

    #[inline]
    fn nested<T>(&mut self, visit: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth.enter()?;
        let value = visit(self);
        self.depth.leave();
        value
    }

    /// Reads a sequence or a map. An element that the visitor left would be taken for the next value.
    #[inline]
    fn counted<T>(
        &mut self,
        parts: N::Parts,
        visit: impl FnOnce(&mut Elements<'_, 'de, N>) -> Result<T>,
    ) -> Result<T> {
        let left = self.take_len()?;
        self.nested(|reader| {
            let mut elements = Elements { reader, left, parts };
            let value = visit(&mut elements);
            if value.is_ok() && elements.left > 0 {
                return Err(Error::new("elements of the message are left over"));
            }
            value
        })
    }
}

macro_rules! scalars {
    ($($method:ident => $visit:ident by $take:ident as $part:ident,)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.notes.leaf(Part::$part);
            visitor.$visit(self.$take()?)
        }
    )*};
}

impl<'de, N: Notes> Deserializer<'de> for &mut Reader<'de, N> {
    type Error = Error;

    scalars! {
        deserialize_bool => visit_bool by take as Bool,
        deserialize_u8 => visit_u8 by take as U8,
        deserialize_u16 => visit_u16 by take as U16,
        deserialize_u32 => visit_u32 by take as U32,
        deserialize_u128 => visit_u128 by take as U128,
        deserialize_i8 => visit_i8 by take as I8,
        deserialize_i16 => visit_i16 by take as I16,
        deserialize_i32 => visit_i32 by take as I32,
        deserialize_i64 => visit_i64 by take as I64,
        deserialize_i128 => visit_i128 by take as I128,
        deserialize_f32 => visit_f32 by take as F32,
        deserialize_f64 => visit_f64 by take as F64,
        deserialize_char => visit_char by take as Char,
        deserialize_u64 => visit_u64 by take_u64 as U64,
        deserialize_str => visit_borrowed_str by take_str as Text,
        deserialize_string => visit_borrowed_str by take_str as Text,
        deserialize_bytes => visit_borrowed_bytes by take_bytes as Bytes,
        deserialize_byte_buf => visit_borrowed_bytes by take_bytes as Bytes,
    }

    serde::forward_to_deserialize_any!(identifier ignored_any);

    #[inline]
    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value> {
        Err(Error::new("the type needs a self-describing format, which postcard is not"))
    }

    #[inline]
    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.notes.leaf(Part::Unit);
        visitor.visit_unit()
    }

    #[inline]
    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        self.deserialize_unit(visitor)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let mut parts = self.notes.open::<V>(Kind::Option, &[], 1);
        self.notes.enter(&mut parts);
        match self.take()? {
            Some(()) => self.nested(|reader| visitor.visit_some(reader)),
            None => visitor.visit_none(),
        }
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        let mut parts = self.notes.open::<V>(Kind::Newtype, &[], 1);
        self.notes.enter(&mut parts);
        self.nested(|reader| visitor.visit_newtype_struct(reader))
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let parts = self.notes.open::<V>(Kind::Sequence, &[], 1);
        self.counted(parts, |elements| visitor.visit_seq(elements))
    }

    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let parts = self.notes.open::<V>(Kind::Map, &[], 2);
        self.counted(parts, |entries| visitor.visit_map(entries))
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value> {
        let parts = self.notes.open::<V>(Kind::Tuple, &[], len);
        self.nested(|reader| visitor.visit_seq(Elements { reader, left: len, parts }))
    }

    #[inline]
    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_tuple(len, visitor)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value> {
        let (left, parts) =
            (fields.len(), self.notes.open::<V>(Kind::Struct, fields, fields.len()));
        if N::CAN_ASK_NAMES && self.notes.asks_names() {
            let names = fields.to_vec().into();
            return self.nested(|reader| visitor.visit_map(NamedFields { reader, names, parts }));
        }
        self.nested(|reader| visitor.visit_seq(Elements { reader, left, parts }))
    }

    #[inline]
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value> {
        self.notes.open::<V>(Kind::Enum, variants, variants.len());
        visitor.visit_enum(self)
    }
}

struct Elements<'r, 'de, N: Notes> {
    reader: &'r mut Reader<'de, N>,
    left: usize,
    parts: N::Parts,
}

impl<'de, N: Notes> de::SeqAccess<'de> for Elements<'_, 'de, N> {
    type Error = Error;

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
        self.reader.notes.enter(&mut self.parts);
        seed.deserialize(&mut *self.reader).map(Some)
    }

    /// serde's own would stay a call.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn next_element<T: Deserialize<'de>>(&mut self) -> Result<Option<T>> {
        self.next_element_seed(PhantomData)
    }

    /// Visitors allocate by the hint, so there is none once the claims exceed the bytes of the message.
    #[inline]
    fn size_hint(&self) -> Option<usize> {
        (self.reader.elements_left >= EMPTY_ELEMENTS_MAX).then_some(self.left)
    }
}

impl<'de, N: Notes> de::MapAccess<'de> for Elements<'_, 'de, N> {
    type Error = Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        self.reader.notes.enter(&mut self.parts);
        seed.deserialize(&mut *self.reader)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        de::SeqAccess::size_hint(self)
    }
}

/// The fields of a struct as a map. Only so does its visitor show the type of its identifier.
struct NamedFields<'r, 'de, N: Notes> {
    reader: &'r mut Reader<'de, N>,
    /// The names of the fields that are left.
    names: VecDeque<&'static str>,
    parts: N::Parts,
}

impl<'de, N: Notes> de::MapAccess<'de> for NamedFields<'_, 'de, N> {
    type Error = Error;

    fn next_key<I: Deserialize<'de>>(&mut self) -> Result<Option<I>> {
        if let Some(names) = self.reader.notes.group_names::<I>() {
            self.names = names.into();
        }
        self.next_key_seed(PhantomData)
    }

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.names.pop_front().map(|name| seed.deserialize(name.into_deserializer())).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        self.reader.notes.enter(&mut self.parts);
        seed.deserialize(&mut *self.reader)
    }
}

impl<'de, N: Notes> de::EnumAccess<'de> for &mut Reader<'de, N> {
    type Error = Error;
    type Variant = Self;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        let index: u32 = self.take()?;
        self.notes.enter_variant(index as usize);
        seed.deserialize(index.into_deserializer()).map(|variant| (variant, self))
    }

    #[inline]
    fn variant<I: Deserialize<'de>>(self) -> Result<(I, Self)> {
        if self.notes.asks_names() {
            self.notes.group_names::<I>();
        }
        self.variant_seed(PhantomData)
    }
}

impl<'de, N: Notes> de::VariantAccess<'de> for &mut Reader<'de, N> {
    type Error = Error;

    #[inline]
    fn unit_variant(self) -> Result {
        self.notes.leaf(Part::Unit);
        Ok(())
    }

    #[inline]
    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        self.nested(|reader| seed.deserialize(reader))
    }

    #[inline]
    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_tuple(len, visitor)
    }

    #[inline]
    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value> {
        self.deserialize_struct("", fields, visitor)
    }
}
