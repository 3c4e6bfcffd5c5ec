//! Requests, pools and feeds. Most tests run twice: with the other end on another node, and on the same one.

mod absent_pools;
mod feeds;
mod keys;
mod limits;
mod pools;
mod processes;
mod publishers;
mod recalls;
mod requests;
mod restarts;
mod shared_workers;
mod time_limits;

use mainspring::Receiver;
use mainspring::node::{Delivery, Node};

use super::support::{LONG, pair, until};

/// A key of the id "stuck", and one of the id "quick", if there are only these two.
const STUCK_KEY: u8 = 0;
const QUICK_KEY: u8 = 2;

/// Runs a test with a publisher's node and a subscriber's node: first two nodes, then one.
fn far_and_near(test: impl Fn(&Node, &Node)) {
    let (here, there) = pair();
    test(&here, &there);
    let (here, _there) = pair();
    test(&here, &here);
}

#[track_caller]
fn next<T: Send + 'static>(receiver: &mut Receiver<T>) -> T {
    receiver.recv_timeout(LONG).expect("a message comes").1
}

fn worker(node: &Node, pool: &str, prefetch: usize) -> Receiver<Delivery<u32>> {
    let jobs = node.topic::<u32>("jobs").unwrap();
    jobs.subscribe_options().pool(pool).prefetch(prefetch).open_deliveries().unwrap()
}
