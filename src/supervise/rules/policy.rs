//! What users choose: the settings of a supervisor, and of each child.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::base::RetryPauses;
use crate::supervise::report::Reason;

/// Which children a supervisor restarts together with a child that has ended.
///
/// The child and these siblings are a *group*. The supervisor stops the siblings first. If a child outside the group
/// crashes meanwhile, the group grows to include it.
///
/// With `OneForOne`, a restart waits for no sibling, and no sibling waits for it. With the other strategies, children
/// restart in their order, and only after the supervisor has finished its own start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Strategy {
    /// No other child.
    #[default]
    OneForOne,
    /// All other children.
    OneForAll,
    /// The children that were added after the one that has ended.
    RestForOne,
}

/// When a child is restarted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Restart {
    /// After every end.
    #[default]
    Permanent,
    /// After a fault. As in OTP, a supervisor that [gave up](Reason::GaveUp) is not restarted.
    Transient,
    /// Never, not even with its siblings. The supervisor removes the child at its end.
    Temporary,
}

/// When a supervisor ends because [significant](crate::supervise::Child::significant) children have finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum AutoShutdown {
    /// Never. The supervisor refuses significant children.
    #[default]
    Never,
    /// When a significant child has ended by itself, and is not restarted.
    AnySignificant,
    /// When the last significant child has ended by itself, and is not restarted.
    AllSignificant,
}

/// How long a child waits for its restart. The default is not to wait.
///
/// The default [intensity](crate::supervise::Builder::intensity) lets a backoff grow to its longest delay. If that is
/// 2 seconds or more, the child is restarted without a limit.
///
/// ```
/// # use {mainspring::supervise::*, std::time::Duration};
/// let backoff = Backoff::exponential(Duration::from_millis(1)..=Duration::from_secs(3600));
/// let worker = Child::thread("worker", |_| Err("no disk")).backoff(backoff);
/// let app = Supervisor::builder("app").child(worker).start_blocking()?;
///
/// let mut events = app.events();
/// let delays = std::iter::from_fn(|| events.recv()).filter_map(|event| match event.change {
///     Change::Backoff(delay) => Some(delay.as_millis()),
///     _ => None,
/// });
/// assert_eq!(delays.take(3).collect::<Vec<_>>(), [1, 2, 4]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    jitter: f64,
    pub(super) reset_after: Duration,
}

/// The settings of a supervisor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) strategy: Strategy,
    pub(crate) restarts_max: u32,
    pub(crate) period: Duration,
    /// The user has not set `restarts_max` and `period`.
    pub(crate) has_default_intensity: bool,
    pub(crate) auto_shutdown: AutoShutdown,
    pub(crate) children_max: usize,
    /// The children start and stop all at once, and are removed when they have ended for good.
    pub(crate) is_pool: bool,
}

/// The settings of a child. `Duration::MAX` never passes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Policy {
    pub(crate) restart: Restart,
    pub(crate) backoff: Backoff,
    pub(crate) is_significant: bool,
    pub(crate) ready_within: Duration,
    pub(crate) stop_within: Duration,
}

impl Settings {
    /// Whether the intensity counts a restart after this delay of a backoff, without its jitter.
    ///
    /// The default spares a delay that still grows, and one that is too long to exceed the default by itself.
    pub(super) fn counts(&self, backoff: &Backoff, delay: Duration) -> bool {
        let is_slow = delay.saturating_mul(self.restarts_max) > self.period;
        !self.has_default_intensity || delay == backoff.longest && !is_slow
    }
}

impl Restart {
    pub(super) fn applies_to(self, reason: &Reason) -> bool {
        match self {
            Self::Permanent => true,
            Self::Transient => reason.is_fault() && !matches!(reason, Reason::GaveUp { .. }),
            Self::Temporary => false,
        }
    }
}

impl Backoff {
    /// Creates a backoff that begins with the start of the range, and doubles each time, up to the end of the range.
    ///
    /// With a range that starts at zero, every delay is zero.
    pub fn exponential(delays: RangeInclusive<Duration>) -> Self {
        let (first, longest) = delays.into_inner();
        Self { first, longest, jitter: 0.0, reset_after: longest }
    }

    /// Shortens each delay at random, by this share at most. The share is clamped to `0.0..=1.0`, and NaN means 0.
    #[must_use]
    pub fn jitter(self, share: f64) -> Self {
        Self { jitter: if share > 0.0 { share.min(1.0) } else { 0.0 }, ..self }
    }

    /// Begins with the first delay again after the child has run for so long. The default is the longest delay.
    #[must_use]
    pub fn reset_after(self, time: Duration) -> Self {
        Self { reset_after: time, ..self }
    }

    /// The delays of one child, without jitter.
    pub(super) fn delays(&self) -> RetryPauses {
        RetryPauses::new(self.first, self.longest)
    }

    /// Applies the jitter. `chance` is in `0.0..1.0`.
    pub(super) fn shorten(&self, delay: Duration, chance: f64) -> Duration {
        delay.saturating_sub(delay.mul_f64(self.jitter * chance))
    }
}
