//! A WebSocket on TCP or TLS: its settings, its first message and its close.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tungstenite::error::ProtocolError;
use tungstenite::protocol::{CloseFrame, WebSocketConfig};
use tungstenite::{Bytes, Error, Message};

use super::error::UpstreamError;
use crate::object::tree::pieces::MESSAGE_MAX;
use crate::object::tree::reason::CloseReason;

/// For TCP, TLS, HTTP and the first messages together.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// For the last messages and the close.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(super) type Socket = WebSocketStream<Box<dyn Stream>>;

/// A TCP stream whose end only a read reports. Otherwise a failed pong would discard the peer's last messages.
///
/// It writes one buffer at a time. The vectored write that TLS would use can raise SIGPIPE, which ends a program in C.
pub(super) struct Tcp(pub(super) TcpStream);

impl AsyncRead for Tcp {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Tcp {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};
        Pin::new(&mut self.0).poll_write(cx, bytes).map(|written| match written {
            Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset) => Ok(bytes.len()),
            written => written,
        })
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// How a connection has ended.
#[derive(Debug)]
pub(super) enum End {
    /// This side has to close it.
    Here(CloseReason),
    /// The other side has closed it.
    There(CloseReason),
    Broken(io::Error),
}

impl From<CloseReason> for End {
    fn from(reason: CloseReason) -> Self {
        Self::Here(reason)
    }
}

impl From<Error> for End {
    fn from(error: Error) -> Self {
        match error {
            Error::Io(error) => Self::Broken(error),
            Error::Protocol(ProtocolError::ResetWithoutClosingHandshake)
            | Error::ConnectionClosed
            | Error::AlreadyClosed => Self::cut(),
            Error::Utf8(_) => Self::Here(CloseReason::NotUtf8),
            Error::Capacity(_) => Self::Here(CloseReason::TooLarge),
            _ => Self::Here(CloseReason::Malformed),
        }
    }
}

impl From<End> for UpstreamError {
    fn from(end: End) -> Self {
        match end {
            End::Here(reason) | End::There(reason) => reason.into(),
            End::Broken(error) => error.into(),
        }
    }
}

impl End {
    pub(super) fn cut() -> Self {
        Self::Broken(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection has broken"))
    }
}

pub(super) fn config() -> WebSocketConfig {
    WebSocketConfig::default()
        .read_buffer_size(16 << 10)
        .max_write_buffer_size(4 * MESSAGE_MAX)
        .max_message_size(Some(MESSAGE_MAX))
        .max_frame_size(Some(MESSAGE_MAX))
}

pub(super) fn tune(tcp: &TcpStream) -> io::Result<()> {
    // A state that waits in the system's buffer cannot be replaced by a newer one. An old kernel lacks the option.
    #[cfg(any(target_os = "android", target_os = "linux"))]
    socket2::SockRef::from(tcp).set_tcp_notsent_lowat(MESSAGE_MAX as u32).ok();
    tcp.set_nodelay(true)
}

/// Returns the data of what a socket has yielded. A ping or a pong has none.
pub(super) fn data_of(next: Option<Result<Message, Error>>) -> Result<Bytes, End> {
    match next.ok_or_else(End::cut)?? {
        Message::Binary(data) => Ok(data),
        Message::Ping(_) | Message::Pong(_) => Ok(Bytes::new()),
        Message::Text(_) | Message::Frame(_) => Err(CloseReason::Malformed.into()),
        Message::Close(frame) => {
            let reason = frame.and_then(|frame| CloseReason::from_code(frame.code.into()));
            Err(End::There(reason.unwrap_or(CloseReason::GoingAway)))
        }
    }
}

/// Waits for a message that has data.
pub(super) async fn receive(socket: &mut Socket) -> Result<Bytes, End> {
    loop {
        let data = data_of(socket.next().await)?;
        if !data.is_empty() {
            return Ok(data);
        }
    }
}

pub(super) async fn close(mut socket: Socket, end: &End) {
    let closing = async {
        match end {
            End::Here(reason) => {
                let frame =
                    CloseFrame { code: reason.code().into(), reason: reason.to_string().into() };
                socket.close(Some(frame)).await.ok()?;
            }
            // The answer to a close is queued already.
            End::There(_) => socket.flush().await.ok()?,
            End::Broken(_) => return None,
        }
        finish(socket.get_mut()).await
    };
    timeout(CLOSE_TIMEOUT, closing).await.ok();
}

/// Waits for the other side's end. Closing a socket with unread input would reset it, and lose the last words.
pub(super) async fn finish(stream: &mut Box<dyn Stream>) -> Option<()> {
    stream.shutdown().await.ok()?;
    tokio::io::copy(stream, &mut tokio::io::sink()).await.ok().map(drop)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::assert_matches;

    use tungstenite::protocol::{Role, WebSocket};

    use super::*;

    #[tokio::test]
    async fn the_last_message_of_a_peer_that_has_gone_is_read_behind_its_pings() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let tcp = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut peer = WebSocket::from_raw_socket(listener.accept().unwrap().0, Role::Server, None);
        (0..8).for_each(|_| peer.write(Message::Ping(Bytes::new())).unwrap());
        peer.send(Message::binary("last")).unwrap();
        drop(peer);

        let mut socket = Socket::from_raw_socket(Box::new(Tcp(tcp)), Role::Client, None).await;
        assert_eq!(receive(&mut socket).await.unwrap(), "last");
        assert_matches!(receive(&mut socket).await, Err(End::Broken(_)));
    }
}
