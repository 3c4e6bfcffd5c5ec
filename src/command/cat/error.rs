//! The errors of `mainspring cat`. The exit codes are nanocat's.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use mainspring::sp;

use crate::command::Failure;

#[derive(Debug)]
pub(crate) enum Error {
    /// A file cannot be read.
    File(PathBuf, io::Error),
    /// The socket cannot be set up, or closed in order.
    Socket(sp::Error),
    Send(sp::Error),
    Receive(sp::Error),
    /// Standard output cannot be written.
    Output(io::Error),
}

impl From<sp::Error> for Error {
    fn from(error: sp::Error) -> Self {
        Self::Socket(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (code, message) = match error {
            Error::File(path, source) => (2, format!("{}: {source}", path.display())),
            Error::Socket(error) => (3, error.to_string()),
            Error::Send(error) => (3, format!("cannot send: {error}")),
            Error::Receive(error) => (3, format!("cannot receive: {error}")),
            Error::Output(source) if source.kind() == ErrorKind::BrokenPipe => {
                return Self { code: 141, messages: Vec::new() };
            }
            Error::Output(source) => (1, format!("standard output: {source}")),
        };
        Self { code, messages: vec![message] }
    }
}
