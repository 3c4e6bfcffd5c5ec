//! A topic between two nodes, and what becomes of one message.

use std::fmt::Debug;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use mainspring::node::{Gap, Message, Node, Topic, TopicError, Undeliverable, Undelivered};
use mainspring::{Event, Receiver};

use crate::support::{LONG, done, pair};

/// Declares types that a topic can carry and a test can compare.
macro_rules! messages {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        $item
    )*};
}
pub(super) use messages;

/// Two nodes, with a new topic for each pair of types.
pub(super) struct Pair {
    pub(super) here: Node,
    pub(super) there: Node,
    topics: AtomicUsize,
}

impl Pair {
    pub(super) fn new() -> Self {
        let (here, there) = pair();
        Self { here, there, topics: AtomicUsize::new(0) }
    }

    pub(super) fn link<A: Message, B: Message>(&self) -> Link<A, B> {
        self.link_with(Node::topic, Node::topic)
    }

    pub(super) fn link_with<A: Message, B: Message>(
        &self,
        publisher: impl FnOnce(&Node, &str) -> Result<Topic<A>, TopicError>,
        subscriber: impl FnOnce(&Node, &str) -> Result<Topic<B>, TopicError>,
    ) -> Link<A, B> {
        let name = format!("topic {}", self.topics.fetch_add(1, Relaxed));
        let topic = publisher(&self.here, &name).unwrap();
        let receiver = subscriber(&self.there, &name).unwrap().subscribe().unwrap();
        done(topic.wait_for_subscribers(1)).unwrap();
        Link { undelivered: topic.undelivered(), topic, receiver }
    }

    /// Asserts that each message arrives equal at a subscriber of its own type.
    #[track_caller]
    pub(super) fn keeps<T: Message + Debug + PartialEq>(&self, all: impl IntoIterator<Item = T>) {
        let mut link = self.link::<T, T>();
        for message in all {
            assert_eq!(link.send(message.clone()), Ok(message));
        }
    }

    #[track_caller]
    pub(super) fn converts<A: Message, B: Message + Debug + PartialEq>(&self, sent: A, read: B) {
        assert_eq!(self.link().send(sent), Ok(read));
    }

    /// Asserts that a subscriber of the type `B` does not get the message, for a reason with these words.
    #[track_caller]
    pub(super) fn refuses<B: Message + Debug>(&self, sent: impl Message, words: &str) {
        self.link::<_, B>().refuses(sent, words);
    }
}

pub(super) struct Link<A: Message, B: Message> {
    topic: Topic<A>,
    undelivered: Receiver<Undelivered<A>>,
    receiver: Receiver<B>,
}

impl<A: Message, B: Message> Link<A, B> {
    /// Returns what the subscriber gets, or the publisher's reason. Both ends must learn of a loss.
    #[track_caller]
    pub(super) fn send(&mut self, message: A) -> Result<B, Undeliverable> {
        assert!(self.topic.broadcaster().send(message).is_ok());
        loop {
            match self.receiver.recv_event_timeout(LONG).expect("a message or a gap") {
                Event::Message(_, message) => return Ok(message),
                Event::Notice(_, notice) => {
                    assert_eq!(notice.get::<Gap>().expect("a gap").count, Some(1));
                    return Err(self.undelivered.recv_timeout(LONG).expect("a report").1.reason);
                }
                _ => {}
            }
        }
    }

    #[track_caller]
    pub(super) fn refuses(&mut self, message: A, words: &str)
    where
        B: Debug,
    {
        let reason = self.send(message).expect_err("a refusal").to_string();
        assert!(reason.contains(words), "{reason:?} lacks {words:?}");
    }
}
