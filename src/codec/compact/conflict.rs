//! Whether one type reads the postcard of another as the same values.
//!
//! The comparison walks both layouts side by side, and visits each pair of types once. A layout comes from a file, so
//! the walk has no recursion.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::mem::discriminant;

use super::layout::{Layout, Member, Type};
use super::trace::Place;

/// How many types, members and bytes of names a comparison may visit. Two circles can form very many pairs.
const STEPS_MAX: usize = 4_000_000;

/// How a reading type differs from a stored one that it does not contradict.
#[derive(Default)]
pub(crate) struct Comparison {
    /// The reading type has parts or names that the stored one lacks.
    pub(crate) adds: bool,
    /// By each unknown type of the reader: the stored type that stands there.
    unknown: BTreeMap<usize, usize>,
    /// By each stored type: a type of the reader with the same form. Empty if an enum has changed, since two places
    /// with one stored type may then have different ones.
    counterparts: HashMap<usize, usize>,
    /// By the places that an enum of the reader lacks: the words for the stored variant.
    lacked: HashMap<Place, String>,
}

impl Comparison {
    /// Whether a record can have a part that the reading type lacks, or may read in another way.
    pub(crate) fn is_in_doubt(&self) -> bool {
        !(self.unknown.is_empty() && self.lacked.is_empty())
    }

    pub(crate) fn name_lacked(&self, variant: Place) -> Option<&str> {
        self.lacked.get(&variant).map(String::as_str)
    }

    /// Returns the reader's layout, with the stored types where it has unknown ones.
    pub(crate) fn merge(&self, stored: &Layout, reading: &Layout) -> Layout {
        let mut merged = Layout { covers: true, ..reading.clone() };
        let offset = merged.types.len();
        let copy = |it: &Type| {
            let mut it = it.clone();
            it.change_contents(|old| {
                *old = *self.counterparts.get(old).unwrap_or(&(offset + *old));
            });
            it
        };
        merged.types.extend(stored.types.iter().map(copy));
        for (&new, &old) in &self.unknown {
            merged.types[new] = copy(&stored.types[old]);
        }
        merged.delete_unused();
        merged
    }
}

/// A place in the message, as a conflict names it.
#[derive(Clone, Default)]
struct Site {
    noun: &'static str,
    path: String,
}

impl Site {
    fn member(&self, noun: &'static str, members: &[Member], place: usize) -> Self {
        let name = members[place].names.first().cloned().unwrap_or_else(|| place.to_string());
        let dot = if self.path.is_empty() { "" } else { "." };
        Self { noun, path: format!("{:.200}{dot}{name:.100}", self.path) }
    }

    fn conflict(&self, change: &str) -> String {
        match self.path.as_str() {
            "" => format!("the message {change}"),
            path => format!("the {} {path:?} {change}", self.noun),
        }
    }
}

/// The error says why the type `reading` would not read the records of the type `stored` as the same values.
pub(crate) fn compare(stored: &Layout, reading: &Layout) -> Result<Comparison, String> {
    let mut found = Comparison::default();
    let mut pairs = VecDeque::from([(stored.root, reading.root, Site::default())]);
    let mut seen = HashSet::new();
    let (mut steps, mut has_other_variants) = (0, false);
    while let Some((old_index, new_index, site)) = pairs.pop_front() {
        let (old, new) = (&stored.types[old_index], &reading.types[new_index]);
        steps += cost(old) + cost(new);
        if steps > STEPS_MAX {
            return Err("the types are too large to compare".into());
        }
        let mut visit = |old, new, site| {
            if seen.insert((old, new)) {
                pairs.push_back((old, new, site));
            }
        };

        match (old, new) {
            // No record holds a value of `Any`, so a program may replace such a part.
            (Type::Unknown | Type::Any, _) => {
                found.adds |= new.is_known();
                continue;
            }
            (_, Type::Unknown) => {
                found.unknown.entry(new_index).or_insert(old_index);
                continue;
            }
            (Type::Struct(was), Type::Struct(is)) if is_newtype(was) && is_newtype(is) => {
                visit(was[0].content, is[0].content, site);
            }
            (Type::Struct(fields), _) if is_wrapper(fields, stored, new) => {
                found.adds |= !is_newtype(fields);
                visit(fields[0].content, new_index, site);
                continue;
            }
            (_, Type::Struct(fields)) if is_wrapper(fields, reading, old) => {
                found.adds |= !is_newtype(fields);
                visit(old_index, fields[0].content, site);
                continue;
            }
            (Type::Scalar(old), Type::Scalar(new)) if old == new => {}
            (Type::Option(old), Type::Option(new)) | (Type::Sequence(old), Type::Sequence(new)) => {
                visit(*old, *new, site);
            }
            (Type::Map(old_key, old_value), Type::Map(new_key, new_value)) => {
                visit(*old_key, *new_key, site.clone());
                visit(*old_value, *new_value, site);
            }
            (Type::Struct(was), Type::Struct(is)) => {
                found.adds |= compare_members("field", was, is, &site, visit)?;
                if was.len() != is.len() {
                    let (longer, change) =
                        if was.len() < is.len() { (is, "was added") } else { (was, "was removed") };
                    return Err(site
                        .member("field", longer, was.len().min(is.len()))
                        .conflict(change));
                }
            }
            (Type::Enum(was) | Type::OpenEnum(was), Type::Enum(is) | Type::OpenEnum(is)) => {
                let is_renamed = compare_members("variant", was, is, &site, visit)?;
                found.adds |=
                    is_renamed || was.len() < is.len() || discriminant(old) != discriminant(new);
                has_other_variants |= is_renamed || was.len() != is.len();
                for index in is.len()..was.len() {
                    let words = site.member("variant", was, index).conflict("is missing");
                    found.lacked.insert(Place { container: new_index, index }, words);
                }
                if let Some(place) = taken_for_other(old, new) {
                    let variant = site.member("variant", was, place);
                    return Err(variant.conflict("would be read as the one with `#[serde(other)]`"));
                }
            }
            _ => {
                return Err(site.conflict(&format!(
                    "was {:.100}, and is {:.100}",
                    title(old),
                    title(new)
                )));
            }
        }
        found.counterparts.entry(old_index).or_insert(new_index);
    }
    found.counterparts.retain(|_, _| !has_other_variants);
    Ok(found)
}

/// Fails if a member has moved, and visits the types at each place that both lists have. True if one has other names.
fn compare_members(
    noun: &'static str,
    old: &[Member],
    new: &[Member],
    site: &Site,
    mut visit: impl FnMut(usize, usize, Site),
) -> Result<bool, String> {
    let is_renamed = old.iter().zip(new).any(|(old, new)| old.names != new.names);
    let mut new_places = HashMap::new();
    for (place, member) in new.iter().enumerate().filter(|_| is_renamed) {
        new_places.extend(member.names.iter().map(|name| (name, place)));
    }

    for (place, member) in old.iter().enumerate() {
        let site = site.member(noun, old, place);
        let has_stayed = !is_renamed || new.get(place).is_some_and(|it| share_a_name(member, it));
        if !has_stayed && let Some(to) = member.names.iter().find_map(|it| new_places.get(it)) {
            return Err(site.conflict(&format!("has moved from place {place} to place {to}")));
        }
        if let Some(successor) = new.get(place) {
            visit(member.content, successor.content, site);
        }
    }
    Ok(is_renamed)
}

fn is_newtype(fields: &[Member]) -> bool {
    matches!(fields, [field] if field.names.is_empty())
}

fn share_a_name(one: &Member, other: &Member) -> bool {
    let names: HashSet<_> = one.names.iter().collect();
    other.names.iter().any(|name| names.contains(name))
}

/// Returns whether a struct only wraps the counterpart of `other`. Else their fields are compared.
fn is_wrapper(fields: &[Member], layout: &Layout, other: &Type) -> bool {
    match (fields, other) {
        ([field], Type::Struct(others)) if !field.names.is_empty() => {
            let names: HashSet<_> = others.iter().flat_map(|it| &it.names).collect();
            matches!(layout.types[field.content], Type::Struct(_))
                && !field.names.iter().any(|name| names.contains(name))
        }
        _ => fields.len() == 1,
    }
}

/// Returns the place of a stored variant that the reader lacks, and would take for its `#[serde(other)]`.
fn taken_for_other(old: &Type, new: &Type) -> Option<usize> {
    let Type::OpenEnum(is) = new else { return None };
    let last = is.len().checked_sub(1)?;
    match old {
        Type::Enum(was) if !share_a_name(was.get(last)?, &is[last]) => Some(last),
        Type::Enum(was) | Type::OpenEnum(was) if was.len() > is.len() => Some(is.len()),
        _ => None,
    }
}

/// Returns the steps that a visit of the type takes.
fn cost(it: &Type) -> usize {
    match it {
        Type::Struct(members) | Type::Enum(members) | Type::OpenEnum(members) => {
            let names = members.iter().flat_map(|member| &member.names);
            1 + members.len() + names.map(|name| 1 + name.len()).sum::<usize>()
        }
        _ => 1 + title(it).len(),
    }
}

fn title(it: &Type) -> &str {
    match it {
        Type::Unknown => "unknown",
        Type::Any => "a type that postcard cannot hold",
        Type::Scalar(name) => name,
        Type::Option(_) => "an option",
        Type::Sequence(_) => "a sequence",
        Type::Map(..) => "a map",
        Type::Struct(fields) if fields.is_empty() => "empty",
        Type::Struct(_) => "a struct or tuple",
        Type::Enum(_) | Type::OpenEnum(_) => "an enum",
    }
}
