//! Subscribers in each style. Each logs a message as handled in the same poll in which it tells the receiver so.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use mainspring::node::{Gap, Received};
use mainspring::supervise::{Child, Context, Kept, LendError, Restart, Supervisor};
use mainspring::{Event, Receiver, RecvError, Seq, SharedReceiver};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::log::{self, Entry, Line, Receipt};
use crate::message::{Carrier, Flaw, Job};
use crate::sender::AnyOutlet;
use crate::step::{Habits, Run, Style, Sub};

const WORKERS: usize = 3;
/// The most messages of a batch, and that a stage declares handled at once.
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
            Style::Batches => self.collect_batches(receiver).await,
            Style::Handler => self.handle_batches(receiver).await,
            Style::Shared { batch_max } => {
                let shared = receiver.into_shared();
                join_all((0..WORKERS).map(|_| self.share(&shared, batch_max))).await;
            }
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
            self.note_received(seq, &item, None);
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
                    self.note_received(seq, &item, None);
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

    async fn collect_batches(&self, mut receiver: Receiver<impl Item>) {
        loop {
            let (asked, mut batch) = (log::last_line(), Vec::new());
            let next = receiver.recv_batch_async(BATCH_MAX, &mut batch).await;
            self.note_missed(receiver.missed());
            if let Err(error) = next {
                return assert_eq!(error, RecvError::Closed);
            }

            self.work_on_batch(asked, &batch).await;
            self.note_handled(&batch);
            if fastrand::bool() {
                receiver.handled(batch.last().unwrap().0);
                self.pause().await;
            }
        }
    }

    async fn handle_batches(&self, mut receiver: Receiver<impl Item>) {
        loop {
            let (asked, mut batch) = (log::last_line(), Vec::new());
            let keep = |seq, item| batch.push((seq, item));
            let next = receiver.handle_batch_async(BATCH_MAX, keep).await;
            self.note_missed(receiver.missed());
            if let Err(error) = next {
                return assert_eq!(error, RecvError::Closed);
            }

            batch.iter().for_each(|(seq, item)| self.note_received(*seq, item, Some(asked)));
            self.note_handled(&batch);
            self.pause().await;
        }
    }

    /// One of the workers of a shared receiver. After a flawed job, it goes on with a new handle.
    async fn share(&self, shared: &SharedReceiver<impl Item>, batch_max: usize) {
        let mut handle = shared.clone();
        loop {
            let (asked, mut batch) = (log::last_line(), Vec::new());
            let next = match batch_max {
                1 => handle.recv_async().await.map(|message| batch.push(message)),
                _ => handle.recv_batch_async(batch_max, &mut batch).await.map(drop),
            };
            self.note_missed(handle.missed());
            if let Err(error) = next {
                return assert_eq!(error, RecvError::Closed);
            }

            self.work_on_batch(asked, &batch).await;
            let mut flaws = batch.iter().map(|(_, item)| item.job().flaw);
            if flaws.any(|it| matches!(it, Flaw::WorkerFailsOnce | Flaw::WorkerFailsAlways)) {
                for (_, item) in &batch {
                    log::add(Entry::Abandoned { sub: self.sub, job: item.job().id });
                }
                handle = shared.clone();
                continue;
            }

            self.note_handled(&batch);
            if fastrand::bool() {
                handle.handled(batch.last().unwrap().0);
                self.pause().await;
            }
        }
    }

    async fn work_on_batch(&self, asked: Line, batch: &[(Seq, impl Item)]) {
        batch.iter().for_each(|(seq, item)| self.note_received(*seq, item, Some(asked)));
        for (_, item) in batch {
            self.work(&item.job()).await;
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
                self.note_received(loan.seq(), &*loan, None);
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

    async fn pause(&self) {
        if self.habits.work_ms > 0 {
            // Simulated time: this is the reader's work, not a wait for an event.
            sleep(Duration::from_millis(fastrand::u64(..=self.habits.work_ms))).await;
        }
        self.is_stalled.subscribe().wait_for(|is_stalled| !is_stalled).await.unwrap();
    }

    async fn work(&self, job: &Job) {
        self.pause().await;
        if let (Some(answers), Some(route)) = (&self.answers, self.habits.answers) {
            answers.send_one(route, Some((self.sub, job.id))).await;
        }
    }

    fn note_received(&self, seq: Seq, item: &impl Item, asked: Option<Line>) {
        let receipt = Receipt { sub: self.sub, job: item.job(), seq, origin: item.origin(), asked };
        log::add(Entry::Received(receipt));
    }

    fn note_handled(&self, batch: &[(Seq, impl Item)]) {
        for (_, item) in batch {
            log::add(Entry::Handled { sub: self.sub, job: item.job().id });
        }
    }

    fn note_missed(&self, total: u64) {
        if self.missed.swap(total, Relaxed) != total {
            log::add(Entry::Missed { sub: self.sub, total });
        }
    }
}
