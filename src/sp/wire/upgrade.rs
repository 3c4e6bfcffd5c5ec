//! The handshake of a WebSocket: an upgrade of HTTP, whose subprotocol names the server's protocol.
//!
//! `base::http` has the rules for both heads. This file adds the path, the origins and the subprotocol.

use std::net::IpAddr;

use tungstenite::ClientRequestBuilder;
use tungstenite::client::IntoClientRequest;
use tungstenite::handshake::machine::TryParse;
use tungstenite::handshake::{client, derive_accept_key, server};
use tungstenite::http::header::{ORIGIN, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_PROTOCOL};
use tungstenite::http::uri::Authority;
use tungstenite::http::{HeaderValue, StatusCode, Uri};

use super::buffer::{Input, Output};
use crate::base::http::{self, tokens};
use crate::base::origin::{Origin, host_of, is_loopback};
use crate::sp::error::Fault;

const HTTP_MAX: usize = 16 << 10;

/// One side of the handshake.
#[derive(Debug)]
pub(super) struct Upgrade {
    uri: Uri,
    subprotocol: String,
    /// The origins that a server admits. Without a list, it admits its own.
    pub(super) origins: Option<Vec<String>>,
    /// The key that a client expects back, once it has sent its request.
    accept: Option<String>,
}

/// What a server tells the client, and what it counts.
struct Refusal(StatusCode, Fault);

const BAD_REQUEST: Refusal = Refusal(StatusCode::BAD_REQUEST, Fault::Handshake);

impl From<http::Refusal> for Refusal {
    fn from(refusal: http::Refusal) -> Self {
        Self(refusal.status, Fault::Handshake)
    }
}

impl Upgrade {
    pub(super) fn new(server_protocol: &str, uri: Uri) -> Self {
        let subprotocol = format!("{server_protocol}.sp.nanomsg.org");
        Self { uri, subprotocol, origins: None, accept: None }
    }

    /// Goes on as the server. Returns whether the handshake is complete.
    pub(super) fn serve(&self, input: &mut Input, output: &mut Output) -> Result<bool, Fault> {
        let Some(request) = take_request(input).transpose() else { return Ok(false) };
        let admitted = request.and_then(|request| self.admit(&request));
        let (response, outcome) = match admitted {
            Ok(response) => (response, Ok(true)),
            Err(Refusal(status, fault)) => (http::last_response(status, 0), Err(fault)),
        };
        let mut head = Vec::new();
        server::write_response(&mut head, &response).or(Err(Fault::Handshake))?;
        output.copy(&head);
        outcome
    }

    fn admit(&self, request: &server::Request) -> Result<server::Response, Refusal> {
        let mut response = http::accept_websocket(request)?;
        let headers = request.headers();
        if !["/", request.uri().path()].contains(&self.uri.path()) {
            return Err(BAD_REQUEST);
        }
        let host = http::host(request)?;
        let is_admitted =
            |origin: &HeaderValue| origin.to_str().is_ok_and(|it| self.admits(it, host.as_ref()));
        if !headers.get_all(ORIGIN).iter().all(is_admitted) {
            return Err(Refusal(StatusCode::FORBIDDEN, Fault::Origin));
        }
        if !tokens(headers, SEC_WEBSOCKET_PROTOCOL).any(|name| name == self.subprotocol) {
            return Err(Refusal(StatusCode::BAD_REQUEST, Fault::Mismatch));
        }

        let subprotocol = self.subprotocol.parse().or(Err(BAD_REQUEST))?;
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, subprotocol);
        Ok(response)
    }

    fn admits(&self, origin: &str, host: Option<&Authority>) -> bool {
        if let Some(listed) = &self.origins {
            let is_same = |it: &str| {
                it.eq_ignore_ascii_case(origin)
                    || Origin::parse(it).is_some_and(|it| Some(it) == Origin::parse(origin))
            };
            return listed.iter().any(|it| it == "*" || is_same(it));
        }
        // A foreign page can point its own name at this machine. So a name counts only if the socket is bound by it.
        let bound = self.uri.authority().map(host_of).unwrap_or_default();
        let is_ours =
            |name: String| name == bound || is_loopback(&name) || name.parse::<IpAddr>().is_ok();
        let host = host.filter(|host| is_ours(host_of(host)));
        Origin::parse(origin).is_some_and(|origin| origin.is_own(host, is_loopback(&bound)))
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

        let Some(response) = take_response(input)? else { return Ok(false) };
        let headers = response.headers();
        if !http::opens_websocket(response.status(), headers)
            || !tokens(headers, SEC_WEBSOCKET_ACCEPT).eq([accept])
        {
            return Err(Fault::Handshake);
        }
        let is_match = tokens(headers, SEC_WEBSOCKET_PROTOCOL).eq([&self.subprotocol]);
        if is_match { Ok(true) } else { Err(Fault::Mismatch) }
    }
}

/// Takes the head of a request, if all of it has arrived.
fn take_request(input: &mut Input) -> Result<Option<server::Request>, Refusal> {
    let arrived = &input[..input.len().min(HTTP_MAX)];
    // For a URL without a path, nng leaves the target of its request empty.
    let repaired = arrived.strip_prefix(b"GET  ").map(|rest| [b"GET / ", rest].concat());
    let added = usize::from(repaired.is_some());
    match server::Request::try_parse(repaired.as_deref().unwrap_or(arrived)) {
        Ok(Some((length, head))) => Ok(input.take(length - added, 0).map(|_| head)),
        Ok(None) if input.len() < HTTP_MAX => Ok(None),
        Ok(None) => Err(Refusal(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, Fault::Handshake)),
        Err(_) => Err(BAD_REQUEST),
    }
}

/// Takes the head of a response, if all of it has arrived.
fn take_response(input: &mut Input) -> Result<Option<client::Response>, Fault> {
    match client::Response::try_parse(&input[..input.len().min(HTTP_MAX)]) {
        Ok(Some((length, head))) => Ok(input.take(length, 0).map(|_| head)),
        Ok(None) if input.len() < HTTP_MAX => Ok(None),
        _ => Err(Fault::Handshake),
    }
}
