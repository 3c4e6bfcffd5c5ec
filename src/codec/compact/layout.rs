//! The description of a type that a journal stores as JSON. The names of the fields and variants here are that format.

use serde::{Deserialize, Serialize};

/// How deep [`needs_names`] looks. No run of a trace goes as deep.
const LEVELS_MAX: usize = 64;

/// Types refer to each other by their index in `types`, so a recursive type is a circle.
#[derive(Serialize, Deserialize)]
pub(super) struct Layout {
    pub(super) root: usize,
    pub(super) types: Vec<Type>,
}

#[derive(PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Type {
    /// The trace has not come here, or the type depends on the message.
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
#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct Member {
    /// The name and its aliases. serde does not tell which is which.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) names: Vec<String>,
    #[serde(rename = "type")]
    pub(super) content: usize,
}

/// Returns whether postcard can hold no value of the type. In doubt, it returns false.
pub(crate) fn needs_names(layout: &str) -> bool {
    let Ok(Layout { root, types }) = serde_json::from_str(layout) else { return false };

    // Each round carries the answer at least one level outwards.
    let mut needs = vec![false; types.len()];
    for _ in 0..LEVELS_MAX {
        for (index, it) in types.iter().enumerate() {
            let member_needs = |member: &Member| needs.get(member.content) == Some(&true);
            needs[index] = match it {
                Type::Any => true,
                Type::Struct(fields) => fields.iter().any(member_needs),
                Type::Enum(variants) => !variants.is_empty() && variants.iter().all(member_needs),
                _ => false,
            };
        }
    }
    needs.get(root) == Some(&true)
}
