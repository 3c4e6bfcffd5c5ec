//! Mainspring's side of each scenario.

use std::hint::black_box;
use std::time::Duration;

use mainspring::supervise::{AutoShutdown, Child, Device, LinkMode, Reason, Restart, Supervisor};
use tokio::runtime::Handle;

use super::{COUNT, Measures, fail, time, time_each, time_on_tokio};

pub(super) const MEASURES: Measures =
    [create, monitor, fan_out, || restart(true), || restart(false)];

fn create() -> Duration {
    time_each(|| drop(black_box(Device::new())))
}

fn monitor() -> Duration {
    time_each(|| {
        let (watcher, target) = black_box((Device::new(), Device::new()));
        watcher.link(&target, LinkMode::Monitor);
        drop(target);
        assert!(watcher.receive().is_some());
    })
}

fn fan_out() -> Duration {
    let target = Device::new();
    let watchers: Vec<_> = (0..COUNT).map(|_| Device::new()).collect();
    watchers.iter().for_each(|watcher| watcher.link(&target.line(), LinkMode::Monitor));
    let taken = time(|| drop(target));
    assert!(watchers.iter().all(|watcher| watcher.receive().is_some()));
    taken
}

/// Each life starts and then fails, but for the last.
fn restart(panics: bool) -> Duration {
    let worker = Child::task("worker", move |cx| async move {
        if cx.restarts() < COUNT.into() { fail(panics) } else { Ok(()) }
    });
    let tree = Supervisor::builder("root")
        .intensity(COUNT, Duration::from_secs(3600))
        .auto_shutdown(AutoShutdown::AnySignificant)
        .child(worker.restart(Restart::Transient).significant());
    time_on_tokio(async {
        let tree = tree.start(&Handle::current()).await.expect("the tree starts");
        assert_eq!(tree.ended().await.reason, Reason::Returned);
    })
}
