//! What a receiver returns next: a message, a notice, the clock, or the end.
//!
//! An [`EventReader`] combines the [runs](RunReader) with the clock, the `closed` flag and the
//! [dependencies](Dependencies) of the receiver. It reads the clock and the flag *before* its last look for a message.
//! The receiver's clock covers only what its shard has handed out (`board/floor.rs`). So after a look that finds
//! nothing, the receiver has everything up to that clock.

use std::task::Context;

use super::endpoint::Endpoint;
use super::forms::{CallPhase, Next, Reader, Waiter};
use super::progress::{Dependencies, LastNotice, Outcome};
use super::reader::{Look, RunReader};
use crate::engine::clock::Seq;
use crate::engine::driver::{Pace, Policy, Shard, spin_while};
use crate::engine::lane::{MessageRef, Notice};
use crate::sync::{Arc, drop_catching};

/// Turns the runs of a receiver into its events, in the order of their numbers.
///
/// What each message needs is next to the first fields of `runs`.
#[repr(C)]
pub(super) struct EventReader<T> {
    /// The receiver has returned the end, or the last clock before it. So it returns no further clock.
    pub(super) last_clock_returned: bool,
    /// The receiver's published progress, and the receivers that it is behind; none for most.
    pub(super) dependencies: Option<Box<Dependencies>>,
    /// The sequence number of the last event that was returned.
    pub(super) last_seq: Seq,
    pub(super) runs: RunReader<T>,
    pub(super) shard: Arc<Shard>,
    /// What is left to return after a receiver in front of this one has ended early.
    pub(super) last_notice: Option<Box<LastNotice>>,
    /// The highest result of [`caught_up_to`](Self::caught_up_to).
    pub(super) caught_up: Seq,
    pub(super) last_batch: CollectedBatch,
}

/// Where a batch that the caller has collected into a `Vec` lies in the order.
pub(super) struct CollectedBatch {
    /// The sequence number of the event before the batch.
    pub(super) preceding: Seq,
    /// The sequence number of the batch's last message.
    pub(super) last: Seq,
}

impl<T: Send + 'static> EventReader<T> {
    pub(super) fn new(shard: Arc<Shard>, endpoint: Arc<Endpoint>) -> Self {
        let dependencies =
            shard.time_origin().map(|_| Dependencies::with_timestamps(endpoint.begin_progress(0)));
        let runs = RunReader::new(shard.clone(), endpoint);
        Self {
            shard,
            runs,
            last_seq: Seq::ZERO,
            caught_up: Seq::ZERO,
            last_batch: CollectedBatch { preceding: Seq::ZERO, last: Seq::ZERO },
            last_clock_returned: false,
            dependencies,
            last_notice: None,
        }
    }

    /// Returns the number up to which the caller has surely handled its events. It may still work on the last event or
    /// batch that it has received.
    pub(super) fn surely_handled(&self) -> u64 {
        if self.last_seq == self.last_batch.last {
            self.last_batch.preceding.get()
        } else {
            self.last_seq.get() - 1
        }
    }

    pub(super) fn last_seq(&self) -> Seq {
        self.last_seq
    }

    #[inline]
    pub(super) fn is_closed(&self) -> bool {
        self.runs.inbox().is_closed() | self.shard.is_poisoned() | self.last_notice.is_some()
    }

    /// Takes the next message of the current run.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn take_from_run(&mut self) -> Option<(Seq, T)> {
        if self.dependencies.is_some() && !self.may_take_from_run() {
            return None;
        }
        let message = self.runs.take_from_run()?;
        self.last_seq = message.0;
        Some(message)
    }

    /// Takes the next message of the current run, if that needs neither a clone nor a look at dependencies.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn take_plain(&mut self) -> Option<(Seq, T)> {
        let message =
            if self.dependencies.is_none() { self.runs.take_plain()? } else { return None };
        self.last_seq = message.0;
        Some(message)
    }

    /// [Takes](Self::take_plain) the next message of a run that most likely has gaps.
    #[inline]
    pub(super) fn take_among_gaps(&mut self) -> Option<(Seq, T)> {
        let message =
            if self.dependencies.is_none() { self.runs.take_among_gaps()? } else { return None };
        self.last_seq = message.0;
        Some(message)
    }

    #[inline]
    pub(super) fn begin_lending(&mut self) -> bool {
        (self.dependencies.is_none() || self.may_take_from_run()) && self.runs.begin_lending()
    }

    #[inline]
    pub(super) fn lend(&mut self) -> Option<(Seq, MessageRef<'_, T>)> {
        let Self { runs, last_seq, .. } = self;
        let message = runs.lend()?;
        *last_seq = message.0;
        Some(message)
    }

    /// Finds the message or notice that comes next, and passes over gaps on the way.
    pub(super) fn find_past_gaps(&mut self) -> Option<Next> {
        while !self.find_run() {
            if !self.may_take_notice() {
                return None;
            }
            if !self.pass_gap() {
                return Some(Next::Notice);
            }
        }
        Some(Next::Message)
    }

    /// Whether a gap comes next, as of the last look.
    #[inline]
    pub(super) fn has_gap(&self) -> bool {
        self.runs.has_gap() && self.last_notice.is_none()
    }

    /// Passes over the gap that comes next. False if there is none that may be returned.
    pub(super) fn pass_gap(&mut self) -> bool {
        self.has_gap() && self.may_take_notice() && self.take_notice().is_some()
    }

    /// Whether a notice comes next and may be returned, as of the last look.
    fn may_take_notice(&mut self) -> bool {
        self.notice_seq().is_some_and(|seq| self.allows(seq))
    }

    /// The sequence number of the notice that comes next, as of the last look.
    pub(super) fn notice_seq(&self) -> Option<u64> {
        self.last_notice.as_ref().map_or_else(|| self.runs.notice_seq(), |it| it.seq())
    }

    /// Returns a notice or the clock, which a stage need not declare handled.
    pub(super) fn begin_quiet(&mut self, seq: Seq) {
        if let Some(dependencies) = &mut self.dependencies {
            dependencies.begin_quiet(self.last_seq, seq);
        }
        self.last_seq = seq;
    }

    /// Whether there is a message that may be returned. Everything returned before counts as handled.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn find_run(&mut self) -> bool {
        let Some(dependencies) = &mut self.dependencies else { return self.runs.find_run() };
        self.runs.seq_at_hand().is_some_and(|next| dependencies.allows_at_once(next))
            || self.find_allowed_run()
    }

    /// [Finds](Self::find_run) the next run of a batch. The caller publishes its progress afterwards.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn find_run_of_batch(&mut self) -> bool {
        let checks_each = self.dependencies.as_ref().is_some_and(|it| it.checks_each_look());
        (checks_each || self.runs.find_next()) && self.find_run()
    }

    #[inline(never)]
    fn find_allowed_run(&mut self) -> bool {
        let next = self.peek();
        self.notice_seq().is_none() && next.is_some_and(|next| self.allows(next))
    }

    /// The sequence number of the next message or notice that is there, even if dependencies hold it back. Everything
    /// returned before counts as handled.
    #[inline(always)]
    pub(super) fn peek(&mut self) -> Option<u64> {
        if self.dependencies.is_none() { self.runs.next_seq() } else { self.peek_and_publish() }
    }

    #[inline(never)]
    fn peek_and_publish(&mut self) -> Option<u64> {
        self.publish_handled();
        let mut next = self.runs.next_seq();
        if self.dependencies.as_ref().is_some_and(|it| it.may_follow_ended_stage()) {
            if self.last_notice.is_none() {
                self.check_stages(&mut next);
            }
            if let Some(last_notice) = &self.last_notice {
                return last_notice.seq();
            }
        }
        if let Some(dependencies) = &mut self.dependencies {
            dependencies.note_loss(&mut self.runs.losses.first);
            // Everything before the next message is handled, including messages that were skipped.
            let passed = next.map_or_else(|| self.runs.consumed_up_to(), |next| next - 1);
            dependencies.note_removal(next, passed);
            dependencies.publish(passed);
            dependencies.report_next(next.unwrap_or(0));
            if let (None, Some(activity)) = (next, &dependencies.activity) {
                activity.note_empty_look();
            }
        }
        next
    }

    /// Looks whether a receiver in front has ended early, and nothing is left that it allows. `next` was found by the
    /// last look, and is updated.
    #[cold]
    fn check_stages(&mut self, next: &mut Option<u64>) {
        let Some(dependencies) = &mut self.dependencies else { return };
        dependencies.awaits_own_floor = false;
        let Some((handled, notice)) = dependencies.find_ended_stage(*next) else { return };
        if self.runs.handed_out() < handled && !self.shard.is_poisoned() {
            dependencies.awaits_own_floor = true;
            // The stage got its last message from a pass that still hands out others. The clock wakes this receiver.
            return;
        }
        // Everything up to there was handed out. Only a second look proves that nothing of that is left.
        *next = self.runs.next_seq();
        if next.is_none_or(|next| next > handled) {
            let seq = self.now().max(self.last_seq).get();
            self.last_notice = Some(Box::new(LastNotice::new(notice, seq)));
            self.runs.endpoint.shut_out(&self.shard, handled);
            // The receivers behind this one end when it has come so far.
            self.for_dependencies(|it| it.publish(handled));
        }
    }

    /// Publishes that everything returned before is handled.
    #[inline]
    pub(super) fn publish_handled(&mut self) {
        if let Some(dependencies) = &mut self.dependencies {
            let consumed = self.runs.consumed_up_to();
            dependencies.publish_handled(self.last_seq, consumed, &mut self.runs.losses.first);
        }
    }

    /// Whether the next message, which has this sequence number, may be returned.
    pub(super) fn allows(&mut self, seq: u64) -> bool {
        self.last_notice.is_some()
            || self.dependencies.as_mut().is_none_or(|dependencies| dependencies.allows(seq))
    }

    #[inline(always)]
    fn may_take_from_run(&mut self) -> bool {
        if let Some(next) = self.runs.seq_at_hand()
            && let Some(dependencies) = &mut self.dependencies
            && dependencies.allows_at_once(next)
        {
            return self.count_to_take(1) > 0;
        }
        self.check_dependencies()
    }

    #[cold]
    #[inline(never)]
    fn check_dependencies(&mut self) -> bool {
        self.publish_handled();
        self.runs.has_more() && self.find_run() && self.count_to_take(1) > 0
    }

    /// Returns how many of the next `max` messages the caller may take, which it has to do at once. It has found one.
    #[inline]
    pub(super) fn count_to_take(&mut self, max: usize) -> usize {
        match &self.dependencies {
            Some(dependencies) if dependencies.may_drop_messages() => self.drop_unwanted(max),
            _ => max,
        }
    }

    /// Drops the next message if it is lost in front, or recalled. Returns how many of the next `max` may be taken.
    #[inline(never)]
    fn drop_unwanted(&mut self, max: usize) -> usize {
        let Some(dependencies) = &mut self.dependencies else { return max };
        if self.runs.seq_at_hand().is_some_and(|next| dependencies.is_lost_ahead(next)) {
            self.drop_lost_ahead();
            0
        } else if dependencies.allows_recalls {
            usize::from(!self.drop_recalled())
        } else {
            max
        }
    }

    /// Drops the next message, which a receiver in front has lost.
    #[cold]
    fn drop_lost_ahead(&mut self) {
        let Some((seq, value)) = self.runs.take_from_run() else { return };
        self.runs.inbox().unhandled_or_new().add_lost(seq.get()..=seq.get());
        self.runs.endpoint.add_missed(1);
        self.runs.endpoint.pass_over();
        self.begin_quiet(seq);
        // The caller has not asked for this value, so a panic of its destructor is not the caller's.
        drop_catching(value, &mut None);
    }

    /// Drops the next message if it was recalled, and returns whether it was.
    fn drop_recalled(&mut self) -> bool {
        let Some((seq, value)) = self.runs.take_if_recalled() else {
            let activity = self.dependencies.as_ref().and_then(|it| it.activity.as_ref());
            activity.zip(self.runs.next_seq()).inspect(|(activity, seq)| activity.note_begun(*seq));
            return false;
        };
        self.runs.endpoint.pass_over();
        // The caller has not asked for this value, so a panic of its destructor is not the caller's.
        drop_catching(value, &mut None);
        if self.dependencies.as_ref().is_some_and(|it| it.can_end_early()) {
            self.runs.inbox().unhandled_or_new().add_lost(seq.get()..=seq.get());
        }
        self.dependencies.as_ref().inspect(|it| it.tell_observer(seq, Outcome::Recalled));
        true
    }

    /// How much of the clock, and whether the end, may be returned while dependencies hold back a message.
    fn cap_to_dependencies(&mut self, now: Seq, closed: bool) -> (Seq, bool) {
        let Some(dependencies) = &mut self.dependencies else { return (now, closed) };
        let capped = Seq::new(dependencies.cap_clock(now.get()));
        match self.runs.next_seq() {
            Some(next) => (capped.min(Seq::new(next - 1)), false),
            None => (capped, closed),
        }
    }

    /// Returns the next event, and whether no message or notice can follow it.
    fn look_for_event(&mut self) -> (Option<Next>, bool) {
        // First the flag and the clock, then the look: see the module's documentation.
        let closed = self.is_closed();
        let now = self.now();
        if self.find_run() {
            return (Some(Next::Message), false);
        }
        if self.may_take_notice() {
            return (Some(Next::Notice), false);
        }
        if self.last_notice.is_some() {
            return (Some(Next::Closed), true);
        }

        let (now, closed) = self.cap_to_dependencies(now, closed);
        let joined = || self.runs.inbox().joined_at().map_or(now, Seq::new);
        let has_moved = now > self.last_seq && now > joined() && !self.last_clock_returned;
        (if has_moved { Some(Next::Clock(now)) } else { closed.then_some(Next::Closed) }, closed)
    }

    /// Up to where the receiver has received everything that was meant for it.
    pub(super) fn caught_up_to(&mut self) -> Seq {
        // First the clock, then the look: see the module's documentation.
        let now = self.now();
        let received = self.received_up_to(now.get());
        // A message can be received before the clock has reached it. A new dependency can lower the cap.
        self.caught_up = self.caught_up.max(self.last_seq).max(Seq::new(self.cap_clock(received)));
        self.caught_up
    }

    /// Up to where the receiver has received everything, as the next message and `clock` tell. The clock was read
    /// before the call.
    pub(super) fn received_up_to(&mut self, clock: u64) -> u64 {
        self.runs.note_handed_out(clock);
        self.runs.next_seq().map_or(clock, |next| next - 1)
    }

    /// How much of the clock may be returned.
    pub(super) fn cap_clock(&mut self, clock: u64) -> u64 {
        self.dependencies.as_mut().map_or(clock, |dependencies| dependencies.cap_clock(clock))
    }

    /// Up to where everything for the receiver is handed out. Never falls.
    pub(super) fn now(&mut self) -> Seq {
        Seq::new(self.runs.handed_out())
    }
}

impl<T: Send + 'static> Reader for EventReader<T> {
    type Message = T;

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn look(&mut self) -> Look {
        let look = self.runs.look();
        if look != Look::Found && self.dependencies.is_none() {
            return look;
        }
        if self.find_run() {
            return Look::Found;
        }
        match look {
            // No pass brings the receivers ahead any further. It can only lift their floor.
            Look::Found => Look::without_find(self.runs.has_more() && self.shard.is_at_rest()),
            other => other,
        }
    }

    #[inline]
    fn is_gathering(&self) -> bool {
        self.runs.is_gathering()
    }

    #[inline(always)]
    fn find_at_hand(&mut self) -> bool {
        self.find_run()
    }

    fn find_message(&mut self) -> Option<Next> {
        if let found @ Some(_) = self.find_past_gaps() {
            return found;
        }
        if !self.is_closed() {
            return None;
        }
        // The flag was read after the look that found nothing. Only a second look proves that nothing is left.
        if self.last_notice.is_none() && self.runs.find_next() {
            // What was left may be only gaps.
            let found = self.find_past_gaps();
            if found.is_some() || self.runs.find_next() {
                return found;
            }
        }
        self.last_clock_returned = true;
        Some(Next::Closed)
    }

    fn find_event(&mut self) -> Option<Next> {
        // Most often there is a message. Then the clock, whose cache line the dispatcher needs, is not read.
        if (self.runs.has_more() || self.runs.has_pending()) && self.find_run() {
            return Some(Next::Message);
        }
        let (mut next, mut closed) = self.look_for_event();
        // A message that a sweep has numbered is the better answer than the clock before it. The pass can also move
        // the clock, so the whole look is repeated.
        if matches!(next, Some(Next::Clock(_))) && self.shard.request_pass_for_allotted() {
            (next, closed) = self.look_for_event();
        }
        self.last_clock_returned |= closed;
        next
    }

    #[inline(always)]
    fn take_at_hand(&mut self) -> Option<(Seq, T)> {
        self.take_from_run()
    }

    #[cfg_attr(not(debug_assertions), inline(always))]
    fn take_message(&mut self) -> Option<(Seq, T)> {
        self.take_from_run()
    }

    fn take_notice(&mut self) -> Option<(Seq, Notice)> {
        if let Some(last_notice) = &mut self.last_notice {
            return last_notice.take();
        }
        let notice = self.runs.take_notice()?;
        self.begin_quiet(notice.0);
        Some(notice)
    }

    fn take_clock(&mut self, clock: Seq) {
        self.begin_quiet(clock);
    }

    fn needs_pass(&self) -> bool {
        let is_held_back = self.is_behind() && (self.runs.has_more() || self.runs.has_pending());
        !is_held_back && self.runs.endpoint.needs_pass(&self.shard)
    }

    fn is_behind(&self) -> bool {
        self.dependencies.as_ref().is_some_and(|dependencies| dependencies.is_behind())
    }

    fn is_in_stream(&self) -> bool {
        self.runs.pace() != Pace::AtOnce
    }

    fn plain_policy(&self) -> Policy {
        Policy {
            pace: self.runs.pace(),
            is_single: self.waits_for_single_messages(),
            has_short_cut: self.waits_for_single_messages() || self.waits_for_broadcasts(),
            ..Policy::MESSAGE
        }
    }

    fn request_wakeups(&mut self) -> bool {
        self.runs.request_wakeups()
    }

    #[inline]
    fn for_dependencies(&mut self, each: impl FnMut(&mut Dependencies)) {
        self.dependencies.as_deref_mut().into_iter().for_each(each);
    }

    #[inline]
    fn pause_if_due(&mut self) {
        self.runs.pause_if_due();
    }

    #[inline]
    fn spin(&mut self) -> bool {
        self.runs.spin_on_lanes()
    }

    #[inline]
    fn note_empty_try(&self) {
        if let Some(activity) = self.dependencies.as_ref().and_then(|it| it.activity.as_ref()) {
            activity.note_empty_try();
        }
    }

    /// Notes whether the call has looked for messages itself.
    #[inline]
    fn note(&mut self, phase: CallPhase) {
        match phase {
            CallPhase::BatchBegins => self.runs.has_looked = false,
            CallPhase::HasRunPass => self.runs.has_looked = true,
            // Without steps, a wait often ends with the first of many messages, so that is no look.
            CallPhase::Waits => {
                self.runs.has_looked |= self.runs.runs_steps() && !self.runs.can_step_leave_lanes();
            }
        }
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The short cut of the plain calls: `recv`, `try_recv` and `recv_async` of a receiver without dependencies.
//
// A call first takes the next message of its current run, if there is one. Otherwise a `Glance` says where the next
// message is. A single message of a sender needs no run: the receiver claims its number, and takes it
// (`reader/look.rs`). A single broadcast is the next entry of the inbox. And a few loads can tell that there is
// nothing. Each other case goes to the look, and from there to the wait.
//
// Three cache lines move to the receiver: first the tail, then the message and the clock's line at the same time.

/// Where a few loads say that the next message is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Glance {
    /// The current run has it.
    InRun,
    /// Another lane than the current one may have rung.
    OtherLane,
    /// The current lane has it, and it needs its number.
    CurrentLane,
    /// The last run was one of a group. Its next one comes by the inbox.
    Inbox,
    /// Most likely there is none.
    Nowhere,
}

impl<T: Send + 'static> EventReader<T> {
    /// The first question of each plain call that has found no message to move out of its run.
    #[inline]
    pub(super) fn glance(&self) -> Glance {
        if self.runs.has_more() {
            Glance::InRun
        } else if self.runs.has_other_rung() {
            Glance::OtherLane
        } else if self.runs.is_current_due() {
            Glance::CurrentLane
        } else if self.runs.is_in_group() {
            Glance::Inbox
        } else {
            Glance::Nowhere
        }
    }

    /// Takes the message of the [current lane](Glance::CurrentLane). None if the call needs the look.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn take_single(&mut self) -> Option<(Seq, T)> {
        let Self { runs, dependencies: None, .. } = self else { return None };
        runs.take_from_current_lane().inspect(|message| self.last_seq = message.0)
    }

    /// Takes the next message if it is a single broadcast of the current group. None if the call needs the look.
    #[inline(always)]
    pub(super) fn take_broadcast(&mut self) -> Option<(Seq, T)> {
        if self.dependencies.is_none() && self.runs.begin_next_broadcast() {
            self.take_from_run()
        } else {
            None
        }
    }

    /// Takes the next message if it is a single one of another lane. None if the call needs the look.
    #[inline]
    pub(super) fn take_other_single(&mut self) -> Option<(Seq, T)> {
        let Self { runs, dependencies: None, .. } = self else { return None };
        if !runs.is_one_by_one() || runs.has_one_lane() || runs.has_more() {
            return None;
        }
        runs.take_from_other_lane().inspect(|message| self.last_seq = message.0)
    }

    /// Whether a `try_` call may return `Empty` without the look. Its run is consumed, and no other lane has rung.
    #[cfg_attr(not(debug_assertions), inline(always))]
    pub(super) fn may_report_empty(&self) -> bool {
        self.runs.runs_steps()
            && self.dependencies.is_none()
            && !self.runs.may_have_unrung_news()
            && self
                .shard
                .running_board()
                .is_some_and(|it| !it.has_changes() && it.has_handed_out_all())
            && !self.runs.inbox().is_closed()
            && !self.runs.has_pending()
    }

    /// For a receiver that spins: waits as a loop over `try_recv` does, which is the shortest way to a single message.
    /// True if the current lane has one then.
    #[inline(always)]
    pub(super) fn spin_for_single(&self) -> bool {
        spin_while(|| !self.runs.has_other_rung() && self.may_report_empty());
        self.glance() == Glance::CurrentLane
    }

    /// Whether the receiver waits for single messages, and reads the tails of their lanes itself.
    #[inline]
    fn waits_for_single_messages(&self) -> bool {
        self.runs.is_one_by_one() & self.runs.runs_steps() & self.dependencies.is_none()
    }

    /// Has a task that waits for single messages yield, or park if each of its senders wakes it. False if there may
    /// be something to find, or the wait needs the runner.
    #[inline(always)]
    pub(super) fn park_for_single(&mut self, waiter: &mut Waiter, cx: &Context<'_>) -> bool {
        let Waiter { task_wait, .. } = waiter;
        if !self.waits_for_single_messages() {
            return false;
        }
        if !self.runs.are_all_flags_set() {
            // A yield needs no wake-up, so a receiver that never parks need not have the runner set the flags.
            return !self.runs.may_have_unrung_news()
                && self.shard.yield_task_once(task_wait, cx, || self.must_stay_awake());
        }
        if task_wait.is_still_parked(cx)
            || self.shard.yield_task_once(task_wait, cx, || self.must_stay_awake())
        {
            return true;
        }
        self.park(waiter, cx)
    }

    /// Whether the receiver is a member that waits for broadcasts which their writers number.
    #[inline]
    pub(super) fn waits_for_broadcasts(&self) -> bool {
        self.runs.is_between_broadcasts()
            && !self.runs.is_gathering()
            && self.runs.runs_steps()
            && self.dependencies.is_none()
    }

    /// Has the task of such a member park. False if there may be something to find, or the wait needs the runner.
    #[inline(always)]
    pub(super) fn park_for_broadcast(&mut self, waiter: &mut Waiter, cx: &Context<'_>) -> bool {
        self.runs.are_all_flags_set()
            && (waiter.task_wait.is_still_parked(cx) || self.park(waiter, cx))
    }

    #[inline(always)]
    fn park(&mut self, Waiter { parker, task_wait, .. }: &mut Waiter, cx: &Context<'_>) -> bool {
        if !self.runs.rely_on_flags() {
            return false;
        }
        self.shard.park_without_pass(task_wait, parker, cx);
        let must_stay_awake = self.must_stay_awake();
        if must_stay_awake {
            task_wait.unpark();
        }
        !must_stay_awake
    }

    /// The last check before a task parks or yields: whether a message or the end may have come meanwhile.
    ///
    /// By `|`, here and in the functions called: nearly always all of them have to look, and a branch costs more.
    #[inline(always)]
    fn must_stay_awake(&self) -> bool {
        let Self { runs, .. } = self;
        // Only a pass closes the receiver. An earlier look can have taken the ring of the last sender, and run none.
        let is_ending = runs.inbox().sources.have_ended() | self.is_closed();
        runs.is_current_due() | runs.has_other_rung() | runs.has_pending() | is_ending
    }
}
