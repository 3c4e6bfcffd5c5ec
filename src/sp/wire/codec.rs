//! What the mappings have in common.

use bytes::Bytes;

use super::buffer::{Input, Output};
use crate::sp::error::Fault;
use crate::sp::message::Message;

/// The most bytes that [`Codec::head`] returns.
pub(super) const HEAD_MAX: usize = 64;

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

    /// Returns how many bytes of an incomplete message the codec has taken from the input, if it has started one.
    fn held(&self) -> Option<usize> {
        None
    }

    /// Returns the first bytes of the message that `decode` has found too large, as far as they have arrived.
    fn head(&self, input: &Input) -> Bytes;

    /// Appends the reason why the connection ends, unless it has done so before. Returns whether the peer is sent one.
    fn refuse(&mut self, _fault: Fault, _output: &mut Output) -> bool {
        false
    }

    /// Appends the last bytes of the connection, unless it has done so before.
    fn finish(&mut self, _output: &mut Output) {}

    /// Returns whether the peer can say why it ends the connection. Then the input is decoded also after `finish`.
    fn has_reasons(&self) -> bool {
        false
    }

    /// Returns whether `decode` has found that the peer ends the connection for a fault, and so discards its input.
    fn is_refused(&self) -> bool {
        false
    }
}
