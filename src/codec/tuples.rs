//! Finds the tuples whose elements have moved to other fields on their way.
//!
//! serde does not say which field of a tuple `skip_serializing_if` has omitted. `Price(Some(9), None)` and
//! `Price(None, Some(9))` have the same tokens, and a reader fills the first fields. So a copy that was read back is
//! right only if the last element came from the field that it went to. If that one has not moved, none before it has.
//!
//! ```text
//!   original   Price( None,    Some(9) )
//!                                 │          one element
//!                        ┌────────┘
//!   copy       Price( Some(9), None    )     the reader has found no element for the second field: `Unfilled`
//! ```
//!
//! There are three proofs that the element has not moved:
//!
//! 1. It has the same offset in the original and in the copy. That takes the address of the tuple, which a `Serializer`
//!    does not get for the contents of a pointer or a collection.
//! 2. It has the same type in both, and no unfilled field has that type.
//! 3. The tuple needs each field that was filled, so it has omitted none of them: see [`survey`](super::survey).

use std::any::{TypeId, type_name};

/// The type of an element, as serde passes it.
#[derive(Clone, Copy, PartialEq, Hash)]
pub(crate) struct Element {
    id: TypeId,
    name: &'static str,
    size: usize,
}

impl Element {
    pub(crate) fn of<T: ?Sized>(value: &T) -> Self {
        Self { id: typeid::of::<T>(), name: type_name::<T>(), size: size_of_val(value) }
    }

    /// Returns the type of a field that is read as `T`.
    pub(super) fn read_as<T>() -> Self {
        Self { id: typeid::of::<T>(), name: type_name::<T>(), size: size_of::<T>() }
    }

    /// Returns whether the field that is read as `read` can have written this element.
    pub(super) fn may_come_from(&self, read: &Self) -> bool {
        // A field with `serialize_with` is written as a type of its own, which has already identified it. A field with
        // `deserialize_with` is read as a wrapper, which hides all of the field's type but the size.
        let may_be_wrapped = || {
            self.size == read.size
                && read.name.contains("::__DeserializeWith")
                && !self.name.contains("::__SerializeWith")
        };
        self.id == read.id || may_be_wrapped()
    }
}

/// The memory of the innermost value that was given to a serializer.
#[derive(Clone, Copy)]
pub(crate) struct Owner {
    id: fn() -> TypeId,
    start: usize,
    size: usize,
}

impl Owner {
    #[inline]
    pub(crate) fn of<T: ?Sized>(value: &T) -> Self {
        Self { id: typeid::of::<T>, start: (&raw const *value).addr(), size: size_of_val(value) }
    }

    /// Returns where a value lies within this one. Values without a size can share an address, and have no offset.
    fn offset_of<T: ?Sized>(&self, value: &T) -> Option<usize> {
        let offset = (&raw const *value).addr().checked_sub(self.start)?;
        (offset < self.size && size_of_val(value) > 0).then_some(offset)
    }
}

/// What a reader knows of a tuple.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Form {
    pub(crate) kind: Kind,
    /// The type of its visitor, which tells it from all other tuples.
    pub(crate) visitor: TypeId,
    /// How many elements were written.
    pub(crate) len: usize,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    Plain,
    Struct(&'static str),
    /// A tagged variant.
    Variant,
}

/// The last element that a tuple has written.
#[derive(Clone, Copy, PartialEq, Hash)]
pub(crate) struct Last {
    owner: TypeId,
    /// The name of the tuple struct or the variant.
    name: Option<&'static str>,
    len: usize,
    pub(super) element: Element,
    /// Within the owner. None if the element lies elsewhere.
    offset: Option<usize>,
}

impl Last {
    pub(crate) fn new<T: ?Sized>(
        owner: &Owner,
        name: Option<&'static str>,
        len: usize,
        value: &T,
    ) -> Self {
        let (element, offset) = (Element::of(value), owner.offset_of(value));
        Self { owner: (owner.id)(), name, len, element, offset }
    }

    /// Returns whether the two can be the same field of the same tuple.
    pub(super) fn may_be(&self, other: &Self) -> bool {
        // A `Cow` that is borrowed in the original is owned in the copy, so only one of the two may have an offset.
        let has_moved = self.offset.zip(other.offset).is_some_and(|(ours, theirs)| ours != theirs);
        (self.owner, self.name, self.len) == (other.owner, other.name, other.len)
            && self.element.id == other.element.id
            && !has_moved
    }

    /// Returns whether this element, which is one of `all`, can have been in the `field`.
    fn may_come_from(&self, field: &Unfilled, all: &[Self]) -> bool {
        let is_of_tuple = match field.tuple.kind {
            Kind::Plain => self.name.is_none(),
            // A struct can have another name for writing.
            Kind::Struct(name) if all.iter().any(|it| it.name == Some(name)) => {
                self.name == Some(name)
            }
            Kind::Struct(_) | Kind::Variant => self.name.is_some(),
        };
        is_of_tuple && self.len == field.tuple.len && self.element.may_come_from(&field.element)
    }
}

/// A field of a tuple for which a reader has found no element.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Unfilled {
    pub(super) tuple: Form,
    pub(super) element: Element,
}

/// Adds an item to a set. The types of a message bound the size of the set, so a list will do.
pub(crate) fn note<T: PartialEq>(set: &mut Vec<T>, item: T) {
    if !set.contains(&item) {
        set.push(item);
    }
}

/// How a copy that was read back relates to its original.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Likeness {
    Equal,
    /// A tuple has omitted fields, and another value may have the same tokens.
    Ambiguous,
    Changed,
}

/// The reason to refuse a message that is [`Likeness::Ambiguous`].
pub(crate) const AMBIGUOUS: &str = "a tuple omits a field, and serde does not say which one: \
     give the fields names, or remove `skip_serializing_if`";

/// Compares the tuples of two values with equal tokens. The reader of the copy has left the fields `unfilled`.
///
/// `is_needed` is the third proof, which is asked for only if the others fail.
pub(super) fn compare(
    original: &[Last],
    copy: &[Last],
    unfilled: &[Unfilled],
    is_needed: &dyn Fn(&Last, Form) -> bool,
) -> Likeness {
    let judge = |last: &Last| {
        if last.offset.is_some() && copy.contains(last) {
            Likeness::Equal
        } else if !copy.iter().any(|it| last.may_be(it)) {
            Likeness::Changed
        } else if unfilled
            .iter()
            .any(|field| last.may_come_from(field, original) && !is_needed(last, field.tuple))
        {
            Likeness::Ambiguous
        } else {
            Likeness::Equal
        }
    };
    original.iter().map(judge).max().unwrap_or(Likeness::Equal)
}
