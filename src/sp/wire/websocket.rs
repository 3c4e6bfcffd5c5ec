//! The mapping of WebSocket: a message is a WebSocket message.
//!
//! tungstenite parses and writes the frame headers, and knows the close codes. Its connection type is not used: that
//! allocates an announced length at once, and does not tell whether a message is incomplete.

use std::io::Cursor;

use bytes::{Bytes, BytesMut};
use tungstenite::http::Uri;
use tungstenite::protocol::frame::FrameHeader;
use tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};

use super::buffer::{Input, Output};
use super::codec::{Codec, HEAD_MAX};
use super::upgrade::Upgrade;
use crate::sp::error::Fault;
use crate::sp::message::Message;
use crate::sp::protocol::Kind;

const CONTROL_MAX: u64 = 125;
/// One call decodes this many frames, so that pings or empty fragments do not starve other pipes.
const FRAMES_MAX: usize = 8;
/// With more bytes queued, a ping gets no pong: a peer that never reads must not fill the memory.
const PONG_BACKLOG_MAX: usize = 1 << 20;

/// One side of a WebSocket.
#[derive(Debug)]
pub struct WebSocket {
    is_server: bool,
    upgrade: Upgrade,
    size_limit: u64,
    /// The type and the bytes so far of a fragmented message.
    fragments: Option<(Data, BytesMut)>,
    state: State,
    is_refused: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Upgrading,
    Open,
    /// The Close frame is written.
    Closed,
}

impl WebSocket {
    /// Creates the side that accepts. It serves the path of `uri`, or every path if that is `/`.
    pub fn server(kind: Kind, size_limit: u64, uri: Uri) -> Self {
        let upgrade = Upgrade::new(kind.name, uri);
        let state = State::Upgrading;
        Self { is_server: true, upgrade, size_limit, fragments: None, state, is_refused: false }
    }

    /// Creates the side that connects.
    pub fn client(kind: Kind, size_limit: u64, uri: Uri) -> Self {
        Self { is_server: false, ..Self::server(kind.peer(), size_limit, uri) }
    }

    /// Makes a server admit web pages only of these origins, or else of its own.
    #[must_use]
    pub fn admitting(mut self, origins: Option<Vec<String>>) -> Self {
        self.upgrade.origins = origins;
        self
    }

    /// Appends the Close frame of an open WebSocket.
    fn close(&mut self, code: CloseCode, output: &mut Output) {
        if self.state == State::Open {
            self.state = State::Closed;
            let code = u16::from(code).to_be_bytes();
            self.write(OpCode::Control(Control::Close), &code, &Bytes::new(), output);
        }
    }

    fn write(&self, opcode: OpCode, head: &[u8], body: &Bytes, output: &mut Output) {
        // The author of a message must not be able to predict its mask: RFC 6455, 10.3.
        let mask = (!self.is_server).then(|| rand::random::<u32>().to_ne_bytes());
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
            || header.mask.is_some() != self.is_server
            || (is_control && (!header.is_final || length > CONTROL_MAX))
        {
            return Err(Fault::Malformed);
        }
        let held = self.held().unwrap_or(0) as u64;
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

/// Returns the code that answers the payload of a Close frame, and why the pipe ends.
fn answer_close(payload: &[u8]) -> (CloseCode, Fault) {
    if payload.is_empty() {
        return (CloseCode::Normal, Fault::Disconnected);
    }
    let Some((&code, reason)) = payload.split_first_chunk() else {
        return (CloseCode::Protocol, Fault::Malformed);
    };
    match CloseCode::from(u16::from_be_bytes(code)) {
        code if !code.is_allowed() => (CloseCode::Protocol, Fault::Malformed),
        _ if str::from_utf8(reason).is_err() => (CloseCode::Invalid, Fault::Malformed),
        code => (code, Fault::Disconnected),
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
        let is_complete = if self.is_server {
            self.upgrade.serve(input, output)?
        } else {
            self.upgrade.request(input, output)?
        };
        if is_complete {
            self.state = State::Open;
        }
        Ok(is_complete)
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
                    if self.state == State::Open && output.queued() <= PONG_BACKLOG_MAX {
                        self.write(OpCode::Control(Control::Pong), &[], &payload.freeze(), output);
                    }
                    continue;
                }
                (OpCode::Control(Control::Pong), _) => continue,
                (OpCode::Control(Control::Close), _) => {
                    let (code, fault) = answer_close(&payload);
                    self.is_refused = !matches!(code, CloseCode::Normal | CloseCode::Away);
                    self.close(code, output);
                    return Err(fault);
                }
                _ => return Err(Fault::Malformed),
            }
            if let Some((data, message)) = self.fragments.take_if(|_| header.is_final) {
                if data == Data::Text && str::from_utf8(&message).is_err() {
                    self.close(CloseCode::Invalid, output);
                    return Err(Fault::Malformed);
                }
                return Ok(Some(message.freeze()));
            }
        }
        Ok(None)
    }

    fn encode(&mut self, message: &Message, output: &mut Output) {
        self.write(OpCode::Data(Data::Binary), &message.header, &message.body, output);
    }

    fn held(&self) -> Option<usize> {
        self.fragments.as_ref().map(|(_, bytes)| bytes.len())
    }

    fn head(&self, input: &Input) -> Bytes {
        let mut cursor = Cursor::new(&input[..]);
        let Ok(Some((header, _))) = FrameHeader::parse(&mut cursor) else { return Bytes::new() };
        let payload = input.iter().skip(cursor.position() as usize);
        let mut last: Vec<_> = payload.take(HEAD_MAX).copied().collect();
        apply(header.mask.unwrap_or_default(), &mut last);
        let earlier = self.fragments.iter().flat_map(|(_, bytes)| bytes.iter().copied());
        earlier.chain(last).take(HEAD_MAX).collect()
    }

    fn refuse(&mut self, fault: Fault, output: &mut Output) -> bool {
        let code = match fault {
            Fault::Disconnected | Fault::Truncated | Fault::Io(_) | Fault::Tls(_) => return false,
            Fault::Malformed => CloseCode::Protocol,
            Fault::TooLarge => CloseCode::Size,
            Fault::TooMany => CloseCode::Again,
            _ => CloseCode::Policy,
        };
        self.close(code, output);
        self.state == State::Closed
    }

    fn finish(&mut self, output: &mut Output) {
        self.close(CloseCode::Normal, output);
    }

    fn has_reasons(&self) -> bool {
        true
    }

    fn is_refused(&self) -> bool {
        self.is_refused
    }
}
