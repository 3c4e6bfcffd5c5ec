//! A pool outlives its last worker, and its jobs wait for the next one.

use std::time::Duration;

use mainspring::node::{Ended, Node, Topic, Undeliverable};

use super::{far_and_near, next, until, worker};
use crate::support::{LONG, done, messages_of, pair, read_to_end};

fn lingering(node: &Node, time: Duration) -> Topic<u32> {
    node.topic_options().linger(time).open("jobs").unwrap()
}

#[test]
fn the_next_worker_gets_what_was_sent_without_a_worker() {
    far_and_near(|here, there| {
        let jobs = lingering(here, LONG);
        let (mut first, _auditor) = (worker(there, "a", 8), jobs.subscribe().unwrap());
        done(jobs.wait_for_subscribers(2)).unwrap();
        let mut publisher = jobs.publisher();
        publisher.send(0).unwrap();
        assert_eq!(next(&mut first).message, 0);
        drop(first);
        until(|| jobs.subscribers().len() == 1);

        (1..30).for_each(|job| publisher.send(job).unwrap());
        until(|| jobs.stats().pools[0].waiting == 30);
        assert!(jobs.stats().pools[0].oldest > Duration::ZERO);
        let mut second = worker(there, "a", 8);
        for expected in 0..30 {
            let job = next(&mut second);
            assert_eq!((job.message, job.repeats), (expected, u32::from(expected == 0)));
        }
        assert_eq!(jobs.stats().undelivered, 0);
    });
}

#[test]
fn the_jobs_are_undelivered_when_the_time_is_up() {
    far_and_near(|here, there| {
        let jobs = lingering(here, Duration::from_millis(50));
        let (mut undelivered, inbox) = (jobs.undelivered(), worker(there, "a", 1));
        jobs.publisher().send(7).unwrap();
        drop(inbox);
        assert_eq!(done(jobs.flush()).unwrap_err().undelivered, 1);
        let lost = undelivered.try_recv().unwrap().1;
        assert_eq!((lost.message, lost.reason), (7, Undeliverable::Ended(Ended::Dropped)));
    });
}

#[test]
fn a_pool_without_a_worker_gets_no_turn_and_no_key_beside_a_subscriber() {
    far_and_near(|here, there| {
        let jobs = lingering(here, LONG);
        let (inbox, mut other) = (worker(there, "a", 1), jobs.subscribe().unwrap());
        done(jobs.wait_for_subscribers(2)).unwrap();
        drop(inbox);
        until(|| jobs.stats().pools[0].workers.is_empty());

        let mut out = here.engine().outbox();
        let group = out.add_group(jobs.group()).unwrap();
        (0..20).for_each(|job| out.send_next(group, job).unwrap());
        (20..40).for_each(|job| out.send_keyed(group, &job, job).unwrap());
        assert!((0..40).map(|_| next(&mut other)).eq(0..40));
    });
}

#[test]
fn a_leaving_publisher_takes_the_first_worker_of_a_required_pool() {
    let (here, there) = pair();
    let jobs = here.topic_options().require_pool("a").open::<u32>("jobs").unwrap();
    let mut auditor = there.topic::<u32>("jobs").unwrap().subscribe().unwrap();
    let mut publisher = jobs.publisher();
    (0..10).for_each(|job| publisher.send(job).unwrap());
    assert!((0..10).map(|_| next(&mut auditor)).eq(0..10));
    assert!(auditor.try_recv().is_err());

    let left = here.leave(LONG);
    let mut inbox = worker(&there, "a", 2);
    assert!((0..10).map(|_| next(&mut inbox).message).eq(0..10));
    assert!(inbox.try_recv().is_err());
    assert!(done(left));
}

#[test]
fn leave_reports_the_jobs_of_a_required_pool_at_its_limit() {
    let (here, _there) = pair();
    let jobs = here.topic_options().require_pool("a").open::<u32>("jobs").unwrap();
    let mut undelivered = jobs.undelivered();
    jobs.broadcaster().send(7).unwrap();
    assert!(!done(here.leave(Duration::from_millis(50))));
    assert_eq!(messages_of(&mut undelivered), [7]);
}

#[test]
fn the_last_worker_ends_its_drain_while_jobs_keep_coming() {
    far_and_near(|here, there| {
        let jobs = lingering(here, LONG);
        let mut first = worker(there, "a", 2);
        done(jobs.wait_for_subscribers(1)).unwrap();
        let mut feed = jobs.broadcaster();
        let sender = std::thread::spawn(move || (0..5000).for_each(|job| feed.send(job).unwrap()));
        assert_eq!(next(&mut first).message, 0);

        let drained = there.topic::<u32>("jobs").unwrap().drain(&first);
        let count = read_to_end(&mut first).len() as u32 + 1;
        assert!(done(drained) && count < 5000);
        let mut second = worker(there, "a", 64);
        assert!((count..5000).all(|job| next(&mut second).message == job));
        sender.join().unwrap();
    });
}

#[test]
fn a_required_pool_outlasts_the_time_of_other_pools() {
    far_and_near(|here, there| {
        let options = here.topic_options().linger(Duration::ZERO).require_pool("a");
        let jobs = options.open::<u32>("jobs").unwrap();
        let mut undelivered = jobs.undelivered();
        let workers = (worker(there, "a", 1), worker(there, "b", 1));
        done(jobs.wait_for_subscribers(2)).unwrap();
        jobs.publisher().send(7).unwrap();
        drop(workers);
        assert_eq!(next(&mut undelivered).message, 7);
        until(|| jobs.stats().pools.iter().all(|pool| pool.workers.is_empty()));

        let mut late = worker(there, "a", 1);
        jobs.publisher().send(8).unwrap();
        assert_eq!([(); 2].map(|()| next(&mut late).message), [7, 8]);
        let missed = next(&mut undelivered);
        assert_eq!(
            (missed.message, missed.reason),
            (8, Undeliverable::NoWorker { pool: "b".to_owned() })
        );
    });
}

#[test]
fn flush_and_leave_wait_for_the_next_worker() {
    let (here, there) = pair();
    let (jobs, mut lost) = (lingering(&here, LONG), worker(&there, "a", 1));
    jobs.publisher().send(7).unwrap();
    next(&mut lost);
    let (mut flushed, mut left) = (jobs.flush(), here.leave(LONG));
    drop(lost);
    until(|| jobs.stats().pools[0].workers.is_empty());
    // Only time shows that a wait goes on.
    assert!(flushed.wait_timeout(Duration::from_millis(50)).is_none());
    assert!(left.wait_timeout(Duration::ZERO).is_none());

    let mut inbox = worker(&there, "a", 1);
    assert_eq!(next(&mut inbox).message, 7);
    assert!(inbox.try_recv().is_err());
    done(flushed).unwrap();
    assert!(done(left));
}
