//! Events for the crate `tracing`. No other file of the engine names it.
//!
//! ```text
//!   debug   joined, left                   kind, receiver, id, group, outbox
//!   debug   waits for a slot, has a slot   receiver, id; how long the sender waited (ns)
//!   warn    slow receiver                  receiver, id; how long a sender has waited (ns)
//!   info    closed                         clock; a warning if not everything was received: how much
//!   error   closed: a pass has panicked
//!   error   a continuation has panicked
//! ```
//!
//! A subscriber of these events is user code, and may use the engine. So no function of this file is called by a thread
//! that holds the dispatcher or one of the engine's locks. Only slow paths call them: joining, leaving, and waits that
//! have parked.
//!
//! Without the feature `tracing`, the same names do nothing and take no space.

pub(crate) use imp::{
    ENABLED, Label, LabelCell, callback_panicked, closed, joined, left, poisoned, slow_receiver,
    traces_waits, wait_ended, wait_started,
};

/// A component that joins or leaves.
#[derive(Clone, Copy)]
#[cfg_attr(not(feature = "tracing"), expect(dead_code, reason = "only events read it"))]
pub(crate) enum Participant<'a> {
    Receiver(&'a Label),
    /// With its receiver.
    Sender(&'a Label),
    /// With its receiver.
    Forwarder(&'a Label),
    /// With its group.
    GroupForwarder(Option<&'a str>),
    /// With its group.
    Broadcaster(Option<&'a str>),
    /// A receiver that joins or leaves a group, with that group.
    Member(Option<&'a str>, &'a Label),
    /// With its name and its id.
    Outbox(Option<&'a str>, u64),
}

#[cfg(feature = "tracing")]
mod imp {
    use std::sync::OnceLock;
    use std::time::{Duration, Instant};

    use tracing::Level;

    use super::Participant;
    use crate::engine::clock::Seq;
    use crate::engine::wait::now;
    use crate::sync::{Arc, Mutex};

    const TARGET: &str = "mainspring";

    /// Whether this build has events.
    pub(crate) const ENABLED: bool = true;

    /// At most one warning in this time concerns the same receiver.
    const WARNING_EVERY: Duration = Duration::from_secs(1);

    /// Names a receiver in events.
    #[derive(Clone)]
    pub(crate) struct Label(Arc<Inner>);

    struct Inner {
        name: Option<Box<str>>,
        id: u64,
        /// When the last warning about it was due.
        warned: Mutex<Option<Instant>>,
    }

    impl Label {
        pub(crate) fn new(name: Option<&str>, id: u64) -> Self {
            Self(Arc::new(Inner { name: name.map(Box::from), id, warned: Mutex::new(None) }))
        }

        fn name(&self) -> Option<&str> {
            self.0.name.as_deref()
        }

        /// Whether a warning is due. If so, the next is due after [`WARNING_EVERY`].
        fn may_warn(&self, now: Instant) -> bool {
            let mut warned = self.0.warned.lock();
            let may = warned.is_none_or(|at| now.saturating_duration_since(at) >= WARNING_EVERY);
            if may {
                *warned = Some(now);
            }
            may
        }
    }

    /// The receiver of a lane, once that is known.
    #[derive(Default)]
    pub(crate) struct LabelCell(OnceLock<Label>);

    impl LabelCell {
        pub(crate) fn set(&self, label: &Label) {
            self.0.get_or_init(|| label.clone());
        }

        pub(crate) fn get(&self) -> Option<Label> {
            self.0.get().cloned()
        }
    }

    /// Whether events about waits have a subscriber.
    pub(crate) fn traces_waits() -> bool {
        tracing::enabled!(target: TARGET, Level::WARN)
            || tracing::enabled!(target: TARGET, Level::DEBUG)
    }

    pub(crate) fn joined(participant: Participant<'_>) {
        let (kind, receiver, id, group, outbox) = fields(&participant);
        tracing::debug!(target: TARGET, kind, receiver, id, group, outbox, "joined");
    }

    pub(crate) fn left(participant: Participant<'_>) {
        let (kind, receiver, id, group, outbox) = fields(&participant);
        tracing::debug!(target: TARGET, kind, receiver, id, group, outbox, "left");
    }

    type Name<'a> = Option<&'a str>;

    /// Returns the kind, the receiver, the id of the receiver or outbox, the group, and the outbox.
    fn fields<'a>(
        participant: &'a Participant<'_>,
    ) -> (&'static str, Name<'a>, Option<u64>, Name<'a>, Name<'a>) {
        match participant {
            Participant::Receiver(label) => {
                ("receiver", label.name(), Some(label.0.id), None, None)
            }
            Participant::Sender(label) => ("sender", label.name(), Some(label.0.id), None, None),
            Participant::Forwarder(label) => {
                ("forwarder", label.name(), Some(label.0.id), None, None)
            }
            Participant::GroupForwarder(group) => ("forwarder", None, None, *group, None),
            Participant::Broadcaster(group) => ("broadcaster", None, None, *group, None),
            Participant::Member(group, label) => {
                ("member", label.name(), Some(label.0.id), *group, None)
            }
            Participant::Outbox(name, id) => ("outbox", None, Some(*id), None, *name),
        }
    }

    /// A sender is about to park until this receiver frees a slot.
    pub(crate) fn wait_started(label: Option<&Label>) {
        let (receiver, id) = (label.and_then(Label::name), label.map(|label| label.0.id));
        tracing::debug!(target: TARGET, receiver, id, "waits for a slot");
    }

    /// A sender that has called [`wait_started`] waits no longer. `room` says whether a slot was freed.
    pub(crate) fn wait_ended(label: Option<&Label>, waited: Duration, is_free: bool) {
        let (receiver, id) = (label.and_then(Label::name), label.map(|label| label.0.id));
        let waited_ns = waited.as_nanos() as u64;
        if is_free {
            tracing::debug!(target: TARGET, receiver, id, waited_ns, "has a slot");
        } else {
            tracing::debug!(target: TARGET, receiver, id, waited_ns, "waits no longer");
        }
    }

    /// A sender has waited this long for this receiver.
    pub(crate) fn slow_receiver(label: &Label, waited: Duration) {
        if label.may_warn(now()) {
            let (receiver, id, waited_ns) = (label.name(), label.0.id, waited.as_nanos() as u64);
            tracing::warn!(target: TARGET, receiver, id, waited_ns, "slow receiver");
        }
    }

    /// The engine was closed. `left` receivers have not received everything, `discarded` messages were dropped during
    /// the close, and `discarded_before` messages before it.
    pub(crate) fn closed(clock: Seq, left: usize, discarded: u64, discarded_before: u64) {
        if left == 0 && discarded == 0 && discarded_before == 0 {
            tracing::info!(target: TARGET, clock = clock.get(), "closed");
        } else {
            let clock = clock.get();
            tracing::warn!(
                target: TARGET, clock, left, discarded, discarded_before, "closed before all was received"
            );
        }
    }

    /// A pass has panicked, and the engine is closed. No thread will ever hold the dispatcher again.
    pub(crate) fn poisoned() {
        tracing::error!(target: TARGET, "closed: a pass has panicked");
    }

    /// A callback that was to run when a mark had its sequence number has panicked.
    pub(crate) fn callback_panicked() {
        tracing::error!(target: TARGET, "a continuation has panicked");
    }

    #[cfg(test)]
    mod tests {
        use super::{Label, WARNING_EVERY};
        use crate::engine::wait::now;

        /// Goal: each receiver has at most one warning a second. Method: points in time around that limit.
        #[test]
        fn warnings_are_rare() {
            let (label, other, now) = (Label::new(None, 1), Label::new(Some("a"), 2), now());
            assert!(label.may_warn(now) && !label.may_warn(now) && other.may_warn(now));
            assert!(!label.clone().may_warn(now + WARNING_EVERY / 2));
            assert!(label.may_warn(now + WARNING_EVERY));
            assert!(!label.may_warn(now + WARNING_EVERY * 3 / 2));
            // A thread that has read the clock earlier, and comes here later.
            assert!(!label.may_warn(now));
        }
    }
}

#[cfg(not(feature = "tracing"))]
mod imp {
    use std::time::Duration;

    use super::Participant;
    use crate::engine::clock::Seq;

    pub(crate) const ENABLED: bool = false;

    #[derive(Clone)]
    pub(crate) struct Label;

    impl Label {
        #[inline]
        pub(crate) fn new(_: Option<&str>, _: u64) -> Self {
            Self
        }
    }

    #[derive(Default)]
    pub(crate) struct LabelCell {}

    impl LabelCell {
        #[inline]
        pub(crate) fn set(&self, _: &Label) {}

        #[inline]
        pub(crate) fn get(&self) -> Option<Label> {
            None
        }
    }

    #[inline]
    pub(crate) fn traces_waits() -> bool {
        false
    }

    #[inline]
    pub(crate) fn joined(_: Participant<'_>) {}

    #[inline]
    pub(crate) fn left(_: Participant<'_>) {}

    #[inline]
    pub(crate) fn wait_started(_: Option<&Label>) {}

    #[inline]
    pub(crate) fn wait_ended(_: Option<&Label>, _: Duration, _: bool) {}

    #[inline]
    pub(crate) fn slow_receiver(_: &Label, _: Duration) {}

    #[inline]
    pub(crate) fn closed(_: Seq, _: usize, _: u64, _: u64) {}

    #[inline]
    pub(crate) fn poisoned() {}

    #[inline]
    pub(crate) fn callback_panicked() {}
}
