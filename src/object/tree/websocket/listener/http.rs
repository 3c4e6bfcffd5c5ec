//! Reads the HTTP request that begins a connection, and sends the answer. `base::http` has the rules.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tungstenite::handshake::server::{Request, Response};
use tungstenite::http::{StatusCode, header};

use crate::base::http::{Refusal, head_bytes, last_response, parse_request};
use crate::object::time;
use crate::object::tree::websocket::socket::Stream;

/// The most bytes of a request. Cookies of other programs on the same host count.
const HEAD_MAX: usize = 32 << 10;

/// The page loads nothing foreign, runs no inline script, and is shown in no frame.
const POLICY: &str =
    "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// An answer that is no WebSocket.
pub(super) struct Answer {
    pub(super) status: StatusCode,
    content_type: &'static str,
    pub(super) body: String,
}

impl Answer {
    pub(super) fn ok(content_type: &'static str, body: impl Into<String>) -> Self {
        Self { status: StatusCode::OK, content_type, body: body.into() }
    }

    pub(super) fn refusal(status: StatusCode, reason: impl std::fmt::Display) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", body: format!("{reason}\n") }
    }

    /// Returns none if the connection has broken.
    pub(super) async fn send(&self, stream: &mut Box<dyn Stream>, with_body: bool) -> Option<()> {
        let date = httpdate::fmt_http_date(time::date());
        let of_all = [
            (header::DATE, &*date),
            (header::CONTENT_TYPE, self.content_type),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        let of_status = match self.status {
            StatusCode::UNAUTHORIZED => {
                Some((header::WWW_AUTHENTICATE, r#"Bearer realm="mainspring""#))
            }
            StatusCode::METHOD_NOT_ALLOWED => Some((header::ALLOW, "GET, HEAD")),
            _ => None,
        };

        let mut head = last_response(self.status, self.body.len());
        for (name, value) in of_all.into_iter().chain(of_status) {
            head.headers_mut().insert(name, value.parse().ok()?);
        }
        send_head(stream, &head).await?;
        stream.write_all(if with_body { self.body.as_bytes() } else { &[] }).await.ok()?;
        stream.flush().await.ok()
    }
}

impl From<Refusal> for Answer {
    fn from(Refusal { status, reason }: Refusal) -> Self {
        Self::refusal(status, reason)
    }
}

pub(super) async fn send_head(stream: &mut Box<dyn Stream>, head: &Response) -> Option<()> {
    stream.write_all(&head_bytes(head)?).await.ok()?;
    stream.flush().await.ok()
}

/// Reads into `bytes` until they begin with a request. Returns it and its length, or none if the connection ends first.
pub(super) async fn read_request(
    stream: &mut Box<dyn Stream>,
    bytes: &mut Vec<u8>,
) -> Option<Result<(usize, Request), Refusal>> {
    loop {
        bytes.reserve(1024);
        stream.read_buf(bytes).await.ok().filter(|len| *len > 0)?;
        if let Some(parsed) = parse_request(bytes, HEAD_MAX).transpose() {
            return Some(parsed);
        }
    }
}

/// Returns each header with this name. A value that is no ASCII is returned as an empty one.
pub(super) fn headers<'a>(request: &'a Request, name: &str) -> impl Iterator<Item = &'a str> {
    request.headers().get_all(name).into_iter().map(|value| value.to_str().unwrap_or_default())
}
