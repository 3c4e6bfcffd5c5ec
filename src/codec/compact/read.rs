//! Reads postcard within limits of depth and length, and keeps the reasons that the user's code gives.

use std::marker::PhantomData;

use postcard::Error::{DeserializeBadUtf8, DeserializeBadVarint, DeserializeUnexpectedEnd};
use serde::de::{
    self, Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, Visitor,
};

use super::shape::Names;
use crate::base::varint;
use crate::codec::depth::Depth;
use crate::codec::error::{Error, Result};

/// How many elements a message may have beyond one for each of its bytes. An element such as `()` takes no byte.
const EMPTY_ELEMENTS_MAX: usize = 1 << 20;

/// Reads a message. If bytes are left over, `left_over` gets the message and their count, and decides.
#[inline]
pub(crate) fn read<T: DeserializeOwned>(
    bytes: &[u8],
    left_over: impl FnOnce(T, usize) -> Result<T>,
) -> Result<T> {
    let mut reader = Reader::new(bytes);
    let message = T::deserialize(&mut reader);
    match reader.rest.len() {
        0 => message,
        len => left_over(message?, len),
    }
}

/// Reads a message that has no bytes left over, and puts it in its place.
///
/// The message moves once. Each move of a `Result` would split it at the fields of the error, and a load that spans two
/// fresh stores stalls the processor.
#[inline(always)]
pub(crate) fn read_into<T: DeserializeOwned>(bytes: &[u8], place: &mut Option<T>) -> Result {
    let mut reader = Reader::new(bytes);
    match T::deserialize(&mut reader) {
        Ok(message) if reader.rest.is_empty() => *place = Some(message),
        Ok(_) => return Err(Error::left_over(reader.rest.len())),
        Err(error) => return Err(error),
    }
    Ok(())
}

struct Reader<'de> {
    rest: &'de [u8],
    depth: Depth,
    /// What the sequences and maps that follow may claim together.
    elements_left: usize,
}

impl<'de> Reader<'de> {
    #[inline]
    fn new(bytes: &'de [u8]) -> Self {
        let elements_left = bytes.len() + EMPTY_ELEMENTS_MAX;
        Self { rest: bytes, depth: Depth::default(), elements_left }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take<T: Deserialize<'de>>(&mut self) -> Result<T> {
        let value;
        (value, self.rest) = postcard::take_from_bytes(self.rest).map_err(Error::new)?;
        Ok(value)
    }

    /// Postcard itself would read byte by byte. It only names what is wrong.
    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take_u64(&mut self) -> Result<u64> {
        match varint::take(&mut self.rest) {
            Ok(Some(value)) => Ok(value),
            Ok(None) => Err(Error::new(DeserializeUnexpectedEnd)),
            Err(varint::Overflow) => Err(Error::new(DeserializeBadVarint)),
        }
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take_bytes(&mut self) -> Result<&'de [u8]> {
        let len = usize::try_from(self.take_u64()?).unwrap_or(usize::MAX);
        self.rest.split_off(..len).ok_or_else(|| Error::new(DeserializeUnexpectedEnd))
    }

    #[inline]
    fn take_str(&mut self) -> Result<&'de str> {
        str::from_utf8(self.take_bytes()?).map_err(|_| Error::new(DeserializeBadUtf8))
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
    fn counted<T>(&mut self, visit: impl FnOnce(&mut Elements<'_, 'de>) -> Result<T>) -> Result<T> {
        let left = self.take_len()?;
        self.nested(|reader| {
            let mut elements = Elements { reader, left };
            let value = visit(&mut elements);
            if value.is_ok() && elements.left > 0 {
                return Err(Error::new("elements of the message are left over"));
            }
            value
        })
    }
}

macro_rules! scalars {
    ($($method:ident => $visit:ident by $take:ident,)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            visitor.$visit(self.$take()?)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    scalars! {
        deserialize_bool => visit_bool by take,
        deserialize_u8 => visit_u8 by take,
        deserialize_u16 => visit_u16 by take,
        deserialize_u32 => visit_u32 by take,
        deserialize_u128 => visit_u128 by take,
        deserialize_i8 => visit_i8 by take,
        deserialize_i16 => visit_i16 by take,
        deserialize_i32 => visit_i32 by take,
        deserialize_i64 => visit_i64 by take,
        deserialize_i128 => visit_i128 by take,
        deserialize_f32 => visit_f32 by take,
        deserialize_f64 => visit_f64 by take,
        deserialize_char => visit_char by take,
        deserialize_u64 => visit_u64 by take_u64,
        deserialize_str => visit_borrowed_str by take_str,
        deserialize_string => visit_borrowed_str by take_str,
        deserialize_bytes => visit_borrowed_bytes by take_bytes,
        deserialize_byte_buf => visit_borrowed_bytes by take_bytes,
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
        visitor.visit_unit()
    }

    #[inline]
    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.take()? {
            Some(()) => self.nested(|reader| visitor.visit_some(reader)),
            None => visitor.visit_none(),
        }
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        self.nested(|reader| visitor.visit_newtype_struct(reader))
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.counted(|elements| visitor.visit_seq(elements))
    }

    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.counted(|entries| visitor.visit_map(entries))
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value> {
        self.nested(|reader| visitor.visit_seq(Elements { reader, left: len }))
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
        self.deserialize_tuple(fields.len(), visitor)
    }

    #[inline]
    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value> {
        visitor.visit_enum(self)
    }
}

struct Elements<'r, 'de> {
    reader: &'r mut Reader<'de>,
    left: usize,
}

impl<'de> de::SeqAccess<'de> for Elements<'_, 'de> {
    type Error = Error;

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        if self.left == 0 {
            return Ok(None);
        }
        self.left -= 1;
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

impl<'de> de::MapAccess<'de> for Elements<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        seed.deserialize(&mut *self.reader)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        de::SeqAccess::size_hint(self)
    }
}

impl<'de> de::EnumAccess<'de> for &mut Reader<'de> {
    type Error = Error;
    type Variant = Self;

    #[inline]
    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        let index: u32 = self.take()?;
        seed.deserialize(index.into_deserializer()).map(|variant| (variant, self))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Reader<'de> {
    type Error = Error;

    #[inline]
    fn unit_variant(self) -> Result {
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
        self.deserialize_tuple(fields.len(), visitor)
    }
}
