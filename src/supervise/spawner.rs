//! What a supervisor needs of a runtime: tasks and time.

use std::io;
use std::pin::Pin;
use std::time::{Duration, Instant};

use crate::sync::Sleep;
use crate::sync::block_on;

/// A future for a [`Spawner`].
pub type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs tasks, and reads the time.
///
/// [`Threads`] needs no runtime. The feature `tokio` makes `tokio::runtime::Handle` a spawner, and the feature `smol`
/// adds `Smol`. For another executor, implement [`spawn`](Self::spawn). For virtual time, implement all three methods.
///
/// `Line::stop_within` and the spawners without timers of their own share one timer thread. That thread starts on
/// demand, and ends after a second without a timer.
///
/// ```
/// use mainspring::supervise::{Child, Reason, Spawner, Supervisor, Task};
///
/// #[derive(Clone)]
/// struct Executor;
///
/// impl Spawner for Executor {
///     fn spawn(&self, _name: &str, task: Task) -> std::io::Result<()> {
///         smol::spawn(task).detach();
///         Ok(())
///     }
/// }
///
/// let app = Supervisor::builder("app").child(Child::task("worker", |cx| cx.stopping())).start(&Executor).wait()?;
/// assert_eq!(app.stop().wait().reason, Reason::Stopped);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait Spawner: Send + Sync + 'static {
    /// Runs a task in the background.
    ///
    /// # Errors
    ///
    /// If the task cannot be started. A supervisor counts that as a failed start of the child.
    fn spawn(&self, name: &str, task: Task) -> io::Result<()>;

    /// Returns the time. The default is the system's monotonic clock.
    fn now(&self) -> Instant {
        crate::engine::now()
    }

    /// Returns a future that is ready after `time`. The default uses one timer thread for the whole process.
    fn sleep(&self, time: Duration) -> Task {
        Box::pin(Sleep::after(time))
    }
}

/// Runs each task on a thread of its own.
#[derive(Clone, Copy, Debug, Default)]
pub struct Threads;

impl Spawner for Threads {
    fn spawn(&self, name: &str, task: Task) -> io::Result<()> {
        crate::sync::spawn(name, || block_on(task))
    }
}

/// Runs tasks on this runtime, with its time. The runtime must have its timers enabled.
#[cfg(feature = "tokio")]
impl Spawner for tokio::runtime::Handle {
    fn spawn(&self, _name: &str, task: Task) -> io::Result<()> {
        Self::spawn(self, task);
        Ok(())
    }

    #[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
    fn now(&self) -> Instant {
        let _runtime = self.enter();
        tokio::time::Instant::now().into_std()
    }

    fn sleep(&self, time: Duration) -> Task {
        let _runtime = self.enter();
        Box::pin(tokio::time::sleep(time))
    }
}

/// Runs tasks on the global executor of smol.
#[cfg(feature = "smol")]
#[derive(Clone, Copy, Debug, Default)]
pub struct Smol;

#[cfg(feature = "smol")]
impl Spawner for Smol {
    fn spawn(&self, _name: &str, task: Task) -> io::Result<()> {
        smol::spawn(task).detach();
        Ok(())
    }

    fn sleep(&self, time: Duration) -> Task {
        let timer = smol::Timer::after(time);
        Box::pin(async move {
            timer.await;
        })
    }
}
