//! From the end of a supervisor's work to its report.
//!
//! After an orderly stop, no child is left. After a fault (a kill, a link, a panic, a dropped or stuck task), children
//! still run. They learn of the fault as if by a link, and the report waits for them. So the next life of the
//! supervisor cannot start a child beside its old life.
//!
//! The supervisor's task and its executor may be gone. So the wait runs on the threads on which the children end, and
//! on the timer thread. Its deadlines are in real time: they only concern threads, and tasks that are stuck in a poll.

use std::mem::take;
use std::time::Duration;

use super::context::{Context, News};
use super::shell::Shared;
use crate::supervise::device::{KILL_GRACE, Line, LinkMode, Subtree};
use crate::supervise::report::{ChildFailure, Reason, Report, Summary};
use crate::supervise::rules::Key;
use crate::supervise::wait::{Completion, run_in_place, until};
use crate::sync::Arc;
use crate::sync::Sleep;

impl Subtree for Shared {
    fn wind_down(self: Arc<Self>, reason: Reason) {
        self.machine.lock().close(|place| place.life.is_some());

        // An overdue supervisor has used up its own time already.
        let time_max = if reason == Reason::Overdue { KILL_GRACE } else { Duration::MAX };
        let mut lives = self.lives();
        lives.sort_by_key(|&(_, stop_within)| stop_within);
        let with_deadline =
            |(life, time): (_, Duration)| (life, Sleep::after(time.clamp(KILL_GRACE, time_max)));
        let lives: Vec<_> = lives.into_iter().map(with_deadline).collect();

        let fault = Line::reporting(Report {
            device: self.line.device_id(),
            summary: Some(Arc::new(self.summary(Vec::new()))),
            reason: reason.clone(),
            seq: None,
        });
        lives.iter().for_each(|(life, _)| life.link(&fault, LinkMode::Monitor));

        run_in_place(async move {
            for (life, deadline) in lives {
                let mut ended = self.end_of(life.0.key);
                if until(deadline, &mut ended).await.is_none() {
                    life.0.abandon();
                    ended.await;
                }
            }
            self.report(reason);
        });
    }

    fn abandon(&self) {
        self.lives().iter().for_each(|(life, _)| life.0.abandon());
    }
}

impl Shared {
    /// The lives that have not been seen to end, each with its time to stop.
    fn lives(&self) -> Vec<(Context, Duration)> {
        let mut machine = self.machine.lock();
        machine
            .entries()
            .filter_map(|it| Some((it.child.life.clone()?, it.policy.stop_within)))
            .collect()
    }

    /// Takes the news of all children, until the life of this one has ended.
    fn end_of(self: &Arc<Self>, key: Key) -> Completion<()> {
        let shared = self.clone();
        self.line.wait_until(move |_| {
            shared.take_ends();
            shared.machine.lock().entry(key).child.life.is_none()
        })
    }

    /// Passes the ends of children to the closed machine, and its changes to the log.
    fn take_ends(&self) {
        let mut machine = self.machine.lock();
        for (key, news) in self.parent.news.lock().drain(..) {
            if let News::Ended = news
                && let Some(report) = machine.entry(key).child.count_end()
            {
                machine.handle_end_after_close(key, report);
            }
        }
        let mut changes = take(&mut machine.changes);
        drop(machine);
        self.parent.log.append(&self.parent.path, &mut changes);
    }

    fn report(&self, reason: Reason) {
        if self.is_root {
            self.parent.log.close();
        }
        let failures = take(&mut self.machine.lock().failures);
        self.line.end_supervisor(reason, self.summary(failures));
    }

    fn summary(&self, failures: Vec<ChildFailure>) -> Summary {
        Summary { name: self.name.clone(), failures }
    }
}
