//! `Questions`: has the home answered the contracts that this exchange had at some moment?
//!
//! A question has a number. A member sends the highest one as a ping, behind the contracts that came before it. The
//! home sends the ping back behind its answers to these contracts. A home answers its own questions at once.

use std::collections::BTreeMap;
use std::task::{Poll, Waker};

use super::{Role, Table};

#[derive(Default)]
pub(super) struct Questions {
    asked: u64,
    /// In `0..=asked`.
    answered: u64,
    /// By question.
    wakers: BTreeMap<u64, Waker>,
}

impl Table {
    /// Returns the number of a new question.
    pub(in crate::object) fn ask(&mut self) -> u64 {
        self.questions.asked += 1;
        self.wake_uplink();
        self.answer_here();
        self.questions.asked
    }

    pub(in crate::object) fn last_question(&self) -> u64 {
        self.questions.asked
    }

    /// Answers all questions, if this table elects or no answer will ever come.
    pub(super) fn answer_here(&mut self) {
        match self.role {
            Role::Home(_) if self.has_quorum => self.note_answer(u64::MAX),
            Role::Leaving | Role::Closed => self.note_answer(u64::MAX),
            Role::Home(_) | Role::Gathering(_) | Role::Member => {}
        }
    }

    /// The questions up to this one are answered.
    pub(in crate::object) fn note_answer(&mut self, question: u64) {
        let Questions { asked, answered, wakers } = &mut self.questions;
        *answered = question.clamp(*answered, *asked);
        self.wake_ups.add(wakers.extract_if(..=*answered, |_, _| true).map(|(_, waker)| waker));
    }

    /// If the question is open, `waker` changes places with the one that its answer wakes.
    pub(in crate::object) fn poll_answer(
        &mut self,
        question: u64,
        waker: &mut Option<Waker>,
    ) -> Poll<()> {
        if question <= self.questions.answered {
            return Poll::Ready(());
        }
        *waker = match waker.take() {
            Some(new) => self.questions.wakers.insert(question, new),
            None => self.questions.wakers.remove(&question),
        };
        Poll::Pending
    }
}
