//! A receiver's list of its lanes without a bell, by which it finds out without a lock whether one has news.
//!
//! These are the lanes of outboxes, those of its groups that stream (`lane/backlog/mod.rs`), and all senders
//! in an engine with one shard. A lane has *news* if it has a message for a step, or has ended. The list reads
//! the tails themselves. So it finds each message that was sent before, whatever passes and sweeps are doing meanwhile.
//! It writes nothing that another thread reads.
//!
//! A look costs a load for each lane. With more than [`TAILS_MAX`] lanes of its own, the receiver leaves the
//! looks to passes, which skip idle lanes.

use super::Endpoint;
use crate::engine::branches::members;
use crate::engine::driver::Shard;
use crate::engine::lane::{Cursor, GroupBacklog, LaneSource, LaneState};
use crate::sync::Arc;

/// To read more tails than these costs about as much as a pass.
pub(super) const TAILS_MAX: usize = 64;

/// The lanes without a bell whose tails one receiver reads.
#[derive(Default)]
pub(in crate::engine::receive) struct Tails {
    /// The generation of the table when it was copied.
    generation: u64,
    lanes: Vec<TailedLane>,
    /// How many of them are streams.
    streams: usize,
    /// The table has too many lanes, or a pass can find something that no lane shows.
    needs_pass: bool,
    /// There are lanes to read, or `needs_pass` holds. An empty `try_recv` reads only this.
    has_work: bool,
    /// The next search for news begins behind this lane, so that a busy one hides no other.
    last: usize,
}

struct TailedLane {
    source: LaneSource,
    /// The lane had no news when this was its [`tail_word`](LaneState::tail_word).
    quiet_at: u64,
    stream: Option<Stream>,
}

struct Stream {
    serial: u64,
    /// The receiver's key for the membership.
    key: u32,
    backlog: Arc<GroupBacklog>,
    /// The lane's tail when the receiver last looked for quiet streams.
    checked_at: u64,
}

impl Tails {
    /// Allocates the memory for so many lanes.
    pub(in crate::engine::receive) fn reserve(&mut self, lanes: usize) {
        self.lanes.reserve(lanes);
    }

    /// Copies the table if it has changed.
    #[inline]
    pub(in crate::engine::receive) fn update(&mut self, endpoint: &Endpoint) {
        if self.generation != endpoint.generation() {
            self.copy(endpoint);
        }
    }

    /// Returns the index of a lane that has news. It holds until the next call.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(in crate::engine::receive) fn find_news(&mut self, endpoint: &Endpoint) -> Option<usize> {
        self.update(endpoint);
        let mut has_ended_streams = false;
        for _ in 0..self.lanes.len() {
            self.last = if self.last + 1 < self.lanes.len() { self.last + 1 } else { 0 };
            let lane = &mut self.lanes[self.last];
            if lane.has_news() {
                return Some(self.last);
            }
            has_ended_streams |= lane.is_ended_stream();
        }
        if has_ended_streams {
            self.remove_if(TailedLane::is_ended_stream);
        }
        None
    }

    /// Returns how many streams the receiver polls.
    #[inline]
    pub(in crate::engine::receive) fn streams(&self) -> usize {
        self.streams
    }

    /// Returns the keys of the memberships with such streams.
    pub(in crate::engine::receive) fn stream_keys(&self) -> impl Iterator<Item = u32> {
        self.lanes.iter().filter_map(|lane| Some(lane.stream.as_ref()?.key))
    }

    /// Polls the streams of a group that have begun after the serial number `known`. Returns the next such number.
    #[cold]
    pub(in crate::engine::receive) fn add_streams(
        &mut self,
        key: u32,
        cursor: &Cursor,
        known: u64,
    ) -> u64 {
        self.remove_if(TailedLane::is_ended_stream);
        cursor.backlog.streams_after(known, |source| {
            let stream = Stream {
                serial: source.state.stream(),
                key,
                backlog: cursor.backlog.clone(),
                checked_at: 0,
            };
            self.lanes.push(TailedLane {
                source: source.clone(),
                quiet_at: 0,
                stream: Some(stream),
            });
            (self.streams, self.has_work) = (self.streams + 1, true);
        })
    }

    /// A membership has ended.
    pub(in crate::engine::receive) fn remove_streams(&mut self, key: u32) {
        self.remove_if(|lane| lane.stream.as_ref().is_some_and(|stream| stream.key == key));
    }

    /// Has a pass end the streams: all, or those of the groups with one that has been quiet since the last call.
    #[cold]
    pub(in crate::engine::receive) fn end_streams(&mut self, shard: &Shard, only_quiet: bool) {
        let mut needs_pass = false;
        for lane in self.lanes.iter_mut().filter(|lane| !lane.is_ended_stream()) {
            let Some(Stream { backlog, checked_at, .. }) = &mut lane.stream else { continue };
            let tail = lane.source.state.tail_word();
            let is_quiet = std::mem::replace(checked_at, tail) == tail;
            if (is_quiet || !only_quiet) && backlog.request_end_of_streams() {
                shard.lock_topology().push(members::end_streams(backlog.clone()));
                needs_pass = true;
            }
        }
        if needs_pass {
            shard.request_pass();
        }
        self.remove_if(TailedLane::is_ended_stream);
    }

    #[cold]
    fn remove_if(&mut self, is_removed: impl Fn(&TailedLane) -> bool) {
        self.lanes.retain(|lane| !is_removed(lane));
        self.streams = self.lanes.iter().filter(|lane| lane.stream.is_some()).count();
        self.has_work = self.needs_pass || !self.lanes.is_empty();
    }

    /// Returns the source of a lane: the lane itself, or the log of its outbox.
    #[inline]
    pub(in crate::engine::receive) fn source(&self, index: usize) -> &LaneState {
        let LaneSource { state, target_log } = &self.lanes[index].source;
        target_log.as_ref().map_or(state, |log| log.state())
    }

    /// Whether only a pass can tell if a lane has news, as of the last look.
    #[inline]
    pub(in crate::engine::receive) fn needs_pass(&self) -> bool {
        self.needs_pass
    }

    /// Whether the list has no lanes, and nothing else [needs a pass](Self::needs_pass).
    #[inline]
    pub(in crate::engine::receive) fn is_empty(&self, endpoint: &Endpoint) -> bool {
        self.generation == endpoint.generation() && !self.has_work
    }

    #[cold]
    fn copy(&mut self, endpoint: &Endpoint) {
        // Outside the lock: a lane may be the last owner of a waker.
        self.lanes.retain(|lane| lane.stream.is_some());
        let Some(table) = endpoint.table.try_lock() else {
            // The next look tries again.
            (self.needs_pass, self.has_work) = (true, true);
            return;
        };
        self.generation = endpoint.generation();
        self.needs_pass = endpoint.has_other_news(&table)
            || table.follows_group
            || table.without_bell.len() > TAILS_MAX;
        if !self.needs_pass {
            let own = table.without_bell.iter().filter_map(|&key| table.lanes[key as usize].lane());
            self.lanes.extend(own.map(|lane| TailedLane {
                source: LaneSource::of(&**lane),
                quiet_at: 0,
                stream: None,
            }));
        }
        self.last = self.lanes.len();
        self.has_work = self.needs_pass || !self.lanes.is_empty();
    }
}

impl TailedLane {
    #[inline]
    fn is_ended_stream(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| stream.serial != self.source.state.stream())
    }

    #[inline]
    fn has_news(&mut self) -> bool {
        let state = &self.source.state;
        let tail = state.tail_word();
        if tail == self.quiet_at {
            return false;
        }
        let has_news = match self.stream {
            Some(_) => state.assigned() < tail && !self.is_ended_stream(),
            // Most often the message has no number yet.
            None => tail > state.assigned_relaxed() || state.has_news(),
        };
        if !has_news {
            self.quiet_at = tail;
        }
        has_news
    }
}
