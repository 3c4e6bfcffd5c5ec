//! Threads that send as fast as they can, to one receiver.

use mainspring::{Engine, Sender};

use crate::load::{Count, LONG, SHORT, fan_in, flood, reader, shared_lane};

pub(crate) fn send_by(mut sender: Sender<u64>) -> impl FnMut(u64) + Send {
    move |number| sender.send(number).unwrap()
}

pub(crate) fn one_to_one(engine: Engine) -> f64 {
    let (sender, receiver) = engine.channel();
    flood(SHORT, [send_by(sender)], [reader(receiver)], 1)
}

/// Both threads move 32 messages in one call.
pub(crate) fn batches() -> f64 {
    const BATCH: usize = 32;
    let (mut sender, mut receiver) = Engine::new().channel();
    let send = move |number| assert_eq!(sender.send_batch([number; BATCH]).ok(), Some(BATCH));
    let read = move || {
        let mut count = Count::default();
        while receiver.handle_batch(BATCH, |_, number| count.add(number)).is_ok() {}
        count
    };
    flood(SHORT, [send], [read], BATCH) / BATCH as f64
}

/// Each message has 256 bytes, and a destructor.
pub(crate) fn strings() -> f64 {
    let (mut sender, mut receiver) = Engine::new().channel();
    let send = move |number| sender.send((String::new(), [number; 29])).unwrap();
    let read = move || Count::of(receiver.messages().map(|(_, (_, numbers))| numbers[28]));
    flood(SHORT, [send], [read], 1)
}

pub(crate) fn many_to_one(threads: usize) -> f64 {
    let (senders, receiver) = fan_in(threads);
    flood(LONG, senders.into_iter().map(send_by), [reader(receiver)], 1)
}

pub(crate) fn shared_sender(threads: usize, slots: usize) -> f64 {
    let (senders, receiver) = shared_lane(threads, slots);
    let senders = senders.into_iter().map(|sender| move |number| sender.send(number).unwrap());
    flood(LONG, senders, [reader(receiver)], 1)
}

/// Workers take jobs from a `SharedReceiver`. While the program holds its progress, it tracks each job.
pub(crate) fn jobs(workers: usize, holds_progress: bool) -> f64 {
    let (sender, mut receiver) = Engine::new().channel();
    let _progress = holds_progress.then(|| receiver.progress());
    let workers = vec![receiver.into_shared(); workers].into_iter();
    let workers = workers.map(|jobs| move || Count::of(jobs.messages().map(|(_, job)| job)));
    flood(LONG, [send_by(sender)], workers, 1)
}

/// Each message is sent by its own clone of a `SharedSender`.
pub(crate) fn clone_per_message() -> f64 {
    let (sender, receiver) = Engine::new().channel();
    let sender = sender.into_shared();
    flood(SHORT, [move |number| sender.clone().send(number).unwrap()], [reader(receiver)], 1)
}
