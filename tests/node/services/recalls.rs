//! A job that has not begun goes to a worker that can run it. A bad job or worker costs only itself.

use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainspring::node::{AskError, Undeliverable};
use mainspring::supervise::{Child, Kept, Supervisor};

use super::{QUICK_KEY, far_and_near, next, until, worker};
use crate::support::{LONG, done, pair, read_to_end};

#[test]
fn a_free_worker_gets_what_waits_behind_a_long_job() {
    far_and_near(|here, there| {
        let mut busy = worker(there, "a", 64);
        let jobs = here.topic::<u32>("jobs").unwrap();
        let mut publisher = jobs.publisher();
        (0..10).for_each(|job| publisher.send(job).unwrap());
        assert_eq!(next(&mut busy).message, 0);
        until(|| jobs.stats().pools[0].workers[0].held == 10);

        let mut free = worker(there, "a", 64);
        for expected in 1..10 {
            let job = next(&mut free);
            assert_eq!((job.message, job.repeats), (expected, 0));
        }
        assert!(busy.try_recv().is_err());

        // The first worker takes jobs again.
        (10..12).for_each(|job| publisher.send(job).unwrap());
        assert!(next(&mut busy).message >= 10);
    });
}

#[test]
fn the_successor_under_an_id_goes_on_with_a_key_after_the_running_job() {
    for publisher in 0..2 {
        let mut nodes = <[_; 2]>::from(pair());
        nodes.sort_by_key(|node| node.id().life());
        let topics = nodes.each_ref().map(|node| node.topic::<u32>("jobs").unwrap());
        let open = |node: usize| topics[node].subscribe_options().pool("a").id("w").open().unwrap();
        let (mut old, jobs) = (open(0), &topics[publisher]);
        let mut publisher = jobs.publisher();
        (0..10).for_each(|job| publisher.send_keyed("key", job).unwrap());
        assert_eq!(next(&mut old), 0);
        until(|| jobs.stats().pools[0].workers[0].held == 10);

        let mut new = open(1);
        until(|| jobs.stats().pools[0].workers[0].held == 1);
        assert!(new.try_recv().is_err() && old.try_recv().is_err());
        assert!((1..10).map(|_| next(&mut new)).eq(1..10));
    }
}

#[test]
fn a_removed_worker_hands_out_no_job_that_has_gone_back() {
    far_and_near(|here, there| {
        let mut removed = worker(there, "a", 64);
        let jobs = here.topic::<u32>("jobs").unwrap();
        let mut publisher = jobs.publisher();
        (0..10).for_each(|job| publisher.send(job).unwrap());
        assert_eq!(next(&mut removed).message, 0);
        assert!(jobs.remove(&jobs.slowest().unwrap().address));
        until(|| removed.is_closed());
        assert!(read_to_end(&mut removed).is_empty());
    });
}

#[test]
fn a_request_that_has_not_begun_goes_to_another_server() {
    far_and_near(|here, there| {
        let serve = || there.service::<u32, u32>("s").unwrap().serve().unwrap();
        let (mut busy, service) = (serve(), here.service::<u32, u32>("s").unwrap());
        done(service.wait_for_servers(1)).unwrap();
        let asks = [service.ask(1), service.ask(2)];
        let (_, held) = next(&mut busy);

        let mut free = serve();
        let (request, reply) = next(&mut free);
        reply.send(request * 10).unwrap();
        held.send(10).unwrap();
        assert_eq!(asks.map(|ask| ask.within(LONG).wait()), [Ok(10), Ok(20)]);
        assert!(busy.try_recv().is_err());
    });
}

#[test]
fn a_job_beyond_its_time_limit_is_repeated_elsewhere_and_then_undelivered() {
    far_and_near(|here, there| {
        let options = here.topic_options().job_timeout(Duration::from_millis(400)).redeliver(1);
        let jobs = options.open::<u32>("jobs").unwrap();
        let (mut undelivered, mut hung) = (jobs.undelivered(), worker(there, "a", 1));
        jobs.publisher().send(7).unwrap();
        assert_eq!(next(&mut hung).repeats, 0);
        let mut other = worker(there, "a", 1);
        assert_eq!(next(&mut other).repeats, 1);
        assert_eq!(next(&mut undelivered).reason, Undeliverable::TimedOut);
    });
}

#[test]
fn a_job_that_is_given_back_goes_to_another_worker_while_it_has_repeats() {
    far_and_near(|here, there| {
        let jobs = here.topic_options().redeliver(1).open::<u32>("jobs").unwrap();
        let theirs = there.topic::<u32>("jobs").unwrap();
        let (mut undelivered, mut first) = (jobs.undelivered(), worker(there, "a", 1));
        jobs.publisher().send(7).unwrap();
        let (seq, _) = first.recv_timeout(LONG).unwrap();
        let mut second = worker(there, "a", 1);
        done(jobs.wait_for_subscribers(2)).unwrap();

        assert!(theirs.give_back(&first, seq));
        let (seq, job) = second.recv_timeout(LONG).unwrap();
        assert_eq!((job.message, job.repeats), (7, 1));
        assert!(theirs.give_back(&second, seq));
        assert_eq!(next(&mut undelivered).reason, Undeliverable::GivenBack);
        assert!(second.try_recv().is_err() && !theirs.give_back(&second, seq));
    });
}

#[test]
fn a_job_that_is_given_back_does_not_wait_for_a_hung_worker() {
    far_and_near(|here, there| {
        let options = here.topic_options().job_timeout(Duration::from_millis(400)).redeliver(100);
        let (jobs, mut hung) = (options.open::<u32>("jobs").unwrap(), worker(there, "a", 1));
        jobs.publisher().send(1).unwrap();
        next(&mut hung);
        let mut other = worker(there, "a", 1);
        assert_eq!(next(&mut other).message, 1);

        jobs.publisher().send(2).unwrap();
        let (seq, job) = other.recv_timeout(LONG).unwrap();
        assert!(there.topic::<u32>("jobs").unwrap().give_back(&other, seq));
        assert_eq!(next(&mut other).message, job.message);
    });
}

#[test]
fn a_worker_that_decodes_nothing_costs_no_job() {
    let (here, there) = pair();
    let texts = there.topic::<String>("jobs").unwrap();
    let mut outdated = texts.subscribe_options().pool("a").open().unwrap();
    thread::spawn(move || outdated.recv());
    let (mut sound, jobs) = (worker(&here, "a", 4), here.topic::<u32>("jobs").unwrap());
    done(jobs.wait_for_subscribers(2)).unwrap();
    let mut publisher = jobs.publisher();
    (0..300).for_each(|job| publisher.send(job).unwrap());

    let got: Vec<_> = (0..300).map(|_| next(&mut sound)).collect();
    assert!(got.iter().any(|job| job.repeats == 1));
    assert_eq!(jobs.stats().undelivered, 0);
}

#[test]
fn a_repeated_job_that_waits_blocks_no_new_one() {
    far_and_near(|here, there| {
        let jobs = here.topic_options().linger(LONG).open::<u32>("jobs").unwrap();
        let (mut lost, mut publisher) = (worker(there, "a", 2), jobs.publisher());
        lost.stage();
        (0..4).for_each(|job| publisher.send(job).unwrap());
        assert_eq!([(); 2].map(|()| next(&mut lost).message), [0, 1]);
        drop(lost);
        until(|| jobs.stats().pools[0].workers.is_empty());

        let mut stage = worker(there, "a", 8);
        stage.stage();
        assert_eq!([(); 3].map(|()| next(&mut stage).message), [0, 2, 3]);
    });
}

#[test]
fn a_long_job_does_not_stop_the_other_threads_of_its_worker() {
    let (here, there) = pair();
    let theirs = there.topic::<Bytes>("jobs").unwrap();
    let inbox = Kept::new(theirs.subscribe_options().pool("a").open().unwrap());
    let (finished, all_finished) = std::sync::mpsc::channel();
    let mut app = Supervisor::builder("app");
    for name in ["first", "second"] {
        let (inbox, finished) = (inbox.clone(), finished.clone());
        app = app.child(Child::thread(name, move |cx| {
            let mut long_job = None;
            while let Ok(loan) = inbox.lend(&cx) {
                if loan.is_empty() {
                    long_job = Some(loan);
                } else {
                    finished.send(loan.done().len()).unwrap();
                }
            }
            drop(long_job);
        }));
    }
    let _app = app.start_blocking().unwrap();

    let mut publisher = here.topic::<Bytes>("jobs").unwrap().publisher();
    publisher.send(Bytes::new()).unwrap();
    // Together far more than a link keeps.
    for _ in 0..40 {
        publisher.send(vec![0; 100_000].into()).unwrap();
        assert_eq!(all_finished.recv_timeout(LONG), Ok(100_000));
    }
}

#[test]
fn a_service_is_busy_at_its_limit_in_bytes() {
    far_and_near(|here, there| {
        let service = here.topic_options().capacity_bytes(1500).open_service("s").unwrap();
        let mut inbox = there.service::<Bytes, u8>("s").unwrap().serve().unwrap();
        done(service.wait_for_servers(1)).unwrap();
        let ask = || service.ask(Bytes::from(vec![0; 1000])).within(LONG);
        let (first, _second) = (ask(), ask());
        assert_eq!(ask().wait(), Err(AskError::Busy));

        next(&mut inbox).1.send(1).unwrap();
        assert_eq!(first.wait(), Ok(1_u8));
        until(|| here.stats().topics[0].pools[0].workers[0].held == 1);
        let third = ask();
        (2..4).for_each(|answer| next(&mut inbox).1.send(answer).unwrap());
        assert_eq!(third.wait(), Ok(3));
    });
}

#[test]
fn a_worker_that_refuses_does_not_draw_the_queue() {
    let (here, there) = pair();
    let jobs = here.topic_options().redeliver(0).open::<u32>("jobs").unwrap();
    let texts = there.topic::<String>("jobs").unwrap();
    let mut outdated = texts.subscribe_options().pool("a").prefetch(1).open().unwrap();
    thread::spawn(move || outdated.recv());
    let _busy = worker(&here, "a", 1);
    done(jobs.wait_for_subscribers(2)).unwrap();

    let (mut undelivered, began) = (jobs.undelivered(), Instant::now());
    jobs.broadcaster().send_batch(0..100).unwrap();
    // After two refusals, the worker gets one job in 100 ms. A busy machine only adds to the time.
    (0..10).for_each(|_| _ = next(&mut undelivered));
    assert!(began.elapsed() >= Duration::from_millis(700), "{:?}", began.elapsed());
}

#[test]
fn a_worker_that_drains_or_leaves_keeps_only_the_job_that_it_runs() {
    for leaves in [false, true] {
        let (here, there) = pair();
        let (mut old, jobs) = (worker(&there, "a", 64), here.topic::<u32>("jobs").unwrap());
        // The other worker has no credit, so only the end can cause a recall.
        let mut new = worker(&here, "a", 1);
        done(jobs.wait_for_subscribers(2)).unwrap();
        jobs.broadcaster().send_batch(0..10).unwrap();
        let mut got = vec![next(&mut old), next(&mut new)];
        until(|| jobs.stats().pools[0].workers.iter().any(|worker| worker.held == 9));

        let theirs = there.topic::<u32>("jobs").unwrap();
        let ended = if leaves { there.leave(LONG) } else { theirs.drain(&old) };
        until(|| jobs.stats().pools[0].workers.iter().all(|worker| worker.held == 1));
        assert!(read_to_end(&mut old).is_empty() && done(ended));
        got.extend((0..8).map(|_| next(&mut new)));
        got.sort_by_key(|job| job.message);
        assert!(got.iter().zip(0..).all(|(job, number)| (job.message, job.repeats) == (number, 0)));
    }
}

#[test]
fn a_worker_whose_time_to_leave_is_up_hands_out_no_further_job() {
    let (here, there) = pair();
    let jobs = here.topic_options().linger(LONG).open::<u32>("jobs").unwrap();
    let (mut old, mut publisher) = (worker(&there, "a", 64), jobs.publisher());
    (0..10).for_each(|job| publisher.send_keyed("key", job).unwrap());
    assert_eq!(next(&mut old).message, 0);
    until(|| old.len() == 9);

    assert!(!done(there.leave(Duration::from_millis(50))));
    let mut new = worker(&here, "a", 64);
    assert!((0..10).map(|_| next(&mut new).message).eq(0..10));
    assert!(read_to_end(&mut old).is_empty());
}

#[test]
fn no_job_waits_behind_the_long_job_of_another_publisher() {
    let (here, there) = pair();
    let mut busy = worker(&there, "a", 1);
    there.topic::<u32>("jobs").unwrap().publisher().send(100).unwrap();
    assert_eq!(next(&mut busy).message, 100);

    let (mut free, jobs) = (worker(&there, "a", 1), here.topic::<u32>("jobs").unwrap());
    done(jobs.wait_for_subscribers(2)).unwrap();
    jobs.broadcaster().send_batch(0..10).unwrap();
    (0..10).for_each(|_| assert_eq!(next(&mut free).repeats, 0));
    assert!(busy.try_recv().is_err());
}

#[test]
fn an_abandoned_request_that_has_not_begun_holds_no_key() {
    far_and_near(|here, there| {
        let serve = |id| there.service::<u32, u32>("s").unwrap().serve_as(id).unwrap();
        let (mut stuck, service) = (serve("stuck"), here.service::<u32, u32>("s").unwrap());
        done(service.wait_for_servers(1)).unwrap();
        let abandoned = service.ask_keyed(&QUICK_KEY, 1);
        until(|| !stuck.is_empty());
        drop(abandoned);

        let mut quick = serve("quick");
        done(service.wait_for_servers(2)).unwrap();
        let _ask = service.ask_keyed(&QUICK_KEY, 2);
        assert_eq!(next(&mut quick).0, 2);
        assert!(stuck.try_recv().is_err());
    });
}
