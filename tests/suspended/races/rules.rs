//! The promises, as rules for the history of a round. Of two calls that overlap, either may take effect first.

use mainspring::Closing;

use super::history::{Account, Attempt, History, READER, Span};
use super::plan::{Action, Age, Call, Close, Ending, Form, Handle, Passes, Plan, Tracking};

/// The error says which rule is broken.
type Verdict = Result<(), String>;

macro_rules! ensure {
    ($holds:expr, $($text:tt)*) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($text)*));
        }
    };
}

struct Rules<'a> {
    plan: &'a Plan,
    history: &'a History,
    reader: &'a Account,
    close: Span,
    report: &'a Closing,
}

pub(super) fn check(plan: &Plan, history: &History) -> Verdict {
    let (close, report) = history.close.as_ref().expect("each round closes its engine");
    let rules = Rules { plan, history, reader: &history.accounts[&READER], close: *close, report };
    for attempt in &history.attempts {
        rules.only_a_sent_message_arrives(attempt)?;
        rules.a_late_send_is_refused(attempt)?;
    }
    for (&receiver, account) in &history.accounts {
        rules.messages_are_in_order(receiver, account)?;
        rules.a_member_skips_only_if_it_must(account)?;
    }
    rules.each_loss_is_reported()?;
    rules.a_patient_close_is_clean()?;
    rules.a_wait_succeeds_for_finished_work()
}

impl Rules<'_> {
    fn only_a_sent_message_arrives(&self, attempt: &Attempt) -> Verdict {
        let id = attempt.id;
        let accounts = || self.history.accounts.values();
        let total: usize = accounts().map(|account| account.count(id)).sum();
        ensure!(attempt.is_sent || total == 0, "a refused message has arrived: {id:?}");
        if attempt.handle.broadcasts() {
            for account in accounts() {
                let allowed = usize::from(self.may_get(account, attempt));
                ensure!(
                    account.count(id) <= allowed,
                    "a broadcast has arrived twice, or at no member: {id:?}"
                );
            }
        } else {
            ensure!(total <= 1, "a message has arrived twice: {id:?}");
        }

        let mut seqs = accounts().filter_map(|account| Some(account.receipt(id)?.seq));
        let first = attempt.seq.or_else(|| seqs.next());
        ensure!(seqs.all(|seq| Some(seq) == first), "a message has two sequence numbers: {id:?}");
        Ok(())
    }

    fn a_late_send_is_refused(&self, attempt: &Attempt) -> Verdict {
        let is_late = self.close.is_before(attempt.span)
            || self.plan.calls[attempt.id.call] == Call::LateBroadcast
            || !attempt.handle.is_of_group() && self.has_ended(self.reader, attempt);
        ensure!(
            !(is_late && attempt.is_sent),
            "a send after a close has succeeded: {:?}",
            attempt.id
        );
        Ok(())
    }

    fn messages_are_in_order(&self, receiver: usize, account: &Account) -> Verdict {
        let mut receipts = Vec::from_iter(&account.receipts);
        if receiver == READER
            && matches!(self.plan.reader.form, Form::TwoWorkers | Form::FailingWorker)
        {
            receipts.sort_by_key(|receipt| receipt.seq);
        }
        ensure!(receipts.is_sorted_by(|a, b| a.seq < b.seq), "the sequence numbers do not rise");

        for (index, call) in self.plan.calls.iter().enumerate() {
            let has_two_lanes = matches!(call, Call::Use(.., Action::Clone));
            let places = receipts.iter().filter(|it| it.id.call == index).map(|it| it.id.nth);
            ensure!(
                has_two_lanes || places.is_sorted(),
                "a handle's messages are out of order: call {index}"
            );
        }
        Ok(())
    }

    fn a_member_skips_only_if_it_must(&self, account: &Account) -> Verdict {
        let Some(missed) = account.missed else { return Ok(()) };
        let received = self.broadcasts().filter(|it| account.count(it.id) > 0).count();
        let offered = self.broadcasts().filter(|it| self.may_get(account, it)).count();
        ensure!(received + missed <= offered, "a member has missed more than was sent");
        if missed == 0 || !account.removals.is_empty() {
            return Ok(());
        }
        ensure!(account.skips, "a member has skipped, although it is not a skipping one");
        if self.may_overflow_a_lane() || self.plan.close() == Some(Close::Abrupt) {
            return Ok(());
        }

        // Only the limit for lanes that have ended, or that it has left, can be the cause.
        let drops = |call: &Call| matches!(call, Call::Use(.., Action::Drop | Action::Clone));
        let ends_lanes = !self.plan.keeps(Handle::OutboxToAll) || self.plan.calls.iter().any(drops);
        ensure!(
            ends_lanes || !account.leaves.is_empty(),
            "a skipping member has lost messages by a close"
        );
        ensure!(
            received >= self.plan.capacity,
            "a skipping member has kept less than one capacity"
        );
        Ok(())
    }

    fn each_loss_is_reported(&self) -> Verdict {
        let accounts = || self.history.accounts.values();
        let direct =
            self.history.attempts.iter().filter(|it| it.is_sent && !it.handle.broadcasts());
        let mut lost =
            Vec::from_iter(direct.filter(|it| accounts().all(|account| account.count(it.id) == 0)));

        // The report counts neither what a removal takes nor what a member skips.
        for account in accounts().filter(|account| account.removals.is_empty()) {
            let skipped = if account.skips { account.missed.unwrap_or(usize::MAX) } else { 0 };
            let owed = self.broadcasts().filter(|it| self.must_get(account, it));
            lost.extend(owed.filter(|it| account.count(it.id) == 0).skip(skipped));
        }

        let lost = Vec::from_iter(lost.iter().map(|attempt| attempt.id));
        let left: u64 = self.report.left.iter().map(|left| left.unread + left.unnumbered).sum();
        let counted = left + self.report.discarded + self.report.discarded_before;
        ensure!(lost.len() as u64 <= counted, "the report lacks a lost message: {lost:?}");
        ensure!(
            lost.is_empty() || !self.is_orderly(),
            "a receiver has ended before a message: {lost:?}"
        );
        Ok(())
    }

    fn a_patient_close_is_clean(&self) -> Verdict {
        let reader = &self.plan.reader;
        if !self.is_orderly() || reader.form == Form::FailingWorker {
            return Ok(());
        }
        ensure!(self.report.is_clean(), "the report is not clean, although nothing is lost");
        let is_finished =
            self.reader.receipts.iter().all(|it| it.finished < Some(self.close.ended));
        ensure!(
            is_finished || reader.tracking == Tracking::None,
            "the close has not waited for a job"
        );
        Ok(())
    }

    fn a_wait_succeeds_for_finished_work(&self) -> Verdict {
        for wait in &self.history.waits {
            let attempt = self.history.attempts.iter().find(|it| it.id == wait.id).unwrap();
            let receipt = self.reader.receipt(wait.id);
            let finished = receipt.and_then(|receipt| receipt.finished);
            if wait.is_ok {
                // A skipped message counts as handled, and so does one that was not for this receiver.
                let is_due = receipt.is_some()
                    || !attempt.handle.broadcasts()
                    || !self.reader.skips && self.must_get(self.reader, attempt);
                let is_finished = finished.is_some_and(|time| time < wait.ended);
                ensure!(
                    is_finished || !is_due,
                    "wait_handled has succeeded for unfinished work: {:?}",
                    wait.id
                );
            } else {
                ensure!(
                    finished.is_none() || !self.is_orderly(),
                    "wait_handled has failed for finished work: {:?}",
                    wait.id
                );
            }
        }
        Ok(())
    }

    /// Whether each receiver reads to its end, and the engine waits for that.
    fn is_orderly(&self) -> bool {
        self.plan.reader.reads_all() && self.plan.close() != Some(Close::Abrupt)
    }

    fn broadcasts(&self) -> impl Iterator<Item = &Attempt> {
        self.history.attempts.iter().filter(|it| it.is_sent && it.handle.broadcasts())
    }

    fn may_overflow_a_lane(&self) -> bool {
        let lane = |it: &Attempt| (it.handle != Handle::SharedBroadcaster).then_some(it.id.call);
        let lanes = || self.history.attempts.iter().filter(|it| it.handle.broadcasts()).map(lane);
        lanes().any(|lane| lanes().filter(|&other| other == lane).count() > self.plan.capacity)
    }

    /// Whether the receiver had surely ended before the send. With manual passes, a close needs a pass for that.
    fn has_ended(&self, account: &Account, attempt: &Attempt) -> bool {
        // A thread that is handing out the messages of a shared receiver finishes its drop.
        let reader = &self.plan.reader;
        let may_linger = reader.form == Form::AbandonedStream && reader.ending == Ending::Drop;
        self.plan.passes != Passes::Manual
            && !may_linger
            && account.end.is_some_and(|end| end.is_before(attempt.span))
    }

    /// Whether the receiver was surely a member throughout the send.
    fn must_get(&self, account: &Account, attempt: &Attempt) -> bool {
        let send = attempt.span;
        // A new handle can come after the member has closed with its last source. Before its first broadcast, an outbox
        // is a source only of the members that it has found at `add_group`, and of no skipping one.
        let was_found =
            std::ptr::eq(account, self.reader) && self.plan.reader.is_member && !account.skips;
        let is_late = attempt.age == Age::New
            || attempt.handle == Handle::OutboxToAll && attempt.age == Age::Unused && !was_found;
        let has_source = !is_late || self.plan.keeps(Handle::SharedBroadcaster);
        let lasts = |join: Span| {
            let mut exits = account.leaves.iter().chain(&account.removals);
            exits.all(|&exit| exit.is_before(join) || send.is_before(exit))
        };
        has_source
            && account.end.is_none_or(|end| send.is_before(end))
            && account.joins.iter().any(|&join| join.is_before(send) && lasts(join))
    }

    /// Whether the receiver can have been a member at some time of the send.
    fn may_get(&self, account: &Account, attempt: &Attempt) -> bool {
        let send = attempt.span;
        let is_over = |join: Span| {
            let mut exits = account.leaves.iter().chain(&account.removals);
            exits.any(|&exit| join.is_before(exit) && exit.is_before(send))
        };
        !self.has_ended(account, attempt)
            && account.joins.iter().any(|&join| !send.is_before(join) && !is_over(join))
    }
}
