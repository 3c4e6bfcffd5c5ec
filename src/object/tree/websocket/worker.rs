//! `Worker`: runs the tasks of a listener or a connector, on a thread of its own or on the user's runtime.

use std::io;
use std::thread::{self, JoinHandle};

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;

use crate::sync::without_signals;

/// Dropping it tells the work to stop, and waits for a thread of its own.
pub(super) struct Worker {
    pub(super) runtime: Handle,
    stop: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Clone)]
pub(super) struct Stop(watch::Receiver<bool>);

impl Stop {
    /// Is ready once the worker is dropped.
    pub(super) async fn wait(&mut self) {
        drop(self.0.wait_for(|has_to| *has_to).await);
    }
}

/// A plain drop would wait for a name server, and panic within another runtime.
struct OwnRuntime(Option<Runtime>);

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl Worker {
    /// Calls `work` within the runtime, and runs the future that it returns.
    pub(super) fn start<F: Future<Output = ()> + Send + 'static>(
        runtime: Option<Handle>,
        work: impl FnOnce(Stop) -> io::Result<F>,
    ) -> io::Result<Self> {
        let mut own = OwnRuntime(None);
        let runtime = match runtime {
            Some(runtime) => runtime,
            None => {
                own.0.insert(Builder::new_current_thread().enable_all().build()?).handle().clone()
            }
        };
        let stop = watch::Sender::new(false);
        let task = {
            let _within = runtime.enter();
            runtime.spawn(work(Stop(stop.subscribe()))?)
        };

        let mut thread = None;
        if own.0.is_some() {
            let run = move || drop(own.0.as_ref().map(|runtime| runtime.block_on(task)));
            let builder = thread::Builder::new().name("mainspring-ws".to_owned());
            thread = Some(without_signals(|| builder.spawn(run))?);
        }
        Ok(Self { runtime, stop, thread })
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        // A user's waker can run on that thread, and drop the worker there.
        if let Some(thread) =
            self.thread.take().filter(|it| it.thread().id() != thread::current().id())
        {
            drop(thread.join());
        }
    }
}
