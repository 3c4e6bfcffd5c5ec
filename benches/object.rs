//! What a shared object costs within a process: a new state, and the election of an exposer for a new object.

use criterion::{Criterion, criterion_group, criterion_main};
use mainspring::object::{Exchange, ObjectState};

criterion_group!(benches, object);
criterion_main!(benches);

fn object(c: &mut Criterion) {
    let exchange = Exchange::new();
    let state: ObjectState = ObjectState::new(vec![7; 64].into());
    let mut group = c.benchmark_group("object");

    group.bench_function("publish and read 64 bytes", |b| {
        let mut observer = exchange.object_observe_contract(("state",)).build();
        let mut exposer = exchange.object_expose_contract(("state",)).build();
        let sink = exposer.recv().expect("the only exposer is elected");
        let mut states = observer.recv().expect("the exchange is open");
        b.iter(|| {
            sink.publish(state.clone()).expect("the exposer stays elected");
            states.recv().expect("the exchange is open")
        });
    });
    group.bench_function("two contracts, and their election", |b| {
        b.iter(|| {
            let _observer = exchange.object_observe_contract(("new",)).build();
            let mut exposer = exchange.object_expose_contract(("new",)).build();
            exposer.recv().expect("the only exposer is elected")
        });
    });
    group.finish();
}
