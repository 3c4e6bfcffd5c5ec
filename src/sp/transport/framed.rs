//! A pipe made of a byte stream and a codec.

use std::fmt;
use std::io::{self, ErrorKind};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use socket2::SockRef;

use super::drain;
use super::stream::{Stream, Writer};
use super::traits::{Incoming, Pipe, ready};
use crate::sp::error::Fault;
use crate::sp::mailbox::Watcher;
use crate::sp::message::Message;
use crate::sp::options::Options;
use crate::sp::protocol::Kind;
use crate::sp::wire::{Codec, Input, Output, Prefixed};

/// After this many reads, a handshake goes on in the next turn.
const HANDSHAKE_READS_MAX: usize = 16;
/// How long a peer that takes no bytes can keep the connection of a closed socket open.
const DRAIN_MESSAGES: Duration = Duration::from_secs(30);
/// How long a refused peer has to read the reason.
const DRAIN_REFUSAL: Duration = Duration::from_secs(1);

/// A [`Pipe`] over a byte stream.
pub struct Framed {
    stream: Box<dyn Stream>,
    codec: Box<dyn Codec>,
    input: Input,
    output: Output,
    waker: Waker,
    /// How many bytes of the codec's own follow the last message. `None` before the first message.
    trailer: Option<usize>,
    /// Whether the input is discarded, so that it cannot end the pipe early.
    is_finishing: bool,
    /// Whether the discarded input is decoded, because the peer may yet say why it closes.
    awaits_reason: bool,
    /// Set while the peer may have yet to read the last bytes.
    drain_for: Option<Duration>,
}

impl Framed {
    /// Creates a pipe with the handshake and the frames of `tcp://`.
    pub fn new(stream: impl Stream, kind: Kind, options: &Options) -> Self {
        Self::with(Box::new(stream), Box::new(Prefixed::tcp(kind, options.size_limit())))
    }

    pub(super) fn with(stream: Box<dyn Stream>, codec: Box<dyn Codec>) -> Self {
        Self {
            awaits_reason: codec.has_reasons(),
            stream,
            codec,
            input: Input::default(),
            output: Output::default(),
            waker: Waker::noop().clone(),
            trailer: None,
            is_finishing: false,
            drain_for: None,
        }
    }

    fn is_partial(&self) -> bool {
        !self.input.is_empty() || self.codec.held().is_some()
    }

    /// Reads once. Returns false if the stream has nothing now.
    fn fill(&mut self) -> Result<bool, Fault> {
        match ready(self.input.fill(&mut self.stream)) {
            Ok(Some(0)) | Err(Fault::Disconnected) if self.is_partial() => Err(Fault::Truncated),
            Ok(Some(0)) => Err(Fault::Disconnected),
            Err(Fault::Io(ErrorKind::Interrupted)) => Ok(true),
            count => Ok(count?.is_some()),
        }
    }

    fn decode(&mut self) -> Result<Option<Bytes>, Fault> {
        let queued = self.output.queued();
        let frame = self.codec.decode(&mut self.input, &mut self.output);
        if self.output.queued() > queued {
            self.count_trailer(queued);
            // The codec has answered. If the stream is broken, a read tells that after the last frame.
            self.flush().ok();
        }
        frame
    }

    /// Counts what the codec has appended since `queued` bytes were queued.
    fn count_trailer(&mut self, queued: usize) {
        if let Some(trailer) = &mut self.trailer {
            *trailer = trailer.saturating_add(self.output.queued() - queued);
        }
    }

    #[cold]
    fn discard(&mut self) -> Result<Incoming, Fault> {
        while self.awaits_reason {
            let unread = self.input.len();
            self.awaits_reason = self.decode().is_ok();
            if self.input.len() == unread {
                break;
            }
        }
        let count = if self.awaits_reason {
            self.input.fill(&mut self.stream)
        } else {
            self.stream.read(&mut [0; 16 << 10])
        };
        let fault = match ready(count) {
            Ok(Some(1..)) | Err(Fault::Io(ErrorKind::Interrupted)) => {
                return Ok(Incoming::Progress);
            }
            Ok(None) => return Ok(Incoming::Blocked { is_partial: false }),
            Ok(Some(0)) => Fault::Disconnected,
            Err(fault) => fault,
        };
        self.drain_for = None;
        Err(fault)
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
        if self.is_finishing {
            return self.discard();
        }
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
        self.trailer = Some(0);
    }

    fn queued(&self) -> usize {
        self.output.queued()
    }

    fn flush(&mut self) -> Result<bool, Fault> {
        Ok(ready(self.output.drain(&mut Writer(&mut *self.stream)))?.is_some())
    }

    fn finish(&mut self) -> Result<bool, Fault> {
        self.is_finishing = true;
        self.drain_for = self.trailer.map(|_| DRAIN_MESSAGES);
        let queued = self.output.queued();
        self.codec.finish(&mut self.output);
        self.count_trailer(queued);
        Ok(self.flush()? && ready(self.stream.finish())?.is_some())
    }

    fn peer(&self) -> Option<String> {
        Some(SockRef::from(&self.stream).peer_addr().ok()?.as_socket()?.to_string())
    }

    fn partial_bytes(&self) -> usize {
        self.input.len() + self.codec.held().unwrap_or(0)
    }

    fn unacknowledged(&self) -> usize {
        // A peer that refuses has acknowledged bytes that it discards. Their number is unknown, so they count as one.
        let least = usize::from(self.codec.is_refused());
        self.trailer
            .map_or(0, |trailer| self.stream.unacknowledged().saturating_sub(trailer).max(least))
    }

    fn refused_head(&mut self) -> Bytes {
        // The last read may have ended right behind the frame's length.
        self.fill().ok();
        self.codec.head(&self.input)
    }

    fn refuse(&mut self, fault: Fault) {
        if self.codec.refuse(fault, &mut self.output) && self.flush() == Ok(true) {
            self.stream.finish().ok();
            self.drain_for = Some(DRAIN_REFUSAL);
        }
    }
}

impl Drop for Framed {
    fn drop(&mut self) {
        if let Some(patience) = self.drain_for {
            drain::start(self.stream.as_fd(), patience).ok(); // otherwise the connection closes now
        }
    }
}

impl fmt::Debug for Framed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Framed").field("queued", &self.queued()).finish_non_exhaustive()
    }
}
