//! Two nodes in one runtime, on a line with a limited rate.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use mainspring::Engine;
use mainspring::node::{Node, Secret};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{Datagram, Network, address};
use crate::step::Run;

/// The line delivers in steps of this length.
const STEP: Duration = Duration::from_millis(2);
/// A datagram that would wait longer in front of the line is lost.
const QUEUE_MAX: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// In each direction.
    pub bytes_a_second: u32,
    pub one_way: Duration,
    pub unhandled_max: usize,
}

pub struct Line {
    pub near: Node,
    pub far: Node,
    pub settings: Settings,
    cut_until: Arc<Mutex<Instant>>,
}

impl Line {
    pub fn new(settings: Settings) -> Self {
        let mut network = Network::default();
        let secret = Secret::generate();
        let mut start = |run: Run, name| {
            Node::builder()
                .name(name)
                .secret(secret.clone())
                .join([address(1).to_string()])
                .runtime(tokio::runtime::Handle::current())
                .simulated(network.plug(run, run as u16), run)
                .unhandled_max(settings.unhandled_max)
                .start(&Engine::new())
                .unwrap()
        };
        let (near, far) = (start(1, "near"), start(2, "far"));

        let cut_until = Arc::new(Mutex::new(Instant::now()));
        tokio::spawn(carry(network, settings, cut_until.clone()));
        Self { near, far, settings, cut_until }
    }

    pub fn cut_for(&self, time: Duration) {
        *self.cut_until.lock() = Instant::now() + time;
    }
}

async fn carry(mut network: Network, settings: Settings, cut_until: Arc<Mutex<Instant>>) {
    // By sender, each datagram with the time of its arrival.
    let mut directions = BTreeMap::<Run, VecDeque<(Instant, Datagram)>>::new();
    loop {
        sleep(STEP).await;
        let now = Instant::now();
        network.collect();

        for datagram in std::mem::take(&mut network.datagrams) {
            let under_way = directions.entry(datagram.sender).or_default();
            let earliest = now + settings.one_way;
            let begin = under_way.back().map_or(earliest, |(last, _)| earliest.max(*last));
            if begin <= earliest + QUEUE_MAX && now >= *cut_until.lock() {
                let length =
                    Duration::from_secs(datagram.data.len() as u64) / settings.bytes_a_second;
                under_way.push_back((begin + length, datagram));
            }
        }

        for under_way in directions.values_mut() {
            let due = under_way.partition_point(|(arrival, _)| *arrival <= now);
            network.datagrams.extend(under_way.drain(..due).map(|(_, datagram)| datagram));
        }
        network.deliver(&[]);
    }
}
