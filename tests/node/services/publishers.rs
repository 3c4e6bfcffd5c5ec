//! Each job begins, and is sent only a few times, whatever other publishers and the workers do.

use std::thread;
use std::time::{Duration, Instant};

use mainspring::node::Topic;

use super::{far_and_near, next, until, worker};
use crate::support::{LONG, done, pair};

/// Longer than a job waits before it can be recalled.
const RECALL: Duration = Duration::from_millis(250);

/// Returns how often a node has sent a job to the workers on other nodes.
fn sent(jobs: &Topic<u32>) -> u64 {
    jobs.stats().subscribers.iter().map(|subscriber| subscriber.sent).sum()
}

fn held(jobs: &Topic<u32>) -> Vec<u64> {
    jobs.stats().pools[0].workers.iter().map(|worker| worker.held).collect()
}

#[test]
fn the_job_of_a_quiet_publisher_begins_beside_a_backlog() {
    const PREFETCH: usize = 32;
    let (here, there) = pair();
    let mut workers = [(); 3].map(|()| worker(&there, "a", PREFETCH));
    let [quiet, busy] = [&here, &there].map(|node| node.topic::<u32>("jobs").unwrap());
    done(quiet.wait_for_subscribers(3)).unwrap();
    busy.broadcaster().send_batch([0; 1000]).unwrap();
    until(|| workers.iter().all(|worker| worker.len() == PREFETCH));

    quiet.publisher().send(1).unwrap();
    until(|| workers.iter().any(|worker| worker.len() > PREFETCH));
    let has_begun = (0..3 * (PREFETCH + 1)).any(|turn| {
        // The work of a job. A whole queue takes longer than a job waits before it can be recalled.
        thread::sleep(RECALL / PREFETCH as u32);
        next(&mut workers[turn % 3]).message == 1
    });
    assert!(has_begun);
    assert_eq!(sent(&quiet), 1);
}

#[test]
fn a_time_limit_withdraws_no_job() {
    let (here, there) = pair();
    let jobs = here.topic_options().job_timeout(8 * RECALL).open::<u32>("jobs").unwrap();
    let (mut inbox, mut publisher) = (worker(&there, "a", 64), jobs.publisher());
    (0..20).for_each(|job| publisher.send(job).unwrap());
    for expected in 0..20 {
        assert_eq!(next(&mut inbox).message, expected);
        // The work of a job.
        thread::sleep(RECALL / 5);
    }
    assert_eq!(sent(&jobs), 20);
}

#[test]
fn a_job_stops_moving_between_workers_that_poll() {
    let (here, there) = pair();
    let mut workers = [(); 2].map(|()| worker(&there, "a", 1));
    let jobs = here.topic::<u32>("jobs").unwrap();
    done(jobs.wait_for_subscribers(2)).unwrap();
    jobs.publisher().send(7).unwrap();

    // Only the worker without the job ever looks, and so the job moves each time. Only time shows that it stays.
    let mut moved_at = Vec::new();
    let mut holder = 0;
    until(|| workers.iter().position(|it| !it.is_empty()).map(|it| holder = it).is_some());
    while moved_at.len() < 3 {
        let other = &mut workers[1 - holder];
        assert!(other.try_recv().is_err());
        until(|| !other.is_empty());
        moved_at.push(Instant::now());
        holder = 1 - holder;
    }
    assert!(moved_at[2] - moved_at[1] > Duration::from_millis(1500), "{moved_at:?}");
    assert_eq!((next(&mut workers[holder]).message, sent(&jobs)), (7, 4));
}

#[test]
fn the_job_of_a_quiet_publisher_leaves_a_stuck_worker_while_no_worker_is_idle() {
    let (here, there) = pair();
    let (stuck, quiet) = (worker(&there, "a", 4), here.topic::<u32>("jobs").unwrap());
    quiet.publisher().send(1).unwrap();
    until(|| !stuck.is_empty());

    let mut busy = worker(&there, "a", 4);
    let mut backlog = there.topic::<u32>("jobs").unwrap().publisher();
    (0..20).for_each(|_| backlog.send(0).unwrap());
    until(|| {
        backlog.send(0).unwrap();
        until(|| !busy.is_empty());
        next(&mut busy).message == 1
    });
    assert_eq!(sent(&quiet), 2);
}

#[test]
fn a_repeat_that_leaves_a_stuck_worker_begins_under_a_backlog() {
    let (here, there) = pair();
    let jobs = here.topic_options().linger(LONG).open::<u32>("jobs").unwrap();
    let (mut lost, mut publisher) = (worker(&there, "a", 1), jobs.publisher());
    publisher.send(1).unwrap();
    next(&mut lost);
    drop(lost);
    let stuck = worker(&there, "a", 1);
    until(|| !stuck.is_empty());

    (0..50).for_each(|_| publisher.send(0).unwrap());
    let mut busy = worker(&there, "a", 16);
    until(|| {
        // The work of a job. The worker's queue stays longer than what it finishes in a tick.
        thread::sleep(RECALL / 10);
        publisher.send(0).unwrap();
        next(&mut busy).message == 1
    });
}

#[test]
fn each_worker_that_joins_gets_one_of_the_recalled_jobs() {
    far_and_near(|here, there| {
        let (mut first, jobs) = (worker(there, "a", 64), here.topic::<u32>("jobs").unwrap());
        let mut publisher = jobs.publisher();
        (0..41).for_each(|job| publisher.send(job).unwrap());
        assert_eq!(next(&mut first).message, 0);
        until(|| first.len() == 40);

        // Each worker stays in its first job. One more may wait there, and the others wait in the pool.
        let mut workers = vec![first];
        for _ in 0..5 {
            workers.push(worker(there, "a", 64));
            next(workers.last_mut().unwrap());
            assert!(held(&jobs).iter().all(|held| *held <= 2), "{:?}", held(&jobs));
        }
    });
}

#[test]
fn the_statistics_show_the_jobs_that_wait_at_a_worker() {
    far_and_near(|here, there| {
        let (mut inbox, jobs) = (worker(there, "a", 64), here.topic::<u32>("jobs").unwrap());
        let (mut publisher, began) = (jobs.publisher(), Instant::now());
        (0..3).for_each(|job| publisher.send(job).unwrap());
        let pool = || jobs.stats().pools.remove(0);

        for waiting in [2, 1] {
            next(&mut inbox);
            until(|| pool().waiting == waiting && pool().oldest > RECALL);
            assert!(pool().oldest <= began.elapsed() + Duration::from_millis(2));
        }
        next(&mut inbox);
        until(|| (pool().waiting, pool().oldest) == (0, Duration::ZERO));
    });
}
