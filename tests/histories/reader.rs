//! Subscribers in each style. Each logs a message as handled in the same poll in which it tells the receiver so.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use mainspring::node::{Gap, Received};
use mainspring::supervise::{Child, Context, Kept, LendError, Restart, Supervisor};
use mainspring::{Event, Receiver, RecvError, Seq};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::log::{self, Entry, Receipt};
use crate::message::{Carrier, Flaw, Job};
use crate::sender::AnyOutlet;
use crate::step::{Habits, Run, Style, Sub};

const WORKERS: usize = 3;
/// The most messages that a stage declares handled at once.
const BATCH_MAX: usize = 5;

/// What a subscription yields.
pub trait Item: Send + Sync + 'static {
    fn job(&self) -> Job;
    fn origin(&self) -> Option<(Run, Seq)>;
}

impl<M: Carrier> Item for M {
    fn job(&self) -> Job {
        self.unpack()
    }

    fn origin(&self) -> Option<(Run, Seq)> {
        None
    }
}

impl<M: Carrier> Item for Received<M> {
    fn job(&self) -> Job {
        self.message.unpack()
    }

    fn origin(&self) -> Option<(Run, Seq)> {
        Some((self.node.life(), self.seq))
    }
}

pub struct Reader {
    pub is_stalled: watch::Sender<bool>,
    sub: Sub,
    habits: Habits,
    answers: Option<AnyOutlet>,
    missed: AtomicU64,
}

impl Reader {
    pub fn new(sub: Sub, habits: Habits, answers: Option<AnyOutlet>) -> Self {
        Self {
            is_stalled: watch::Sender::new(false),
            sub,
            habits,
            answers,
            missed: AtomicU64::new(0),
        }
    }

    /// Reads until the receiver closes.
    pub async fn run(self: Arc<Self>, mut receiver: Receiver<impl Item>) {
        if matches!(self.habits.style, Style::Stage | Style::Pool { is_stage: true }) {
            receiver.stage();
        }
        match self.habits.style {
            Style::Plain => self.read_messages(receiver).await,
            Style::Events | Style::Stage => self.read_events(receiver).await,
            Style::Pool { .. } => self.clone().supervise(Kept::new(receiver)).await,
        }
        log::add(Entry::Closed { sub: self.sub });
    }

    async fn read_messages(&self, mut receiver: Receiver<impl Item>) {
        loop {
            let next = receiver.recv_async().await;
            self.note_missed(receiver.missed());
            let (seq, item) = match next {
                Ok(message) => message,
                Err(error) => return assert_eq!(error, RecvError::Closed),
            };
            self.note_received(seq, &item);
            self.work(&item.job()).await;
            log::add(Entry::Handled { sub: self.sub, job: item.job().id });
        }
    }

    async fn read_events(&self, mut receiver: Receiver<impl Item>) {
        let is_stage = self.habits.style == Style::Stage;
        let mut batch = Vec::new();
        loop {
            // A stage goes on with its batch for as long as it need not wait.
            let goes_on = is_stage && (1..BATCH_MAX).contains(&batch.len());
            let mut next = goes_on.then(|| receiver.try_recv_event().ok()).flatten();
            if next.is_none() {
                for (seq, job) in batch.drain(..) {
                    log::add(Entry::Handled { sub: self.sub, job });
                    if is_stage {
                        receiver.handled(seq);
                    }
                }
                next = receiver.recv_event_async().await.ok();
            }

            self.note_missed(receiver.missed());
            match next {
                Some(Event::Message(seq, item)) => {
                    self.note_received(seq, &item);
                    self.work(&item.job()).await;
                    batch.push((seq, item.job().id));
                }
                Some(Event::Notice(_, notice)) => {
                    let gap = notice.get::<Gap>().expect("each notice is a gap").clone();
                    log::add(Entry::Gap { sub: self.sub, gap });
                }
                Some(_) => {}
                None => return,
            }
        }
    }

    async fn supervise(self: Arc<Self>, kept: Kept<impl Item>) {
        let finished = watch::Sender::new(0);
        let mut count = finished.subscribe();
        let worker =
            Child::task("worker", move |cx| self.clone().serve(kept.clone(), cx, finished.clone()));
        let worker = worker.restart(Restart::Transient).stop_within(Duration::from_millis(10));
        let pool =
            Supervisor::pool("pool", WORKERS, worker).intensity(100_000, Duration::from_secs(1));
        let _pool = pool.start(&tokio::runtime::Handle::current()).await.unwrap();
        count.wait_for(|count| *count == WORKERS).await.unwrap();
    }

    /// One life of a worker. It counts itself as finished if the receiver closes.
    async fn serve(
        self: Arc<Self>,
        kept: Kept<impl Item>,
        cx: Context,
        finished: watch::Sender<usize>,
    ) -> Result<(), &'static str> {
        loop {
            let next = kept.lend_async(&cx).await;
            self.note_missed(kept.missed());
            let loan = match next {
                Ok(loan) => loan,
                Err(LendError::Stopping) => return Ok(()),
                Err(error) => {
                    assert_eq!(error, LendError::Closed);
                    finished.send_modify(|count| *count += 1);
                    return Ok(());
                }
            };
            if loan.repeats() == 0 {
                self.note_received(loan.seq(), &*loan);
            }

            self.work(&loan.job()).await;
            if let (Flaw::WorkerFailsAlways, _) | (Flaw::WorkerFailsOnce, 0) =
                (loan.job().flaw, loan.repeats())
            {
                return Err("a flaw");
            }
            log::add(Entry::Handled { sub: self.sub, job: loan.done().job().id });
        }
    }

    async fn work(&self, job: &Job) {
        if self.habits.work_ms > 0 {
            // Simulated time: this is the reader's work, not a wait for an event.
            sleep(Duration::from_millis(fastrand::u64(..=self.habits.work_ms))).await;
        }
        self.is_stalled.subscribe().wait_for(|is_stalled| !is_stalled).await.unwrap();
        if let (Some(answers), Some(route)) = (&self.answers, self.habits.answers) {
            answers.send_one(route, Some((self.sub, job.id))).await;
        }
    }

    fn note_received(&self, seq: Seq, item: &impl Item) {
        let receipt = Receipt { sub: self.sub, job: item.job(), seq, origin: item.origin() };
        log::add(Entry::Received(receipt));
    }

    fn note_missed(&self, total: u64) {
        if self.missed.swap(total, Relaxed) != total {
            log::add(Entry::Missed { sub: self.sub, total });
        }
    }
}
