//! What receivers report about themselves and their lanes.
//!
//! `stats/mod.rs` collects the reports into one [`Stats`](crate::Stats).

use std::any::Any;
use std::sync::Weak;
use std::time::Duration;

use smallvec::SmallVec;

use crate::engine::clock::Seq;
use crate::engine::lane::{LaneCounts, LaneState, TargetLog};
use crate::sync::{Arc, Cleanup, Mutex, shrink_list};

/// A report on a receiver.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(default))]
#[non_exhaustive]
pub struct ReceiverStats {
    /// The receiver's name, if it has one.
    pub name: Option<Box<str>>,
    /// The receiver's [`Address::id`](crate::Address::id).
    pub id: u64,
    /// Whether no source is left, so that only messages that were already sent can still come.
    pub closed: bool,
    /// How many messages the receiver has received.
    pub received: u64,
    /// How many messages the receiver lost by skipping, by its removal from a group, or in the gaps of a topic. Counted
    /// when the receiver notices.
    pub missed: u64,
    /// How many messages were sent to the receiver and not received yet.
    pub depth: u64,
    /// How many of these messages have their sequence number: how far the receiver is behind the clock, in messages.
    pub lag: u64,
    /// How long ago the oldest unhandled message of the receiver got its sequence number. Zero if all are handled.
    ///
    /// Known with [timestamps](crate::Builder::timestamps). The time is never too short, and at most an eighth too
    /// long. Within a batch, it can be the time of the message before.
    ///
    /// A message is handled when its receiver asks for the next one, as in [`Progress`](crate::Progress). So the time
    /// also grows while a receiver works on its only message.
    pub lag_time: Option<Duration>,
    /// The sequence number up to which the receiver has handled its messages, as in [`Progress`](crate::Progress).
    ///
    /// Known with timestamps, or once the program has asked for the receiver's progress.
    pub handled: Option<Seq>,
    /// Always 0, as is the next. A format such as postcard knows a field only by its position, so a stored report opens
    /// only with these two.
    #[cfg(feature = "serde")]
    pub(crate) inbox_len: usize,
    #[cfg(feature = "serde")]
    pub(crate) inbox_capacity: usize,
    /// How often a source of this receiver had to wait: the sum of [`LaneStats::stalls`], also of lanes that have gone.
    pub stalls: u64,
    /// The lanes of the receiver's senders and outboxes, as long as they hold messages or can still get some.
    pub lanes: Vec<LaneStats>,
}

/// A report on a lane.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(default))]
#[non_exhaustive]
pub struct LaneStats {
    /// How many messages were sent on the lane: for a member of a group, also before it has joined.
    pub sent: u64,
    /// How many of them were not received yet.
    pub depth: u64,
    /// How many of them have no sequence number yet.
    pub unnumbered: u64,
    /// How many messages the lane can hold.
    pub capacity: usize,
    /// How often the lane's sender had to wait for a free slot.
    pub stalls: u64,
    /// The outbox that the lane belongs to, as an index into [`Stats::outboxes`](crate::Stats::outboxes). None for the
    /// lane of a sender.
    pub outbox: Option<usize>,
    /// Why the lane is blocked, if it is. A skipping member blocks it only while it reads the oldest message.
    pub held_up: Option<HeldUp>,
    /// The receiver that blocks the lane, as an index into [`Stats::receivers`](crate::Stats::receivers).
    ///
    /// That is the lane's own receiver, or another member of its group.
    pub held_by: Option<usize>,
    /// For the lane of a live [`Forwarder`](crate::Forwarder): the number up to which it will forward nothing more.
    ///
    /// The forwarder with the lowest number blocks its [`Follower`](crate::Follower):
    /// [`Stats::slowest_forwarder`](crate::Stats::slowest_forwarder) finds it.
    pub passed: Option<Seq>,
}

/// Why a lane is blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(from = "stored::StoredHeldUp", into = "stored::StoredHeldUp"))]
#[non_exhaustive]
pub enum HeldUp {
    /// The lane is full of messages that this receiver has not read: its sender cannot send.
    LaneFull,
    /// The lane broadcasts to a group, and is full of messages that another member has not read.
    ///
    /// [`LaneStats::held_by`] names that member.
    Behind,
}

/// What a receiver knows of one of its lanes.
pub(crate) struct LaneReport {
    pub(crate) counts: LaneCounts,
    /// The same for all receivers of the lane.
    pub(crate) id: usize,
    /// How many slots the sender cannot use until the receiver reads on.
    pub(crate) kept_slots: u64,
    pub(crate) stalls: u64,
    pub(crate) capacity: usize,
    pub(crate) outbox: Option<usize>,
    pub(crate) passed: Option<Seq>,
}

impl ReceiverStats {
    pub(crate) fn add_lane(&mut self, lane: LaneReport) {
        let LaneReport { counts, id, kept_slots, stalls, capacity, outbox, passed } = lane;
        let LaneCounts { sent, assigned, received } = counts;
        // The senders go on meanwhile, so the counts can disagree.
        let depth = sent.saturating_sub(received).min(capacity as u64);
        let held_up = (kept_slots >= capacity as u64).then_some(HeldUp::LaneFull);
        self.depth += depth;
        self.lag += assigned.saturating_sub(received).min(depth);
        let unnumbered = sent.saturating_sub(assigned.max(received));
        // `Stats` replaces the lane's id when it has the reports of all receivers.
        let held_by = Some(id);
        self.lanes.push(LaneStats {
            sent,
            depth,
            unnumbered,
            capacity,
            stalls,
            outbox,
            held_up,
            held_by,
            passed,
        });
    }

    /// Counts as unread what a shared receiver has taken out of its lanes, beyond the `passed_on` first messages.
    pub(crate) fn hold_back_above(&mut self, passed_on: u64) {
        let held = self.received.saturating_sub(passed_on);
        self.received -= held;
        self.depth += held;
        self.lag += held;
    }
}

/// A receiver of messages of any type, for reports.
pub(crate) trait AnyReceiver: Any + Send + Sync {
    /// Whether a lane to the receiver has a message that no pass has handed out. True if the receiver has gone.
    fn has_unassigned(&self) -> bool;

    /// Calls `each` for the lanes with a bell, of which the dispatcher may not know all.
    fn for_lanes_with_bell(&self, each: &dyn Fn(&LaneState));

    /// The report. None if the receiver has gone. `outbox_index` finds the index of an outbox in the report.
    ///
    /// The call waits for a running pass if the engine has timestamps.
    fn report(&self, outbox_index: &dyn Fn(&TargetLog) -> Option<usize>) -> Option<ReceiverStats>;
}

/// The serialized form of [`HeldUp`]. A format such as postcard knows a variant only by its position.
#[cfg(feature = "serde")]
mod stored {
    use serde::{Deserialize, Serialize};

    use super::HeldUp;

    #[derive(Serialize, Deserialize)]
    #[serde(rename = "HeldUp", rename_all = "snake_case")]
    pub(super) enum StoredHeldUp {
        LaneFull,
        InboxFull,
        Behind,
    }

    impl From<HeldUp> for StoredHeldUp {
        fn from(held_up: HeldUp) -> Self {
            match held_up {
                HeldUp::LaneFull => Self::LaneFull,
                HeldUp::Behind => Self::Behind,
            }
        }
    }

    impl From<StoredHeldUp> for HeldUp {
        fn from(stored: StoredHeldUp) -> Self {
            match stored {
                StoredHeldUp::LaneFull | StoredHeldUp::InboxFull => Self::LaneFull,
                StoredHeldUp::Behind => Self::Behind,
            }
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The registry through which reports, and the thread that closes the engine, find its receivers, outboxes and shards.

/// The objects of a [`Registry`].
pub(crate) type Alive<T> = SmallVec<[Arc<T>; 16]>;

/// Weak references to all objects of a kind.
pub(crate) struct Registry<T: ?Sized> {
    entries: Mutex<Entries<T>>,
    cleanup: Cleanup,
}

struct Entries<T: ?Sized> {
    list: Vec<Weak<T>>,
    /// When the list is this long, the next `add` removes the entries of dropped objects.
    sweep_len: usize,
    /// How many objects were ever added.
    added: u64,
}

impl<T: ?Sized> Default for Registry<T> {
    fn default() -> Self {
        Self {
            entries: Mutex::new(Entries { list: Vec::new(), sweep_len: 16, added: 0 }),
            cleanup: Cleanup::default(),
        }
    }
}

impl<T: ?Sized> Registry<T> {
    pub(crate) fn add(&self, entry: &Arc<T>) {
        let mut entries = self.entries.lock();
        // An entry keeps the memory of its object. The newest objects are dropped first, most often.
        while entries.list.pop_if(|entry| entry.strong_count() == 0).is_some() {}
        if entries.list.len() >= entries.sweep_len {
            self.remove_dropped(&mut entries);
        }
        entries.list.push(Arc::downgrade(entry));
        entries.added += 1;
    }

    /// An object may have been dropped. After many, their entries are removed. Never waits.
    pub(crate) fn note_drop(&self) {
        if let Some(mut entries) = self.cleanup.is_due().then(|| self.entries.try_lock()).flatten()
        {
            self.remove_dropped(&mut entries);
        }
    }

    fn remove_dropped(&self, entries: &mut Entries<T>) {
        entries.list.retain(|entry| entry.strong_count() > 0);
        shrink_list(&mut entries.list, 0);
        entries.sweep_len = 2 * entries.list.len().max(8);
        self.cleanup.restart(entries.list.len());
    }

    /// How many objects were ever added.
    pub(crate) fn added(&self) -> u64 {
        self.entries.lock().added
    }

    /// Calls `act` if exactly so many objects were added, while no other can be. False otherwise.
    pub(crate) fn if_unchanged(&self, added: u64, act: impl FnOnce() -> bool) -> bool {
        let entries = self.entries.lock();
        entries.added == added && act()
    }

    /// Returns the objects that are alive. For a few, that does not allocate.
    pub(crate) fn all(&self) -> Alive<T> {
        self.entries.lock().list.iter().filter_map(Weak::upgrade).collect()
    }
}
