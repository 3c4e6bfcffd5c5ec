//! The peers' side of each scenario: async-backplane for devices, kameo for restarts.

use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use async_backplane::Device;
use async_backplane::LinkMode::Monitor;
use kameo::actor::{Actor, ActorRef, Spawn};
use kameo::error::Infallible;
use kameo::message::{Context, Message};
use tokio::sync::Notify;

use super::{COUNT, Measures, fail, time, time_each, time_on_tokio};

pub(super) const MEASURES: Measures = [
    || time_each(|| drop(black_box(Device::new()))),
    || time_each(monitor_once),
    fan_out,
    || time_on_tokio(restart(true)),
    || time_on_tokio(restart(false)),
];

fn monitor_once() {
    let (watcher, target) = black_box((Device::new(), Device::new()));
    watcher.link(&target, Monitor);
    drop(target);
    assert!(watcher.receive().is_some());
}

/// The watchers link by line, as watchers in other tasks have to.
fn fan_out() -> Duration {
    let target = Device::new();
    let watchers: Vec<_> = (0..COUNT).map(|_| Device::new()).collect();
    for watcher in &watchers {
        watcher.link_line(target.line(), Monitor).expect("the target lives");
    }
    let taken = time(|| drop(target));
    assert!(watchers.iter().all(|watcher| watcher.receive().is_some()));
    taken
}

struct Root;

/// Each life starts and then fails, but for the last. An actor that has started runs only for a
/// message, so it sends itself one.
struct Worker(Arc<Lives>);

struct Lives {
    panics: bool,
    count: AtomicU32,
    done: Notify,
}

impl Actor for Root {
    type Args = ();
    type Error = Infallible;

    async fn on_start((): (), _: ActorRef<Self>) -> Result<Self, Infallible> {
        Ok(Self)
    }
}

impl Actor for Worker {
    type Args = Arc<Lives>;
    type Error = Infallible;

    async fn on_start(lives: Arc<Lives>, itself: ActorRef<Self>) -> Result<Self, Infallible> {
        if lives.count.fetch_add(1, Relaxed) < COUNT {
            itself.tell(()).try_send().expect("the mailbox is empty");
        } else {
            lives.done.notify_one();
        }
        Ok(Self(lives))
    }
}

impl Message<()> for Worker {
    type Reply = Result<(), &'static str>;

    async fn handle(&mut self, (): (), _: &mut Context<Self, Self::Reply>) -> Self::Reply {
        fail(self.0.panics)
    }
}

async fn restart(panics: bool) {
    let lives = Arc::new(Lives { panics, count: AtomicU32::new(0), done: Notify::new() });
    let root = Root::spawn(());
    let worker = Worker::supervise(&root, lives.clone());
    let _worker = worker.restart_limit(COUNT + 1, Duration::from_secs(3600)).spawn().await;
    lives.done.notified().await;
}
