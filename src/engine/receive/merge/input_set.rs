//! The receivers of a merge, and which of them has the next message: a k-way merge.
//!
//! ```text
//!   current     the input with the next message, as long as its sequence numbers are at most `until`
//!   heads       inputs with something to read, by the sequence number of their next message (a heap)
//!   idle        inputs that had nothing to read after the clock was read as `watermark`
//! ```
//!
//! An input that is closed and consumed is dropped.
//!
//! *Safety.* A message is next if its sequence number is the lowest of all that are there, and at most `watermark`. The
//! clock is read first (Acquire), then every idle input is checked. All inputs have one shard, whose floor caps
//! that clock, so an input that has nothing then gets nothing up to `watermark`. An input whose run is consumed is
//! checked again before another input is selected; that check, too, comes after the clock was read. Reading the clock
//! after the checks would skip messages that came between.
//!
//! *Cost.* Within a run, no other input is checked. Selecting another input costs one step in the heap. When everything
//! up to the watermark was returned, the clock is read again and the idle inputs are checked: once a round, not once a
//! message.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use slab::Slab;
use std::task::Waker;

use super::input::MergeInput;
use crate::engine::clock::Seq;
use crate::engine::driver::Shard;
use crate::engine::lane::Notice;
use crate::engine::receive::progress::Dependencies;
use crate::engine::wait::Parker;
use crate::sync::Arc;

/// See the module's documentation.
pub(super) struct InputSet<M> {
    inputs: Slab<InputState<M>>,
    current: Option<usize>,
    until: u64,
    heads: BinaryHeap<Reverse<(u64, usize)>>,
    idle: Vec<usize>,
    watermark: u64,
    /// The clock when the engine took in the last of the inputs that were dropped since.
    dropped_joined_at: u64,
}

struct InputState<M> {
    input: Box<dyn MergeInput<M>>,
    has_dependencies: bool,
    /// Wakes the merge. It waits at the input's parker while the merge is parked. None before the merge's first park.
    waker: Option<Waker>,
}

impl<M> InputState<M> {
    /// The clock when the engine took the receiver in. Above each clock if it has not.
    fn joined_at(&self) -> u64 {
        self.input.inbox().joined_at().unwrap_or(u64::MAX)
    }
}

/// What a look at all inputs has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    /// The current input has the next message.
    Ready,
    /// The current input has a notice, which comes next.
    Notice,
    Empty,
    /// Dependencies of its receiver hold back the next message, which is the lowest of the heads.
    Blocked,
    Closed,
}

impl<M: 'static> InputSet<M> {
    pub(super) fn new() -> Self {
        Self {
            inputs: Slab::new(),
            current: None,
            until: 0,
            heads: BinaryHeap::new(),
            idle: Vec::new(),
            watermark: 0,
            dropped_joined_at: 0,
        }
    }

    pub(super) fn add(&mut self, mut input: Box<dyn MergeInput<M>>) {
        let has_dependencies = input.dependencies().is_some();
        self.idle.push(self.inputs.insert(InputState { input, has_dependencies, waker: None }));
        // Capacity for all inputs, so that nothing is allocated later.
        self.heads.reserve(self.inputs.len() - self.heads.len());
        self.idle.reserve(self.inputs.len() - self.idle.len());
    }

    /// Adds the inputs of another merge, which has parked elsewhere.
    pub(super) fn append(&mut self, other: Self) {
        // A new input can have a message below the watermark. So all are checked again before one is selected.
        self.idle.extend(self.current.take());
        self.idle.extend(self.heads.drain().map(|Reverse((_, index))| index));
        self.dropped_joined_at = self.dropped_joined_at.max(other.dropped_joined_at);
        other.inputs.into_iter().for_each(|(_, state)| self.add(state.input));
    }

    pub(super) fn reserve_lanes(&mut self) {
        self.states_mut().for_each(|state| state.input.reserve_lanes());
    }

    fn states(&self) -> impl Iterator<Item = &InputState<M>> {
        self.inputs.iter().map(|(_, state)| state)
    }

    fn states_mut(&mut self) -> impl Iterator<Item = &mut InputState<M>> {
        self.inputs.iter_mut().map(|(_, state)| state)
    }

    /// The dependencies of the inputs that have any.
    pub(super) fn dependencies(&mut self) -> impl Iterator<Item = &mut Dependencies> {
        let dependent = self.states_mut().filter(|state| state.has_dependencies);
        dependent.filter_map(|state| state.input.dependencies())
    }

    /// Whether no input has a source left.
    pub(super) fn is_closed(&self) -> bool {
        self.states().all(|state| state.input.is_closed())
    }

    /// Finds the input that has the next message, and makes it the current one.
    pub(super) fn select(&mut self, shard: &Shard) -> Selection {
        loop {
            if let Some(index) = self.current {
                let InputState { input, has_dependencies, .. } = &mut self.inputs[index];
                match input.peek(self.watermark) {
                    Some(seq) if seq <= self.until => {
                        if !*has_dependencies || input.allows(seq) {
                            let has_notice = input.has_notice();
                            return if has_notice { Selection::Notice } else { Selection::Ready };
                        }
                        self.heads.push(Reverse((seq, index)));
                        self.current = None;
                        return Selection::Blocked;
                    }
                    Some(seq) => self.heads.push(Reverse((seq, index))),
                    None => self.idle.push(index),
                }
                self.current = None;
            }
            if self.select_lowest() {
                continue;
            }
            self.check_idle(shard);
            if !self.select_lowest() {
                return if self.inputs.is_empty() { Selection::Closed } else { Selection::Empty };
            }
        }
    }

    /// Makes the input with the lowest sequence number the current one, if that is safe.
    fn select_lowest(&mut self) -> bool {
        let Some(head) = self.heads.peek_mut() else { return false };
        let Reverse((seq, index)) = *head;
        if seq > self.watermark {
            return false;
        }
        std::collections::binary_heap::PeekMut::pop(head);
        self.current = Some(index);
        let next = self.heads.peek().map_or(u64::MAX, |Reverse((seq, _))| *seq);
        // Two inputs have the same sequence number only if both got a broadcast. Then the next look selects the other.
        self.until = self.watermark.min(next.saturating_sub(1)).max(seq);
        true
    }

    /// Reads the clock, then checks all idle inputs.
    fn check_idle(&mut self, shard: &Shard) {
        let now = self.watermark.max(shard.handed_out());
        let Self { inputs, heads, idle, .. } = self;
        let mut finished = Vec::new();
        idle.retain(|&index| {
            let state = &mut inputs[index];
            // The `closed` flag, too, before the look: then the look finds everything that was sent.
            let closed = state.input.is_closed();
            if let Some(seq) = state.input.peek(now) {
                heads.push(Reverse((seq, index)));
                return false;
            }
            if closed {
                finished.push(inputs.remove(index));
            }
            !closed
        });
        self.watermark = now;
        let joined = finished.iter().map(InputState::joined_at);
        self.dropped_joined_at = joined.fold(self.dropped_joined_at, u64::max);
        // Last, because it runs user code.
        drop(finished);
    }

    /// Whether a pass can find something for one of the inputs, or moves the clock to the next message.
    pub(super) fn need_pass(&self) -> bool {
        let is_ahead = |Reverse((seq, _)): &Reverse<(u64, usize)>| *seq > self.watermark;
        self.heads.peek().is_some_and(is_ahead)
            || self.states().any(|state| state.input.needs_pass())
    }

    /// Whether it is certain that no input has anything, and that no pass can find anything for one.
    pub(super) fn are_quiet(&mut self) -> bool {
        self.heads.is_empty() && self.states_mut().all(|state| state.input.is_quiet())
    }

    /// Takes the next message, after [`select`](Self::select) has returned `Ready`.
    pub(super) fn take(&mut self) -> Option<(Seq, M)> {
        self.inputs[self.current?].input.take()
    }

    /// Takes the next message if it is at hand in the current input.
    #[inline]
    pub(super) fn take_ready(&mut self) -> Option<(Seq, M)> {
        let InputState { input, has_dependencies, .. } = &mut self.inputs[self.current?];
        if *has_dependencies { None } else { input.take_ready(self.until) }
    }

    /// Takes the notice, after [`select`](Self::select) has returned `Notice`.
    pub(super) fn take_notice(&mut self) -> Option<(Seq, Notice)> {
        self.inputs[self.current?].input.take_notice()
    }

    /// [Selects](Self::select) the next input, and passes over gaps on the way.
    pub(super) fn select_past_gaps(&mut self, shard: &Shard) -> Selection {
        loop {
            let selection = self.select(shard);
            let has_gap = |index: usize| self.inputs[index].input.has_gap();
            if selection != Selection::Notice || !self.current.is_some_and(has_gap) {
                return selection;
            }
            self.take_notice();
        }
    }

    /// Passes up to `max` messages of the current input to `f`, as long as they come next.
    pub(super) fn take_batch(&mut self, max: usize, f: &mut dyn FnMut(Seq, M)) -> usize {
        let Some(index) = self.current else { return 0 };
        self.inputs[index].input.take_batch(max, self.until, f)
    }

    /// How much of the clock may be returned, when no message is ready.
    pub(super) fn capped_clock(&mut self) -> Seq {
        let mut clock = self.watermark;
        if let Some(Reverse((seq, _))) = self.heads.peek() {
            clock = clock.min(seq - 1);
        }
        Seq::new(self.cap_clock(clock))
    }

    /// How much of a clock the dependencies of the inputs allow.
    pub(super) fn cap_clock(&mut self, clock: u64) -> u64 {
        self.dependencies().fold(clock, |clock, dependencies| dependencies.cap_clock(clock))
    }

    /// Whether a receiver of the merge is behind others.
    pub(super) fn is_behind(&self) -> bool {
        self.states().any(|state| state.has_dependencies && state.input.is_behind())
    }

    /// How many inputs there are.
    pub(super) fn len(&self) -> usize {
        self.inputs.len()
    }

    /// Whether the engine had taken in all receivers before the clock reached `clock`.
    pub(super) fn has_joined_before(&self, clock: Seq) -> bool {
        self.states().map(InputState::joined_at).fold(self.dropped_joined_at, u64::max)
            < clock.get()
    }

    /// Up to where everything that was meant for one of the inputs was received. Does not count as asking for more.
    /// The caller knows that everything up to `handed_out` is handed out.
    pub(super) fn received_up_to(&mut self, shard: &Shard, handed_out: u64) -> u64 {
        // The clock first: see the module's documentation.
        let clock = self.watermark.max(handed_out).max(shard.handed_out());
        self.states_mut().map(|state| state.input.received_up_to(clock)).min().unwrap_or(clock)
    }

    /// Makes sure that every input wakes `parker`, before the merge parks there. True if a heavy barrier has to follow.
    pub(super) fn request_wakeups(&mut self, shard: &Shard, parker: &Arc<Parker>) -> bool {
        shard.notify_drain();
        let mut is_heavy = false;
        for state in self.states_mut() {
            is_heavy |= state.input.request_wakeups();
            let is_new = state.waker.is_none();
            let waker = state.waker.get_or_insert_with(|| parker.waker());
            Shard::forward_wake_ups(state.input.inbox().parker(), waker, is_new);
        }
        is_heavy
    }
}
