//! `Engine::close_when_quiet`: workers that send on can finish.

use std::thread;
use std::time::Duration;

use mainspring::{Engine, Sender};

use super::{LONG, drives};
use crate::support::to_the_end;

/// Goal: what the first message leads to is received, too. Method: a ring of workers passes each number on until it is
/// zero, and the engine is closed at once, on each drive.
#[test]
fn chains_of_messages_end_before_the_close() {
    const WORKERS: usize = 3;
    for drive in drives().into_iter().take(3) {
        to_the_end(move || {
            let engine = Engine::builder().drive(drive).build().unwrap();
            let (senders, receivers): (Vec<Sender<u32>>, Vec<_>) =
                (0..WORKERS).map(|_| engine.channel()).unzip();
            let mut first = senders[0].new_lane();
            let mut progress = Vec::new();
            let workers: Vec<_> = (receivers.into_iter().enumerate())
                .map(|(index, mut rx)| {
                    progress.push(rx.progress());
                    let mut next = senders[(index + 1) % WORKERS].new_lane();
                    thread::spawn(move || {
                        let mut ended = 0;
                        for (_, n) in rx.messages() {
                            match n {
                                0 => ended += 1,
                                n => next.send(n - 1).unwrap(),
                            }
                        }
                        ended
                    })
                })
                .collect();
            first.send_batch([300; 20]).unwrap();
            let report = engine.close_when_quiet(LONG);
            assert!(report.is_clean(), "{report}");
            drop((first, senders));
            assert_eq!(workers.into_iter().map(|worker| worker.join().unwrap()).sum::<u32>(), 20);
        });
    }
}

/// Goal: an engine that is never quiet closes when the time is up.
#[test]
fn a_busy_engine_closes_in_time() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut rx) = engine.channel();
        let progress = rx.progress();
        let mut again = tx.new_lane();
        tx.send(()).unwrap();
        let worker = thread::spawn(move || {
            while rx.recv().is_ok() && again.send(()).is_ok() {}
            rx
        });
        drop(engine.close_when_quiet(Duration::from_millis(20)));
        assert!(tx.send(()).is_err());
        drop((progress, worker.join().unwrap()));
    });
}
