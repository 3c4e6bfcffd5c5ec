//! What a topic between two nodes allocates for its messages, and what it keeps when it is idle.
//!
//! Both nodes run on the thread of the test, so its counts have all of their memory, and that of quinn.

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainspring::node::record::Outgoing;
use mainspring::node::{Message, Node, Secret, Topic};
use mainspring::{Broadcaster, Engine, Receiver, Seq, TryRecvError};
use quinn::{ClientConfig, Endpoint, ServerConfig};
use rustls::RootCertStore;
use rustls::pki_types::PrivateKeyDer;
use tokio::runtime::Handle;

use super::{ASKED, RETURNED};

const MESSAGE: Bytes = Bytes::from_static(&[7; 64]);

fn two_nodes() -> [Node; 2] {
    let builder = Node::builder().secret(Secret::generate()).runtime(Handle::current());
    let here = builder.clone().start(&Engine::new()).unwrap();
    let there = builder.join([here.address().to_string()]).start(&Engine::new()).unwrap();
    [here, there]
}

/// A topic with a sender on one node, and a subscriber on another.
struct Route<T: Message> {
    topic: Topic<T>,
    sender: Broadcaster<T>,
    receiver: Receiver<T>,
}

impl<T: Message> Route<T> {
    async fn open([from, to]: [&Node; 2], name: &str, capacity: usize) -> Self {
        let open = |node: &Node| node.topic_options().capacity(capacity).open::<T>(name).unwrap();
        let (topic, receiver) = (open(from), open(to).subscribe().unwrap());
        topic.wait_for_subscribers(1).await.unwrap();
        Self { sender: topic.broadcaster(), topic, receiver }
    }

    /// Sends copies of a message, and passes each to `take` when it has arrived.
    async fn carry(&mut self, message: &T, count: usize, mut take: impl FnMut(T)) {
        let sending = self.sender.send_batch_async(std::iter::repeat_n(message.clone(), count));
        let receiving = async {
            for _ in 0..count {
                take(self.receiver.recv_async().await.unwrap().1);
            }
        };
        let (sent, ()) = tokio::join!(sending, receiving);
        assert_eq!(sent.ok(), Some(count));
    }

    /// Waits until the publisher has heard that all messages are handled.
    async fn settle(&mut self) {
        assert!(self.receiver.try_recv().is_err());
        self.topic.flush().await.unwrap();
    }
}

fn owned_bytes() -> isize {
    ASKED.get().1 as isize - RETURNED.get() as isize
}

/// Returns the fewest allocations of so many rounds. Acknowledgements add some each few milliseconds, so a mean would
/// depend on the speed of the machine.
async fn allocations_of(rounds: usize, mut round: impl AsyncFnMut()) -> usize {
    let mut fewest = usize::MAX;
    for _ in 0..rounds {
        let before = ASKED.get().0;
        round().await;
        fewest = fewest.min(ASKED.get().0 - before);
    }
    fewest
}

async fn round_trip_of_quinn() -> usize {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    let server = ServerConfig::with_single_cert(vec![made.cert.into()], key).unwrap();
    let client = ClientConfig::with_root_certificates(Arc::new(roots)).unwrap();

    let endpoint = Endpoint::server(server, ([127, 0, 0, 1], 0).into()).unwrap();
    let dialing = endpoint.connect_with(client, endpoint.local_addr().unwrap(), "localhost");
    let there = endpoint.accept().await.unwrap().await.unwrap();
    let here = dialing.unwrap().await.unwrap();
    let (mut asking, answers) = here.open_bi().await.unwrap();
    asking.write_all(&[0]).await.unwrap();
    let (answering, mut questions) = there.accept_bi().await.unwrap();
    questions.read_exact(&mut [0]).await.unwrap();

    let mut directions = [(asking, questions), (answering, answers)];
    allocations_of(400, async || {
        for (send, recv) in &mut directions {
            send.write_chunk(MESSAGE).await.unwrap();
            recv.read_exact(&mut [0; 64]).await.unwrap();
        }
    })
    .await
}

async fn round_trip_of_topics<T: Message>(message: T) -> usize {
    let [here, there] = &two_nodes();
    let mut questions = Route::open([here, there], "questions", 1024).await;
    let mut answers = Route::open([there, here], "answers", 1024).await;
    allocations_of(400, async || {
        questions.carry(&message, 1, drop).await;
        answers.carry(&message, 1, drop).await;
    })
    .await
}

#[tokio::test]
async fn a_round_trip_has_at_most_four_allocations_beyond_those_of_quinn() {
    let bare = round_trip_of_quinn().await;
    for count in [round_trip_of_topics(MESSAGE).await, round_trip_of_topics([7_u64; 8]).await] {
        assert!(count <= bare + 4, "{count} allocations, and {bare} with quinn alone");
    }
}

/// A link frees its buffers four times a second. A new lane would be larger than all that a message allocates.
#[tokio::test]
async fn a_lane_that_is_in_use_is_not_allocated_anew() {
    const CAPACITY: usize = 1 << 16;
    let nodes = two_nodes();
    let mut route = Route::open(nodes.each_ref(), "ticks", CAPACITY).await;
    let (began, mut earlier) = (Instant::now(), None::<Instant>);
    while began.elapsed() < Duration::from_secs(1) {
        let (before, earlier) = (ASKED.get().1, earlier.replace(Instant::now()));
        route.carry(&MESSAGE, 1, drop).await;
        let was_in_use = earlier.is_some_and(|it| it.elapsed() < Duration::from_millis(200));
        assert!(!was_in_use || ASKED.get().1 - before < CAPACITY * size_of::<Bytes>());
    }
}

#[test]
fn a_link_takes_no_more_for_short_chunks_than_their_bytes_and_their_entries() {
    const CHUNKS: u64 = 2048;
    // The entry in the queue, and the count of references that the stream needs.
    const ENTRY_BYTES: usize = 80;
    let mut link = Outgoing::new(Seq::ZERO);
    let held = super::kept_by(|| {
        for seq in 1..=CHUNKS {
            link.push(Seq::new(seq), |out| out.write_all(&[7; 454])).unwrap();
            link.flush();
            link.next_write().unwrap();
        }
    });
    assert!(
        held as usize <= link.kept_bytes() + CHUNKS as usize * ENTRY_BYTES + (8 << 10),
        "{held}"
    );
}

/// The count includes the allocations of quinn.
#[tokio::test]
async fn a_stream_of_bytes_has_at_most_one_allocation_for_ten_messages() {
    const COUNT: usize = 10_000;
    let nodes = two_nodes();
    let mut route = Route::open(nodes.each_ref(), "stream", 1024).await;
    let check = |message| assert_eq!(message, MESSAGE);
    let count = allocations_of(10, async || route.carry(&MESSAGE, COUNT, check).await).await;
    assert!(count <= COUNT / 10, "{count} allocations");
}

#[tokio::test]
async fn a_message_that_the_program_keeps_holds_one_small_block() {
    const KEPT: usize = 10;
    let nodes = two_nodes();
    let mut route = Route::open(nodes.each_ref(), "stream", 1024).await;
    let mut kept = [const { None }; KEPT];
    for place in &mut kept {
        route.carry(&MESSAGE, 1000, |message| _ = place.get_or_insert(message)).await;
    }
    let held = -super::kept_by(|| drop(kept)) as usize / KEPT;
    assert!((MESSAGE.len()..4200).contains(&held), "{held} bytes for each");
}

#[tokio::test]
async fn a_retained_message_or_a_job_holds_no_block() {
    let [node, _] = &two_nodes();
    let topic = node.topic_options().retain(1).open::<Bytes>("relayed").unwrap();
    let mut worker = topic.subscribe_options().pool("workers").open().unwrap();
    let block = Bytes::from(vec![7; 4096]);
    topic.broadcaster().send(block.slice(..MESSAGE.len())).unwrap();
    let (_, job) = worker.recv_async().await.unwrap();

    let began = Instant::now();
    while !block.is_unique() {
        assert!(began.elapsed() < Duration::from_secs(10), "the topic holds the block");
        tokio::task::yield_now().await;
    }
    assert_eq!(job, MESSAGE);
}

/// Counts both nodes, with the default capacity. The subscribers wait for more, and the senders have gone.
#[tokio::test]
async fn a_topic_takes_at_most_50_kib_also_after_a_burst() {
    const TOPICS: isize = 32;
    const KEPT_MAX: isize = 50 << 10;
    let (nodes, large) = (two_nodes(), Bytes::from(vec![7; 2000]));
    let mut topics = Vec::new();
    let mut add_topic = async |number: isize| {
        let mut route = Route::open(nodes.each_ref(), &number.to_string(), 1024).await;
        route.carry(&large, 300, drop).await;
        route.carry(&MESSAGE, 3000, drop).await;
        route.settle().await;
        topics.push(route.topic);
        let mut receiver = route.receiver;
        tokio::spawn(async move { receiver.recv_async().await });
    };

    // The connection is no part of a topic.
    let _connected = Route::<Bytes>::open(nodes.each_ref(), "first", 1).await;
    let before = owned_bytes();
    for number in 0..TOPICS {
        add_topic(number).await;
    }

    // No event tells that a link has freed its buffers.
    let began = Instant::now();
    while let kept @ KEPT_MAX.. = (owned_bytes() - before) / TOPICS {
        assert!(began.elapsed() < Duration::from_secs(10), "{kept} bytes for each topic");
        tokio::task::yield_now().await;
    }
}

/// An idle link exchanges its lane.
#[tokio::test]
async fn messages_arrive_in_order_before_and_after_a_lane_is_freed() {
    const LANE_BYTES: isize = 8 << 20;
    let nodes = two_nodes();
    let mut route = Route::open(nodes.each_ref(), "sparse", 1 << 20).await;
    let carry_in_order = async |route: &mut Route<u64>, round: u64| {
        let numbers = 100 * round..100 * (round + 1);
        assert_eq!(route.sender.send_batch_async(numbers.clone()).await.ok(), Some(100));
        for number in numbers {
            assert_eq!(route.receiver.recv_async().await.unwrap().1, number);
        }
    };

    carry_in_order(&mut route, 0).await;
    for round in 1..4 {
        let (before, began) = (owned_bytes(), Instant::now());
        while before - owned_bytes() < LANE_BYTES / 2 {
            assert!(began.elapsed() < Duration::from_secs(10), "the lane stays");
            assert_eq!(route.receiver.try_recv(), Err(TryRecvError::Empty));
            tokio::task::yield_now().await;
        }
        carry_in_order(&mut route, round).await;
    }
    route.settle().await;
    assert_eq!(route.topic.stats().subscribers[0].handled, 400);
}
