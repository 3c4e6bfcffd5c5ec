//! The one HTTP request that begins a connection, and its answer. `base::http` has the rules of an upgrade.

use std::future::poll_fn;

use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use tungstenite::handshake::server::Request;

use crate::base::http::{Refusal, last_response};
use crate::object::tree::websocket::socket::Stream;

/// The most bytes of a request. Cookies of other programs on the same host count.
const HEAD_MAX: usize = 32 << 10;
const HEADERS_MAX: usize = 128;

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

    pub(super) fn into_response(self) -> Response<String> {
        let of_all = [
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
            head.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        head.map(|()| self.body)
    }
}

impl From<Refusal> for Answer {
    fn from(Refusal { status, reason }: Refusal) -> Self {
        Self::refusal(status, reason)
    }
}

/// Answers a request. Returns the stream, and the bytes that have come behind that request.
///
/// A request that cannot be parsed is an error, and hyper has answered it then.
pub(super) async fn exchange<F: Future<Output = Response<String>>>(
    stream: Box<dyn Stream>,
    answer: impl Fn(Request) -> F + Unpin,
) -> (Box<dyn Stream>, hyper::Result<Vec<u8>>) {
    let service = service_fn(move |request| {
        let response = answer(request.map(drop));
        Box::pin(async { Ok::<_, !>(response.await) })
    });
    let mut connection = http1::Builder::new()
        .half_close(true)
        .max_header_size(HEAD_MAX)
        .max_headers(HEADERS_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let served = poll_fn(|cx| connection.poll_without_shutdown(cx)).await;
    let parts = connection.into_parts();
    (parts.io.into_inner(), served.map(|()| parts.read_buf.into()))
}

/// Returns each header with this name. A value that is no ASCII is returned as an empty one.
pub(super) fn headers<'a>(request: &'a Request, name: &str) -> impl Iterator<Item = &'a str> {
    request.headers().get_all(name).into_iter().map(|value| value.to_str().unwrap_or_default())
}
