//! A value as a stream of tokens.

use std::any::type_name;

use serde::ser::{self, Serialize, Serializer};

use super::depth::Depth;
use super::error::{Error, Result};
use super::tuples::{Last, Owner};
use super::variants::Variants;

type Name = &'static str;
type Sink<'s> = &'s mut dyn FnMut(Token<'_>) -> Result;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Number {
    Unsigned(u128),
    /// Below zero.
    Negative(i128),
    /// The bits of an `f64`.
    Float(u64),
}

impl From<u128> for Number {
    fn from(value: u128) -> Self {
        Self::Unsigned(value)
    }
}

impl From<i128> for Number {
    fn from(value: i128) -> Self {
        u128::try_from(value).map_or(Self::Negative(value), Self::Unsigned)
    }
}

impl From<f64> for Number {
    fn from(value: f64) -> Self {
        Self::Float(value.to_bits())
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Token<'a> {
    /// `None` or a unit.
    Null,
    /// Precedes the value in a `Some`.
    Some,
    Bool(bool),
    Number(Number),
    Text(&'a str),
    Bytes(&'a [u8]),
    /// The name of a field or a variant.
    Name(Name),
    /// Stands for the value of a field that was skipped.
    Skipped,
    Array,
    /// A map, a struct, or a variant with its data.
    Map,
    /// Ends an array or a map.
    End,
    /// The Rust type of the next value. Only the digest uses it.
    Type(Name),
    /// Follows the beginning of a sequence, with the name of its Rust type. Only the digest uses it.
    Sequence(Name),
    /// Follows the beginning of a map, with the name of its Rust type. It is no part of the value.
    Entries(Name),
    /// Ends an element of a collection, whose order may be arbitrary. Only the digest uses it.
    Separator,
    /// Precedes the last element of a tuple. Only a comparison uses it.
    Last(&'a Last),
    /// Precedes a value that may be an untagged enum, and stands for its variant. Only a comparison has it.
    Variant(u64),
}

/// Passes the tokens of a value to `sink`.
pub(crate) fn tokenize<T: Serialize>(value: &T, mut sink: impl FnMut(Token<'_>)) -> Result {
    try_tokenize(value, &mut |token| {
        sink(token);
        Ok(())
    })
}

/// Passes the tokens of a value to `sink`, until that fails.
pub(crate) fn try_tokenize<T: Serialize>(value: &T, sink: Sink<'_>) -> Result {
    tokenize_with_variants(value, None, sink)
}

/// Passes the tokens of a value to `sink`, and also the variants of these types.
pub(super) fn tokenize_with_variants<T: Serialize>(
    value: &T,
    variants: Option<&Variants>,
    sink: Sink<'_>,
) -> Result {
    let (owner, owner_name) = (Owner::of(value), type_name::<T>());
    value.serialize(&mut Tokenizer { sink, variants, depth: Depth::default(), owner, owner_name })
}

struct Tokenizer<'s> {
    sink: Sink<'s>,
    variants: Option<&'s Variants>,
    depth: Depth,
    /// The value whose `Serialize` was called last.
    owner: Owner,
    owner_name: Name,
}

impl<'s> Tokenizer<'s> {
    /// Returns the serializer for a value.
    fn at<T: ?Sized>(&mut self, value: &T) -> Result<&mut Self> {
        self.owner = Owner::of(value);
        self.owner_name = type_name::<T>();
        if let Some(variant) = self.variants.and_then(|it| it.of(value)) {
            self.emit(&[Token::Variant(variant)])?;
        }
        Ok(self)
    }

    fn tuple(&mut self, name: Option<Name>, len: usize) -> Tuple<'_, 's> {
        Tuple { owner: self.owner, tokenizer: self, name, len, written: 0 }
    }

    fn emit(&mut self, tokens: &[Token<'_>]) -> Result {
        tokens.iter().copied().try_for_each(&mut *self.sink)
    }

    fn open(&mut self, tokens: &[Token<'_>]) -> Result<&mut Self> {
        self.depth.enter()?;
        self.emit(tokens)?;
        Ok(self)
    }

    fn close(&mut self, tokens: &[Token<'_>]) -> Result {
        self.depth.leave();
        self.emit(tokens)
    }
}

macro_rules! numbers {
    ($($wide:ty: $($method:ident($type:ty)),*;)*) => {$($(
        fn $method(self, value: $type) -> Result {
            self.emit(&[Token::Type(stringify!($type)), Token::Number(<$wide>::from(value).into())])
        }
    )*)*};
}

/// It is human-readable, because serde's buffer for `flatten` and tagged enums says so to the types that it reads.
impl<'t, 's> Serializer for &'t mut Tokenizer<'s> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeMap = Self;
    type SerializeTuple = Tuple<'t, 's>;
    type SerializeTupleStruct = Tuple<'t, 's>;
    type SerializeTupleVariant = Tuple<'t, 's>;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    numbers! {
        u128: serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64), serialize_u128(u128);
        i128: serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64), serialize_i128(i128);
        f64: serialize_f32(f32), serialize_f64(f64);
    }

    fn serialize_bool(self, value: bool) -> Result {
        self.emit(&[Token::Bool(value)])
    }

    fn serialize_char(self, value: char) -> Result {
        self.emit(&[Token::Type("char"), Token::Text(value.encode_utf8(&mut [0; 4]))])
    }

    fn serialize_str(self, value: &str) -> Result {
        self.emit(&[Token::Text(value)])
    }

    fn serialize_bytes(self, value: &[u8]) -> Result {
        self.emit(&[Token::Bytes(value)])
    }

    fn serialize_none(self) -> Result {
        self.emit(&[Token::Null])
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        value.serialize(self.open(&[Token::Some])?.at(value)?)?;
        self.close(&[])
    }

    fn serialize_unit(self) -> Result {
        self.serialize_unit_struct("()")
    }

    fn serialize_unit_struct(self, of: Name) -> Result {
        self.emit(&[Token::Type(of), Token::Null])
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, of: Name, value: &T) -> Result {
        value.serialize(self.open(&[Token::Type(of)])?.at(value)?)?;
        self.close(&[])
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        let of = self.owner_name;
        self.open(&[Token::Array, Token::Sequence(of)])
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self> {
        let of = self.owner_name;
        self.open(&[Token::Map, Token::Entries(of)])
    }

    fn serialize_tuple(self, len: usize) -> Result<Tuple<'t, 's>> {
        Ok(self.open(&[Token::Array])?.tuple(None, len))
    }

    fn serialize_tuple_struct(self, of: Name, len: usize) -> Result<Tuple<'t, 's>> {
        Ok(self.open(&[Token::Type(of), Token::Array])?.tuple(Some(of), len))
    }

    fn serialize_struct(self, of: Name, _: usize) -> Result<Self> {
        self.open(&[Token::Type(of), Token::Map])
    }

    fn serialize_unit_variant(self, of: Name, _: u32, name: Name) -> Result {
        self.emit(&[Token::Type(of), Token::Name(name)])
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        of: Name,
        _: u32,
        name: Name,
        value: &T,
    ) -> Result {
        value
            .serialize(self.open(&[Token::Type(of), Token::Map, Token::Name(name)])?.at(value)?)?;
        self.close(&[Token::End])
    }

    fn serialize_tuple_variant(
        self,
        of: Name,
        _: u32,
        name: Name,
        len: usize,
    ) -> Result<Tuple<'t, 's>> {
        let tokens = [Token::Type(of), Token::Map, Token::Name(name), Token::Array];
        Ok(self.open(&tokens)?.tuple(Some(name), len))
    }

    fn serialize_struct_variant(self, of: Name, _: u32, name: Name, _: usize) -> Result<Self> {
        self.open(&[Token::Type(of), Token::Map, Token::Name(name), Token::Map])
    }
}

/// Each line has the tokens that follow a value, and those that end the container.
macro_rules! containers {
    ($($trait:ident: $($method:ident($($name:ident)?) $after:expr),* => $end:expr;)*) => {$(
        impl ser::$trait for &mut Tokenizer<'_> {
            type Ok = ();
            type Error = Error;

            $(
                fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result {
                    $(self.emit(&[Token::Name($name)])?;)?
                    value.serialize(self.at(value)?)?;
                    self.emit(&$after)
                }

                $(fn skip_field(&mut self, $name: Name) -> Result {
                    self.emit(&[Token::Name($name), Token::Skipped])
                })?
            )*

            fn end(self) -> Result {
                self.close(&$end)
            }
        }
    )*};
}

containers! {
    SerializeSeq: serialize_element() [Token::Separator] => [Token::End];
    SerializeMap: serialize_key() [], serialize_value() [Token::Separator] => [Token::End];
    SerializeStruct: serialize_field(name) [] => [Token::End];
    SerializeStructVariant: serialize_field(name) [] => [Token::End, Token::End];
}

/// A tuple that is being written.
struct Tuple<'t, 's> {
    tokenizer: &'t mut Tokenizer<'s>,
    owner: Owner,
    /// Of a tuple struct or a variant.
    name: Option<Name>,
    /// How many elements it has announced. Omitted fields do not count.
    len: usize,
    written: usize,
}

impl Tuple<'_, '_> {
    fn announce<T: ?Sized>(&mut self, element: &T) -> Result {
        self.written += 1;
        if self.written == self.len {
            let last = Last::new(&self.owner, self.name, self.len, element);
            (self.tokenizer.sink)(Token::Last(&last))?;
        }
        Ok(())
    }
}

/// Each line has the tokens that end the tuple.
macro_rules! tuples {
    ($($trait:ident: $method:ident => $end:expr;)*) => {$(
        impl ser::$trait for Tuple<'_, '_> {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
                self.announce(value)?;
                value.serialize(self.tokenizer.at(value)?)
            }

            fn end(self) -> Result {
                self.tokenizer.close(&$end)
            }
        }
    )*};
}

tuples! {
    SerializeTuple: serialize_element => [Token::End];
    SerializeTupleStruct: serialize_field => [Token::End];
    SerializeTupleVariant: serialize_field => [Token::End, Token::End];
}
