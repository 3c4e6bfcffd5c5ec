//! What becomes of one message: on a topic between two nodes, or in a dry run of its two ends.

use std::fmt::Debug;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use mainspring::Event;
use mainspring::node::{Gap, Message, Node, Topic, TopicError, Undeliverable, dry_run};

use crate::support::{LONG, done, pair};

/// Declares types that a topic can carry and a test can compare.
macro_rules! messages {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        $item
    )*};
}
pub(super) use messages;

/// A publisher and a subscriber, which can have any two types.
pub(super) trait Ends {
    /// Links two topics with the default settings.
    fn link<A: Message, B: Message>(&self) -> Link<A, B>;

    /// Asserts that each message arrives equal at a subscriber of its own type.
    #[track_caller]
    fn keeps<T: Message + Debug + PartialEq>(&self, all: impl IntoIterator<Item = T>) {
        let mut link = self.link::<T, T>();
        for message in all {
            assert_eq!(link.send(message.clone()), Ok(message));
        }
    }

    #[track_caller]
    fn converts<A: Message, B: Message + Debug + PartialEq>(&self, sent: A, read: B) {
        assert_eq!(self.link().send(sent), Ok(read));
    }

    /// Asserts that a subscriber of the type `B` does not get the message, for a reason with these words.
    #[track_caller]
    fn refuses<B: Message + Debug>(&self, sent: impl Message, words: &str) {
        self.link::<_, B>().refuses(sent, words);
    }
}

/// The codecs of both ends, without the topics around them, which take long to compile for each type.
pub(super) struct DryRun;

impl Ends for DryRun {
    fn link<A: Message, B: Message>(&self) -> Link<A, B> {
        Link(Box::new(|message| dry_run(&message)))
    }
}

/// Two nodes, with a new topic for each pair of types.
pub(super) struct Pair {
    pub(super) here: Node,
    pub(super) there: Node,
    topics: AtomicUsize,
}

impl Ends for Pair {
    /// The link also asserts that a dry run of each message ends as the message does.
    fn link<A: Message, B: Message>(&self) -> Link<A, B> {
        let mut link = self.link_with(Node::topic::<A>, Node::topic::<B>);
        Link(Box::new(move |message| {
            let predicted = dry_run::<A, B>(&message).err();
            let outcome = link.send(message);
            // A long reason is cut short on the wire.
            let [told, predicted] = [outcome.as_ref().err(), predicted.as_ref()]
                .map(|reason| reason.map(|reason| format!("{:.100}", reason.to_string())));
            assert_eq!(told, predicted);
            outcome
        }))
    }
}

impl Pair {
    pub(super) fn new() -> Self {
        let (here, there) = pair();
        Self { here, there, topics: AtomicUsize::new(0) }
    }

    /// The link asserts that both ends learn of each loss.
    pub(super) fn link_with<A: Message, B: Message>(
        &self,
        publisher: impl FnOnce(&Node, &str) -> Result<Topic<A>, TopicError>,
        subscriber: impl FnOnce(&Node, &str) -> Result<Topic<B>, TopicError>,
    ) -> Link<A, B> {
        let name = format!("topic {}", self.topics.fetch_add(1, Relaxed));
        let topic = publisher(&self.here, &name).unwrap();
        let mut receiver = subscriber(&self.there, &name).unwrap().subscribe().unwrap();
        done(topic.wait_for_subscribers(1)).unwrap();
        let mut undelivered = topic.undelivered();

        Link(Box::new(move |message| {
            assert!(topic.broadcaster().send(message).is_ok());
            loop {
                match receiver.recv_event_timeout(LONG).expect("a message or a gap") {
                    Event::Message(_, message) => return Ok(message),
                    Event::Notice(_, notice) => {
                        assert_eq!(notice.get::<Gap>().expect("a gap").count, Some(1));
                        return Err(undelivered.recv_timeout(LONG).expect("a report").1.reason);
                    }
                    _ => {}
                }
            }
        }))
    }
}

pub(super) struct Link<A, B>(Box<dyn FnMut(A) -> Result<B, Undeliverable>>);

impl<A, B> Link<A, B> {
    /// Returns what the subscriber gets, or the publisher's reason.
    pub(super) fn send(&mut self, message: A) -> Result<B, Undeliverable> {
        self.0(message)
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
