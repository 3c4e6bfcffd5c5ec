//! A job that a known pool has missed is undelivered, until the pool is forgotten.

use std::time::Duration;

use mainspring::node::{Event, Node, Topic, Undeliverable};
use mainspring::{Engine, Receiver, TrySendError};

use super::{far_and_near, next, until, worker};
use crate::support::{LONG, Nodes, done, messages_of, wait_for};

/// Returns a topic whose pool "a" has had a worker, and lingers no more.
fn without_worker(here: &Node, there: &Node) -> Topic<u32> {
    let jobs = here.topic_options().linger(Duration::ZERO).capacity(4).open::<u32>("jobs").unwrap();
    let (mut undelivered, inbox) = (jobs.undelivered(), worker(there, "a", 1));
    jobs.publisher().send(0).unwrap();
    drop(inbox);
    assert!(matches!(next(&mut undelivered).reason, Undeliverable::Ended(_)));
    until(|| {
        jobs.broadcaster().send(0).unwrap();
        next(&mut undelivered).reason == Undeliverable::NoWorker { pool: "a".to_owned() }
    });
    done(jobs.flush()).unwrap_err();
    jobs
}

fn is_forgotten(event: &Event) -> bool {
    *event == Event::PoolForgotten { topic: "jobs".to_owned(), pool: "a".to_owned() }
}

#[test]
fn each_job_beside_an_auditor_is_undelivered_and_blocks_nothing_until_a_worker_comes() {
    far_and_near(|here, there| {
        let jobs = without_worker(here, there);
        let (mut auditor, mut undelivered) = (jobs.subscribe().unwrap(), jobs.undelivered());
        let mut publisher = jobs.publisher();
        for job in 0..100 {
            publisher.send(job).unwrap();
            assert_eq!(next(&mut auditor), job);
        }
        assert_eq!(done(jobs.flush()).unwrap_err().undelivered, 100);
        assert_eq!(messages_of(&mut undelivered), Vec::from_iter(0..100));
        assert_eq!(jobs.stats().pools[0].waiting, 0);

        let mut inbox = worker(there, "a", 1);
        done(jobs.wait_for_subscribers(2)).unwrap();
        publisher.send(100).unwrap();
        assert_eq!(next(&mut inbox).message, 100);
        assert!(inbox.try_recv().is_err());
        done(jobs.flush()).unwrap();
    });
}

#[test]
fn an_absent_pool_is_no_subscriber() {
    far_and_near(|here, there| {
        let jobs = without_worker(here, there);
        assert_eq!(jobs.publisher().try_send(1), Err(TrySendError::NoMember(1)));
        let mut outbox = here.engine().outbox();
        let group = outbox.add_group(jobs.group()).unwrap();
        assert_eq!(outbox.try_send_next(group, 2), Err(TrySendError::NoMember(2)));
    });
}

#[test]
fn a_call_forgets_only_a_pool_without_a_worker() {
    far_and_near(|here, there| {
        let (jobs, mut other) = (without_worker(here, there), worker(there, "b", 1));
        done(jobs.wait_for_subscribers(1)).unwrap();
        assert_eq!(
            ["b", "c", "a", "a"].map(|pool| jobs.forget_pool(pool)),
            [false, false, true, false]
        );
        wait_for(&mut here.events(), is_forgotten);

        jobs.publisher().send(1).unwrap();
        let (seq, _) = other.recv_timeout(LONG).unwrap();
        other.handled(seq);
        done(jobs.flush()).unwrap();
    });
}

#[test]
fn an_absent_pool_does_not_keep_an_unused_topic() {
    far_and_near(|here, there| {
        drop(without_worker(here, there));
        wait_for(&mut here.events(), is_forgotten);
        assert!(here.stats().topics.is_empty());
    });
}

#[test]
fn a_pool_is_forgotten_an_hour_after_its_last_worker() {
    async fn forgotten(events: &mut Receiver<Event>) {
        while !is_forgotten(&events.recv_async().await.unwrap().1) {}
    }

    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().start_paused(true).build().unwrap().block_on(async {
        let builder =
            Nodes::new().builder("here", &[]).membership(mainspring::cluster::Config::lan());
        let node =
            builder.runtime(tokio::runtime::Handle::current()).start(&Engine::new()).unwrap();
        let (_jobs, mut events) = (node.topic::<u32>("jobs").unwrap(), node.events());
        drop(worker(&node, "a", 1));
        // The clock is paused, so half of the hour passes at once.
        tokio::time::sleep(Duration::from_secs(1800)).await;

        drop(worker(&node, "a", 1));
        let began = tokio::time::Instant::now();
        forgotten(&mut events).await;
        assert_eq!(began.elapsed().as_secs(), 3610);
    });
}
