//! The mapping of WebSocket: the subprotocol names the server's protocol, and a message is a WebSocket message.
//!
//! tungstenite parses and writes the HTTP upgrade and the frame headers. Its connection type is not used: that
//! allocates an announced length at once, and does not tell whether a message is incomplete.

use std::io::Cursor;
use std::mem;

use bytes::{Bytes, BytesMut};
use tungstenite::ClientRequestBuilder;
use tungstenite::client::IntoClientRequest;
use tungstenite::handshake::machine::TryParse;
use tungstenite::handshake::{client, derive_accept_key, server};
use tungstenite::http::header::{SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_PROTOCOL};
use tungstenite::http::{HeaderMap, StatusCode, Uri};
use tungstenite::protocol::frame::FrameHeader;
use tungstenite::protocol::frame::coding::{Control, Data, OpCode};

use super::buffer::{Input, Output};
use super::codec::Codec;
use crate::sp::error::Fault;
use crate::sp::message::Message;
use crate::sp::protocol::Kind;

const HTTP_MAX: usize = 16 << 10;
const CONTROL_MAX: u64 = 125;
/// One call decodes this many frames, so that pings or empty fragments do not starve other pipes.
const FRAMES_MAX: usize = 8;
/// With more bytes queued, a ping gets no pong: a peer that never reads must not fill the memory.
const PONG_BACKLOG_MAX: usize = 1 << 20;
const NORMAL_CLOSURE: [u8; 2] = 1000_u16.to_be_bytes();
const REFUSAL: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n";

/// One side of a WebSocket.
#[derive(Debug)]
pub struct WebSocket {
    role: Role,
    uri: Uri,
    subprotocol: String,
    size_limit: u64,
    /// The type and the bytes so far of a fragmented message.
    fragments: Option<(Data, BytesMut)>,
    has_finished: bool,
}

#[derive(Debug)]
enum Role {
    Server,
    /// `accept` is the key that the server must return, once the request is sent.
    Client {
        accept: Option<String>,
    },
}

impl WebSocket {
    /// Creates the side that accepts. It serves the path of `uri`, or every path if that is `/`.
    pub fn server(kind: Kind, size_limit: u64, uri: Uri) -> Self {
        let (role, subprotocol) = (Role::Server, format!("{}.sp.nanomsg.org", kind.name));
        Self { role, uri, subprotocol, size_limit, fragments: None, has_finished: false }
    }

    /// Creates the side that connects.
    pub fn client(kind: Kind, size_limit: u64, uri: Uri) -> Self {
        Self { role: Role::Client { accept: None }, ..Self::server(kind.peer(), size_limit, uri) }
    }

    fn is_server(&self) -> bool {
        matches!(self.role, Role::Server)
    }

    fn check_subprotocol(&self, headers: &HeaderMap) -> Result<(), Fault> {
        let lists = headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter().flat_map(|list| list.to_str());
        let mut names = lists.flat_map(|list| list.split(','));
        if names.any(|name| name.trim() == self.subprotocol) {
            Ok(())
        } else {
            Err(Fault::Mismatch)
        }
    }

    fn serve(&self, input: &mut Input, output: &mut Output) -> Result<bool, Fault> {
        let Some(request) = parse::<server::Request>(input)? else { return Ok(false) };
        let mut response = server::create_response(&request).or(Err(Fault::Handshake))?;
        if !["/", request.uri().path()].contains(&self.uri.path()) {
            return Err(Fault::Handshake);
        }
        self.check_subprotocol(request.headers())?;
        let subprotocol = self.subprotocol.parse().or(Err(Fault::Handshake))?;
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, subprotocol);
        let mut text = Vec::new();
        server::write_response(&mut text, &response).or(Err(Fault::Handshake))?;
        output.copy(&text);
        Ok(true)
    }

    fn write(&self, opcode: OpCode, head: &[u8], body: &Bytes, output: &mut Output) {
        // A mask protects proxies from scripts in browsers. It keeps nothing secret.
        let mask = (!self.is_server()).then(|| fastrand::u32(..).to_ne_bytes());
        let header = FrameHeader { opcode, mask, ..FrameHeader::default() };
        let length = (head.len() + body.len()) as u64;
        let mut space = output.copy(&[0; 14][..header.len(length)]);
        header.format(length, &mut space).expect("the space has the header's length");
        let head = output.copy(head);
        match mask {
            None => output.share(body),
            Some(mut mask) => {
                apply(mask, head);
                mask.rotate_left(head.len() % 4);
                apply(mask, output.copy(body));
            }
        }
    }

    /// Takes the next frame, without its mask. The header is checked before the payload has arrived.
    fn frame(&self, input: &mut Input) -> Result<Option<(FrameHeader, BytesMut)>, Fault> {
        let mut cursor = Cursor::new(&input[..]);
        let parsed = FrameHeader::parse(&mut cursor).or(Err(Fault::Malformed))?;
        let Some((header, length)) = parsed else { return Ok(None) };
        let is_control = matches!(header.opcode, OpCode::Control(_));
        if (header.rsv1 || header.rsv2 || header.rsv3)
            || header.mask.is_some() != self.is_server()
            || (is_control && (!header.is_final || length > CONTROL_MAX))
        {
            return Err(Fault::Malformed);
        }
        let held = self.fragments.as_ref().map_or(0, |(_, bytes)| bytes.len() as u64);
        if !is_control && length > self.size_limit - held {
            return Err(Fault::TooLarge);
        }
        let prefix = cursor.position() as usize;
        let Some(mut payload) = input.take(prefix, length) else { return Ok(None) };
        if let Some(mask) = header.mask {
            apply(mask, &mut payload);
        }
        Ok(Some((header, payload)))
    }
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

fn apply(mask: [u8; 4], bytes: &mut [u8]) {
    let (words, rest) = bytes.as_chunks_mut();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    rest.iter_mut().zip(mask).for_each(|(byte, mask)| *byte ^= mask);
}

impl Codec for WebSocket {
    fn handshake(&mut self, input: &mut Input, output: &mut Output) -> Result<bool, Fault> {
        match &mut self.role {
            Role::Server => self.serve(input, output).inspect_err(|_| _ = output.copy(REFUSAL)),
            Role::Client { accept: accept @ None } => {
                let request = ClientRequestBuilder::new(self.uri.clone());
                let request = request.with_sub_protocol(&self.subprotocol).into_client_request();
                let (text, key) =
                    request.and_then(client::generate_request).or(Err(Fault::Handshake))?;
                *accept = Some(derive_accept_key(key.as_bytes()));
                output.copy(&text);
                Ok(false)
            }
            Role::Client { accept: Some(accept) } => {
                let Some(response) = parse::<client::Response>(input)? else { return Ok(false) };
                let key = response.headers().get(SEC_WEBSOCKET_ACCEPT);
                if response.status() != StatusCode::SWITCHING_PROTOCOLS
                    || key.is_none_or(|key| key != accept.as_str())
                {
                    return Err(Fault::Handshake);
                }
                self.check_subprotocol(response.headers()).map(|()| true)
            }
        }
    }

    fn decode(&mut self, input: &mut Input, output: &mut Output) -> Result<Option<Bytes>, Fault> {
        for _ in 0..FRAMES_MAX {
            let Some((header, payload)) = self.frame(input)? else { break };
            match (header.opcode, &mut self.fragments) {
                (OpCode::Data(data @ (Data::Binary | Data::Text)), None) => {
                    self.fragments = Some((data, payload));
                }
                (OpCode::Data(Data::Continue), Some((_, held))) => held.extend_from_slice(&payload),
                (OpCode::Control(Control::Ping), _) => {
                    if !self.has_finished && output.queued() <= PONG_BACKLOG_MAX {
                        self.write(OpCode::Control(Control::Pong), &[], &payload.freeze(), output);
                    }
                    continue;
                }
                (OpCode::Control(Control::Pong), _) => continue,
                (OpCode::Control(Control::Close), _) => {
                    self.finish(output);
                    return Err(Fault::Disconnected);
                }
                _ => return Err(Fault::Malformed),
            }
            if let Some((data, message)) = self.fragments.take_if(|_| header.is_final) {
                let is_valid = data == Data::Binary || str::from_utf8(&message).is_ok();
                return if is_valid { Ok(Some(message.freeze())) } else { Err(Fault::Malformed) };
            }
        }
        Ok(None)
    }

    fn encode(&mut self, message: &Message, output: &mut Output) {
        self.write(OpCode::Data(Data::Binary), &message.header, &message.body, output);
    }

    fn is_partial(&self) -> bool {
        self.fragments.is_some()
    }

    fn finish(&mut self, output: &mut Output) {
        if !mem::replace(&mut self.has_finished, true) {
            self.write(OpCode::Control(Control::Close), &NORMAL_CLOSURE, &Bytes::new(), output);
        }
    }
}
