//! A stuck or lost worker does not use up the limits of its pool, and the limits hide no job.

use std::time::{Duration, Instant};

use bytes::Bytes;
use mainspring::Receiver;
use mainspring::node::{Node, Slow};

use super::{QUICK_KEY, STUCK_KEY, far_and_near, next, until};
use crate::support::{LONG, done, pair};

fn worker(node: &Node, id: &str, prefetch: usize) -> Receiver<Bytes> {
    let jobs = node.topic::<Bytes>("jobs").unwrap();
    jobs.subscribe_options().pool("a").id(id).prefetch(prefetch).open().unwrap()
}

/// A worker that finishes no job by asking for the next one, like a worker with many threads.
fn stage(node: &Node) -> Receiver<Bytes> {
    let mut stage = worker(node, "stage", 64);
    stage.stage();
    stage
}

fn job(len: usize) -> Bytes {
    vec![0; len].into()
}

#[test]
fn a_large_job_stops_no_other_thread_of_its_worker() {
    let (here, there) = pair();
    let (mut inbox, mut publisher) = (stage(&there), here.topic("jobs").unwrap().publisher());
    for len in [1 << 20, 1 << 20, 1] {
        publisher.send(job(len)).unwrap();
        assert_eq!(next(&mut inbox).len(), len);
    }
}

#[test]
fn new_jobs_do_not_wait_for_the_repeats_of_a_lost_worker() {
    far_and_near(|here, there| {
        let options = here.topic_options().linger(LONG).capacity(4).capacity_bytes(6400);
        let jobs = options.open("jobs").unwrap();
        let (mut lost, mut publisher) = (stage(there), jobs.publisher());
        for _ in 0..64 {
            publisher.send(job(99)).unwrap();
            next(&mut lost);
        }
        drop(lost);
        until(|| jobs.stats().pools[0].workers.is_empty());

        // The first repeat is never finished, so all others wait.
        let mut successor = stage(there);
        assert_eq!(next(&mut successor).len(), 99);
        for _ in 0..20 {
            publisher.send_timeout(job(50), LONG).unwrap();
            assert_eq!(next(&mut successor).len(), 50);
        }
    });
}

#[test]
fn the_bytes_at_stuck_workers_stop_no_other_worker() {
    for (stuck_workers, len) in [(1, 1000), (1, 10_000), (3, 1000)] {
        far_and_near(|here, there| {
            let jobs = here.topic_options().capacity_bytes(1000).open("jobs").unwrap();
            let mut publisher = jobs.publisher();
            let mut stuck = Vec::new();
            for number in 0..stuck_workers {
                stuck.push(worker(there, &format!("stuck {number}"), 64));
                publisher.send(job(len)).unwrap();
                next(&mut stuck[number]);
            }

            let mut quick = worker(there, "quick", 64);
            (0..50).for_each(|_| publisher.send(job(100)).unwrap());
            (0..50).for_each(|_| assert_eq!(next(&mut quick).len(), 100));
        });
    }
}

#[test]
fn a_stuck_worker_takes_no_patience_from_the_others() {
    const PATIENCE: Duration = Duration::from_secs(2);
    for bytes in [usize::MAX, 400] {
        let (here, there) = pair();
        let options = here.topic_options().slow(Slow::Skip).patience(PATIENCE);
        let jobs = options.capacity(8).capacity_bytes(bytes).open("jobs").unwrap();
        let (_stuck, mut quick) = (worker(&there, "stuck", 1), worker(&there, "quick", 1));
        done(jobs.wait_for_subscribers(2)).unwrap();

        let mut publisher = jobs.publisher();
        std::thread::spawn(move || {
            (0..20).for_each(|_| publisher.send_keyed(&STUCK_KEY, job(100)).unwrap());
            (0..200).for_each(|_| publisher.send_keyed(&QUICK_KEY, job(50)).unwrap());
        });
        (0..200).for_each(|_| assert_eq!(next(&mut quick).len(), 50));
        assert!((11..20).contains(&jobs.stats().undelivered));
    }
}

#[test]
fn a_key_that_waits_for_its_stuck_former_owner_takes_no_patience_from_other_keys() {
    let (here, there) = pair();
    let options = here.topic_options().slow(Slow::Skip).patience(Duration::from_secs(1));
    let jobs = options.capacity(8).open("jobs").unwrap();
    let (mut stuck, mut publisher) = (worker(&there, "w", 1), jobs.publisher());
    publisher.send_keyed("held", job(1)).unwrap();
    next(&mut stuck);

    // The later process owns all keys of the id. A patience for each job would exceed `LONG`.
    let mut quick = worker(&here, "w", 1);
    done(jobs.wait_for_subscribers(2)).unwrap();
    let began = Instant::now();
    for _ in 0..100 {
        publisher.send_keyed("held", job(1)).unwrap();
        publisher.send_keyed("other", job(3)).unwrap();
        assert_eq!(next(&mut quick).len(), 3);
        assert!(began.elapsed() < LONG);
    }
}

#[test]
fn a_job_ages_in_the_lane_of_its_sender() {
    const AGE: Duration = Duration::from_millis(300);
    far_and_near(|here, there| {
        let jobs = here.topic_options().capacity_bytes(100).open("jobs").unwrap();
        let (mut inbox, mut publisher) = (worker(there, "a", 64), jobs.publisher());
        (0..4).for_each(|_| publisher.send(job(100)).unwrap());
        next(&mut inbox);
        let pool = || jobs.stats().pools.remove(0);
        until(|| pool().waiting == 3 && pool().oldest > AGE);

        // The jobs keep their age when the pool takes the first of them.
        next(&mut inbox);
        assert!(pool().oldest > AGE);
    });
}
