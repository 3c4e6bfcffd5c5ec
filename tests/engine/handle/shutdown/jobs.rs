//! A close waits for the jobs of a shared receiver whose progress the program holds.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use mainspring::{Closing, Engine, Progress, Reply, Sender, SharedReceiver};

use crate::support::executors::block_on;
use crate::support::{engines, to_the_end, until};

const SHORT: Duration = Duration::from_millis(20);

fn pool<T: Send + 'static>(engine: &Engine) -> (Sender<T>, SharedReceiver<T>, Progress) {
    let (tx, mut rx) = engine.channel();
    let progress = rx.progress();
    (tx, rx.into_shared(), progress)
}

fn is_unfinished(report: &Closing) -> bool {
    let is_only_unfinished = |left: &mainspring::Left| left.unfinished && left.unread == 0;
    !report.is_clean() && report.left.iter().all(is_only_unfinished)
}

#[test]
fn the_reply_of_a_worker_arrives_before_the_engine_closes() {
    for engine in engines() {
        to_the_end(move || {
            let (mut ask, asked, _progress) = pool::<Reply<u32>>(&engine);
            let (reply, mut answer) = engine.reply();
            ask.send(reply).unwrap();
            let (begun, has_begun) = mpsc::channel();
            thread::scope(|scope| {
                // The second worker waits for a job all the time.
                let workers = [0; 2].map(|_| {
                    scope.spawn(|| {
                        for (_, reply) in asked.messages() {
                            begun.send(()).unwrap();
                            until(|| ask.is_closed());
                            // The sleep is the work of the job. No event shows that `close` keeps waiting for it.
                            thread::sleep(SHORT);
                            reply.send(7).unwrap();
                        }
                    })
                });
                has_begun.recv().unwrap();
                assert!(engine.close(Duration::from_secs(60)).is_clean());
                for worker in workers {
                    worker.join().unwrap();
                }
            });
            assert_eq!(answer.wait().unwrap().1, 7);
        });
    }
}

#[test]
fn a_job_that_is_not_finished_in_time_is_reported() {
    let forms: [fn(&SharedReceiver<u32>) -> bool; 4] = [
        |rx| rx.recv().is_ok(),
        |rx| rx.try_recv().is_ok(),
        |rx| rx.recv_timeout(Duration::from_secs(60)).is_ok(),
        |rx| block_on(rx.recv_async()).is_ok(),
    ];
    for take in forms {
        let engine = Engine::new();
        let (mut tx, worker, _progress) = pool(&engine);
        tx.send_batch([1, 2]).unwrap();
        let other = worker.clone();
        assert!(take(&worker) && take(&other));
        // The later job is finished.
        assert!(other.try_recv().is_err());

        let report = engine.close(SHORT);
        assert!(is_unfinished(&report), "{report}");
        assert!(report.to_string().contains("not all handled"), "{report}");
    }
}

#[test]
fn a_job_is_finished_by_the_next_call_or_the_end_of_its_worker() {
    let workers: [fn(&SharedReceiver<u32>); 3] = [
        |rx| assert!(rx.recv().is_ok() && rx.try_recv().is_err()),
        |rx| assert!(rx.clone().recv().is_ok()),
        |rx| thread::scope(|scope| scope.spawn(|| assert!(rx.recv().is_ok())).join().unwrap()),
    ];
    for work in workers {
        let engine = Engine::new();
        let (mut tx, worker, _progress) = pool(&engine);
        tx.send(1).unwrap();
        work(&worker);
        assert!(engine.close(Duration::from_secs(60)).is_clean());
    }
}

#[test]
fn a_plain_receiver_reports_its_unfinished_message_too() {
    let engine = Engine::new();
    let (mut tx, mut rx) = engine.channel();
    let _progress = rx.progress();
    tx.send(1).unwrap();
    rx.recv().unwrap();
    assert!(is_unfinished(&engine.close(SHORT)));
}

#[test]
fn without_a_progress_a_job_is_finished_when_it_is_received() {
    let engine = Engine::new();
    let (mut tx, rx) = engine.channel();
    let worker = rx.into_shared();
    tx.send(1).unwrap();
    worker.recv().unwrap();
    assert!(engine.close(SHORT).is_clean());
}
