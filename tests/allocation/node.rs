//! The memory of nodes stays within the formula of `docs/node.md`.

use std::time::Duration;

use bytes::Bytes;
use mainspring::Engine;
use mainspring::node::{Node, Secret};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::{ASKED, RETURNED};

/// Both nodes run on this thread, so its counts have all of their memory.
#[tokio::test]
async fn stuck_subscriptions_keep_no_more_than_the_formula_says() {
    const STUCK: usize = 4;
    const MESSAGE: usize = 1000;
    const CAPACITY: usize = 64;
    let lane = CAPACITY * MESSAGE;
    let publisher = (1 << 20) + (160 << 10) + 64 * MESSAGE + lane;
    let subscriber = (768 << 10) + 2 * MESSAGE + lane;

    let builder = Node::builder().secret(Secret::generate()).runtime(Handle::current());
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
    assert!(sent > 256 << 10, "the streams are not full after {sent} bytes");
}
