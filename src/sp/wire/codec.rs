//! What the mappings have in common.

use bytes::Bytes;

use super::buffer::{Input, Output};
use crate::sp::error::Fault;
use crate::sp::message::Message;

/// One side of a connection. The results do not depend on the pieces in which the input arrives.
pub trait Codec: Send {
    /// Goes on with the handshake. Returns whether it is complete.
    fn handshake(&mut self, input: &mut Input, output: &mut Output) -> Result<bool, Fault>;

    /// Takes the next message, if all of it has arrived.
    ///
    /// The work of one call is bounded. If it has taken input without a result, call it again before reading more.
    fn decode(&mut self, input: &mut Input, output: &mut Output) -> Result<Option<Bytes>, Fault>;

    /// Appends a message.
    fn encode(&mut self, message: &Message, output: &mut Output);

    /// Returns whether the codec holds a part of a message.
    fn is_partial(&self) -> bool {
        false
    }

    /// Appends the last bytes of the connection, unless it has done so before.
    fn finish(&mut self, _output: &mut Output) {}
}
