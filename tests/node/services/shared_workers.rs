//! A job is unfinished while it runs: on one of the threads that share a worker, or in a collected batch.

use std::sync::Barrier;
use std::thread;

use mainspring::node::{Ended, Undeliverable};

use super::{far_and_near, next, until, worker};
use crate::support::{LONG, connect, done, pair};

#[test]
fn the_job_of_a_thread_that_dies_is_repeated_although_another_has_asked_again() {
    far_and_near(|here, there| {
        let slow = worker(there, "a", 8).into_shared();
        let (quick, jobs) = (slow.clone(), here.topic::<u32>("jobs").unwrap());
        let mut publisher = jobs.publisher();
        (1..=2).for_each(|job| publisher.send(job).unwrap());
        assert_eq!([&slow, &quick].map(|it| it.recv_timeout(LONG).unwrap().1.message), [1, 2]);
        assert!(quick.try_recv().is_err());
        until(|| jobs.stats().pools[0].workers[0].held == 1);

        drop(slow);
        let (seq, repeated) = quick.recv_timeout(LONG).unwrap();
        assert_eq!((repeated.message, repeated.repeats), (1, 1));
        quick.handled(seq);
        done(jobs.flush()).unwrap();
    });
}

#[test]
fn the_drop_of_a_workers_last_handle_costs_its_job_one_repeat() {
    far_and_near(|here, there| {
        let jobs = here.topic::<u32>("jobs").unwrap();
        let mut inbox = worker(there, "a", 8).into_shared();
        let mut publisher = jobs.publisher();
        // Each round is a race between the job's return and the worker's end.
        for job in 0..20 {
            publisher.send(job).unwrap();
            assert_eq!(inbox.recv_timeout(LONG).unwrap().1.message, job);
            drop(inbox);

            inbox = worker(there, "a", 8).into_shared();
            let (seq, repeated) = inbox.recv_timeout(LONG).unwrap();
            assert_eq!((repeated.message, repeated.repeats), (job, 1));
            inbox.handled(seq);
            done(jobs.flush()).unwrap();
        }
    });
}

#[test]
fn the_running_jobs_of_a_worker_that_is_lost_go_to_the_next_one() {
    let (here, there) = pair();
    let slow = worker(&there, "a", 8).into_shared();
    let (quick, jobs) = (slow.clone(), here.topic::<u32>("jobs").unwrap());
    let mut publisher = jobs.publisher();
    (1..=2).for_each(|job| publisher.send(job).unwrap());
    assert_eq!([&slow, &quick].map(|it| it.recv_timeout(LONG).unwrap().1.message), [1, 2]);
    assert!(quick.try_recv().is_err());
    there.abort();

    let mut second = worker(&here, "a", 8);
    assert_eq!(next(&mut second).message, 1);
    assert!(second.try_recv().is_err());
    assert!(done(here.leave(LONG)));
}

#[test]
fn sixteen_threads_with_a_prefetch_of_one_run_sixteen_jobs() {
    far_and_near(|here, there| {
        let (inbox, all_run) = (worker(there, "a", 1).into_shared(), Barrier::new(17));
        let jobs = here.topic::<u32>("jobs").unwrap();
        let mut publisher = jobs.publisher();
        (0..100).for_each(|job| publisher.send(job).unwrap());
        thread::scope(|scope| {
            for _ in 0..16 {
                scope.spawn(|| {
                    inbox.recv_timeout(LONG).unwrap();
                    all_run.wait();
                    all_run.wait();
                    inbox.messages().count()
                });
            }
            all_run.wait();
            until(|| inbox.len() == 1);
            assert_eq!(jobs.stats().pools[0].workers[0].held, 17, "the prefetch still holds");
            all_run.wait();
            done(jobs.flush()).unwrap();
            inbox.close();
        });
    });
}

#[test]
fn the_publisher_gets_the_message_of_a_subscribers_thread_back_that_has_died() {
    let (here, there) = pair();
    let (topic, inbox) = connect::<u32>(&here, &there);
    let (mut undelivered, mut publisher, inbox) =
        (topic.undelivered(), topic.publisher(), inbox.into_shared());
    (1..=2).for_each(|job| publisher.send(job).unwrap());
    thread::scope(|scope| scope.spawn(|| inbox.recv_timeout(LONG)).join()).unwrap().unwrap();
    inbox.handled(inbox.recv_timeout(LONG).unwrap().0);

    assert_eq!(done(topic.flush()).unwrap_err().undelivered, 1);
    let lost = next(&mut undelivered);
    assert_eq!((lost.message, lost.reason), (1, Undeliverable::Ended(Ended::Dropped)));
}

#[test]
fn the_batch_of_a_worker_that_dies_before_its_write_is_repeated() {
    far_and_near(|here, there| {
        let (mut first, jobs) = (worker(there, "a", 64), here.topic::<u32>("jobs").unwrap());
        let mut publisher = jobs.publisher();
        (0..50).for_each(|row| publisher.send(row).unwrap());
        until(|| first.len() == 50);
        assert_eq!(first.recv_batch(100, &mut Vec::new()), Ok(50));
        drop(first);

        let mut second = worker(there, "a", 64);
        assert!((0..50).all(|row| next(&mut second).message == row));
    });
}

#[test]
fn the_wait_for_a_job_fails_that_its_worker_has_given_back() {
    far_and_near(|here, there| {
        let mut inbox = worker(there, "a", 1);
        let progress = inbox.progress();
        here.topic::<u32>("jobs").unwrap().publisher().send(7).unwrap();
        let (first, _) = inbox.recv_timeout(LONG).unwrap();
        assert!(there.topic::<u32>("jobs").unwrap().give_back(&inbox, first));
        let (second, _) = inbox.recv_timeout(LONG).unwrap();
        inbox.handled(second);
        assert_eq!([first, second].map(|job| progress.wait_handled(job).is_ok()), [false, true]);
    });
}
