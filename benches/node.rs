//! What a topic costs between two nodes on the loopback interface: one message at a time, and many at once.

use bytes::Bytes;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use mainspring::Engine;
use mainspring::node::{Node, Secret};

criterion_group!(benches, node);
criterion_main!(benches);

fn node(c: &mut Criterion) {
    let builder = Node::builder().secret(Secret::generate()).listen("127.0.0.1:0");
    let there = builder.clone().start(&Engine::new()).expect("a port is free");
    let here = builder.join([there.address().to_string()]);
    let here = here.start(&Engine::new()).expect("a port is free");
    let open = |node: &Node| node.topic::<Bytes>("messages").expect("the name is valid");
    let mut subscriber = open(&there).subscribe().expect("the node runs");
    let mut publisher = open(&here).publisher();
    let message = Bytes::from_static(&[7; 64]);

    let mut group = c.benchmark_group("node");
    // The lanes hold this many, so one thread can send them all before it receives.
    for count in [1, 512] {
        group.throughput(Throughput::Elements(count));
        group.bench_function(BenchmarkId::new("send and receive 64 bytes", count), |b| {
            b.iter(|| {
                (0..count).for_each(|_| publisher.send(message.clone()).expect("the node runs"));
                (0..count).for_each(|_| _ = subscriber.recv().expect("the node runs"));
            });
        });
    }
    group.finish();
}
