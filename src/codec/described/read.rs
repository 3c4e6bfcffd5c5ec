//! Gives the tokens of a message to a type, and refuses each conversion that would change a value.

use serde::Serialize;
use serde::de::value::SeqDeserializer;
use serde::de::{
    self, Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer,
    Unexpected, Visitor,
};

use super::audit::{Audit, Stated, no_known_field};
use super::cbor::{Input, malformed};
use crate::codec::depth::{Depth, on_large_stack};
use crate::codec::error::{Error, Result};
use crate::codec::survey::Survey;
use crate::codec::tokens::{Number, Token};
use crate::codec::tuples::Kind;

type Names = &'static [&'static str];

/// How many levels that may be in serde's buffer are read on the caller's stack.
///
/// For `flatten` and for tagged and untagged enums, serde reads into a buffer. Then it recurses through the buffer
/// without calling the reader, so [`Depth`] cannot measure that stack.
const SHALLOW_LEVELS_MAX: usize = 16;

/// What the reader can return.
pub(crate) trait Value: Serialize + DeserializeOwned + Send {}

impl<T: Serialize + DeserializeOwned + Send> Value for T {}

/// What becomes of a field that the type does not read.
#[derive(Clone, Copy, PartialEq)]
enum UnknownFields {
    Skipped,
    Refused,
}

pub(crate) fn read<T: Value>(bytes: &[u8]) -> Result<T> {
    read_back(bytes, &mut Survey::default())
}

/// Reads a message, and passes its tuples through a survey.
pub(crate) fn read_back<T: Value>(bytes: &[u8], survey: &mut Survey) -> Result<T> {
    read_on_a_stack(bytes, survey, UnknownFields::Skipped)
}

/// Reads a value strictly: it fails for a field that the type neither reads nor writes.
#[cfg_attr(not(all(feature = "journal", unix)), expect(dead_code, reason = "for stored values"))]
pub(crate) fn read_whole<T: Value>(bytes: &[u8], survey: &mut Survey) -> Result<T> {
    read_on_a_stack(bytes, survey, UnknownFields::Refused)
}

fn read_on_a_stack<T: Value>(
    bytes: &[u8],
    survey: &mut Survey,
    unknown: UnknownFields,
) -> Result<T> {
    let mut reader = Reader::new(bytes, SHALLOW_LEVELS_MAX, survey, unknown);
    let message = reader.message(bytes);
    if reader.needs_large_stack {
        drop(reader);
        return on_large_stack(move || {
            Reader::new(bytes, usize::MAX, survey, unknown).message(bytes)
        });
    }
    message
}

struct Reader<'de> {
    input: Input<'de>,
    depth: Depth,
    /// How many more levels serde's buffer may have on this stack.
    buffered_levels_left: usize,
    needs_large_stack: bool,
    /// Whether the current value may go into serde's buffer.
    is_buffered: bool,
    unknown_fields: UnknownFields,
    audit: Audit<'de>,
    survey: &'de Survey,
    /// The name of a field that has just been read.
    identifier: Option<&'de str>,
    /// The name of the last variant with data.
    variant: &'de str,
    /// The position of the last value that was read as any value.
    any_at: Option<usize>,
}

impl<'de> Reader<'de> {
    fn new(
        bytes: &'de [u8],
        buffered_levels_left: usize,
        survey: &'de Survey,
        unknown_fields: UnknownFields,
    ) -> Self {
        Self {
            input: Input::new(bytes),
            depth: Depth::default(),
            buffered_levels_left,
            needs_large_stack: false,
            is_buffered: false,
            unknown_fields,
            audit: Audit::default(),
            survey,
            identifier: None,
            variant: "",
            any_at: None,
        }
    }

    fn message<T: Value>(&mut self, bytes: &[u8]) -> Result<T> {
        let message = T::deserialize(&mut *self)?;
        self.input.finish()?;
        self.audit.check_numbers(bytes, &message)?;
        self.audit.check_fields(&message)?;
        self.audit.check_doubtful(bytes, &message)?;
        self.audit.check_unread(&message)?;
        for (_, field) in &self.audit.unread {
            self.survey.unread.borrow_mut().insert((*field).into());
        }
        Ok(message)
    }

    /// Reads a container that may go into serde's buffer. Its level counts twice, as serde passes it twice.
    fn buffered<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value> {
        if self.buffered_levels_left == 0 {
            self.needs_large_stack = true;
            return Err(Error::new("the message needs a larger stack"));
        }
        self.buffered_levels_left -= 1;
        let was_buffered = std::mem::replace(&mut self.is_buffered, true);
        let value = self.nested(|reader| reader.value(visitor));
        self.is_buffered = was_buffered;
        self.buffered_levels_left += 1;
        value
    }

    fn nested<T>(&mut self, visit: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth.enter()?;
        let value = visit(self);
        self.depth.leave();
        value
    }

    /// Reads a field or an element. A strict reading notes its type if that may be an untagged enum.
    #[inline]
    fn part<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        self.survey.stop.step()?;
        let position = self.input.position();
        let value = seed.deserialize(&mut *self);
        if self.any_at == Some(position) && self.unknown_fields == UnknownFields::Refused {
            self.survey.variants.borrow_mut().get_or_insert_default().add::<S::Value>();
        }
        value
    }

    /// Gives the next value to the visitor as what it is.
    fn value<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value> {
        match self.input.next()? {
            Token::Some => self.nested(|reader| visitor.visit_some(reader)),
            Token::Array => self.array(visitor),
            Token::Map => self.map(None, visitor),
            token => scalar(token, visitor),
        }
    }

    fn array<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value> {
        self.nested(|reader| visitor.visit_seq(reader)).and_then(|value| self.end(value))
    }

    /// Gives the next value to the visitor of a tuple with so many fields.
    fn tuple<V: Visitor<'de>>(
        &mut self,
        kind: Kind,
        fields: usize,
        visitor: V,
    ) -> Result<V::Value> {
        let survey = self.survey;
        match self.input.next()? {
            Token::Some => self.nested(|reader| visitor.visit_some(reader)),
            Token::Array => self
                .nested(|reader| survey.visit(kind, fields, visitor, reader))
                .and_then(|value| self.end(value)),
            Token::Map => self.map(None, visitor),
            token => scalar(token, visitor),
        }
    }

    /// Gives the next value to the visitor of a struct.
    fn fields<V: Visitor<'de>>(&mut self, stated: Stated<'de>, visitor: V) -> Result<V::Value> {
        match self.input.next()? {
            Token::Map => self.map(Some(stated), visitor),
            // Only names tell which value belongs in which field.
            Token::Array => Err(de::Error::invalid_type(Unexpected::Seq, &visitor)),
            Token::Some => Err(de::Error::invalid_type(Unexpected::Option, &visitor)),
            token => scalar(token, visitor),
        }
    }

    fn map<V: Visitor<'de>>(
        &mut self,
        stated: Option<Stated<'de>>,
        visitor: V,
    ) -> Result<V::Value> {
        self.depth.enter()?;
        let mut entries = Entries { reader: self, stated, has_known: false, unknown: Vec::new() };
        visitor.visit_map(&mut entries).and_then(|value| entries.end(value))
    }

    fn end<T>(&mut self, value: T) -> Result<T> {
        if self.input.accept(Token::End)? {
            Ok(value)
        } else {
            Err(Error::new("the message has more elements than the type"))
        }
    }

    /// Takes the next value if it is a number, and fails if `exact` does.
    fn float<F>(&mut self, exact: fn(Number) -> Option<F>) -> Result<Option<F>> {
        let Token::Number(number) = self.input.peek()? else { return Ok(None) };
        self.input.next()?;
        exact(number).map(Some).ok_or_else(|| number.rounding_error())
    }

    /// Takes the name of a variant. A derived visitor would also take a number, as an index.
    fn name(&mut self) -> Result<&'de str> {
        match self.input.next()? {
            Token::Text(name) => Ok(name),
            _ => Err(Error::new("invalid type: expected the name of a variant")),
        }
    }
}

/// It stands apart from [`Reader::value`] to keep the frames of the recursion small.
fn scalar<'de, V: Visitor<'de>>(token: Token<'de>, visitor: V) -> Result<V::Value> {
    match token {
        Token::Null => visitor.visit_unit(),
        Token::Bool(value) => visitor.visit_bool(value),
        Token::Number(Number::Unsigned(value)) => match value.try_into() {
            Ok(value) => visitor.visit_u64(value),
            Err(_) => visitor.visit_u128(value),
        },
        Token::Number(Number::Negative(value)) => match value.try_into() {
            Ok(value) => visitor.visit_i64(value),
            Err(_) => visitor.visit_i128(value),
        },
        Token::Number(Number::Float(bits)) => visitor.visit_f64(f64::from_bits(bits)),
        Token::Text(text) => visitor.visit_borrowed_str(text),
        Token::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
        _ => Err(malformed()),
    }
}

/// The visitor of such a type refuses other values itself.
macro_rules! as_it_is {
    ($($method:ident($($type:ty),*);)*) => {$(
        fn $method<V: Visitor<'de>>(self, $(_: $type,)* visitor: V) -> Result<V::Value> {
            self.value(visitor)
        }
    )*};
}

/// A visitor that was written for postcard may only have the method of its own type.
macro_rules! as_requested {
    ($($method:ident => $visit:ident,)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            let fitting = match self.input.peek()? {
                Token::Number(Number::Unsigned(value)) => narrowed(value),
                Token::Number(Number::Negative(value)) => narrowed(value),
                _ => None,
            };
            let Some(value) = fitting else { return self.value(visitor) };
            self.input.next()?;
            visitor.$visit(value)
        }
    )*};
}

fn narrowed<T>(value: impl TryInto<T>) -> Option<T> {
    value.try_into().ok()
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    as_it_is! {
        deserialize_bool();
        deserialize_char();
        deserialize_str();
        deserialize_string();
        deserialize_unit();
        deserialize_unit_struct(&str);
        deserialize_ignored_any();
    }

    as_requested! {
        deserialize_u8 => visit_u8,
        deserialize_u16 => visit_u16,
        deserialize_u32 => visit_u32,
        deserialize_u64 => visit_u64,
        deserialize_u128 => visit_u128,
        deserialize_i8 => visit_i8,
        deserialize_i16 => visit_i16,
        deserialize_i32 => visit_i32,
        deserialize_i64 => visit_i64,
        deserialize_i128 => visit_i128,
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let position = self.input.position();
        let token = self.input.peek()?;
        if let Token::Number(number) = token
            && !number.exact_f32().is_some_and(f32::is_finite)
        {
            self.audit.precise.push(number);
        }
        let is_container = matches!(token, Token::Some | Token::Array | Token::Map);
        let value = if is_container { self.buffered(visitor) } else { self.value(visitor) };
        self.any_at = Some(position);
        value
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.float(Number::exact_f32)? {
            Some(value) => visitor.visit_f32(value),
            None => self.value(visitor),
        }
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.float(Number::exact_f64)? {
            Some(value) => visitor.visit_f64(value),
            None => self.value(visitor),
        }
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.input.peek()? {
            Token::Array => visitor.visit_byte_buf(Vec::deserialize(self)?),
            _ => self.value(visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.survey.note_collection::<V>();
        self.value(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.survey.note_collection::<V>();
        let Token::Bytes(bytes) = self.input.peek()? else { return self.value(visitor) };
        self.input.next()?;
        SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.input.accept(Token::Null)? {
            return visitor.visit_none();
        }
        self.input.accept(Token::Some)?;
        self.nested(|reader| visitor.visit_some(reader))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        self.nested(|reader| visitor.visit_newtype_struct(reader))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value> {
        self.tuple(Kind::Plain, len, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.tuple(Kind::Struct(name), len, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value> {
        self.fields(Stated { name, fields }, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value> {
        if self.input.accept(Token::Map)? {
            visitor.visit_enum(&mut *self).and_then(|value| self.end(value))
        } else {
            visitor.visit_enum(self.name()?.into_deserializer())
        }
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if let Token::Text(name) = self.input.peek()? {
            self.identifier = Some(name);
        }
        self.value(visitor)
    }
}

impl<'de> de::SeqAccess<'de> for Reader<'de> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        match self.input.peek()? {
            Token::End => Ok(None),
            _ => self.part(seed).map(Some),
        }
    }
}

/// The entries of a map, or the fields of a struct.
struct Entries<'r, 'de> {
    reader: &'r mut Reader<'de>,
    /// A map and a struct with `flatten` state no fields.
    stated: Option<Stated<'de>>,
    has_known: bool,
    /// The fields of the message before the first known one.
    unknown: Vec<&'de str>,
}

impl<'de> Entries<'_, 'de> {
    /// Passes over skipped fields, and returns whether an entry follows.
    fn advance(&mut self) -> Result<bool> {
        loop {
            let name = match self.reader.input.peek()? {
                Token::End => return Ok(false),
                Token::Text(name) => name,
                _ if self.stated.is_none() => return Ok(true),
                _ => return Err(Error::new("invalid type: expected the name of a field")),
            };
            if let Some(Stated { fields, .. }) = self.stated
                && !self.has_known
            {
                // A struct without fields may have gained its first one.
                self.has_known = fields.is_empty() || fields.contains(&name);
                if !self.has_known {
                    self.unknown.push(name);
                }
            }
            if !self.reader.input.accept_skipped()? {
                self.note_unless_known(name, self.reader.is_buffered);
                return Ok(true);
            }
        }
    }

    /// Has the audit decide on a field, if the type must not drop one, and lacks this one or `takes_any` name.
    #[inline]
    fn note_unless_known(&mut self, name: &'de str, takes_any: bool) {
        let Reader { unknown_fields, input, audit, .. } = &mut *self.reader;
        match self.stated {
            _ if *unknown_fields == UnknownFields::Skipped => {}
            Some(stated) if stated.fields.contains(&name) => {}
            // A struct with `tag` writes its own name as its first field.
            Some(stated) if !self.has_known && input.is_followed_by(stated.name) => {
                self.unknown.pop();
            }
            Some(stated) => _ = audit.unread.insert((stated, name)),
            None if takes_any => _ = audit.doubtful.insert(name),
            None => {}
        }
    }

    fn end<T>(self, value: T) -> Result<T> {
        // A struct whose fields are all optional would take any other struct for an empty one.
        if let Some(example) = self.unknown.first()
            && !self.has_known
        {
            if self.stated.is_some() {
                return Err(no_known_field(example));
            }
            self.reader.audit.flattened.insert(self.unknown);
        }
        self.reader.depth.leave();
        self.reader.end(value)
    }
}

impl<'de> de::MapAccess<'de> for Entries<'_, 'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        if !self.advance()? {
            return Ok(None);
        }

        self.reader.identifier = None;
        let key = self.reader.part(seed)?;
        let identifier = self.reader.identifier.take();
        if let Some(name) = identifier.filter(|_| self.stated.is_none()) {
            self.unknown.push(name);
            self.note_unless_known(name, true);
        }
        Ok(Some(key))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        self.reader.part(seed)
    }
}

impl<'de> de::EnumAccess<'de> for &mut Reader<'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        self.variant = self.name()?;
        seed.deserialize(self.variant.into_deserializer()).map(|variant| (variant, self))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Reader<'de> {
    type Error = Error;

    fn unit_variant(self) -> Result {
        <()>::deserialize(self)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        self.nested(|reader| reader.part(seed))
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value> {
        self.tuple(Kind::Variant, len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value> {
        self.fields(Stated { name: self.variant, fields }, visitor)
    }
}
