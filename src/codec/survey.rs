//! `Survey`: what a reader notes of the tuples of a message that is read back, and two trials with them.
//!
//! The trials show that a tuple needs the fields that were filled. Each reads the message once more.
//!
//! 1. The tuple gets one element fewer, and has to refuse that. Then these fields have no defaults.
//! 2. A field without a default can still have `skip_serializing_if`. So the tuple gets blank elements, such as `None`
//!    and 0, and has to write as many as before.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::marker::PhantomData;

use fnv::FnvHashMap;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::stop::Stop;
use super::tuples::{Element, Form, Kind, Unfilled, note};
use super::variants::Variants;

/// The notes of one reading. The default changes nothing of the message.
#[derive(Default)]
pub(crate) struct Survey {
    trial: Option<(Form, Trial)>,
    pub(super) unfilled: RefCell<Vec<Unfilled>>,
    /// The tuple of the trial has refused to be shortened.
    pub(super) has_refused: Cell<bool>,
    /// The type has ignored a value, or has taken one of any kind, which it may then have ignored.
    pub(super) may_have_ignored: Cell<bool>,
    /// The fields that the type writes and never reads, as with `skip_deserializing`. Only a strict reading notes them.
    pub(super) unread: RefCell<BTreeSet<String>>,
    /// The types that have asked for any value, as an untagged enum does. Only a strict reading notes them.
    pub(super) variants: RefCell<Option<Variants>>,
    pub(super) stop: Stop,
    /// The visitors of the sequences and maps. None unless the caller asks for them.
    pub(super) collections: Option<RefCell<TypeNames>>,
}

/// A set of names from [`type_name`](std::any::type_name), by their addresses. A name is long, and comes many times.
#[derive(Default)]
pub(crate) struct TypeNames(pub(super) FnvHashMap<usize, &'static str>);

impl TypeNames {
    pub(super) fn insert(&mut self, name: &'static str) {
        self.0.insert(name.as_ptr().addr(), name);
    }
}

/// What a reading does to each tuple of one type.
#[derive(Clone, Copy)]
pub(super) enum Trial {
    /// Ends it after so many elements.
    Shorten(usize),
    /// Makes its elements of this type blank.
    Blank(Element),
}

impl Survey {
    pub(super) fn with_trial(tuple: Form, trial: Trial) -> Self {
        Self { trial: Some((tuple, trial)), ..Self::default() }
    }

    #[inline]
    pub(super) fn note_collection<V>(&self) {
        if let Some(names) = &self.collections {
            names.borrow_mut().insert(std::any::type_name::<V>());
        }
    }

    /// Gives the elements of a tuple with so many fields to its visitor. A sequence has no fields.
    pub(crate) fn visit<'de, V: Visitor<'de>, A: SeqAccess<'de>>(
        &self,
        kind: Kind,
        fields: usize,
        visitor: V,
        inner: A,
    ) -> Result<V::Value, A::Error> {
        let form = Form { kind, visitor: typeid::of::<V>(), len: 0 };
        let trial = self.trial.filter(|(tuple, _)| tuple.visitor == form.visitor).map(|it| it.1);
        let mut elements =
            Elements { inner, survey: self, form, fields, trial, is_shortened: false };
        let value = visitor.visit_seq(&mut elements);
        if elements.is_shortened {
            self.has_refused.set(value.is_err());
        }
        value
    }
}

struct Elements<'s, A> {
    inner: A,
    survey: &'s Survey,
    /// Counts the elements that were read.
    form: Form,
    fields: usize,
    trial: Option<Trial>,
    is_shortened: bool,
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Elements<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let field = Element::read_as::<S::Value>;
        let value = match self.trial {
            Some(Trial::Shorten(len)) if self.form.len == len => {
                self.is_shortened = true;
                Ok(None)
            }
            Some(Trial::Blank(element)) if element.may_come_from(&field()) => self.next_blank(seed),
            _ => self.inner.next_element_seed(seed),
        };
        match value {
            Ok(Some(_)) => self.form.len += 1,
            Ok(None) if self.form.len < self.fields => {
                let unfilled = Unfilled { tuple: self.form, element: field() };
                note(&mut self.survey.unfilled.borrow_mut(), unfilled);
            }
            _ => {}
        }
        value
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: SeqAccess<'de>> Elements<'_, A> {
    #[cold]
    fn next_blank<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        let passed = self.inner.next_element::<IgnoredAny>()?;
        passed.map(|_| seed.deserialize(Blank(PhantomData))).transpose()
    }
}

/// Gives a type the value that is most often omitted: `None`, 0, false, or an empty text or collection.
struct Blank<E>(PhantomData<E>);

impl<'de, E: de::Error> Deserializer<'de> for Blank<E> {
    type Error = E;

    serde::forward_to_deserialize_any! {
        u8 u16 u32 u64 u128 i8 i16 i32 i64 i128 f32 f64 char unit unit_struct tuple tuple_struct struct enum
        identifier ignored_any
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_u8(0)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_bool(false)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_str("")
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_str("")
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_bytes(&[])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_bytes(&[])
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_none()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, E> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_seq(self)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_map(self)
    }
}

impl<'de, E: de::Error> SeqAccess<'de> for Blank<E> {
    type Error = E;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, _: S) -> Result<Option<S::Value>, E> {
        Ok(None)
    }
}

impl<'de, E: de::Error> MapAccess<'de> for Blank<E> {
    type Error = E;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, _: S) -> Result<Option<S::Value>, E> {
        Ok(None)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, _: S) -> Result<S::Value, E> {
        Err(E::custom("the map is empty"))
    }
}
