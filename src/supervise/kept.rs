//! Receivers that outlive their reader.
//!
//! ```text
//!   receiver ──▶ Loan ──done──▶ dropped
//!                ▲  │ dropped without `done`
//!                │  ▼
//!              returned ──too often──▶ dead letters
//! ```
//!
//! A loan owns its message, and the receiver is locked only for one poll. A loan is dropped with the work of its life,
//! which is before the supervisor gets the report. So the next life finds the returned message before any other.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::sync::Weak;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{self, Poll, Waker, ready};

use super::handler;
use super::panic::catch;
use super::rules::Change;
use super::tree::{Context, Mailbox, Messages};
use super::wait::{Signal, until};
use crate::engine::{Jobs, Outcome};
use crate::sync::{Arc, Mutex, block_on};
use crate::{Event, Notice, Receiver, RecvError, Sender, Seq};

/// A receiver that lends its messages to the lives of a child, one at a time. Clones share the receiver.
///
/// Move it into the child's factory: then it lasts as long as the child's place in the tree, and senders notice
/// nothing of a restart but backpressure. The children of a pool can share one; each message goes to one of them.
///
/// The receiver's [progress](Receiver::progress) passes a message when it is finished or set aside, also if the
/// receiver is a [stage](Receiver::stage). A wait for a message that was set aside fails, the receivers
/// [behind](Receiver::behind) skip it, and the publisher of a topic gets it back.
/// If a message that was set aside is a job of a topic's pool, the publisher may first repeat it at another worker.
///
/// One child gets its messages in order. An overdue life keeps its one message and gets no further one, and the next
/// life goes on without that message.
///
/// An [orderly stop](super::Supervisor::stop) of the supervisor waits for the messages, and reports the rest.
///
/// ```
/// use mainspring::supervise::{Child, Kept, Supervisor};
///
/// let engine = mainspring::Engine::new();
/// let ((mut jobs, inbox), (done, mut results)) = (engine.channel(), engine.channel());
/// let (inbox, done) = (Kept::new(inbox), done.into_shared());
/// let worker = Child::thread("worker", move |cx| {
///     inbox.serve(&cx, |_, &job| match cx.restarts() {
///         0 => Err("the first life fails"),
///         _ => done.send(job).map_err(|_| "no reader"),
///     })
/// });
/// let _app = Supervisor::builder("app").child(worker).start_blocking()?;
///
/// jobs.send("wash")?;
/// assert_eq!(results.recv()?.1, "wash"); // from the second life
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Kept<T: Send + 'static>(Arc<Lender<T>>);

/// A message that is being handled. It dereferences to the message.
///
/// A loan that is dropped without [`done`](Self::done) returns the message, which is lent again or set aside.
#[must_use = "call `done` when the message is handled"]
pub struct Loan<'a, T: Send + 'static> {
    lender: &'a Lender<T>,
    cx: &'a Context,
    seq: Seq,
    repeats: u32,
    /// None after `done`.
    message: Option<T>,
}

/// A message that no handler has finished.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter<T> {
    /// The sequence number with which the message was received.
    pub seq: Seq,
    /// The message.
    pub message: T,
}

/// What has become of the messages of a [`Kept`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct KeptStats {
    /// Messages that were handled to their end.
    pub handled: u64,
    /// Loans of a message that had been lent before.
    pub repeated: u64,
    /// Messages that are not lent again.
    pub set_aside: u64,
    /// Messages that were set aside and then dropped: the sender of dead letters was full, closed or not given.
    pub dropped: u64,
}

/// Why no message is lent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LendError {
    /// The child [should return](super::Line::is_stopping).
    Stopping,
    /// The receiver has closed, and is empty.
    Closed,
    /// This notice came next. It has been taken, and is not repeated.
    Notice(Seq, Notice),
}

struct Lender<T: Send + 'static> {
    queue: Mutex<Queue<T>>,
    dead_letters: Mutex<Option<Sender<DeadLetter<T>>>>,
    readers: Arc<Signal>,
    /// Wakes all `readers`: the receiver has a place for one waker only.
    waker: Waker,
    mailbox: Arc<Mailbox>,
}

struct Queue<T: Send + 'static> {
    receiver: Receiver<T>,
    /// Messages with their repeats. There are never more than there were loans at one time.
    returned: BTreeMap<Seq, (u32, T)>,
    repeats_max: u32,
    stats: KeptStats,
    /// How many messages are lent or returned.
    unfinished: usize,
    /// None if no other thread needs to know of these messages.
    jobs: Option<Arc<Jobs>>,
}

impl<T: Send + 'static> Queue<T> {
    /// The receiver has returned this message.
    fn begin(&mut self, seq: Seq) {
        self.unfinished += 1;
        self.receiver.set_lent(true);
        if let Some(jobs) = &self.jobs {
            self.receiver.open_job(jobs, seq);
        }
    }

    /// No child gets this message again.
    fn finish(&mut self, seq: Seq, outcome: Outcome) {
        match outcome {
            Outcome::Handled => self.stats.handled += 1,
            _ => self.stats.set_aside += 1,
        }
        self.unfinished -= 1;
        self.receiver.set_lent(self.unfinished > 0);
        if let Some(jobs) = &self.jobs {
            self.receiver.end_job(jobs, seq, outcome);
        }
    }
}

impl<T: Send + 'static> Kept<T> {
    /// Keeps a receiver.
    pub fn new(receiver: Receiver<T>) -> Self {
        let queue = Mutex::new(Queue {
            unfinished: 0,
            jobs: receiver.follow_jobs(),
            receiver,
            returned: BTreeMap::new(),
            repeats_max: 1,
            stats: KeptStats::default(),
        });
        let readers = Arc::<Signal>::default();
        let waker = readers.clone().into();
        Self(Arc::new_cyclic(|this: &Weak<Lender<T>>| {
            let mailbox = Arc::new(Mailbox { messages: this.clone(), dropped: 0.into() });
            Lender { queue, dead_letters: Mutex::new(None), readers, waker, mailbox }
        }))
    }

    /// Sets how often a message is lent again before it is set aside. The default is once.
    ///
    /// A message that always fails costs `times + 1` restarts of the [intensity](super::Builder::intensity).
    #[must_use]
    pub fn redeliver(self, times: u32) -> Self {
        self.0.queue.lock().repeats_max = times;
        self
    }

    /// Sends the messages that are set aside to `sender`. If it is full, they are [dropped](KeptStats::dropped).
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// let engine = Engine::new();
    /// let ((mut numbers, inbox), (set_aside, mut letters)) = (engine.channel::<&str>(), engine.channel());
    /// let inbox = Kept::new(inbox).redeliver(0).dead_letters(set_aside);
    /// let parser = Child::thread("parser", move |cx| inbox.serve(&cx, |_, text| text.parse::<u8>().map(drop)));
    /// let _app = Supervisor::builder("app").child(parser).start_blocking()?;
    ///
    /// numbers.send("7")?;
    /// numbers.send("seven")?;
    /// assert_eq!(letters.recv()?.1.message, "seven");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn dead_letters(self, sender: Sender<DeadLetter<T>>) -> Self {
        let _previous = self.0.dead_letters.lock().replace(sender);
        self
    }

    /// Returns what has become of the messages so far.
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// let (mut numbers, inbox) = Engine::new().channel();
    /// ["7", "seven", "8"].into_iter().try_for_each(|text| numbers.send(text))?;
    /// drop(numbers);
    ///
    /// let inbox = Kept::new(inbox);
    /// let lender = inbox.clone();
    /// let parser = Child::thread("parser", move |cx| lender.serve(&cx, |_, text| text.parse::<u8>().map(drop)));
    /// let app = Supervisor::builder("app").auto_shutdown(AutoShutdown::AnySignificant);
    /// let app = app.child(parser.restart(Restart::Transient).significant()).start_blocking()?;
    /// app.ended().wait();
    ///
    /// let stats = inbox.stats();
    /// assert_eq!((stats.handled, stats.repeated, stats.set_aside), (2, 1, 1));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn stats(&self) -> KeptStats {
        self.0.queue.lock().stats
    }

    /// Returns how many messages the receiver has [missed](Receiver::missed).
    pub fn missed(&self) -> u64 {
        self.0.queue.lock().receiver.missed()
    }

    /// Passes each message to `handler`, until the child should stop or the receiver closes. Skips notices.
    ///
    /// The handler takes two arguments: the sequence number, and a reference to the message. `Ok` counts as handled.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the child should stop, the receiver closes, or the handler fails.
    ///
    /// # Errors
    ///
    /// The first error of the handler. Its message counts as not handled, as after a panic.
    pub fn serve<E>(
        &self,
        cx: &Context,
        mut handler: impl FnMut(Seq, &T) -> Result<(), E>,
    ) -> Result<(), E> {
        block_on(self.serve_async(cx, async |seq, message| handler(seq, message)))
    }

    /// Passes each message to an async `handler`, until the child should stop or the receiver closes. Skips notices.
    ///
    /// The handler takes two arguments: the sequence number, and a reference to the message. `Ok` counts as handled.
    /// The handler can borrow the child's local variables.
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// # let inbox = Kept::new(Engine::new().channel::<String>().1);
    /// let counter = Child::task_once("counter", |cx| async move {
    ///     let mut bytes = 0;
    ///     let count = async |_, line: &String| {
    ///         smol::future::yield_now().await;
    ///         bytes += line.len();
    ///         Ok::<_, String>(())
    ///     };
    ///     inbox.serve_async(&cx, count).await
    /// });
    /// ```
    ///
    /// # Cancel safety
    ///
    /// The message of an unfinished handler is lent again, or set aside.
    ///
    /// # Errors
    ///
    /// The first error of the handler. Its message counts as not handled, as after a panic.
    pub async fn serve_async<E>(
        &self,
        cx: &Context,
        mut handler: impl AsyncFnMut(Seq, &T) -> Result<(), E>,
    ) -> Result<(), E> {
        loop {
            match self.lend_async(cx).await {
                Ok(loan) => {
                    handler::call(&mut handler, loan.seq, &*loan).await?;
                    loan.done();
                }
                Err(LendError::Notice(..)) => {}
                Err(LendError::Stopping | LendError::Closed) => return Ok(()),
            }
        }
    }

    /// Lends the next message; blocks the thread until there is one. A child that asks for a message is ready.
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// let engine = Engine::new();
    /// let (mut questions, inbox) = engine.channel::<mainspring::Reply<u32>>();
    /// let inbox = Kept::new(inbox);
    /// let worker = Child::thread("worker", move |cx| {
    ///     while let Ok(loan) = inbox.lend(&cx) {
    ///         let repeats = loan.repeats();
    ///         if repeats == 0 {
    ///             continue; // the dropped loan returns its message
    ///         }
    ///         loan.done().send(repeats).ok();
    ///     }
    /// });
    /// let _app = Supervisor::builder("app").child(worker).start_blocking()?;
    ///
    /// let (reply, mut answer) = engine.reply();
    /// questions.send(reply)?;
    /// assert_eq!(answer.wait()?.1, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the child should stop, the receiver has closed, or a notice comes next.
    pub fn lend<'a>(&'a self, cx: &'a Context) -> Result<Loan<'a, T>, LendError> {
        block_on(self.lend_async(cx))
    }

    /// Lends the next message; the task waits until there is one. A child that asks for a message is ready.
    ///
    /// # Cancel safety
    ///
    /// Safe: a future that is dropped before it is ready has taken nothing.
    ///
    /// # Errors
    ///
    /// If the child should stop, the receiver has closed, or a notice comes next.
    pub async fn lend_async<'a>(&'a self, cx: &'a Context) -> Result<Loan<'a, T>, LendError> {
        cx.ready();
        cx.begin_asking(&self.0.mailbox);
        let poll = || {
            let found = self.0.poll_loan(cx);
            cx.note_idle();
            found
        };
        let next = || self.0.readers.wait(poll);
        let mut found = cx.until_stopping(next()).await;
        if found.is_none() {
            // A message to drain may have to wait for a pass.
            let life = cx.clone();
            found = until(cx.wait_until(move |_| !life.drains()), next()).await;
        }
        // A receiver that has found something has no waker any more. Another reader has to register it again.
        self.0.readers.wake_all();
        found.unwrap_or(Err(LendError::Stopping))
    }
}

impl<T: Send + 'static> Lender<T> {
    fn poll_loan<'a>(&'a self, cx: &'a Context) -> Poll<Result<Loan<'a, T>, LendError>> {
        let loan = |seq, repeats, it| {
            cx.begin_working();
            Loan { lender: self, cx, seq, repeats, message: Some(it) }
        };
        let mut queue = self.queue.lock();
        // Under the lock: an overdue life takes no message after its successor has taken one.
        let is_stopping = cx.is_stopping();
        if is_stopping && !cx.drains() {
            return Poll::Ready(Err(LendError::Stopping));
        }
        if let Some((seq, (repeats, message))) = queue.returned.pop_first() {
            queue.stats.repeated += 1;
            return Poll::Ready(Ok(loan(seq, repeats, message)));
        }
        let found = queue.receiver.poll_message(&task::Context::from_waker(&self.waker));
        if found.is_pending() && is_stopping && queue.receiver.is_empty() {
            return Poll::Ready(Err(LendError::Stopping));
        }
        Poll::Ready(match ready!(found) {
            Ok((seq, message)) => {
                queue.begin(seq);
                Ok(loan(seq, 0, message))
            }
            Err(RecvError::Notice) => match queue.receiver.try_recv_event() {
                Ok(Event::Notice(seq, notice)) => Err(LendError::Notice(seq, notice)),
                _ => unreachable!("the receiver has found a notice"),
            },
            Err(RecvError::Closed) => Err(LendError::Closed),
        })
    }

    fn set_aside(&self, letter: DeadLetter<T>) {
        let refused = match &mut *self.dead_letters.lock() {
            Some(sender) => sender.try_send(letter).err().map(|error| error.into_inner()),
            None => Some(letter),
        };
        self.queue.lock().stats.dropped += u64::from(refused.is_some());
        // The thread may be unwinding, and a second panic would abort the process.
        catch(|| drop(refused)).ok();
    }
}

impl<T: Send + 'static> Messages for Lender<T> {
    fn finished_if_empty(&self) -> Option<u64> {
        let queue = self.queue.lock();
        let is_empty = queue.unfinished == 0 && queue.receiver.is_empty();
        is_empty.then_some(queue.stats.handled + queue.stats.set_aside)
    }

    fn unhandled(&self) -> usize {
        let Queue { receiver, returned, .. } = &*self.queue.lock();
        let waiting = receiver.len();
        if !receiver.reports_outcomes() {
            return waiting + returned.len();
        }
        // A topic returns the jobs of a pool and the messages of other nodes, but not the other messages of this node.
        let mut lanes = receiver.address().endpoint.lanes();
        // Relaxed: see the field.
        lanes.retain(|lane| lane.state().gives_back.load(Relaxed));
        let given_back: u64 = lanes.iter().map(|lane| lane.state().depth()).sum();
        waiting.saturating_sub(given_back as usize)
    }
}

impl<T: Send + 'static> Drop for Lender<T> {
    fn drop(&mut self) {
        // Relaxed: the supervisor reads it after the end of the child that has owned this.
        self.mailbox.dropped.store(self.unhandled(), Relaxed);
    }
}

impl<T: Send + 'static> Loan<'_, T> {
    /// Returns the sequence number of the message. A repeated message keeps its number.
    pub fn seq(&self) -> Seq {
        self.seq
    }

    /// Returns how often the message was lent before.
    pub fn repeats(&self) -> u32 {
        self.repeats
    }

    /// Counts the message as handled, and returns it: for instance to answer a [`Reply`](crate::Reply) in it.
    pub fn done(mut self) -> T {
        self.lender.queue.lock().finish(self.seq, Outcome::Handled);
        self.cx.note_idle();
        self.message.take().expect("a loan has its message")
    }
}

impl<T: Send + 'static> Deref for Loan<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.message.as_ref().expect("a loan has its message")
    }
}

impl<T: Send + 'static> Drop for Loan<'_, T> {
    fn drop(&mut self) {
        let Some(message) = self.message.take() else { return };
        let mut queue = self.lender.queue.lock();
        // The successor of an overdue life has gone on with later messages.
        if self.repeats < queue.repeats_max && !self.cx.is_abandoned() {
            queue.returned.insert(self.seq, (self.repeats + 1, message));
            drop(queue);
            self.lender.readers.wake_all();
        } else {
            queue.finish(self.seq, Outcome::GivenUp);
            drop(queue);
            self.lender.set_aside(DeadLetter { seq: self.seq, message });
            self.cx.emit(Change::SetAside(self.seq));
            self.cx.note_idle();
        }
    }
}

impl<T: Send + 'static> Clone for Kept<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: Send + 'static> fmt::Debug for Kept<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Kept").field(&self.stats()).finish()
    }
}

impl<T: Send + 'static> fmt::Debug for Loan<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Loan").field("seq", &self.seq).finish_non_exhaustive()
    }
}

impl fmt::Display for LendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Stopping => "the child is stopping",
            Self::Closed => "the receiver has closed",
            Self::Notice(..) => "a notice came in place of a message",
        })
    }
}

impl std::error::Error for LendError {}
