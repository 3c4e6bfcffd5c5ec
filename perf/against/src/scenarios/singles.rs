//! Single messages: each one is received before the next is sent.

use std::thread;

use mainspring::{Engine, Reply};

use crate::load::{lanes, time_each};
use crate::streams::send_by;

pub(crate) fn send_and_receive() -> f64 {
    let (mut sender, mut receiver) = Engine::new().channel();
    time_each(|number| {
        sender.send(number).unwrap();
        assert_eq!(receiver.recv().unwrap().1, number);
    })
}

/// A job of a `SharedReceiver` whose progress the program holds.
pub(crate) fn job_with_progress() -> f64 {
    let (mut sender, mut receiver) = Engine::new().channel();
    let _progress = receiver.progress();
    let jobs = receiver.into_shared();
    time_each(|number| {
        sender.send(number).unwrap();
        assert_eq!(jobs.recv().unwrap().1, number);
    })
}

pub(crate) fn round_trip() -> f64 {
    let engine = Engine::new();
    let (mut ask, questions) = engine.channel();
    let (answer, mut answers) = engine.channel();
    thread::spawn(|| questions.into_iter().map(|(_, number)| number).for_each(send_by(answer)));
    time_each(|number| {
        ask.send(number).unwrap();
        assert_eq!(answers.recv().unwrap().1, number);
    })
}

/// A round trip whose answer comes by a `Reply`.
pub(crate) fn reply() -> f64 {
    let engine = Engine::new();
    let (mut ask, questions) = engine.channel::<(u64, Reply<u64>)>();
    thread::spawn(|| {
        for (_, (number, reply)) in questions {
            reply.send(number).unwrap();
        }
    });
    time_each(|number| {
        let (reply, mut answer) = engine.reply();
        ask.send((number, reply)).unwrap();
        assert_eq!(answer.wait().unwrap().1, number);
    })
}

pub(crate) fn channel_per_message() -> f64 {
    let engine = Engine::new();
    time_each(|number| {
        let (sender, mut receiver) = engine.channel();
        send_by(sender)(number);
        assert_eq!(receiver.recv().unwrap().1, number);
    })
}

/// A clone of a `SharedSender` sends one message and is dropped, beside `silent` lanes that never send.
pub(crate) fn clone_per_message(silent: usize) -> f64 {
    let engine = Engine::new();
    let (sender, mut receiver) = engine.channel();
    let sender = sender.into_shared();
    let _silent = lanes(&engine, &receiver, silent);
    sender.send(0).unwrap();
    receiver.recv().unwrap();
    time_each(|number| {
        sender.clone().send(number).unwrap();
        assert_eq!(receiver.recv().unwrap().1, number);
    })
}

/// A new `Sender` sends one message and is dropped.
pub(crate) fn lane_per_message() -> f64 {
    let (sender, mut receiver) = Engine::new().channel();
    time_each(|number| {
        sender.new_lane().send(number).unwrap();
        assert_eq!(receiver.recv().unwrap().1, number);
        // The receiver finds that the sender has ended.
        assert!(receiver.try_recv().is_err());
    })
}
