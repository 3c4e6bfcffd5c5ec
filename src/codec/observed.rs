//! Reads with the deserializer of another crate, and passes each tuple through a [`Survey`].
//!
//! Each part of serde's protocol is wrapped, so that the parts that it hands on are wrapped, too.

use std::fmt;

use serde::de::{
    self, Deserialize, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};

use super::survey::Survey;
use super::tuples::Kind;

type Name = &'static str;
type Names = &'static [&'static str];

pub(super) fn read<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
    survey: &Survey,
) -> Result<T, D::Error> {
    T::deserialize(Observer(survey).wrap(deserializer))
}

#[derive(Clone, Copy)]
struct Observer<'o>(&'o Survey);

impl<'o> Observer<'o> {
    fn wrap<T>(self, inner: T) -> Observed<'o, T> {
        Observed { inner, observer: self }
    }

    fn visitor<V>(self, inner: V) -> ObservedVisitor<'o, V> {
        self.tuple(inner, Kind::Plain, 0)
    }

    fn tuple<V>(self, inner: V, kind: Kind, fields: usize) -> ObservedVisitor<'o, V> {
        ObservedVisitor { inner, observer: self, kind, fields }
    }
}

/// A deserializer, a seed, or the access to a sequence, a map or an enum.
struct Observed<'o, T> {
    inner: T,
    observer: Observer<'o>,
}

struct ObservedVisitor<'o, V> {
    inner: V,
    observer: Observer<'o>,
    kind: Kind,
    /// How many fields the tuple has. 0 for any other value.
    fields: usize,
}

macro_rules! requests {
    ($($method:ident($($name:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Self::Error> {
            self.inner.$method($($name,)* self.observer.visitor(visitor))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Observed<'_, D> {
    type Error = D::Error;

    requests! {
        deserialize_identifier() deserialize_bool()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_f32() deserialize_f64() deserialize_char() deserialize_str() deserialize_string()
        deserialize_bytes() deserialize_byte_buf() deserialize_option() deserialize_seq() deserialize_map()
        deserialize_unit() deserialize_unit_struct(name: Name) deserialize_newtype_struct(name: Name)
        deserialize_struct(name: Name, fields: Names) deserialize_enum(name: Name, variants: Names)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.observer.0.may_have_ignored.set(true);
        self.inner.deserialize_any(self.observer.visitor(visitor))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.observer.0.may_have_ignored.set(true);
        self.inner.deserialize_ignored_any(self.observer.visitor(visitor))
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.inner.deserialize_tuple(len, self.observer.tuple(visitor, Kind::Plain, len))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: Name,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.inner.deserialize_tuple_struct(
            name,
            len,
            self.observer.tuple(visitor, Kind::Struct(name), len),
        )
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! scalars {
    ($($method:ident($($value:ident: $type:ty)?))*) => {$(
        fn $method<E: de::Error>(self $(, $value: $type)?) -> Result<V::Value, E> {
            self.inner.$method($($value)?)
        }
    )*};
}

macro_rules! containers {
    ($($method:ident($trait:ident))*) => {$(
        fn $method<A: $trait<'de>>(self, access: A) -> Result<V::Value, A::Error> {
            self.inner.$method(self.observer.wrap(access))
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for ObservedVisitor<'_, V> {
    type Value = V::Value;

    scalars! {
        visit_none() visit_unit() visit_bool(it: bool) visit_char(it: char) visit_f32(it: f32) visit_f64(it: f64)
        visit_u8(it: u8) visit_u16(it: u16) visit_u32(it: u32) visit_u64(it: u64) visit_u128(it: u128)
        visit_i8(it: i8) visit_i16(it: i16) visit_i32(it: i32) visit_i64(it: i64) visit_i128(it: i128)
        visit_str(it: &str) visit_borrowed_str(it: &'de str) visit_string(it: String)
        visit_bytes(it: &[u8]) visit_borrowed_bytes(it: &'de [u8]) visit_byte_buf(it: Vec<u8>)
    }

    containers! {
        visit_some(Deserializer) visit_newtype_struct(Deserializer) visit_map(MapAccess) visit_enum(EnumAccess)
    }

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        let Self { inner, observer, kind, fields } = self;
        observer.0.visit(kind, fields, inner, observer.wrap(access))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Observed<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_element_seed(self.observer.wrap(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Observed<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(self.observer.wrap(deserializer))
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Observed<'_, A> {
    type Error = A::Error;

    /// A key of JSON is a text, and has no tuple.
    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_key_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(self.observer.wrap(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, 'o, A: EnumAccess<'de>> EnumAccess<'de> for Observed<'o, A> {
    type Error = A::Error;
    type Variant = Observed<'o, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, variant) = self.inner.variant_seed(seed)?;
        Ok((name, self.observer.wrap(variant)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Observed<'_, A> {
    type Error = A::Error;

    requests!(struct_variant(fields: Names));

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.newtype_variant_seed(self.observer.wrap(seed))
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.inner.tuple_variant(len, self.observer.tuple(visitor, Kind::Variant, len))
    }
}
