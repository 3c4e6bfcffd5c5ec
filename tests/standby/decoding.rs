//! Any bytes as the messages of a stream. The fuzzer `stream` runs [`check_bytes`], too.

#[allow(dead_code, reason = "only the library knows a lease")]
#[path = "../../src/journal/stream/message.rs"]
pub(crate) mod message;

use message::{Assembly, BLOCKS_BYTES_MAX, Kind, StreamMessage};

/// Takes the bytes as messages, each behind its length, and gives each a right sum. Returns how many changes are whole.
pub(crate) fn check_bytes(mut bytes: &[u8]) -> usize {
    StreamMessage::decode(bytes).ok();
    let (mut assembly, mut changes) = (Assembly::default(), 0);
    // What the pieces of blocks, and those of a snapshot, have brought since their last beginning.
    let (mut blocks, mut snapshot_len) = (Vec::new(), 0);
    while let Some(&len) = bytes.split_off_first()
        && let Some(body) = bytes.split_off(..len.into())
    {
        let sealed = [body, &crc32fast::hash(body).to_le_bytes()].concat();
        let Ok((message, sum)) = StreamMessage::decode(&sealed) else { continue };
        assert_eq!(message.encode(), (sealed.clone(), sum));
        if message.piece.kind == Kind::Blocks {
            blocks.retain(|_| message.piece.offset > 0);
            blocks.extend_from_slice(message.piece.bytes);
        }

        let Some(piece) = assembly.add(&message) else { continue };
        if piece.kind == Kind::Snapshot {
            assert!(piece.offset == 0 || piece.offset == snapshot_len);
            snapshot_len = piece.offset + piece.bytes.len() as u64;
        } else {
            assert_eq!((piece.offset, piece.bytes.len() as u64), (0, message.piece.size));
            assert!(
                piece.kind != Kind::Blocks
                    || piece.bytes == blocks && piece.size <= BLOCKS_BYTES_MAX
            );
        }
        changes += usize::from(piece.is_last());
    }
    changes
}
