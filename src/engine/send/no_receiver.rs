//! The wait until a lane has no receiver: it is closed, or its group has no member.
//!
//! Each component that closes a lane, or ends a membership, wakes the lane's parker. So a `Sender` or a `Broadcaster`
//! waits there. The parker of a shared lane belongs to its queue, which wakes its *close waiters* in turn.

use std::future::poll_fn;
use std::task::Waker;
use std::time::Duration;

use super::broadcaster::Broadcaster;
use super::lane_protocol::detect_close;
use super::members::GroupState;
use super::sender::Sender;
use super::writer::Writer;
use crate::engine::driver::{Condition, Policy, Shard, TaskWait, Unfinished};
use crate::engine::lane::LaneState;
use crate::engine::wait::{Deadline, Parker};
use crate::sync::{Arc, cooperative};

impl<T: Send + 'static> Sender<T> {
    /// Waits as a task until the sender is [closed](Self#closing).
    ///
    /// So a producer that has nothing to send can stop when its receiver has gone.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let (mut tx, rx) = mainspring::Engine::new().channel::<u32>();
    /// std::thread::spawn(move || drop(rx));
    /// tx.closed().await;
    /// assert!(tx.is_closed());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait.
    pub async fn closed(&mut self) {
        self.writer.no_receiver(None).wait_async().await;
    }

    /// Waits until the sender is [closed](Self#closing), but no longer than `timeout`. Returns whether it is closed.
    ///
    /// ```
    /// use std::time::Duration;
    /// let (mut tx, rx) = mainspring::Engine::new().channel::<u32>();
    /// assert!(!tx.wait_closed(Duration::from_millis(1)));
    /// std::thread::spawn(move || drop(rx));
    /// assert!(tx.wait_closed(Duration::MAX));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then. In a task, use [`closed`](Self::closed).
    pub fn wait_closed(&mut self, timeout: Duration) -> bool {
        self.writer.no_receiver(None).wait(timeout)
    }
}

impl<T: Send + 'static> Broadcaster<T> {
    /// Waits as a task until the group has no member, or the broadcaster is [closed](Self#closing).
    ///
    /// A member can join at any time, also just after the wait has ended.
    ///
    /// ```
    /// # smol::block_on(async {
    /// let room = mainspring::Engine::new().group::<u32>();
    /// let (member, mut all) = (room.subscribe(), room.broadcaster());
    /// std::thread::spawn(move || drop(member));
    /// all.no_members().await;
    /// assert!(room.is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Safe: dropping the future ends the wait.
    pub async fn no_members(&mut self) {
        self.writer.no_receiver(Some(&self.group.state)).wait_async().await;
    }

    /// Waits until the group has no member, or the broadcaster is [closed](Self#closing). False if `timeout` ends
    /// first.
    ///
    /// ```
    /// use std::time::Duration;
    /// let room = mainspring::Engine::new().group::<u32>();
    /// let (member, mut all) = (room.subscribe(), room.broadcaster());
    /// assert!(!all.wait_no_members(Duration::from_millis(1)));
    /// room.leave(&member.address());
    /// assert!(all.wait_no_members(Duration::MAX));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until then. In a task, use [`no_members`](Self::no_members).
    pub fn wait_no_members(&mut self, timeout: Duration) -> bool {
        self.writer.no_receiver(Some(&self.group.state)).wait(timeout)
    }
}

impl<T: Send + 'static> Writer<T> {
    /// By `&mut`, since the lane's parker has one waiter.
    fn no_receiver<'a>(&'a mut self, group: Option<&'a GroupState>) -> NoReceiver<'a> {
        let is_closed = detect_close(&mut self.producer);
        NoReceiver::new(&self.shard, self.producer.state(), group, is_closed)
    }
}

/// The queue of a shared lane, without the type of its messages.
pub(super) trait QueueOfLane: Sync {
    /// Has the queue wake this waker once, when the lane may have no receiver. Returns an id for its removal.
    fn add_close_waiter(&self, waker: Waker) -> u64;

    fn remove_close_waiter(&self, id: u64);
}

/// The condition that a lane is closed, or leads to a group without members.
pub(super) struct NoReceiver<'a> {
    shard: &'a Arc<Shard>,
    lane: &'a LaneState,
    group: Option<&'a GroupState>,
    /// A writer that was closed from the beginning has no flag that says so.
    was_closed: bool,
    queue: Option<&'a dyn QueueOfLane>,
    /// The place among the close waiters of the queue. Dropping the condition frees it.
    id: Option<u64>,
}

impl<'a> NoReceiver<'a> {
    pub(super) fn new(
        shard: &'a Arc<Shard>,
        lane: &'a LaneState,
        group: Option<&'a GroupState>,
        was_closed: bool,
    ) -> Self {
        Self { shard, lane, group, was_closed, queue: None, id: None }
    }

    pub(super) fn in_queue(mut self, queue: &'a dyn QueueOfLane) -> Self {
        self.queue = Some(queue);
        self
    }

    /// False if the time is up.
    pub(super) fn wait(mut self, timeout: Duration) -> bool {
        self.shard.wait_parking(&mut self, Deadline::after(timeout)) != Err(Unfinished::Timeout)
    }

    pub(super) async fn wait_async(mut self) {
        let mut task_wait = TaskWait::default();
        // Fails if the engine is closed, and so is the lane then.
        cooperative(poll_fn(|cx| self.shard.poll(&mut self, &mut task_wait, cx))).await.ok();
    }
}

impl Condition for NoReceiver<'_> {
    fn policy(&self) -> Policy {
        Policy::PLAIN
    }

    fn look(&mut self) -> bool {
        self.was_closed || self.lane.is_closed() || self.group.is_some_and(GroupState::is_empty)
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        self.queue.is_none().then(|| self.lane.parker())
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.withdraw();
        self.id = self.queue.map(|queue| queue.add_close_waiter(parker.waker()));
        false
    }

    fn withdraw(&mut self) {
        self.queue.zip(self.id.take()).inspect(|(queue, id)| queue.remove_close_waiter(*id));
    }
}

impl Drop for NoReceiver<'_> {
    fn drop(&mut self) {
        self.withdraw();
    }
}
