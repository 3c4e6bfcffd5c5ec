//! `FollowerBuilder` and `FollowerOptions`: the properties of new followers, channels and groups.

use super::Follower;
use super::forwarder::Forwarder;
use super::group::FollowerGroup;
use crate::engine::clock::Seq;
use crate::engine::dispatcher::SeqMode;
use crate::engine::driver::Drive;
use crate::engine::error::BuildError;
use crate::engine::handle::{Builder, Engine, Options};
use crate::engine::receive::Receiver;

/// The properties of a new follower. Created by [`Follower::builder`].
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use mainspring::error::ForwardReason;
/// use mainspring::{Follower, Seq};
/// let follower = Follower::builder().capacity(64).start_after(Seq::new(41)).build()?;
/// let (mut forwarder, _rx) = follower.channel();
/// let late = forwarder.forward(Seq::new(41), "late").unwrap_err();
/// assert_eq!(late.reason, ForwardReason::Late { settled: Seq::new(41) });
/// forwarder.forward(Seq::new(42), "in time")?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct FollowerBuilder {
    pub(crate) builder: Builder,
}

impl FollowerBuilder {
    pub(super) fn new() -> Self {
        Self { builder: Engine::builder() }
    }

    /// Sets how many messages a lane holds: 1024 by default, rounded up to a power of two.
    ///
    /// A forwarder can be that far ahead of the others before it has to wait.
    pub fn capacity(self, messages: usize) -> Self {
        Self { builder: self.builder.capacity(messages) }
    }

    /// Sets the highest number that is settled from the beginning: none by default.
    pub fn start_after(self, seq: Seq) -> Self {
        Self { builder: self.builder.start_after(seq) }
    }

    /// Sets whether the follower keeps the times of numbers, as [`Builder::timestamps`](crate::Builder::timestamps)
    /// does: off by default. The time of a number is that at which it was settled.
    pub fn timestamps(self, on: bool) -> Self {
        Self { builder: self.builder.timestamps(on) }
    }

    /// Sets which threads run the dispatcher: [`Drive::Callers`] by default.
    pub fn drive(self, drive: Drive) -> Self {
        Self { builder: self.builder.drive(drive) }
    }

    /// Creates the follower.
    ///
    /// # Errors
    ///
    /// If the capacity is 0 or too large, if the numbers start too high, or if the thread of
    /// [`Drive::Thread`] could not be started.
    pub fn build(self) -> Result<Follower, BuildError> {
        Ok(Follower { engine: self.builder.build_with(SeqMode::Explicit)? })
    }
}

/// The properties of a new channel or group of a follower. Created by [`Follower::options`].
#[derive(Debug)]
#[must_use]
pub struct FollowerOptions<'a, T> {
    pub(crate) options: Options<'a, T>,
}

impl<'a, T: Send + 'static> FollowerOptions<'a, T> {
    pub(super) fn new(options: Options<'a, T>) -> Self {
        Self { options }
    }

    /// Sets a name, which appears in `Debug`, in statistics and in events.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { options: self.options.name(name) }
    }

    /// Sets how many messages each lane to the receiver holds, rounded up to a power of two.
    pub fn capacity(self, messages: usize) -> Self {
        Self { options: self.options.capacity(messages) }
    }

    /// Creates a receiver with these properties.
    ///
    /// # Errors
    ///
    /// If the capacity is 0 or too large.
    pub fn receiver(self) -> Result<Receiver<T>, BuildError> {
        self.options.receiver()
    }

    /// Creates a group. Its forwarders' lanes and its subscribers get these properties, and the subscribers its name.
    ///
    /// # Errors
    ///
    /// If the capacity is 0 or too large.
    pub fn group(self) -> Result<FollowerGroup<T>, BuildError> {
        self.options.group().map(FollowerGroup::new)
    }

    /// Creates a receiver with these properties, and a forwarder to it.
    ///
    /// # Errors
    ///
    /// If the capacity is 0 or too large.
    pub fn channel(self) -> Result<(Forwarder<T>, Receiver<T>), BuildError> {
        self.receiver().map(Forwarder::with)
    }
}
