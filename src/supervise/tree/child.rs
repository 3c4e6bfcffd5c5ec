//! What a supervisor is to run: tasks, threads, and further supervisors.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{self, Poll};
use std::time::Duration;

use super::context::Context;
use crate::supervise::panic::{catch, poll_catching};
use crate::supervise::report::Reason;
use crate::supervise::rules::{Backoff, Policy, Restart, Settings};
use crate::sync::{Mutex, Ordering::Relaxed};

/// Describes a child: its name, how each of its lives is made, and when it is restarted. Clones share the factory.
#[derive(Clone)]
#[must_use = "a child runs only under a supervisor"]
pub struct Child {
    pub(super) name: Arc<str>,
    pub(super) policy: Policy,
    pub(super) work: Work,
    /// The child calls `Context::ready` itself.
    pub(super) tells_readiness: bool,
    /// Of a child that runs once, shared by its clones: whether that life was started.
    pub(super) has_run: Option<Arc<Mutex<bool>>>,
}

/// What a child returns: `()`, or a `Result` whose error has a text.
///
/// The report keeps the [causes](crate::supervise::Reason::Error) of a `Box<dyn Error>`, among others.
pub trait Outcome {
    /// Returns the reason of a failure as the error.
    fn into_result(self) -> Result<(), Reason>;
}

#[derive(Clone)]
pub(super) enum Work {
    Task(Arc<dyn Fn(Context) -> Pin<Box<dyn ChildFuture>> + Send + Sync>),
    Thread(Arc<dyn Fn(Context) -> Result<(), Reason> + Send + Sync>),
    Supervisor(Arc<Plan>),
}

/// The future of a child, whatever it returns. A panic is caught right above it, so the unwinder has a short way.
pub(super) trait ChildFuture: Send {
    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Result<(), Reason>>;
}

impl<F: Future<Output: Outcome> + Send + 'static> ChildFuture for F {
    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Result<(), Reason>> {
        let polled = poll_catching(self, cx).map_err(Reason::Panic)?;
        polled.map(|outcome| catch(|| result_of(outcome)).map_err(Reason::Panic)?)
    }
}

/// The closure of a thread. As an associated type of a `'static` closure, its outcome is known to be `'static`, too.
trait ThreadWork: 'static {
    type Outcome: Outcome;

    fn call(&self, cx: Context) -> Self::Outcome;

    fn run(&self, cx: Context) -> Result<(), Reason> {
        result_of(self.call(cx))
    }
}

impl<W: Fn(Context) -> O + 'static, O: Outcome> ThreadWork for W {
    type Outcome = O;

    fn call(&self, cx: Context) -> O {
        self(cx)
    }
}

fn result_of(outcome: impl Outcome + 'static) -> Result<(), Reason> {
    Reason::of_std_error(&outcome).map_or_else(|| outcome.into_result(), Err)
}

/// Makes a closure that runs once look like one that can run again. `Child::claim_life` prevents a second call.
fn once<R>(work: impl FnOnce(Context) -> R + Send) -> impl Fn(Context) -> R + Send + Sync {
    let work = Mutex::new(Some(work));
    move |cx| {
        let work = work.lock().take().expect("the child has one life");
        work(cx)
    }
}

/// Describes a supervisor.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) name: Arc<str>,
    pub(super) settings: Settings,
    pub(super) children: Vec<Child>,
    /// The child of which a pool runs copies.
    pub(super) template: Option<Child>,
}

impl Child {
    /// Describes a task. Each life calls `factory`, and runs the future that it returns.
    ///
    /// The child is ready after the first poll of the future, which has 30 seconds. A panic of the factory is a failed
    /// start.
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// let (done, mut results) = Engine::new().channel();
    /// let worker = Child::task("worker", move |cx| {
    ///     let mut done = done.new_lane(); // each life has its own sender
    ///     async move {
    ///         done.send_async(format!("{} is up", cx.name())).await.unwrap();
    ///         cx.stopping().await;
    ///     }
    /// });
    /// let _app = Supervisor::builder("app").child(worker).start_blocking()?;
    /// assert_eq!(results.recv()?.1, "worker is up");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn task<F: Future<Output: Outcome> + Send + 'static>(
        name: impl Into<Arc<str>>,
        factory: impl Fn(Context) -> F + Send + Sync + 'static,
    ) -> Self {
        Self::new(name.into(), Work::Task(Arc::new(move |cx| Box::pin(factory(cx)))))
    }

    /// Describes a thread. Each life calls `work` on a new thread.
    ///
    /// The child is ready when the thread has started, which has 30 seconds.
    pub fn thread<O: Outcome>(
        name: impl Into<Arc<str>>,
        work: impl Fn(Context) -> O + Send + Sync + 'static,
    ) -> Self {
        Self::new(name.into(), Work::Thread(Arc::new(move |cx| work.run(cx))))
    }

    /// Describes a task with one life, whose factory can move a value into the future, such as a connection.
    ///
    /// The child is [temporary](Restart::Temporary). A restarted supervisor leaves it out if it has run. Clones share
    /// the one life, so the start of a second clone fails.
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// let (mut connection, mut client) = Engine::new().channel();
    /// let sessions = Supervisor::builder("sessions").start_blocking()?;
    /// let session = Child::task_once("ada", |_| async move { connection.send_async("hello").await });
    /// sessions.add(session).wait()?;
    /// assert_eq!(client.messages().count(), 1); // the connection has ended with the child
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn task_once<F: Future<Output: Outcome> + Send + 'static>(
        name: impl Into<Arc<str>>,
        factory: impl FnOnce(Context) -> F + Send + 'static,
    ) -> Self {
        Self::task(name, once(factory)).with_one_life()
    }

    /// Describes a thread with one life, whose closure can consume a value, such as a connection.
    ///
    /// The child is [temporary](Restart::Temporary). A restarted supervisor leaves it out if it has run. Clones share
    /// the one life, so the start of a second clone fails.
    pub fn thread_once<O: Outcome + 'static>(
        name: impl Into<Arc<str>>,
        work: impl FnOnce(Context) -> O + Send + 'static,
    ) -> Self {
        Self::thread(name, once(work)).with_one_life()
    }

    fn with_one_life(self) -> Self {
        Self { has_run: Some(Arc::default()), ..self.restart(Restart::Temporary) }
    }

    /// Returns whether the child may have one more life, and counts that life.
    pub(super) fn claim_life(&self) -> bool {
        self.has_run.as_ref().is_none_or(|has_run| !std::mem::replace(&mut *has_run.lock(), true))
    }

    pub(super) fn is_spent(&self) -> bool {
        self.has_run.as_ref().is_some_and(|has_run| *has_run.lock())
    }

    pub(super) fn new(name: Arc<str>, work: Work) -> Self {
        let policy = Policy {
            restart: Restart::default(),
            backoff: Backoff::default(),
            is_significant: false,
            ready_within: Duration::from_secs(30),
            stop_within: Duration::from_secs(5),
        };
        Self { name, policy, work, tells_readiness: false, has_run: None }
    }

    /// Returns the name of the child.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Gives the child another name.
    pub fn named(self, name: impl Into<Arc<str>>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets when the child is restarted. The default is [`Permanent`](Restart::Permanent).
    pub fn restart(mut self, restart: Restart) -> Self {
        self.policy.restart = restart;
        self
    }

    /// Sets how long the child waits for a restart. Siblings that are restarted with it wait, too.
    pub fn backoff(mut self, backoff: Backoff) -> Self {
        self.policy.backoff = backoff;
        self
    }

    /// Lets the end of this child end its supervisor: see [`AutoShutdown`](crate::supervise::AutoShutdown).
    pub fn significant(mut self) -> Self {
        self.policy.is_significant = true;
        self
    }

    /// Makes the child ready only when it calls [`Context::ready`]. After `time` it is stopped, and its start fails.
    ///
    /// ```
    /// # use {mainspring::supervise::*, std::time::Duration};
    /// let server = Child::thread("server", |cx| {
    ///     let _port: u16 = "http".parse()?;
    ///     cx.ready();
    ///     cx.stopping().wait();
    ///     Ok::<_, std::num::ParseIntError>(())
    /// });
    /// let app = Supervisor::builder("app").child(server.ready_within(Duration::from_secs(60)));
    /// std::assert_matches!(app.start_blocking(), Err(Error::Start { reason: Reason::Error(_), .. }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ready_within(mut self, time: Duration) -> Self {
        (self.policy.ready_within, self.tells_readiness) = (time, true);
        self
    }

    /// Sets how long the child has to return when it is asked to, before it is [killed](crate::supervise::Line::kill).
    ///
    /// The default is 5 seconds. `Duration::ZERO` kills at once, and `Duration::MAX` never. A thread that has not
    /// returned by then is [overdue](crate::supervise#lives-do-not-overlap), and the next life starts beside it.
    ///
    /// | after | the supervisor waits for |
    /// |---|---|
    /// | a request to stop | the child's `Child::stop_within`; for a task, one second more |
    /// | `Line::kill` of a thread, whose report comes at once | the child's `stop_within` |
    /// | a fault of the supervisor itself | each child's `stop_within`, and one second at least, in real time |
    /// | its own deadline, set by its parent or by `Line::stop_within` | one second; two if its task is stuck |
    ///
    /// The deadline of a task that is stuck in a poll needs an executor that still runs the supervisor.
    ///
    /// ```
    /// # use {mainspring::supervise::*, std::time::Duration};
    /// let stuck = Child::task("stuck", |_| std::future::pending::<()>()).stop_within(Duration::ZERO);
    /// let app = Supervisor::builder("app").child(stuck).start_blocking()?;
    /// let life = app.child("stuck").unwrap();
    /// app.stop().wait();
    /// assert!(life.report().unwrap().reason.is_fault());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn stop_within(mut self, time: Duration) -> Self {
        self.policy.stop_within = time;
        self
    }

    /// A copy for a pool.
    pub(super) fn numbered(&self, number: usize) -> Self {
        self.clone().named(format!("{}-{number}", self.name))
    }

    /// Runs one life of a task.
    pub(super) async fn run_task(self: Arc<Self>, cx: Context) -> Result<(), Reason> {
        let Work::Task(factory) = &self.work else { unreachable!("the child is a task") };
        let (mut future, mut owes_readiness) = (factory(cx.clone()), !self.tells_readiness);
        poll_fn(|task| {
            let polled = future.as_mut().poll(task);
            match std::mem::take(&mut owes_readiness) {
                // The end follows, and wakes the supervisor for both.
                true if polled.is_ready() => cx.0.is_ready.store(true, Relaxed),
                true => cx.ready(),
                false => {}
            }
            polled
        })
        .await
    }

    /// Runs one life of a thread.
    pub(super) fn run_thread(&self, cx: Context) -> Result<(), Reason> {
        let Work::Thread(work) = &self.work else { unreachable!("the child is a thread") };
        if !self.tells_readiness {
            cx.ready();
        }
        work(cx)
    }
}

impl Outcome for () {
    fn into_result(self) -> Result<(), Reason> {
        Ok(())
    }
}

impl<E: fmt::Display> Outcome for Result<(), E> {
    fn into_result(self) -> Result<(), Reason> {
        self.map_err(Reason::error)
    }
}

impl fmt::Debug for Child {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Child").field("name", &self.name).finish_non_exhaustive()
    }
}
