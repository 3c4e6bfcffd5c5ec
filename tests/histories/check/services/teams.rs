//! What workers and servers have in common: each holds at most its prefetch, and keys follow their ids.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{Message, Player, Receipt, Record, Seen};
use super::{Verdict, sends};
use crate::log::Line;
use crate::services::{Key, Outcome, Team};
use crate::step::{Run, Sub};

/// What keys know of a player: its id, or only the subscription if it has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    Id(char),
    Sub(Sub),
}

/// A key has gone to `winner`, although the sender also had `loser`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Choice {
    pub team: Team,
    pub key: Key,
    pub winner: Name,
    pub loser: Name,
}

/// Where a choice was made, and for which player.
pub type Choices = BTreeMap<Choice, BTreeSet<(Sub, Line)>>;

pub fn check(record: &Record<'_>) -> Vec<Verdict> {
    let members = record.players.values().filter(|it| it.role.part.team().is_some());
    let mut verdicts: Vec<_> = members.map(|player| prefetch(record, player)).collect();
    verdicts.push(stable_keys(record));
    verdicts
}

/// Returns the most messages of one node that a player has held at once, and where.
pub fn most_held(record: &Record<'_>, player: &Player<'_>) -> (usize, Line) {
    let mut held = BTreeMap::<Run, Vec<(&Message<'_>, &Receipt<'_>)>>::new();
    let mut most = (0, 0);
    for sight in &player.sights {
        let held = held.entry(sight.from).or_default();
        match sight.what {
            Seen::Job(job) => {
                let message = record.message(job);
                let receipts = message.receipts.iter().filter(|it| it.line == sight.line);
                held.extend(receipts.map(|receipt| (message, receipt)));
                held.retain(|(message, receipt)| {
                    // An abandoned request counts until its reply has gone, or its link has.
                    let is_abandoned = matches!(*message.ends, [(_, Outcome::Abandoned)]);
                    let may_break =
                        record.facts.may_break([sight.from, player.node], receipt.line, sight.line);
                    let released = if is_abandoned && !may_break {
                        receipt.finished
                    } else {
                        message.released(receipt)
                    };
                    released > sight.line
                });
                most = most.max((held.len(), sight.line));
            }
            // The link has ended, and a new one knows nothing of these messages.
            Seen::Gap(gap) if gap.count.is_none() => held.clear(),
            Seen::Gap(_) => {}
        }
    }
    most
}

/// Returns the most jobs that one link has sent to a worker before they began there, and where.
fn most_waiting(record: &Record<'_>, worker: &Player<'_>) -> (usize, Line) {
    let mut stays: Vec<_> =
        record.visits(worker).filter_map(|it| sends::stays(record, it).last()).collect();
    // The log has one send for a job that is repeated over the same link in the same instant.
    stays.sort_by_key(|it| it.lines.start);
    stays.dedup_by_key(|it| it.lines.start);
    let waiting = stays.iter().map(|stay| {
        let line = stay.lines.start;
        (stays.iter().filter(|it| it.link == stay.link && it.lines.contains(&line)).count(), line)
    });
    waiting.max().unwrap_or_default()
}

/// The jobs that a shared worker runs do not count.
fn prefetch(record: &Record<'_>, player: &Player<'_>) -> Verdict {
    let count = if player.role.is_shared_worker() { most_waiting } else { most_held };
    let (held, line) = count(record, player);
    demand!(
        held <= player.role.prefetch,
        "prefetch",
        "line {line}: sub {} holds {held} messages of one node",
        player.sub
    );
    Ok(())
}

pub fn name(player: &Player<'_>) -> Name {
    player.role.id.map_or(Name::Sub(player.sub), Name::Id)
}

pub fn choices(record: &Record<'_>) -> Choices {
    let mut choices = Choices::new();
    for message in record.published.values().chain(record.asked.values()) {
        let Some(key) = message.key else { continue };
        for receipt in &message.receipts {
            let player = &record.players[&receipt.sub];
            let Some(team) = player.role.part.team() else { continue };
            for rival in record.team(Some(team)).filter(|it| name(it) != name(player)) {
                if record.is_steady(rival, message.node, message.line, receipt.line)
                    && !record.may_hang(rival, message.node, message.line, receipt.line)
                {
                    let choice = Choice { team, key, winner: name(player), loser: name(rival) };
                    choices.entry(choice).or_default().insert((player.sub, receipt.line));
                }
            }
        }
    }
    choices
}

/// Of two ids, a key always prefers the same one: on each node, at each time, and beside any other ids.
///
/// So a player that returns gets its keys back, and no key moves between two players that stay, except at a time limit.
fn stable_keys(record: &Record<'_>) -> Verdict {
    let choices = choices(record);
    for (choice, places) in &choices {
        let opposite =
            choices.get(&Choice { winner: choice.loser, loser: choice.winner, ..*choice });
        demand!(
            opposite.is_none(),
            "stable keys",
            "{choice:?} at (sub, line) {:?}, and the opposite at {:?}",
            places.first(),
            opposite.and_then(BTreeSet::first)
        );
    }
    Ok(())
}
