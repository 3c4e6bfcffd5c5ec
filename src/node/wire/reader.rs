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
//!
//! A full reader relies on one thing that quinn does not promise: an unordered read returns the lowest offset first,
//! also if it is a read of no bytes. `.ci/long quinn` runs the tests of this file against the newest quinn.
//!
//! The connection still breaks if the retransmissions for more than 1,024 separate gaps of one stream arrive in one
//! burst. The nodes then reconnect, and lose no message.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quinn::{Connection, ReadError, RecvStream, VarInt};
use tokio::time::{Sleep, sleep};

use super::readiness::Readiness;
use super::reassembly::Reassembly;

/// A task can yield many times while it reads a backlog above this size. So each such read also empties quinn.
const SHORT_BACKLOG_MAX: usize = 256 << 10;
/// quinn promises no wake-up while it has unread pieces. So a full reader looks this often for the piece that it lacks,
/// and without a gap for a reset.
const GAP_LOOK: Duration = Duration::from_millis(2);
const RESET_LOOK: Duration = Duration::from_millis(50);

/// The receiving half of a stream.
pub(crate) struct Reader {
    stream: RecvStream,
    /// quinn reports the end of the connection to a stream only when that has no piece left.
    connection: Connection,
    has_piece: Readiness,
    next_look: Option<Pin<Box<Sleep>>>,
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
    pub(crate) fn new(stream: RecvStream, connection: &Connection, bytes_max: usize) -> Self {
        Self {
            stream,
            connection: connection.clone(),
            has_piece: Readiness::new(),
            next_look: None,
            reassembly: Reassembly::new(bytes_max),
            end: None,
        }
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
        not(any(test, feature = "object")),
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
    ///
    /// A full reader learns only of a reset, and of a lost connection that leaves it a gap. Each other end comes
    /// behind the pieces that it has left in quinn.
    pub(in crate::node) async fn read_ahead(&mut self) -> StreamEnd {
        loop {
            if let Err(end) = poll_fn(|cx| self.poll_piece(cx, &mut [])).await {
                return end;
            }
        }
    }

    /// Awaits `work`, and [reads ahead](Self::read_ahead) while it waits.
    pub(crate) async fn read_ahead_during<T>(&mut self, work: impl Future<Output = T>) -> T {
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
        if self.reassembly.is_full() {
            ready!(self.poll_first_gap(cx))?;
        }

        // A piece that is cut to the space needs no copy into the reassembly.
        let len_max = if space.is_empty() { usize::MAX } else { space.len() };
        let piece = ready!(self.poll_chunk(cx, len_max))?;
        Poll::Ready(Ok(self.reassembly.add(piece.offset, &piece.bytes, space)))
    }

    /// Is ready when quinn's next piece starts the first gap, or when the stream has ended.
    fn poll_first_gap(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StreamEnd>> {
        let gap = self.reassembly.first_gap();
        self.next_look = None;
        // A read of no bytes shows the offset, and gives the peer no credit.
        loop {
            // Before the look, since the piece can arrive together with the end.
            let is_gap_final = gap.is_some() && self.connection.close_reason().is_some();
            if Some(ready!(self.poll_chunk(cx, 0))?.offset) == gap {
                return Poll::Ready(Ok(()));
            }
            if is_gap_final {
                return Poll::Ready(Err(StreamEnd::Broken));
            }
            let pause = if gap.is_some() { GAP_LOOK } else { RESET_LOOK };
            ready!(self.next_look.insert(Box::pin(sleep(pause))).as_mut().poll(cx));
        }
    }

    fn poll_chunk(
        &mut self,
        cx: &Context<'_>,
        len_max: usize,
    ) -> Poll<Result<quinn::Chunk, StreamEnd>> {
        let read =
            self.has_piece.poll(cx, |cx| pin!(self.stream.read_chunk(len_max, false)).poll(cx));
        read.map(|read| match read {
            Ok(Some(chunk)) => Ok(chunk),
            Ok(None) => Err(StreamEnd::Finished),
            Err(ReadError::Reset(code)) => Err(StreamEnd::Reset(code)),
            Err(_) => Err(StreamEnd::Broken),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::Arc;

    use parking_lot::Mutex;
    use quinn::{Endpoint, SendStream, TransportConfig};
    use tokio::net::UdpSocket;
    use tokio::time::timeout;

    use super::*;
    use crate::node::Secret;
    use crate::node::access::{Credentials, Keys};

    /// Less than a packet, so that one piece fills the reader.
    const BYTES_MAX: usize = 100;

    fn content() -> Vec<u8> {
        (0..=250).cycle().take(8000).collect()
    }

    /// Passes datagrams between the server and its client. It loses so many of the client's full ones.
    async fn relay(
        socket: UdpSocket,
        server: SocketAddr,
        client: SocketAddr,
        losses: Arc<Mutex<usize>>,
    ) {
        let mut buffer = [0; 2000];
        while let Ok((len, from)) = socket.recv_from(&mut buffer).await {
            if from == client && len > 1000 && *losses.lock() > 0 {
                *losses.lock() -= 1;
            } else {
                socket
                    .send_to(&buffer[..len], if from == client { server } else { client })
                    .await
                    .ok();
            }
        }
    }

    /// Runs a test with a stream that has been sent the content, of which so many packets are lost.
    fn with_stream(lost: usize, test: impl AsyncFnOnce(SendStream, Reader)) {
        let run = async {
            let local = SocketAddr::from(([127, 0, 0, 1], 0));
            let keys = Keys::new(Credentials::from_secrets(&Secret::generate().into()));
            let (server, mut config) = keys.configs();
            let mut transport = TransportConfig::default();
            transport.mtu_discovery_config(None);
            config.transport_config(Arc::new(transport));
            let server = Endpoint::server(server, local).unwrap();
            let client = Endpoint::client(local).unwrap();

            let socket = UdpSocket::bind(local).await.unwrap();
            let dial = client.connect_with(config, socket.local_addr().unwrap(), "node").unwrap();
            let losses = Arc::<Mutex<usize>>::default();
            let [to, from] = [&server, &client].map(|it| it.local_addr().unwrap());
            tokio::spawn(relay(socket, to, from, losses.clone()));
            let (near, far) = tokio::join!(dial, async { server.accept().await.unwrap().await });

            // The first byte shows that the handshake is over.
            let mut send = near.unwrap().open_uni().await.unwrap();
            send.write_all(&[0]).await.unwrap();
            let far = far.unwrap();
            let mut reader = Reader::new(far.accept_uni().await.unwrap(), &far, BYTES_MAX);
            reader.read_exact(&mut [0]).await.unwrap();

            *losses.lock() = lost;
            send.write_all(&content()).await.unwrap();
            test(send, reader).await;
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            timeout(Duration::from_secs(60), run).await.expect("the test ends");
        });
    }

    #[test]
    fn a_full_reader_finds_the_repeat_of_a_lost_packet_among_later_ones() {
        with_stream(2, async |_send, mut reader| {
            let mut read = vec![0; content().len()];
            poll_fn(|cx| reader.poll_piece(cx, &mut [])).await.unwrap();
            assert!(reader.reassembly.is_full() && reader.reassembly.first_gap().is_some());
            let len = reader.reassembly.len();

            reader.read_exact(&mut read[..1]).await.unwrap();
            assert_eq!(reader.reassembly.len(), len - 1);
            reader.read_exact(&mut read[1..]).await.unwrap();
            assert_eq!(read, content());
        });
    }

    #[test]
    fn a_full_reader_loses_nothing_of_a_finished_stream() {
        with_stream(0, async |mut send, mut reader| {
            send.finish().unwrap();
            reader.read_ahead_during(send.stopped()).await.unwrap();
            assert!(
                poll_fn(|cx| Poll::Ready(pin!(reader.read_ahead()).poll(cx))).await.is_pending()
            );
            assert_eq!(reader.read_to_end(usize::MAX).await, Ok(Some(content())));
        });
    }

    /// Subscriptions, skips and the links of objects all read so.
    #[test]
    fn a_full_reader_learns_that_a_broken_connection_will_never_close_its_gap() {
        with_stream(1, async |_send, mut reader| {
            poll_fn(|cx| reader.poll_piece(cx, &mut [])).await.unwrap();
            assert!(reader.reassembly.is_full() && reader.reassembly.first_gap().is_some());
            reader.connection.close(0_u8.into(), b"");
            assert_eq!(reader.read(&mut [0]).await, Err(StreamEnd::Broken));
        });
    }

    #[test]
    fn a_full_reader_without_a_gap_loses_nothing_by_a_broken_connection() {
        with_stream(0, async |mut send, mut reader| {
            send.finish().unwrap();
            reader.read_ahead_during(send.stopped()).await.unwrap();
            reader.connection.close(0_u8.into(), b"");
            reader.read_ahead_during(sleep(2 * RESET_LOOK)).await;
            assert_eq!(reader.read_to_end(usize::MAX).await, Ok(Some(content())));
        });
    }

    #[test]
    fn a_full_reader_learns_of_a_reset() {
        with_stream(0, async |mut send, mut reader| {
            poll_fn(|cx| reader.poll_piece(cx, &mut [])).await.unwrap();
            assert!(reader.reassembly.is_full());
            send.reset(7_u8.into()).unwrap();
            assert_eq!(reader.read_ahead().await, StreamEnd::Reset(7_u8.into()));
        });
    }
}
