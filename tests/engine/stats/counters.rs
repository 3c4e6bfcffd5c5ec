//! No counter of the engine or of a receiver ever falls: a monitor would take that for a restart.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use crate::support::{engines, to_the_end, until};
use mainspring::{Drive, Engine, Stats, parts};

/// Asserts that no counter of an engine has fallen between two reports.
#[track_caller]
fn assert_no_fall(before: &Stats, after: &Stats) {
    let counters = |stats: &Stats| {
        [stats.clock.get(), stats.passes, stats.short_ways, stats.kicks, stats.discarded]
    };
    let pairs = counters(before).into_iter().zip(counters(after));
    assert!(pairs.into_iter().all(|(before, after)| before <= after), "{before:?}\n{after:?}");
}

/// Goal: the counts of passes outlive the engine. Method: a report before the end and two after it; the engine is
/// closed, or a pass has panicked.
#[test]
fn the_end_of_an_engine_resets_no_counter() {
    for (nth, engine) in engines().into_iter().chain(engines()).enumerate() {
        to_the_end(move || {
            let (mut tx, mut rx) = engine.channel();
            for n in 0..100 {
                tx.send(n).unwrap();
                rx.recv().unwrap();
            }
            let before = engine.stats();
            assert!(before.passes > 0);
            if nth < 3 {
                assert!(engine.close(Duration::ZERO).is_clean());
            } else {
                parts::poison(&engine);
            }
            let after = engine.stats();
            assert_no_fall(&before, &after);
            assert_no_fall(&after, &engine.stats());
        });
    }
}

/// Reports while it is dropped.
struct Reporter {
    engine: Engine,
    report: Arc<OnceLock<Stats>>,
}

impl Drop for Reporter {
    fn drop(&mut self) {
        self.report.set(self.engine.stats()).ok();
    }
}

/// Goal: a message that returns to its sender never counts as discarded, not even for a moment. Method: a receiver
/// leaves two messages; the first reports when it is dropped, and the sender of the second waits for its number.
#[test]
fn a_leaving_receiver_counts_no_message_that_returns() {
    to_the_end(|| {
        let engine = Engine::builder().drive(Drive::manual(|| {})).build().unwrap();
        let report = Arc::default();
        let reporter = |report: &Arc<OnceLock<Stats>>| Reporter {
            engine: engine.clone(),
            report: report.clone(),
        };
        let (mut tx, rx) = engine.channel();
        let (mut stamping, value) = (tx.new_lane(), reporter(&Arc::default()));
        tx.send(reporter(&report)).unwrap();
        let returned = thread::spawn(move || stamping.send_stamped(value).is_err());
        until(|| engine.stats().receivers[0].depth == 2);
        drop(rx);
        assert!(returned.join().unwrap());
        let after = engine.stats();
        assert_no_fall(report.get().unwrap(), &after);
        assert_eq!(after.discarded, 1);
    });
}

/// Goal: what a member has received is counted once, and stays counted when it joins, is removed, and joins again.
/// Method: a receiver that does so all the time, in the lane of a broadcaster whose positions are far higher than what
/// the receiver gets; a second thread asks for reports.
#[test]
fn the_count_of_a_member_never_falls() {
    const ROUNDS: u64 = 3_000;
    to_the_end(|| {
        let engine = Engine::new();
        let (group, mut rx) = (engine.group(), engine.receiver::<u64>());
        let _source = engine.sender(&rx.address()).unwrap(); // without one, the receiver closes
        let mut all = group.broadcaster();
        (0..1_000_000).step_by(1000).for_each(|n| drop(all.send_batch(n..n + 1000)));
        let (asked, done) = (AtomicU64::new(0), AtomicBool::new(false));
        thread::scope(|scope| {
            scope.spawn(|| {
                let mut before = 0;
                while !done.load(SeqCst) {
                    let received = engine.stats().receivers[0].received;
                    assert!(before <= received && received <= 2 * ROUNDS, "{before}, {received}");
                    before = received;
                    asked.fetch_add(1, SeqCst);
                }
            });
            let mut received = 0;
            for n in 0..ROUNDS {
                group.join(&rx.address()).unwrap();
                all.send_batch([n, n]).unwrap();
                all.stamped().unwrap();
                received += u64::from(rx.try_recv().is_ok());
                if n % 2 == 0 {
                    group.remove(&rx.address());
                } else {
                    group.leave(&rx.address());
                }
                while rx.try_recv().is_ok() {
                    received += 1;
                }
            }
            until(|| asked.load(SeqCst) > 0);
            done.store(true, SeqCst);
            assert_eq!(engine.stats().receivers[0].received, received);
        });
    });
}
