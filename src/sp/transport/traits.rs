//! What a transport implements.

use std::io::{self, ErrorKind};

use bytes::Bytes;

use crate::sp::error::Fault;
use crate::sp::mailbox::Watcher;
use crate::sp::message::Message;
use crate::sp::options::Options;
use crate::sp::protocol::Kind;

/// Makes the endpoints of one URL scheme. An *address* is what follows `://`.
///
/// This transport hands out streams that are connected already, such as those that a parent process has passed on:
///
/// ```
/// use std::{io, os::unix::net::UnixStream, sync::Mutex};
/// use mainspring::sp::transport::{Connector, Framed, Pipe, Setup, Transport};
/// use mainspring::sp::{Fault, Pair, Session};
///
/// struct Given(Mutex<Vec<UnixStream>>);
/// struct Once(Option<Box<dyn Pipe>>);
///
/// impl Transport for Given {
///     fn connect(&self, _address: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
///         let stream = self.0.lock().unwrap().pop().ok_or(io::ErrorKind::NotFound)?;
///         stream.set_nonblocking(true)?;
///         Ok(Box::new(Once(Some(Box::new(Framed::new(stream, setup.kind, setup.options))))))
///     }
///
///     fn bind(&self, address: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
///         self.connect(address, setup)
///     }
/// }
///
/// impl Connector for Once {
///     fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
///         Ok(self.0.take())
///     }
/// }
///
/// let (left, right) = UnixStream::pair()?;
/// let mut session = Session::builder().with("given", Given(vec![left, right].into())).build()?;
/// let (mut a, mut b) = (session.create_socket::<Pair>()?, session.create_socket::<Pair>()?);
/// a.bind("given://a")?;
/// b.connect("given://b")?;
/// a.send("hello")?;
/// assert_eq!(b.recv()?.body, "hello");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait Transport: Send + Sync + 'static {
    /// Returns a connector that dials the address. The socket asks it for a pipe whenever it has none.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::InvalidInput`] for a bad address. An absent peer is no error here.
    fn connect(&self, address: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>>;

    /// Returns a connector that listens at the address. The socket takes all its pipes.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::InvalidInput`] for a bad address, [`ErrorKind::AddrInUse`], or the system's error.
    fn bind(&self, address: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>>;
}

/// What a transport learns about a new endpoint.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Setup<'a> {
    /// The socket's protocol, for the handshake.
    pub kind: Kind,
    /// The socket's options. The transport enforces [`Options::size_limit`].
    pub options: &'a Options,
    /// Reports that the connector may have a pipe.
    pub watcher: &'a Watcher,
}

/// Makes the pipes of one endpoint, by dialling or by accepting. No method may block.
pub trait Connector: Send {
    /// Returns the next pipe. After `None`, the socket waits for the endpoint's [`Watcher`].
    ///
    /// # Errors
    ///
    /// The socket counts the fault, and asks again after the retry interval.
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault>;

    /// Returns the address that was bound, if the system has chosen a part of it.
    fn address(&self) -> Option<String> {
        None
    }
}

/// One connection. No method may block. An error of writing ends that direction, and any other error the pipe.
///
/// After `false` or [`Incoming::Blocked`], the socket waits for the pipe's [`Watcher`].
pub trait Pipe: Send {
    /// Arranges that readiness is reported. The socket calls this once, before everything else.
    fn watch(&mut self, watcher: &Watcher) -> io::Result<()>;

    /// Goes on with connecting and with the handshake. Returns whether both are complete.
    fn handshake(&mut self) -> Result<bool, Fault>;

    /// Reads a bounded amount.
    fn read(&mut self) -> Result<Incoming, Fault>;

    /// Queues the header and the body of a message as one frame.
    fn write(&mut self, message: &Message);

    /// Returns how many bytes are queued. An empty frame counts at least one.
    fn queued(&self) -> usize;

    /// Writes queued frames. Returns whether all are written.
    fn flush(&mut self) -> Result<bool, Fault>;

    /// Writes queued frames, and then notifies the peer that no more will come. Returns whether that is done.
    fn finish(&mut self) -> Result<bool, Fault>;

    /// Returns the peer's address, for statistics.
    fn peer(&self) -> Option<String> {
        None
    }

    /// Returns how many bytes of an incomplete frame have arrived. While the number grows, the frame gets more time.
    fn partial_bytes(&self) -> usize {
        0
    }

    /// Returns how many bytes of frames are written, and have not reached the peer's system yet.
    fn unacknowledged(&self) -> usize {
        0
    }

    /// Returns the first bytes of the frame for which a read has returned [`Fault::TooLarge`]. REQ needs four of them
    /// to tell which request has failed.
    fn refused_head(&mut self) -> Bytes {
        Bytes::new()
    }

    /// Sends the peer the reason why the pipe ends, if the transport can. The socket drops the pipe next.
    fn refuse(&mut self, _fault: Fault) {}
}

/// What a read has found.
#[derive(Debug)]
pub enum Incoming {
    /// A whole frame.
    Frame(Bytes),
    /// Some bytes, and no whole frame yet. More may be there.
    Progress,
    /// Nothing more is there now.
    Blocked {
        /// Whether a part of a frame has arrived.
        is_partial: bool,
    },
}

/// Returns `None` for a call that has to wait for readiness.
pub(super) fn ready<T>(result: io::Result<T>) -> Result<Option<T>, Fault> {
    // Some systems say `NotConnected` while they connect.
    let waits = [ErrorKind::WouldBlock, ErrorKind::NotConnected];
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if waits.contains(&error.kind()) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn bad_address(reason: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, reason)
}
