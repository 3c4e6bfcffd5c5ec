//! The HTTP with which a WebSocket begins, by RFC 6455, 9110 and 9112.
//!
//! A connection has one request: it becomes a WebSocket, or ends with the response. So no body is ever read.
//! hyper or tungstenite has the syntax, and tungstenite the keys. This file adds the rules that they leave to a server.

use tungstenite::error::{Error, ProtocolError};
use tungstenite::handshake::server::{Request, Response, create_response};
use tungstenite::http::header::{
    CONNECTION, CONTENT_LENGTH, HOST, SEC_WEBSOCKET_EXTENSIONS, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_VERSION, TRANSFER_ENCODING, UPGRADE,
};
use tungstenite::http::uri::Authority;
use tungstenite::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Version};

/// Why a server does not serve a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    #[allow(dead_code, reason = "only the listener of a tree sends a body")]
    pub(crate) reason: &'static str,
}

const OTHER_WEBSOCKET: Refusal =
    Refusal { status: StatusCode::UPGRADE_REQUIRED, reason: "use version 13 of WebSocket" };

const fn bad(reason: &'static str) -> Refusal {
    Refusal { status: StatusCode::BAD_REQUEST, reason }
}

/// Returns the host and the port for which a request is meant, by RFC 9112, 3.2.
pub(crate) fn host(request: &Request) -> Result<Option<Authority>, Refusal> {
    let parse = |text| parse_authority(text).ok_or(const { bad("the host is not valid") });
    let mut hosts = request.headers().get_all(HOST).iter();
    let of_header = match (hosts.next(), hosts.next()) {
        (Some(host), None) if host.is_empty() => None,
        (Some(host), None) => Some(parse(host.as_bytes())?),
        (None, _) if request.version() == Version::HTTP_10 => None,
        _ => return Err(bad("a request needs exactly one header Host")),
    };

    // A target that is a whole URL overrules the header.
    let Some(of_target) = request.uri().authority() else { return Ok(of_header) };
    if request.uri().scheme().is_none() && request.method() != Method::CONNECT {
        return Err(bad("the path has to begin with a slash"));
    }
    parse(of_target.as_str().as_bytes()).map(Some)
}

/// Parses `host` or `host:port`. `Authority` alone would also take a user, and any text as the port.
pub(crate) fn parse_authority(text: &[u8]) -> Option<Authority> {
    let authority = Authority::try_from(text).ok().filter(|_| !text.contains(&b'@'))?;
    let port = authority.as_str().strip_prefix(authority.host())?;
    (matches!(port, "" | ":") || authority.port_u16().is_some()).then_some(authority)
}

/// Whether a request asks for a WebSocket. HTTP/1.0 has no upgrades, by RFC 9110, 7.8.
pub(crate) fn wants_websocket(request: &Request) -> bool {
    request.version() >= Version::HTTP_11 && has_token(request.headers(), UPGRADE, "websocket")
}

/// Returns the response that opens a WebSocket, by RFC 6455, 4.2.
pub(crate) fn accept_websocket(request: &Request) -> Result<Response, Refusal> {
    let headers = request.headers();
    if !wants_websocket(request) || !has_token(headers, CONNECTION, "upgrade") {
        return Err(bad("a WebSocket needs the headers Upgrade and Connection"));
    }
    let has_body = headers.contains_key(TRANSFER_ENCODING)
        || tokens(headers, CONTENT_LENGTH).any(|it| it != "0");
    if request.method() != Method::GET || has_body {
        return Err(bad("a WebSocket begins with a GET without a body"));
    }

    // tungstenite reads only the first line of each header, and no list in `Upgrade`. So it gets a plain copy.
    let mut plain = Request::default();
    plain.headers_mut().insert(CONNECTION, HeaderValue::from_static("upgrade"));
    plain.headers_mut().insert(UPGRADE, HeaderValue::from_static("websocket"));
    for name in [SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION] {
        let mut values = headers.get_all(&name).iter();
        match (values.next(), values.next()) {
            (Some(value), None) => _ = plain.headers_mut().insert(name, value.clone()),
            (None, _) => {}
            _ => return Err(bad("a WebSocket has one key and one version")),
        }
    }
    create_response(&plain).map_err(|error| match error {
        Error::Protocol(ProtocolError::MissingSecWebSocketVersionHeader) => OTHER_WEBSOCKET,
        _ => bad("a WebSocket needs a Sec-WebSocket-Key of 16 bytes"),
    })
}

/// Whether a response opens a WebSocket without extensions, by RFC 6455, 4.1. The caller checks key and subprotocol.
pub(crate) fn opens_websocket(status: StatusCode, headers: &HeaderMap) -> bool {
    status == StatusCode::SWITCHING_PROTOCOLS
        && has_token(headers, UPGRADE, "websocket")
        && has_token(headers, CONNECTION, "upgrade")
        && tokens(headers, SEC_WEBSOCKET_EXTENSIONS).all(str::is_empty)
}

/// Returns the head of a response after which the connection closes.
pub(crate) fn last_response(status: StatusCode, body_len: usize) -> Response {
    let mut response = Response::default();
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_LENGTH, body_len.into());
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    if status == StatusCode::UPGRADE_REQUIRED {
        headers.insert(CONNECTION, HeaderValue::from_static("upgrade, close"));
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(SEC_WEBSOCKET_VERSION, 13.into());
    }
    response
}

/// Returns the items of all headers with this name. A header that is no ASCII is one item, which matches nothing.
pub(crate) fn tokens(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lists = headers.get_all(name).into_iter().map(|it| it.to_str().unwrap_or("\u{fffd}"));
    lists.flat_map(|list| list.split(',')).map(str::trim)
}

fn has_token(headers: &HeaderMap, name: HeaderName, word: &str) -> bool {
    tokens(headers, name).any(|token| token.eq_ignore_ascii_case(word))
}
