//! How an early end is reported to the receivers behind: a last notice, and then the end.

use std::fmt;

use crate::engine::clock::Seq;
use crate::engine::lane::Notice;

/// The value of the [notice](Notice) that a receiver gets when a receiver in front of it has ended early.
///
/// [`Receiver::behind`](crate::Receiver::behind) says when that is so. The notice has no sequence number of its own,
/// but that of the clock when the other receiver ended.
///
/// The receiver has closed itself by then, and has lost the unread broadcasts of its groups. So no sender waits for it.
/// [`into_unread`](crate::Receiver::into_unread) returns the other messages. Until then, or until the drop,
/// [`Engine::close`](crate::Engine::close) waits for them in vain, and reports them.
///
/// In a chain, the notice names the receiver directly in front, which need not be the one that failed first.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// use mainspring::error::RecvError;
/// use mainspring::{Engine, Event, StageEnded};
/// let engine = Engine::new();
/// let orders = engine.group::<&str>();
/// let (mut journal, mut desk) = (orders.subscribe(), orders.subscribe());
/// desk.behind(&[journal.stage()])?;
/// orders.broadcaster().send("buy")?;
/// journal.recv()?;
/// drop(journal); // which has not said that it has handled the order
/// let Event::Notice(_, notice) = desk.recv_event()? else { panic!("the desk must not get the order") };
/// let ended = notice.get::<StageEnded>().unwrap();
/// assert_eq!((ended.name(), ended.handled()), (None, 0.into()));
/// assert_eq!(desk.recv(), Err(RecvError::Closed));
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StageEnded {
    name: Option<Box<str>>,
    handled: Seq,
}

impl StageEnded {
    /// Returns the name of the receiver that has ended, if it was given one by [`Options::name`](crate::Options::name).
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Returns how far that receiver has handled its messages. Nothing above that is received any more.
    pub fn handled(&self) -> Seq {
        self.handled
    }
}

impl fmt::Display for StageEnded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, handled } = self;
        match name {
            Some(name) => write!(f, "the stage {name:?}")?,
            None => write!(f, "a stage")?,
        }
        write!(f, " has ended early: it has handled everything up to {handled}")
    }
}

/// What a receiver behind another still returns, after that one has ended early.
pub(crate) struct LastNotice {
    /// None after it was returned.
    notice: Option<Notice>,
    seq: u64,
}

impl LastNotice {
    pub(crate) fn new(notice: Notice, seq: u64) -> Self {
        Self { notice: Some(notice), seq }
    }

    /// The sequence number of the notice, if it was not returned yet.
    pub(crate) fn seq(&self) -> Option<u64> {
        self.notice.as_ref().map(|_| self.seq)
    }

    pub(crate) fn take(&mut self) -> Option<(Seq, Notice)> {
        Some((Seq::new(self.seq), self.notice.take()?))
    }
}

/// The notice of a receiver that has ended early.
pub(crate) fn notice_of_end(name: Option<&str>, handled: u64) -> Notice {
    Notice::new(StageEnded { name: name.map(Box::from), handled: Seq::new(handled) })
}
