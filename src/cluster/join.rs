//! Joining and leaving.
//!
//! A member joins through any other one. It repeats the request, at growing intervals, until a member answers. A member
//! without others is a cluster of one.
//!
//! A member that leaves says so to several others, and repeats it until some of them have confirmed that they know.

use std::time::Duration;

use fastrand::Rng;

use super::config::Config;
use super::identity::Identity;
use super::table::{Entry, Table};
use super::timers::{Task, Timers};
use crate::base::RetryPauses;

/// The first pause between two attempts to join. Each later one is twice as long.
const FIRST_RETRY: Duration = Duration::from_millis(200);
const LAST_RETRY: Duration = Duration::from_secs(30);

/// How many of the named members are asked at once.
const CONTACTS_AT_ONCE: usize = 3;

/// A member that leaves tells so many others at once,
const TOLD: usize = 8;
/// and is done when so many know.
const CONFIRMED: usize = 3;

/// How often a member takes a new life because the cluster knows of a later one. After that it gives way: the other
/// process lives.
const LIVES_MAX: u32 = 3;

/// This member's way into the cluster, and out of it.
#[derive(Default)]
pub(super) struct Presence {
    join: Join,
    leave: Option<Leave>,
    /// How often this process had to take a new life.
    new_lives: u32,
    /// This process is no member any more.
    has_ended: bool,
}

#[derive(Default)]
struct Join {
    /// None before the first attempt.
    pauses: Option<RetryPauses>,
    /// Another member has answered.
    is_done: bool,
}

struct Leave {
    until: Duration,
    /// The places of the members that know.
    confirmed: Vec<u32>,
}

/// What a member that leaves has to do next.
pub(super) enum LeaveStep {
    /// Tell the members at these places.
    Tell(Vec<u32>),
    /// End: enough members know, or the time is up.
    End { confirmed: usize },
}

impl Presence {
    // ── joining ────────────────────────────────────────────────────────────────────────────────────────────

    /// A request to join was sent. The first one begins the retries.
    pub(super) fn note_request(&mut self, timers: &mut Timers, rng: &mut Rng) {
        if self.join.pauses.is_none() && !self.join.is_done {
            self.plan_retry(timers, rng);
        }
    }

    /// Returns the members to ask again: none if this member has joined.
    pub(super) fn retry<T: Identity>(
        &mut self,
        members: &Table<T>,
        timers: &mut Timers,
        rng: &mut Rng,
    ) -> Vec<u32> {
        if self.join.is_done {
            return Vec::new();
        }
        let contacts = members.pick(CONTACTS_AT_ONCE, rng, Entry::is_absent_contact);
        self.plan_retry(timers, rng);
        contacts
    }

    fn plan_retry(&mut self, timers: &mut Timers, rng: &mut Rng) {
        let pauses =
            self.join.pauses.get_or_insert_with(|| RetryPauses::new(FIRST_RETRY, LAST_RETRY));
        // At random, so that members which start together do not try together.
        timers.add(pauses.take().mul_f64(0.5 + rng.f64()), Task::Join);
    }

    /// Another member knows of this one. Returns whether that is new.
    pub(super) fn note_joined(&mut self) -> bool {
        !std::mem::replace(&mut self.join.is_done, true)
    }

    /// No other member is left, so this one has to join again.
    pub(super) fn note_alone(&mut self) {
        self.join = Join::default();
    }

    // ── leaving ────────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn is_leaving(&self) -> bool {
        self.leave.is_some()
    }

    /// Begins to leave, and waits for confirmations until this time.
    pub(super) fn begin_leave(&mut self, until: Duration) {
        self.leave = Some(Leave { until, confirmed: Vec::new() });
    }

    /// Returns the next step if this member leaves, and plans the step after it.
    pub(super) fn next_leave_step<T: Identity>(
        &self,
        members: &Table<T>,
        config: &Config,
        timers: &mut Timers,
        rng: &mut Rng,
    ) -> Option<LeaveStep> {
        let leave = self.leave.as_ref()?;
        let confirmed = leave.confirmed.len();
        if timers.now() >= leave.until || confirmed >= CONFIRMED.min(members.active()) {
            return Some(LeaveStep::End { confirmed });
        }

        timers.add(config.probe_timeout / 4, Task::Leave);
        Some(LeaveStep::Tell(members.pick(TOLD, rng, Entry::is_active)))
    }

    /// One of so many `others` knows that this member leaves. Returns whether that makes enough.
    pub(super) fn confirm_leave(&mut self, from: u32, others: usize) -> bool {
        let Some(leave) = &mut self.leave else { return false };
        if leave.confirmed.contains(&from) {
            return false;
        }
        leave.confirmed.push(from);
        leave.confirmed.len() == CONFIRMED.min(others)
    }

    // ── the end ────────────────────────────────────────────────────────────────────────────────────────────

    /// Counts a new life of this process. Returns false if it has had too many.
    pub(super) fn take_new_life(&mut self) -> bool {
        self.new_lives += 1;
        self.new_lives <= LIVES_MAX
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Ends this member. Returns false if it had ended before.
    pub(super) fn end(&mut self) -> bool {
        !std::mem::replace(&mut self.has_ended, true)
    }
}
