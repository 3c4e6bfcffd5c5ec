//! `Tasks`: starts the tasks of a node, and knows when they have ended.

use std::pin::Pin;

use smallbox::SmallBox;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

/// Each type of message has tasks of its own types. With a box, a program has tokio's code for a task only once.
type Task = BoxFuture<'static, ()>;

pub(super) type BoxFuture<'a, R> = Pin<Box<dyn Future<Output = R> + Send + 'a>>;

/// The future of a call that is made for each message. It needs no allocation if it is no larger than `Space`.
pub(super) type InlineFuture<'a, R, Space> = SmallBox<dyn Future<Output = R> + Send + 'a, Space>;

/// Waits until something `holds`. Each change of that has to wake all waiters of `changed`.
pub(super) async fn wait_until(changed: &Notify, holds: impl Fn() -> bool) {
    loop {
        let change = changed.notified();
        if holds() {
            return;
        }
        change.await;
    }
}

pub(crate) struct Tasks {
    runtime: Handle,
    /// How many links have yet to end.
    links: watch::Sender<usize>,
    has_ended: watch::Sender<bool>,
}

impl Tasks {
    pub(super) fn new(runtime: Handle) -> Self {
        Self { runtime, links: watch::Sender::new(0), has_ended: watch::Sender::new(false) }
    }

    /// Runs a task until it is done, or the node ends.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    fn spawn_boxed(&self, task: Task) {
        let ended = self.ended();
        self.runtime.spawn(async move {
            tokio::select! {
                biased;
                () = ended => {}
                () = task => {}
            }
        });
    }

    /// Runs the task of a link. It ends by itself, after the connections.
    pub(crate) fn spawn_link(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed_link(Box::pin(task));
    }

    /// Counts a link that is being set up. The program can send to its subscriber, and leave, before its task starts.
    pub(crate) fn begin_link(&self) -> impl Sized + use<> {
        RunningLink::new(&self.links)
    }

    fn spawn_boxed_link(&self, task: Task) {
        let running = RunningLink::new(&self.links);
        self.runtime.spawn(async move {
            task.await;
            drop(running);
        });
    }

    /// Runs a task until it is done, also beyond the end of the node.
    pub(crate) fn spawn_detached<R: Send + 'static>(
        &self,
        task: impl Future<Output = R> + Send + 'static,
    ) -> JoinHandle<R> {
        self.runtime.spawn(Box::pin(task) as BoxFuture<'static, R>)
    }

    /// Waits until no link is left.
    pub(super) async fn links_ended(&self) {
        drop(self.links.subscribe().wait_for(|links| *links == 0).await);
    }

    /// Ends the node, and with it the tasks of [`spawn`](Self::spawn).
    pub(super) fn end(&self) {
        self.has_ended.send_replace(true);
    }

    /// Waits until the node has ended.
    pub(super) fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut has_ended = self.has_ended.subscribe();
        async move { drop(has_ended.wait_for(|has_ended| *has_ended).await) }
    }
}

/// Counts a link as long as it runs, also if its task panics.
struct RunningLink(watch::Sender<usize>);

impl RunningLink {
    fn new(links: &watch::Sender<usize>) -> Self {
        links.send_modify(|links| *links += 1);
        Self(links.clone())
    }
}

impl Drop for RunningLink {
    fn drop(&mut self) {
        self.0.send_modify(|links| *links -= 1);
    }
}
