//! The trials, for either library. Their threads end with the process.

use std::io::{BufRead, BufReader};
use std::mem::forget;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use futures_util::{FutureExt, Sink, SinkExt, Stream, StreamExt};
use gauge::Better::{Less, More};
use pollster::block_on;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use tokio::runtime::{Builder, Handle};

use super::{Exchange, ObjectState, connect, dial, listen};
use crate::Trial;

pub(crate) const ALL: &[Trial] = &[
    Trial::timed("million states/s, no reader polls", More, || publish(0)),
    Trial::timed("million states/s, four reading threads", More, || publish(4)),
    Trial::timed("ns to create and drop an object, among 10", Less, || churn(10)),
    Trial::timed("the same, among 100,000", Less, || churn(100_000)),
    Trial::timed("remote: states/s of the slowest of 1,000 busy objects", More, flood),
    Trial::timed("remote: µs from exposer to reader", Less, || latency(remote())),
    Trial::timed("router: µs from exposer to reader", Less, || latency(routed())),
    Trial::timed("router: states/s to 100 clients together, of one busy object", More, || {
        fan_out(1)
    }),
    Trial::timed("the same, of 100 busy objects", More, || fan_out(100)),
    Trial::memory(
        "router: bytes of each of 2,000 idle clients, which observe an object",
        idle_clients,
    ),
    Trial::memory("bytes of an observed object, named `{\"id\":7}`", || {
        memory(|id| json!({"id": id}), false)
    }),
    Trial::memory("the same, with its exposer and a state", || {
        memory(|id| json!({"id": id}), true)
    }),
    Trial::memory("bytes of an observed object, named `7`", || memory(Value::from, false)),
    Trial::memory("bytes lost by each of a million dropped objects", leak),
];

type State = ObjectState<Arc<Vec<u8>>>;

fn data() -> Arc<Vec<u8>> {
    Arc::new(vec![7; 100])
}

/// The contract stays until the process ends, on the heap, where it counts as memory.
fn first<S: Stream + Unpin + 'static>(contract: S) -> S::Item {
    block_on(Box::leak(Box::new(contract)).next()).expect("a contract does not end")
}

fn observe<N: Into<Value>>(exchange: &Exchange, object: N) -> impl Stream<Item = State> + use<N> {
    first(exchange.object_observe_contract((object,)).build())
}

fn expose<N: Into<Value>>(exchange: &Exchange, object: N) -> impl Sink<State> + use<N> {
    first(exchange.object_expose_contract((object,)).build())
}

fn send(sink: &mut (impl Sink<State> + Unpin), data: Arc<Vec<u8>>) {
    assert!(matches!(sink.send(ObjectState::new(data)).now_or_never(), Some(Ok(()))));
}

/// How often a second the work is done.
fn rate(millis: u64, mut work: impl FnMut(u32)) -> f64 {
    let (began, mut done) = (Instant::now(), 0);
    while began.elapsed() < Duration::from_millis(millis) {
        (done..done + 1000).for_each(&mut work);
        done += 1000;
    }
    f64::from(done) / began.elapsed().as_secs_f64()
}

fn publish(readers: usize) -> f64 {
    let (exchange, data) = (Exchange::new(), data());
    let _idle = (readers == 0).then(|| observe(&exchange, 0));
    for _ in 0..readers {
        let stream = observe(&exchange, 0);
        thread::spawn(move || block_on(stream.count()));
    }
    let mut sink = expose(&exchange, 0);
    rate(100, |_| send(&mut sink, data.clone())) / 1e6
}

/// By how many whole bytes each call lets the process grow.
fn growth(calls: u32, work: impl FnMut(u32)) -> f64 {
    let resident = || {
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse::<f64>().ok()
    };
    let before = resident();
    (0..calls).for_each(work);
    before.zip(resident()).map_or(f64::NAN, |(before, after)| {
        ((after - before) * 1024.0 / f64::from(calls)).round().max(0.0)
    })
}

fn memory(name: fn(u32) -> Value, is_exposed: bool) -> f64 {
    let exchange = Exchange::new();
    growth(100_000, |object| {
        let stream = Box::leak(Box::new(observe(&exchange, name(object))));
        if is_exposed {
            send(Box::leak(Box::new(expose(&exchange, name(object)))), data());
        }
        assert_eq!(stream.next().now_or_never().is_some(), is_exposed);
    })
}

fn create_and_drop(exchange: &Exchange, object: u32) {
    drop(exchange.object_observe_contract((u32::MAX - object,)).build());
}

fn leak() -> f64 {
    let exchange = Exchange::new();
    (0..20_000).for_each(|object| create_and_drop(&exchange, object));
    growth(1_000_000, |object| create_and_drop(&exchange, object))
}

fn churn(standing: u32) -> f64 {
    let exchange = Exchange::new();
    (0..standing).for_each(|object| forget(observe(&exchange, object)));
    1e9 / rate(80, |object| create_and_drop(&exchange, object))
}

/// A runtime on a thread of its own.
fn runtime() -> Handle {
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let handle = runtime.handle().clone();
    thread::spawn(move || runtime.block_on(std::future::pending::<()>()));
    handle
}

/// Two exchanges with a relay between them. Each of the three has a thread.
fn remote() -> ([Exchange; 2], [Handle; 2]) {
    let [relay, near, far] = [(); 3].map(|()| runtime());
    (connect(&relay, [&near, &far]), [near, far])
}

/// Two clients of a router. Each of the three has a thread.
fn routed() -> ([Exchange; 2], [Handle; 2]) {
    let ((_, url), ends) = (listen(&runtime()), [runtime(), runtime()]);
    (ends.each_ref().map(|runtime| dial(runtime, &url)), ends)
}

/// A client writes all objects, and pauses, so that it takes no core from the others.
fn fan_out(objects: u32) -> f64 {
    static READ: AtomicU32 = AtomicU32::new(0);
    let ((_, url), readers) = (listen(&runtime()), runtime());
    let mut streams = Vec::new();
    for client in (0..100).map(|_| dial(&readers, &url)) {
        streams.extend((0..objects).map(|object| observe(&client, object)));
    }
    let exposer = dial(&runtime(), &url);
    let mut sinks: Vec<_> = (0..objects).map(|object| expose(&exposer, object)).collect();
    sinks.iter_mut().for_each(|sink| send(sink, data()));
    for mut stream in streams {
        block_on(stream.next());
        readers.spawn(stream.map(|_| READ.fetch_add(1, Relaxed)).count());
    }

    let began = Instant::now();
    for round in (0_u32..).take_while(|_| began.elapsed() < Duration::from_millis(400)) {
        let data = Arc::new(round.to_le_bytes().repeat(25));
        sinks.iter_mut().for_each(|sink| send(sink, data.clone()));
        thread::sleep(Duration::from_micros(20 * u64::from(objects)));
    }
    f64::from(READ.load(Relaxed)) / began.elapsed().as_secs_f64()
}

/// The clients are in a second process of this trial, which finds the URL in its environment.
fn idle_clients() -> f64 {
    const CLIENTS: u32 = 2000;
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).ok();
    if let Ok(url) = std::env::var("PERF_ROUTER") {
        let runtime = runtime();
        for _ in 0..CLIENTS {
            block_on(Box::leak(Box::new(observe(&dial(&runtime, &url), 0))).next());
        }
        println!("all have the state");
        return std::io::stdin().lines().count() as f64;
    }

    let (router, url) = listen(&runtime());
    let (_observer, mut sink) = (observe(&router, 0), expose(&router, 0));
    send(&mut sink, data());
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args(std::env::args().skip(1)).env("PERF_ROUTER", url);
    let mut clients =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a process");
    let mut said = BufReader::new(clients.stdout.take().expect("a pipe")).lines();
    let bytes = growth(1, |_| assert!(said.next().is_some(), "the clients have failed"));
    clients.wait().expect("the process ends with its input");
    (bytes / f64::from(CLIENTS)).round()
}

fn flood() -> f64 {
    static READ: [AtomicU32; 1000] = [const { AtomicU32::new(0) }; 1000];
    let ([near, far], [_, runtime]) = remote();
    for (object, read) in (0..).zip(&READ) {
        runtime.spawn(observe(&far, object).map(|_| read.fetch_add(1, Relaxed)).count());
    }
    let mut sinks: Vec<_> = (0..1000).map(|object| expose(&near, object)).collect();
    let began = Instant::now();
    rate(500, |number| {
        send(&mut sinks[number as usize % 1000], number.to_le_bytes().repeat(25).into())
    });
    let slowest = READ.iter().map(|read| read.load(Relaxed)).min().unwrap_or(0);
    f64::from(slowest) / began.elapsed().as_secs_f64()
}

/// Half of the time that a state takes there and back.
fn latency(([near, far], runtimes): ([Exchange; 2], [Handle; 2])) -> f64 {
    let (mut questions, mut answers) = (observe(&far, 0), observe(&near, 1));
    let (mut ask, mut answer) = (expose(&near, 0), expose(&far, 1));
    runtimes[1].spawn(async move {
        while let Some(state) = questions.next().await {
            send(&mut answer, state.data);
        }
    });
    let asking = runtimes[0].spawn(async move {
        let mut times = Vec::new();
        for number in 0..2000_u32 {
            let (data, began) = (Arc::new(number.to_le_bytes().repeat(25)), Instant::now());
            send(&mut ask, data.clone());
            while answers.next().await.is_some_and(|state| state.data != data) {}
            times.push(began.elapsed().as_secs_f64() * 1e6 / 2.0);
        }
        gauge::median(times)
    });
    block_on(asking).expect("the task has not failed")
}
