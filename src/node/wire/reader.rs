//! `Reader`: reads a stream in order, and leaves no pieces of it in quinn.
//!
//! quinn keeps a piece for each packet, and closes the whole connection if it cannot merge the unread pieces of a
//! stream into 1,024. An ordered read takes nothing from behind a lost packet, so one round trip of small packets can
//! exceed that. The reader takes the pieces in any order, and a [`Reassembly`] orders them.
//!
//! quinn gives the peer credit for each piece that is taken, so the window does not bound the reassembly. It has a
//! limit of its own. Beyond that limit the pieces stay in quinn, and the window stops the peer.
//!
//! A stream needs its reader from the first byte on. After an ordered read, quinn can still have duplicates of the
//! bytes that were read. An unordered read would return these, and quinn would miscount the end of the stream.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use quinn::{ReadError, RecvStream, VarInt};

use super::reassembly::Reassembly;

/// A task can yield many times while it reads a backlog above this size. So each such read also empties quinn.
const SHORT_BACKLOG_MAX: usize = 256 << 10;

/// The receiving half of a stream.
pub(crate) struct Reader {
    stream: RecvStream,
    reassembly: Reassembly,
    /// quinn reports the end only once, and maybe before the reassembly is read.
    end: Option<StreamEnd>,
}

/// Why a stream brings no more bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamEnd {
    /// The peer has finished the stream, and all bytes have arrived.
    Finished,
    /// The peer has reset the stream, with this code.
    Reset(VarInt),
    /// The connection has ended.
    Broken,
}

impl Reader {
    /// Takes over a stream that was never read. The reader stops taking pieces when it holds more than `bytes_max`.
    ///
    /// The last piece can lie one window beyond that limit.
    pub(in crate::node) fn new(stream: RecvStream, bytes_max: usize) -> Self {
        Self { stream, reassembly: Reassembly::new(bytes_max), end: None }
    }

    pub(in crate::node) fn set_bytes_max(&mut self, bytes_max: usize) {
        self.reassembly.bytes_max = bytes_max;
    }

    /// Asks the peer to send no more.
    pub(crate) fn stop(mut self, code: VarInt) {
        self.stream.stop(code).ok();
    }

    /// Reads at least one byte into `space`, which must not be empty. Cancel safe.
    pub(crate) async fn read(&mut self, space: &mut [u8]) -> Result<usize, StreamEnd> {
        poll_fn(|cx| self.poll_read(cx, space)).await
    }

    pub(in crate::node) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        space: &mut [u8],
    ) -> Poll<Result<usize, StreamEnd>> {
        let mut len = 0;
        loop {
            len += self.reassembly.read(&mut space[len..]);
            if len == space.len() && self.reassembly.len() <= SHORT_BACKLOG_MAX {
                return Poll::Ready(Ok(len));
            }
            match self.poll_piece(cx, &mut space[len..]) {
                Poll::Ready(Ok(added)) => len += added,
                _ if len > 0 => return Poll::Ready(Ok(len)),
                end_or_pending => return end_or_pending,
            }
        }
    }

    /// Fills `space`. Not cancel safe.
    pub(crate) async fn read_exact(&mut self, space: &mut [u8]) -> Result<(), StreamEnd> {
        let mut len = 0;
        while len < space.len() {
            len += self.read(&mut space[len..]).await?;
        }
        Ok(())
    }

    /// Returns the rest of a stream that the peer finishes, or none if it has more than `bytes_max`.
    #[cfg_attr(
        not(feature = "object"),
        expect(dead_code, reason = "only objects send such streams")
    )]
    pub(crate) async fn read_to_end(
        mut self,
        bytes_max: usize,
    ) -> Result<Option<Vec<u8>>, StreamEnd> {
        self.set_bytes_max(bytes_max);
        while self.reassembly.len() <= bytes_max {
            match poll_fn(|cx| self.poll_piece(cx, &mut [])).await {
                Ok(_) => {}
                Err(StreamEnd::Finished) => return Ok(Some(self.reassembly.into_vec())),
                Err(end) => return Err(end),
            }
        }
        Ok(None)
    }

    /// Takes pieces out of quinn for later reads, and waits for the end of the stream. Cancel safe.
    pub(in crate::node) async fn read_ahead(&mut self) -> StreamEnd {
        loop {
            if let Err(end) = poll_fn(|cx| self.poll_piece(cx, &mut [])).await {
                return end;
            }
        }
    }

    /// Awaits `work`, and [reads ahead](Self::read_ahead) while it waits.
    pub(in crate::node) async fn read_ahead_during<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> T {
        let mut work = pin!(work);
        tokio::select! {
            biased;
            output = &mut work => output,
            _ = self.read_ahead() => work.await,
        }
    }

    /// Takes one piece out of quinn. Returns how many bytes went straight into `space`.
    fn poll_piece(
        &mut self,
        cx: &mut Context<'_>,
        space: &mut [u8],
    ) -> Poll<Result<usize, StreamEnd>> {
        if let Some(end) = self.end {
            return Poll::Ready(Err(end));
        }
        let taken = ready!(self.poll_stream(cx, space));
        self.end = taken.err();
        Poll::Ready(taken)
    }

    fn poll_stream(
        &mut self,
        cx: &mut Context<'_>,
        space: &mut [u8],
    ) -> Poll<Result<usize, StreamEnd>> {
        if self.reassembly.is_full() && !self.can_fill_first_gap(cx)? {
            // quinn wakes this wait at each new piece, too. The second look finds a piece that came just before it.
            if let Poll::Ready(reset) = pin!(self.stream.received_reset()).poll(cx) {
                return Poll::Ready(Err(reset
                    .ok()
                    .flatten()
                    .map_or(StreamEnd::Broken, StreamEnd::Reset)));
            }
            if !self.can_fill_first_gap(cx)? {
                return Poll::Pending;
            }
        }

        // A piece that is cut to the space needs no copy into the reassembly.
        let len_max = if space.is_empty() { usize::MAX } else { space.len() };
        let piece = ready!(self.poll_chunk(cx, len_max))?;
        Poll::Ready(Ok(self.reassembly.add(piece.offset, &piece.bytes, space)))
    }

    /// Whether quinn's next piece starts the first gap. quinn returns the lowest offset first.
    fn can_fill_first_gap(&mut self, cx: &mut Context<'_>) -> Result<bool, StreamEnd> {
        let Some(gap) = self.reassembly.first_gap() else { return Ok(false) };
        // A read of no bytes shows the offset, and gives the peer no credit.
        Ok(self.poll_chunk(cx, 0)?.map(|piece| piece.offset) == Poll::Ready(gap))
    }

    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        len_max: usize,
    ) -> Poll<Result<quinn::Chunk, StreamEnd>> {
        pin!(self.stream.read_chunk(len_max, false)).poll(cx).map(|read| match read {
            Ok(Some(chunk)) => Ok(chunk),
            Ok(None) => Err(StreamEnd::Finished),
            Err(ReadError::Reset(code)) => Err(StreamEnd::Reset(code)),
            Err(_) => Err(StreamEnd::Broken),
        })
    }
}
