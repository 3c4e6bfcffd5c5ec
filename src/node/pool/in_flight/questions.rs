//! What the link of a worker asks: queries, and recalls. Its ticks also enforce the time limits.

use super::{Closing, InFlight, News};
use crate::node::link::record::Status;
use crate::node::loss::Undeliverable;
use crate::node::pool::schedule::{Recall, Wait};

/// What the link has to ask the worker's node. Each has the count of the jobs that the worker was given before.
#[derive(Clone, Copy)]
pub(crate) enum Question {
    Recall(u64),
    Query(u64),
}

impl InFlight {
    pub(super) fn needs_ticks(&self) -> bool {
        self.held.len() > 0
            || self.health.has_just_refused
            || self.may_hang()
            || self.health.is_paused && !self.watch.is_quiet()
            || self.watch.has_delayed_retry()
    }

    /// Whether only the answer to a new query lets the link go on.
    pub(super) fn needs_early_query(&self) -> bool {
        (self.health.is_full || self.closing == Closing::Asked) && self.watch.open_query().is_none()
    }

    /// Repeats the overdue jobs, and decides what the worker has to be asked. At a tick, `has_moved` says that the
    /// connection has delivered a part of a backlog.
    pub(crate) fn review(&mut self, news: News, has_moved: bool) -> Option<Question> {
        let (cause, wants_status) = match news {
            News::Jobs => return None,
            News::Change => (self.find_recall(None), self.worker.take_survey()),
            News::Query => (None, true),
            News::Tick => (
                self.tick(has_moved),
                self.held.has_unbegun() || self.may_hang() || self.needs_early_query(),
            ),
        };
        match cause.and_then(|cause| self.begin_recall(cause)) {
            Some(jobs) => Some(Question::Recall(jobs)),
            None if wants_status => self.watch.begin_query(self.held.given()).map(Question::Query),
            None => None,
        }
    }

    /// Returns the questions that a new stream has to repeat.
    pub(crate) fn open_questions(&self) -> impl Iterator<Item = Question> + use<> {
        let recall = self.recall.map(|(jobs, _)| Question::Recall(jobs));
        recall.into_iter().chain(self.watch.open_query().map(Question::Query))
    }

    pub(super) fn handle_status(&mut self, status: Status) {
        if self.watch.handle_status(status) {
            self.held.note_begun(status.begun_below, self.watch.now());
            self.held.note_waiting(status.query);
            if self.closing == Closing::Asked && status.is_idle && !self.held.has_unbegun() {
                self.closing = Closing::Idle;
            }
            self.survey_if_waiting();
        }
    }

    /// Whether the keys of a paused worker have to move if it stays away. It may hang in a job of another publisher.
    fn may_hang(&self) -> bool {
        self.health.is_paused && self.watch.has_limit()
    }

    /// Returns the cause of a recall, if one is due.
    fn tick(&mut self, has_moved: bool) -> Option<Recall> {
        let is_awaited = self.held.has_unbegun() || self.health.is_paused;
        self.watch.tick(is_awaited, self.held.len() > 0, has_moved);
        self.health.has_just_refused = false;
        while let Some((index, job)) = self.held.pop_if(|since| self.watch.is_overdue(since)) {
            self.overdue.push(index);
            self.repeat(index, job, &Undeliverable::TimedOut);
        }
        if self.watch.is_silent() {
            self.held.note_waiting(self.held.given());
            self.survey_if_waiting();
        }
        self.update();

        let given_at = self.held.first_unbegun_at();
        let wait = given_at.and_then(|given_at| self.watch.wait_since(given_at));
        self.worker.note_tick(wait.is_some());
        if self.has_overdue_unbegun() {
            return Some(Recall::Forced);
        }
        self.find_recall(wait.filter(|_| !self.watch.is_in_transit()))
    }

    fn find_recall(&self, wait: Option<Wait>) -> Option<Recall> {
        if self.health.is_paused {
            return None;
        }
        self.worker.find_recall(self.held.unbegun(), wait)
    }

    /// Whether a job was repeated that a silent worker may still begin.
    fn has_overdue_unbegun(&self) -> bool {
        self.overdue.iter().any(|index| !self.held.has_begun(*index))
    }

    /// Has the other workers asked what they do, if one of them could take a job of this one.
    fn survey_if_waiting(&self) {
        if self.held.unbegun().any(|job| job.tag.key.is_none()) {
            self.worker.survey();
        }
    }

    /// Returns the count of the recall, if the worker has to be asked for one.
    fn begin_recall(&mut self, cause: Recall) -> Option<u64> {
        if self.health.is_paused {
            return None;
        }
        let jobs = self.held.given();
        let has_unbegun = self.held.has_unbegun() || self.has_overdue_unbegun();

        // The pool takes back what it has assigned, and the link has not taken.
        self.health.is_paused = true;
        self.update();
        self.health.is_paused = has_unbegun;
        self.recall = has_unbegun.then_some((jobs, cause));
        has_unbegun.then_some(jobs)
    }
}
