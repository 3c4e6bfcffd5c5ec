//! The receivers of a merge, and which of them has the next message: a k-way merge.
//!
//! ```text
//!   current     the input with the next message, as long as its sequence numbers are at most `until`
//!   heads       inputs with something to read, by the sequence number of their next message (a heap)
//!   idle        inputs that had nothing to read after the clock was read as `watermark`
//!   finished    inputs that are closed and consumed
//! ```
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

use super::input::MergeInput;
use crate::engine::board::Change;
use crate::engine::clock::Seq;
use crate::engine::driver::{Shard, WaitFor, WaitStep};
use crate::engine::lane::Notice;
use crate::engine::wait::Parker;
use crate::sync::Arc;

/// See the module's documentation.
pub(super) struct InputSet<M> {
    inputs: Vec<InputState<M>>,
    current: Option<usize>,
    until: u64,
    heads: BinaryHeap<Reverse<(u64, usize)>>,
    idle: Vec<usize>,
    watermark: u64,
}

struct InputState<M> {
    input: Box<dyn MergeInput<M>>,
    has_dependencies: bool,
    /// The dispatcher knows that this input's messages wake the merge.
    wakes_merge: bool,
    is_finished: bool,
}

/// The kind of event that comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextEvent {
    Message,
    Notice,
    Clock(Seq),
    Closed,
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
            inputs: Vec::new(),
            current: None,
            until: 0,
            heads: BinaryHeap::new(),
            idle: Vec::new(),
            watermark: 0,
        }
    }

    pub(super) fn add(&mut self, input: Box<dyn MergeInput<M>>) {
        let has_dependencies = input.has_dependencies();
        self.idle.push(self.inputs.len());
        self.inputs.push(InputState {
            input,
            has_dependencies,
            wakes_merge: false,
            is_finished: false,
        });
        self.heads.reserve(self.inputs.len());
    }

    /// Adds the inputs of another merge, which has parked elsewhere.
    pub(super) fn append(&mut self, other: Self) {
        self.inputs.extend(
            other.inputs.into_iter().map(|state| InputState { wakes_merge: false, ..state }),
        );
        self.current = None;
        // Capacity for all inputs, so that nothing is allocated later.
        self.heads.clear();
        self.heads.reserve(self.inputs.len());
        self.idle.clear();
        self.idle.reserve(self.inputs.len());
        self.idle.extend((0..self.inputs.len()).filter(|&index| !self.inputs[index].is_finished));
    }

    /// Whether no input has a source left.
    pub(super) fn is_closed(&self) -> bool {
        self.inputs.iter().all(|state| state.is_finished || state.input.is_closed())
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
                return if self.is_exhausted() { Selection::Closed } else { Selection::Empty };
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
        idle.retain(|&index| {
            let state = &mut inputs[index];
            // The `closed` flag, too, before the look: then the look finds everything that was sent.
            let closed = state.input.is_closed();
            if let Some(seq) = state.input.peek(now) {
                heads.push(Reverse((seq, index)));
                return false;
            }
            state.is_finished = closed;
            !closed
        });
        self.watermark = now;
    }

    /// Whether a pass can find something for one of the inputs, or moves the clock to the next message.
    pub(super) fn need_pass(&self) -> bool {
        let is_ahead = |Reverse((seq, _)): &Reverse<(u64, usize)>| *seq > self.watermark;
        self.heads.peek().is_some_and(is_ahead)
            || self.inputs.iter().any(|state| !state.is_finished && state.input.needs_pass())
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
        for state in
            self.inputs.iter_mut().filter(|state| state.has_dependencies && !state.is_finished)
        {
            clock = state.input.cap_clock(clock);
        }
        Seq::new(clock)
    }

    /// Whether a receiver of the merge is behind others.
    pub(super) fn is_behind(&self) -> bool {
        self.inputs.iter().any(|state| state.has_dependencies && state.input.is_behind())
    }

    /// How the merge has to wait for the next event.
    pub(super) fn kind_of_event_wait(&self) -> WaitFor {
        if self.is_behind() { WaitFor::DependentEvent } else { WaitFor::Event }
    }

    /// How many inputs there are, finished or not.
    pub(super) fn len(&self) -> usize {
        self.inputs.len()
    }

    /// Whether all inputs are finished, as of the last look.
    pub(super) fn is_exhausted(&self) -> bool {
        self.current.is_none() && self.heads.is_empty() && self.idle.is_empty()
    }

    /// Whether the engine had taken in all receivers before the clock reached `clock`.
    pub(super) fn has_joined_before(&self, clock: Seq) -> bool {
        let mut joined = self.inputs.iter().map(|state| state.input.inbox().joined_at());
        joined.all(|at| at.is_some_and(|at| at < clock.get()))
    }

    /// Up to where everything that was meant for one of the inputs was received. Does not count as asking for more.
    pub(super) fn received_up_to(&mut self, shard: &Shard) -> Seq {
        // The clock first: see the module's documentation.
        let clock = Seq::new(self.watermark.max(shard.handed_out()));
        let live = self.inputs.iter_mut().filter(|state| !state.is_finished);
        live.map(|state| state.input.received_up_to(clock)).min().unwrap_or(clock)
    }

    /// Does a step of a wait at `parker` for the inputs with dependencies.
    pub(super) fn handle_step(
        &mut self,
        step: WaitStep,
        found: bool,
        shard: &Shard,
        parker: &Arc<Parker>,
    ) {
        for state in self.inputs.iter_mut().filter(|state| state.has_dependencies) {
            state.input.handle_step(step, found, shard, parker);
        }
    }

    /// Makes sure that every input wakes `parker`, before the merge parks there.
    pub(super) fn request_wakeups(&mut self, shard: &Shard, parker: &Arc<Parker>) {
        shard.notify_drain();
        for state in self.inputs.iter_mut().filter(|state| !state.is_finished) {
            state.input.request_wakeups();
            if !std::mem::replace(&mut state.wakes_merge, true) {
                let (inbox, parker) = (state.input.inbox().clone(), parker.clone());
                shard.submit_change(Change::SetParker { inbox, parker });
            }
        }
    }
}
