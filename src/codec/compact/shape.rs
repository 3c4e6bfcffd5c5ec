//! What a type's `Deserialize` asks for, as a graph. It has the names of fields and variants, and none of types.

use serde::Serialize;

pub(super) type Names = &'static [&'static str];

/// What is read at one place of a type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) enum Part {
    /// The trace has not come here.
    #[default]
    Unknown,
    /// It depends on the message.
    Varying,
    Unit,
    Bool,
    U8,
    U16,
    U32,
    U64,
    U128,
    I8,
    I16,
    I32,
    I64,
    I128,
    F32,
    F64,
    Char,
    Text,
    Bytes,
    /// An index into [`Shape::containers`].
    Container(u32),
    /// serde lists aliases among the names. From the first one on, the place of a name is not its index.
    Shifted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
pub(super) enum Kind {
    Option,
    Newtype,
    Sequence,
    Map,
    Tuple,
    Struct,
    Enum,
}

#[derive(Clone, Serialize)]
pub(super) struct Container {
    pub(super) kind: Kind,
    /// For a struct or an enum, the name of each part.
    pub(super) names: Names,
    pub(super) parts: Vec<Part>,
}

/// No message fits the default shape.
#[derive(Clone, Default, Serialize)]
pub(crate) struct Shape {
    pub(super) root: Part,
    pub(super) containers: Vec<Container>,
}

impl Shape {
    /// Returns the container that `part` is, if it is of this kind.
    #[inline]
    pub(super) fn container(&self, part: Part, kind: Kind) -> Option<&Container> {
        let Part::Container(index) = part else { return None };
        self.containers.get(index as usize).filter(|container| container.kind == kind)
    }

    /// Returns whether all that the type reads is known.
    pub(crate) fn is_complete(&self) -> bool {
        !self.parts().any(|part| matches!(part, Part::Unknown | Part::Varying | Part::Shifted))
    }

    pub(crate) fn has_aliases(&self) -> bool {
        self.parts().any(|part| *part == Part::Shifted)
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        self.containers.iter().flat_map(|container| &container.parts).chain([&self.root])
    }

    /// Returns whether the type is a text or bytes. In postcard, that is a length and so many bytes.
    pub(crate) fn is_string(&self) -> bool {
        let unwrap = |part: &Part| Some(self.container(*part, Kind::Newtype)?.parts[0]);
        let layers = std::iter::successors(Some(self.root), unwrap);
        layers.take(self.containers.len() + 1).any(|part| {
            matches!(part, Part::Text | Part::Bytes)
                || self.container(part, Kind::Sequence).is_some_and(|it| it.parts == [Part::U8])
        })
    }
}
