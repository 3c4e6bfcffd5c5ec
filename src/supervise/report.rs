//! Which device has ended, and why.

use std::any::Any;
use std::cell::Cell;
use std::error::Error;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::{fmt, io, iter};

use super::panic::{Panic, catch, shorten};
use crate::Seq;
use crate::sync::unique_id;

/// How many causes of an error a report keeps. A chain of sources can be a circle.
const CAUSES_MAX: usize = 32;
/// How many failures the text of a report names.
const FAILURES_SHOWN: usize = 8;

/// Names a device. A process never uses an id twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DeviceID(NonZeroU64);

/// The end of a device.
///
/// # Across nodes
///
/// The report of a device on another node carries the id of the local line, and has no [`failures`](Self::failures).
/// The ids and sequence numbers in its causes are those of the other node. Each text is truncated at 4 KiB. A chain of
/// causes keeps its 16 nearest ones, and the first cause.
///
/// Only the report crosses the network, so the remote device learns nothing through a link. A node has up to 10,000
/// monitors at each other node. A monitor is freed on both nodes within a second after its last line, link and receiver
/// have gone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Report {
    /// The device that has ended.
    pub device: DeviceID,
    /// A thin pointer, because each device has space for its report.
    #[cfg_attr(feature = "serde", serde(rename = "name"))]
    #[cfg_attr(feature = "serde", serde(default, with = "crate::base::serde_arc::optional"))]
    pub(super) summary: Option<Arc<Summary>>,
    /// Why it has ended.
    pub reason: Reason,
    /// The sequence number of the end: above every message of the senders that the device [owned](super::Line::owns).
    ///
    /// `None` if the device never owned a sender, or if the engine was closed.
    pub seq: Option<Seq>,
}

/// What only the report of a supervisor has. It is compared and serialized as its name.
#[derive(Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(transparent))]
pub(super) struct Summary {
    #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
    pub(super) name: Arc<str>,
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(super) failures: Vec<ChildFailure>,
}

/// A child whose last life has ended with a fault, or that has left messages unhandled: see [`Report::failures`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct ChildFailure {
    /// The names from the supervisor's own child down to this one, with `/` between them.
    #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
    pub child: Arc<str>,
    /// Why the child has ended.
    pub reason: Reason,
}

/// Why a device has ended. Every reason but `Returned` and `Stopped` is a *fault*.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Reason {
    /// The work returned without an error.
    Returned,
    /// The work was asked to stop, and stopped in time.
    Stopped,
    /// The work returned an error. This is the first 4 KiB of its text and its causes.
    ///
    /// - An error of anyhow or eyre always keeps its causes: the text is that of `{:#}`.
    /// - A `Box<dyn Error>` or an `io::Error` keeps them in a supervisor's child, and in `Device::run_thread`. So a
    ///   child should return any other `std::error::Error` in a `Box<dyn Error>`.
    /// - In all other cases, pass [`Reason::error_with_causes`] to `Device::manage_with`, `part_manage_with` or
    ///   `run_thread_with`. With a function of your own, these methods also take an error without `Display`.
    Error(#[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))] Arc<str>),
    /// The work or its destructor panicked.
    Panic(Panic),
    /// The device was dropped, alone or with its unfinished future.
    Cancelled,
    /// The future was dropped by [`kill`](super::Line::kill), or at its deadline.
    Killed,
    /// The work could not be killed, and may still run. Its senders are fenced, but its destructors have not run.
    Overdue,
    /// A device that this one monitored has ended with a fault.
    Linked {
        /// The monitored device.
        from: DeviceID,
        /// The first cause of the cascade.
        #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
        cause: Arc<Report>,
    },
    /// The child was not [ready](super::Context::ready) at its deadline, or when it returned.
    NotReady,
    /// The supervisor could not start one of its first children.
    StartFailed {
        /// The name of the child.
        #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
        child: Arc<str>,
        /// The end of the child.
        #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
        cause: Arc<Report>,
    },
    /// One more restart would have exceeded the supervisor's [intensity](super::Builder::intensity).
    GaveUp {
        /// The name of the child that was to be restarted.
        #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
        child: Arc<str>,
        /// The end of the child.
        #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
        cause: Arc<Report>,
    },
    /// The device is [on another node](crate::supervise#monitors-across-nodes), and its end cannot be learnt any more.
    ///
    /// One of the two nodes has ended or was declared dead, or the route between them stays cut.
    /// The device may still run.
    ///
    /// A route counts as cut after the `cut_timeout` of the monitor's node, 20 s by default. If the device ends before
    /// its node does, the monitor gets the real reason: `leave` waits for its delivery, and dropping the node waits for
    /// up to half a second.
    NodeLost {
        /// The name of the device's node.
        #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
        node: Arc<str>,
    },
    /// Messages still waited in the child's [`Kept`](super::Kept) after an [orderly stop](super::Supervisor::stop).
    ///
    /// Only [`Report::failures`] has this reason.
    Unhandled {
        /// How many messages waited.
        messages: usize,
    },
}

impl DeviceID {
    /// Each thread takes its ids in blocks, so threads rarely meet at the counter.
    #[inline]
    pub(super) fn next() -> Self {
        const BLOCK: u64 = 64;
        thread_local!(static NEXT: Cell<u64> = const { Cell::new(0) });
        let id = if NEXT.get().is_multiple_of(BLOCK) { unique_id() * BLOCK } else { NEXT.get() };
        NEXT.set(id + 1);
        Self(NonZeroU64::MIN.saturating_add(id))
    }
}

impl Report {
    /// Returns the name of the device, if it is a supervisor.
    pub fn name(&self) -> Option<&str> {
        self.summary.as_ref().map(|summary| &*summary.name)
    }

    /// Returns the children, on all levels, that failed, were killed or were overdue while this supervisor was ending.
    ///
    /// The list also has a failed child that still waited for its restart, and one that was overdue before. After an
    /// orderly stop, it ends with the children that have left messages [unhandled](Reason::Unhandled).
    ///
    /// These failures do not change the supervisor's own [`reason`](Self::reason). `==` and `serde` leave them out of a
    /// report; the list can be serialized by itself.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let writer = Child::task("writer", |cx| async move {
    ///     cx.stopping().await;
    ///     Err("disk full") // in its last flush
    /// });
    /// let end = Supervisor::builder("app").child(writer).start_blocking()?.stop().wait();
    /// assert_eq!(end.failures()[0].reason, Reason::error("disk full"));
    /// assert_eq!(end.to_string(), r#""app" stopped; "writer" failed: disk full"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn failures(&self) -> &[ChildFailure] {
        self.summary.as_ref().map_or(&[], |summary| &summary.failures)
    }

    /// Returns the end that began the cascade. Without a cascade, that is this report.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let (disk, writer) = (Device::new(), Device::new());
    /// writer.link(&disk, LinkMode::Monitor);
    /// let ended = writer.ended();
    /// smol::spawn(writer.manage(std::future::pending::<Result<(), String>>())).detach();
    ///
    /// disk.disconnect(Reason::error("full"));
    /// let report = ended.await;
    /// std::assert_matches!(report.reason, Reason::Linked { .. });
    /// assert_eq!(report.first_cause().reason, Reason::error("full"));
    /// # });
    /// ```
    pub fn first_cause(&self) -> &Self {
        match &self.reason {
            Reason::Linked { cause, .. }
            | Reason::StartFailed { cause, .. }
            | Reason::GaveUp { cause, .. } => cause.first_cause(),
            _ => self,
        }
    }

    /// The reason of a device that ends because of this end.
    pub(super) fn cascade(&self) -> Reason {
        Reason::Linked { from: self.device, cause: Arc::new(self.first_cause().clone()) }
    }
}

impl Reason {
    /// Returns [`Error`](Self::Error) with the text of `error`, or [`Panic`](Self::Panic) if formatting it panics.
    ///
    /// The text is that of `{:#}`, in which the errors of anyhow and eyre name their causes.
    pub fn error(error: impl fmt::Display) -> Self {
        catch(|| shorten(&format!("{error:#}"))).map_or_else(Self::Panic, Self::Error)
    }

    /// Returns [`Error`](Self::Error) with the texts of `error` and of its [sources](Error::source), joined by colons.
    ///
    /// A source is left out if the text so far ends with it. If formatting panics, the result is
    /// [`Panic`](Self::Panic).
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let error = std::ffi::CString::new([0xff])?.into_string().unwrap_err();
    /// let reason = Reason::error_with_causes(&error);
    /// assert_eq!(reason, Reason::error(format!("{error}: {}", error.utf8_error())));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn error_with_causes(error: &dyn Error) -> Self {
        Self::error(fmt::from_fn(|f| {
            let mut text = error.to_string();
            for cause in iter::successors(error.source(), |&it| it.source()).take(CAUSES_MAX) {
                let cause = cause.to_string();
                if !text.ends_with(&cause) {
                    text = format!("{text}: {cause}");
                }
            }
            f.write_str(&text)
        }))
    }

    /// Describes a boxed error or an `io::Error`, alone or in a `Result`, with its causes. None for any other value.
    ///
    /// Work may return any error that has a text, so only the type tells whether the error has sources.
    #[inline]
    pub(super) fn of_std_error(value: &dyn Any) -> Option<Self> {
        #[inline]
        fn find<E: 'static>(value: &dyn Any) -> Option<&E> {
            value.downcast_ref().or_else(|| value.downcast_ref::<Result<(), E>>()?.as_ref().err())
        }

        if let Some(error) = find::<Box<dyn Error + Send + Sync>>(value) {
            Some(Self::error_with_causes(&**error))
        } else if let Some(error) = find::<Box<dyn Error + Send>>(value) {
            Some(Self::error_with_causes(&**error))
        } else if let Some(error) = find::<Box<dyn Error>>(value) {
            Some(Self::error_with_causes(&**error))
        } else {
            find::<io::Error>(value).map(|error| Self::error_with_causes(error))
        }
    }

    /// Returns whether this reason ends the managed devices that monitor the device.
    pub fn is_fault(&self) -> bool {
        !matches!(self, Self::Returned | Self::Stopped)
    }
}

impl PartialEq for Summary {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Summary {}

impl From<DeviceID> for u64 {
    fn from(id: DeviceID) -> Self {
        id.0.get()
    }
}

impl fmt::Display for DeviceID {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "device {}", self.0)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => write!(f, "{name:?} {}", self.reason)?,
            None => write!(f, "{} {}", self.device, self.reason)?,
        }
        for failure in self.failures().iter().take(FAILURES_SHOWN) {
            write!(f, "; {failure}")?;
        }
        match self.failures().len().saturating_sub(FAILURES_SHOWN) {
            0 => Ok(()),
            more => write!(f, "; and {more} more"),
        }
    }
}

impl fmt::Display for ChildFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.child, self.reason)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Returned => f.write_str("returned"),
            Self::Stopped => f.write_str("stopped"),
            Self::Error(text) => write!(f, "failed: {text}"),
            Self::Panic(panic) => panic.fmt(f),
            Self::Cancelled => f.write_str("was cancelled"),
            Self::Killed => f.write_str("was killed"),
            Self::Overdue => f.write_str("did not stop in time"),
            Self::Linked { cause, .. } => write!(f, "ended because {cause}"),
            Self::NotReady => f.write_str("did not get ready"),
            Self::StartFailed { child, cause } => {
                write!(f, "could not start {child:?}, which {}", cause.reason)
            }
            Self::GaveUp { child, cause } => {
                write!(f, "gave up restarting {child:?}, which {}", cause.reason)
            }
            Self::NodeLost { node } => write!(f, "was lost with the node {node:?}"),
            Self::Unhandled { messages: 1 } => f.write_str("left 1 message unhandled"),
            Self::Unhandled { messages } => write!(f, "left {messages} messages unhandled"),
        }
    }
}
