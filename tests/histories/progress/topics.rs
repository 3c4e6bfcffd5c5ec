//! Busy topics share their line with each other, with requests, and with large jobs.

use std::time::Duration;

use bytes::Bytes;
use mainspring::node::Topic;
use tokio::time::{sleep, timeout};

use super::{PLAIN, job, next, run, until, worker};
use crate::network::line::{Line, Settings};

const MESSAGE_BYTES: usize = 8000;

/// The topics at the subscribers' node.
pub struct BusyTopics(Vec<Topic<Bytes>>);

impl BusyTopics {
    pub async fn start(line: &Line, count: usize) -> Self {
        let mut topics = Vec::new();
        for number in 0..count {
            let open = |node: &mainspring::node::Node| {
                node.topic_options().capacity(16).open::<Bytes>(&format!("busy {number}")).unwrap()
            };
            let theirs = open(&line.far);
            let (mut publisher, mut inbox) =
                (open(&line.near).publisher(), theirs.subscribe().unwrap());
            let message = job(0, MESSAGE_BYTES);
            tokio::spawn(
                async move { while publisher.send_async(message.clone()).await.is_ok() {} },
            );
            tokio::spawn(async move { while inbox.recv_async().await.is_ok() {} });
            topics.push(theirs);
        }
        until(|| topics.is_empty() || topics.iter().any(|it| it.stats().received > 0)).await;
        Self(topics)
    }

    /// Each topic gets at least a third of an even share.
    pub async fn assert_shared(&self, line: &Line) {
        let received = || self.0.iter().map(|topic| topic.stats().received);
        let before: Vec<_> = received().collect();
        let all_get_on = until(|| received().zip(&before).all(|(now, before)| now > *before));
        let limit = time_for(line, self.0.len(), 3 * MESSAGE_BYTES);
        assert!(timeout(limit, all_get_on).await.is_ok(), "{:?}", Vec::from_iter(received()));
    }
}

/// Returns how long so many bytes take beside the busy topics, and a second for the repeats of lost packets.
fn time_for(line: &Line, busy_topics: usize, bytes: usize) -> Duration {
    Duration::from_secs(((busy_topics + 1) * bytes) as u64) / line.settings.bytes_a_second
        + Duration::from_secs(1)
}

/// A request waits for a few packets of each busy topic, and not for their backlogs.
pub async fn request(line: &Line, busy_topics: usize) {
    let mut inbox = line.far.service::<u8, u8>("echo").unwrap().serve().unwrap();
    let service = line.near.service::<u8, u8>("echo").unwrap();
    service.wait_for_servers(1).await.unwrap();
    for number in 0..3 {
        let ask = service.ask(number);
        let arrived = timeout(time_for(line, busy_topics, 6000), next(&mut inbox)).await;
        let (request, reply) = arrived.expect("the request passes the busy topics");
        reply.send(request).unwrap();
        assert_eq!(ask.await, Ok(number));
    }
}

/// A job is on its way for three times its time limit. It is sent once, although a second worker is idle.
pub async fn large_job(line: &Line, busy_topics: usize) {
    for _ in 0..2 {
        let mut inbox = worker(&line.far, "large");
        tokio::spawn(async move { while inbox.recv_async().await.is_ok() {} });
    }
    let options = line.near.topic_options().job_timeout(Duration::from_secs(1)).redeliver(0);
    let jobs = options.open::<Bytes>("large").unwrap();
    jobs.wait_for_subscribers(2).await.unwrap();

    let len = 3 * line.settings.bytes_a_second as usize / (busy_topics + 1);
    jobs.publisher().send_async(job(0, len)).await.unwrap();
    jobs.flush().await.unwrap();
    let stats = jobs.stats();
    assert_eq!((stats.undelivered, stats.subscribers.iter().map(|it| it.sent).sum()), (0, 1_u64));
}

#[test]
fn busy_topics_share_their_line_with_each_other_and_with_a_request() {
    for (count, unhandled_max) in [(6, 8 << 20), (100, 1 << 20)] {
        run(Settings { unhandled_max, ..PLAIN }, async |line| {
            let busy = BusyTopics::start(line, count).await;
            tokio::join!(busy.assert_shared(line), request(line, count));
        });
    }
}

#[test]
fn the_time_limit_of_a_job_does_not_run_while_its_bytes_move() {
    run(PLAIN, async |line| large_job(line, 0).await);
}

#[test]
fn the_time_limit_of_a_job_runs_when_its_bytes_have_stopped() {
    run(PLAIN, async |line| {
        let _worker = worker(&line.far, "large");
        let options = line.near.topic_options().job_timeout(Duration::from_secs(1)).redeliver(0);
        let jobs = options.open::<Bytes>("large").unwrap();
        jobs.publisher().send_async(job(0, 500_000)).await.unwrap();
        assert!(timeout(Duration::from_secs(2), jobs.flush()).await.is_err());

        line.cut_for(Duration::from_secs(10));
        let flushed = timeout(Duration::from_secs(2), jobs.flush()).await.unwrap();
        assert_eq!(flushed.unwrap_err().undelivered, 1);
    });
}

#[test]
fn two_nodes_lose_nothing_in_a_cut_of_ten_seconds() {
    run(PLAIN, async |line| {
        let mut inbox = line.far.topic::<u8>("ticks").unwrap().subscribe().unwrap();
        let mut publisher = line.near.topic::<u8>("ticks").unwrap().publisher();
        for tick in 0..20 {
            if tick == 5 {
                line.cut_for(Duration::from_secs(10));
            }
            publisher.send_async(tick).await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
        for tick in 0..20 {
            assert_eq!(next(&mut inbox).await, tick);
        }
    });
}
