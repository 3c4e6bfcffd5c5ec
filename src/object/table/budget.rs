//! `Budget`: the memory that all clients of a listener may take together.
//!
//! What one client has alone is a [`Charge`], by estimate: buffers, contracts, streams. A state is shared, and can
//! outlive the client that has sent it. So the budget counts each state once, and keeps a weak reference to it.
//! A state that no client has sent counts only while it is kept for a client. A *sweep* finds the states that count
//! no longer.
//!
//! New clients and contracts get only three quarters of the budget. The rest is for the states of the admitted ones.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::Target;
use crate::object::descriptor::ObjectDescriptor;
use crate::object::state::DataBytes;
use crate::object::time::{self, Instant};

/// The default limit has at least so many bytes, and holds so many of the largest states.
const DEFAULT_BYTES: usize = 2 << 30;
const DEFAULT_STATES: usize = 8;

/// Estimates in bytes: a contract with its object, each tag that it names, and a stream.
const CONTRACT_BYTES: usize = 768;
const TAG_BYTES: usize = 384;
pub(super) const STREAM_BYTES: usize = 200;
/// The estimates include a state up to this length, so small states take no lock.
const SMALL_STATE: usize = 256;

/// After a sweep, a full budget waits so long for each state before it sweeps again. So refusals stay cheap.
const PAUSE_A_STATE: Duration = Duration::from_nanos(100);

pub(in crate::object) struct Budget {
    max: AtomicUsize,
    is_default: bool,
    /// The sum of all charges.
    charged: AtomicUsize,
    states: Mutex<States>,
    on_refusal: Box<dyn Fn() + Send + Sync>,
}

#[derive(Default)]
struct States {
    /// Each state by its address. The weak reference keeps the address from being used again.
    known: HashMap<usize, Counted>,
    /// The sum of the lengths in `known`.
    bytes: usize,
    /// What the last sweep has left.
    swept_bytes: usize,
    swept_count: usize,
    pause_end: Option<Instant>,
}

struct Counted {
    data: Weak<Vec<u8>>,
    len: usize,
    /// None if the state counts until it is freed.
    keepers: Option<Weak<()>>,
}

/// A state counts at least until this is dropped.
#[derive(Default)]
pub(in crate::object) struct KeptState {
    _keeper: Option<Arc<()>>,
}

impl Counted {
    fn has_ended(&self) -> bool {
        self.data.strong_count() == 0
            || self.keepers.as_ref().is_some_and(|it| it.strong_count() == 0)
    }
}

impl States {
    fn sweep(&mut self) {
        let freed = self.known.extract_if(|_, state| state.has_ended());
        self.bytes -= freed.map(|(_, state)| state.len).sum::<usize>();
        self.swept_bytes = self.bytes;
        self.swept_count = self.known.len();
        self.known.shrink_to(4 * self.swept_count + 128);
        self.pause_end = Some(time::now() + PAUSE_A_STATE * self.swept_count as u32);
    }
}

impl Budget {
    pub(in crate::object) fn new(
        max: Option<usize>,
        on_refusal: impl Fn() + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            max: AtomicUsize::new(max.unwrap_or(DEFAULT_BYTES)),
            is_default: max.is_none(),
            charged: AtomicUsize::new(0),
            states: Mutex::default(),
            on_refusal: Box::new(on_refusal),
        })
    }

    /// Adapts a default limit to the limit of a state, which a router learns from its upstream.
    pub(in crate::object) fn adapt_to(&self, state_max: usize) {
        if self.is_default {
            // Relaxed: the number stands for itself.
            self.max.store(state_max.saturating_mul(DEFAULT_STATES).max(DEFAULT_BYTES), Relaxed);
        }
    }

    pub(in crate::object) fn max(&self) -> usize {
        // Relaxed: see `adapt_to`.
        self.max.load(Relaxed)
    }

    pub(in crate::object) fn used(&self) -> usize {
        self.used_unless_below(0)
    }

    /// Whether a new client or contract may take so many bytes.
    pub(in crate::object) fn admits(&self, bytes: usize) -> bool {
        self.allows(bytes, self.max() / 4 * 3)
    }

    /// Whether a state of this length fits.
    pub(in crate::object) fn admits_state(&self, len: usize) -> bool {
        len <= SMALL_STATE || self.allows(len, self.max())
    }

    /// Whether so many bytes, which a client could do without, leave half of the budget free.
    pub(in crate::object) fn can_spare(&self, bytes: usize) -> bool {
        self.fits(bytes, self.max() / 2)
    }

    fn fits(&self, bytes: usize, limit: usize) -> bool {
        limit.checked_sub(bytes).is_some_and(|rest| self.used_unless_below(rest) <= rest)
    }

    fn allows(&self, bytes: usize, limit: usize) -> bool {
        let fits = self.fits(bytes, limit);
        if !fits {
            (self.on_refusal)();
        }
        fits
    }

    /// Returns the bytes in use. A result below `enough` may include freed states.
    fn used_unless_below(&self, enough: usize) -> usize {
        // Relaxed: see `Charge::set`.
        let charged = self.charged.load(Relaxed);
        let mut states = self.states.lock();
        if charged + states.bytes < enough {
            return charged + states.bytes;
        }
        if states.pause_end.is_none_or(|end| end <= time::now()) {
            states.sweep();
        }
        charged + states.swept_bytes
    }
}

/// Some bytes that one client takes from the budget, until this is dropped.
pub(in crate::object) struct Charge {
    pub(in crate::object) budget: Arc<Budget>,
    /// Set by each charge of the client, and cleared by `is_overdrawn`.
    has_grown: Arc<AtomicBool>,
    bytes: usize,
}

impl Charge {
    /// Returns the first charge of a client.
    pub(in crate::object) fn new(budget: Arc<Budget>, bytes: usize) -> Self {
        Self { budget, has_grown: Arc::default(), bytes: 0 }.another(bytes)
    }

    /// Returns a further charge of the same client.
    pub(in crate::object) fn another(&self, bytes: usize) -> Self {
        let mut other =
            Self { budget: self.budget.clone(), has_grown: self.has_grown.clone(), bytes: 0 };
        other.set(bytes);
        other
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::object) fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes > before {
            // Relaxed: the sum and the flag publish nothing. A late value only delays a refusal.
            self.budget.charged.fetch_add(bytes - before, Relaxed);
            self.has_grown.store(true, Relaxed);
        } else if bytes < before {
            // Relaxed: as above.
            self.budget.charged.fetch_sub(before - bytes, Relaxed);
        }
    }

    /// Counts a state that the client has caused, until it is freed.
    pub(in crate::object) fn count_state(&self, data: &DataBytes) {
        self.with_entry(data, |state| state.keepers = None);
    }

    /// Counts a state while it is kept for the client.
    pub(in crate::object) fn keep_state(&self, data: &DataBytes) -> KeptState {
        let keeper = self.with_entry(data, |state| {
            let keepers = state.keepers.as_mut()?;
            let keeper = keepers.upgrade().unwrap_or_default();
            *keepers = Arc::downgrade(&keeper);
            Some(keeper)
        });
        KeptState { _keeper: keeper.flatten() }
    }

    /// Adds a state unless it is known, and passes its entry to `change`. None for a small state.
    fn with_entry<R>(&self, data: &DataBytes, change: impl FnOnce(&mut Counted) -> R) -> Option<R> {
        if data.len() <= SMALL_STATE {
            return None;
        }
        let states = &mut *self.budget.states.lock();
        if states.known.len() > 2 * states.swept_count + 64 {
            states.sweep();
        }
        let state = states.known.entry(Arc::as_ptr(data).addr()).or_insert_with(|| {
            states.bytes += data.len();
            // Relaxed: see `set`.
            self.has_grown.store(true, Relaxed);
            Counted { data: Arc::downgrade(data), len: data.len(), keepers: Some(Weak::new()) }
        });
        Some(change(state))
    }

    /// Whether the client has taken more since the last call, and the budget is exceeded.
    pub(in crate::object) fn is_overdrawn(&self) -> bool {
        // Relaxed: see `set`.
        self.has_grown.swap(false, Relaxed) && !self.budget.allows(0, self.budget.max())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Target {
    /// Estimates the bytes of a contract for this target, with so many streams for tags.
    pub(in crate::object) fn bytes(&self, streams: usize) -> usize {
        let own = match self {
            Self::Object(object) => object_bytes(object),
            Self::Tag(tag) => CONTRACT_BYTES + tag_bytes(std::borrow::Borrow::borrow(tag)),
        };
        own + streams * STREAM_BYTES
    }
}

pub(super) fn object_bytes(object: &ObjectDescriptor) -> usize {
    CONTRACT_BYTES + object.text_len() + object.tag_texts().map(tag_bytes).sum::<usize>()
}

fn tag_bytes(text: &str) -> usize {
    TAG_BYTES + text.len()
}
