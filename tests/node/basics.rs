//! What a user tries first.

use std::time::Duration;

use mainspring::node::{Node, Topic, TopicError};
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

#[test]
fn a_second_opening_fails_if_it_names_a_setting_that_is_not_in_force() {
    let (node, _there) = pair();
    let options = || node.topic_options();
    let _first =
        options().capacity(8).require_pool("a").require_pool("b").open::<u32>("jobs").unwrap();
    let second = Duration::from_secs(1);
    let others = [
        ("schema", options().schema("1")),
        ("message_max", options().message_max(1)),
        ("capacity", options().capacity(16)),
        ("capacity_bytes", options().capacity_bytes(1)),
        ("slow", options().slow(mainspring::node::Slow::Skip)),
        ("patience", options().patience(second)),
        ("retain", options().retain(1)),
        ("retain_bytes", options().retain_bytes(1)),
        ("linger", options().capacity(8).linger(second)),
        ("require_pool", options().require_pool("a").require_pool("c")),
        ("job_timeout", options().job_timeout(second)),
        ("redeliver", options().redeliver(0)),
        ("temporary", options().temporary()),
    ];
    for (setting, options) in others {
        assert_eq!(options.open::<u32>("jobs").unwrap_err(), TopicError::OtherSettings { setting });
    }
    let with_codec = options().open_with::<u32>("jobs", mainspring::node::Json);
    assert_eq!(with_codec.unwrap_err(), TopicError::OtherSettings { setting: "codec" });

    for equal in [options(), options().capacity(8), options().require_pool("b").redeliver(2)] {
        equal.open::<u32>("jobs").unwrap();
    }

    let _service = node.service::<u32, u32>("sums").unwrap();
    options().capacity(1024).open_service::<u32, u32>("sums").unwrap();
    let service = options().capacity(8).open_service::<u32, u32>("sums");
    assert_eq!(service.unwrap_err(), TopicError::OtherSettings { setting: "capacity" });
}
