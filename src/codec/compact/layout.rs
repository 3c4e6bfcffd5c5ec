//! The description of a type that a journal stores as JSON. The names of the fields and variants here are that format.

use serde::{Deserialize, Serialize};

use super::shape::Kind;

/// How deep [`Layout::needs_names`] looks. No run of a trace goes as deep.
const LEVELS_MAX: usize = 64;

/// Types refer to each other by their index in `types`, so a recursive type is a circle.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Layout {
    pub(super) root: usize,
    pub(super) types: Vec<Type>,
    /// The writer has made sure that the layout describes each part of its records.
    #[serde(default)]
    pub(crate) covers: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Type {
    /// Neither the trace nor a message has come here.
    Unknown,
    /// It needs a self-describing format, so postcard holds no value of it.
    Any,
    Scalar(String),
    Option(usize),
    Sequence(usize),
    Map(usize, usize),
    /// Also a tuple, an array, a newtype or a unit. Their members have no names.
    Struct(Vec<Member>),
    Enum(Vec<Member>),
    /// An enum whose last variant takes all later ones, as with `#[serde(other)]`.
    OpenEnum(Vec<Member>),
}

/// A field or a variant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Member {
    /// The name and its aliases. serde does not tell which is which.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) names: Vec<String>,
    #[serde(rename = "type")]
    pub(super) content: usize,
}

impl Member {
    pub(super) fn new(names: &[&str], content: usize) -> Self {
        Self { names: names.iter().map(|name| name.to_string()).collect(), content }
    }
}

impl Type {
    pub(super) fn of_container(kind: Kind, members: Vec<Member>) -> Self {
        match kind {
            Kind::Option => Self::Option(members[0].content),
            Kind::Sequence => Self::Sequence(members[0].content),
            Kind::Map => Self::Map(members[0].content, members[1].content),
            Kind::Newtype | Kind::Tuple | Kind::Struct => Self::Struct(members),
            Kind::Enum => Self::Enum(members),
        }
    }

    pub(super) fn is_known(&self) -> bool {
        !matches!(self, Self::Unknown | Self::Any)
    }

    /// Returns the index of the type at a place of this one.
    #[inline]
    pub(super) fn content_mut(&mut self, place: usize) -> Option<&mut usize> {
        match (self, place) {
            (Self::Struct(members) | Self::Enum(members) | Self::OpenEnum(members), _) => {
                members.get_mut(place).map(|member| &mut member.content)
            }
            (Self::Option(it) | Self::Sequence(it) | Self::Map(it, _), 0)
            | (Self::Map(_, it), 1) => Some(it),
            _ => None,
        }
    }

    /// Passes the index of each type within this one to `change`.
    pub(super) fn change_contents(&mut self, mut change: impl FnMut(&mut usize)) {
        let mut place = 0;
        while let Some(index) = self.content_mut(place) {
            change(index);
            place += 1;
        }
    }
}

impl Layout {
    /// Returns none unless the text is a layout, and each of its indices has a type.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let mut layout: Self = serde_json::from_slice(text).ok()?;
        let mut highest = layout.root;
        for it in &mut layout.types {
            it.change_contents(|index| highest = highest.max(*index));
        }
        (highest < layout.types.len()).then_some(layout)
    }

    pub(crate) fn to_text(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a layout is JSON")
    }

    pub(super) fn has_unknown(&mut self) -> bool {
        let is_used = self.find_used();
        self.types.iter().zip(is_used).any(|(it, is_used)| is_used && *it == Type::Unknown)
    }

    /// Deletes the types that the root does not lead to. The others keep their order.
    pub(super) fn delete_unused(&mut self) {
        let is_used = self.find_used();
        let kept = Vec::from_iter((0..is_used.len()).filter(|index| is_used[*index]));
        let renumber = |index: &mut usize| *index = kept.partition_point(|it| it < index);

        let mut is_used = is_used.into_iter();
        self.types.retain(|_| is_used.next() == Some(true));
        self.types.iter_mut().for_each(|it| it.change_contents(renumber));
        renumber(&mut self.root);
    }

    /// Returns for each type whether the root leads to it.
    fn find_used(&mut self) -> Vec<bool> {
        let (mut is_used, mut pending) = (vec![false; self.types.len()], vec![self.root]);
        while let Some(index) = pending.pop() {
            if !std::mem::replace(&mut is_used[index], true) {
                self.types[index].change_contents(|content| pending.push(*content));
            }
        }
        is_used
    }

    /// Returns whether postcard can hold no value of the type. In doubt, it returns false.
    pub(crate) fn needs_names(&self) -> bool {
        // Each round carries the answer at least one level outwards.
        let mut needs = vec![false; self.types.len()];
        for _ in 0..LEVELS_MAX {
            for (index, it) in self.types.iter().enumerate() {
                let member_needs = |member: &Member| needs[member.content];
                needs[index] = match it {
                    Type::Any => true,
                    Type::Struct(fields) => fields.iter().any(member_needs),
                    Type::Enum(all) => !all.is_empty() && all.iter().all(member_needs),
                    _ => false,
                };
            }
        }
        needs[self.root]
    }
}
