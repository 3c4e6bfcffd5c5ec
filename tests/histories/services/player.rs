//! A subscriber, a worker or a server. It notes a message as finished in the poll in which it tells the node so.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::future::join_all;
use mainspring::node::{Delivery, Gap};
use mainspring::supervise::{Child, Context, Kept, LendError, Loan, Supervisor};
use mainspring::{Event, Notice, Receiver, Reply, Seq, SharedReceiver, TryRecvError};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::parcel::Parcel;
use super::{Fill, Note, Part, Position, Refusal, Role, Style, note};
use crate::message::{Flaw, Job, JobId, LONG_TEXTS};
use crate::step::Sub;

pub struct Player {
    pub sub: Sub,
    pub role: Role,
    pub is_stalled: watch::Receiver<bool>,
    /// Calls `Topic::give_back` for the player's receiver.
    pub give_back: Box<dyn Fn(Seq) -> bool + Send + Sync>,
}

/// What a receiver yields.
pub trait Task: Send + Sync + 'static {
    /// Returns the job, and the count of its repeats.
    fn attempt(&self) -> (JobId, u32);
    fn receive(&self, sub: Sub, seq: Seq);
    fn finish(self, sub: Sub, role: Role);
}

impl Task for Delivery<Parcel> {
    fn attempt(&self) -> (JobId, u32) {
        (self.message.job.id, self.repeats)
    }

    fn receive(&self, sub: Sub, seq: Seq) {
        let (job, ticket) = (self.message.job.clone(), self.message.ticket);
        let position = Some(Position { node: self.node.life(), job: job.id, seq: self.seq });
        note(Note::Received { sub, job, ticket, position, seq, repeats: self.repeats });
    }

    fn finish(self, sub: Sub, _: Role) {
        note(Note::Finished { sub, job: self.message.job.id, repeats: self.repeats });
    }
}

impl Task for (Parcel, Reply<Fill>) {
    fn attempt(&self) -> (JobId, u32) {
        (self.0.job.id, 0)
    }

    fn receive(&self, sub: Sub, seq: Seq) {
        let (job, ticket) = (self.0.job.clone(), self.0.ticket);
        note(Note::Received { sub, job, ticket, position: None, seq, repeats: 0 });
    }

    fn finish(self, sub: Sub, role: Role) {
        let (Parcel { job: request, .. }, reply) = self;
        let is_careless = role.part == Part::Server { is_careless: true };
        let load = match fastrand::u8(..12) {
            0 if is_careless => None,
            1 if is_careless => Some(Job::new(0, Flaw::SerializeFails)),
            2 if is_careless => Some(Job::new(0, Flaw::DeserializeFails)),
            3 if is_careless => Some(Job::new(LONG_TEXTS[0], Flaw::None)),
            _ => Some(Job::new(fastrand::usize(..40), Flaw::None)),
        };
        let fill = load.map(|load| Fill { request: request.id, server: sub, load });

        let was_closed = reply.is_closed();
        note(Note::Replied { sub, job: request.id, fill: fill.clone(), was_closed });
        if let Some(fill) = fill {
            reply.send(fill).ok();
        }
    }
}

impl Player {
    /// Reads until the receiver closes, and finishes what it holds then.
    pub async fn run(self, receiver: Receiver<impl Task>) {
        let sub = self.sub;
        match self.role.style {
            Style::Plain | Style::Polling { .. } | Style::Greedy => self.read(receiver).await,
            Style::Kept { .. } => {
                let kept = Kept::new(receiver);
                self.supervise(kept.clone()).await;
                if kept.missed() > 0 {
                    note(Note::Missed { sub });
                }
            }
            Style::Batches { max } => self.collect(receiver, max).await,
            Style::Shared { handles } => {
                let shared = receiver.into_shared();
                join_all((0..handles).map(|nth| self.share(&shared, nth == 0))).await;
                if shared.missed() > 0 {
                    note(Note::Missed { sub });
                }
            }
        }
        note(Note::Closed { sub });
    }

    async fn collect(self, mut receiver: Receiver<impl Task>, max: usize) {
        let mut batch = Vec::new();
        while receiver.recv_batch_async(max, &mut batch).await.is_ok() {
            batch.iter().for_each(|(seq, task)| task.receive(self.sub, *seq));
            self.work_until(self.next_due(), true).await;

            let (last, attempt) = batch.last().map(|(seq, task)| (*seq, task.attempt())).unwrap();
            batch.drain(..).for_each(|(seq, task)| self.end(seq, task));
            if fastrand::bool() {
                receiver.handled(last);
                self.give_back_too_late(last, attempt);
            }
        }
        if receiver.missed() > 0 {
            note(Note::Missed { sub: self.sub });
        }
    }

    /// Works with one handle of a shared receiver, and with a new one after its drop.
    async fn share(&self, shared: &SharedReceiver<impl Task>, can_hang: bool) {
        let mut handle = shared.clone();
        while let Ok((seq, task)) = handle.recv_async().await {
            task.receive(self.sub, seq);
            self.work_until(self.next_due(), can_hang).await;

            let attempt = task.attempt();
            if self.refuses() && fastrand::bool() {
                self.note_refusal(attempt, Refusal::GivenBack);
                note(Note::HandleDied);
                handle = shared.clone();
                continue;
            }

            self.end(seq, task);
            if fastrand::bool() {
                handle.handled(seq);
                self.give_back_too_late(seq, attempt);
            }
        }
    }

    /// Gives a job back, or finishes it.
    fn end(&self, seq: Seq, task: impl Task) {
        let attempt = task.attempt();
        if self.refuses() && self.try_give_back(seq, attempt) {
            self.note_refusal(attempt, Refusal::GivenBack);
        } else {
            task.finish(self.sub, self.role);
        }
    }

    async fn read(self, mut receiver: Receiver<impl Task>) {
        let Self { sub, role, .. } = self;
        let is_server = matches!(role.part, Part::Server { .. });
        let is_stage = role.style == Style::Greedy && !is_server;
        if is_stage {
            receiver.stage();
        }

        let mut held = VecDeque::new();
        let mut due = self.next_due();
        let mut is_open = true;
        loop {
            let receives = is_open && held.len() < role.style.held_max();
            tokio::select! {
                biased;
                event = next_event(&mut receiver, role.style), if receives => match event {
                    Some(Event::Message(seq, task)) => {
                        task.receive(sub, seq);
                        if held.is_empty() {
                            due = self.next_due();
                        }
                        held.push_back((seq, task));
                    }
                    Some(Event::Notice(_, notice)) => self.note_gap(&notice),
                    Some(_) => {}
                    None => is_open = false,
                },
                () = self.work_until(due, true), if !held.is_empty() => {
                    // A server answers in any order.
                    let index = if is_server { fastrand::usize(..held.len()) } else { 0 };
                    let (seq, task) = held.remove(index).unwrap();
                    let attempt = task.attempt();
                    self.end(seq, task);
                    if is_stage {
                        receiver.handled(seq);
                        self.give_back_too_late(seq, attempt);
                    }
                    due = self.next_due();
                }
                else => break,
            }
        }
    }

    async fn supervise(self, kept: Kept<impl Task>) {
        let (running, ended) = oneshot::channel::<()>();
        let child = Child::task_once("player", |cx| async move {
            cx.until_stopping(self.borrow(&kept, &cx)).await;
            drop(running);
        });
        let supervisor = Supervisor::builder("program").child(child);
        let _supervisor = supervisor.start(&tokio::runtime::Handle::current()).await.unwrap();
        ended.await.ok();
    }

    async fn borrow(self, kept: &Kept<impl Task>, cx: &Context) {
        let mut held = Vec::new();
        let mut due = self.next_due();
        let mut is_open = true;
        loop {
            let receives = is_open && held.len() < self.role.style.held_max();
            tokio::select! {
                biased;
                lent = kept.lend_async(cx), if receives => match lent {
                    // The drop of its second loan sets a job aside.
                    Ok(loan) if loan.repeats() > 0 => self.note_refusal(loan.attempt(), Refusal::SetAside),
                    Ok(loan) => {
                        loan.receive(self.sub, loan.seq());
                        if held.is_empty() {
                            due = self.next_due();
                        }
                        held.push(loan);
                    }
                    Err(LendError::Notice(_, notice)) => self.note_gap(&notice),
                    Err(_) => is_open = false,
                },
                () = self.work_until(due, held.len() == 1), if !held.is_empty() => {
                    let hung = usize::from(*self.is_stalled.borrow());
                    self.end_loan(held.remove(fastrand::usize(hung..held.len())));
                    due = self.next_due();
                    // A dropped loan comes again, also from a closed receiver.
                    is_open = true;
                }
                else => break,
            }
        }
    }

    fn end_loan(&self, loan: Loan<'_, impl Task>) {
        let (seq, attempt) = (loan.seq(), loan.attempt());
        let refuses = self.refuses();
        if refuses && fastrand::bool() {
            drop(loan);
        } else if refuses && self.try_give_back(seq, attempt) {
            self.note_refusal(attempt, Refusal::GivenBack);
            loan.done();
        } else {
            loan.done().finish(self.sub, self.role);
            self.give_back_too_late(seq, attempt);
        }
    }

    fn refuses(&self) -> bool {
        fastrand::u8(..100) < self.role.refused_percent
    }

    fn try_give_back(&self, seq: Seq, (job, repeats): (JobId, u32)) -> bool {
        let is_accepted = (self.give_back)(seq);
        note(Note::GiveBack { sub: self.sub, job, repeats, is_accepted });
        is_accepted
    }

    /// Now and then calls `give_back` for a job that counts as finished. That must have no effect.
    fn give_back_too_late(&self, seq: Seq, attempt: (JobId, u32)) {
        if self.refuses() {
            self.try_give_back(seq, attempt);
        }
    }

    fn note_refusal(&self, (job, repeats): (JobId, u32), refusal: Refusal) {
        note(Note::Refused { sub: self.sub, job, repeats, refusal });
    }

    fn note_gap(&self, notice: &Notice) {
        let gap = notice.get::<Gap>().expect("each notice is a gap").clone();
        note(Note::Gap { sub: self.sub, gap });
    }

    fn next_due(&self) -> Instant {
        Instant::now() + Duration::from_millis(fastrand::u64(..=self.role.work_ms))
    }

    async fn work_until(&self, due: Instant, can_hang: bool) {
        if due > Instant::now() {
            // Simulated time: this is the player's work, not a wait for an event.
            sleep_until(due).await;
        }
        self.is_stalled.clone().wait_for(|is_stalled| !(can_hang && *is_stalled)).await.unwrap();
    }
}

/// Returns none if the receiver has closed.
async fn next_event<T: Task>(receiver: &mut Receiver<T>, style: Style) -> Option<Event<T>> {
    let Style::Polling { ms } = style else { return receiver.recv_event_async().await.ok() };
    loop {
        match receiver.try_recv_event() {
            // Simulated time: these are the player's other duties, not a wait for an event.
            Err(TryRecvError::Empty) => sleep(Duration::from_millis(ms)).await,
            result => return result.ok(),
        }
    }
}
