//! The sources of a receiver: one word decides whether a source joins, or the receiver closes.
//!
//! ```text
//!   word   [ how many sources there are | one of them has ended ]
//! ```
//!
//! A source counts from the call that makes it. A `Sender` with a bell counts until it is dropped or fenced, any other
//! source until the dispatcher has handed out its end. When the last one has ended, no source can join any more. The
//! dispatcher [closes](Inbox::close) the inbox when it has handed out all that these have sent.

use super::Inbox;
use crate::sync::atomic::AtomicU64;
use crate::sync::{Arc, Count, Ordering::Relaxed};

/// A source has ended. With nothing else in the word, the receiver takes no further source.
const HAD_SOURCE: u64 = 1;
const ONE_SOURCE: u64 = 2;

/// Counts the sources of a receiver, and refuses new ones once the last has ended.
#[derive(Debug, Default)]
pub struct SourceCount(AtomicU64);

impl SourceCount {
    /// Counts a source. False if the last one has ended.
    pub fn add(&self) -> bool {
        let add = |word| (word != HAD_SOURCE).then_some(word + ONE_SOURCE);
        // Relaxed, both: this publishes nothing.
        self.0.try_update(Relaxed, Relaxed, add).is_ok()
    }

    /// A source has ended. True if it was the last.
    pub fn end(&self) -> bool {
        // Relaxed: it means nothing while this source counts.
        self.0.fetch_or(HAD_SOURCE, Relaxed);
        // Release: pairs with `have_ended`.
        self.0.fetch_sub(ONE_SOURCE, ord!("inbox.sources.end", Release)) == ONE_SOURCE | HAD_SOURCE
    }

    /// Whether the last source has ended. If so, the caller finds the posts of all that have joined.
    #[inline]
    pub fn have_ended(&self) -> bool {
        // Acquire: pairs with `end`.
        self.0.load(ord!("inbox.sources.read", Acquire)) == HAD_SOURCE
    }
}

impl Inbox {
    /// Counts a source. False if the last one has ended, or the engine has.
    pub(crate) fn add_source(&self) -> bool {
        !self.is_closed() && self.sources.add()
    }

    /// [Counts](Self::add_source) a source that is not the lane of a group. False also if the receiver
    /// [refuses](Self::refuse_sources) it.
    pub(crate) fn add_own_source(&self) -> bool {
        !self.is_refusing() && self.add_source()
    }

    /// A source has ended. True if it was the last.
    pub(crate) fn end_source(&self) -> bool {
        let is_last = self.sources.end();
        if is_last {
            self.count_closed_member();
        }
        is_last
    }

    /// The receiver joins a group. It adds to this count when it [takes no source](Self::takes_no_source) any more.
    pub(crate) fn report_close_to(&self, closed_members: &Arc<Count>) {
        self.closed_members.get_or_init(|| closed_members.clone());
    }

    /// Has the groups look for closed members, if the receiver is one.
    pub(in crate::engine::lane) fn count_closed_member(&self) {
        if let Some(count) = self.closed_members.get()
            && self.memberships.get() > 0
        {
            count.add(1);
        }
    }

    /// Has the receiver take no further source. The caller then takes each lock under which a source joins.
    pub(crate) fn refuse_sources(&self) {
        // Relaxed: those locks order it.
        self.is_refusing.store(true, Relaxed);
    }

    /// Whether the receiver has closed itself. The caller has taken a lock under which a source joins.
    pub(crate) fn is_refusing(&self) -> bool {
        // Relaxed: see `refuse_sources`.
        self.is_refusing.load(Relaxed)
    }

    /// Whether the inbox is closed, or will be by the next pass.
    pub(crate) fn takes_no_source(&self) -> bool {
        self.sources.have_ended() || self.is_closed()
    }
}
