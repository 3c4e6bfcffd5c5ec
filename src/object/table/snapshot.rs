//! What an exchange knows, as plain data.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{LOCAL, Record, Role, Table, Tag};
use crate::object::descriptor::{ObjectDescriptor, TagDescriptor};
use crate::object::lease::Key;
use crate::object::state::{DataFormat, DataVersion, StaleReason};

/// The objects and tags of an exchange. [`Exchange::snapshot`](crate::object::Exchange::snapshot) returns it.
///
/// Each contract is listed by the name of its node. Without a cluster that name is `local`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExchangeSnapshot {
    /// The node of the exchange.
    pub node: String,
    /// Whether the exchange is the home. Any other one knows only its own contracts.
    pub is_home: bool,
    /// The objects, sorted.
    pub objects: Vec<ObjectSnapshot>,
    /// The tags, sorted.
    pub tags: Vec<TagSnapshot>,
}

/// An object in an [`ExchangeSnapshot`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ObjectSnapshot {
    /// The name of the object.
    pub descriptor: ObjectDescriptor,
    /// The contract that is elected.
    pub exposer: Option<String>,
    /// The other expose contracts, for the object or one of its tags.
    pub standbys: Vec<String>,
    /// The observe contracts, for the object or one of its tags.
    pub observers: Vec<String>,
    /// The newest state.
    pub state: Option<StateSnapshot>,
}

/// A state in an [`ObjectSnapshot`], without its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StateSnapshot {
    /// The version.
    pub version: DataVersion,
    /// The format.
    pub format: DataFormat,
    /// How many bytes the data has.
    pub size: usize,
    /// How long this exchange has had the version.
    pub age: Duration,
    /// Why the state is stale, or none if it is live.
    pub stale: Option<StaleReason>,
}

/// A tag in an [`ExchangeSnapshot`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TagSnapshot {
    /// The name of the tag.
    pub descriptor: TagDescriptor,
    /// How many objects have the tag.
    pub objects: usize,
    /// The expose contracts for the tag.
    pub exposers: Vec<String>,
    /// The observe contracts for the tag.
    pub observers: Vec<String>,
}

impl Table {
    pub(in crate::object) fn snapshot(&self) -> ExchangeSnapshot {
        let mut objects: Vec<_> =
            self.objects.iter().map(|(key, _)| self.show(key as Key)).collect();
        let mut tags: Vec<_> =
            self.tags.iter().map(|(name, tag)| self.show_tag(name, tag)).collect();
        objects.sort_by(|one, other| one.descriptor.cmp(&other.descriptor));
        tags.sort_by(|one, other| one.descriptor.cmp(&other.descriptor));
        let is_home = matches!(self.role, Role::Home(_) | Role::Gathering(_));
        ExchangeSnapshot { node: self.name_of(LOCAL), is_home, objects, tags }
    }

    fn show(&self, key: Key) -> ObjectSnapshot {
        let cell = &self.object(key).cell;
        let elected = self.object(key).sink().map(|lease| lease.contract);
        let exposer = elected.map(|id| self.name_of(self.contract(id.key).node));
        let standbys = self.names(self.exposers_of(key).filter(|it| Some(it.id) != elected));
        let streams = self.object(key).streams();
        let observers = self.names(streams.map(|lease| self.contract(lease.contract.key)));
        let state = cell.state().zip(cell.written_at()).map(|(state, at)| StateSnapshot {
            version: state.version,
            format: state.format,
            size: state.data.len(),
            age: self.now.saturating_duration_since(at),
            stale: state.freshness.reason(),
        });
        ObjectSnapshot { descriptor: cell.descriptor.clone(), exposer, standbys, observers, state }
    }

    fn show_tag(&self, name: &TagDescriptor, tag: &Tag) -> TagSnapshot {
        let exposers = self.names(tag.exposers.iter().map(|(_, id)| self.contract(id.key)));
        let observers = self.names(tag.observers.iter().map(|id| self.contract(id.key)));
        TagSnapshot { descriptor: name.clone(), objects: tag.objects.len(), exposers, observers }
    }

    /// The nodes of some contracts: those for objects before those for tags, and older ones first.
    fn names<'a>(&'a self, contracts: impl Iterator<Item = &'a Record>) -> Vec<String> {
        let mut contracts: Vec<_> = contracts.collect();
        contracts.sort_by_key(|record| (record.is_for_tag(), record.id));
        contracts.iter().map(|record| self.name_of(record.node)).collect()
    }

    fn name_of(&self, node: Key) -> String {
        self.nodes[node as usize].name.clone()
    }
}
