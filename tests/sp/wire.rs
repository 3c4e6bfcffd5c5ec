//! The codecs write the bytes of the standards, and read any bytes in any pieces.

use mainspring::sp::wire::{Codec, Input, Output, Prefixed, WebSocket};
use mainspring::sp::*;
use proptest::collection::vec;
use proptest::prelude::*;

use crate::decoding::*;
use crate::support::{greeting, seeded};

/// Returns what a REQ writes to a stream that takes only `piece` bytes at a time.
fn encode(mapping: u8, messages: &[Message], piece: usize) -> Vec<u8> {
    let kind = Req::default().kind();
    let mut codec: Box<dyn Codec> = match mapping {
        0 => Box::new(Prefixed::tcp(kind, 0)),
        1 => Box::new(Prefixed::ipc(kind, 0)),
        _ => Box::new(WebSocket::client(kind, 0, "ws://localhost:1".parse().unwrap())),
    };
    let mut output = Output::default();
    codec.handshake(&mut Input::default(), &mut output).unwrap();
    messages.iter().for_each(|message| codec.encode(message, &mut output));
    let mut bytes = vec![0; output.queued()];
    let drained = bytes.chunks_mut(piece).filter_map(|mut space| output.drain(&mut space).ok());
    assert_eq!(drained.count(), 1);
    bytes
}

#[test]
fn a_request_has_the_bytes_that_nanomsg_sends() {
    let ping = [Message::from("ping").with_header(&b"\xe2\xcf\x39\x26"[..])];
    assert_eq!(encode(0, &ping, 1), b"\0SP\0\0\x30\0\0\0\0\0\0\0\0\0\x08\xe2\xcf\x39\x26ping");
    assert_eq!(encode(1, &ping, 1), b"\0SP\0\0\x30\0\0\x01\0\0\0\0\0\0\0\x08\xe2\xcf\x39\x26ping");
}

#[test]
fn each_protocol_accepts_only_its_counterpart() {
    let protocols: [(&dyn Protocol, u8, u8); 11] = [
        (&Pair, 16, 16),
        (&Pair1, 17, 17),
        (&Pub, 32, 33),
        (&Sub::default(), 33, 32),
        (&Req::default(), 48, 49),
        (&Rep::default(), 49, 48),
        (&Push, 80, 81),
        (&Pull, 81, 80),
        (&Surveyor::default(), 98, 99),
        (&Respondent::default(), 99, 98),
        (&Bus, 112, 112),
    ];
    for (protocol, own, counterpart) in protocols {
        for peer in 0..=255 {
            let decoded = decode(&mut Prefixed::tcp(protocol.kind(), 0), &greeting(peer), 3);
            assert_eq!(decoded.written, greeting(own));
            assert_eq!(decoded.fault, (peer != counterpart).then_some(Fault::Mismatch));
        }
    }
}

#[test]
fn a_websocket_joins_fragments_and_answers_ping_and_close() {
    let (mut codec, upgrade) = server(2, 100);
    let frames = b"\x01\x82\0\0\0\0he\x89\x81\0\0\0\0?\x80\x83\0\0\0\0llo\x88\x80\0\0\0\0";
    let decoded = decode(&mut *codec, &[upgrade, frames].concat(), 1);
    assert_eq!((decoded.frames, decoded.fault), (vec!["hello".into()], Some(Fault::Disconnected)));
    assert!(String::from_utf8_lossy(&decoded.written).contains("s3pPLMBiTxaQ9kYGzzhZRbK+xOo="));
    assert!(decoded.written.ends_with(b"\r\n\r\n\x8a\x01?\x88\x02\x03\xe8"));
}

#[test]
fn a_websocket_refuses_another_path_and_the_answer_to_another_key() {
    let (kind, uri) = (Rep::default().kind(), || "ws://localhost:1/only".parse().unwrap());
    let refused = decode(&mut WebSocket::server(kind, 0, uri()), UPGRADE.as_bytes(), 50);
    assert!(refused.fault.is_some() && refused.written.starts_with(b"HTTP/1.1 400"));
    let answer = decode(&mut *server(2, 0).0, UPGRADE.as_bytes(), 50).written;
    let client = decode(&mut WebSocket::client(kind.peer(), 0, uri()), &answer, 50);
    assert_eq!(client.fault, Some(Fault::Handshake));
}

#[test]
fn a_websocket_decodes_few_frames_in_one_call() {
    let (mut input, pongs) = (Input::default(), b"\x8a\x80mask".repeat(1000));
    let mut rest = &pongs[..];
    while input.fill(&mut rest).unwrap() > 0 {}
    assert_eq!(server(2, 100).0.decode(&mut input, &mut Output::default()), Ok(None));
    assert!((5000..6000).contains(&input.len()));
}

proptest! {
    #![proptest_config(seeded(256))]

    #[test]
    fn messages_survive_any_pieces(
        mapping in 0..3_u8,
        sizes in vec((0..7_usize, prop_oneof![9 => 0..200_usize, 1 => 0..80_000_usize]), 0..8),
        piece in 1..5000_usize,
    ) {
        let bytes = |size| Bytes::from(b"0123456789a".repeat(size / 11 + 1)).slice(..size);
        let messages: Vec<_> =
            sizes.iter().map(|&(head, body)| Message::from(bytes(body)).with_header(bytes(head))).collect();
        let decoded = decode(&mut *server(mapping, u64::MAX).0, &encode(mapping, &messages, piece), piece);
        let expected: Vec<_> = messages.iter().map(|it| [&it.header[..], &it.body].concat()).collect();
        prop_assert_eq!(decoded.frames, expected);
    }

    #[test]
    fn any_bytes_are_decoded_or_refused(
        mode: u8,
        bytes in vec(prop_oneof![12 => Just(0), 2 => 0..4_u8, 2 => 0x80..0x8b_u8, 1 => any::<u8>()], 0..100),
    ) {
        check_frames(mode, &bytes);
        check_headers(&bytes);
    }
}
