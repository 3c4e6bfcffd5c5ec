//! The bookmarks of an inbox. Each stands for all further broadcasts of one group (`lane/backlog/`).
//!
//! While the receiver has a bookmark, the inbox does not know the last number that the receiver was given. Readers of
//! its progress then take that for infinite. That is exact, since a bookmark stands for at least one unread broadcast.

use super::overflow::Overflow;
use super::run::Queued;
use super::{Inbox, InboxWriter};
use crate::sync::Ordering::Relaxed;

impl InboxWriter {
    /// Hands out a bookmark at the broadcast with this number.
    pub(in crate::engine::lane) fn push_bookmark(&self, key: u32, seq: u64) {
        let overflow = &mut *self.inbox.lock_overflow();
        overflow.bookmarks += 1;
        self.inbox.publish_bookmarks(overflow);
        self.inbox.set_last_seq(seq);
        self.inbox.append(overflow, Queued::Bookmark { key, seq });
    }
}

impl Inbox {
    /// Notes that the receiver has got all that a bookmark stood for, up to this number.
    pub(in crate::engine::lane) fn end_bookmark(&self, last_seq: u64) {
        let overflow = &mut *self.lock_overflow();
        overflow.end_bookmark(last_seq);
        self.publish_bookmarks(overflow);
    }

    pub(super) fn publish_bookmarks(&self, overflow: &Overflow) {
        self.caught_up_seq.set(overflow.caught_up_seq);
        let seq = if overflow.bookmarks > 0 { u64::MAX } else { overflow.caught_up_seq };
        // Relaxed: the floor releases a new bookmark, and each later value covers its broadcasts.
        self.bookmarked_seq.store(seq, Relaxed);
    }

    /// Returns the last number for which a bookmark has stood. It is the highest one while there is a bookmark.
    #[inline]
    pub(super) fn bookmarked_seq(&self) -> u64 {
        // Relaxed: see `publish_bookmarks`.
        self.bookmarked_seq.load(Relaxed)
    }

    /// Returns the [last sequence number](Self::last_seq), without the broadcasts behind the bookmarks.
    pub(crate) fn last_known_seq(&self) -> u64 {
        // Without the lock: a report that is suspended must not stop the passes.
        self.caught_up_seq.get().max(self.last_entry_seq()).max(self.notices.last_seq())
    }
}

impl Overflow {
    pub(super) fn end_bookmark(&mut self, last_seq: u64) {
        self.bookmarks -= 1;
        self.caught_up_seq = self.caught_up_seq.max(last_seq);
    }
}
