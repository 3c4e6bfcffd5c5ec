//! What a socket tells its protocol, and what the protocol can ask for.

use std::any::Any;
use std::time::Instant;

use bytes::Bytes;

use super::rotation::Rotation;
use crate::sp::error::{Error, Fault};
use crate::sp::message::{Message, PipeId};
use crate::sp::options::Options;

/// The rules of one type of socket.
///
/// The socket calls its protocol under its lock, from any thread. No method may block.
///
/// This protocol sends each message back by itself, and passes for a PAIR:
///
/// ```
/// use mainspring::sp::protocol::{Command, Event, Kind, Protocol, Step};
/// use mainspring::sp::{Pair, Session};
///
/// #[derive(Default)]
/// struct Echo;
///
/// impl Protocol for Echo {
///     fn kind(&self) -> Kind {
///         Kind::new((0x10, "pair"), (0x10, "pair"))
///     }
///
///     fn handle(&mut self, event: Event, step: &mut Step) {
///         if let Event::Received(pipe, message) = event {
///             step.push(Command::Offer(pipe, message));
///         }
///     }
/// }
///
/// let mut session = Session::new()?;
/// let (echo, mut pair) = (session.create_socket::<Echo>()?, session.create_socket::<Pair>()?);
/// pair.connect(echo.bind("inproc://echo")?.url())?;
/// pair.send("hello")?;
/// assert_eq!(pair.recv()?.body, "hello");
/// # Ok::<(), mainspring::sp::Error>(())
/// ```
pub trait Protocol: Any + Send {
    /// Returns how the protocol and its counterpart are named in the handshake.
    fn kind(&self) -> Kind;

    /// Handles an event, and pushes commands to `step`.
    fn handle(&mut self, event: Event, step: &mut Step);

    /// Decides whether a context may send now. By default it may not.
    ///
    /// # Errors
    ///
    /// [`Error::WouldBlock`] makes the sender wait for a writable pipe. The sender gets any other error.
    fn check_send(&self, _context: ContextId, _step: &Step) -> Result<(), Error> {
        Err(Error::Unsupported("send"))
    }

    /// Decides whether a context with an empty queue may wait for a message. By default it may.
    ///
    /// # Errors
    ///
    /// The receiver gets the error.
    fn check_recv(&mut self, _context: ContextId, _step: &Step) -> Result<(), Error> {
        Ok(())
    }

    /// Returns whether the context's question has ended with an error that `check_recv` has yet to return.
    fn has_ended(&self, _context: ContextId, _step: &Step) -> bool {
        false
    }

    /// Sees a delivered message as a context takes it from the queue. Returns false to skip the message.
    fn take(&mut self, _context: ContextId, _message: &mut Message, _step: &Step) -> bool {
        true
    }

    /// Returns how many peers the socket may have at once.
    fn peers_max(&self) -> usize {
        usize::MAX
    }

    /// Returns how many messages [`Command::Answer`] may queue for one context.
    fn answers_max(&self) -> usize {
        1
    }

    /// Returns whether the socket sends only answers to what it has received. By default it does not.
    ///
    /// Such a socket takes no messages from a full pipe. In return, a full pipe accepts a [`Command::Offer`].
    fn is_replier(&self) -> bool {
        false
    }

    /// Returns whether the protocol neither drops nor repeats messages. By default it may.
    ///
    /// The `close` of such a socket also reports what was lost on pipes that had ended before. Its default
    /// [linger](Options::linger) waits 30 s for a peer that takes nothing.
    fn is_lossless(&self) -> bool {
        false
    }
}

/// The names of a protocol and of its counterpart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// The number in the handshake. Numbers from `0xf000` are free for experiments.
    pub id: u16,
    /// The name in the WebSocket handshake.
    pub name: &'static str,
    /// The number that a peer must have.
    pub peer_id: u16,
    /// The name that a peer must have.
    pub peer_name: &'static str,
}

impl Kind {
    /// Creates a kind from the number and name of a protocol, and those of its counterpart.
    pub const fn new(own: (u16, &'static str), peer: (u16, &'static str)) -> Self {
        Self { id: own.0, name: own.1, peer_id: peer.0, peer_name: peer.1 }
    }

    /// Returns the kind of the counterpart.
    pub const fn peer(self) -> Self {
        Self::new((self.peer_id, self.peer_name), (self.id, self.name))
    }
}

/// Names a *context*, which is one handle of a socket with a conversation of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContextId(pub u64);

/// What a socket reports to its protocol.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event {
    /// A pipe has completed its handshake, and is writable.
    Opened(PipeId),
    /// A full pipe is writable again.
    Writable(PipeId),
    /// An opened pipe has ended.
    Closed(PipeId),
    /// A frame has arrived. All its bytes are in the body.
    Received(PipeId, Message),
    /// A context sends a message, which [`Protocol::check_send`] has just allowed.
    Send(ContextId, Message),
    /// A context was dropped.
    Left(ContextId),
    /// An alarm may be due. All alarms are cleared: the protocol sets those again that it still needs.
    Alarm,
    /// A pipe has refused a frame above the size limit, which begins with these bytes. They may be none.
    /// [`Event::Closed`] follows.
    TooLarge(PipeId, Bytes),
}

/// What a protocol asks of its socket.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Command {
    /// Queue a message on a pipe of [`Step::writable`].
    Write(PipeId, Message),
    /// Queue a message on a pipe. Drop it if the pipe is gone, or full; but see [`Protocol::is_replier`].
    Offer(PipeId, Message),
    /// Offer a message to every pipe but its own [`Message::pipe`].
    Broadcast(Message),
    /// Put a message into the receive queue that all contexts share.
    Deliver(Message),
    /// Put a message into the queue of one context. The next send of the context empties that queue.
    Answer(ContextId, Message),
    /// Make a waiting context call [`Protocol::check_recv`] again.
    Wake(ContextId),
    /// Cause an [`Event::Alarm`] at this time or earlier.
    Alarm(Instant),
    /// Count a message as dropped.
    Dropped,
    /// Close a pipe, and count the fault.
    Close(PipeId, Fault),
    /// Count a fault.
    Report(Fault),
}

/// What a protocol sees of its socket, and where it puts its commands.
///
/// A test drives a protocol without a socket:
///
/// ```
/// use mainspring::sp::protocol::{Command, ContextId, Event, Protocol, Step};
/// use mainspring::sp::{PipeId, Push};
///
/// let mut step = Step::new(std::time::Instant::now());
/// step.writable.insert(PipeId(7), 8);
/// Push.handle(Event::Send(ContextId(1), "job".into()), &mut step);
/// assert_eq!(step.commands, [Command::Write(PipeId(7), "job".into())]);
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Step {
    /// The time of the event.
    pub now: Instant,
    /// The socket's options.
    pub options: Options,
    /// Whether the socket is raw: it passes headers through, and keeps no conversations.
    pub is_raw: bool,
    /// The open pipes that are not full, by their send priority.
    pub writable: Rotation,
    /// The commands that the socket runs after the event.
    pub commands: Vec<Command>,
}

impl Step {
    /// Creates the view of a socket with default options and no pipes. A test can drive a protocol with it.
    pub fn new(now: Instant) -> Self {
        let (options, writable, commands) = Default::default();
        Self { now, options, is_raw: false, writable, commands }
    }

    /// Adds a command.
    #[inline]
    pub fn push(&mut self, command: Command) {
        self.commands.push(command);
    }

    /// Writes a message to the next writable pipe, round-robin. Returns that pipe, if there is one.
    #[inline]
    pub fn balance(&mut self, message: Message) -> Option<PipeId> {
        let pipe = self.writable.turn()?;
        self.push(Command::Write(pipe, message));
        Some(pipe)
    }

    /// Checks that a pipe is writable.
    ///
    /// # Errors
    ///
    /// [`Error::WouldBlock`] if no pipe is.
    #[inline]
    pub fn check_writable(&self) -> Result<(), Error> {
        if self.writable.is_empty() { Err(Error::WouldBlock) } else { Ok(()) }
    }
}
