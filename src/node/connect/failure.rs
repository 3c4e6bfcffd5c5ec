//! Why a dial has failed.

use quinn::ConnectionError;

use crate::node::access::refusal_by_tls;
use crate::node::reason::Refusal;
use crate::node::wire::FrameError;

/// Why there is no connection.
pub(super) enum DialError {
    NoAnswer(String),
    Refused(Refusal),
    /// The address is this node's own.
    Itself,
}

impl From<ConnectionError> for DialError {
    fn from(error: ConnectionError) -> Self {
        refusal_by_tls(&error).map_or_else(|| Self::NoAnswer(error.to_string()), Self::Refused)
    }
}

impl From<FrameError> for DialError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Broken | FrameError::Reset(_) => {
                Self::NoAnswer("the connection has broken".to_owned())
            }
            FrameError::Malformed => Self::Refused(Refusal::OtherProtocol),
        }
    }
}
