//! `Rights`: what a client may observe and expose, by tag.

use std::collections::BTreeSet;

use crate::object::descriptor::{ObjectDescriptor, TagDescriptor};
use crate::object::table::{Target, Terms};

/// What a client may observe and expose.
///
/// A contract needs the right for each tag that it names. An object without tags needs the right for all objects.
/// A contract for a tag covers each object that has the tag, whatever other tags that has.
///
/// ```
/// use mainspring::object::{Rights, TagDescriptor};
///
/// let dashboard = Rights::none().observe_all();
/// let sensor = Rights::none().expose(TagDescriptor::new("room")?).observe(TagDescriptor::new("settings")?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Rights {
    pub(super) observe: Scope,
    pub(super) expose: Scope,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    All,
    Tags(BTreeSet<TagDescriptor>),
}

impl Rights {
    /// Returns no rights, to which the other methods add.
    pub fn none() -> Self {
        Self { observe: Scope::Tags(BTreeSet::new()), expose: Scope::Tags(BTreeSet::new()) }
    }

    /// Returns the rights to observe and to expose all objects.
    pub fn all() -> Self {
        Self::none().observe_all().expose_all()
    }

    /// Adds the right to observe with this tag.
    pub fn observe(mut self, tag: TagDescriptor) -> Self {
        self.observe.add(tag);
        self
    }

    /// Adds the right to expose with this tag.
    pub fn expose(mut self, tag: TagDescriptor) -> Self {
        self.expose.add(tag);
        self
    }

    /// Adds the right to observe all objects, and to read the metrics. A token with it also sees the list of clients.
    pub fn observe_all(self) -> Self {
        Self { observe: Scope::All, ..self }
    }

    /// Adds the right to expose all objects.
    pub fn expose_all(self) -> Self {
        Self { expose: Scope::All, ..self }
    }

    pub(super) fn allow(&self, target: &Target, terms: Terms) -> bool {
        let scope = if terms.exposes() { &self.expose } else { &self.observe };
        match target {
            Target::Tag(tag) => scope.has(tag),
            Target::Object(object) => scope.has_each_tag_of(object),
        }
    }
}

impl Scope {
    fn add(&mut self, tag: TagDescriptor) {
        if let Self::Tags(tags) = self {
            tags.insert(tag);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Tags(tags) if tags.is_empty())
    }

    pub(super) fn has(&self, tag: &TagDescriptor) -> bool {
        let Self::Tags(tags) = self else { return true };
        tags.contains(tag)
    }

    /// One tag would not do: an exposer for any other tag would answer the name that the client has made up.
    fn has_each_tag_of(&self, object: &ObjectDescriptor) -> bool {
        let Self::Tags(tags) = self else { return true };
        object.tag_texts().next().is_some() && object.tag_texts().all(|tag| tags.contains(tag))
    }

    /// Whether some contract within this scope covers the object.
    pub(super) fn reaches(&self, object: &ObjectDescriptor) -> bool {
        let Self::Tags(tags) = self else { return true };
        object.tag_texts().any(|tag| tags.contains(tag))
    }
}
