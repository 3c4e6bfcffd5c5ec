//! `Closed`: the feeds that have closed while offers were waiting.
//!
//! All contracts of the member get an object from its one feed. At the home, each of them has its own backlog, so a
//! slower one offers an ended object again. A second feed would repeat a state, or bring back an older one.

use std::collections::HashMap;

use crate::Seq;
use crate::object::descriptor::ObjectDescriptor;
use crate::object::handle::stream::ObjectStateStream;
use crate::object::state::DataVersion;

/// At least so many feeds are remembered, and at most twice as many. Two full backlogs have so many objects.
const FEEDS: usize = 20_000;
const ENTRY_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct Closed {
    /// The last version of each object, and the number of contracts at that time. The second map is the older one.
    feeds: [HashMap<ObjectDescriptor, (DataVersion, u64)>; 2],
    /// An estimate of the memory of each map.
    bytes: [usize; 2],
    /// How many contracts the member has declared.
    contracts: u64,
}

impl Closed {
    /// Returns the number of a new contract. The feeds that have closed before it have given it nothing.
    pub(super) fn add_contract(&mut self) -> u64 {
        self.contracts += 1;
        self.contracts
    }

    pub(super) fn add(&mut self, object: ObjectDescriptor, last: DataVersion) {
        if self.feeds[0].len() >= FEEDS {
            self.feeds[1] = std::mem::take(&mut self.feeds[0]);
            self.bytes = [0, self.bytes[0]];
        }
        let bytes = ENTRY_BYTES + object.text_len();
        if self.feeds[0].insert(object, (last, self.contracts)).is_none() {
            self.bytes[0] += bytes;
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.iter().sum()
    }

    /// Whether the contract with this number has had the last state of an ended stream, or a later one.
    pub(super) fn has_served(&self, contract: u64, stream: &ObjectStateStream) -> bool {
        let closed = self.feeds.iter().find_map(|feeds| feeds.get(stream.descriptor()));
        closed.is_some_and(|(sent, contracts)| {
            let last = stream.leased.cell.last().map(|state| state.version);
            contract <= *contracts && last.is_some_and(|it| it.number != Seq::ZERO && it <= *sent)
        })
    }

    pub(super) fn clear(&mut self) {
        self.feeds = Default::default();
        self.bytes = [0; 2];
    }
}
