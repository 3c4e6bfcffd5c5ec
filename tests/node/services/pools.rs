//! Each pool gets a message once. What a lost worker had goes to another one, or is undelivered.

use std::thread;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{Delivery, Ended, Event, TopicError, Undeliverable};
use mainspring::supervise::{Child, Kept, Supervisor};

use super::{far_and_near, next, until, worker};
use crate::support::{LONG, done, messages_of, pair, read_to_end, wait_for};

#[test]
fn each_pool_gets_each_message_once_beside_an_auditor() {
    let (here, there) = pair();
    let workers = [(&here, "a"), (&there, "a"), (&there, "a"), (&there, "b"), (&here, "b")];
    let workers = workers.map(|(node, pool)| {
        let mut inbox = worker(node, pool, 4);
        thread::spawn(move || inbox.messages().map(|(_, job)| job.message).collect::<Vec<_>>())
    });
    let mut auditor = there.topic::<u32>("jobs").unwrap().subscribe().unwrap();
    let auditor = thread::spawn(move || read_to_end(&mut auditor));
    let jobs = here.topic::<u32>("jobs").unwrap();
    done(jobs.wait_for_subscribers(6)).unwrap();
    assert_eq!(jobs.subscribers().len(), 6);

    let mut publisher = jobs.publisher();
    (0..5000).for_each(|job| publisher.send(job).unwrap());
    assert!(done(here.leave(LONG)) && done(there.leave(LONG)));

    let got = workers.map(|worker| worker.join().unwrap());
    assert!(got.iter().all(|jobs| !jobs.is_empty()));
    for mut all in [got[..3].concat(), got[3..].concat(), auditor.join().unwrap()] {
        all.sort_unstable();
        assert!(all.into_iter().eq(0..5000));
    }
}

#[test]
fn a_busy_worker_holds_no_more_than_its_prefetch() {
    far_and_near(|here, there| {
        let mut busy = worker(there, "a", 3);
        let jobs = here.topic::<u32>("jobs").unwrap();
        done(jobs.wait_for_subscribers(1)).unwrap();
        let mut out = here.engine().outbox();
        let pool = out.add_group(jobs.group()).unwrap();
        (0..100).for_each(|job| out.send_next(pool, job).unwrap());

        let held = || jobs.stats().pools[0].workers[0].held;
        let mut got = vec![next(&mut busy).message];
        until(|| held() >= 3);
        assert_eq!(held(), 3);

        // At some time, a recall brings this worker the two jobs that wait behind the running one.
        let mut quick = worker(there, "a", 1);
        for _ in 1..100 {
            got.push(next(&mut quick).message);
            assert!(held() <= 3);
        }
        assert!(quick.try_recv().is_err() && busy.try_recv().is_err());
        got.sort_unstable();
        assert!(got.into_iter().eq(0..100));
    });
}

#[test]
fn a_job_of_lost_workers_is_repeated_and_then_undelivered() {
    far_and_near(|here, there| {
        let jobs = here.topic_options().redeliver(2).open::<u32>("jobs").unwrap();
        let mut undelivered = jobs.undelivered();
        let mut present = worker(there, "a", 1);
        done(jobs.wait_for_subscribers(1)).unwrap();
        let seq = jobs.broadcaster().send_stamped(7).unwrap();

        for repeats in 0..=2 {
            let job = next(&mut present);
            assert_eq!(
                (job.message, job.seq, job.repeats, &job.node),
                (7, seq, repeats, here.id())
            );
            let successor = worker(there, "a", 1);
            done(jobs.wait_for_subscribers(2)).unwrap();
            present = successor;
        }
        assert_eq!(done(jobs.flush()).unwrap_err().undelivered, 1);
        let lost = undelivered.try_recv().unwrap().1;
        assert_eq!(
            (lost.message, lost.seq, lost.reason),
            (7, Some(seq), Undeliverable::Ended(Ended::Dropped))
        );
        assert!(present.try_recv().is_err());
        assert!(!done(here.leave(LONG)));
    });
}

#[test]
fn a_job_that_ends_each_of_its_workers_costs_no_other_job() {
    far_and_near(|here, there| {
        let jobs = here.topic::<u32>("jobs").unwrap();
        let (mut undelivered, mut publisher) = (jobs.undelivered(), jobs.publisher());
        let workers = [(); 4].map(|()| worker(there, "a", 64));
        done(jobs.wait_for_subscribers(4)).unwrap();
        (0..200).for_each(|job| publisher.send(job).unwrap());
        for mut inbox in workers {
            thread::spawn(move || inbox.messages().any(|(_, job)| job.message == 50));
        }

        assert_eq!(done(jobs.flush()).unwrap_err().undelivered, 1);
        assert_eq!(messages_of(&mut undelivered), [50]);
    });
}

#[test]
fn the_jobs_of_a_pool_that_loses_its_last_worker_are_undelivered() {
    far_and_near(|here, there| {
        let jobs =
            here.topic_options().capacity(16).linger(Duration::ZERO).open::<u32>("jobs").unwrap();
        let mut undelivered = jobs.undelivered();
        let mut inbox = worker(there, "a", 2);
        let mut publisher = jobs.publisher();
        // Some are with the worker, some in the pool, and some in the lane.
        (0..30).for_each(|job| publisher.send(job).unwrap());
        assert_eq!((next(&mut inbox).message, next(&mut inbox).message), (0, 1));

        let name = jobs.subscribers().remove(0).address;
        assert!(here.engine().sender(&name).is_err());
        drop(inbox);
        done(jobs.flush()).unwrap_err();
        let mut lost = messages_of(&mut undelivered);
        lost.sort_unstable();
        assert!(lost.iter().copied().eq(1..30), "{lost:?}");
        assert!(jobs.subscribers().iter().all(|it| it.address != name));
        assert!(publisher.send_or_return(30).is_err());
    });
}

#[test]
fn the_last_worker_drains_all_that_was_sent() {
    far_and_near(|here, there| {
        let mut inbox = worker(there, "a", 2);
        let jobs = here.topic::<u32>("jobs").unwrap();
        let mut publisher = jobs.publisher();
        (0..500).for_each(|job| publisher.send(job).unwrap());

        let drained = there.topic::<u32>("jobs").unwrap().drain(&inbox);
        assert!(read_to_end(&mut inbox).into_iter().map(|job| job.message).eq(0..500));
        assert!(done(drained));
        assert_eq!((jobs.stats().undelivered, inbox.missed()), (0, 0));
    });
}

#[test]
fn a_removed_worker_closes_and_another_one_gets_its_jobs() {
    far_and_near(|here, there| {
        let mut stuck = worker(there, "a", 2);
        let jobs = here.topic::<u32>("jobs").unwrap();
        jobs.publisher().send(7).unwrap();
        assert_eq!(next(&mut stuck).repeats, 0);
        let mut other = worker(there, "a", 2);
        done(jobs.wait_for_subscribers(2)).unwrap();

        assert!(jobs.remove(&jobs.slowest().unwrap().address));
        assert_eq!(next(&mut other).repeats, 1);
        if here.id() != there.id() {
            let end = wait_for(&mut here.events(), |it| matches!(it, Event::Unsubscribed { .. }));
            assert!(matches!(end, Event::Unsubscribed { undelivered: 0, .. }));
        }
        assert!(read_to_end(&mut stuck).is_empty());
    });
}

#[test]
fn a_job_that_a_worker_sets_aside_is_not_repeated() {
    far_and_near(|here, there| {
        let inbox = Kept::new(worker(there, "a", 2)).redeliver(0);
        let handle =
            |_, job: &Delivery<u32>| if job.message == 3 { Err("unlucky") } else { Ok(()) };
        let child = Child::thread("worker", move |cx| inbox.serve(&cx, handle));
        let _app = Supervisor::builder("app").child(child).start_blocking().unwrap();

        let jobs = here.topic::<u32>("jobs").unwrap();
        let (mut undelivered, mut publisher) = (jobs.undelivered(), jobs.publisher());
        (0..10).for_each(|job| publisher.send(job).unwrap());
        assert_eq!(done(jobs.flush()).unwrap_err().undelivered, 1);
        let lost = undelivered.try_recv().unwrap().1;
        assert_eq!((lost.message, lost.reason), (3, Undeliverable::SetAside));
        assert_eq!(jobs.stats().undelivered, 1);
    });
}

#[test]
fn a_pool_at_its_limit_in_bytes_takes_a_job_for_each_finished_one() {
    far_and_near(|here, there| {
        let options = here.topic_options().capacity(8).capacity_bytes(2500);
        let jobs = options.open::<Bytes>("jobs").unwrap();
        let theirs = there.topic::<Bytes>("jobs").unwrap();
        let mut inbox = theirs.subscribe_options().pool("a").open().unwrap();
        let (mut publisher, job) = (jobs.publisher(), Bytes::from(vec![0; 1000]));

        // The pool takes three jobs, and the lane eight.
        (0..10).for_each(|_| publisher.send_timeout(job.clone(), LONG).unwrap());
        for _ in 0..4 {
            next(&mut inbox);
            publisher.send_timeout(job.clone(), LONG).unwrap();
            // Only time shows that a sender stays blocked.
            assert!(publisher.send_timeout(job.clone(), Duration::from_millis(30)).is_err());
        }
    });
}

#[test]
fn bad_options_are_refused() {
    let (here, _there) = pair();
    let jobs = here.topic::<u32>("jobs").unwrap();
    let options = || jobs.subscribe_options();
    assert_eq!(options().pool("").open().unwrap_err(), TopicError::Name);
    assert_eq!(options().id("a\n").open().unwrap_err(), TopicError::Name);
    assert_eq!(options().pool("a").prefetch(0).open().unwrap_err(), TopicError::Size);
    assert_eq!(options().pool("a").prefetch(usize::MAX).open().unwrap_err(), TopicError::Size);
    assert_eq!(options().prefetch(1).open().unwrap_err(), TopicError::Options);
    assert_eq!(options().pool("a").retained().open().unwrap_err(), TopicError::Options);
    assert_eq!(
        here.topic_options().retain(usize::MAX).open::<u32>("t").unwrap_err(),
        TopicError::Size
    );
    let topic = || here.topic_options();
    assert_eq!(topic().capacity_bytes(0).open::<u32>("t").unwrap_err(), TopicError::Size);
    assert_eq!(topic().job_timeout(Duration::ZERO).open::<u32>("t").unwrap_err(), TopicError::Size);
    assert_eq!(topic().require_pool("").open::<u32>("t").unwrap_err(), TopicError::Name);
    assert_eq!(topic().linger(LONG).open_service::<u32, u32>("t").err(), Some(TopicError::Options));
    assert!(done(here.leave(LONG)));
    assert_eq!(options().pool("a").open().unwrap_err(), TopicError::Left);
}

#[test]
fn the_largest_limits_overflow_nothing() {
    far_and_near(|here, there| {
        let options = here.topic_options().linger(Duration::MAX).job_timeout(Duration::MAX);
        let options = options.capacity_bytes(usize::MAX).retain_bytes(usize::MAX);
        let jobs = options.redeliver(u32::MAX).open::<u32>("jobs").unwrap();
        let mut lost = worker(there, "a", 1);
        jobs.publisher().send(7).unwrap();
        next(&mut lost);
        drop(lost);
        assert_eq!(next(&mut worker(there, "a", 1)).message, 7);
        let theirs = there.topic::<u32>("jobs").unwrap();
        assert_eq!(next(&mut theirs.subscribe_options().retained().open().unwrap()), 7);
    });
}

#[test]
fn no_job_that_is_given_back_counts_as_finished() {
    const JOBS: u32 = 1000;
    far_and_near(|here, there| {
        let jobs = here.topic_options().redeliver(0).open::<u32>("jobs").unwrap();
        let (mut inbox, theirs) = (worker(there, "a", 64), there.topic::<u32>("jobs").unwrap());
        let mut publisher = jobs.publisher();
        thread::spawn(move || (0..JOBS).for_each(|job| publisher.send(job).unwrap()));
        for job in 0..JOBS {
            let (seq, _) = inbox.recv_timeout(LONG).unwrap();
            // The thread wakes while the node deals with the job before, also on a single core.
            thread::sleep(Duration::from_micros(u64::from(job % 20)));
            assert!(theirs.give_back(&inbox, seq));
        }
        done(jobs.flush()).unwrap_err();
        assert_eq!(jobs.stats().undelivered, u64::from(JOBS));
    });
}
