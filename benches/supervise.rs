//! What supervision costs: a link with its report, and the life of a small tree.

use criterion::{Criterion, criterion_group, criterion_main};
use futures_util::{FutureExt, StreamExt};
use mainspring::supervise::{Child, Device, LinkMode, Supervisor};

criterion_group!(benches, supervise);
criterion_main!(benches);

fn supervise(c: &mut Criterion) {
    let mut group = c.benchmark_group("supervise");
    group.bench_function("link, end, report", |b| {
        let mut watcher = Device::new();
        b.iter(|| {
            let worker = Device::new();
            watcher.link(&worker, LinkMode::Monitor);
            drop(worker);
            watcher.next().now_or_never().flatten().expect("the end is reported at once")
        });
    });
    group.bench_function("start and stop a tree of 8 tasks", |b| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let runtime = runtime.expect("the system has timers");
        b.iter(|| {
            let children = (0..8).map(|n| Child::task(format!("child {n}"), |cx| cx.stopping()));
            let tree = children.fold(Supervisor::builder("root"), |tree, child| tree.child(child));
            runtime.block_on(async {
                tree.start(runtime.handle()).await.expect("no child fails").stop().await
            })
        });
    });
    group.finish();
}
