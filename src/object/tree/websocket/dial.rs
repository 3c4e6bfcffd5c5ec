//! `Dialer`: opens one connection to an upstream, up to the listener's first message.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{SinkExt, StreamExt};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_tungstenite::client_async_with_config;
use tungstenite::error::ProtocolError;
use tungstenite::{Bytes, Error, Message};

use super::error::{UpstreamError, WebsocketError};
use super::socket::{self, End, HANDSHAKE_TIMEOUT, Socket, Stream, Tcp};
use super::url::Url;
use crate::base::http::opens_websocket;
use crate::base::tls::{Certificates, explain_failure, stays_on_machine};
use crate::object::table::ExchangeSnapshot;
use crate::object::tree::handshake::{self, Hello};
use crate::object::tree::reason::CloseReason;

const SNAPSHOT_MAX: usize = 256 << 20;

/// The lead of each address over the next one, as in RFC 8305. It spares a healthy server a second handshake.
const HEAD_START: Duration = Duration::from_millis(250);
/// All addresses start within this time, however many there are.
const STARTS_WITHIN: Duration = Duration::from_secs(2);

pub(super) struct Dialer {
    pub(super) url: Url,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    /// Whether a token may reach another machine without TLS.
    pub(super) allows_plain_token: bool,
}

impl Dialer {
    /// Without certificates to trust, `wss://` trusts those of the system.
    pub(super) fn new(url: &str, trusted: Option<&[u8]>) -> Result<Self, WebsocketError> {
        let url = Url::parse(url)?;
        if url.port == 0 {
            return Err(WebsocketError::Url("of an upstream must have a port above 0"));
        }
        if !url.has_tls {
            let unused = || WebsocketError::Tls("certificates need a URL with wss://".to_owned());
            let dialer = Self { url, tls: None, allows_plain_token: false };
            return trusted.is_none().then_some(dialer).ok_or_else(unused);
        }

        let mut certificates = Certificates::default();
        if let Some(trusted) = trusted {
            certificates.trust(trusted).map_err(WebsocketError::Tls)?;
        } else {
            let system = rustls_native_certs::load_native_certs();
            certificates.roots_mut().add_parsable_certificates(system.certs);
        }
        let missing = || WebsocketError::Tls("the system has no authorities to trust".to_owned());
        let config = certificates.client().map_err(WebsocketError::System)?.ok_or_else(missing)?;
        let name = ServerName::try_from(url.host.clone());
        let name =
            name.map_err(|_| WebsocketError::Url("has no host that a certificate can name"))?;
        Ok(Self { url, tls: Some((config, name)), allows_plain_token: false })
    }

    pub(super) async fn dial(&self, hello: &Hello) -> Result<(Socket, Bytes), UpstreamError> {
        let mut failure = None;
        let dialing = async {
            let mut addresses: Vec<_> =
                lookup_host((&*self.url.host, self.url.port)).await?.collect();
            if hello.token.is_some() && self.tls.is_none() && !self.allows_plain_token {
                addresses.retain(stays_on_machine);
                if addresses.is_empty() {
                    return Err(UpstreamError::PlainToken);
                }
            }
            // Only one connection gets the hello, because a second one would replace it at the listener.
            let mut socket = self.open_any(&addresses, &mut failure).await?;
            socket.send(Message::Binary(hello.write().into())).await.map_err(End::from)?;
            match socket::receive(&mut socket).await {
                Ok(first) => Ok((socket, first)),
                Err(end) => {
                    socket::close(socket, &end).await;
                    Err(end.into())
                }
            }
        };
        let dialed = timeout(HANDSHAKE_TIMEOUT, dialing).await;
        dialed.unwrap_or_else(|_| {
            Err(failure.filter(is_answer).unwrap_or_else(|| CloseReason::Silent.into()))
        })
    }

    /// Tries the addresses side by side, and returns the first WebSocket.
    ///
    /// Meanwhile `failure` has the most telling error so far, for a caller whose time runs out.
    async fn open_any(
        &self,
        addresses: &[SocketAddr],
        failure: &mut Option<UpstreamError>,
    ) -> Result<Socket, UpstreamError> {
        let head_start = HEAD_START.min(STARTS_WITHIN / addresses.len().max(1) as u32);
        let mut untried = addresses.iter();
        let mut attempts = FuturesUnordered::new();
        loop {
            attempts.extend(untried.next().map(|address| self.open(*address)));
            let ended = tokio::select! {
                ended = attempts.next() => ended,
                () = sleep(head_start), if untried.len() > 0 => continue,
            };
            match ended {
                Some(Ok(socket)) => {
                    *failure = None;
                    return Ok(socket);
                }
                Some(Err(error)) => *failure = failure.take().filter(is_answer).or(Some(error)),
                None => {
                    let no_address = || io::Error::other("the host has no address").into();
                    return Err(failure.take().unwrap_or_else(no_address));
                }
            }
        }
    }

    async fn open(&self, address: SocketAddr) -> Result<Socket, UpstreamError> {
        let tcp = TcpStream::connect(address).await?;
        socket::tune(&tcp)?;
        let stream: Box<dyn Stream> = match self.tls.clone() {
            Some((config, name)) => Box::new(
                TlsConnector::from(config).connect(name, Tcp(tcp)).await.map_err(tls_error)?,
            ),
            None => Box::new(Tcp(tcp)),
        };
        match client_async_with_config(&self.url.uri, stream, Some(socket::config())).await {
            Ok((socket, head)) if opens_websocket(head.status(), head.headers()) => Ok(socket),
            Ok(_) => Err(io::Error::other("the server uses an extension of WebSocket").into()),
            Err(Error::Http(response)) => Err(UpstreamError::Http(response.status().as_u16())),
            Err(Error::Io(error)) => Err(error.into()),
            Err(Error::Protocol(ProtocolError::HttparseError(_))) => {
                Err(io::Error::other("the answer is no HTTP: the server may need wss://").into())
            }
            Err(error) => Err(io::Error::other(error).into()),
        }
    }

    /// The listener answers with the length of the snapshot, and then with its bytes.
    pub(super) async fn fetch_snapshot(
        &self,
        hello: &Hello,
    ) -> Result<ExchangeSnapshot, UpstreamError> {
        let (mut socket, first) = self.dial(hello).await?;
        let len: usize = handshake::read(&first, |version| version == handshake::VERSION)?;
        if len > SNAPSHOT_MAX {
            return Err(CloseReason::TooLarge.into());
        }
        let mut bytes = Vec::new();
        while bytes.len() < len {
            let next = timeout(HANDSHAKE_TIMEOUT, socket::receive(&mut socket)).await;
            bytes.extend(next.map_err(|_| CloseReason::Silent)??);
        }
        socket::close(socket, &CloseReason::GoingAway.into()).await;
        postcard::from_bytes(&bytes).map_err(|_| CloseReason::Malformed.into())
    }
}

/// Whether a server has answered. That tells the user more than an address at which nothing listens.
fn is_answer(error: &UpstreamError) -> bool {
    !matches!(error, UpstreamError::Io(error) if error.raw_os_error().is_some())
}

fn tls_error(error: io::Error) -> UpstreamError {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(_)) => {
            UpstreamError::Tls("the answer is no TLS: the server may need ws://")
        }
        Some(cause) => UpstreamError::Tls(explain_failure(cause)),
        None => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::object::{Exchange, WebsocketListener};

    #[tokio::test]
    async fn a_silent_or_closed_address_hides_neither_a_listener_nor_its_refusal() {
        let listener = WebsocketListener::new(Exchange::new(), "ws://127.0.0.1:0").await.unwrap();
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (silent, closed) = (silent.local_addr().unwrap(), closed.local_addr().unwrap());
        let open = async |url, addresses: [SocketAddr; 3]| {
            let dialer = Dialer::new(url, None).unwrap();
            timeout(6 * HANDSHAKE_TIMEOUT, dialer.open_any(&addresses, &mut None)).await.unwrap()
        };

        assert!(open("ws://localhost", [silent, closed, listener.address()]).await.is_ok());
        let refused = open("ws://other.example", [closed, listener.address(), closed]).await;
        assert!(matches!(refused, Err(UpstreamError::Http(403))));
    }
}
