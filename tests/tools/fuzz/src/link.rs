//! The two halves of a link between nodes, fed with any bytes: they end in an error or in records, and it does not
//! matter in which pieces the bytes arrive.

#![no_main]

#[path = "../../../../src/node/link/record/mod.rs"]
#[allow(dead_code, unused_imports, reason = "the fuzzer only reads")]
mod link;

// What the link imports.
#[path = "../../../../src/base"]
mod base {
    pub mod varint;
}
use mainspring::Seq;

use link::{Incoming, Malformed, Outgoing, Record, Unreadable};

/// The largest message.
const MESSAGE_MAX: usize = 200;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Some((&piece, bytes)) = bytes.split_first() else { return };
    let piece = usize::from(piece % 16) + 1;
    assert_eq!(read(bytes, bytes.len().max(1)), read(bytes, piece));
    assert_eq!(requests(bytes, bytes.len().max(1)).1, requests(bytes, piece).1);
});

/// Returns the records, as text, and whether the bytes are malformed.
fn read(bytes: &[u8], piece: usize) -> (Vec<String>, bool) {
    let (mut incoming, mut records) = (Incoming::new(Seq::new(7), MESSAGE_MAX), Vec::new());
    for mut piece in bytes.chunks(piece) {
        while !piece.is_empty() {
            let space = incoming.free_space();
            let len = space.len().min(piece.len());
            space[..len].copy_from_slice(&piece[..len]);
            piece = &piece[len..];
            incoming.add_received(len);
            loop {
                match incoming.next_record() {
                    Ok(Some(record)) => {
                        assert!(!matches!(record, Record::Message(_, m) if m.len() > MESSAGE_MAX));
                        records.push(format!("{record:?}"));
                    }
                    Ok(None) => match incoming.next_note() {
                        Ok(Some(note)) => records.push(format!("{note:?}")),
                        Ok(None) => break,
                        Err(Malformed) => return (records, true),
                    },
                    Err(Unreadable::Malformed | Unreadable::TooLong) => return (records, true),
                }
            }
        }
    }
    (records, false)
}

/// Returns the requests, as text, and whether the bytes are malformed.
fn requests(bytes: &[u8], piece: usize) -> (Vec<String>, bool) {
    let (mut outgoing, mut requests) = (Outgoing::new(Seq::ZERO), Vec::new());
    for piece in bytes.chunks(piece) {
        let Ok(more) = outgoing.read_requests(piece) else { return (requests, true) };
        if more.iter().any(|request| outgoing.handle_request(request) == Err(Malformed)) {
            return (requests, true);
        }
        requests.extend(more.iter().map(|request| format!("{request:?}")));
    }
    (requests, false)
}
