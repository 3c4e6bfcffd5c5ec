//! `ObjectStateSink`: writes the states of one object.

use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_core::Stream;
use futures_sink::Sink;

use super::leased::Leased;
use crate::object::descriptor::ObjectDescriptor;
use crate::object::error::{SinkError, SinkReason};
use crate::object::state::{DataBytes, DataFormat, ObjectState};
use crate::object::table::Table;
use crate::sync::{WakeUps, block_on, block_on_timeout};

/// Takes the states of an object from its elected exposer.
///
/// As a `Sink` it is always ready. As a `Stream` it yields one [`ObjectStateSinkParams`], and ends when the exposer is
/// to stop.
///
/// Dropping the sink resigns: the last state becomes stale, and another contract is elected. If there is no other one,
/// the same contract gets a new sink after 100 ms.
///
/// ```
/// # use {futures_util::StreamExt, mainspring::object::*};
/// # smol::block_on(async {
/// # let exchange = Exchange::new();
/// use futures_util::SinkExt;
///
/// let observe = exchange.object_observe_contract(("speed",)).build();
/// let mut expose = exchange.object_expose_contract(("speed",)).build();
/// let mut sink = expose.next().await.unwrap();
/// assert!(sink.next().await.is_some()); // begin
/// sink.send(ObjectState::new(88).json_serialize()).await?;
///
/// drop(observe);
/// assert!(sink.next().await.is_none()); // stop: the object has no observer
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
///
/// # The last state in a cluster
///
/// The end of a sink sends its last state first. The node keeps that state until a home answers, and sends it again
/// after a reconnect, or to the next home. A home that has declared the node dead meanwhile refuses it: see
/// [`unconfirmed`](Self::unconfirmed).
///
/// `Node::leave` sends the last states, too, but waits for no new connection and no next home. It returns false if a
/// last state has no answer.
#[must_use = "dropping a sink resigns"]
pub struct ObjectStateSink {
    pub(in crate::object) leased: Leased,
}

/// Notifies an exposer that it can start. An [`ObjectStateSink`] yields it once.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ObjectStateSinkParams {}

impl ObjectStateSink {
    pub(in crate::object) fn new(leased: Leased) -> Self {
        Self { leased }
    }

    /// Returns the name of the object.
    pub fn descriptor(&self) -> &ObjectDescriptor {
        &self.leased.cell.descriptor
    }

    /// Returns whether the exposer is to stop. True is final.
    pub fn has_ended(&self) -> bool {
        let Leased { shared, lease, .. } = &self.leased;
        lease.is_over() || !shared.check_permit()
    }

    /// Waits until the exposer is to stop.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the sink has ended. In a task, wait for the end of the `Stream`.
    pub fn wait_ended(&mut self) {
        block_on(poll_fn(|cx| self.poll_ended(cx)));
    }

    /// Waits until the exposer is to stop, but no longer than `timeout`. Returns whether the sink has ended.
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the sink has ended, or the time is up.
    pub fn wait_ended_timeout(&mut self, timeout: Duration) -> bool {
        block_on_timeout(timeout, poll_fn(|cx| self.poll_ended(cx))).is_some()
    }

    /// Makes a state the newest one of the object. It never waits for readers, nor for the network.
    ///
    /// At the home, the state has a lower sequence number than any message that is sent after the call. On another node
    /// the state goes to the home first, unless a newer one replaces it meanwhile.
    ///
    /// ```
    /// # use {futures_util::StreamExt, mainspring::object::*};
    /// # smol::block_on(async {
    /// # let exchange = Exchange::new();
    /// let _observe = exchange.object_observe_contract(("speed",)).build();
    /// let mut expose = exchange.object_expose_contract(("speed",)).build();
    /// let sink = expose.next().await.unwrap();
    /// sink.publish(ObjectState::new(88).json_serialize())?;
    ///
    /// drop(expose);
    /// let refused = sink.publish(ObjectState::new(99).json_serialize()).unwrap_err();
    /// assert_eq!(refused.reason, SinkReason::Deposed);
    /// assert_eq!(*refused.state.data, b"99");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    ///
    /// If the sink has ended, or the state is too large. The error returns the state.
    #[inline]
    pub fn publish(&self, state: ObjectState) -> Result<(), SinkError> {
        let Err((data, format)) = self.publish_here(state.data, state.format) else {
            return Ok(());
        };
        self.publish_elsewhere(ObjectState { format, ..ObjectState::new(data) })
    }

    /// Writes the cell, or returns the state. Its two parts fit into registers, which a whole state does not.
    fn publish_here(
        &self,
        data: DataBytes,
        format: DataFormat,
    ) -> Result<(), (DataBytes, DataFormat)> {
        let Leased { shared, cell, lease } = &self.leased;
        if self.exceeded(&data, &format).is_some() || shared.permit.is_some() {
            return Err((data, format));
        }
        let now = shared.rough_now();
        cell.publish(lease, (data, format), now)
    }

    #[inline]
    fn exceeded(&self, data: &[u8], format: &DataFormat) -> Option<SinkReason> {
        let max = self.leased.shared.state_max();
        if data.len() > max {
            return Some(SinkReason::TooLarge { max });
        }
        format.is_too_long().then_some(SinkReason::FormatTooLong)
    }

    /// Refuses the state, writes it under a permit, posts it for a home on another node, or lets the table decide.
    #[inline(never)]
    fn publish_elsewhere(&self, mut state: ObjectState) -> Result<(), SinkError> {
        let Leased { shared, cell, lease } = &self.leased;
        if let Some(reason) = self.exceeded(&state.data, &state.format) {
            return Err(reason.with(state));
        }
        if shared.permit.is_some() && shared.check_permit() {
            match cell.publish(lease, (state.data, state.format), shared.rough_now()) {
                Ok(()) => return Ok(()),
                Err(parts) => (state.data, state.format) = parts,
            }
        }
        if shared.engine.is_closed() {
            shared.with(Table::close);
        }
        let posted = lease.post(state, &mut WakeUps::default());
        posted.or_else(|state| shared.with(|table| table.publish(lease, state)))
    }

    /// Returns the last state of a sink that has ended, unless the home is known to have accepted it.
    ///
    /// An exposer on another node than the home learns late that it is deposed. [`publish`](Self::publish) succeeds
    /// meanwhile, and the home refuses these states.
    pub fn unconfirmed(&self) -> Option<ObjectState> {
        self.has_ended().then(|| self.leased.lease.unconfirmed())?
    }

    pub(in crate::object) fn poll_ended(&self, cx: &Context<'_>) -> Poll<()> {
        drop(self.leased.lease.register(Some(cx.waker().clone())));
        if self.has_ended() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Stream for ObjectStateSink {
    type Item = ObjectStateSinkParams;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.leased.lease.begin() && !self.has_ended() {
            return Poll::Ready(Some(ObjectStateSinkParams {}));
        }
        self.poll_ended(cx).map(|()| None)
    }
}

impl Sink<ObjectState> for ObjectStateSink {
    type Error = SinkError;

    #[inline]
    fn poll_ready(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), SinkError>> {
        Poll::Ready(Ok(()))
    }

    #[inline]
    fn start_send(self: Pin<&mut Self>, state: ObjectState) -> Result<(), SinkError> {
        self.publish(state)
    }

    #[inline]
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), SinkError>> {
        Poll::Ready(Ok(()))
    }

    /// Does nothing: the state stays live until the sink is dropped.
    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), SinkError>> {
        Poll::Ready(Ok(()))
    }
}

impl fmt::Debug for ObjectStateSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ObjectStateSink").field(self.descriptor()).finish()
    }
}
