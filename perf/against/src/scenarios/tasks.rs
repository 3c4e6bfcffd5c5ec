//! Tasks on two worker threads of tokio.

use std::time::Instant;

use mainspring::{Engine, Receiver};
use tokio::runtime::Builder;
use tokio::task::JoinSet;

use crate::load::{Count, SHORT, fan_in, shared_lane};

/// `repeat_until` for tasks.
async fn repeat_until(deadline: Instant, mut step: impl AsyncFnMut(u64)) -> Count {
    let mut calls = 0;
    while calls == 0 || Instant::now() < deadline {
        for number in calls..calls + 64 {
            step(number).await;
        }
        calls += 64;
    }
    Count::of(0..calls)
}

async fn read(mut receiver: Receiver<u64>) -> Count {
    let mut count = Count::default();
    while let Ok((_, number)) = receiver.recv_async().await {
        count.add(number);
    }
    count
}

/// Runs each sender and each reader as a task. Each reader has to get all messages. Returns the nanoseconds for one.
fn run<Sending: Future<Output = Count> + Send + 'static>(
    senders: impl IntoIterator<Item = impl FnOnce(Instant) -> Sending>,
    readers: impl IntoIterator<Item = impl Future<Output = Count> + Send + 'static>,
) -> f64 {
    Builder::new_multi_thread().worker_threads(2).build().unwrap().block_on(async {
        let readers = JoinSet::from_iter(readers);
        let began = Instant::now();
        let senders = JoinSet::from_iter(senders.into_iter().map(|send| send(began + SHORT)));
        let sent: Count = senders.join_all().await.into_iter().sum();
        sent.check(readers.len(), readers.join_all().await.into_iter().sum());
        sent.ns_each(began)
    })
}

pub(crate) fn many_to_one(tasks: usize) -> f64 {
    let (senders, receiver) = fan_in(tasks);
    let senders = senders.into_iter().map(|mut sender| {
        |end| repeat_until(end, async move |number| sender.send_async(number).await.unwrap())
    });
    run(senders, [read(receiver)])
}

pub(crate) fn shared_sender(tasks: usize, slots: usize) -> f64 {
    let (senders, receiver) = shared_lane(tasks, slots);
    let senders = senders.into_iter().map(|sender| {
        |end| repeat_until(end, async move |number| sender.send_async(number).await.unwrap())
    });
    run(senders, [read(receiver)])
}

pub(crate) fn broadcast(tasks: usize) -> f64 {
    let group = Engine::new().group();
    let members = Vec::from_iter((0..tasks).map(|_| read(group.subscribe())));
    let mut sender = group.broadcaster();
    drop(group);
    let send = async move |number| sender.send_async(number).await.unwrap();
    run([|end| repeat_until(end, send)], members)
}

pub(crate) fn round_trip() -> f64 {
    let engine = Engine::new();
    let (mut ask, mut questions) = engine.channel();
    let (mut answer, mut answers) = engine.channel();
    let call = async move |number| {
        ask.send_async(number).await.unwrap();
        assert_eq!(answers.recv_async().await.unwrap().1, number);
    };
    let serve = async move {
        let mut count = Count::default();
        while let Ok((_, number)) = questions.recv_async().await {
            count.add(number);
            answer.send_async(number).await.unwrap();
        }
        count
    };
    run([|end| repeat_until(end, call)], [serve])
}
