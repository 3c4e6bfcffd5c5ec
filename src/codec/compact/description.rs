//! What a program knows of its own type. A trace begins that, and real messages show the rest.
//!
//! A description follows the [reader](mod@super::read) through a message, and notes what the type asks for where.
//! Containers are known by the type of their visitor, as in a trace, so a recursive type closes its circle.
//!
//! Postcard has no names, and serde lists aliases among them. So the first time that a derived struct or enum is read,
//! its identifier is asked which names select the same place. The user's own code gets only real values.

use std::any::type_name;
use std::collections::HashMap;
use std::mem::{discriminant, take};

use serde::de::value::StrDeserializer;
use serde::de::{Deserialize, DeserializeOwned};

use super::layout::{Layout, Member, Type};
use super::read::{Notes, read_noting};
use super::shape::{Kind, Names, Part};
use super::trace::{ContainerKey, Place, asks_alike, is_derived};
use crate::codec::error::{Error, Result};

/// No variant has this name.
pub(super) const NO_VARIANT: &str = "\0no variant";

/// A type that asks for a longer tuple takes as many elements as it likes, so its length depends on the message.
const PLACES_MAX: usize = 1 << 20;

/// The layout of a program's own type, as far as it is known.
#[derive(Clone, Debug, Default)]
#[expect(unnameable_types, reason = "only the crate's own codecs describe their types")]
pub struct Description {
    pub(super) layout: Layout,
    /// For each type of the layout, how a reader asks for it.
    pub(super) requests: Vec<Request>,
    /// The indices of the requests for leaves.
    leaves: Vec<usize>,
    pub(super) containers: HashMap<ContainerKey, usize>,
    /// The type has a visitor whose requests may depend on the message.
    pub(super) may_vary: bool,
    is_complete: bool,
}

/// A call of a deserializer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Request {
    Unknown,
    Leaf(Part),
    /// With its count of parts or names.
    Container(Kind, usize),
}

/// What one message has shown.
#[derive(Debug, Default)]
#[expect(unnameable_types, reason = "only the crate's own codecs describe their types")]
pub struct Findings {
    pub(crate) has_grown: bool,
    /// At some place, the type has asked for something else than before. No layout can describe both.
    pub(crate) has_varied: bool,
    /// The message has a variant that the type lacks.
    pub(crate) lacked: Option<Place>,
}

impl Description {
    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Whether no message can show anything new.
    #[inline]
    pub(crate) fn is_complete(&self) -> bool {
        self.is_complete
    }

    pub(super) fn note_growth(&mut self) {
        self.is_complete = !self.may_vary && !self.layout.has_unknown();
    }

    /// Reads a message, and adds what it shows of `T`.
    #[inline]
    pub(crate) fn read<T: DeserializeOwned>(
        &mut self,
        bytes: &[u8],
        findings: &mut Findings,
    ) -> Result<T> {
        // A reading that meets something new gives structs their fields by name. Only a plain one counts.
        loop {
            let mut walk = Walk::new(self);
            let message = read_noting(bytes, &mut walk);
            let Findings { has_grown, has_varied, lacked } = walk.findings;
            if !has_grown {
                findings.has_varied = has_varied || lacked.is_some() && message.is_ok();
                findings.lacked = lacked;
                return message;
            }
            findings.has_grown = true;
            self.note_growth();
        }
    }

    pub(super) fn add(&mut self, request: Request, it: Type) -> usize {
        if let Request::Leaf(_) = request {
            self.leaves.push(self.requests.len());
        }
        self.requests.push(request);
        self.layout.types.push(it);
        self.requests.len() - 1
    }

    /// Adds a type for one place, since each can turn out to be another.
    pub(super) fn add_unknown(&mut self) -> usize {
        self.add(Request::Unknown, Type::Unknown)
    }

    /// Returns the index of a type without parts of its own.
    pub(super) fn leaf(&mut self, part: Part) -> usize {
        let is_known = |index: &&usize| self.requests[**index] == Request::Leaf(part);
        if let Some(&index) = self.leaves.iter().find(is_known) {
            return index;
        }
        let leaf = match part {
            Part::Unit => Type::Struct(Vec::new()),
            Part::Bytes => Type::Sequence(self.leaf(Part::U8)),
            // `Bool` is "bool", and so on.
            _ => Type::Scalar(format!("{part:?}").to_lowercase()),
        };
        self.add(Request::Leaf(part), leaf)
    }

    fn unknown_members(&mut self, places: Vec<Vec<&str>>) -> Vec<Member> {
        places.into_iter().map(|names| Member::new(&names, self.add_unknown())).collect()
    }

    /// Returns the index of the type at a place, or at the root. None if its container has no such place.
    #[inline]
    fn index_at(&mut self, place: Option<Place>) -> Option<&mut usize> {
        match place {
            Some(Place { container, index }) => self.layout.types[container].content_mut(index),
            None => Some(&mut self.layout.root),
        }
    }
}

/// Groups the names of a container by place. `select` stands for the place of a name, and fails if it cannot tell.
pub(super) fn group_names<S: PartialEq>(
    names: Names,
    mut select: impl FnMut(&'static str) -> Option<Option<S>>,
) -> Option<Vec<Vec<&'static str>>> {
    let mut places: Vec<Vec<_>> = Vec::new();
    let mut previous = None;
    for &name in names {
        let selected = select(name)?;
        let is_alias = selected.is_some() && selected == previous;
        match places.last_mut() {
            Some(names) if is_alias && !names.contains(&name) => names.push(name),
            _ => places.push(vec![name]),
        }
        previous = selected;
    }
    Some(places)
}

/// The way of a reader through one message.
struct Walk<'a> {
    description: &'a mut Description,
    /// Where the next value stands.
    position: Position,
    /// The container that was opened last, unless it is not described.
    opened: Option<usize>,
    /// Its names, if it is new and may have aliases.
    ungrouped: Option<Names>,
    findings: Findings,
}

#[derive(Clone, Copy)]
enum Position {
    /// At a place, or at the root.
    At(Option<Place>),
    /// Within a value that is not described.
    Outside,
}

/// The next part of a container.
pub(super) struct NextPart {
    container: Option<usize>,
    kind: Kind,
    index: usize,
}

impl<'a> Walk<'a> {
    #[inline]
    fn new(description: &'a mut Description) -> Self {
        Self {
            description,
            position: Position::At(None),
            opened: None,
            ungrouped: None,
            findings: Findings::default(),
        }
    }

    /// Returns the index of the type at the position, unless that is another one. `add` describes an unknown type.
    #[inline]
    fn meet(&mut self, request: Request, add: impl FnOnce(&mut Self) -> usize) -> Option<usize> {
        let Position::At(place) = self.position else { return None };
        let index = self.description.index_at(place).copied();
        match index.map(|index| self.description.requests[index]) {
            Some(known) if known == request => index,
            Some(Request::Unknown) => {
                let index = add(self);
                *self.description.index_at(place)? = index;
                self.findings.has_grown = true;
                Some(index)
            }
            _ => {
                self.findings.has_varied = true;
                None
            }
        }
    }

    #[cold]
    fn add_container<V>(&mut self, kind: Kind, names: Names, len: usize) -> usize {
        let (description, key) = (&mut *self.description, (typeid::of::<V>(), kind, names, len));
        if let Some(&index) = description.containers.get(&key) {
            return index;
        }
        let places = (0..len).map(|index| Vec::from_iter(names.get(index).copied()));
        let it = Type::of_container(kind, description.unknown_members(places.collect()));
        description.may_vary |= !asks_alike::<V>(kind);
        self.ungrouped =
            (kind == Kind::Enum || kind == Kind::Struct && is_derived::<V>()).then_some(names);

        let index = description.add(Request::Container(kind, len), it);
        description.containers.insert(key, index);
        index
    }
}

impl Notes for &mut Walk<'_> {
    type Parts = NextPart;

    const CAN_ASK_NAMES: bool = true;

    #[inline]
    fn leaf(&mut self, part: Part) {
        self.meet(Request::Leaf(part), |walk| walk.description.leaf(part));
    }

    #[inline]
    fn open<V>(&mut self, kind: Kind, names: Names, len: usize) -> NextPart {
        self.ungrouped = None;
        if len > PLACES_MAX {
            (self.position, self.findings.has_varied) = (Position::Outside, true);
        }
        let request = Request::Container(kind, len);
        self.opened = self.meet(request, |walk| walk.add_container::<V>(kind, names, len));
        NextPart { container: self.opened, kind, index: 0 }
    }

    #[inline]
    fn enter(&mut self, next: &mut NextPart) {
        let NextPart { container, kind, index } = *next;
        self.position = container
            .map_or(Position::Outside, |container| Position::At(Some(Place { container, index })));
        next.index = match kind {
            Kind::Sequence => 0,
            Kind::Map => 1 - index,
            _ => index + 1,
        };
    }

    #[inline]
    fn enter_variant(&mut self, index: usize) {
        self.position = Position::Outside;
        let Some(container) = self.opened else { return };
        let place = Place { container, index };
        match &self.description.layout.types[container] {
            Type::Enum(variants) | Type::OpenEnum(variants) if index < variants.len() => {
                self.position = Position::At(Some(place));
            }
            Type::OpenEnum(_) => {}
            _ => self.findings.lacked = Some(place),
        }
    }

    #[inline]
    fn asks_names(&self) -> bool {
        self.ungrouped.is_some()
    }

    #[cold]
    fn group_names<'de, I: Deserialize<'de>>(&mut self) -> Option<Vec<&'static str>> {
        let (names, container) = take(&mut self.ungrouped).zip(self.opened)?;
        if !type_name::<I>().ends_with("::__Field") {
            return None;
        }
        let select = |name| {
            I::deserialize(StrDeserializer::<Error>::new(name)).ok().map(|it| discriminant(&it))
        };
        let places = group_names(names, |name| Some(select(name)))?;
        let first_names = places.iter().map(|names| names[0]).collect();

        let members = self.description.unknown_members(places);
        let it = &mut self.description.layout.types[container];
        *it = match it {
            Type::Struct(_) => Type::Struct(members),
            _ if select(NO_VARIANT).is_some() => Type::OpenEnum(members),
            _ => Type::Enum(members),
        };
        Some(first_names)
    }
}
