//! The HTTP request that begins a connection. A connection has one: it becomes a WebSocket, or ends with the answer.

use std::io;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_tungstenite::tungstenite::handshake::server::{Request, Response, write_response};
use tokio_tungstenite::tungstenite::http::{self, StatusCode, Version};

use crate::object::tree::websocket::socket::Stream;

/// The most bytes of a request. Cookies of other programs on the same host count.
const HEAD_MAX: usize = 32 << 10;
const HEADERS_MAX: usize = 100;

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

    pub(super) async fn send(
        &self,
        stream: &mut Box<dyn Stream>,
        with_body: bool,
    ) -> io::Result<()> {
        let mut head = http::Response::builder()
            .status(self.status)
            .header("Content-Type", self.content_type)
            .header("Content-Length", self.body.len())
            .header("Content-Security-Policy", POLICY)
            .header("X-Content-Type-Options", "nosniff")
            .header("Cache-Control", "no-store")
            .header("Connection", "close");
        match self.status {
            StatusCode::UNAUTHORIZED => head = head.header("WWW-Authenticate", "Bearer"),
            StatusCode::METHOD_NOT_ALLOWED => head = head.header("Allow", "GET, HEAD"),
            _ => {}
        }
        send_head(stream, &head.body(()).map_err(io::Error::other)?).await?;
        stream.write_all(if with_body { self.body.as_bytes() } else { &[] }).await
    }
}

pub(super) async fn send_head(stream: &mut Box<dyn Stream>, head: &Response) -> io::Result<()> {
    let mut bytes = Vec::new();
    write_response(&mut bytes, head).map_err(io::Error::other)?;
    stream.write_all(&bytes).await?;
    stream.flush().await
}

/// Returns the request and the bytes behind it. None if the connection ends first.
pub(super) async fn read_request(
    stream: &mut Box<dyn Stream>,
) -> Option<Result<(Request, Vec<u8>), Answer>> {
    let mut bytes = Vec::new();
    loop {
        bytes.reserve(1024);
        stream.read_buf(&mut bytes).await.ok().filter(|len| *len > 0)?;
        match parse(&bytes) {
            Ok(Some((request, len))) => return Some(Ok((request, bytes.split_off(len)))),
            Ok(None) if bytes.len() < HEAD_MAX => {}
            Ok(None) => {
                let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
                return Some(Err(Answer::refusal(status, "the request is too long")));
            }
            Err(_) => {
                return Some(Err(Answer::refusal(StatusCode::BAD_REQUEST, "this is no HTTP")));
            }
        }
    }
}

/// Returns the request and its length, if all of it is there.
fn parse(bytes: &[u8]) -> Result<Option<(Request, usize)>, Box<dyn std::error::Error>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = httparse::Request::new(&mut headers);
    let httparse::Status::Complete(len) = parsed.parse(bytes)? else { return Ok(None) };

    let mut request = Request::builder()
        .method(parsed.method.unwrap_or_default())
        .uri(parsed.path.unwrap_or_default())
        .version(if parsed.version == Some(0) { Version::HTTP_10 } else { Version::HTTP_11 });
    for header in parsed.headers {
        request = request.header(header.name, header.value);
    }
    Ok(Some((request.body(())?, len)))
}

/// A value that is no ASCII is returned as an empty one.
pub(super) fn header<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    request.headers().get(name).map(|value| value.to_str().unwrap_or_default())
}
