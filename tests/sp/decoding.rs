//! What holds for any bytes, in the codecs and in the protocols' headers. The fuzzer uses this file, too.

use std::time::Instant;

use bytes::Bytes;

use crate::sp::protocol::*;
use crate::sp::wire::{Codec, Input, Output, Prefixed, WebSocket};
use crate::sp::{Fault, PipeId};

/// A client's request to a REP, with the key of RFC 6455's example.
pub(crate) const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n\
    Connection: Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: chat, rep.sp.nanomsg.org\r\n\r\n";

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Decoded {
    pub(crate) frames: Vec<Bytes>,
    pub(crate) fault: Option<Fault>,
    pub(crate) written: Vec<u8>,
}

/// Returns the codec of a REP for TCP, IPC or WebSocket, and a good handshake for it.
pub(crate) fn server(mapping: u8, limit: u64) -> (Box<dyn Codec>, &'static [u8]) {
    let (kind, greeting) = (Rep::default().kind(), b"\0SP\0\0\x30\0\0");
    match mapping % 3 {
        0 => (Box::new(Prefixed::tcp(kind, limit)), greeting),
        1 => (Box::new(Prefixed::ipc(kind, limit)), greeting),
        _ => (Box::new(WebSocket::server(kind, limit, Default::default())), UPGRADE.as_bytes()),
    }
}

pub(crate) fn decode(codec: &mut dyn Codec, bytes: &[u8], piece: usize) -> Decoded {
    let (mut input, mut output) = (Input::default(), Output::default());
    let (mut decoded, mut is_open) = (Decoded::default(), false);
    let fed = bytes.chunks(piece).try_for_each(|mut piece| {
        while !piece.is_empty() {
            assert_ne!(input.fill(&mut piece).unwrap(), 0);
            is_open = is_open || codec.handshake(&mut input, &mut output)?;
            let mut unread = usize::MAX;
            while is_open && input.len() < unread {
                unread = input.len();
                decoded.frames.extend(codec.decode(&mut input, &mut output)?);
            }
        }
        Ok(())
    });
    output.drain(&mut decoded.written).unwrap();
    Decoded { fault: fed.err(), ..decoded }
}

/// The outcome does not depend on the pieces in which the bytes arrive, and no frame is above the limit.
pub(crate) fn check_frames(mode: u8, bytes: &[u8]) {
    let limit = if mode & 64 == 0 { 200 } else { u64::MAX };
    let [whole, pieces] = [usize::MAX, usize::from(mode % 16) + 1].map(|piece| {
        let (mut codec, handshake) = server(mode, limit);
        decode(&mut *codec, &[if mode < 224 { handshake } else { &[] }, bytes].concat(), piece)
    });
    assert_eq!(whole, pieces);
    assert!(whole.frames.iter().all(|frame| frame.len() as u64 <= limit));
}

/// A frame is delivered without the loss of a byte, or dropped, or closes its pipe.
pub(crate) fn check_headers(frame: &[u8]) {
    let machines: [(Box<dyn Protocol>, &[u8]); 4] = [
        (Box::new(Rep::default()), &[0, 0, 0, 7]),
        (Box::new(Req::default()), &[]),
        (Box::new(Surveyor::default()), &[]),
        (Box::new(Pair1), &[]),
    ];
    for (mut machine, added) in machines {
        let mut step = Step::new(Instant::now());
        step.is_raw = true;
        machine.handle(Event::Received(PipeId(7), frame.into()), &mut step);
        match &step.commands[..] {
            [Command::Deliver(message)] => {
                assert!(message.header.len() > added.len() && message.header.len() % 4 == 0);
                assert_eq!([&message.header[..], &message.body].concat(), [added, frame].concat());
            }
            [Command::Dropped | Command::Close(PipeId(7), Fault::Malformed)] => {}
            other => panic!("{other:?}"),
        }
    }
}
