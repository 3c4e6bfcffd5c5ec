//! A quiet close waits for a receiver without a `Progress` that still works on a message, but not for ever.

use std::sync::mpsc;
use std::task::Poll;
use std::thread;
use std::time::{Duration, Instant};

use mainspring::{Engine, Merge, Receiver};

use crate::support::executors::{counter, poll_once, poll_till_parked};
use crate::support::to_the_end;

const LONG: Duration = Duration::from_secs(600);

#[test]
fn the_result_of_the_last_request_is_received() {
    type Recv = fn(Receiver<u32>) -> Box<dyn FnMut() -> Option<u32>>;
    let forms: [Recv; 3] = [
        |mut inbox| Box::new(move || Some(inbox.recv().ok()?.1)),
        |inbox| {
            let mut merge = Merge::from(inbox);
            Box::new(move || Some(merge.recv().ok()?.1))
        },
        |inbox| {
            let shared = inbox.into_shared();
            Box::new(move || Some(shared.recv().ok()?.1))
        },
    ];
    for form in forms {
        to_the_end(move || {
            let engine = Engine::new();
            let ((mut requests, inbox), (mut results, outbox)) =
                (engine.channel(), engine.channel());
            let ((has_begun, begun), (go_on, may_go_on)) = (mpsc::channel(), mpsc::channel());
            thread::spawn(move || {
                for request in std::iter::from_fn(form(inbox)) {
                    has_begun.send(()).unwrap();
                    may_go_on.recv().unwrap();
                    results.send(request).unwrap();
                }
            });
            let writer = thread::spawn(move || outbox.into_iter().count());
            requests.send(7).unwrap();
            begun.recv().unwrap();

            let mut closing = Box::pin(engine.close_when_quiet_async(LONG));
            let (waker, _) = counter();
            (0..5).for_each(|_| assert!(matches!(poll_once(&mut closing, &waker), Poll::Pending)));
            go_on.send(()).unwrap();
            assert!(smol::future::block_on(closing).is_clean());
            assert_eq!(writer.join().unwrap(), 1);
        });
    }
}

#[test]
fn each_message_of_a_worker_has_a_second_of_its_own() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut sender, mut worker) = engine.channel();
        sender.send(0).unwrap();
        worker.recv().unwrap();
        let mut closing = Box::pin(engine.close_when_quiet_async(LONG));
        let (waker, _) = counter();
        assert!(poll_once(&mut closing, &waker).is_pending());

        // The second of the first message is over, but the worker has gone on to another one.
        thread::sleep(Duration::from_millis(1100));
        sender.send(1).unwrap();
        worker.recv().unwrap();
        assert!(poll_once(&mut closing, &waker).is_pending());
        sender.send(2).unwrap();
        worker.recv().unwrap();
        drop(worker);
        assert!(smol::future::block_on(closing).is_clean());
    });
}

#[test]
fn the_callers_own_receivers_cost_one_second_together() {
    to_the_end(|| {
        let engine = Engine::new();
        let mut channels: Vec<_> = (0..1000).map(|_| engine.channel()).collect();
        for (sender, receiver) in &mut channels {
            sender.send(()).unwrap();
            receiver.recv().unwrap();
        }
        let began = Instant::now();
        assert!(engine.close_when_quiet(LONG).is_clean());
        assert!((Duration::from_secs(1)..LONG / 2).contains(&began.elapsed()));
    });
}

#[test]
fn a_receiver_that_has_had_no_message_or_waits_for_one_costs_no_wait() {
    let engine = Engine::new();
    let ((_unused, _never_read), (mut sender, mut receiver)) =
        (engine.channel::<()>(), engine.channel());
    sender.send(()).unwrap();
    receiver.recv().unwrap();
    let (mut receiving, (waker, _)) = (receiver.recv_async(), counter());
    poll_till_parked(&mut receiving, &waker);
    let closed = poll_once(&mut Box::pin(engine.close_when_quiet_async(LONG)), &waker);
    assert!(matches!(closed, Poll::Ready(report) if report.is_clean()));
}

#[test]
fn the_report_counts_the_last_message_if_its_worker_has_panicked_at_it() {
    for (is_shared, panics_at) in [(false, 2), (false, 3), (true, 2), (true, 3)] {
        let engine = Engine::new();
        let (mut sender, mut receiver) = engine.channel();
        let _progress = receiver.progress();
        sender.send_batch(1..=2).unwrap();
        drop(sender);
        let worker = thread::spawn(move || {
            let mut jobs: Box<dyn Iterator<Item = _>> = match is_shared {
                true => Box::new(receiver.into_shared().into_iter()),
                false => Box::new(receiver.into_iter()),
            };
            jobs.find(|&(_, job)| job == panics_at);
            panic!("on purpose");
        });
        assert!(worker.join().is_err());
        assert_eq!(engine.close(LONG).discarded_before, u64::from(panics_at == 2));
    }
}
