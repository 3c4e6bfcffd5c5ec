//! Passes, and what must be true after them.

use std::collections::BTreeSet;

use mainspring::parts;

use super::world::World;

/// Which shards a step has to serve.
#[derive(Clone, Copy, PartialEq)]
enum Passed {
    /// Those that count a pass.
    SomeShards,
    AllShards,
}

impl World {
    pub(crate) fn pass(&mut self) {
        if let Some(engine) = &self.engine {
            let before = self.now();
            let did = engine.pass();
            assert!(did || self.now() == before, "a pass has numbered something and denies it");
            self.sync_after(Passed::AllShards);
        }
    }

    pub(crate) fn run_until_idle(&mut self) {
        if let Some(engine) = &self.engine {
            engine.run_until_idle();
            self.sync_after(Passed::AllShards);
            let before = self.now();
            assert!(!self.engine.as_ref().unwrap().pass(), "idle, and it is not");
            assert_eq!(self.now(), before);
            self.check_gates(true);
        }
    }

    /// Everything is received. Then nothing is left anywhere, and one order explains all numbers.
    pub(crate) fn settle(&mut self) {
        if self.engine.is_none() {
            return;
        }
        self.run_until_idle();
        for rx in 0..self.receivers.len() {
            while self.receivers[rx].end.is_some() && self.recv_one(rx) {}
        }
        for lane in &self.lanes {
            assert_eq!(lane.unread.len(), 0, "sent, and never received");
        }
        for out in self.outboxes.iter().filter_map(|out| out.end.as_ref()) {
            assert!(out.is_empty(), "{} messages of an outbox without a number", out.len());
        }
        self.history.explain(self.now());
    }

    /// Notes the passes since the last look.
    pub(crate) fn sync(&mut self) {
        self.sync_after(Passed::SomeShards);
    }

    fn sync_after(&mut self, passed: Passed) {
        let Some(engine) = &self.engine else { return };
        let passes = parts::passes(engine).expect("no other thread uses the engine");
        let short_ways = parts::short_ways(engine);
        let is_short = std::mem::replace(&mut self.short_ways, short_ways) < short_ways;
        let had_allotment =
            std::mem::replace(&mut self.has_allotment, parts::has_allotment(engine));
        let may_allot = std::mem::take(&mut self.may_allot) && !self.is_manual;
        if passes == self.passes {
            let claimed = if self.is_manual { 0 } else { self.marks_with_new_numbers() };
            self.seen += claimed;
            if is_short {
                assert!(self.now() > self.seen || had_allotment, "a step had nothing to do");
                self.seen = self.now();
            }
            if may_allot {
                self.seen = self.seen.max(self.now());
            }
            assert_eq!(
                self.now(),
                self.seen,
                "the clock moves in passes, in a step, for marks, and by allotments"
            );
            if claimed > 0 || is_short || may_allot {
                self.settle_marks();
                self.stamp_words();
                self.history.check_clock(self.seen);
            }
            self.expect_messages(passed);
            return;
        }
        let now = self.now();
        let before = std::mem::replace(&mut self.seen, now);
        assert!(self.seen >= before, "the clock went back");
        self.passes = passes;
        for receiver in self.receivers.iter_mut().filter(|it| it.joined_at.is_none()) {
            let joined_at = receiver.end.as_ref().and_then(|end| end.joined_at()).unwrap_or(before);
            assert_eq!(joined_at, before, "a receiver joins before the pass assigns numbers");
            receiver.joined_at = Some(joined_at);
        }
        self.settle_marks();
        self.expect_messages(passed);
        self.stamp_words();
        self.finish_lanes();
        self.history.check_clock(self.seen);
    }

    /// If one of a receiver's senders has a message, a pass of its shard hands it out.
    fn expect_messages(&mut self, passed: Passed) {
        for (rx, receiver) in self.receivers.iter_mut().enumerate() {
            let before = std::mem::replace(&mut receiver.passes, receiver.place.passes());
            if before == receiver.passes && passed == Passed::SomeShards {
                continue;
            }
            let mut lanes = self.lanes.iter().filter(|lane| lane.rx == rx);
            receiver.must |= lanes.any(|lane| !lane.of_outbox && !lane.unread.is_empty());
        }
    }

    /// The messages of an outbox get their numbers in order; all of them once it has ended.
    fn stamp_words(&mut self) {
        for (nth, out) in self.outboxes.iter_mut().enumerate() {
            let left = out.end.as_ref().map_or(0, |end| end.len() as u64);
            assert!(left <= out.words - out.stamped, "a word was stamped twice");
            out.stamped = out.words - left;
            while let Some(&(word, id)) = out.pending.front()
                && word < out.stamped
            {
                out.pending.pop_front();
                let to = self.targets.iter().filter(|aim| aim.out == nth).map(|aim| aim.lane);
                let unread = to.filter(|&lane| self.lanes[lane].unread.contains(&id)).count();
                // Otherwise its receiver has gone, perhaps before.
                if unread > 0 {
                    self.history.stamped(id);
                }
            }
        }
    }

    /// A receiver has closed when the dispatcher has released the last lane to it.
    fn finish_lanes(&mut self) {
        for (lane, out) in
            self.targets.iter().map(|aim| (aim.lane, (&self.outboxes[aim.out], aim.words_end)))
        {
            let (out, words_end) = out;
            let lane = &mut self.lanes[lane];
            lane.finished = lane.ended && (out.end.is_none() || out.stamped >= words_end);
        }
        let open: BTreeSet<usize> = self
            .lanes
            .iter_mut()
            .filter_map(|lane| {
                lane.finished |= lane.ended && !lane.of_outbox;
                (!lane.finished).then_some(lane.rx)
            })
            .collect();
        for (rx, receiver) in self.receivers.iter_mut().enumerate() {
            receiver.closed |= receiver.end.is_some() && receiver.had_source && !open.contains(&rx);
        }
    }

    /// Checks all that can be seen from outside at any time.
    pub(crate) fn check(&self) {
        self.check_gates(false);
        for (rx, receiver) in self.receivers.iter().enumerate() {
            let Some(end) = &receiver.end else { continue };
            let lanes = self.lanes.iter().filter(|lane| lane.rx == rx);
            assert_eq!(end.is_closed(), receiver.closed, "receiver {rx} is closed");
            assert_eq!(end.joined_at(), receiver.joined_at, "receiver {rx} joined");
            assert_eq!(end.len(), lanes.map(|lane| lane.unread.len()).sum::<usize>());
        }
        for sender in &self.senders {
            let Some(end) = &sender.end else { continue };
            let lane = &self.lanes[sender.lane];
            assert_eq!(end.len(), lane.unread.len());
            assert_eq!(end.capacity(), lane.capacity);
            assert_eq!(end.is_closed(), self.receivers[lane.rx].end.is_none());
        }
        for out in &self.outboxes {
            let Some(end) = &out.end else { continue };
            assert_eq!(end.len() as u64, out.words - out.stamped);
            assert_eq!(end.is_empty(), out.words == out.stamped);
        }
    }
}
