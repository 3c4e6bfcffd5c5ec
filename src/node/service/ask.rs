//! `Ask`: one open request.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker, ready};
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::task::unconstrained;

use crate::engine::now;
use crate::node::codec::Format;
use crate::node::link::AnyMessage;
use crate::node::pool::{AskError, Job, Pool, Responded, Response, Tag};
use crate::node::{Message, Undeliverable};
use crate::sync::{Mutex, Sleep, ThreadBudget, block_on};

/// An open request: a thread [waits](Self::wait) for its answer, a task awaits it.
///
/// [`Service::ask`](super::Service::ask) has sent the request already. It ends once, with the answer or an error.
///
/// # Cancel safety
///
/// Dropping it abandons the request. No server gets a request that still waits on this node. Otherwise the server's
/// [`Reply`](crate::Reply) closes. A wait on `&mut ask` can be cancelled and started again.
#[must_use = "dropping an ask abandons its request"]
pub struct Ask<A> {
    outcome: Arc<Outcome>,
    /// None when the request has ended.
    open: Option<(Arc<Pool>, Tag)>,
    limit: Option<Limit>,
    budget: ThreadBudget,
    answer: PhantomData<fn() -> A>,
}

type Outcome = Mutex<oneshot::Receiver<Result<Responded, AskError>>>;

struct Limit {
    sleep: Sleep,
    expiry: Arc<Expiry>,
}

impl Limit {
    /// Whether the time is up. Otherwise the timer is set, and wakes `task` after it has abandoned the request.
    fn is_up(&mut self, task: &Waker) -> bool {
        self.expiry.task.lock().clone_from(task);
        let expiry = Waker::from(self.expiry.clone());
        Pin::new(&mut self.sleep).poll(&mut Context::from_waker(&expiry)).is_ready()
    }
}

/// Abandons a request at its time limit, also if nothing polls the ask.
struct Expiry {
    outcome: Arc<Outcome>,
    pool: Arc<Pool>,
    /// The timer and a poll can both find the time up. The first of them takes this, and ends the request.
    tag: Mutex<Option<Tag>>,
    due: Instant,
    task: Mutex<Waker>,
}

impl Expiry {
    fn end_request(&self) {
        let Some(tag) = self.tag.lock().take() else { return };
        // A request that still waits gets its error through the open channel.
        if !self.pool.abandon(tag) {
            self.outcome.lock().close();
            self.pool.abandon(tag);
        }
    }
}

impl Wake for Expiry {
    fn wake(self: Arc<Self>) {
        if self.due <= now() {
            self.end_request();
        }
        let task = self.task.lock().clone();
        task.wake();
    }
}

impl<A> Ask<A> {
    pub(super) fn send<Q: Message>(pool: &Arc<Pool>, request: Q, key: Option<u64>) -> Self {
        let (asker, outcome) = oneshot::channel();
        let mut job = Job::new(AnyMessage::new(request), None, key);
        job.asker = Some(asker);
        let mut job = Some(job);
        let open = match pool.ask(&mut job) {
            Ok(tag) => Some((pool.clone(), tag)),
            Err(error) => {
                job.and_then(|job| job.asker).and_then(|asker| asker.send(Err(error)).ok());
                None
            }
        };
        Self {
            outcome: Arc::new(Mutex::new(outcome)),
            open,
            limit: None,
            budget: ThreadBudget::default(),
            answer: PhantomData,
        }
    }

    /// Ends the request with [`Timeout`](AskError::Timeout) if there is no answer so long after this call.
    ///
    /// Without a limit, a request waits for as long as its server holds it.
    pub fn within(mut self, limit: Duration) -> Self {
        let due = now().checked_add(limit);
        self.limit = self.open.clone().zip(due).map(|((pool, tag), due)| {
            let task = Mutex::new(Waker::noop().clone());
            let tag = Mutex::new(Some(tag));
            let expiry = Arc::new(Expiry { outcome: self.outcome.clone(), pool, tag, due, task });
            Limit { sleep: Sleep::after(limit), expiry }
        });
        if let Some(limit) = &mut self.limit
            && limit.is_up(Waker::noop())
        {
            limit.expiry.wake_by_ref();
        }
        self
    }
}

impl<A: Message> Ask<A> {
    /// Waits for the answer.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the request has ended. In a task, await it instead.
    ///
    /// # Errors
    ///
    /// If there is no answer. The error says whether the request [may have run](AskError::may_have_run).
    pub fn wait(self) -> Result<A, AskError> {
        block_on(self)
    }
}

impl<A: Message> Future for Ask<A> {
    type Output = Result<A, AskError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let ask = self.get_mut();
        ready!(ask.budget.poll_proceed(cx));
        // The budget was checked above. tokio's own check would hang a nested executor.
        let poll_outcome =
            |cx: &mut Context<'_>| Pin::new(&mut unconstrained(&mut *ask.outcome.lock())).poll(cx);
        let mut polled = poll_outcome(cx);
        if polled.is_pending()
            && let Some(limit) = &mut ask.limit
            && limit.is_up(cx.waker())
        {
            limit.expiry.end_request();
            // If the timer is still ending the request, it wakes the task afterwards.
            polled = poll_outcome(cx);
        }

        // Without an outcome, the ask has expired, or a panic has dropped the job. The request may have run.
        let outcome = ready!(polled).unwrap_or(Err(AskError::Timeout { may_have_run: true }));
        ask.budget.spend();
        (ask.open, ask.limit) = (None, None);
        Poll::Ready(outcome.and_then(read_answer))
    }
}

fn read_answer<A: Message>(Responded { server: node, response }: Responded) -> Result<A, AskError> {
    const ONE_TYPE: &str = "a service has one type of answers";
    match response {
        Response::Value(answer) => Ok(*answer.downcast().expect(ONE_TYPE)),
        Response::Encoded(bytes, format) => {
            let format: &Format<A> = format.downcast_ref().expect(ONE_TYPE);
            let mut cause = String::new();
            let answer = format.decode(&bytes, |error| cause = error);
            answer.ok_or(AskError::BadAnswer { node, reason: Undeliverable::NotDecodable(cause) })
        }
        Response::Recalled => unreachable!("a recalled request goes to another server"),
        Response::Unanswered => Err(AskError::Unanswered { node }),
        Response::BadRequest(reason) => Err(AskError::Undeliverable(reason)),
        Response::BadAnswer(reason) => Err(AskError::BadAnswer { node, reason }),
    }
}

impl<A> Drop for Ask<A> {
    fn drop(&mut self) {
        // First this: it is how a link finds the request.
        self.outcome.lock().close();
        if let Some((pool, tag)) = self.open.take() {
            pool.abandon(tag);
        }
    }
}

impl<A> fmt::Debug for Ask<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ask").field("is_open", &self.open.is_some()).finish_non_exhaustive()
    }
}
