//! A subscriber gets a gap for messages that were meant for it, also if it has never had a link to their node.

use std::time::Duration;

use mainspring::node::{Ended, Gap, Undeliverable};
use mainspring::{Event, Receiver};
use tokio::time::{sleep, timeout};

use super::lost_packets::Pair;

/// Runs a scenario in virtual time. The near node has started first, and the two have not met yet.
fn run(scenario: impl AsyncFnOnce(Pair)) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let played = timeout(Duration::from_secs(120), scenario(Pair::new([1 << 20; 2])));
        played.await.expect("the scenario ends");
    });
}

async fn next_gap(receiver: &mut Receiver<u32>) -> Gap {
    loop {
        match receiver.recv_event_async().await.unwrap() {
            Event::Notice(_, notice) => return notice.get::<Gap>().unwrap().clone(),
            Event::Message(_, message) => panic!("{message} comes before a gap"),
            _ => {}
        }
    }
}

#[test]
fn a_subscriber_and_a_pool_that_a_new_node_meets_late_get_a_gap() {
    run(async |Pair { near, far, is_cut, .. }| {
        *is_cut.lock() = true;
        let older = near.topic::<u32>("prices").unwrap();
        let mut receivers =
            [older.subscribe().unwrap(), older.subscribe_options().pool("books").open().unwrap()];

        // The time is virtual. The far node's start-up is over by then.
        sleep(Duration::from_secs(4)).await;
        let prices = far.topic::<u32>("prices").unwrap();
        let (_own, mut publisher) = (prices.subscribe().unwrap(), prices.publisher());
        publisher.send_async(1).await.unwrap();

        *is_cut.lock() = false;
        prices.wait_for_subscribers(3).await.unwrap();
        publisher.send_async(2).await.unwrap();
        for receiver in &mut receivers {
            assert_eq!(&next_gap(receiver).await.node, far.id());
            assert_eq!((receiver.recv_async().await.unwrap().1, receiver.missed()), (2, 1));
        }

        let mut later = older.subscribe().unwrap();
        prices.wait_for_subscribers(4).await.unwrap();
        publisher.send_async(3).await.unwrap();
        assert_eq!((later.recv_async().await.unwrap().1, later.missed()), (3, 0));
    });
}

#[test]
fn a_subscriber_gets_a_gap_if_the_end_of_a_node_overtakes_its_acceptance() {
    run(async |Pair { near, far, is_cut, .. }| {
        let waiting = far.topic::<u32>("prices").unwrap();
        let mut receiver = waiting.subscribe().unwrap();
        waiting.attached(&receiver, Duration::from_secs(5)).await.unwrap();

        *is_cut.lock() = true;
        near.topic::<u32>("prices").unwrap().publisher().send_async(1).await.unwrap();
        // The time is virtual. The acceptance and the message are lost, and not yet sent again.
        sleep(Duration::from_millis(10)).await;
        *is_cut.lock() = false;
        let id = near.id().clone();
        near.abort();

        let gap = next_gap(&mut receiver).await;
        assert_eq!(
            (gap.node, gap.count, gap.reason),
            (id, None, Undeliverable::Ended(Ended::Left))
        );
    });
}
