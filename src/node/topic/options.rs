//! The settings of a topic.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;

use super::Topic;
use super::audience::{Audience, Census};
use super::feed::{Retained, Slow};
use super::loss::Undeliverable;
use super::reports::Reports;
use super::state::{Settings, TopicState};
use crate::Group;
use crate::node::codec::{AnyEncoding, Codec, Encoding, Message};
use crate::node::core::Core;
use crate::node::identity::is_name;
use crate::node::registry::AnyTopic;

/// The default of the largest message.
const MESSAGE_MAX: usize = 1 << 20;
/// The longest name of a schema, in bytes.
const SCHEMA_MAX: usize = 200;
/// The most messages that a topic retains.
const RETAIN_MAX: usize = 1 << 24;

/// The settings that a service does not have.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Delivering {
    slow: Slow,
    patience: Duration,
    retain: usize,
    repeats_max: u32,
}

impl Delivering {
    const DEFAULT: Self =
        Self { slow: Slow::Wait, patience: Duration::from_millis(4), retain: 0, repeats_max: 2 };
}

/// The settings of a new topic or service. [`Node::topic_options`](crate::node::Node::topic_options) returns them.
///
/// If the node has the topic already, its settings stay as they are. Settings other than the defaults also stay when
/// the topic is freed, unless it is [temporary](Self::temporary).
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let folder = tempfile::tempdir()?;
/// # let node = mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
/// let orders = node.topic_options().schema("order/2").message_max(4096).open::<String>("orders")?;
/// assert_eq!(orders.name(), "orders");
/// # Ok(()) }
/// ```
#[derive(Clone)]
#[must_use]
pub struct TopicOptions<'a> {
    core: &'a Arc<Core>,
    schema: Option<String>,
    message_max: usize,
    capacity: Option<usize>,
    delivering: Delivering,
    is_temporary: bool,
}

impl<'a> TopicOptions<'a> {
    pub(in crate::node) fn new(core: &'a Arc<Core>) -> Self {
        Self {
            core,
            schema: None,
            message_max: MESSAGE_MAX,
            capacity: None,
            delivering: Delivering::DEFAULT,
            is_temporary: false,
        }
    }

    /// Names the type of the messages, and its version, in up to 200 bytes. Publishers and subscribers that name
    /// different ones refuse each other. By default, none is named, and none compared.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// use mainspring::node::{Event, Refusal};
    ///
    /// let _old = here.topic_options().schema("order/1").open::<u32>("orders")?;
    /// let _new = there.topic_options().schema("order/2").open::<u32>("orders")?.subscribe()?;
    /// let is_refusal = |event| matches!(event, Event::Refused { reason: Refusal::OtherSchema { .. }, .. });
    /// assert!(there.events().messages().any(|(_, event)| is_refusal(event)));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn schema(mut self, name: impl Into<String>) -> Self {
        self.schema = Some(name.into());
        self
    }

    /// Sets how many bytes a message for another node may have: 1 MiB by default. Larger ones are undelivered.
    ///
    /// The lower limit of the two nodes counts.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// use mainspring::node::Undeliverable;
    ///
    /// let topic = here.topic_options().message_max(10).open::<String>("notes")?;
    /// let mut undelivered = topic.undelivered();
    /// let _notes = there.topic::<String>("notes")?.subscribe()?;
    /// topic.publisher().send("longer than the topic allows".to_owned())?;
    /// assert!(matches!(undelivered.recv()?.1.reason, Undeliverable::TooLarge { .. }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn message_max(mut self, bytes: usize) -> Self {
        self.message_max = bytes;
        self
    }

    /// Sets how many messages each lane to a subscriber holds: as the engine's lanes by default.
    ///
    /// It is also how many jobs of a pool, or requests of a service, may wait for a free worker: 1,024 by default.
    pub fn capacity(mut self, messages: usize) -> Self {
        self.capacity = Some(messages);
        self
    }

    /// Sets what a slow or dead subscriber causes when this node publishes. By default, the publishers wait.
    ///
    /// With another choice, the default [capacity](Self::capacity) of a subscriber on this node is 16,384.
    pub fn slow(mut self, slow: Slow) -> Self {
        self.delivering.slow = slow;
        self
    }

    /// Sets how long a subscriber may stay at its limit before it counts as [slow](Slow): 4 ms by default.
    ///
    /// The publishers wait meanwhile.
    pub fn patience(mut self, time: Duration) -> Self {
        self.delivering.patience = time;
        self
    }

    /// Keeps the last broadcasts of this node for subscribers that begin [after](super::SubscribeOptions::after) a
    /// number: up to 2²⁴ messages, and none by default.
    ///
    /// The node does not free a topic that retains a message, unless it is [temporary](Self::temporary). A retained
    /// message does not count as [unheard](crate::node::TopicStats::unheard).
    pub fn retain(mut self, messages: usize) -> Self {
        self.delivering.retain = messages;
        self
    }

    /// Sets how often an unfinished job of a lost worker goes to another worker of its pool: twice by default. After
    /// that it is [undelivered](Topic::undelivered).
    pub fn redeliver(mut self, times: u32) -> Self {
        self.delivering.repeats_max = times;
        self
    }

    /// Lets the node forget these settings when it frees the topic. Use it for names that do not come back.
    pub fn temporary(mut self) -> Self {
        self.is_temporary = true;
        self
    }

    /// Returns the topic of this name, with these settings if it is new.
    ///
    /// # Errors
    ///
    /// If the name or the capacity is not valid, the topic has another type on this node, or the node has left.
    pub fn open<T: Message>(self, name: &str) -> Result<Topic<T>, TopicError> {
        self.temporary_if_default().open_encoded(name, Encoding::automatic(), None)
    }

    pub(super) fn temporary_if_default(self) -> Self {
        let has_sizes = self.message_max != MESSAGE_MAX || self.capacity.is_some();
        let is_default =
            self.schema.is_none() && !has_sizes && self.delivering == Delivering::DEFAULT;
        if is_default { self.temporary() } else { self }
    }

    /// Returns the topic of this name, with these settings and this [`Codec`] if it is new.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// use mainspring::node::Json;
    ///
    /// let mut points = there.topic_options().open_with::<(u32, u32)>("points", Json)?.subscribe()?;
    /// here.topic_options().open_with("points", Json)?.publisher().send([3, 4])?; // the same JSON
    /// assert_eq!(points.recv()?.1, (3, 4));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If a name or the capacity is not valid, the topic has another type on this node, or the node has left.
    pub fn open_with<T: Message>(
        self,
        name: &str,
        codec: impl Codec<T>,
    ) -> Result<Topic<T>, TopicError> {
        self.open_encoded(name, Encoding::named(codec).ok_or(TopicError::Name)?, None)
    }

    /// A service has an encoding for its `answers`.
    pub(super) fn open_encoded<T: Message>(
        self,
        name: &str,
        encoding: Encoding<T>,
        answers: Option<Arc<dyn AnyEncoding>>,
    ) -> Result<Topic<T>, TopicError> {
        let Self { core, schema, message_max, capacity, delivering, is_temporary } = self;
        let Delivering { slow, patience, retain, repeats_max } = delivering;
        if !is_name(name) || schema.as_ref().is_some_and(|schema| schema.len() > SCHEMA_MAX) {
            return Err(TopicError::Name);
        }
        if retain > RETAIN_MAX {
            return Err(TopicError::Size);
        }
        if answers.is_some() && delivering != Delivering::DEFAULT {
            return Err(TopicError::Options);
        }
        let type_of = |answers: &Option<Arc<dyn AnyEncoding>>| {
            answers.as_deref().map(|it| (it as &dyn Any).type_id())
        };
        let answer_type = type_of(&answers);

        let group = new_group(core, name, capacity)?;
        let topic = core.topics.get_or_add(name, || {
            let earlier = core.topics.settings.lock().get(name).cloned();
            if let Some(earlier) = earlier {
                let settings =
                    earlier.downcast::<Settings<T>>().map_err(|_| TopicError::OtherType)?;
                return Ok(new_topic(
                    core,
                    name,
                    new_group(core, name, settings.capacity)?,
                    settings,
                ));
            }
            let settings = Arc::new(Settings {
                schema,
                encoding,
                message_max,
                capacity,
                slow,
                patience,
                retain,
                repeats_max,
                is_temporary,
                answers,
            });
            if !is_temporary {
                core.topics.settings.lock().insert(name.to_owned(), settings.clone());
            }
            Ok(new_topic(core, name, group, settings))
        });
        let topic = topic?.ok_or(TopicError::Left)?;
        let state: Arc<TopicState<T>> =
            topic.as_any().downcast().map_err(|_| TopicError::OtherType)?;
        if type_of(&state.settings.answers) != answer_type {
            return Err(TopicError::OtherType);
        }
        Ok(Topic { state })
    }
}

fn new_group<T: Message>(
    core: &Core,
    name: &str,
    capacity: Option<usize>,
) -> Result<Group<T>, TopicError> {
    let options = core.engine.options().name(name);
    let options = match capacity {
        Some(capacity) => options.capacity(capacity),
        None => options,
    };
    options.group().map_err(|_| TopicError::Size)
}

fn new_topic<T: Message>(
    core: &Arc<Core>,
    name: &str,
    group: Group<T>,
    settings: Arc<Settings<T>>,
) -> Arc<dyn AnyTopic> {
    Arc::<TopicState<T>>::new_cyclic(|topic| {
        let topic = topic.clone();
        group.set_owner(move |member, at_once| {
            topic.upgrade().is_some_and(|topic| topic.remove(member, at_once))
        });
        let source = Mutex::new(Some(group.broadcaster()));
        let retained = Arc::new(Retained::new(&group, name, settings.retain));
        if settings.retain > 0 {
            core.tasks.spawn_detached(retained.clone().record());
        }
        TopicState {
            core: core.clone(),
            name: name.to_owned(),
            settings,
            sent_earlier: core.topics.last_freed(),
            group,
            source,
            remotes: Mutex::default(),
            past_links: Mutex::default(),
            strangers: Mutex::default(),
            earlier: Mutex::default(),
            locals: Mutex::default(),
            pools: Mutex::default(),
            retained,
            audience: Audience::default(),
            undelivered: Reports::new(),
            undelivered_count: AtomicU64::new(0),
            received: AtomicU64::new(0),
            census: Census::default(),
        }
    })
}

impl fmt::Debug for TopicOptions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TopicOptions").field("schema", &self.schema).finish_non_exhaustive()
    }
}

/// Why there is no topic, or no subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TopicError {
    /// The name of a topic or a pool, or an id, is empty, longer than 255 bytes, or has control characters. Or a
    /// schema's or codec's name is invalid.
    Name,
    /// The node has a topic or a service of this name, with other types.
    OtherType,
    /// A size is 0 or too large.
    Size,
    /// The node has left.
    Left,
    /// The settings do not go together: a prefetch without a pool, a pool with a starting number, or a service with
    /// `slow`, `patience`, `retain` or `redeliver`.
    Options,
}

impl fmt::Display for TopicError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Name => {
                "the name of a topic, pool or id has 1 to 255 bytes, and no control characters; \
                 that of a schema has up to 200"
            }
            Self::OtherType => "the node has a topic or service of this name, with another type",
            Self::Size => "a size is 0 or too large",
            Self::Left => "the node has left",
            Self::Options => {
                "a prefetch needs a pool, a pool has no starting number, \
                 and a service has no settings of feeds or pools"
            }
        })
    }
}

impl std::error::Error for TopicError {}

/// Returns what a subscriber of the type `B` would get for this message, if both topics have the default settings.
///
/// It is for the project's own tests, and not stable. A whole topic takes about two seconds to compile for each type
/// of message, and the tests of the codecs need dozens of types.
///
/// # Errors
///
/// The reason with which the publisher would get the message back.
pub fn dry_run<A: Message, B: Message>(message: &A) -> Result<B, Undeliverable> {
    const AGREE: &str = "two ends without a codec always agree";
    let (publisher, subscriber) = (Encoding::<A>::automatic(), Encoding::<B>::automatic());
    let sending = publisher.sending(Some(&subscriber.offer())).expect(AGREE);
    let receiving = subscriber.receiving(Some(&publisher.offer())).expect(AGREE);

    let mut bytes = Vec::new();
    let encoded = sending.encode(message, MESSAGE_MAX, &mut bytes);
    encoded.map_err(|error| Undeliverable::not_encoded(*error))?;

    let mut reason = String::new();
    receiving.decode(&bytes, |refusal| reason = refusal).ok_or(Undeliverable::NotDecodable(reason))
}
