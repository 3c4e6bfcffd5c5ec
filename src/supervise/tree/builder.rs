//! Describing a supervisor, and starting it.

use std::sync::Arc;
use std::time::Duration;

use super::child::{Child, Plan, Work};
use super::error::Error;
use super::handle::Supervisor;
use super::shell::Shell;
use crate::supervise::device::{Device, Line};
use crate::supervise::report::Reason;
use crate::supervise::rules::{AutoShutdown, Settings, Strategy};
use crate::supervise::spawner::{Spawner, Threads};
use crate::supervise::wait::{Completion, until};

/// Describes a supervisor. [`Supervisor::builder`] and [`Supervisor::pool`] make one.
#[derive(Clone, Debug)]
#[must_use = "a supervisor runs only when it is started"]
pub struct Builder(Plan);

impl Supervisor {
    /// Describes a supervisor without children.
    pub fn builder(name: impl Into<Arc<str>>) -> Builder {
        let settings = Settings {
            strategy: Strategy::default(),
            restarts_max: 3,
            period: Duration::from_secs(5),
            has_default_intensity: true,
            auto_shutdown: AutoShutdown::default(),
            children_max: usize::MAX,
            is_pool: false,
        };
        Builder(Plan { name: name.into(), settings, children: Vec::new(), template: None })
    }

    /// Describes a supervisor of `size` copies of a child. Copies of `worker` are called `worker-0`, `worker-1`, ….
    ///
    /// The children of a pool start and stop all at once. A child that has ended for good leaves the pool.
    /// [`grow`](Self::grow) adds a copy.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let pool = Supervisor::pool("pool", 2, Child::task("worker", |cx| cx.stopping())).start_blocking()?;
    /// assert_eq!(pool.tree().to_string(), "pool: running\n  worker-0: running\n  worker-1: running\n");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn pool(name: impl Into<Arc<str>>, size: usize, child: Child) -> Builder {
        let Builder(mut plan) = Self::builder(name);
        plan.settings.is_pool = true;
        plan.children.extend((0..size).map(|number| child.numbered(number)));
        Builder(Plan { template: Some(child), ..plan })
    }
}

impl Child {
    /// Describes a child that is a supervisor. It is ready when its children are, and has no deadlines of its own.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # let idle = |name| Child::task(name, |cx| cx.stopping());
    /// let web = Supervisor::builder("web").child(idle("listener"));
    /// let app = Supervisor::builder("app").child(Child::supervisor(web)).start_blocking()?;
    /// assert_eq!(app.tree().to_string(), "app: running\n  web: running\n    listener: running\n");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn supervisor(Builder(plan): Builder) -> Self {
        Self::new(plan.name.clone(), Work::Supervisor(Arc::new(plan)))
            .ready_within(Duration::MAX)
            .stop_within(Duration::MAX)
    }
}

impl Builder {
    /// Sets which children are restarted together. The default is [`OneForOne`](Strategy::OneForOne).
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # let idle = |name| Child::task(name, |cx| cx.stopping());
    /// let app = Supervisor::builder("app").strategy(Strategy::OneForAll);
    /// let app = app.child(idle("store")).child(idle("web")).start_blocking()?;
    /// let store = app.child("store").unwrap();
    ///
    /// app.child("web").unwrap().kill();
    /// assert_eq!(store.ended().wait().reason, Reason::Stopped); // for a restart with its sibling
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn strategy(mut self, strategy: Strategy) -> Self {
        self.0.settings.strategy = strategy;
        self
    }

    /// Allows so many restarts within any `period`, for all children together. The default is 3 in 5 seconds.
    ///
    /// In place of one more restart, the supervisor stops its children and ends with [`GaveUp`](Reason::GaveUp). With
    /// 0, that happens in place of the first.
    ///
    /// An intensity that is set here counts every restart. The default does not count a restart after a
    /// [backoff](Child::backoff) that still grows, or that is longer than a third of its 5 seconds.
    ///
    /// The default spares a growing backoff because its first quick retries would end the supervisor. Restarts after
    /// the longer delays cannot exceed the default by themselves.
    ///
    /// A restart counts when its backoff is over. Siblings that are restarted together count once, and a failed restart
    /// counts again. A supervisor that is still starting gives up only after its start, so that the crashes of a child
    /// that was already ready do not fail the start.
    ///
    /// ```
    /// # use {mainspring::supervise::*, std::time::Duration};
    /// let app = Supervisor::builder("app")
    ///     .intensity(2, Duration::from_secs(3600))
    ///     .child(Child::thread("worker", |_| Err("no disk")))
    ///     .start_blocking()?;
    /// assert_eq!(app.ended().wait().to_string(), r#""app" gave up restarting "worker", which failed: no disk"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn intensity(mut self, restarts: u32, period: Duration) -> Self {
        (self.0.settings.restarts_max, self.0.settings.period) = (restarts, period);
        self.0.settings.has_default_intensity = false;
        self
    }

    /// Sets when significant children end the supervisor. The default is [`Never`](AutoShutdown::Never).
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # let idle = |name| Child::task(name, |cx| cx.stopping());
    /// let app = Supervisor::builder("app")
    ///     .auto_shutdown(AutoShutdown::AnySignificant)
    ///     .child(idle("metrics"))
    ///     .child(Child::thread("import", |_| ()).restart(Restart::Transient).significant())
    ///     .start_blocking()?;
    /// assert!(!app.ended().wait().reason.is_fault()); // the import has finished
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn auto_shutdown(mut self, when: AutoShutdown) -> Self {
        self.0.settings.auto_shutdown = when;
        self
    }

    /// Limits the number of children. The default is no limit.
    pub fn children_max(mut self, children: usize) -> Self {
        self.0.settings.children_max = children;
        self
    }

    /// Appends a child.
    pub fn child(mut self, child: Child) -> Self {
        self.0.children.push(child);
        self
    }

    /// Starts the supervisor as a task, and its children in order. Completes when all of them are ready.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let app = Supervisor::builder("app").child(Child::task("worker", |cx| cx.stopping()));
    /// let app = app.start(&Threads).await?; // or the spawner of a runtime
    /// assert_eq!(app.tree().children[0].state, State::Running);
    /// app.stop().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Cancel safety
    ///
    /// The completion holds the only handle, so dropping it stops the tree.
    ///
    /// # Errors
    ///
    /// If a child is refused, nothing has started. If a start fails, the children before it have been stopped.
    /// An error of a child fails the start only with [`Child::ready_within`].
    pub fn start(self, spawner: &(impl Spawner + Clone)) -> Completion<Result<Supervisor, Error>> {
        let (name, readiness) = (self.0.name.clone(), Line::new());
        let spawned = self.spawn(Arc::new(spawner.clone()), readiness.clone());
        Completion::new(async move {
            let supervisor = spawned?;
            let end = until(readiness.ended(), supervisor.ended()).await;
            match end.filter(|_| !readiness.is_over()).map(|end| end.reason) {
                None => Ok(supervisor),
                Some(Reason::StartFailed { child, cause }) => {
                    Err(Error::Start { name: child, reason: cause.reason.clone() })
                }
                Some(reason) => Err(Error::Start { name, reason }),
            }
        })
    }

    /// Starts the tree without a runtime: each supervisor and each child gets a thread.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until all children are ready.
    ///
    /// # Errors
    ///
    /// If a child is refused, nothing has started. If a start fails, the children before it have been stopped.
    pub fn start_blocking(self) -> Result<Supervisor, Error> {
        self.start(&Threads).wait()
    }

    fn spawn(self, spawner: Arc<dyn Spawner>, readiness: Line) -> Result<Supervisor, Error> {
        self.0.check()?;
        let (name, device) = (self.0.name.clone(), Device::new());
        let on_start = Box::new(move || readiness.end(Reason::Returned));
        let shell = Shell::new(self.0, device.line(), on_start, spawner, None);
        let supervisor = Supervisor::root(shell.shared.clone());
        shell.spawn(device).map_err(|error| Error::Start { name, reason: Reason::error(error) })?;
        Ok(supervisor)
    }
}
