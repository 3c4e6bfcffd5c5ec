//! The publisher's account: each pool and each plain subscriber finishes a message, or the publisher gets a report.
//!
//! A report names neither a pool nor a subscription, so the account compares sums.

use mainspring::node::{Slow, Undeliverable};

use super::record::{Message, Player, Receipt, Record, Report, Seen};
use super::{Verdict, absences, failures, outboxes};
use crate::check::facts::NEVER;
use crate::check::start_up::{self, START_UP_MS};
use crate::log::{Answer, Entry, Line};
use crate::services::{Note, Part, Refusal, Route, Start, Style, Team};
use crate::step::{Call, Run};
use crate::world::TICK_MS_MAX;

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    for message in record.published.values() {
        verdicts.extend([rule(record, message), exactness(record, message)]);
        verdicts.extend(message.reports.iter().map(|report| reason(record, message, report)));
    }
    verdicts.extend(record.players.values().map(|player| end(record, player)));
    verdicts.extend(record.policies.keys().map(|node| flush_results(record, *node)));
    for (line, note) in record.notes {
        match *note {
            Note::Flushed { node, called, .. } => verdicts.push(flush(record, node, called, *line)),
            Note::Drained { sub, is_whole } => {
                verdicts.push(drain(record, &record.players[&sub], is_whole, *line));
            }
            _ => {}
        }
    }
    for (line, entry) in record.facts.log.entries() {
        if let Entry::Returned { node, call: Call::Leave { .. }, answer, .. } = entry {
            verdicts.push(leave(record, *node, *answer == Answer::Yes, line));
        }
    }
    verdicts
}

/// How many pools and subscribers lack an outcome of a message before a line, at least.
fn open_count(record: &Record<'_>, message: &Message<'_>, before: Line) -> usize {
    let Message { line, node, .. } = *message;
    // A task notes the reports, so they may come later in the same instant.
    let is_in_time = |it: &&Report<'_>| it.line < before || record.ms(before, it.line) == 0;
    let reported = message.reports.iter().filter(is_in_time).count();
    if record.sends_to_one(node) {
        let is_finished = message.receipts.iter().any(|it| it.finished < before);
        return usize::from(
            !is_finished && reported == 0 && !outboxes::may_be_local(record, message),
        );
    }

    // The publisher of a new node waits for the players that ran before it.
    let is_awaited = |player: &Player<'_>| {
        record.policies[&node].route == Route::Publisher
            && player.began < record.facts.nodes[&node].started
            && line < record.ending(player)
            && !record.facts.has_fault(line, line)
    };
    let is_reached = |it: &Player<'_>| is_awaited(it) || record.is_steady(it, node, line, line);
    let mut owed = 0_usize;
    let mut settled = 0;
    for pool in record.pools() {
        let is_due = record.receipts(message, pool).next().is_some()
            || record.team(Some(pool)).any(is_reached)
            || absences::is_known(record, pool, node, line);
        if record.receipts(message, pool).any(|it| it.finished < before) {
            settled += 1;
        } else if is_due {
            owed += 1;
        }
    }
    for player in record.team(None).filter(|it| record.is_around(it, line, line)) {
        let receipt = message.receipts.iter().find(|it| it.sub == player.sub);
        let is_live = player.role.part == Part::Subscriber(Start::Now) && receipt.is_some();
        // A subscriber of the publisher's own node has no account. The checks of the feeds cover it.
        if player.node == node || receipt.is_some_and(|it| it.finished < before) {
            settled += 1;
        } else if is_live || is_reached(player) {
            owed += 1;
        }
    }
    owed.max(message.members.saturating_sub(settled)).saturating_sub(reported)
}

fn rule(record: &Record<'_>, message: &Message<'_>) -> Verdict {
    let Message { line, job, .. } = *message;
    let open = open_count(record, message, record.facts.settled_after(line));
    demand!(
        open == 0,
        "finished or reported",
        "job {job:?} of line {line} is neither, for {open} pools or subscribers"
    );
    Ok(())
}

/// A finished message does not come back over a healthy link, and no other one comes back twice.
fn exactness(record: &Record<'_>, message: &Message<'_>) -> Verdict {
    let Message { line, node, job, .. } = *message;
    let Some(last) = message.reports.last() else { return Ok(()) };
    let is_in_time =
        |it: &Receipt<'_>| it.finished != NEVER && !record.may_be_overdue((message, it), last.line);
    let has_surely_finished = |player: &Player<'_>| {
        message.receipts.iter().any(|it| it.sub == player.sub && is_in_time(it))
            && !record.facts.may_break([node, player.node], line, last.line)
            && record.removed(player) > last.line
    };
    let is_around = |player: &Player<'_>| record.is_around(player, line, last.line);

    let subscribers = record.team(None).filter(|it| is_around(it) && !has_surely_finished(it));
    let pools = record.pools().into_iter().filter(|&pool| {
        record.may_have_got(pool, message, last.line)
            && message.reports.iter().all(|it| absences::missed_by(it) != Some(pool))
            && !record.team(Some(pool)).any(has_surely_finished)
    });
    // A late subscriber that was declared dead goes on after its last number, so it can get a retained message again.
    let replays = |player: &Player<'_>| {
        let window = record.facts.window(line, last.line);
        let faults = record.facts.faults.iter().filter(|it| window.contains(it));
        let is_late = player.role.part != Part::Subscriber(Start::Now);
        if is_late && record.policies[&node].retain > 0 { faults.count() } else { 0 }
    };
    let mut most = subscribers.map(|it| 1 + replays(it)).sum::<usize>() + pools.count();
    if record.sends_to_one(node) {
        most = most.min(usize::from(!record.players.values().any(has_surely_finished)));
    }
    // These reports name their pools, and `absences` counts them.
    most += message.reports.iter().filter_map(absences::missed_by).count();
    demand!(
        message.reports.len() <= most,
        "exact reports",
        "job {job:?} of line {line} has {} reports, and at most {most} have not finished it",
        message.reports.len()
    );
    Ok(())
}

/// A report has a cause. In particular, a pool that has a worker, or lingers, loses no job that has repeats left.
fn reason(record: &Record<'_>, message: &Message<'_>, report: &Report<'_>) -> Verdict {
    let Message { line, node, job, .. } = *message;
    let policy = record.policies[&node];
    let may_lose = |player: &Player<'_>| record.may_lose(player, node, line, report.line);
    let may_give_up = |pool: Team| {
        let workers = || record.team(Some(pool));
        // An entry has the time at which its tick has begun.
        let lingers_after = |it: &Player<'_>| {
            let ending = record.ending(it).min(report.line);
            record.is_steady(it, node, line, ending - 1)
                && !record.facts.has_fault(line, report.line)
                && absences::remembered_since(record, pool, node, report.line + 1) < line
                && record.ms(ending, report.line) + TICK_MS_MAX < policy.linger_ms
        };
        let lasts =
            workers().any(|it| record.is_steady(it, node, line, report.line) || lingers_after(it));
        let lost = workers().filter(|it| may_lose(it)).count()
            + record.failures(pool, message, report.line);
        record.may_have_got(pool, message, report.line)
            && (!lasts
                || lost > policy.redeliver as usize
                || record.facts.may_break([node, node], line, report.line))
    };
    let has_cause = match report.reason {
        Undeliverable::NoWorker { .. } => absences::missed_by(report)
            .is_some_and(|pool| absences::may_miss(record, pool, message, report.line)),
        Undeliverable::Skipped => policy.slow != Slow::Wait,
        Undeliverable::Ended(_) => {
            record.team(None).any(|it| it.node == report.to && may_lose(it))
                || record.pools().into_iter().any(may_give_up)
        }
        Undeliverable::GivenBack | Undeliverable::SetAside | Undeliverable::TimedOut => {
            record.pools().into_iter().any(|pool| failures::is_final(record, pool, message, report))
        }
        Undeliverable::NotDecodable(_) if record.team(None).all(|it| it.node != report.to) => {
            record.pools().into_iter().any(|pool| failures::is_final(record, pool, message, report))
        }
        reason => record.deserves(job, [node, report.to], reason),
    };
    demand!(has_cause, "no needless loss", "nothing explains {report:?} of job {job:?}");
    Ok(())
}

/// A receiver closes only for a cause. A worker or a server has a gap only if a link was cut short.
fn end(record: &Record<'_>, player: &Player<'_>) -> Verdict {
    let Player { sub, node, closed, drained, .. } = *player;
    demand!(
        closed == NEVER || record.ending(player) < closed,
        "stays open",
        "line {closed}: sub {sub} closes without a cause"
    );
    demand!(
        drained == NEVER || record.gone(player) < record.facts.settled_after(drained),
        "drain",
        "sub {sub} stays open after line {drained}"
    );

    for sight in &player.sights {
        if let Seen::Gap(gap) = sight.what
            && let Undeliverable::Ended(_) = gap.reason
        {
            let line = sight.line;
            // A starting number may be that of a node that has ended, or of one that has yet to dial this node.
            let life = &record.facts.nodes[&sight.from];
            let is_new = record.facts.window(line, line).contains(&life.started);
            let is_unknown = life.ending < line || is_new && node < sight.from;
            let is_start = matches!(player.role.part, Part::Subscriber(Start::After(it))
                if record.facts.nodes[&it.node].name == life.name);
            let has_sent =
                record.published.values().any(|it| it.node == sight.from && it.line < line);
            let is_first = player.sights.iter().all(|it| it.from != sight.from || it.line >= line);
            let is_older = start_up::is_older(&record.facts, node, player.began, sight.from);
            demand!(
                record.facts.may_break([sight.from, node], line, line)
                    || is_older && is_first && has_sent
                    || is_start && is_unknown
                    || record.removed(player) < line,
                "no false gap",
                "line {line}: nothing explains {gap:?}"
            );
        }
    }
    Ok(())
}

fn flush(record: &Record<'_>, node: Run, called: Line, returned: Line) -> Verdict {
    if record.facts.nodes[&node].ending < returned {
        return Ok(());
    }
    for message in record.published.values().filter(|it| it.node == node && it.line < called) {
        demand!(
            open_count(record, message, returned) == 0,
            "flush",
            "line {returned}: job {:?} has no outcome yet",
            message.job
        );
    }
    Ok(())
}

/// A flush counts the reports since the last flush that has returned before its call.
fn flush_results(record: &Record<'_>, node: Run) -> Verdict {
    let own = || record.published.values().filter(|it| it.node == node).flat_map(|it| &it.reports);
    // Where each flush has returned, and how many reports the topic had by then.
    let mut totals: Vec<(Line, u64)> = Vec::new();
    for &(line, ref note) in record.notes {
        let Note::Flushed { node: at, called, undelivered } = *note else { continue };
        if at != node {
            continue;
        }

        let before = totals.iter().rfind(|(it, _)| *it < called).map_or(0, |(_, total)| *total);
        // A task notes the reports, so they may come later in the same instant.
        let least = own().filter(|it| it.line < line).count() as u64;
        let most = own().filter(|it| record.ms(line, it.line) == 0).count() as u64;
        demand!(
            (least..=most).contains(&(before + undelivered)),
            "result of a flush",
            "line {line}: it counts {undelivered}, earlier ones {before}, and there are {least} reports"
        );
        totals.push((line, before + undelivered));
    }
    Ok(())
}

fn drain(record: &Record<'_>, player: &Player<'_>, is_whole: bool, line: Line) -> Verdict {
    let Player { sub, node, drained, .. } = *player;
    let messages = || record.published.values().chain(record.asked.values());
    let is_open = |message: &&Message<'_>| {
        // A request is also released when the link to its asker ends.
        let is_lost = record.asked.contains_key(&message.job.id)
            && record.facts.may_break([message.node, node], message.line, line);
        // The drop of a shared worker ends its runs. That fails a drain that has begun, unless a repeat has finished.
        let is_abandoned = matches!(player.role.style, Style::Shared { .. })
            && player.dropped < line
            && (player.dropped < drained || message.receipts.iter().any(|it| it.finished < line));
        let is_running = |it: &Receipt<'_>| it.sub == sub && message.released(it) > line;
        !is_lost && !is_abandoned && message.receipts.iter().any(is_running)
    };
    let open = messages().find(is_open).map(|it| it.job);
    let may_lose = record.facts.nodes.keys().any(|at| record.may_lose(player, *at, drained, line));
    demand!(
        !is_whole || open.is_none(),
        "drain",
        "line {line}: sub {sub} is drained, and has not finished {open:?}"
    );

    let is_late = record.facts.nodes[&node].ending < line || player.closed < line;
    let has_gap =
        player.has_missed || player.sights.iter().any(|it| matches!(it.what, Seen::Gap(_)));
    let has_report = messages().flat_map(|it| &it.reports).any(|it| it.to == node);
    demand!(
        is_whole
            || may_lose
            || is_late
            || has_gap
            || has_report
            || has_set_aside(record, player, drained),
        "drain",
        "line {line}: the drain of sub {sub} fails without a cause"
    );
    Ok(())
}

/// Whether a worker has set a job aside after a line. It has then not handled all that was sent to it.
fn has_set_aside(record: &Record<'_>, player: &Player<'_>, after: Line) -> bool {
    record
        .visits(player)
        .any(|(_, it)| it.refusal() == Some(Refusal::SetAside) && after < it.ended())
}

/// `leave` is false after an undelivered message. It is true if nothing went wrong, whatever has become of the asks.
fn leave(record: &Record<'_>, node: Run, is_whole: bool, line: Line) -> Verdict {
    let own = || record.published.values().filter(|it| it.node == node);
    let lost = own().find(|it| !it.reports.is_empty()).map(|it| it.job);
    demand!(
        !is_whole || lost.is_none(),
        "leave",
        "line {line}: node {node} leaves with true, and {lost:?} is undelivered"
    );

    let ending = record.facts.nodes[&node].ending;
    let is_unheard = own().any(|it| it.line > ending && it.members == 0);
    let has_failed = record.published.values().flat_map(|it| &it.reports).any(|it| it.to == node);
    let may_break = |other: &Run| record.facts.may_break([node, *other], ending, line);
    let may_lack = |player: &Player<'_>| {
        let mut sights = player.sights.iter().filter(|it| it.line > ending);
        record.may_lose(player, node, ending, line)
            || has_set_aside(record, player, ending.min(player.drained))
            || sights.any(|it| matches!(it.what, Seen::Gap(_)))
    };
    let started = record.facts.nodes[&node].started;
    let may_be_early = |it: &Message<'_>| {
        record.policies[&node].route == Route::Publisher
            && record.ms(started, it.line) + TICK_MS_MAX >= START_UP_MS
            && it.line < record.facts.settled_after(started)
            && start_up::is_disturbed(&record.facts, node, it.line)
    };
    let has_cause = lost.is_some()
        || own().any(may_be_early)
        || is_unheard
        || has_failed
        || record.facts.nodes.keys().any(may_break)
        || record.players.values().filter(|it| it.node == node).any(may_lack);
    demand!(is_whole || has_cause, "leave", "line {line}: node {node} leaves with false");
    Ok(())
}
