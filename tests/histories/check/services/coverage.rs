//! The situations that a long run has to show. A promise that never applies proves nothing.

use std::collections::{BTreeMap, BTreeSet};

use mainspring::node::{Slow, Undeliverable};

use super::record::{Message, Player, Record, Seen, Visit};
use super::requests::NOTICE_MS;
use super::{failures, notes, outboxes, pools, recalls, sends, teams};
use crate::check::facts::NEVER;
use crate::coverage::{cause, variant};
use crate::log::{Entry, Log};
use crate::services::{Note, Outcome, Part, Start, Style, Team};
use crate::step::Step;

/// Each subject with its kinds.
pub const REQUIRED: &[(&str, &str)] = &[
    ("step", "Start Noise DropNode Abort Kill Settle"),
    ("act", "Join Drop Drain Publish Ask Flush Forget"),
    ("fault", "Cut Move Pause Suspend Loss Stall"),
    ("answer", "local remote"),
    ("error", "NoServer Busy Left Undeliverable Lost Unanswered BadAnswer"),
    ("abandoned", "unread held-long"),
    ("Server", "at-prefetch preferred returned"),
    ("Worker", "local remote at-prefetch preferred returned gap"),
    ("job", "repeated repeated-twice finished-twice out-of-repeats in-two-pools beside-subscriber"),
    ("key", "handed-over awaited moved-at-limit"),
    ("Server", "Plain Polling Greedy Kept hung passed-hung-job"),
    ("Worker", "Plain Polling Greedy Kept hung passed-hung-job overdue throttled"),
    ("Server", "Batches Shared"),
    ("Worker", "Batches Shared beyond-prefetch"),
    ("dies", "Batches Shared handle"),
    ("forget_pool", "true false"),
    ("flush", "Ok Err"),
    ("Server recall", "busy draining key"),
    ("Worker recall", "busy draining key"),
    ("Server wait", "moved moved-twice behind-other-node for-poll"),
    ("Worker wait", "moved moved-twice behind-other-node for-poll with-time-limit"),
    ("job", "finished-in-pause"),
    ("GivenBack", "same-worker other-worker"),
    ("SetAside", "other-worker"),
    ("TimedOut", "same-worker other-worker"),
    ("give_back", "true false"),
    ("route", "Broadcaster Publisher OutboxToAll OutboxToOne"),
    ("outbox", "key-to-pool turn-to-pool to-subscriber past-lingering-pool"),
    ("undelivered", "GivenBack SetAside TimedOut NoWorker"),
    ("undelivered", "Skipped Dropped Left Down TooLarge NotEncodable NotDecodable"),
    ("local gap", "Skipped TooOld"),
    ("remote gap", "Skipped TooOld Removed Down"),
    ("local replay", "After Retained"),
    ("remote replay", "After Retained"),
    ("subscriber", "resumed removed"),
    ("waited", "Wait Skip Remove"),
    ("drained", "true false"),
];

#[derive(Default)]
struct Situations(BTreeSet<String>);

pub fn seen(log: &Log) -> BTreeSet<String> {
    let mut seen = Situations::default();
    for (_, entry) in log.entries() {
        match entry {
            Entry::Step(Step::Act { act, .. }) => seen.add("act", &variant(act)),
            Entry::Step(Step::Fault { fault, .. }) => seen.add("fault", &variant(fault)),
            Entry::Step(step) => seen.add("step", &variant(step)),
            Entry::Note(Note::Drained { is_whole, .. }) => seen.add("drained", &variant(is_whole)),
            Entry::Note(Note::HandleDied) => seen.add("dies", "handle"),
            Entry::Note(Note::Forgot { is_forgotten, .. }) => {
                seen.add("forget_pool", &variant(is_forgotten));
            }
            Entry::Note(Note::Flushed { undelivered: 0, .. }) => seen.add("flush", "Ok"),
            Entry::Note(Note::Flushed { .. }) => seen.add("flush", "Err"),
            Entry::Note(Note::GiveBack { is_accepted, .. }) => {
                seen.add("give_back", &variant(is_accepted));
            }
            _ => {}
        }
    }

    let notes = notes(log);
    if let Ok(record) = Record::gather(log, &notes) {
        record.asked.values().for_each(|request| seen.request(&record, request));
        record.published.values().for_each(|message| seen.message(&record, message));
        record.players.values().for_each(|player| seen.player(&record, player));
        seen.keys(&record);
        for (_, note) in &notes {
            if let Note::Blocked { node, .. } = note {
                seen.add("waited", &variant(&record.policies[node].slow));
            }
        }
    }
    seen.0
}

fn place(is_local: bool) -> &'static str {
    if is_local { "local" } else { "remote" }
}

impl Situations {
    fn add(&mut self, subject: &str, kind: &str) {
        self.0.insert(format!("{subject} {kind}"));
    }

    fn add_if(&mut self, holds: bool, subject: &str, kind: &str) {
        if holds {
            self.add(subject, kind);
        }
    }

    fn request(&mut self, record: &Record<'_>, request: &Message<'_>) {
        for &(line, outcome) in &request.ends {
            match outcome {
                Outcome::Answered(fill) => {
                    self.add("answer", place(record.players[&fill.server].node == request.node));
                }
                Outcome::Failed(error) => self.add("error", &variant(error)),
                Outcome::Abandoned => {
                    let mut replies = request.receipts.iter().map(|it| it.finished);
                    let is_long = replies.any(|it| it != NEVER && record.ms(line, it) >= NOTICE_MS);
                    self.add_if(is_long, "abandoned", "held-long");
                    self.add_if(request.receipts.is_empty(), "abandoned", "unread");
                }
            }
        }
    }

    fn message(&mut self, record: &Record<'_>, message: &Message<'_>) {
        for report in &message.reports {
            self.add("undelivered", &cause(report.reason));
        }

        self.add("route", &variant(&record.policies[&message.node].route));
        if record.sends_to_one(message.node) {
            self.outbox(record, message);
        }

        let redeliver = record.policies[&message.node].redeliver;
        let is_given_up =
            message.reports.iter().any(|it| matches!(it.reason, Undeliverable::Ended(_)));
        let has_subscriber =
            message.receipts.iter().any(|it| record.players[&it.sub].role.part.team().is_none());
        let mut pools = 0;
        for pool in record.pools() {
            let Some(repeats) = record.receipts(message, pool).map(|it| it.repeats).max() else {
                continue;
            };
            let finished = record.receipts(message, pool).filter(|it| it.finished != NEVER).count();
            self.repeats(record, pool, message);
            pools += 1;
            self.add_if(repeats >= 1, "job", "repeated");
            self.add_if(repeats >= 2, "job", "repeated-twice");
            self.add_if(finished >= 2, "job", "finished-twice");
            self.add_if(pools >= 2, "job", "in-two-pools");
            self.add_if(has_subscriber, "job", "beside-subscriber");
            let is_spent = repeats == redeliver && finished == 0;
            let has_worker = record.team(Some(pool)).any(|it| {
                message
                    .reports
                    .iter()
                    .any(|report| record.is_steady(it, message.node, message.line, report.line))
            });
            self.add_if(is_spent && is_given_up && has_worker, "job", "out-of-repeats");
        }
    }

    fn player(&mut self, record: &Record<'_>, player: &Player<'_>) {
        let Part::Subscriber(start) = player.role.part else {
            let part = variant(&player.role.part);
            self.hangs(record, player);
            self.recalls(record, player);
            self.waits(record, player);
            let (held, _) = teams::most_held(record, player);
            self.add_if(held == player.role.prefetch && held > 1, &part, "at-prefetch");
            self.add_if(held > player.role.prefetch, &part, "beyond-prefetch");
            let dies = record.visits(player).any(|(_, it)| player.dropped < it.ended());
            self.add_if(dies, "dies", &variant(&player.role.style));
            for sight in &player.sights {
                match sight.what {
                    Seen::Job(_) => self.add(&part, place(sight.from == player.node)),
                    Seen::Gap(_) => self.add(&part, "gap"),
                }
            }
            return;
        };

        let mut has_skipped = BTreeSet::new();
        for sight in &player.sights {
            let place = place(sight.from == player.node);
            match sight.what {
                Seen::Job(job) => {
                    let is_old = start != Start::Now && record.message(job).line < player.began;
                    self.add_if(is_old, &format!("{place} replay"), &variant(&start));
                    self.add_if(has_skipped.contains(&sight.from), "subscriber", "resumed");
                }
                Seen::Gap(gap) => {
                    self.add(&format!("{place} gap"), &cause(&gap.reason));
                    has_skipped
                        .extend((gap.reason == Undeliverable::Skipped).then_some(sight.from));
                }
            }
        }
        let ending = player.drained.min(record.facts.nodes[&player.node].ending);
        let removes = record.policies.values().any(|it| it.slow == Slow::Remove);
        self.add_if(removes && player.closed < ending, "subscriber", "removed");
    }

    fn outbox(&mut self, record: &Record<'_>, message: &Message<'_>) {
        let Some(receipt) = message.receipts.first() else { return };
        let kind = match (record.players[&receipt.sub].role.part.team(), message.key) {
            (Some(_), Some(_)) => "key-to-pool",
            (Some(_), None) => "turn-to-pool",
            (None, _) => "to-subscriber",
        };
        self.add("outbox", kind);

        let linger_ms = record.policies[&message.node].linger_ms;
        let is_recent = |it: &Player<'_>| {
            it.began < message.line && record.ms(record.gone(it), message.line) < linger_ms
        };
        for pool in record.pools().into_iter().filter(|it| record.team(Some(*it)).any(is_recent)) {
            self.add_if(
                outboxes::passes_over(record, pool, message),
                "outbox",
                "past-lingering-pool",
            );
        }
    }

    fn repeats(&mut self, record: &Record<'_>, pool: Team, message: &Message<'_>) {
        for (first, next) in
            record.receipts(message, pool).zip(record.receipts(message, pool).skip(1))
        {
            let has_moved = first.sub != next.sub;
            let kind = if has_moved { "other-worker" } else { "same-worker" };
            if failures::is_overdue(record, pool, (message, first)) {
                self.add("TimedOut", kind);
                self.add_if(has_moved && message.key.is_some(), "key", "moved-at-limit");
            } else if let Some(refusal) = first.refusal() {
                self.add(&variant(&refusal), kind);
            }
        }
    }

    fn hangs(&mut self, record: &Record<'_>, player: &Player<'_>) {
        let Some(team) = player.role.part.team() else { return };
        let part = variant(&player.role.part);
        self.add_if(record.visits(player).next().is_some(), &part, &variant(&player.role.style));
        for visit @ (_, receipt) in record.visits(player) {
            self.add_if(failures::is_overdue(record, team, visit), &part, "overdue");
            let end = receipt.ended().min(record.gone(player));
            // A greedy player also holds a job for long without hanging.
            if player.role.style != Style::Greedy && record.ms(receipt.line, end) >= NOTICE_MS {
                let passes = |(_, it): Visit<'_>| receipt.line < it.line && it.finished < end;
                self.add(&part, "hung");
                self.add_if(record.visits(player).any(passes), &part, "passed-hung-job");
            }
        }
        let mut series =
            record.policies.keys().flat_map(|it| failures::throttled(record, player, *it));
        self.add_if(series.any(|it| it.len() > player.role.prefetch + 1), &part, "throttled");
    }

    /// A worker gets new jobs in their order. One that comes after a later one was first meant for another worker.
    fn recalls(&mut self, record: &Record<'_>, player: &Player<'_>) {
        let subject = format!("{} recall", variant(&player.role.part));
        let rivals = || record.team(player.role.part.team()).filter(|it| it.sub != player.sub);
        let mut newest = BTreeMap::new();
        for (message, receipt) in record.visits(player).filter(|(_, it)| it.repeats == 0) {
            let Message { line, node, key, .. } = *message;
            let newest = newest.entry((node, key.is_some())).or_insert(line);
            *newest = line.max(*newest);
            if line == *newest || rivals().any(|it| record.may_lose(it, node, line, receipt.line)) {
                continue;
            }

            let drains = |it: &Player<'_>| {
                recalls::draining(record, it, node) < receipt.line && line < record.gone(it)
            };
            let kind = match key {
                Some(_) => "key",
                None if rivals().any(drains) => "draining",
                None => "busy",
            };
            self.add(&subject, kind);
        }
    }

    fn waits(&mut self, record: &Record<'_>, player: &Player<'_>) {
        let Some(team) = player.role.part.team() else { return };
        let subject = format!("{} wait", variant(&player.role.part));
        for visit @ (message, receipt) in record.visits(player) {
            let Some(stay) = sends::stays(record, visit).last() else { continue };
            let has_limit = record.job_timeout_ms(team, message.node).is_some();
            let ends_in_pause = has_limit
                && receipt.finished != NEVER
                && failures::ends_in_pause(record, visit, receipt.finished + 1);
            self.add_if(ends_in_pause, "job", "finished-in-pause");
            if record.may_break(team, message.node, message.line, receipt.line) {
                continue;
            }

            self.add_if(stay.recalls > 0, &subject, "moved");
            self.add_if(stay.recalls >= sends::MOVES_MAX, &subject, "moved-twice");
            // Only a job that waits so long can be moved.
            if record.ms(stay.lines.start, receipt.line) >= 200 {
                let ahead =
                    || record.visits(player).filter(|(_, it)| stay.lines.contains(&it.line));
                let is_behind = ahead().any(|(it, _)| it.node != message.node);
                let polls = player.role.style.poll_ms() > 0;
                self.add_if(is_behind, &subject, "behind-other-node");
                self.add_if(is_behind && has_limit, &subject, "with-time-limit");
                self.add_if(polls && ahead().next().is_none(), &subject, "for-poll");
            }
        }
    }

    fn keys(&mut self, record: &Record<'_>) {
        for (choice, places) in teams::choices(record) {
            let part = if choice.team == Team::Servers { "Server" } else { "Worker" };
            let winners: BTreeSet<_> = places.iter().map(|(sub, _)| sub).collect();
            self.add(part, "preferred");
            self.add_if(winners.len() > 1, part, "returned");
        }
        for pool in record.pools() {
            for [(_, before), (second, after)] in pools::successions(record, pool) {
                let has_moved = before.sub != after.sub;
                self.add_if(has_moved, "key", "handed-over");
                self.add_if(has_moved && second.line < before.finished, "key", "awaited");
            }
        }
    }
}
