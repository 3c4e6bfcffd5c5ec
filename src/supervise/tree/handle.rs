//! `Supervisor`: the handle by which a program commands and observes a supervisor.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::child::Child;
use super::error::Error;
use super::events::Events;
use super::shell::{Latest, Rules, Shared};
use super::view::Tree;
use crate::supervise::device::{Device, Line};
use crate::supervise::report::{Reason, Report};
use crate::supervise::rules::{State, Then};
use crate::supervise::wait::Completion;

/// A supervisor that has started. Clones name the same supervisor.
///
/// Dropping the last handle of a root supervisor stops the tree in order, in the background. A command takes effect
/// when it is called, and its [`Completion`] yields the result.
///
/// If a supervisor is killed or its task is dropped, its children end all at once, with
/// [`Linked`](crate::supervise::Reason::Linked). The supervisor's report comes after theirs.
///
/// ```
/// use mainspring::supervise::{Child, Context, Reason, Supervisor};
///
/// let (started, mut lives) = mainspring::Engine::new().channel();
/// let started = started.into_shared();
/// let worker = Child::thread("worker", move |cx: Context| {
///     started.send(cx.restarts()).unwrap();
///     if cx.restarts() == 0 {
///         return Err("the first life fails");
///     }
///     cx.stopping().wait();
///     Ok(())
/// });
///
/// let app = Supervisor::builder("app").child(worker).start_blocking()?;
/// assert_eq!((lives.recv()?.1, lives.recv()?.1), (0, 1));
/// assert_eq!(app.stop().wait().reason, Reason::Stopped);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Deadlocks
///
/// A child that waits for its own end, or for that of its supervisor, waits until it is killed at its deadline.
///
/// # From OTP
///
/// | OTP | here | what differs |
/// |---|---|---|
/// | pid, `link` | [`Line`], `LinkMode::Peer` | across nodes there are only monitors |
/// | `monitor` | [`Line::ended`] | the real reason in place of `noproc` |
/// | `'DOWN'` in the mailbox, `demonitor` | `Receiver::monitor`, `Monitor::cancel` | ordered with the owned senders |
/// | `trap_exit` | `Device::watch` in place of `manage` | |
/// | `exit(Pid, shutdown)` | [`Line::stop`] | a stop does not spread over links |
/// | `exit(Pid, kill)` | [`Line::kill`] | a thread cannot be killed |
/// | `strategy`, `auto_shutdown` | `Builder` | |
/// | `intensity`, `period` | `Builder::intensity` | the default is 3, not 1; the reason is `GaveUp`, not `shutdown` |
/// | `restart`, `significant`, `type` | [`Child`] | adds backoff |
/// | `shutdown` | [`Child::stop_within`] | `brutal_kill` is `Duration::ZERO`, and `infinity` is `Duration::MAX` |
/// | `init` returns | `Context::ready` | has a deadline |
/// | `simple_one_for_one` | `Supervisor::pool`, `grow` | for arguments, `add` a closure or a `Child::task_once` |
/// | `start_child`, `terminate_child` | `Supervisor::add`, `Supervisor::terminate` | |
/// | `restart_child`, `delete_child` | `Supervisor::restart`, `Supervisor::remove` | `remove` stops a running child |
/// | `which_children`, `count_children` | `Supervisor::tree` | covers all levels |
/// | a registered name | a sender to a `Kept` | the mailbox survives a restart; monitors use `Node::register` |
#[derive(Clone)]
#[must_use = "dropping the last handle stops the supervisor"]
pub struct Supervisor {
    latest: Latest,
    _root: Option<Arc<StopOnDrop>>,
}

struct StopOnDrop(Line);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl Supervisor {
    pub(super) fn root(shared: Arc<Shared>) -> Self {
        Self { _root: Some(Arc::new(StopOnDrop(shared.line.clone()))), latest: Latest::new(shared) }
    }

    /// Stops the children in reverse order, each within its deadline, and then the supervisor.
    ///
    /// The supervisor first waits, for 5 seconds at most, until all children that read a
    /// [`Kept`](crate::supervise::Kept) are idle at once, on all levels. A child is idle when it has asked for a
    /// message, and none is waiting or unfinished. A restart, a kill and a fault of the supervisor do not wait.
    ///
    /// [`Report::failures`] names the children that failed or were killed on the way. It also names those that have
    /// left messages [unhandled](Reason::Unhandled), unless a topic gives these back to their publishers.
    ///
    /// A parent restarts a permanent nested supervisor. The parent's [`terminate`](Self::terminate) keeps it stopped.
    ///
    /// A child that is still starting is asked to stop, too. Pending restarts are dropped.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # let idle = |name| Child::task(name, |cx| cx.stopping());
    /// let app = Supervisor::builder("app").child(idle("store")).child(idle("web")).start_blocking()?;
    /// let mut events = app.events();
    /// app.stop().wait();
    ///
    /// let stops = std::iter::from_fn(|| events.recv()).filter(|event| event.change == Change::Stopping);
    /// assert_eq!(stops.map(|event| event.child).collect::<Vec<_>>(), ["web".into(), "store".into()]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn stop(&self) -> Completion<Report> {
        let line = self.line();
        line.stop();
        line.ended()
    }

    /// Waits for the end of the supervisor's latest life. The report comes after the ends of its children.
    pub fn ended(&self) -> Completion<Report> {
        self.line().ended()
    }

    /// Appends a child, and starts it. Completes when the child is ready.
    ///
    /// A supervisor that is restarted begins with the children of its builder again.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let app = Supervisor::builder("app").start_blocking()?;
    /// let worker = Child::task("worker", |cx| cx.stopping());
    /// app.add(worker.clone()).wait()?;
    /// std::assert_matches!(app.add(worker).wait(), Err(Error::Duplicate(_)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the child is refused, or the supervisor is not running. If the start fails, the child is removed.
    pub fn add(&self, child: Child) -> Completion<Result<(), Error>> {
        self.latest.get().add(child)
    }

    /// Adds one more child to a [pool](Self::pool). Completes with its name when the child is ready.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let pool = Supervisor::pool("pool", 2, Child::task("worker", |cx| cx.stopping())).start_blocking()?;
    /// assert_eq!(&*pool.grow().wait()?, "worker-2");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the supervisor is no pool, is full or is not running, or if the start fails.
    pub fn grow(&self) -> Completion<Result<Arc<str>, Error>> {
        let shared = self.latest.get();
        let child = shared.template.lock().as_mut().map(|(template, next)| {
            *next += 1;
            template.numbered(*next - 1)
        });
        let refusal = if shared.settings.is_pool { Error::NotRunning } else { Error::NoPool };
        let adding = child.map(|child| (child.name.clone(), shared.add(child)));
        Completion::new(async {
            let (name, added) = adding.ok_or(refusal)?;
            added.await.map(|()| name)
        })
    }

    /// Stops a child, or cancels its pending restart. Completes when the child has ended.
    ///
    /// The child keeps its place, unless it is temporary or in a pool. It starts again by [`restart`](Self::restart),
    /// or with its siblings. To learn how the child has ended, take its [line](Self::child) first, and read its report.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # let idle = |name| Child::task(name, |cx| cx.stopping());
    /// let app = Supervisor::builder("app").child(idle("worker")).start_blocking()?;
    /// app.terminate("worker").wait()?;
    /// assert_eq!(app.tree().children[0].state, State::Ended);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If no child has this name, or the supervisor is not running.
    pub fn terminate(&self, name: &str) -> Completion<Result<(), Error>> {
        self.retire(name, Then::Stay)
    }

    /// Stops a child, and removes it. Completes when the child has ended.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # let idle = |name| Child::task(name, |cx| cx.stopping());
    /// let app = Supervisor::builder("app").child(idle("worker")).start_blocking()?;
    /// app.remove("worker").wait()?;
    /// assert!(app.tree().children.is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If no child has this name, or the supervisor is not running.
    pub fn remove(&self, name: &str) -> Completion<Result<(), Error>> {
        self.retire(name, Then::Remove)
    }

    /// Starts a child that has ended, or ends its backoff. Completes when the child is ready.
    ///
    /// The intensity does not count this start. To replace a running child, [`terminate`](Self::terminate) it first.
    ///
    /// A child that calls this from its own destructor gets [`Error::Running`], and its restart policy decides.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # let idle = |name| Child::task(name, |cx| cx.stopping());
    /// let app = Supervisor::builder("app").child(idle("worker")).start_blocking()?;
    /// std::assert_matches!(app.restart("worker").wait(), Err(Error::Running(_)));
    ///
    /// app.terminate("worker").wait()?;
    /// app.restart("worker").wait()?;
    /// assert_eq!(app.tree().children[0].state, State::Running);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the child is running or unknown, or the supervisor is not running. If the start fails, the child stays ended.
    pub fn restart(&self, name: &str) -> Completion<Result<(), Error>> {
        let answer = self.latest.get().command(|machine, now, waiter| {
            machine.handle_restart(now, name, waiter).map_err(|why| Error::refused(why, name))
        });
        started(name.into(), answer)
    }

    /// Returns the line of the supervisor's latest life.
    pub fn line(&self) -> Line {
        self.latest.get().line.clone()
    }

    /// Returns the line of a child's current life, if the child runs.
    pub fn child(&self, name: &str) -> Option<Line> {
        self.latest.get().machine.lock().find(name)?.child.life.as_deref().cloned()
    }

    /// Returns a handle for a child that is a supervisor, and has been started. Dropping this handle stops nothing.
    ///
    /// Each call of the handle goes to the child's latest life, also after a restart of a supervisor above it. During a
    /// restart, commands fail with [`Error::NotRunning`]. To stay with one life, take its [`line`](Self::line).
    pub fn supervisor(&self, name: &str) -> Option<Self> {
        let latest = self.latest.get().machine.lock().find(name)?.child.nested.clone()?;
        Some(Self { latest, _root: None })
    }

    /// Returns a snapshot of this supervisor and everything below it.
    pub fn tree(&self) -> Tree {
        Tree::of(&self.latest.get())
    }

    /// Returns a new reader of the events of the whole tree to which this supervisor belongs.
    pub fn events(&self) -> Events {
        self.latest.get().parent.log.read()
    }

    fn retire(&self, name: &str, then: Then) -> Completion<Result<(), Error>> {
        let answer = self.latest.get().command(|machine, now, waiter| {
            machine
                .handle_terminate(now, name, then, waiter)
                .map_err(|why| Error::refused(why, name))
        });
        Completion::new(async {
            if answer?.await.reason.is_fault() { Err(Error::NotRunning) } else { Ok(()) }
        })
    }
}

impl Shared {
    fn add(&self, child: Child) -> Completion<Result<(), Error>> {
        let answer = self.command(|machine, now, waiter| {
            child.check(&self.settings)?;
            if machine.state() != State::Running {
                return Err(Error::NotRunning);
            } else if machine.find(&child.name).is_some() {
                return Err(Error::Duplicate(child.clone().into()));
            } else if machine.is_full() {
                return Err(Error::Full(child.clone().into()));
            }
            let key = machine.insert_child(child.clone());
            machine.handle_add(now, key, waiter);
            Ok(())
        });
        started(child.name, answer)
    }

    fn command(
        &self,
        input: impl FnOnce(&mut Rules, Duration, Device) -> Result<(), Error>,
    ) -> Result<Completion<Report>, Error> {
        let (now, waiter) = (self.now(), Device::new());
        let answer = waiter.ended();
        if self.line.is_stopping() {
            return Err(Error::NotRunning);
        }
        input(&mut self.machine.lock(), now, waiter)?;
        self.line.wake();
        Ok(answer)
    }
}

fn started(
    name: Arc<str>,
    answer: Result<Completion<Report>, Error>,
) -> Completion<Result<(), Error>> {
    Completion::new(async {
        match answer?.await.reason {
            Reason::Returned => Ok(()),
            reason => Err(Error::Start { name, reason }),
        }
    })
}

impl fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Supervisor").field("name", &self.latest.get().name).finish_non_exhaustive()
    }
}
