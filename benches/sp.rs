//! What sockets cost within a process and over TCP on the loopback interface: a request with its reply, and a pipeline.

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use mainspring::sp::{Error, Pull, Push, Rep, Req, Session};

criterion_group!(benches, sp);
criterion_main!(benches);

const MESSAGE: &[u8] = &[7; 64];
/// The queues hold this many, so one thread can send them all before it receives.
const BATCH: u64 = 100;

fn sp(c: &mut Criterion) {
    for (transport, url) in [("inproc", "inproc://bench"), ("tcp", "tcp://127.0.0.1:0")] {
        requests(c, transport, url).expect("the sockets work");
        pipeline(c, transport, url).expect("the sockets work");
    }
}

fn requests(c: &mut Criterion, transport: &str, url: &str) -> Result<(), Error> {
    let mut session = Session::new()?;
    let (mut req, mut rep) = (session.create_socket::<Req>()?, session.create_socket::<Rep>()?);
    req.connect(rep.bind(url)?.url())?;
    let mut round_trip = || {
        req.send(MESSAGE)?;
        let request = rep.recv()?;
        rep.send(request.body)?;
        req.recv()
    };

    c.benchmark_group("sp").bench_function(BenchmarkId::new("request and reply", transport), |b| {
        b.iter(|| round_trip().expect("the sockets are open"));
    });
    Ok(())
}

fn pipeline(c: &mut Criterion, transport: &str, url: &str) -> Result<(), Error> {
    let mut session = Session::new()?;
    let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
    push.connect(pull.bind(url)?.url())?;
    let mut batch = || {
        (0..BATCH).try_for_each(|_| push.send(MESSAGE))?;
        (0..BATCH).try_for_each(|_| pull.recv().map(drop))
    };

    let mut group = c.benchmark_group("sp");
    group.throughput(Throughput::Elements(BATCH));
    group.bench_function(BenchmarkId::new("push and pull", transport), |b| {
        b.iter(|| batch().expect("the sockets are open"));
    });
    Ok(())
}
