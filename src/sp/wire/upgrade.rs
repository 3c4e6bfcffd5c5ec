//! The handshake of a WebSocket: an upgrade of HTTP, whose subprotocol names the server's protocol.
//!
//! tungstenite parses and writes both heads, and checks the request. Its check of the response is private to its
//! connection type, and admits extensions that were not asked for.

use tungstenite::ClientRequestBuilder;
use tungstenite::client::IntoClientRequest;
use tungstenite::error::{Error, ProtocolError};
use tungstenite::handshake::machine::TryParse;
use tungstenite::handshake::{client, derive_accept_key, server};
use tungstenite::http::header::{
    CONNECTION, CONTENT_LENGTH, HOST, ORIGIN, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_EXTENSIONS,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use tungstenite::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri};

use super::buffer::{Input, Output};
use crate::sp::error::Fault;

const HTTP_MAX: usize = 16 << 10;

/// One side of the handshake.
#[derive(Debug)]
pub(super) struct Upgrade {
    uri: Uri,
    subprotocol: String,
    /// The origins that a server admits, unless it admits all.
    pub(super) origins: Option<Vec<String>>,
    /// The key that a client expects back, once it has sent its request.
    accept: Option<String>,
}

/// What a server tells the client, and what it counts.
struct Refusal(StatusCode, Fault);

const BAD_REQUEST: Refusal = Refusal(StatusCode::BAD_REQUEST, Fault::Handshake);

impl Upgrade {
    pub(super) fn new(server_protocol: &str, uri: Uri) -> Self {
        let subprotocol = format!("{server_protocol}.sp.nanomsg.org");
        Self { uri, subprotocol, origins: None, accept: None }
    }

    /// Goes on as the server. Returns whether the handshake is complete.
    pub(super) fn serve(&self, input: &mut Input, output: &mut Output) -> Result<bool, Fault> {
        let Some(request) = parse(input).transpose() else { return Ok(false) };
        let admitted = request.or(Err(BAD_REQUEST)).and_then(|request| self.admit(&request));
        let (response, outcome) = match admitted {
            Ok(response) => (response, Ok(true)),
            Err(Refusal(status, fault)) => (refusal(status), Err(fault)),
        };
        let mut text = Vec::new();
        server::write_response(&mut text, &response).or(Err(Fault::Handshake))?;
        output.copy(&text);
        outcome
    }

    fn admit(&self, request: &server::Request) -> Result<server::Response, Refusal> {
        let mut response = server::create_response(request).map_err(|error| match error {
            Error::Protocol(ProtocolError::MissingSecWebSocketVersionHeader) => {
                Refusal(StatusCode::UPGRADE_REQUIRED, Fault::Handshake)
            }
            _ => BAD_REQUEST,
        })?;
        let headers = request.headers();
        if !headers.contains_key(HOST) || !["/", request.uri().path()].contains(&self.uri.path()) {
            return Err(BAD_REQUEST);
        }
        if !headers.get_all(ORIGIN).iter().all(|origin| self.admits(origin.as_bytes())) {
            return Err(Refusal(StatusCode::FORBIDDEN, Fault::Origin));
        }
        if !tokens(headers, SEC_WEBSOCKET_PROTOCOL).any(|name| name == self.subprotocol) {
            return Err(Refusal(StatusCode::BAD_REQUEST, Fault::Mismatch));
        }

        let subprotocol = self.subprotocol.parse().or(Err(BAD_REQUEST))?;
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, subprotocol);
        Ok(response)
    }

    fn admits(&self, origin: &[u8]) -> bool {
        let is_it = |allowed: &String| allowed.as_bytes().eq_ignore_ascii_case(origin);
        self.origins.as_ref().is_none_or(|origins| origins.iter().any(is_it))
    }

    /// Goes on as the client. Returns whether the handshake is complete.
    pub(super) fn request(
        &mut self,
        input: &mut Input,
        output: &mut Output,
    ) -> Result<bool, Fault> {
        let Some(accept) = &self.accept else {
            let request = ClientRequestBuilder::new(self.uri.clone());
            let request = request.with_sub_protocol(&self.subprotocol).into_client_request();
            let (text, key) =
                request.and_then(client::generate_request).or(Err(Fault::Handshake))?;
            self.accept = Some(derive_accept_key(key.as_bytes()));
            output.copy(&text);
            return Ok(false);
        };

        // The checks of RFC 6455, 4.1.
        let Some(response) = parse::<client::Response>(input)? else { return Ok(false) };
        let headers = response.headers();
        let has = |name, word| tokens(headers, name).any(|token| token.eq_ignore_ascii_case(word));
        if response.status() != StatusCode::SWITCHING_PROTOCOLS
            || !has(UPGRADE, "websocket")
            || !has(CONNECTION, "upgrade")
            || !tokens(headers, SEC_WEBSOCKET_ACCEPT).eq([accept])
            || tokens(headers, SEC_WEBSOCKET_EXTENSIONS).any(|name| !name.is_empty())
        {
            return Err(Fault::Handshake);
        }
        let is_match = tokens(headers, SEC_WEBSOCKET_PROTOCOL).eq([&self.subprotocol]);
        if is_match { Ok(true) } else { Err(Fault::Mismatch) }
    }
}

fn refusal(status: StatusCode) -> server::Response {
    let mut response = server::Response::default();
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_LENGTH, 0.into());
    if status == StatusCode::UPGRADE_REQUIRED {
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(SEC_WEBSOCKET_VERSION, 13.into());
    }
    response
}

/// Returns the items of all headers with this name.
fn tokens(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lists = headers.get_all(name).into_iter().flat_map(HeaderValue::to_str);
    lists.flat_map(|list| list.split(',')).map(str::trim)
}

/// Takes the head of an HTTP request or response, if all of it has arrived.
fn parse<T: TryParse>(input: &mut Input) -> Result<Option<T>, Fault> {
    let arrived = &input[..input.len().min(HTTP_MAX)];
    // For a URL without a path, nng leaves the target of its request empty.
    let repaired = arrived.strip_prefix(b"GET  ").map(|rest| [b"GET / ", rest].concat());
    let added = usize::from(repaired.is_some());
    match T::try_parse(repaired.as_deref().unwrap_or(arrived)) {
        Ok(Some((length, head))) => Ok(input.take(length - added, 0).map(|_| head)),
        Ok(None) if input.len() < HTTP_MAX => Ok(None),
        _ => Err(Fault::Handshake),
    }
}
