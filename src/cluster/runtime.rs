//! What a [`Membership`](super::Membership) asks of the program around it: to send, to wait, and to hear what happens.

use std::cmp::Ordering;
use std::marker::PhantomData;
use std::time::{Duration, Instant, SystemTime};

use super::identity::Identity;
use super::wire;

/// The time of the system's clock, from which a process takes its life.
#[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
pub(crate) fn microseconds_since_1970() -> u64 {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since_1970.map_or(1, |time| time.as_micros() as u64)
}

/// What a [`Membership`](super::Membership) asks of the program around it.
///
/// The first three functions are needed. They are those of foca's `Runtime`, so an implementation for foca is one for
/// this crate. The functions return at once: one that has to wait hands its work to a thread or a task.
///
/// A mutable reference to a runtime is a runtime, too. Each call of a membership also takes a `&mut dyn Runtime`.
///
/// ```
/// use std::time::Duration;
/// use mainspring::cluster::{Notification, Runtime, Timer};
///
/// #[derive(Default)]
/// struct Queues {
///     to_send: Vec<(u32, Vec<u8>)>,
///     to_wait_for: Vec<(Duration, Timer<u32>)>,
/// }
///
/// impl Runtime<u32> for Queues {
///     fn notify(&mut self, notification: Notification<'_, u32>) {
///         println!("{notification:?}");
///     }
///
///     fn send_to(&mut self, to: u32, data: &[u8]) {
///         self.to_send.push((to, data.to_vec()));
///     }
///
///     fn submit_after(&mut self, timer: Timer<u32>, after: Duration) {
///         self.to_wait_for.push((after, timer));
///     }
/// }
/// ```
pub trait Runtime<T: Identity> {
    /// Hears that something has changed.
    fn notify(&mut self, notification: Notification<'_, T>);

    /// Sends a datagram of at most [`DATAGRAM_MAX`](super::DATAGRAM_MAX) bytes. It may be lost.
    fn send_to(&mut self, to: T, data: &[u8]);

    /// Calls [`handle_timer`](super::Membership::handle_timer) with `timer` after this time, or later.
    fn submit_after(&mut self, timer: Timer<T>, after: Duration);

    /// Returns the time. Tests and simulations return their own.
    #[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
    fn now(&self) -> Instant {
        Instant::now()
    }

    /// Sends data of any size over a reliable connection, if there is one. The receiving member passes it to
    /// [`handle_data`](super::Membership::handle_data) as a whole.
    ///
    /// Without an own implementation, the data is sent in pages, as datagrams. A connection is worth it: where one
    /// datagram in five is lost, a probe over a connection still fails only once in thousands.
    fn send_stream(&mut self, to: T, data: &[u8]) {
        wire::for_each_page::<T>(data, |page| self.send_to(to.clone(), page));
    }

    /// Hears more than [`notify`](Self::notify) reports: of suspicions, lives, metadata and broadcasts.
    fn notify_more(&mut self, event: Event<'_, T>) {
        let _ = event;
    }
}

impl<T: Identity, R: Runtime<T> + ?Sized> Runtime<T> for &mut R {
    fn notify(&mut self, notification: Notification<'_, T>) {
        R::notify(self, notification);
    }

    fn send_to(&mut self, to: T, data: &[u8]) {
        R::send_to(self, to, data);
    }

    fn submit_after(&mut self, timer: Timer<T>, after: Duration) {
        R::submit_after(self, timer, after);
    }

    fn now(&self) -> Instant {
        R::now(self)
    }

    fn send_stream(&mut self, to: T, data: &[u8]) {
        R::send_stream(self, to, data);
    }

    fn notify_more(&mut self, event: Event<'_, T>) {
        R::notify_more(self, event);
    }
}

/// Something has changed in the cluster. The variants are those of foca.
///
/// With the feature `serde`, a serialized notification can be read as an [`OwnedNotification`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum Notification<'a, T> {
    /// There is a new member, or one that was down is back.
    MemberUp(&'a T),
    /// A member has left, or does not answer any more.
    MemberDown(&'a T),
    /// A later process has replaced that of a member, before this one had missed it. The identities are equal.
    Rename(&'a T, &'a T),
    /// Another member knows of this one: it has joined.
    Active,
    /// No other member is left.
    Idle,
    /// This process is no member any more: it has left, or a later process has its identity. To come back, create a new
    /// [`Membership`](super::Membership).
    Defunct,
    /// The cluster knew a later life of this identity, for example because the system's clock has gone back. This
    /// process goes on in a life after that.
    Rejoin(&'a T),
}

impl<T: Clone> Notification<'_, T> {
    /// Returns the notification with identities of its own, for example for a queue.
    pub fn to_owned(self) -> OwnedNotification<T> {
        match self {
            Self::MemberUp(id) => OwnedNotification::MemberUp(id.clone()),
            Self::MemberDown(id) => OwnedNotification::MemberDown(id.clone()),
            Self::Rename(old, new) => OwnedNotification::Rename(old.clone(), new.clone()),
            Self::Active => OwnedNotification::Active,
            Self::Idle => OwnedNotification::Idle,
            Self::Defunct => OwnedNotification::Defunct,
            Self::Rejoin(id) => OwnedNotification::Rejoin(id.clone()),
        }
    }
}

/// A [`Notification`] that can be kept. The variants are the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[expect(missing_docs, reason = "see the variants of `Notification`")]
pub enum OwnedNotification<T> {
    MemberUp(T),
    MemberDown(T),
    Rename(T, T),
    Active,
    Idle,
    Defunct,
    Rejoin(T),
}

/// What [`Runtime::notify_more`] hears.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event<'a, T> {
    /// A member does not answer `by`. It is still a member, and has time to show that it lives.
    Suspected {
        /// The member that does not answer.
        id: &'a T,
        /// The member that has asked. If the suspicion comes from old news, this is the suspected member itself.
        by: &'a T,
    },
    /// A suspected member has answered.
    Trusted {
        /// The member.
        id: &'a T,
    },
    /// A process is no member any more. Comes before the notification of the same change.
    LifeEnded {
        /// The member.
        id: &'a T,
        /// The life of the process.
        life: u64,
        /// Why.
        cause: Cause,
    },
    /// A member has new metadata.
    Metadata {
        /// The member.
        id: &'a T,
        /// The metadata.
        data: &'a [u8],
    },
    /// A [broadcast](super::Membership::broadcast) of another member.
    Broadcast {
        /// What it is about.
        key: u64,
        /// Its version.
        version: u64,
        /// The data.
        data: &'a [u8],
    },
    /// This member has [left](super::Membership::leave).
    Left {
        /// How many other members have confirmed that they know.
        confirmed: usize,
    },
}

/// Why a life has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// No member got an answer. The process may live, behind a broken network: then it comes back in the same life.
    Failed,
    /// The member has left.
    Left,
    /// A later process has the same identity.
    Replaced,
}

/// Something that a [`Membership`](super::Membership) wants to be reminded of.
///
/// A timer that comes late, twice or out of order does no harm.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Timer<T> {
    at: Duration,
    pub(super) number: u32,
    #[cfg_attr(feature = "serde", serde(skip))]
    member: PhantomData<fn() -> T>,
}

impl<T> Timer<T> {
    pub(super) fn new(at: Duration, number: u32) -> Self {
        Self { at, number, member: PhantomData }
    }
}

impl<T: Eq> PartialOrd for Timer<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The earlier timer comes first.
impl<T: Eq> Ord for Timer<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}
