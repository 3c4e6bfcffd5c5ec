//! The notes of a history, sorted by message and player, and the steps that can explain an outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use mainspring::Seq;
use mainspring::node::{Gap, Slow, Undeliverable};

use super::sends::{self, Stays};
use super::{Verdict, Violation};
use crate::check::facts::{Facts, NEVER};
use crate::log::{Entry, Line, Log};
use crate::message::{Job, JobId};
use crate::services::{
    Act, Fill, Key, Note, Outcome, Policy, Refusal, Role, Route, Style, Team, Ticket,
};
use crate::step::{Run, Step, Sub};
use crate::world::TICK_MS_MAX;

/// On a healthy network, a node learns within this time what another one has done, as the log measures it.
pub const DELAY_MS: u64 = 3 * TICK_MS_MAX;

/// A message at a player.
pub type Visit<'a> = (&'a Message<'a>, &'a Receipt<'a>);

pub struct Record<'a> {
    /// The lives of the nodes, the faults, and where the cluster has settled.
    pub facts: Facts<'a>,
    pub notes: &'a [(Line, Note)],
    pub policies: BTreeMap<Run, Policy>,
    pub players: BTreeMap<Sub, Player<'a>>,
    pub published: BTreeMap<JobId, Message<'a>>,
    pub asked: BTreeMap<JobId, Message<'a>>,
    pub stays: Stays,
    /// Where a node has forgotten a pool.
    pub forgotten: BTreeMap<(Run, Team), Vec<Line>>,
    /// For a worker and a node with a time limit: where the worker was busy for about that long, or longer.
    long_spans: BTreeMap<(Sub, Run), Vec<Range<Line>>>,
}

pub struct Player<'a> {
    pub sub: Sub,
    pub node: Run,
    pub role: Role,
    pub began: Line,
    pub drained: Line,
    pub dropped: Line,
    pub closed: Line,
    /// It has counted gaps, which its sights lack.
    pub has_missed: bool,
    /// Its messages and gaps, in their order.
    pub sights: Vec<Sight<'a>>,
}

#[derive(Clone, Copy)]
pub struct Sight<'a> {
    pub line: Line,
    /// The node of the publisher, or of the asker.
    pub from: Run,
    pub what: Seen<'a>,
}

#[derive(Clone, Copy)]
pub enum Seen<'a> {
    Job(JobId),
    Gap(&'a Gap),
}

/// A published message, or a request.
pub struct Message<'a> {
    pub line: Line,
    pub node: Run,
    pub job: &'a Job,
    pub key: Option<Key>,
    pub members: usize,
    pub seq: Option<Seq>,
    pub receipts: Vec<Receipt<'a>>,
    pub reports: Vec<Report<'a>>,
    pub ends: Vec<(Line, &'a Outcome)>,
}

pub struct Receipt<'a> {
    pub line: Line,
    pub sub: Sub,
    pub ticket: Ticket,
    /// The number on the player's node.
    pub seq: Seq,
    pub repeats: u32,
    /// Where the job was finished, or the reply was sent or dropped.
    pub finished: Line,
    pub refused: Option<(Line, Refusal)>,
    pub fill: Option<&'a Fill>,
    pub was_closed: bool,
}

#[derive(Debug)]
pub struct Report<'a> {
    pub line: Line,
    pub to: Run,
    pub reason: &'a Undeliverable,
}

impl Receipt<'_> {
    /// Where the player has finished or refused the message.
    pub fn ended(&self) -> Line {
        self.refused.map_or(self.finished, |(line, _)| line)
    }

    pub fn refusal(&self) -> Option<Refusal> {
        self.refused.map(|(_, refusal)| refusal)
    }
}

impl<'a> Message<'a> {
    fn new(line: Line, node: Run, job: &'a Job, key: Option<Key>) -> Self {
        Self {
            line,
            node,
            job,
            key,
            members: 0,
            seq: None,
            receipts: Vec::new(),
            reports: Vec::new(),
            ends: Vec::new(),
        }
    }

    /// Where a player has ceased to hold the message. A server holds a request no longer than its ask waits.
    pub fn released(&self, receipt: &Receipt<'_>) -> Line {
        let mut ends = self.ends.iter().filter(|(_, it)| !matches!(it, Outcome::Answered(_)));
        ends.next().map_or(NEVER, |(line, _)| *line).min(receipt.ended())
    }

    fn number(&mut self, line: Line, node: Run, seq: Seq) -> Verdict {
        let is_same = node == self.node && *self.seq.get_or_insert(seq) == seq;
        demand!(is_same, "origin", "line {line}: job {:?} has another origin", self.job);
        Ok(())
    }
}

impl<'a> Record<'a> {
    /// Fails if the history is not complete, or has messages that were never sent.
    pub fn gather(log: &'a Log, notes: &'a [(Line, Note)]) -> Result<Self, Violation> {
        let mut record = Self {
            facts: Facts::gather(log)?,
            notes,
            policies: BTreeMap::new(),
            players: BTreeMap::new(),
            published: BTreeMap::new(),
            asked: BTreeMap::new(),
            stays: Stays::new(),
            forgotten: BTreeMap::new(),
            long_spans: BTreeMap::new(),
        };
        for (line, entry) in log.entries() {
            if let Entry::Step(Step::Act { node, act }) = *entry {
                record.add_act(line, node, act);
            }
        }
        notes.iter().try_for_each(|(line, note)| record.add_note(*line, note))?;
        record.stays = sends::gather(&record);
        for worker in record.players.values() {
            for &node in record.policies.keys() {
                let Some(limit) = record.limit_at(worker, node) else { continue };
                let own = record.visits(worker).filter(|(it, _)| it.node == node);
                let running = own.map(|(_, it)| it.line..it.ended().min(record.gone(worker)));
                let mut spans: Vec<_> = running.chain(record.full_spans(worker)).collect();
                spans.sort_by_key(|it| (it.start, it.end));
                spans.dedup();
                spans.retain(|it| record.ms(it.start, it.end) + DELAY_MS >= limit);
                record.long_spans.insert((worker.sub, node), spans);
            }
        }
        Ok(record)
    }

    /// Returns where a worker has held so many jobs that it could not begin another one.
    pub fn full_spans(&self, worker: &Player<'_>) -> Vec<Range<Line>> {
        let mut spans = Vec::new();
        let mut ends = BTreeSet::new();
        for (_, receipt) in self.visits(worker) {
            ends.retain(|(end, _)| receipt.line < *end);
            ends.insert((receipt.ended().min(self.gone(worker)), receipt.line));
            let is_full = ends.len() >= worker.role.style.held_max();
            spans.extend(ends.first().filter(|_| is_full).map(|(freed, _)| receipt.line..*freed));
        }
        spans
    }

    fn add_act(&mut self, line: Line, node: Run, act: Act) {
        match act {
            Act::Open(policy) => _ = self.policies.insert(node, policy),
            Act::Join { sub, role } => {
                let player = Player {
                    sub,
                    node,
                    role,
                    began: line,
                    drained: NEVER,
                    dropped: NEVER,
                    closed: NEVER,
                    has_missed: false,
                    sights: Vec::new(),
                };
                self.players.insert(sub, player);
            }
            Act::Drop { sub } => self.player(sub).dropped = line.min(self.player(sub).dropped),
            Act::Drain { sub } => self.player(sub).drained = line.min(self.player(sub).drained),
            _ => {}
        }
    }

    fn add_note(&mut self, line: Line, note: &'a Note) -> Verdict {
        match *note {
            Note::Published { node, ref job, key, members } => {
                let message = Message { members, ..Message::new(line, node, job, key) };
                self.published.insert(job.id, message);
            }
            Note::Asked { node, ref job, key } => {
                self.asked.insert(job.id, Message::new(line, node, job, key));
            }
            Note::Numbered(it) => self.find(line, it.job)?.number(line, it.node, it.seq)?,
            Note::Received { sub, ref job, ticket, position, seq, repeats } => {
                let message = self.find(line, job.id)?;
                demand!(message.job == job, "equal values", "line {line}: job {job:?} differs");
                if let Some(it) = position {
                    message.number(line, it.node, it.seq)?;
                }
                let receipt = Receipt {
                    line,
                    sub,
                    ticket,
                    seq,
                    repeats,
                    finished: NEVER,
                    refused: None,
                    fill: None,
                    was_closed: false,
                };
                message.receipts.push(receipt);
                let sight = Sight { line, from: message.node, what: Seen::Job(job.id) };
                self.player(sub).sights.push(sight);
            }
            Note::Finished { sub, job, repeats } => {
                self.receipt(line, sub, job, repeats)?.finished = line;
            }
            Note::Refused { sub, job, repeats, refusal } => {
                self.receipt(line, sub, job, repeats)?.refused = Some((line, refusal));
            }
            Note::Replied { sub, job, ref fill, was_closed } => {
                let receipt = self.receipt(line, sub, job, 0)?;
                receipt.finished = line;
                receipt.fill = fill.as_ref();
                receipt.was_closed = was_closed;
            }
            Note::Undelivered { job, to, ref reason } => {
                self.find(line, job)?.reports.push(Report { line, to, reason });
            }
            Note::Ended { job, ref outcome } => self.find(line, job)?.ends.push((line, outcome)),
            Note::Gap { sub, ref gap } => {
                let sight = Sight { line, from: gap.node.life(), what: Seen::Gap(gap) };
                self.player(sub).sights.push(sight);
            }
            Note::Forgot { node, pool, is_forgotten: true } => {
                self.forgotten.entry((node, Team::Pool(pool))).or_default().push(line);
            }
            Note::Missed { sub } => self.player(sub).has_missed = true,
            Note::Closed { sub } => self.player(sub).closed = line,
            Note::Blocked { .. }
            | Note::Sent { .. }
            | Note::GiveBack { .. }
            | Note::HandleDied
            | Note::Flushed { .. }
            | Note::Forgot { .. }
            | Note::Drained { .. } => {}
        }
        Ok(())
    }

    fn player(&mut self, sub: Sub) -> &mut Player<'a> {
        self.players.get_mut(&sub).unwrap()
    }

    fn find(&mut self, line: Line, job: JobId) -> Result<&mut Message<'a>, Violation> {
        let message = self.published.get_mut(&job).or_else(|| self.asked.get_mut(&job));
        demand!(message.is_some(), "equal values", "line {line}: job {job} was not accepted");
        Ok(message.unwrap())
    }

    fn receipt(
        &mut self,
        line: Line,
        sub: Sub,
        job: JobId,
        repeats: u32,
    ) -> Result<&mut Receipt<'a>, Violation> {
        let mut receipts = self.find(line, job)?.receipts.iter_mut();
        let receipt =
            receipts.find(|it| it.sub == sub && it.repeats == repeats && it.ended() == NEVER);
        demand!(receipt.is_some(), "equal values", "line {line}: job {job} was not received");
        Ok(receipt.unwrap())
    }
}

impl<'a> Record<'a> {
    pub fn message(&self, job: JobId) -> &Message<'a> {
        self.published.get(&job).unwrap_or_else(|| &self.asked[&job])
    }

    /// Returns the workers of a pool, the servers, or without a team the plain subscribers.
    pub fn team(&self, team: Option<Team>) -> impl Iterator<Item = &Player<'a>> {
        self.players.values().filter(move |it| it.role.part.team() == team)
    }

    pub fn pools(&self) -> BTreeSet<Team> {
        let teams = self.players.values().filter_map(|it| it.role.part.team());
        teams.filter(|team| *team != Team::Servers).collect()
    }

    pub fn receipts<'m>(
        &'m self,
        message: &'m Message<'a>,
        team: Team,
    ) -> impl Iterator<Item = &'m Receipt<'a>> {
        let is_of_team = move |sub| self.players[&sub].role.part.team() == Some(team);
        message.receipts.iter().filter(move |it| is_of_team(it.sub))
    }

    /// Returns the requests for the servers, and the published messages for a pool.
    pub fn messages(&self, team: Team) -> impl Iterator<Item = &Message<'a>> {
        if team == Team::Servers { self.asked.values() } else { self.published.values() }
    }

    /// Returns what a player has received, in that order.
    pub fn visits<'m>(&'m self, player: &'m Player<'_>) -> impl Iterator<Item = Visit<'m>> {
        player.sights.iter().filter_map(|sight| {
            let Seen::Job(job) = sight.what else { return None };
            let message = self.message(job);
            Some((message, message.receipts.iter().find(|it| it.line == sight.line)?))
        })
    }

    /// Whether each message of a node goes to only one pool or plain subscriber.
    pub fn sends_to_one(&self, node: Run) -> bool {
        self.policies[&node].route == Route::OutboxToOne
    }

    /// The virtual time between two lines.
    pub fn ms(&self, from: Line, to: Line) -> u64 {
        self.facts.log.time_ms(to).saturating_sub(self.facts.log.time_ms(from))
    }

    /// Where a player has stopped reading.
    pub fn gone(&self, player: &Player<'_>) -> Line {
        player.closed.min(player.dropped).min(self.facts.nodes[&player.node].exited)
    }

    /// Whether a player may have been known to a node at some time between two lines.
    pub fn is_around(&self, player: &Player<'_>, from: Line, to: Line) -> bool {
        player.began < to && *self.facts.window(from, to).start() < self.gone(player)
    }

    /// Whether a pool may have got a message: it had a worker before the line `to`, or it lingered after one.
    pub fn may_have_got(&self, pool: Team, message: &Message<'_>, to: Line) -> bool {
        let linger_ms = self.policies[&message.node].linger_ms;
        let is_within = |line: &Line| linger_ms > 0 && self.ms(*line, message.line) <= linger_ms;
        let from =
            (0..=message.line).find(is_within).map_or(message.line, |it| it.saturating_sub(1));
        self.team(Some(pool)).any(|it| self.is_around(it, from, to))
    }

    /// Where a player may have begun an end that does not wait for its messages.
    pub fn aborted(&self, player: &Player<'_>) -> Line {
        player.dropped.min(self.facts.nodes[&player.node].aborted).min(self.removed(player))
    }

    /// Where a publisher may have removed a subscriber as slow. One that is open in a settled cluster was not removed.
    pub fn removed(&self, player: &Player<'_>) -> Line {
        let gone = self.gone(player);
        let since = player.began.max(*self.facts.window(gone, gone).start());
        let removes =
            |it: &Message<'_>| self.policies[&it.node].slow == Slow::Remove && it.line < gone;
        let may_be = player.role.part.team().is_none() && self.published.values().any(removes);
        if may_be { since } else { NEVER }
    }

    /// Where a player may have begun to end, in any way.
    pub fn ending(&self, player: &Player<'_>) -> Line {
        self.aborted(player).min(player.drained).min(self.facts.nodes[&player.node].ending)
    }

    /// Whether a node surely had a player all the time between two lines.
    pub fn is_steady(&self, player: &Player<'_>, at: Run, from: Line, to: Line) -> bool {
        if from < player.began || self.ending(player) <= to {
            return false;
        }
        if at == player.node {
            return true;
        }

        let settled = *self.facts.window(from, to).start();
        let is_known = player.began.max(self.facts.nodes[&at].started) < settled;
        let has_received =
            |it: &Sight<'_>| it.from == at && it.line < from && matches!(it.what, Seen::Job(_));
        (is_known || player.sights.iter().any(has_received)) && !self.facts.has_fault(from, to)
    }

    /// Whether the link between a node and a player may have ended with unfinished messages.
    pub fn may_lose(&self, player: &Player<'_>, at: Run, from: Line, to: Line) -> bool {
        self.is_around(player, from, to)
            && (self.aborted(player) <= to || self.facts.may_break([at, player.node], from, to))
    }

    /// Whether the link between a node and any player of a team may have broken.
    pub fn may_break(&self, team: Team, at: Run, from: Line, to: Line) -> bool {
        self.team(Some(team)).any(|it| self.facts.may_break([at, it.node], from, to))
    }

    /// Returns the time limit of a node for a team. Requests have none.
    pub fn job_timeout_ms(&self, team: Team, at: Run) -> Option<u64> {
        self.policies[&at].job_timeout_ms.filter(|_| team != Team::Servers)
    }

    fn limit_at(&self, player: &Player<'_>, at: Run) -> Option<u64> {
        self.job_timeout_ms(player.role.part.team()?, at)
    }

    /// Whether a worker may have exceeded the time limit of a job before a line.
    pub fn may_be_overdue(&self, (message, receipt): Visit<'_>, line: Line) -> bool {
        let player = &self.players[&receipt.sub];
        let limit = self.limit_at(player, message.node);
        // A loan of a `Kept` can outlast the step that drops its player.
        let end =
            line.min(if receipt.ended() == NEVER { self.gone(player) } else { receipt.ended() });
        limit.is_some_and(|limit| self.ms(receipt.line, end) + DELAY_MS >= limit)
    }

    /// Whether a node may have taken a worker for hung, at some time between two lines.
    pub fn may_hang(&self, player: &Player<'_>, at: Run, from: Line, to: Line) -> bool {
        self.limit_at(player, at).is_some() && self.facts.has_fault(from, to)
            || self.hangs(player, at, from, to) > 0
    }

    /// How often a node may have taken a worker for hung between two lines, on a healthy network.
    pub fn hangs(&self, player: &Player<'_>, at: Run, from: Line, to: Line) -> usize {
        let Some(limit) = self.limit_at(player, at) else { return 0 };
        let since = self.facts.log.before(from, DELAY_MS);
        let is_long =
            |it: &&Range<Line>| since < it.end && self.ms(it.start, to) + DELAY_MS >= limit;
        let poll_ms = player.role.style.poll_ms();
        let sleeps = if poll_ms + DELAY_MS >= limit { 1 + self.ms(from, to) / poll_ms } else { 0 };
        self.long_spans[&(player.sub, at)].iter().filter(is_long).count() + sleeps as usize
    }

    /// How often the workers of a pool may have failed at a job before a line, without being lost.
    pub fn failures(&self, pool: Team, message: &Message<'a>, line: Line) -> usize {
        // The job fails with its handle, and the worker is lost only with its last one.
        let has_lost_handle = |it: &Receipt<'_>| {
            let Player { role, dropped, .. } = &self.players[&it.sub];
            matches!(role.style, Style::Shared { handles: 2.. }) && *dropped < line.min(it.finished)
        };
        let has_failed = |it: &&Receipt<'_>| {
            it.refused.is_some_and(|(at, _)| at < line)
                || self.may_be_overdue((message, it), line)
                || has_lost_handle(it)
        };
        // At a worker that cannot be reached, the time limit counts for each job.
        let is_unreachable = |it: &&Player<'_>| {
            self.limit_at(it, message.node).is_some()
                && self.facts.may_break([message.node, it.node], message.line, line)
        };
        self.receipts(message, pool).filter(has_failed).count()
            + self.team(Some(pool)).filter(is_unreachable).count()
            + self.undecoded(pool, message)
    }

    /// How many workers of a pool may have failed to decode a job, so that it went on to another one.
    fn undecoded(&self, pool: Team, message: &Message<'_>) -> usize {
        let moves_on = message.key.is_none() && message.job.flaw.stops_decoding();
        self.team(Some(pool)).filter(|it| moves_on && it.node != message.node).count()
    }

    /// Whether a message itself gives this reason not to pass between two nodes.
    pub fn deserves(&self, job: &Job, nodes: [Run; 2], reason: &Undeliverable) -> bool {
        match reason {
            Undeliverable::TooLarge { .. } => {
                nodes.iter().any(|node| job.text.len() > self.facts.nodes[node].message_max)
            }
            Undeliverable::NotEncodable(_) => job.flaw.stops_encoding(),
            Undeliverable::NotDecodable(_) => job.flaw.stops_decoding(),
            _ => false,
        }
    }
}
