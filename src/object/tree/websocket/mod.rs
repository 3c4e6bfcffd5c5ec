//! The links of a tree over WebSocket, on tokio.
//!
//! | file | content |
//! |---|---|
//! | `error`, `url`, `token`, `token_file` | what users pass, and what they are told |
//! | `worker` | the thread or the runtime of a listener or a connector |
//! | `socket` | TCP, TLS, and the first and last messages of a WebSocket |
//! | `pump` | a link on a socket, with pings |
//! | `dial`, `connector` | one connection to an upstream; one after the other |
//! | `listener` | admits clients, and serves the page |

mod connector;
mod dial;
mod error;
mod listener;
mod pump;
mod socket;
mod token;
mod token_file;
mod url;
mod worker;

pub use connector::{ConnectorBuilder, UpstreamStatus, WebsocketConnector};
pub use error::{UpstreamError, WebsocketError};
pub use listener::{ClientSnapshot, ListenerBuilder, ListenerLimit, WebsocketListener};
pub use token::{Token, TokenError, Tokens};
pub use token_file::TokensError;
