//! The memory of nodes stays within the formula of `Builder::unhandled_max`.

use std::time::Duration;

use bytes::Bytes;
use mainspring::Engine;
use mainspring::node::{Node, Secret};
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::{ASKED, RETURNED};

#[tokio::test]
async fn stuck_subscriptions_keep_no_more_than_the_formula_says() {
    check_stuck_subscriptions(1 << 20).await;
}

#[tokio::test]
async fn the_formula_holds_with_a_wider_window() {
    check_stuck_subscriptions(4 << 20).await;
}

/// Both nodes run on this thread, so its counts have all of their memory.
async fn check_stuck_subscriptions(unhandled_max: usize) {
    const STUCK: usize = 4;
    const MESSAGE: usize = 1000;
    const CAPACITY: usize = 64;
    let lane = CAPACITY * MESSAGE;
    let window = unhandled_max - (768 << 10);
    let publisher = unhandled_max + (160 << 10) + 64 * MESSAGE + lane;
    let subscriber = 2 * window + unhandled_max + (256 << 10) + 2 * MESSAGE + lane;

    let builder = Node::builder().secret(Secret::generate()).runtime(Handle::current());
    let builder = builder.unhandled_max(unhandled_max);
    let here = builder.clone().start(&Engine::new()).unwrap();
    let there = builder.join([here.address().to_string()]).start(&Engine::new()).unwrap();
    let open =
        |node: &Node| node.topic_options().capacity(CAPACITY).open::<Bytes>("stuck").unwrap();
    let _stuck = [(); STUCK].map(|()| open(&there).subscribe().unwrap());
    open(&here).wait_for_subscribers(STUCK).await.unwrap();

    let mut sender = open(&here).broadcaster();
    let (asked, returned, mut sent) = (ASKED.get().1, RETURNED.get(), 0);
    let blocked = Duration::from_secs(2);
    while timeout(blocked, sender.send_async(vec![1; MESSAGE].into())).await.is_ok() {
        sent += MESSAGE;
        let kept = (ASKED.get().1 - asked).saturating_sub(RETURNED.get() - returned);
        assert!(kept <= STUCK * (publisher + subscriber), "{kept} bytes after {sent}");
    }
    assert!(sent > window, "the streams are not full after {sent} bytes");
}

/// One byte on the wire, and 4 KiB in memory.
#[derive(Clone, Serialize, Deserialize)]
struct Wide {
    number: u8,
    #[serde(skip)]
    _room: [[u64; 32]; 16],
}

#[tokio::test]
async fn the_clones_of_a_type_that_is_larger_than_its_bytes_keep_their_bound() {
    const UNHANDLED: usize = 128 << 10;
    let clones = 8 * UNHANDLED + (32 << 10) + 66 * size_of::<Wide>();
    let message = Wide { number: 1, _room: Default::default() };

    let builder = Node::builder().secret(Secret::generate()).unhandled_max(UNHANDLED);
    let here = builder.clone().runtime(Handle::current()).start(&Engine::new()).unwrap();
    // The subscriber's node has a thread of its own, so its memory is not counted.
    let there = builder.join([here.address().to_string()]).start(&Engine::new()).unwrap();
    let _stuck = there.topic::<Wide>("stuck").unwrap().subscribe().unwrap();
    let topic = here.topic::<Wide>("stuck").unwrap();
    topic.wait_for_subscribers(1).await.unwrap();

    // The lane is full before the link takes its first message.
    let mut sender = topic.broadcaster();
    let mut sent = std::iter::from_fn(|| sender.try_send(message.clone()).ok()).count();
    let (lane, asked, returned) = (sent, ASKED.get().1, RETURNED.get());
    let blocked = Duration::from_secs(2);
    while timeout(blocked, sender.send_async(message.clone())).await.is_ok() {
        sent += 1;
        let kept = (ASKED.get().1 - asked).saturating_sub(RETURNED.get() - returned);
        assert!(kept <= UNHANDLED + clones, "{kept} bytes after {sent} messages");
    }
    let taken = (sent - lane) * size_of::<Wide>();
    assert!(taken > 7 * UNHANDLED, "the link has stopped at {taken} bytes of clones");
}
