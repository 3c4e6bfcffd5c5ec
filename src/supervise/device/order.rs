//! The end of a device as an event of the engine's clock: `Line::owns` and `Receiver::monitor`.

use std::fmt;

use super::attachment::{IdleSender, Owned};
use super::line::Line;
use crate::sync::{Arc, Mutex};
use crate::{AddressError, Broadcaster, Notice, Outbox, Receiver, Sender, Source};

/// Why a device cannot own a sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OwnError {
    /// The device has owned a sender of another engine.
    Foreign,
    /// The device has ended.
    Ended,
}

/// A receiver's [monitor](Receiver::monitor) of a device. Dropping this handle leaves the monitor in place.
pub struct Monitor(Arc<dyn IdleSender>);

impl Line {
    /// Makes the device the owner of a sender, an outbox or a broadcaster.
    ///
    /// The end of the device [fences](crate::Marker::fence) the sender. Everything that was sent has a lower sequence
    /// number than the [end](crate::supervise::Report::seq). Later messages come back with
    /// [`Fenced`](crate::Reason::Fenced). The device does not own a further sender from `new_lane`.
    ///
    /// Neither a receiver that does not read nor a sender that outlives the work delays the report. With
    /// [`Drive::Manual`](crate::Drive::Manual), the report comes only after the program has run the necessary passes.
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// let (mut sender, _receiver) = Engine::new().channel();
    /// let worker = Device::new();
    /// worker.owns(&sender)?;
    /// let last = sender.send_stamped("in time")?;
    ///
    /// let ended = worker.ended();
    /// drop(worker);
    /// assert!(ended.wait().seq > Some(last));
    /// assert_eq!(sender.send("too late").unwrap_err().reason, mainspring::error::Reason::Fenced);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the device has ended, or has owned a sender of another engine. The sender stays as it is.
    pub fn owns(&self, sender: impl Into<Source>) -> Result<(), OwnError> {
        let source = sender.into();
        let mut state = self.lock();
        if state.is_over {
            return Err(OwnError::Ended);
        }
        let first = || Owned { marker: source.marker(), sources: Vec::new() };
        let owned = self.attach(&mut state).owned.get_or_insert_with(first);
        if !source.belongs_to(&owned.marker) {
            return Err(OwnError::Foreign);
        }
        let is_spent = |known: &mut Source| known.has_ended() || known.is_same(&source);
        let _spent: Vec<_> = owned.sources.extract_if(.., is_spent).collect();
        owned.sources.push(source);
        drop(state);
        Ok(())
    }

    /// Releases a sender that is handed on. Returns whether the device owned it.
    ///
    /// The end of the device no longer fences the sender, and is not ordered with any of its messages.
    ///
    /// ```
    /// # use mainspring::{Engine, supervise::*};
    /// let (mut sender, mut receiver) = Engine::new().channel();
    /// let worker = Device::new();
    /// worker.owns(&sender)?;
    /// assert!(worker.disown(&sender));
    ///
    /// drop(worker);
    /// sender.send("still open")?;
    /// assert_eq!(receiver.recv()?.1, "still open");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn disown(&self, sender: impl Into<Source>) -> bool {
        let source = sender.into();
        let mut state = self.lock();
        let owned = state.attachment.as_mut().and_then(|it| it.owned.as_mut());
        owned.is_some_and(|it| it.sources.extract_if(.., |it| it.is_same(&source)).count() > 0)
    }
}

impl<T: Send + 'static> Receiver<T> {
    /// Monitors a device: its end comes as a [`Notice`] with its [`Report`](crate::supervise::Report).
    ///
    /// The notice comes after every message of the senders that the device [owns](Line::owns). Each call yields one
    /// notice, at once if the device has ended. The monitor counts as a source of the receiver until then.
    ///
    /// ```
    /// # use mainspring::{Engine, Event, supervise::{Device, Reason, Report}};
    /// let (mut sender, mut receiver) = Engine::new().channel();
    /// let worker = Device::new();
    /// worker.owns(&sender)?;
    /// receiver.monitor(&worker)?;
    /// sender.send("last words")?;
    /// worker.disconnect(Reason::Returned);
    ///
    /// assert_eq!(receiver.recv()?.1, "last words");
    /// let Event::Notice(_, notice) = receiver.recv_event()? else { panic!("no notice") };
    /// assert_eq!(notice.get::<Report>().unwrap().reason, Reason::Returned);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the receiver has closed, or has as many lanes as it can have.
    pub fn monitor(&self, device: &Line) -> Result<Monitor, AddressError> {
        let sender = Arc::new(Mutex::new(Some(Sender::to(&self.address())?)));
        let mut state = device.lock();
        if let Some(report) = state.report.clone() {
            drop(state);
            sender.end(Some(Notice::new(report)));
        } else {
            let _spent = device.attach(&mut state).add_monitor(sender.clone());
            drop(state);
        }
        Ok(Monitor(sender))
    }
}

impl Monitor {
    /// Removes the monitor. Returns true if no notice will come, and false if the notice is on its way or has come.
    pub fn cancel(self) -> bool {
        self.0.end(None)
    }
}

impl<T: Send + 'static> From<&Sender<T>> for Source {
    fn from(sender: &Sender<T>) -> Self {
        sender.source()
    }
}

impl<T: Send + 'static> From<&Broadcaster<T>> for Source {
    fn from(broadcaster: &Broadcaster<T>) -> Self {
        broadcaster.source()
    }
}

impl From<&Outbox> for Source {
    fn from(outbox: &Outbox) -> Self {
        outbox.source()
    }
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Monitor").finish_non_exhaustive()
    }
}

impl fmt::Display for OwnError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Foreign => "the device has owned a sender of another engine",
            Self::Ended => "the device has ended",
        })
    }
}

impl std::error::Error for OwnError {}
