//! The errors of `mainspring cat`. The exit codes are nanocat's.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use mainspring::sp;

use crate::command::Failure;

#[derive(Debug)]
pub(crate) enum Error {
    /// A prefix of `--subscribe` has so many bytes, and no message may have.
    LongPrefix(usize),
    /// A file cannot be read.
    File(PathBuf, io::Error),
    /// The socket cannot be set up, or closed in order.
    Socket(sp::Error),
    Send(sp::Error),
    Receive(sp::Error),
    /// The time was up before `--count` messages had come.
    Count {
        received: u64,
        wanted: u64,
    },
    /// All peers were refused, or a message was lost.
    Fault(sp::Fault),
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
            Error::LongPrefix(bytes) => (
                2,
                format!("a prefix of {bytes} bytes matches no message: give a larger --recv-maxsz"),
            ),
            Error::File(path, source) => (2, format!("{}: {source}", path.display())),
            Error::Socket(error) => (3, error.to_string()),
            Error::Send(error) => (3, format!("cannot send: {error}")),
            Error::Receive(error @ sp::Error::ReplyTooLarge) => {
                (3, format!("cannot receive: {error} (see --recv-maxsz)"))
            }
            Error::Receive(error) => (3, format!("cannot receive: {error}")),
            Error::Count { received, wanted } => {
                (3, format!("timed out after {received} of {wanted} messages"))
            }
            Error::Fault(fault) => (3, describe(fault)),
            Error::Output(source) if source.kind() == ErrorKind::BrokenPipe => {
                return Self { code: 141, messages: Vec::new() };
            }
            Error::Output(source) => (1, format!("standard output: {source}")),
        };
        Self { code, messages: vec![message] }
    }
}

/// Names a fault, with the option that mends it.
pub(super) fn describe(fault: sp::Fault) -> String {
    let hint = match fault {
        sp::Fault::TooLarge => " (see --recv-maxsz)",
        sp::Fault::Origin => " (see --allow-origin)",
        _ => "",
    };
    format!("{fault}{hint}")
}
