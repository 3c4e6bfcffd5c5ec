//! `CloseReason`: why one side ends a connection of a tree.

use crate::object::link::wire::Violation;

/// Why a listener or a client has closed their connection. The close frame has its [code](Self::code) and its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
#[non_exhaustive]
#[repr(u16)]
pub enum CloseReason {
    /// The listener or the connector was dropped, or its exchange has ended.
    #[error("the peer is shutting down")]
    GoingAway = 1001,
    /// A message is not of this protocol.
    #[error("a message is not of mainspring's protocol")]
    Malformed = 1002,
    /// A message or a state is beyond its limit.
    #[error("a message or a state is beyond its limit")]
    TooLarge = 1009,
    /// The listener has as many clients as it takes.
    #[error("the listener takes no more clients")]
    Busy = 1013,
    /// The two sides have no common version of the protocol.
    #[error("there is no common version of the protocol")]
    Version = 4000,
    /// The listener needs a token, and the client has sent none.
    #[error("the listener needs a token")]
    NoToken = 4001,
    /// The listener does not know the token, or not any more.
    #[error("the listener does not know the token")]
    WrongToken = 4002,
    /// The upstream stands below the client in the tree.
    #[error("the upstream stands below this exchange, which would be a cycle")]
    Cycle = 4003,
    /// The tree would have more than 16 levels.
    #[error("the tree would have more than 16 levels")]
    TooDeep = 4004,
    /// Nothing has arrived in time.
    #[error("nothing has arrived in time")]
    Silent = 4005,
    /// The other side has not read in time.
    #[error("the messages were not read in time")]
    Unread = 4006,
    /// The client has opened a newer connection.
    #[error("the client has a newer connection")]
    Replaced = 4007,
    /// The rights of the client have changed. They hold from its next connection on.
    #[error("the rights of the client have changed")]
    NewRights = 4008,
    /// A text or the reason of a close is no UTF-8.
    #[error("a text is no UTF-8")]
    NotUtf8 = 1007,
    /// The clients of the listener have reached their limit of memory, and this one needs more.
    #[error("the listener has reached its limit of memory for clients")]
    OutOfMemory = 4009,
}

impl CloseReason {
    const ALL: [Self; 15] = [
        Self::GoingAway,
        Self::Malformed,
        Self::TooLarge,
        Self::Busy,
        Self::Version,
        Self::NoToken,
        Self::WrongToken,
        Self::Cycle,
        Self::TooDeep,
        Self::Silent,
        Self::Unread,
        Self::Replaced,
        Self::NewRights,
        Self::NotUtf8,
        Self::OutOfMemory,
    ];

    /// Returns the code of the close frame.
    pub fn code(self) -> u16 {
        self as u16
    }

    /// Returns the reason that has this code.
    pub fn from_code(code: u16) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| reason.code() == code)
    }

    /// Returns whether each further connection will end the same way, until a setting changes.
    pub fn is_refusal(self) -> bool {
        matches!(
            self,
            Self::Version | Self::NoToken | Self::WrongToken | Self::Cycle | Self::TooDeep
        )
    }
}

impl From<Violation> for CloseReason {
    fn from(violation: Violation) -> Self {
        if violation == Violation::TooLarge { Self::TooLarge } else { Self::Malformed }
    }
}
