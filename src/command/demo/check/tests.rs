//! What the check finds in a correct run, and in each way in which a run can be wrong.

use mainspring::Seq;

use super::{Check, GroupRole, Observation, Promise, ReceiverId, Verdict};
use crate::command::demo::message::{Header, SenderId};

/// A check with two senders and four receivers. Two of the receivers are members of a group.
struct Run {
    check: Check,
    desk: ReceiverId,
    feed: ReceiverId,
    reference: ReceiverId,
    guest: ReceiverId,
    ann: SenderId,
    bob: SenderId,
    sent: [u64; 2],
}

impl Run {
    fn new() -> Self {
        let mut check = Check::default();
        Self {
            desk: check.add_receiver("desk", GroupRole::None),
            feed: check.add_receiver("feed", GroupRole::None),
            reference: check.add_receiver("reference", GroupRole::Reference),
            guest: check.add_receiver("guest", GroupRole::Member),
            ann: check.add_sender("ann"),
            bob: check.add_sender("bob"),
            check,
            sent: [0; 2],
        }
    }

    /// A message that is sent and received now.
    fn message(&mut self, sender: SenderId, receiver: ReceiverId, seq: u64) {
        self.sent(sender);
        self.earlier_message(sender, self.sent[sender.0 as usize], receiver, seq, 0);
    }

    fn sent(&mut self, sender: SenderId) {
        self.sent[sender.0 as usize] += 1;
    }

    fn earlier_message(
        &mut self,
        sender: SenderId,
        nth: u64,
        receiver: ReceiverId,
        seq: u64,
        cause: u64,
    ) {
        let header = Header { sender, is_broadcast: false, nth, cause: Seq::new(cause) };
        self.check.observe(receiver, [Observation::Message(Seq::new(seq), header)]);
    }

    fn broadcast(&mut self, sender: SenderId, receivers: &[ReceiverId], seq: u64) {
        self.sent(sender);
        let nth = self.sent[sender.0 as usize];
        let header = Header { sender, is_broadcast: true, nth, cause: Seq::ZERO };
        for receiver in receivers {
            self.check.observe(*receiver, [Observation::Message(Seq::new(seq), header)]);
        }
    }

    fn clock(&mut self, receiver: ReceiverId, seq: u64) {
        self.check.observe(receiver, [Observation::Clock(Seq::new(seq))]);
    }

    fn was_member(&mut self, joined: u64, until: u64) {
        let (joined, until) = (Some(Seq::new(joined)), Seq::new(until));
        self.check.observe(self.guest, [Observation::Membership { joined, until }]);
    }

    fn finish(mut self, clock: u64) -> Verdict {
        self.check.sender_ended(self.ann, self.sent[0]);
        self.check.sender_ended(self.bob, self.sent[1]);
        self.check.finish(Seq::new(clock))
    }
}

/// The broken promises, with the first violation of each.
fn broken(verdict: &Verdict) -> Vec<(Promise, &str)> {
    verdict.violations().map(|(promise, violation)| (promise, &*violation.first)).collect()
}

#[test]
fn a_correct_run_breaks_no_promise() {
    let mut run = Run::new();
    let Run { desk, feed, reference, guest, ann, bob, .. } = run;
    run.message(ann, desk, 1);
    run.message(ann, feed, 2);
    run.clock(desk, 2);
    run.broadcast(bob, &[reference], 3);
    run.broadcast(bob, &[reference, guest], 4);
    run.sent(ann); // received below, because the desk is slow
    run.message(ann, feed, 6);
    run.broadcast(bob, &[reference, guest], 7);
    run.clock(guest, 8);
    run.earlier_message(ann, 3, desk, 5, 2);
    run.sent(bob);
    run.earlier_message(bob, 4, desk, 8, 7);
    run.broadcast(bob, &[reference], 9);
    run.was_member(3, 8);
    let verdict = run.finish(9);
    assert_eq!(broken(&verdict), []);
    assert!(verdict.first_violation().is_none());
    assert_eq!((verdict.messages, verdict.senders, verdict.receivers), (9, 2, 4));
    let checked = verdict.promises.map(|result| result.checked);
    assert_eq!(
        checked,
        [
            "9 numbers, each once",
            "9 messages, over all targets of a handle",
            "2 messages after what caused them",
            "13 messages and clocks",
            "2 clocks, 1 memberships",
        ]
    );
}

#[test]
fn a_gap_breaks_o1() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.message(run.ann, run.desk, 3);
    let verdict = run.finish(3);
    assert_eq!(
        broken(&verdict),
        [(Promise::Dense, "number 2: received by nobody, and the clock is at 3")]
    );
    assert_eq!(verdict.first_violation().unwrap().1.times, 2, "fewer were sent, too");
}

#[test]
fn a_message_that_was_not_received_breaks_o1() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.sent(run.ann);
    let verdict = run.finish(2);
    let (promise, violation) = verdict.first_violation().unwrap();
    assert_eq!((promise, violation.times), (Promise::Dense, 2));
    assert_eq!(violation.first, "number 2: received by nobody, and the clock is at 2");
}

#[test]
fn a_message_without_a_number_breaks_o1() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.sent(run.ann);
    let verdict = run.finish(1);
    assert_eq!(broken(&verdict), [(Promise::Dense, "2 messages were sent, and the clock is at 1")]);
}

#[test]
fn a_duplicate_number_breaks_o1() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.message(run.bob, run.feed, 1);
    let verdict = run.finish(2);
    let first = "number 1: received twice, the second time by feed";
    assert_eq!(broken(&verdict), [(Promise::Dense, first)]);
}

#[test]
fn a_number_beyond_the_clock_breaks_o1() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.message(run.ann, run.desk, 2);
    let verdict = run.finish(1);
    let first = "2 numbers were received, and the clock is at 1";
    assert_eq!(broken(&verdict), [(Promise::Dense, first)]);
}

#[test]
fn a_number_out_of_range_breaks_o1() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, u64::MAX);
    let verdict = run.finish(1);
    let first = format!("desk: {} is no number of this run", u64::MAX);
    assert_eq!(broken(&verdict), [(Promise::Dense, &*first)]);
}

#[test]
fn numbers_that_decrease_over_two_targets_break_o2() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 2);
    run.message(run.ann, run.feed, 1);
    let verdict = run.finish(2);
    let first = "ann: message 2 is 1, the one before it 2";
    assert_eq!(broken(&verdict), [(Promise::PerHandle, first)]);
}

#[test]
fn messages_that_reach_one_receiver_out_of_order_break_o2() {
    let mut run = Run::new();
    run.sent(run.ann);
    run.sent(run.ann);
    run.earlier_message(run.ann, 2, run.desk, 1, 0);
    run.earlier_message(run.ann, 1, run.desk, 2, 0);
    let verdict = run.finish(2);
    let first = "desk: message 1 of ann after 2";
    assert_eq!(broken(&verdict), [(Promise::PerHandle, first)]);
    assert_eq!(verdict.first_violation().unwrap().1.times, 2, "its sequence numbers decrease, too");
}

#[test]
fn a_duplicate_message_breaks_o2() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.earlier_message(run.ann, 1, run.feed, 2, 0);
    let verdict = run.finish(2);
    assert_eq!(broken(&verdict)[1], (Promise::PerHandle, "ann: message 1 came twice"));
}

#[test]
fn a_number_below_its_cause_breaks_o3() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.message(run.ann, run.desk, 3);
    run.sent(run.bob);
    run.earlier_message(run.bob, 1, run.feed, 2, 3);
    let verdict = run.finish(3);
    let first = "feed: 2 was sent after 3 had been seen";
    assert_eq!(broken(&verdict), [(Promise::Causal, first)]);
}

#[test]
fn a_decreasing_number_breaks_o4() {
    let mut run = Run::new();
    run.message(run.ann, run.desk, 2);
    run.message(run.bob, run.desk, 1);
    let verdict = run.finish(2);
    assert_eq!(broken(&verdict), [(Promise::Increasing, "desk: 1 after 2")]);
}

#[test]
fn a_clock_that_is_not_above_earlier_observations_breaks_o4() {
    for (received, clock) in [([1, 2], 2), ([1, 2], 1)] {
        let mut run = Run::new();
        received.into_iter().for_each(|seq| run.message(run.ann, run.desk, seq));
        run.clock(run.desk, clock);
        let verdict = run.finish(2);
        let first = format!("desk: got the clock {clock} after 2");
        assert_eq!(broken(&verdict), [(Promise::Increasing, &*first)]);
    }
    let mut run = Run::new();
    run.message(run.ann, run.desk, 1);
    run.clock(run.feed, 3);
    run.clock(run.feed, 3);
    let verdict = run.finish(1);
    assert_eq!(broken(&verdict), [(Promise::Increasing, "feed: got the clock 3 after 3")]);
}

#[test]
fn a_decreasing_caught_up_to_breaks_o4() {
    let mut run = Run::new();
    let caught_up = [4, 4, 3].map(|seq| Observation::CaughtUp(Seq::new(seq)));
    run.check.observe(run.desk, caught_up);
    let verdict = run.finish(0);
    assert_eq!(broken(&verdict), [(Promise::Increasing, "desk: was at 4, then at 3")]);
}

#[test]
fn a_message_that_a_clock_has_covered_breaks_o5() {
    let covering = [Observation::Clock(Seq::new(2)), Observation::CaughtUp(Seq::new(2))];
    for observation in covering {
        let mut run = Run::new();
        run.message(run.ann, run.feed, 1);
        run.check.observe(run.desk, [observation]);
        run.message(run.bob, run.desk, 2);
        let verdict = run.finish(2);
        let first = "desk: 2 after the clock 2";
        assert_eq!(broken(&verdict), [(Promise::ClockSafety, first)]);
    }
}

/// A run with the broadcasts 1 to 5. The guest was a member after 1 and up to 4 at least, and got `received`.
fn guest_received(received: &[u64]) -> Verdict {
    let mut run = Run::new();
    let Run { reference, guest, ann, .. } = run;
    for seq in 1..=5 {
        let receivers =
            if received.contains(&seq) { &[reference, guest][..] } else { &[reference] };
        run.broadcast(ann, receivers, seq);
    }
    run.was_member(1, 4);
    run.finish(5)
}

#[test]
fn a_member_may_leave_after_any_broadcast_beyond_the_clock() {
    for received in [&[2, 3, 4][..], &[2, 3, 4, 5]] {
        assert_eq!(broken(&guest_received(received)), []);
    }
}

#[test]
fn a_broadcast_that_a_member_did_not_get_breaks_o5() {
    let text = |at, expected: &str, actual: &str| {
        format!(
            "guest: a member from 1 on, its broadcast {at} should be {expected} and is {actual}"
        )
    };
    for (received, at, expected, actual) in [
        (&[][..], 1, "2", "none"),
        (&[3, 4], 1, "2", "3"),
        (&[2, 4], 2, "3", "4"),
        (&[2, 3], 3, "4", "none"),
        (&[2, 4, 5], 2, "3", "4"),
        (&[1, 2, 3, 4], 1, "2", "1"),
    ] {
        let verdict = guest_received(received);
        assert_eq!(broken(&verdict), [(Promise::ClockSafety, &*text(at, expected, actual))]);
    }
}

#[test]
fn a_broadcast_that_only_a_guest_got_breaks_o1_and_o5() {
    let mut run = Run::new();
    let Run { reference, guest, ann, .. } = run;
    run.broadcast(ann, &[reference, guest], 1);
    run.broadcast(ann, &[guest], 2);
    run.was_member(0, 2);
    let verdict = run.finish(2);
    let promises: Vec<_> = broken(&verdict).into_iter().map(|(promise, _)| promise).collect();
    assert_eq!(promises, [Promise::Dense, Promise::ClockSafety]);
}

#[test]
fn a_receiver_that_never_joined_needs_no_broadcasts() {
    let mut run = Run::new();
    run.broadcast(run.ann, &[run.reference], 1);
    let none = Observation::Membership { joined: None, until: Seq::new(1) };
    run.check.observe(run.guest, [none]);
    assert_eq!(broken(&run.finish(1)), []);
}
