//! What a user tries first.

use std::time::Duration;

use mainspring::Engine;
use mainspring::node::{Node, Topic};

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
