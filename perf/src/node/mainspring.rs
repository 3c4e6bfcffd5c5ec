//! Two nodes of mainspring, with a topic for each direction.

use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainspring::Engine;
use mainspring::node::{Message, Node, Secret};
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::runtime::Handle;

use super::{BATCH, Ends, Figures, SIZE, median_time, round_trips};

/// A message of about [`SIZE`] bytes.
pub(super) trait Payload: Message {
    fn with_mark(mark: u8) -> Self;

    fn mark(&self) -> u8;
}

impl Payload for Bytes {
    fn with_mark(mark: u8) -> Self {
        Self::copy_from_slice(&[mark; SIZE])
    }

    fn mark(&self) -> u8 {
        self[0]
    }
}

/// A plain struct with derived implementations.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Order {
    mark: u8,
    id: u64,
    time_ns: u64,
    pieces: u32,
    price: f64,
    discount: Option<u32>,
    is_paid: bool,
    item: String,
}

impl Payload for Order {
    fn with_mark(mark: u8) -> Self {
        Self {
            mark,
            id: 4_000_000_000 + u64::from(mark),
            time_ns: 1_800_000_000_000_000_000,
            pieces: 250,
            price: 12.5,
            discount: Some(10),
            is_paid: true,
            item: "A large bag of roasted coffee beans".to_owned(),
        }
    }

    fn mark(&self) -> u8 {
        self.mark
    }
}

/// A message that is copied as a whole, and not byte by byte.
#[derive(Clone, Copy)]
pub(super) struct Block([u8; SIZE]);

impl Payload for Block {
    fn with_mark(mark: u8) -> Self {
        Self([mark; SIZE])
    }

    fn mark(&self) -> u8 {
        self.0[0]
    }
}

impl Serialize for Block {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Block {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Whole;
        impl Visitor<'_> for Whole {
            type Value = Block;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{SIZE} bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Block, E> {
                bytes.try_into().map(Block).map_err(|_| E::invalid_length(bytes.len(), &self))
            }
        }
        deserializer.deserialize_bytes(Whole)
    }
}

/// Where the tasks of a node run.
#[derive(Clone, Copy)]
pub(super) enum Threads {
    /// On the thread of its end.
    Shared,
    /// On a thread of its own, which is the default.
    Own,
}

pub(super) fn measure<T: Payload>(ends: &Ends, time: Duration) -> Figures {
    run::<T>(ends, Threads::Shared, time, round_trips(time))
}

pub(super) fn measure_with_own_threads(ends: &Ends, time: Duration) -> Figures {
    run::<Block>(ends, Threads::Own, time, round_trips(time))
}

/// Sends for this time, and then makes so many round trips.
pub(super) fn run<T: Payload>(
    ends: &Ends,
    threads: Threads,
    time: Duration,
    trips: usize,
) -> Figures {
    let secret = Secret::generate();
    let start = |end: &Handle, seed: Option<String>| {
        let builder = Node::builder().secret(secret.clone()).listen("127.0.0.1:0").join(seed);
        let builder = match threads {
            Threads::Shared => builder.runtime(end.clone()),
            Threads::Own => builder,
        };
        builder.start(&Engine::new()).expect("a socket")
    };
    let far = start(&ends.far, None);
    let near = start(&ends.near, Some(far.address().to_string()));
    let open = |node: &Node, name| node.topic::<T>(name).expect("a valid name");
    let (messages, answers) = (open(&near, "messages"), open(&far, "answers"));
    let mut received = open(&far, "messages").subscribe().expect("the node runs");
    let mut answered = open(&near, "answers").subscribe().expect("the node runs");
    messages.wait_for_subscribers(1).wait().expect("the node runs");
    answers.wait_for_subscribers(1).wait().expect("the node runs");
    let (mut sender, mut answerer) = (messages.broadcaster(), answers.broadcaster());

    ends.far.spawn(async move {
        let mut to_answer = Vec::new();
        while received
            .handle_batch_async(usize::MAX, |_, message: T| {
                if message.mark() == 0xff {
                    to_answer.push(message);
                }
            })
            .await
            .is_ok()
        {
            for message in to_answer.drain(..) {
                answerer.send_async(message).await.expect("the engine is open");
            }
        }
    });
    let (done, figures) = channel();
    ends.near.spawn(async move {
        let (began, mut sent) = (Instant::now(), 0);
        while began.elapsed() < time {
            let batch = (0..BATCH).map(|number| T::with_mark(number as u8 & 0x7f));
            sent += sender.send_batch_async(batch).await.expect("the engine is open");
        }
        let last = T::with_mark(0xff);
        sender.send_async(last.clone()).await.expect("the engine is open");
        answered.recv_async().await.expect("the far end answers");
        let rate = sent as f64 / began.elapsed().as_secs_f64();
        let mut times = Vec::with_capacity(trips);
        for _ in 0..trips {
            let began = Instant::now();
            sender.send_async(last.clone()).await.expect("the engine is open");
            answered.recv_async().await.expect("the far end answers");
            times.push(began.elapsed());
        }
        done.send(Figures { rate, round_trip: median_time(times) }).ok();
    });
    let figures = figures.recv().expect("the near end has not failed");
    for node in [near, far] {
        node.leave(Duration::from_secs(1)).wait();
    }
    figures
}
