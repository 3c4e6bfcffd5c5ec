//! The gaps that lost packets leave in a stream close no connection.
//!
//! quinn closes a connection if it has more than 1,024 unread pieces of one stream. It merges short adjacent pieces,
//! so the traffic here mixes short messages with longer ones, each in a packet of its own.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{Event, Node, Secret};
use mainspring::{Engine, Receiver};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::{Datagram, Network, address};
use crate::step::Run;

const NEAR: Run = 1;
const FAR: Run = 2;
const ONE_WAY_MS: usize = 40;
const DEFAULT_UNHANDLED_MAX: usize = 1 << 20;
/// A transfer of this size opens the congestion window.
const WARM_UP_BYTES: usize = 900 << 10;

/// Which of the next packets of the near node are lost.
type Losses = Arc<Mutex<VecDeque<bool>>>;

#[derive(Clone, Copy)]
struct Load {
    count: usize,
    per_ms: usize,
}

/// Messages for one round trip, which fit into the default window.
const ONE_ROUND_TRIP: Load = Load { count: 2400, per_ms: 30 };

/// Two nodes in one runtime, with a round trip of 80 ms.
pub struct Pair {
    pub near: Node,
    pub far: Node,
    losses: Losses,
    /// Whether all packets of both nodes are lost.
    pub is_cut: Arc<Mutex<bool>>,
    events: Receiver<Event>,
}

impl Pair {
    /// Takes the `unhandled_max` of the near and of the far node.
    pub fn new(unhandled_max: [usize; 2]) -> Self {
        let mut network = Network::default();
        let secret = Secret::generate();
        let mut start = |run: Run, name, seeds: &[String]| {
            let builder = Node::builder().name(name).secret(secret.clone()).join(seeds.to_vec());
            builder
                .runtime(tokio::runtime::Handle::current())
                .simulated(network.plug(run, run as u16), run)
                .unhandled_max(unhandled_max[usize::from(run == FAR)])
                .start(&Engine::new())
                .unwrap()
        };
        let near = start(NEAR, "near", &[]);
        let far = start(FAR, "far", &[address(NEAR as u16).to_string()]);

        let losses = Losses::default();
        let is_cut = Arc::<Mutex<bool>>::default();
        tokio::spawn(carry(network, losses.clone(), is_cut.clone()));
        Self { events: far.events(), near, far, losses, is_cut }
    }

    /// Calls `send` with the number of each message. The losses begin with the first one.
    async fn pace(
        &self,
        Load { count, per_ms }: Load,
        losses: &[bool],
        mut send: impl AsyncFnMut(usize),
    ) {
        self.losses.lock().extend(losses);
        for number in 0..count {
            if number % per_ms == 0 {
                sleep(Duration::from_millis(1)).await;
            }
            send(number).await;
            // The timer has no steps below a millisecond. This lets the node send the message before the next one.
            for _ in 0..4 {
                tokio::task::yield_now().await;
            }
        }
    }

    async fn warm_up(&self) {
        let mut receiver = self.far.topic::<Bytes>("warm-up").unwrap().subscribe().unwrap();
        let topic = self.near.topic::<Bytes>("warm-up").unwrap();
        topic.wait_for_subscribers(1).await.unwrap();
        topic.publisher().send_async(vec![0; WARM_UP_BYTES].into()).await.unwrap();
        receiver.recv_async().await.unwrap();
        sleep(Duration::from_millis(200)).await;
    }

    fn assert_stayed_connected(mut self) {
        assert!(self.losses.lock().is_empty());
        while let Ok((_, event)) = self.events.try_recv() {
            assert!(!matches!(event, Event::Disconnected { .. }), "{event}");
        }
    }
}

/// Delivers each datagram after its delay, unless it is lost.
async fn carry(mut network: Network, losses: Losses, is_cut: Arc<Mutex<bool>>) {
    let mut under_way: VecDeque<Vec<Datagram>> = vec![Vec::new(); ONE_WAY_MS].into();
    loop {
        sleep(Duration::from_millis(1)).await;
        network.collect();
        let mut sent = std::mem::replace(&mut network.datagrams, under_way.pop_front().unwrap());
        sent.retain(|it| it.sender != NEAR || losses.lock().pop_front() != Some(true));
        sent.retain(|_| !*is_cut.lock());
        under_way.push_back(sent);
        network.deliver(&[]);
    }
}

fn message(number: usize) -> Bytes {
    let len = if number.is_multiple_of(3) { 220 } else { 16 };
    number.to_le_bytes().into_iter().cycle().take(len).collect()
}

fn run(unhandled_max: usize, scenario: impl AsyncFnOnce(&Pair)) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let pair = Pair::new([unhandled_max; 2]);
        let played = timeout(Duration::from_secs(60), async {
            pair.warm_up().await;
            scenario(&pair).await;
        });
        played.await.expect("the scenario ends");
        pair.assert_stayed_connected();
    });
}

/// Publishes messages, which must all arrive in order. The subscriber begins to read after `pause`.
async fn feed(pair: &Pair, load: Load, losses: &[bool], pause: Duration) {
    let mut receiver = pair.far.topic::<Bytes>("quotes").unwrap().subscribe().unwrap();
    let topic = pair.near.topic::<Bytes>("quotes").unwrap();
    topic.wait_for_subscribers(1).await.unwrap();
    let mut publisher = topic.publisher();
    sleep(Duration::from_millis(200)).await;

    let reading = async {
        sleep(pause).await;
        for number in 0..load.count {
            assert_eq!(receiver.recv_async().await.unwrap().1, message(number));
        }
    };
    let send = async |number| publisher.send_async(message(number)).await.unwrap();
    tokio::join!(pair.pace(load, losses, send), reading);
}

/// A few packets in a row, since the first one may be no part of the stream.
const BURST: [bool; 3] = [true; 3];

#[test]
fn a_feed_of_small_messages_survives_one_gap() {
    run(DEFAULT_UNHANDLED_MAX, async |pair| {
        feed(pair, ONE_ROUND_TRIP, &BURST, Duration::ZERO).await;
    });
}

#[test]
fn a_feed_with_a_wide_window_survives_more_than_1024_gaps() {
    let losses = [true, false, false].repeat(1200);
    let load = Load { count: 3900, per_ms: 60 };
    run(16 << 20, async |pair| feed(pair, load, &losses, Duration::ZERO).await);
}

#[test]
fn a_subscriber_that_does_not_read_survives_a_gap() {
    // The subscriber's lane is full before the loss.
    let losses = [&[false; 1500][..], &BURST].concat();
    let load = Load { count: 3900, per_ms: 30 };
    run(16 << 20, async |pair| feed(pair, load, &losses, Duration::from_secs(2)).await);
}

#[test]
fn small_answers_survive_a_gap() {
    const REQUESTS: usize = ONE_ROUND_TRIP.count;
    run(DEFAULT_UNHANDLED_MAX, async |pair| {
        let open = |node: &Node| {
            node.topic_options().capacity(4096).open_service::<u32, Bytes>("quotes").unwrap()
        };
        let mut inbox = open(&pair.near).serve_options().prefetch(REQUESTS).open().unwrap();
        let service = open(&pair.far);
        service.wait_for_servers(1).await.unwrap();
        let asks: Vec<_> = (0..REQUESTS).map(|number| service.ask(number as u32)).collect();
        let mut requests = VecDeque::new();
        while requests.len() < REQUESTS {
            requests.push_back(inbox.recv_async().await.unwrap().1);
        }
        sleep(Duration::from_millis(200)).await;

        let answer = async |_| {
            let (number, reply) = requests.pop_front().unwrap();
            assert!(reply.send(message(number as usize)).is_ok());
        };
        pair.pace(ONE_ROUND_TRIP, &BURST, answer).await;
        for (number, ask) in asks.into_iter().enumerate() {
            assert_eq!(ask.await.unwrap(), message(number));
        }
    });
}

/// The publisher's last message exceeds its `unhandled_max`. So the reader reaches its limit while a gap is open.
#[test]
fn a_full_reader_still_takes_the_repeated_packets() {
    let large = |start| (start..=250).cycle().take(1000 << 10).collect();
    let messages: Vec<Bytes> = (0..3000).map(message).chain([large(0), large(1)]).collect();
    run(DEFAULT_UNHANDLED_MAX * 5 / 4, async |pair| {
        let mut receiver = pair.far.topic::<Bytes>("files").unwrap().subscribe().unwrap();
        let topic = pair.near.topic::<Bytes>("files").unwrap();
        topic.wait_for_subscribers(1).await.unwrap();
        let mut publisher = topic.publisher();

        let (last, earlier) = messages.split_last().unwrap();
        for message in earlier {
            publisher.send_async(message.clone()).await.unwrap();
        }
        sleep(Duration::from_secs(2)).await;
        pair.losses.lock().extend(BURST);
        publisher.send_async(last.clone()).await.unwrap();
        sleep(Duration::from_secs(2)).await;

        for message in &messages {
            assert!(receiver.recv_async().await.unwrap().1 == message);
        }
    });
}

/// The reader is full behind a gap when the line is cut. The cut breaks the connection, and ends no subscription.
#[test]
fn a_subscription_goes_on_after_an_outage_that_follows_a_lost_packet() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let pair = Pair::new([2 << 20, 16 << 20]);
        let open =
            |node: &Node| node.topic_options().message_max(8 << 20).open::<Bytes>("scans").unwrap();
        let (topic, mut scans) = (open(&pair.near), open(&pair.far).subscribe().unwrap());
        let (mut publisher, scan) = (topic.publisher(), Bytes::from(vec![7; 6_000_000]));
        for _ in 0..2 {
            publisher.send_async(scan.clone()).await.unwrap();
            scans.recv_async().await.unwrap();
        }
        scans.try_recv().ok();
        topic.flush().await.unwrap();

        pair.losses.lock().extend([&[false; 10][..], &[true], &[false; 2000]].concat());
        publisher.send_async(scan.clone()).await.unwrap();
        while !pair.losses.lock().is_empty() {
            sleep(Duration::from_millis(1)).await;
        }
        *pair.is_cut.lock() = true;
        assert!(timeout(Duration::from_secs(16), scans.recv_async()).await.is_err());
        *pair.is_cut.lock() = false;
        assert!(
            timeout(Duration::from_secs(60), scans.recv_async()).await.unwrap().unwrap().1 == scan
        );
    });
}

/// A query waits behind the jobs before it, and that must not count as the silence of their worker.
#[test]
fn the_transfer_of_large_jobs_does_not_count_for_their_time_limit() {
    const JOBS: usize = 12;
    run(DEFAULT_UNHANDLED_MAX, async |pair| {
        let theirs = pair.far.topic::<Bytes>("jobs").unwrap();
        let mut worker = theirs.subscribe_options().pool("workers").open().unwrap();
        tokio::spawn(async move { while worker.recv_async().await.is_ok() {} });

        let options =
            pair.near.topic_options().job_timeout(Duration::from_millis(200)).redeliver(0);
        let jobs = options.open::<Bytes>("jobs").unwrap();
        jobs.wait_for_subscribers(1).await.unwrap();
        jobs.broadcaster().send_batch(vec![Bytes::from(vec![0; 256 << 10]); JOBS]).unwrap();
        jobs.flush().await.unwrap();
        assert_eq!(jobs.stats().undelivered, 0);
    });
}
