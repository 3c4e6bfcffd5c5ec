//! What a user tries first.

use std::time::Duration;

use mainspring::node::{Node, Topic};
use mainspring::{Engine, SendTimeoutError, TrySendError};

use crate::support::{connect, pair, until};

#[test]
fn two_nodes_of_one_user_find_each_other() {
    let home = tempfile::tempdir().unwrap();
    let start = || Node::builder().state_dir(home.path()).start(&Engine::new()).unwrap();
    let (here, there) = (start(), start());
    let mut prices = there.topic::<u32>("prices").unwrap().subscribe().unwrap();
    let topic: Topic<u32> = here.topic("prices").unwrap();
    topic.wait_for_subscribers(1).wait().unwrap();
    let mut feed = topic.broadcaster();
    for price in 0..10_000 {
        feed.send(price).unwrap();
    }
    for price in 0..10_000 {
        assert_eq!(prices.recv_timeout(Duration::from_secs(10)).unwrap().1, price);
    }
    assert!(prices.try_recv().is_err()); // so the last one is handled, too
    assert!(here.leave(Duration::from_secs(5)).wait());
}

#[test]
fn a_new_lane_and_the_clones_of_a_shared_publisher_keep_the_order() {
    let (here, there) = pair();
    let (topic, mut orders) = connect::<u32>(&here, &there);
    let mut first = topic.publisher();
    (0..100).for_each(|order| first.send(order).unwrap());

    let shared = first.new_lane().into_shared();
    shared.clone().send(100).unwrap();
    shared.clone().try_send(101).unwrap();
    shared.send_timeout(102, Duration::MAX).unwrap();
    shared.send_or_return(103).unwrap();
    shared.send_keyed("key", 104).unwrap();
    shared.try_send_keyed("key", 105).unwrap();
    smol::block_on(async {
        shared.send_async(106).await?;
        shared.send_or_return_async(107).await?;
        shared.send_keyed_async("key", 108).await?;
        shared.send_keyed_or_return_async("key", 109).await
    })
    .unwrap();
    assert!(orders.messages().take(110).map(|(_, order)| order).eq(0..110));
}

#[test]
fn a_shared_publisher_waits_for_a_subscriber_and_its_clones_have_one_capacity() {
    let (here, _there) = pair();
    let topic = here.topic::<u32>("orders").unwrap();
    let shared = topic.publisher().into_shared();
    assert_eq!(shared.try_send(0), Err(TrySendError::NoMember(0)));
    assert_eq!(shared.send_timeout(0, Duration::from_millis(1)), Err(SendTimeoutError::Timeout(0)));

    let first = shared.clone();
    let sending = std::thread::spawn(move || first.send(0));
    let _stuck = topic.subscribe().unwrap();
    sending.join().unwrap().unwrap();
    let refused = (1..100_000).find_map(|order| shared.clone().try_send(order).err());
    assert_eq!(refused, Some(TrySendError::Full(topic.broadcaster().capacity() as u32)));
}

/// The node's thread must not pay for the merge of a program.
#[test]
fn what_a_node_receives_gets_its_numbers_late_in_a_merge_too() {
    let (here, there) = pair();
    let (topic, orders) = connect::<u32>(&here, &there);
    let address = orders.address();
    let mut merge = mainspring::Merge::new([orders]).unwrap();
    mainspring::parts::hold_shard(&address, || {
        topic.broadcaster().send(7).unwrap();
        until(|| {
            there.engine().stats().receivers.iter().any(|it| it.id == address.id() && it.depth == 1)
        });
        assert!(!mainspring::parts::has_places(there.engine()));
    });
    assert_eq!(merge.recv().unwrap().1, 7);
}
