//! A pipe made of a byte stream and a codec.

use std::fmt;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::task::Waker;

use bytes::Bytes;
use socket2::SockRef;

use super::traits::{Incoming, Pipe, ready};
use crate::sp::error::Fault;
use crate::sp::mailbox::Watcher;
use crate::sp::message::Message;
use crate::sp::options::Options;
use crate::sp::protocol::Kind;
use crate::sp::wire::{Codec, Input, Output, Prefixed};

/// After this many reads, a handshake goes on in the next turn.
const HANDSHAKE_READS_MAX: usize = 16;

/// A non-blocking byte stream. A read that fails with `Interrupted` is repeated later.
pub trait Stream: Read + Write + AsFd + Send + 'static {
    /// Ends the writing direction. It is called again after `WouldBlock`.
    fn finish(&mut self) -> io::Result<()> {
        SockRef::from(&self.as_fd()).shutdown(Shutdown::Write)
    }
}

impl Stream for TcpStream {}
impl Stream for UnixStream {}

/// A [`Pipe`] over a byte stream.
pub struct Framed {
    stream: Box<dyn Stream>,
    codec: Box<dyn Codec>,
    input: Input,
    output: Output,
    waker: Waker,
}

impl Framed {
    /// Creates a pipe with the handshake and the frames of `tcp://`.
    pub fn new(stream: impl Stream, kind: Kind, options: &Options) -> Self {
        Self::with(Box::new(stream), Box::new(Prefixed::tcp(kind, options.size_limit())))
    }

    pub(super) fn with(stream: Box<dyn Stream>, codec: Box<dyn Codec>) -> Self {
        let (input, output) = Default::default();
        Self { stream, codec, input, output, waker: Waker::noop().clone() }
    }

    fn is_partial(&self) -> bool {
        !self.input.is_empty() || self.codec.is_partial()
    }

    /// Reads once. Returns false if the stream has nothing now.
    fn fill(&mut self) -> Result<bool, Fault> {
        match ready(self.input.fill(&mut self.stream)) {
            Ok(Some(0)) | Err(Fault::Disconnected) if self.is_partial() => Err(Fault::Truncated),
            Ok(Some(0)) => Err(Fault::Disconnected),
            Err(Fault::Io(io::ErrorKind::Interrupted)) => Ok(true),
            count => Ok(count?.is_some()),
        }
    }

    fn decode(&mut self) -> Result<Option<Bytes>, Fault> {
        let queued = self.output.queued();
        let frame = self.codec.decode(&mut self.input, &mut self.output);
        if self.output.queued() > queued {
            // The codec has answered. If the stream is broken, a read tells that after the last frame.
            self.flush().ok();
        }
        frame
    }
}

impl Pipe for Framed {
    fn watch(&mut self, watcher: &Watcher) -> io::Result<()> {
        self.waker = watcher.waker();
        watcher.watch(&self.stream)
    }

    fn handshake(&mut self) -> Result<bool, Fault> {
        for _ in 0..HANDSHAKE_READS_MAX {
            let is_complete = self.codec.handshake(&mut self.input, &mut self.output);
            let flushed = self.flush(); // a refusal, too
            if is_complete? {
                return Ok(true);
            }
            // A peer that has left already may have sent messages.
            if flushed != Err(Fault::Disconnected) {
                flushed?;
            }
            if !self.fill()? {
                return Ok(false);
            }
        }
        self.waker.wake_by_ref();
        Ok(false)
    }

    fn read(&mut self) -> Result<Incoming, Fault> {
        let unread = self.input.len();
        if let Some(frame) = self.decode()? {
            Ok(Incoming::Frame(frame))
        } else if self.input.len() < unread {
            Ok(Incoming::Progress)
        } else if self.fill()? {
            Ok(self.decode()?.map_or(Incoming::Progress, Incoming::Frame))
        } else {
            Ok(Incoming::Blocked { is_partial: self.is_partial() })
        }
    }

    fn write(&mut self, message: &Message) {
        self.codec.encode(message, &mut self.output);
    }

    fn queued(&self) -> usize {
        self.output.queued()
    }

    fn flush(&mut self) -> Result<bool, Fault> {
        Ok(ready(self.output.drain(&mut self.stream))?.is_some())
    }

    fn finish(&mut self) -> Result<bool, Fault> {
        self.codec.finish(&mut self.output);
        Ok(self.flush()? && ready(self.stream.finish())?.is_some())
    }

    fn peer(&self) -> Option<String> {
        Some(SockRef::from(&self.stream).peer_addr().ok()?.as_socket()?.to_string())
    }
}

impl fmt::Debug for Framed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Framed").field("queued", &self.queued()).finish_non_exhaustive()
    }
}
