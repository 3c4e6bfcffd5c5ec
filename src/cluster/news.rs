//! News: what has changed is sent a few times, with every datagram that has room, and then forgotten.
//!
//! Each piece of news is sent so often that it very likely reaches all members: some times the logarithm of their
//! number. What was sent least goes first. What does not reach a member is in the next [exchange](super::tasks).
//!
//! A queue names only what the news are about, and a message says what is true when it is written. So a later change
//! replaces an earlier one by itself.

use std::collections::{BTreeMap, VecDeque};

use fastrand::Rng;

use super::config::Config;
use super::identity::Identity;
use super::table::{Entry, SETTLED, Table};
use super::timers::{Task, Timers};
use super::wire::{self, DATAGRAM_MAX, Item, State};

/// How many broadcasts a member keeps.
const BROADCASTS_MAX: usize = 256;

/// Members that went down so recently are told news, too: they may live.
const RECENTLY_DOWN: u32 = 30;

/// For so many pieces of news, a queue keeps its memory.
const SHORT: usize = 64;

/// What is to be sent, by how often it was sent.
#[derive(Default)]
struct Queue<K> {
    sent: Vec<VecDeque<K>>,
}

/// What happened to a piece of news that was offered.
enum Offer {
    Sent,
    /// It has no room.
    Full,
    /// It was replaced.
    Stale,
}

impl<K> Queue<K> {
    fn push(&mut self, key: K, sent: usize) {
        if self.sent.len() <= sent {
            self.sent.resize_with(sent + 1, VecDeque::new);
        }
        self.sent[sent].push_back(key);
    }

    fn len(&self) -> usize {
        self.sent.iter().map(VecDeque::len).sum()
    }

    /// Offers what is to be sent, until there is no room. `limit` is how often each piece is sent.
    fn offer(&mut self, limit: usize, mut offer: impl FnMut(&K, u8) -> Offer) {
        let mut moved = Vec::new();
        'all: for sent in 0..self.sent.len() {
            while let Some(key) = self.sent[sent].pop_front() {
                match offer(&key, sent as u8) {
                    Offer::Sent if sent + 1 < limit => moved.push((sent + 1, key)),
                    Offer::Sent | Offer::Stale => {}
                    Offer::Full => {
                        self.sent[sent].push_front(key);
                        break 'all;
                    }
                }
            }
            // When many members start, the queue is long for a moment.
            self.sent[sent].shrink_to(SHORT);
        }
        moved.into_iter().for_each(|(sent, key)| self.push(key, sent));
    }
}

/// What [`Entry::sent`] becomes when something was sent once more.
fn sent_once_more(sent: u8, limit: usize) -> u8 {
    if usize::from(sent) + 1 < limit { sent + 1 } else { SETTLED }
}

/// Byte strings that every member gets.
#[derive(Default)]
struct Broadcasts {
    known: BTreeMap<u64, Broadcast>,
    queue: Queue<u64>,
}

struct Broadcast {
    version: u64,
    data: Box<[u8]>,
    sent: u8,
}

impl Broadcasts {
    /// Whether the broadcast is new. Then it will be sent.
    fn add(&mut self, key: u64, version: u64, data: &[u8]) -> bool {
        // Of different data with the same version, all members take the greater.
        let known = self.known.get(&key);
        if known.is_some_and(|known| (known.version, &*known.data) >= (version, data)) {
            return false;
        }
        let is_queued = known.is_some_and(|known| known.sent == 0);
        if known.is_none() && self.known.len() >= BROADCASTS_MAX {
            // All members forget the same ones.
            let lowest = self.known.iter().map(|(&key, known)| (known.version, key)).min();
            match lowest {
                Some(lowest) if lowest < (version, key) => drop(self.known.remove(&lowest.1)),
                _ => return false,
            }
        }
        self.known.insert(key, Broadcast { version, data: data.into(), sent: 0 });
        if !is_queued {
            self.queue.push(key, 0);
        }
        true
    }

    /// Appends all that are kept.
    fn append_all(&self, message: &mut Vec<u8>) {
        for (&key, Broadcast { version, data, .. }) in &self.known {
            Item::Broadcast::<u32> { key, version: *version, data }.encode(message);
        }
    }

    fn fill(&mut self, packet: &mut Vec<u8>, limit: usize) {
        let Self { known, queue } = self;
        queue.offer(limit, |&key, sent| {
            let Some(broadcast) = known.get_mut(&key).filter(|known| known.sent == sent) else {
                return Offer::Stale;
            };
            let item = Item::Broadcast { key, version: broadcast.version, data: &broadcast.data };
            if !append::<u32>(&item, packet) {
                return Offer::Full;
            }
            broadcast.sent = sent_once_more(sent, limit);
            Offer::Sent
        });
    }
}

/// Appends an item to a datagram, if it has room.
fn append<T: Identity>(item: &Item<'_, T>, packet: &mut Vec<u8>) -> bool {
    let before = packet.len();
    item.encode(packet);
    let has_room = packet.len() <= DATAGRAM_MAX;
    if !has_room {
        packet.truncate(before);
    }
    has_room
}

/// The data is larger than a [broadcast](super::BROADCAST_MAX) or [metadata](super::METADATA_MAX) may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLarge {
    pub(super) len: usize,
    pub(super) max: usize,
}

impl std::fmt::Display for TooLarge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes are too many: at most {} can be sent", self.len, self.max)
    }
}

impl std::error::Error for TooLarge {}

/// What this member has yet to tell.
#[derive(Default)]
pub(super) struct News {
    /// The places of members that have changed.
    updates: Queue<u32>,
    broadcasts: Broadcasts,
    /// A [`Task::Gossip`] is among the timers.
    is_gossip_planned: bool,
}

impl News {
    /// How many pieces of news are to be sent.
    pub(super) fn len(&self) -> usize {
        self.updates.len() + self.broadcasts.queue.len()
    }

    /// What is known of this member will be sent, as often as if it had never been.
    pub(super) fn add_update<T: Identity>(&mut self, place: u32, members: &mut Table<T>) {
        if members[place].sent != 0 {
            members.set_sent(place, 0);
            self.updates.push(place, 0);
        }
    }

    /// Returns whether the broadcast is new. Then it will be sent.
    pub(super) fn add_broadcast(&mut self, key: u64, version: u64, data: &[u8]) -> bool {
        self.broadcasts.add(key, version, data)
    }

    /// Plans a gossip within one period, unless one is planned.
    pub(super) fn plan_gossip(&mut self, config: &Config, timers: &mut Timers, rng: &mut Rng) {
        if !self.is_gossip_planned {
            self.is_gossip_planned = true;
            timers.add(config.gossip_period.mul_f64(rng.f64()), Task::Gossip);
        }
    }

    /// Begins a gossip, and returns the members that it goes to.
    pub(super) fn begin_gossip<T: Identity>(
        &mut self,
        members: &Table<T>,
        config: &Config,
        timers: &mut Timers,
        rng: &mut Rng,
    ) -> Vec<u32> {
        let now = timers.seconds();
        let may_hear = |entry: &Entry<T>| {
            entry.is_active() || entry.is_down() && now - entry.since < RECENTLY_DOWN
        };
        let count = if self.len() > 0 { config.gossip_members } else { 0 };
        let listeners = members.pick(count, rng, may_hear);

        // The same task ends suspicions, so it goes on while there are any.
        self.is_gossip_planned = !listeners.is_empty() || !members.suspicions().is_empty();
        if self.is_gossip_planned {
            timers.add(config.gossip_period, Task::Gossip);
        }
        listeners
    }

    /// Fills a datagram with news.
    pub(super) fn fill<T: Identity>(
        &mut self,
        packet: &mut Vec<u8>,
        members: &mut Table<T>,
        config: &Config,
    ) {
        let limit = transmissions(members.active(), config);
        self.updates.offer(2 * limit, |&place, sent| {
            if members[place].sent != sent {
                return Offer::Stale;
            }
            if !append(&Item::Claim(members.claim(place)), packet) {
                return Offer::Full;
            }

            // An end is told twice as often: nothing else would tell a member of it soon.
            let limit = if members[place].state > State::Suspect { 2 * limit } else { limit };
            members.set_sent(place, sent_once_more(sent, limit));
            Offer::Sent
        });
        self.broadcasts.fill(packet, limit);
    }

    /// Appends all broadcasts that are kept.
    pub(super) fn append_broadcasts(&self, message: &mut Vec<u8>) {
        self.broadcasts.append_all(message);
    }

    /// Sums up the broadcasts, and what is known of the members that are there. Members that agree have the same sum.
    pub(super) fn digest<T: Identity>(&self, members: &Table<T>) -> u32 {
        let mut item = Vec::new();
        self.append_broadcasts(&mut item);
        let mut sum = wire::hash(&item);

        for claim in members.claims(Entry::is_active) {
            item.clear();
            Item::Claim(claim).encode(&mut item);
            // Sums of plain hashes are often equal when two items differ in their last bytes.
            let hash = wire::hash(&item);
            sum = sum.wrapping_add(hash.wrapping_mul(hash | 1));
        }
        sum
    }
}

/// How often each piece of news is sent by a member that knows so many others.
fn transmissions(others: usize, config: &Config) -> usize {
    let members = (others + 2) as f64;
    (config.transmissions * members.log10().ceil() as usize).clamp(1, 100)
}

/// Takes back the news of suspected members, and of those that are down.
pub(super) fn withdraw_accusations<T: Identity>(members: &mut Table<T>) {
    for place in 1..members.len() as u32 {
        if !members[place].is_well() {
            members.set_sent(place, SETTLED);
        }
    }
}
