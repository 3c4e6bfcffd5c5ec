//! Whether a pass of a shard is *due*: it has to run before a look that finds nothing is certain.
//!
//! A change of the topology makes a pass due. So does a broadcast that its writer could not number, since the members
//! do not poll its lane.
//!
//! ```text
//!   AT_REST ──any thread──▶ DUE ──a pass begins──▶ UNDER_WAY ──it has left nothing to do──▶ AT_REST
//!                            ▲─────────any thread──────┘
//! ```

use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicU8;

const AT_REST: u8 = 0;
const DUE: u8 = 1;
const UNDER_WAY: u8 = 2;

/// Whether a shard needs a pass before a receiver can trust an empty look.
#[derive(Debug, Default)]
pub struct DuePass(AtomicU8);

impl DuePass {
    /// Whether a pass is due, or has not ended yet.
    #[inline]
    pub fn is_set(&self) -> bool {
        // Acquire: pairs with `finish`. The caller finds the runs of that pass.
        self.0.load(ord!("pass.due.read", Acquire)) != AT_REST
    }

    /// Makes a pass due. The caller has to request it.
    pub fn set(&self) {
        // Release: pairs with `begin`. By swap, which passes on what other callers have released.
        self.0.swap(DUE, ord!("pass.due.set", Release));
    }

    /// A pass begins. True if it is due: then it finds all that has made it so.
    #[inline]
    pub fn begin(&self) -> bool {
        // Relaxed: the requested pass sees the new value. Acquire: pairs with `set`.
        self.0.load(Relaxed) != AT_REST
            && self.0.swap(UNDER_WAY, ord!("pass.due.begin", Acquire)) != AT_REST
    }

    /// The pass that was due has left nothing to do.
    pub fn finish(&self) {
        // Release: pairs with `is_set`. Relaxed on failure: a further pass is due.
        self.0.compare_exchange(UNDER_WAY, AT_REST, ord!("pass.due.finish", Release), Relaxed).ok();
    }
}
