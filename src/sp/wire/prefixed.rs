//! The mapping of TCP, TLS and IPC. Numbers are big-endian.
//!
//! ```text
//!   handshake   00 'S' 'P' 00 │ protocol: 16 bits │ 00 00
//!   frame       01, only on IPC │ length: 64 bits │ header │ body
//! ```

use bytes::{Bytes, BytesMut};

use super::buffer::{Input, Output};
use super::codec::{Codec, HEAD_MAX};
use crate::sp::error::Fault;
use crate::sp::message::Message;
use crate::sp::protocol::Kind;

const IPC_FRAME: u8 = 1;

/// Frames behind their length.
#[derive(Debug)]
pub struct Prefixed {
    kind: Kind,
    size_limit: u64,
    is_ipc: bool,
    has_greeted: bool,
}

impl Prefixed {
    /// Creates a codec for TCP or TLS.
    pub fn tcp(kind: Kind, size_limit: u64) -> Self {
        Self { kind, size_limit, is_ipc: false, has_greeted: false }
    }

    /// Creates a codec for IPC.
    pub fn ipc(kind: Kind, size_limit: u64) -> Self {
        Self { is_ipc: true, ..Self::tcp(kind, size_limit) }
    }
}

fn greeting(protocol: u16) -> [u8; 8] {
    let [high, low] = protocol.to_be_bytes();
    [0, b'S', b'P', 0, high, low, 0, 0]
}

impl Codec for Prefixed {
    fn handshake(&mut self, input: &mut Input, output: &mut Output) -> Result<bool, Fault> {
        if !self.has_greeted {
            self.has_greeted = true;
            output.copy(&greeting(self.kind.id));
        }
        let expected = greeting(self.kind.peer_id);
        match input.iter().zip(&expected).position(|(got, expected)| got != expected) {
            Some(4 | 5) => Err(Fault::Mismatch),
            Some(_) => Err(Fault::Handshake),
            None => Ok(input.take(expected.len(), 0).is_some()),
        }
    }

    fn decode(&mut self, input: &mut Input, _: &mut Output) -> Result<Option<Bytes>, Fault> {
        let Some(&first) = input.first() else { return Ok(None) };
        if self.is_ipc && first != IPC_FRAME {
            return Err(Fault::Malformed);
        }
        let start = usize::from(self.is_ipc);
        match input[start..].first_chunk().copied().map(u64::from_be_bytes) {
            Some(length) if length > self.size_limit => Err(Fault::TooLarge),
            Some(length) => Ok(input.take(start + size_of::<u64>(), length).map(BytesMut::freeze)),
            None => Ok(None),
        }
    }

    fn encode(&mut self, message: &Message, output: &mut Output) {
        if self.is_ipc {
            output.copy(&[IPC_FRAME]);
        }
        output.copy(&(message.size() as u64).to_be_bytes());
        output.copy(&message.header);
        output.share(&message.body);
    }

    fn head(&self, input: &Input) -> Bytes {
        let prefix = usize::from(self.is_ipc) + size_of::<u64>();
        input.iter().skip(prefix).take(HEAD_MAX).copied().collect()
    }
}
