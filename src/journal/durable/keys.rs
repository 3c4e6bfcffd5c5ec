//! The keys of the applied calls, each with its output.
//!
//! The oldest key leaves first, and only when a new one comes. Ages are differences of the uptimes in the records, so
//! each replay keeps at least the keys that the writer has promised.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault};
use std::sync::Arc;

use fnv::FnvHasher;

use super::call::Key;
use super::error::Refusal;
use super::settings::Limits;

const KEY_BYTES_MAX: usize = 255;
/// No key leaves before it is older than so many seconds.
const AGE_MIN: u32 = 60;
/// What a key counts beside its text and its output.
const OVERHEAD_BYTES: usize = 64;
/// A single index would stop all calls while it doubles.
const INDEXES: usize = 256;

pub(super) struct Kept {
    pub(super) key: Key,
    /// How many upgrades the machine had behind it. Only inputs of one version can be compared.
    pub(super) version: u32,
    pub(super) input_digest: u64,
    /// A stored value; empty if the first format could not encode it. None if the record was skipped.
    pub(super) output: Option<Box<[u8]>>,
}

impl Kept {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.key.text.len() + self.output.as_ref().map_or(0, |it| it.len())
    }
}

pub(super) struct Keys {
    /// The oldest first.
    queue: VecDeque<Kept>,
    /// How many keys have left the queue.
    dropped: u64,
    /// The place of each key, counted from the first that the queue has ever had.
    indexes: Box<[HashMap<Arc<str>, u64>]>,
    bytes: usize,
}

impl Keys {
    pub(super) fn new() -> Self {
        Self {
            queue: VecDeque::new(),
            dropped: 0,
            indexes: vec![HashMap::new(); INDEXES].into(),
            bytes: 0,
        }
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Kept> {
        self.queue.iter()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the uptime at which the next writer goes on.
    pub(super) fn uptime(&self) -> u32 {
        self.queue.back().map_or(0, |newest| newest.key.uptime)
    }

    pub(super) fn get(&self, text: &str) -> Option<&Kept> {
        let place = self.indexes[index_of(text)].get(text)?;
        self.queue.get((place - self.dropped) as usize)
    }

    /// Adds the newest key. A replay may still have an earlier use of it, which the writer had dropped.
    pub(super) fn insert(&mut self, kept: Kept, limits: &Limits) {
        let (text, uptime) = (kept.key.text.clone(), kept.key.uptime);
        self.indexes[index_of(&text)].insert(text, self.dropped + self.queue.len() as u64);
        self.bytes += kept.bytes();
        self.queue.push_back(kept);

        // Both uptimes were rounded down, so the age may be almost a second less.
        let is_expired = |age| f64::from(age - 1) >= limits.key_time.as_secs_f64();
        while self.age_if_droppable(uptime).is_some_and(|age| {
            is_expired(age) || self.queue.len() > limits.keys || self.bytes > limits.key_bytes
        }) {
            self.drop_oldest();
        }
    }

    /// Converts the outputs of the versions before this one.
    pub(super) fn convert_outputs(
        &mut self,
        version: u32,
        mut convert: impl FnMut(&[u8]) -> Vec<u8>,
    ) {
        let earlier = self.queue.iter_mut().filter(|kept| kept.version < version);
        for output in earlier.filter_map(|kept| kept.output.as_mut()).filter(|it| !it.is_empty()) {
            self.bytes -= output.len();
            *output = convert(output).into();
            self.bytes += output.len();
        }
    }

    /// Drops old keys until a further one fits beside so many that are on their way. Returns whether it does.
    pub(super) fn make_room(&mut self, uptime: u32, coming: usize, limits: &Limits) -> bool {
        while self.queue.len() + coming >= limits.keys || self.bytes >= limits.key_bytes {
            if self.age_if_droppable(uptime).is_none() {
                return false;
            }
            self.drop_oldest();
        }
        true
    }

    /// Returns the age of the oldest key, unless that is too young to leave.
    fn age_if_droppable(&self, uptime: u32) -> Option<u32> {
        Some(uptime.saturating_sub(self.queue.front()?.key.uptime)).filter(|age| *age > AGE_MIN)
    }

    fn drop_oldest(&mut self) {
        let Some(oldest) = self.queue.pop_front() else { return };
        let index = &mut self.indexes[index_of(&oldest.key.text)];
        if let Some(place) = index.remove(&oldest.key.text).filter(|place| *place != self.dropped) {
            index.insert(oldest.key.text.clone(), place);
        }
        self.dropped += 1;
        self.bytes -= oldest.bytes();
    }
}

pub(super) fn check_text(text: &str) -> Result<(), Refusal> {
    if (1..=KEY_BYTES_MAX).contains(&text.len()) { Ok(()) } else { Err(Refusal::BadKey) }
}

fn index_of(text: &str) -> usize {
    BuildHasherDefault::<FnvHasher>::new().hash_one(text) as usize % INDEXES
}
