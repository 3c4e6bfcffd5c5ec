//! A stage writes its batches after the call, and its last one after `Closed`.

use std::time::Duration;

use bytes::Bytes;
use mainspring::error::TryRecvError;
use mainspring::node::{Event, Node, Slow};
use mainspring::{Receiver, Seq};
use tokio::time::{sleep, timeout};

use super::{PLAIN, far_and_near, job, next, run, until, worker};
use crate::network::line::Settings;

/// A worker is lost while it writes its second batch. Its successor gets that batch, and not the first.
pub async fn lost_batch(boss: &Node, staff: &Node) {
    let rows = boss.topic_options().require_pool("workers").open::<Bytes>("rows").unwrap();
    rows.broadcaster().send_batch((0..8).map(|number| job(number, 1))).unwrap();
    let mut lost = worker(staff, "rows");
    lost.stage();
    until(|| lost.len() == 8).await;
    assert_eq!(lost.handle_batch_async(4, |_, _| {}).await, Ok(4));
    lost.handled(Seq::MAX);
    assert_eq!(lost.handle_batch_async(4, |_, _| {}).await, Ok(4));
    assert!(timeout(Duration::from_secs(1), rows.flush()).await.is_err());
    drop(lost);

    let mut successor = worker(staff, "rows");
    for number in 4..8 {
        assert_eq!(next(&mut successor).await.message[0], number);
    }
}

/// A worker is lost with the second batch that it has collected. Its successor gets that batch, and not the first.
pub async fn collected_batch(boss: &Node, staff: &Node) {
    let rows = boss.topic_options().require_pool("workers").open::<Bytes>("collected").unwrap();
    rows.broadcaster().send_batch((0..8).map(|number| job(number, 1))).unwrap();
    let mut lost = worker(staff, rows.name());
    until(|| lost.len() == 8).await;
    for _ in 0..2 {
        assert_eq!(lost.recv_batch_async(4, &mut Vec::new()).await, Ok(4));
    }
    until(|| rows.stats().pools[0].workers[0].held == 4).await;
    assert!(timeout(Duration::from_secs(1), rows.flush()).await.is_err());
    drop(lost);

    let mut successor = worker(staff, rows.name());
    for number in 4..8 {
        assert_eq!(next(&mut successor).await.message[0], number);
    }
    successor.handled(Seq::MAX);
    rows.flush().await.unwrap();
}

#[derive(Clone, Copy, Debug)]
pub enum Closer {
    Subscriber,
    Worker,
    Server,
}

impl Closer {
    pub const ALL: [Self; 3] = [Self::Subscriber, Self::Worker, Self::Server];
}

async fn close_and_read<T: Send + 'static>(inbox: &mut Receiver<T>) -> Vec<T> {
    inbox.close();
    let mut rest = Vec::new();
    while inbox.handle_batch_async(16, |_, it| rest.push(it)).await.is_ok() {}
    rest
}

/// A receiver closes, reads so many messages and then `Closed`, and only then handles or answers them.
pub async fn close(boss: &Node, staff: &Node, closer: Closer, count: u8) {
    let mut inbox = match closer {
        Closer::Subscriber => {
            staff.topic::<Bytes>("closed").unwrap().subscribe_options().open_deliveries().unwrap()
        }
        Closer::Worker => worker(staff, "closed"),
        Closer::Server => return close_server(boss, staff, count).await,
    };
    inbox.stage();
    let topic = boss.topic::<Bytes>("closed").unwrap();
    topic.wait_for_subscribers(1).await.unwrap();
    topic.broadcaster().send_batch((0..count).map(|number| job(number, 100))).unwrap();

    let rest = close_and_read(&mut inbox).await;
    assert!(rest.iter().map(|it| it.message[0]).eq(0..count));
    if boss.id() != staff.id() {
        assert!(timeout(Duration::from_secs(1), topic.flush()).await.is_err());
    }
    inbox.handled(Seq::MAX);
    drop(inbox);
    topic.flush().await.unwrap();
    assert_eq!(topic.stats().undelivered, 0);
}

async fn close_server(boss: &Node, staff: &Node, count: u8) {
    let mut inbox = staff.service::<u8, u8>("closed").unwrap().serve().unwrap();
    let service = boss.service::<u8, u8>("closed").unwrap();
    service.wait_for_servers(1).await.unwrap();
    let asks: Vec<_> = (0..count).map(|number| service.ask(number)).collect();

    let requests = close_and_read(&mut inbox).await;
    drop(inbox);
    sleep(Duration::from_secs(1)).await;
    for (number, reply) in requests {
        reply.send(number).unwrap();
    }
    for (number, ask) in (0..).zip(asks) {
        assert_eq!(ask.await, Ok(number));
    }
}

#[test]
fn the_unwritten_batch_of_a_lost_stage_is_repeated() {
    far_and_near(lost_batch);
}

#[test]
fn a_receiver_closes_before_it_has_handled_the_rest() {
    for closer in Closer::ALL {
        far_and_near(async |boss, staff| close(boss, staff, closer, 5).await);
    }
}

/// A wait for the rest in front of `Closed` would use up each of these limits.
#[test]
fn a_program_that_commits_after_closed_keeps_within_limits_of_a_second() {
    const LIMIT: Duration = Duration::from_secs(1);
    far_and_near(async |boss, staff| {
        let mut server = staff.service::<u8, u8>("echo").unwrap().serve().unwrap();
        let service = boss.service::<u8, u8>("echo").unwrap();
        service.wait_for_servers(1).await.unwrap();
        let ask = service.ask(7).within(LIMIT);
        let answer = async { close_and_read(&mut server).await.remove(0).1.send(7).unwrap() };
        assert_eq!(tokio::join!(ask, answer).0, Ok(7));

        let rows = boss.topic_options().job_timeout(LIMIT).redeliver(0).open("rows").unwrap();
        let mut stage = worker(staff, "rows");
        stage.stage();
        rows.publisher().send_async(job(1, 1)).await.unwrap();
        next(&mut stage).await;
        stage.close();
        let commit = async {
            assert!(stage.recv_async().await.is_err());
            stage.handled(Seq::MAX);
        };
        assert!(tokio::join!(staff.leave(LIMIT), commit).0);
        assert_eq!(rows.stats().undelivered, 0);
    });
}

#[test]
fn after_a_drain_closed_comes_only_when_other_tasks_have_finished_the_rest() {
    const WORK: Duration = Duration::from_secs(10);
    far_and_near(async |boss, staff| {
        let rows = boss.topic::<Bytes>("rows").unwrap();
        let mut stage = worker(staff, "rows");
        stage.stage();
        rows.publisher().send_async(job(1, 1)).await.unwrap();
        next(&mut stage).await;
        let drained = staff.topic::<Bytes>("rows").unwrap().drain(&stage);
        assert!(timeout(WORK, stage.recv_async()).await.is_err());
        stage.handled(Seq::MAX);
        assert!(stage.recv_async().await.is_err() && drained.await);

        let (service, theirs) =
            (boss.service::<u8, u8>("echo").unwrap(), staff.service::<u8, u8>("echo").unwrap());
        let mut server = theirs.serve().unwrap();
        service.wait_for_servers(1).await.unwrap();
        let ask = service.ask(7);
        let (number, reply) = next(&mut server).await;
        let _drained = theirs.drain(&server);
        assert!(timeout(WORK, server.recv_async()).await.is_err());
        reply.send(number).unwrap();
        assert!(server.recv_async().await.is_err());
        drop((server, theirs));
        assert_eq!(ask.await, Ok(7));
    });
}

#[test]
fn a_stage_closes_behind_more_than_its_publisher_keeps() {
    for slow in [Slow::Wait, Slow::Skip] {
        run(Settings { unhandled_max: 1000, ..PLAIN }, async |line| {
            let mut inbox = line.far.topic::<Bytes>("rows").unwrap().subscribe().unwrap();
            inbox.stage();
            let mut publisher =
                line.near.topic_options().slow(slow).open("rows").unwrap().publisher();
            for number in 0..20 {
                publisher.send_async(job(number, 500)).await.unwrap();
                sleep(Duration::from_millis(10)).await;
            }
            let received = close_and_read(&mut inbox).await.len() as u64;
            assert_eq!((received + inbox.missed(), received == 20), (20, slow == Slow::Wait));
        });
    }
}

#[test]
fn a_stage_that_closes_is_sent_its_rest_only_as_it_reads() {
    for handles in [false, true] {
        run(Settings { unhandled_max: 64 << 10, ..PLAIN }, async |line| {
            let mut inbox = line.far.topic::<Bytes>("rows").unwrap().subscribe().unwrap();
            inbox.stage();
            let rows = line.near.topic::<Bytes>("rows").unwrap();
            rows.wait_for_subscribers(1).await.unwrap();
            rows.broadcaster().send_batch((0..1000).map(|_| job(0, 1000))).unwrap();
            inbox.close();

            let mut received = 0;
            while let Ok(count) = inbox.handle_batch_async(50, |_, _| {}).await {
                received += count;
                if handles {
                    inbox.handled(Seq::MAX);
                }
                sleep(Duration::from_secs(5)).await;
                // The limit, and the batch that has crossed it.
                assert!(inbox.len() <= 66 + 64, "{} wait", inbox.len());
            }
            assert_eq!(received, 1000);
        });
    }
}

/// The cut is longer than the idle timeout of the connection, and shorter than the time until a node counts as dead.
#[test]
fn a_close_outlasts_its_connection() {
    for is_worker in [false, true] {
        run(Settings { unhandled_max: 1000, ..PLAIN }, async |line| {
            let (rows, mut events) = (line.far.topic::<Bytes>("rows").unwrap(), line.far.events());
            let options = rows.subscribe_options();
            let mut inbox = if is_worker { options.pool("a") } else { options }.open().unwrap();
            inbox.stage();
            let mut publisher = line.near.topic("rows").unwrap().publisher();
            for number in 0..20 {
                publisher.send_async(job(number, 500)).await.unwrap();
                sleep(Duration::from_millis(10)).await;
            }
            line.cut_for(Duration::from_secs(16));
            assert!(close_and_read(&mut inbox).await.iter().map(|it| it[0]).eq(0..20));
            while !matches!(next(&mut events).await, Event::Disconnected { .. }) {}
        });
    }
}

#[test]
fn the_last_worker_gets_what_it_gives_back_after_its_close() {
    far_and_near(async |boss, staff| {
        let (mut inbox, theirs) = (worker(staff, "jobs"), staff.topic::<Bytes>("jobs").unwrap());
        boss.topic("jobs").unwrap().publisher().send_async(job(0, 1)).await.unwrap();
        inbox.stage();
        inbox.close();
        // The publisher has begun to query the worker, and the batch ends with an empty look.
        sleep(Duration::from_secs(1)).await;
        let mut seq = Seq::ZERO;
        inbox.handle_batch_async(16, |last, _| seq = last).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert!(theirs.give_back(&inbox, seq));
        assert_eq!(next(&mut inbox).await.repeats, 1);
        assert!(inbox.recv_async().await.is_err());
    });
}

#[test]
fn what_a_closed_stage_never_handles_is_undelivered() {
    run(PLAIN, async |line| {
        let mut inbox = line.far.topic::<u8>("rows").unwrap().subscribe().unwrap();
        inbox.stage();
        let rows = line.near.topic::<u8>("rows").unwrap();
        rows.publisher().send_async(7).await.unwrap();
        assert_eq!(close_and_read(&mut inbox).await, [7]);
        drop(inbox);
        assert_eq!(rows.flush().await.unwrap_err().undelivered, 1);
    });
}

#[test]
fn a_leave_waits_for_the_replies_of_a_server_that_has_closed() {
    far_and_near(async |boss, staff| {
        let mut inbox = staff.service::<u8, u8>("echo").unwrap().serve().unwrap();
        let service = boss.service::<u8, u8>("echo").unwrap();
        service.wait_for_servers(1).await.unwrap();
        let ask = service.ask(7);
        let (number, reply) = close_and_read(&mut inbox).await.remove(0);
        drop(inbox);

        let mut leave = staff.leave(Duration::from_secs(10));
        assert!(timeout(Duration::from_secs(1), &mut leave).await.is_err());
        reply.send(number).unwrap();
        assert_eq!((ask.await, leave.await), (Ok(7), true));
    });
}

#[test]
fn a_stage_closes_while_the_new_owner_of_its_key_waits_for_it() {
    run(PLAIN, async |line| {
        let open = |node: &Node| {
            let jobs = node.topic::<u8>("jobs").unwrap();
            let mut stage = jobs.subscribe_options().pool("a").id("w").open().unwrap();
            stage.stage();
            stage
        };
        let jobs = line.near.topic::<u8>("jobs").unwrap();
        let (mut old, mut publisher) = (open(&line.near), jobs.publisher());
        publisher.send_keyed_async("key", 1).await.unwrap();
        next(&mut old).await;
        let mut new = open(&line.far);
        jobs.wait_for_subscribers(2).await.unwrap();
        publisher.send_keyed_async("key", 2).await.unwrap();
        old.close();
        new.close();
        until(|| jobs.subscribers().is_empty()).await;

        assert!(close_and_read(&mut old).await.is_empty());
        old.handled(Seq::MAX);
        assert_eq!(close_and_read(&mut new).await, [2]);
    });
}

#[test]
fn two_stages_close_while_each_holds_keys_of_the_other() {
    run(PLAIN, async |line| {
        let jobs = line.near.topic::<u8>("jobs").unwrap();
        let open = |id| {
            let mut stage = jobs.subscribe_options().pool("a").id(id).open().unwrap();
            stage.stage();
            stage
        };
        let mut publisher = jobs.publisher();
        let mut send = async |keys: std::ops::Range<u8>| {
            for key in keys {
                publisher.send_keyed_async(&key, key).await.unwrap();
            }
        };

        let mut old = open("old");
        send(0..10).await;
        for _ in 0..10 {
            next(&mut old).await;
        }
        let mut new = open("new");
        old.close();
        send(10..20).await;
        for _ in 0..10 {
            next(&mut new).await;
        }
        send(0..20).await;

        let finish = async |stage: &mut Receiver<u8>| {
            let rest = close_and_read(stage).await;
            stage.handled(Seq::MAX);
            rest.len()
        };
        let (first, second) = tokio::join!(finish(&mut old), finish(&mut new));
        assert_eq!(first + second, 20);
    });
}

#[test]
fn the_publisher_knows_at_closed_what_a_stage_had_handled() {
    for is_worker in [false, true] {
        run(PLAIN, async |line| {
            let theirs = line.far.topic::<u8>("rows").unwrap();
            let options = theirs.subscribe_options();
            let mut inbox = if is_worker { options.pool("a") } else { options }.open().unwrap();
            inbox.stage();
            let rows = line.near.topic::<u8>("rows").unwrap();
            rows.publisher().send_async(7).await.unwrap();
            inbox.close();
            while inbox.handle_batch_async(16, |_, _| {}).await.is_ok() {
                sleep(Duration::from_secs(10)).await;
                inbox.handled(Seq::MAX);
            }

            line.cut_for(Duration::from_secs(100));
            rows.flush().await.unwrap();
            assert_eq!(rows.stats().undelivered, 0);
        });
    }
}

#[test]
fn a_stage_that_never_waits_gets_closed() {
    run(PLAIN, async |line| {
        let mut inbox = line.far.topic::<u8>("rows").unwrap().subscribe().unwrap();
        inbox.stage();
        line.near.topic::<u8>("rows").unwrap().publisher().send_async(7).await.unwrap();
        inbox.close();
        until(|| inbox.try_recv().is_ok()).await;
        until(|| inbox.try_recv() == Err(TryRecvError::Closed)).await;
    });
}

#[test]
fn a_stage_closes_behind_a_long_replay() {
    run(Settings { unhandled_max: 1000, ..PLAIN }, async |line| {
        let rows = line.near.topic_options().slow(Slow::Skip).retain(100).open("rows").unwrap();
        rows.broadcaster().send_batch((0..100).map(|number| job(number, 500))).unwrap();
        rows.flush().await.unwrap();
        let theirs = line.far.topic::<Bytes>("rows").unwrap();
        let mut inbox = theirs.subscribe_options().retained().open().unwrap();
        inbox.stage();
        next(&mut inbox).await;
        assert_eq!(close_and_read(&mut inbox).await.len(), 99);
    });
}

#[test]
fn a_stage_closes_behind_many_gaps() {
    run(PLAIN, async |line| {
        let mut inbox = line.far.topic::<Bytes>("rows").unwrap().subscribe().unwrap();
        inbox.stage();
        let rows = line.near.topic_options().message_max(10).open("rows").unwrap();
        let mut publisher = rows.publisher();
        for len in [1, 100].repeat(1100) {
            publisher.send_async(job(0, len)).await.unwrap();
        }
        assert_eq!((close_and_read(&mut inbox).await.len(), inbox.missed()), (1100, 1100));
    });
}

#[test]
fn the_drop_of_a_worker_does_not_finish_its_collected_batch() {
    far_and_near(collected_batch);
}
