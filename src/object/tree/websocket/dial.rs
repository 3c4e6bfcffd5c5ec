//! `Dialer`: opens one connection to an upstream, up to the listener's first message.

use std::io;
use std::sync::Arc;

use futures_util::SinkExt;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_tungstenite::client_async_with_config;
use tungstenite::error::ProtocolError;
use tungstenite::{Bytes, Error, Message};

use super::error::{UpstreamError, WebsocketError};
use super::socket::{self, End, HANDSHAKE_TIMEOUT, Socket, Stream, Unvectored};
use super::url::Url;
use crate::base::http::opens_websocket;
use crate::base::tls::{Certificates, explain_failure};
use crate::object::table::ExchangeSnapshot;
use crate::object::tree::handshake::{self, Hello};
use crate::object::tree::reason::CloseReason;

const SNAPSHOT_MAX: usize = 256 << 20;

pub(super) struct Dialer {
    pub(super) url: Url,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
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
            return trusted.is_none().then_some(Self { url, tls: None }).ok_or_else(unused);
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
        Ok(Self { url, tls: Some((config, name)) })
    }

    pub(super) async fn dial(&self, hello: &Hello) -> Result<(Socket, Bytes), UpstreamError> {
        let dialing = async {
            let mut socket = self.open().await?;
            socket.send(Message::Binary(hello.write().into())).await.map_err(End::from)?;
            match socket::receive(&mut socket).await {
                Ok(first) => Ok((socket, first)),
                Err(end) => {
                    socket::close(socket, &end).await;
                    Err(end.into())
                }
            }
        };
        timeout(HANDSHAKE_TIMEOUT, dialing)
            .await
            .unwrap_or_else(|_| Err(CloseReason::Silent.into()))
    }

    async fn open(&self) -> Result<Socket, UpstreamError> {
        let tcp = TcpStream::connect((&*self.url.host, self.url.port)).await?;
        socket::tune(&tcp)?;
        let stream: Box<dyn Stream> = match self.tls.clone() {
            Some((config, name)) => Box::new(
                TlsConnector::from(config)
                    .connect(name, Unvectored(tcp))
                    .await
                    .map_err(tls_error)?,
            ),
            None => Box::new(tcp),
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

fn tls_error(error: io::Error) -> UpstreamError {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(_)) => {
            UpstreamError::Tls("the answer is no TLS: the server may need ws://")
        }
        Some(cause) => UpstreamError::Tls(explain_failure(cause)),
        None => error.into(),
    }
}
