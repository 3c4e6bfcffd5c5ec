//! Notices: events for one receiver that are no messages, and never wait.
//!
//! ```text
//!   caller: PendingNotice, with a key of the receiver ──▶ the inbox's queue of notices ──▶ receiver
//! ```
//!
//! A pending notice has a key in the receiver's table, as a lane has. The [inbox](super::inbox) has its key and
//! its sequence number.

use std::any::{Any, type_name};
use std::fmt;

use super::inbox::Inbox;
use crate::sync::{Arc, Mutex};

/// An event for one receiver, besides its messages: a value of any type. Clones share the value.
///
/// [`Engine::notify`](crate::Engine::notify) delivers it. [Events](crate::manual::own_events#notices) says when to use
/// one.
///
/// ```
/// use mainspring::Notice;
/// let notice = Notice::new("the lights go out");
/// assert_eq!(notice.get::<&str>(), Some(&"the lights go out"));
/// assert_eq!(notice.get::<u32>(), None);
/// ```
#[derive(Clone)]
pub struct Notice {
    value: Arc<dyn Any + Send + Sync>,
    type_name: &'static str,
    /// Of a gap: how many messages are missing.
    pub(crate) missing: Option<Missing>,
}

/// How many messages a gap stands for.
#[derive(Clone, Copy)]
pub(crate) enum Missing {
    Exactly(u64),
    /// The count is unknown. The receiver counts so many as missed.
    Unknown(u64),
}

impl Notice {
    /// Makes a notice with this value.
    pub fn new<V: Any + Send + Sync>(value: V) -> Self {
        Self { value: Arc::new(value), type_name: type_name::<V>(), missing: None }
    }

    /// Makes a notice that stands for missing messages. Calls that receive only messages pass over it.
    pub(crate) fn gap<V: Any + Send + Sync>(value: V, missing: Missing) -> Self {
        Self { missing: Some(missing), ..Self::new(value) }
    }

    /// Makes the notice of a skipping member's gap. Uses the memory of `spare` again, unless a notice still has that.
    pub(crate) fn skipped(count: u64, spare: &mut Arc<Skipped>) -> Self {
        Arc::make_mut(spare).count = count;
        let missing = Some(Missing::Exactly(count));
        Self { value: spare.clone(), type_name: type_name::<Skipped>(), missing }
    }

    /// Of a gap: how many messages the receiver counts as missed.
    pub(crate) fn missed(&self) -> Option<u64> {
        self.missing.map(|(Missing::Exactly(count) | Missing::Unknown(count))| count)
    }

    /// Returns the value, if it is a `V`.
    pub fn get<V: Any>(&self) -> Option<&V> {
        self.value.downcast_ref()
    }

    /// Returns whether the value is a `V`.
    pub fn is<V: Any>(&self) -> bool {
        self.value.is::<V>()
    }
}

impl PartialEq for Notice {
    /// Whether both are clones of one notice.
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.value, &other.value)
    }
}

impl Eq for Notice {}

impl fmt::Debug for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Notice").field(&self.type_name).finish()
    }
}

/// The value of the [`Notice`] that stands for the messages which a skipping member has lost at this place.
///
/// The notice has the sequence number of the first of them.
/// [`Group::subscribe_skipping`](crate::Group::subscribe_skipping) has an example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Skipped {
    /// How many messages are lost. At least 1.
    pub count: u64,
}

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            1 => f.write_str("1 message was skipped"),
            count => write!(f, "{count} messages were skipped"),
        }
    }
}

/// The table of a receiver, which assigns keys to pending notices.
pub(crate) trait NoticeKeys: Send + Sync {
    /// Frees the key of a notice that was received, or that no pass will hand out.
    fn release_notice_key(&self, key: u32);

    /// Whether the receiver was dropped.
    fn has_left(&self) -> bool;
}

/// A notice on its way to the receiver.
pub(crate) struct PendingNotice {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) key: u32,
    /// See [`Notice::missed`].
    pub(crate) missed: Option<u64>,
    notice: Mutex<Option<Notice>>,
    keys: Arc<dyn NoticeKeys>,
}

impl PendingNotice {
    pub(crate) fn new(
        inbox: Arc<Inbox>,
        key: u32,
        notice: Notice,
        keys: Arc<dyn NoticeKeys>,
    ) -> Self {
        Self { inbox, key, missed: notice.missed(), notice: Mutex::new(Some(notice)), keys }
    }

    /// Takes the notice out, once.
    pub(crate) fn take_notice(&self) -> Option<Notice> {
        self.notice.lock().take()
    }

    /// Frees the key, since no pass will hand the notice out.
    pub(crate) fn withdraw(&self) {
        self.keys.release_notice_key(self.key);
    }

    /// Puts the notice into its inbox, with the number that `claim` returns. False if the receiver was dropped or has
    /// closed: then `claim` is not called.
    pub(crate) fn deliver(&self, claim: impl FnOnce() -> Option<u64>) -> bool {
        !self.keys.has_left() && self.inbox.notices.push(self.key, claim)
    }
}
