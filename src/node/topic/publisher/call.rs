//! One call of a publisher. It reserves a slot first, so that no subscriber's leave has to wait for a full lane.

use std::sync::Arc;
use std::time::Duration;

use crate::node::Message;
use crate::node::core::Core;
use crate::node::link::Hub;
use crate::node::start_up::START_UP_TIME;
use crate::node::time::real_now;
use crate::sync::{Waiting, block_on_timeout};
use crate::{
    Broadcaster, Permit, Reason, SendError, SendTimeoutError, Seq, SharedBroadcaster, SharedPermit,
    TrySendError,
};

/// What a call borrows of its publisher. A key is the hash of the user's key.
pub(super) struct Call<'a, T: Message> {
    pub(super) hub: &'a Arc<Hub>,
    pub(super) handle: Handle<'a, T>,
}

pub(super) enum Handle<'a, T: Message> {
    Own(&'a mut Broadcaster<T>),
    Shared(&'a SharedBroadcaster<T>),
}

enum FreeSlot<'a, T: Message> {
    Own(Permit<'a, T>),
    Shared(SharedPermit<'a, T>),
}

impl<T: Message> Call<'_, T> {
    /// Sends a value if there is a subscriber; waits while the lane is full.
    #[inline(always)]
    pub(super) fn offer(&mut self, key: Option<u64>, value: T) -> Result<(), SendError<T>> {
        let slot = match &mut self.handle {
            Handle::Own(own) => own.reserve().map(FreeSlot::Own),
            Handle::Shared(shared) => shared.reserve().map(FreeSlot::Shared),
        };
        fill(self.hub, slot, key, value)
    }

    /// Sends a value if there is a subscriber, and the lane has a free slot now.
    pub(super) fn try_offer(&mut self, key: Option<u64>, value: T) -> Result<(), TrySendError<T>> {
        let slot = match &mut self.handle {
            Handle::Own(own) => own.try_reserve().map(FreeSlot::Own),
            Handle::Shared(shared) => shared.try_reserve().map(FreeSlot::Shared),
        };
        match slot {
            Ok(slot) => Ok(fill(self.hub, Ok(slot), key, value)?),
            Err(error) => Err(error.with_value(value)),
        }
    }

    /// Sends a value if there is a subscriber. The value stays in its place while the task waits for a free slot.
    pub(super) async fn offer_async(
        &mut self,
        key: Option<u64>,
        value: &mut Option<T>,
    ) -> Result<(), SendError<T>> {
        let slot = match &mut self.handle {
            Handle::Own(own) => own.reserve_async().await.map(FreeSlot::Own),
            Handle::Shared(shared) => shared.reserve_async().await.map(FreeSlot::Shared),
        };
        fill(self.hub, slot, key, value.take().expect("there is a value"))
    }

    /// Sends a value; waits until there is a subscriber, and while the lane is full.
    #[inline(always)]
    pub(super) fn send(mut self, key: Option<u64>, mut value: T) -> Result<(), SendError<T>> {
        if !self.hub.core.start_up.is_over() {
            wait_for_members(&self.hub.core);
        }
        loop {
            match self.offer(key, value) {
                Err(error) if error.reason == Reason::NoMember => value = error.value,
                sent => return sent,
            }
            arrival(self.hub).wait();
        }
    }

    /// Sends a value, which stays in its place while the task waits for a subscriber or a free slot.
    pub(super) async fn send_async(
        self,
        key: Option<u64>,
        value: &mut Option<T>,
    ) -> Result<(), SendError<T>> {
        let start_up = &self.hub.core.start_up;
        if !start_up.is_over() && start_up.holds_back() {
            start_up.released().await;
        }
        self.send_to_any(key, value).await
    }

    async fn send_to_any(
        mut self,
        key: Option<u64>,
        value: &mut Option<T>,
    ) -> Result<(), SendError<T>> {
        loop {
            match self.offer_async(key, value).await {
                Err(error) if error.reason == Reason::NoMember => *value = Some(error.value),
                sent => return sent,
            }
            arrival(self.hub).await;
        }
    }

    pub(super) fn send_timeout(
        mut self,
        value: T,
        mut timeout: Duration,
    ) -> Result<(), SendTimeoutError<T>> {
        // A shorter limit could end within the start-up.
        if timeout > START_UP_TIME && !self.hub.core.start_up.is_over() {
            let began = real_now();
            wait_for_members(&self.hub.core);
            timeout = timeout.saturating_sub(began.elapsed());
        }
        let mut value = match self.try_offer(None, value) {
            Ok(()) => return Ok(()),
            Err(error) => Some(error.into_inner()),
        };
        match block_on_timeout(timeout, self.send_to_any(None, &mut value)) {
            Some(sent) => Ok(sent?),
            None => Err(SendTimeoutError::Timeout(value.expect("a wait leaves the value"))),
        }
    }
}

/// Blocks until a node that has just started has the subscriptions of its members, unless that would stop the node.
#[cold]
fn wait_for_members(core: &Core) {
    if core.start_up.holds_back() && !core.port.is_blocked_by_caller() {
        core.start_up.released().wait();
    }
}

/// Waits for a subscriber, or for the end of the node or of the engine.
///
/// A nested executor never renews tokio's cooperative budget. That would stop a bare `select!`, but no `Waiting`.
fn arrival(hub: &Arc<Hub>) -> Waiting<()> {
    let (hub, clock) = (hub.clone(), hub.core.engine.clock());
    Waiting::new(async move {
        tokio::select! {
            () = hub.presence.arrival() => {}
            _ = clock.reached(Seq::MAX) => {}
        }
    })
}

/// Sends a value into a slot, if there is a subscriber.
#[inline(always)]
fn fill<T: Message>(
    hub: &Hub,
    slot: Result<FreeSlot<'_, T>, SendError<()>>,
    key: Option<u64>,
    value: T,
) -> Result<(), SendError<T>> {
    // Before the send: if the start-up is over by then, the message finds all subscribers.
    let is_early = !hub.core.start_up.is_over();
    let subscriber = hub.presence.hold(&hub.group);
    if is_early && subscriber.is_some() && slot.is_ok() {
        hub.core.start_up.note_send();
    }
    match (slot, subscriber) {
        (Ok(FreeSlot::Own(permit)), Some(_guard)) => {
            key.inspect(|&key| permit.set_key(key));
            permit.send(value)
        }
        (Ok(FreeSlot::Shared(permit)), Some(_guard)) => permit.send_keyed(key, value),
        (Ok(_), None) => Err(SendError { value, reason: Reason::NoMember }),
        (Err(error), _) => Err(SendError { value, reason: error.reason }),
    }
}
