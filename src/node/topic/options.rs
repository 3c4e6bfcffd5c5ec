//! The settings of a topic.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::Topic;
use super::audience::Audience;
use super::reports::Reports;
use super::state::{Settings, TopicState};
use crate::Group;
use crate::node::codec::{Codec, Encoding, Message};
use crate::node::core::Core;
use crate::node::identity::is_name;
use crate::node::registry::AnyTopic;

/// The default of the largest message.
const MESSAGE_MAX: usize = 1 << 20;
/// The longest name of a schema, in bytes.
const SCHEMA_MAX: usize = 200;

/// The settings of a new topic. [`Node::topic_options`](crate::node::Node::topic_options) returns them.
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
    is_temporary: bool,
}

impl<'a> TopicOptions<'a> {
    pub(in crate::node) fn new(core: &'a Arc<Core>) -> Self {
        Self { core, schema: None, message_max: MESSAGE_MAX, capacity: None, is_temporary: false }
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
    pub fn capacity(mut self, messages: usize) -> Self {
        self.capacity = Some(messages);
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
        let is_default =
            self.schema.is_none() && self.message_max == MESSAGE_MAX && self.capacity.is_none();
        let options = if is_default { self.temporary() } else { self };
        options.open_encoded(name, Encoding::automatic())
    }

    /// Returns the topic of this name, with these settings and this [`Codec`] if it is new.
    ///
    /// ```
    /// # let folder = tempfile::tempdir()?;
    /// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
    /// # let (here, there) = (start()?, start()?);
    /// use mainspring::node::Json;
    ///
    /// let mut points = there.topic_options().open_with::<(i32, i32)>("points", Json)?.subscribe()?;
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
        self.open_encoded(name, Encoding::named(codec).ok_or(TopicError::Name)?)
    }

    fn open_encoded<T: Message>(
        self,
        name: &str,
        encoding: Encoding<T>,
    ) -> Result<Topic<T>, TopicError> {
        let Self { core, schema, message_max, capacity, is_temporary } = self;
        if !is_name(name) || schema.as_ref().is_some_and(|schema| schema.len() > SCHEMA_MAX) {
            return Err(TopicError::Name);
        }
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
            let settings = Arc::new(Settings { schema, encoding, message_max, capacity });
            if !is_temporary {
                core.topics.settings.lock().insert(name.to_owned(), settings.clone());
            }
            Ok(new_topic(core, name, group, settings))
        });
        let topic = topic?.ok_or(TopicError::Left)?;
        let state = topic.as_any().downcast().map_err(|_| TopicError::OtherType)?;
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
        TopicState {
            core: core.clone(),
            name: name.to_owned(),
            settings,
            sent_earlier: core.topics.last_freed(),
            group,
            source,
            remotes: Mutex::default(),
            past_links: Mutex::default(),
            earlier: Mutex::default(),
            locals: Mutex::default(),
            audience: Audience::default(),
            undelivered: Reports::new(),
            undelivered_count: AtomicU64::new(0),
            received: AtomicU64::new(0),
            subscribers: watch::Sender::new(0),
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
    /// The name is empty, longer than 255 bytes, or has control characters. Or a schema's or codec's name is invalid.
    Name,
    /// The node has a topic of this name, with another type.
    OtherType,
    /// A size is 0 or too large.
    Size,
    /// The node has left.
    Left,
}

impl fmt::Display for TopicError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Name => {
                "the name of a topic has 1 to 255 bytes, and no control characters; that of a schema has up to 200"
            }
            Self::OtherType => "the node has a topic of this name, with another type",
            Self::Size => "a size is 0 or too large",
            Self::Left => "the node has left",
        })
    }
}

impl std::error::Error for TopicError {}
