//! One run of the program of `serve`: the request is its standard input, and its standard output is the answer.
//!
//! The request is written while the answer is read, so the program may do both in any order. The program has a process
//! group of its own. So Ctrl-C lets it finish, and a kill also ends its children.

use std::env;
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::SetOnce;
use tokio::time::sleep;

use crate::command::node::connection::MESSAGE_MAX;

pub(super) struct Program {
    pub(super) path: OsString,
    pub(super) arguments: Vec<OsString>,
    /// The request gets no line feed, and the answer keeps its last one.
    pub(super) is_raw: bool,
    pub(super) timeout: Option<Duration>,
    /// Ends all runs when it is set.
    pub(super) cancelled: SetOnce<()>,
}

/// Why a run has no answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoAnswer {
    /// The file was there when the server started.
    #[error("cannot start: it has gone, or the interpreter after its #! is missing")]
    Missing,
    #[error("cannot start: {0}")]
    Start(io::Error),
    #[error("has failed, with {0}")]
    Status(ExitStatus),
    #[error("has printed more than {MESSAGE_MAX} bytes")]
    TooLong,
    #[error("was killed after {0:?}")]
    Timeout(Duration),
    #[error("was killed, because the time of --grace is up")]
    Cancelled,
    #[error("cannot be watched: {0}")]
    System(#[from] io::Error),
}

/// Checks that a path, or a name in `PATH`, is that of a file that may be run. The error says what to change.
pub(super) fn check_program(name: &OsStr) -> Result<(), String> {
    // Without the variable, the system has folders of its own.
    if env::var_os("PATH").is_none() || which::which(name).is_ok() {
        return Ok(());
    }
    let advice = if name.as_bytes().iter().any(u8::is_ascii_whitespace) {
        "give a command line as separate words, without quotes around it, or after `sh -c`"
    } else {
        "give a name in PATH, or a path such as ./script, with the permission to execute (chmod +x)"
    };
    Err(format!("there is no program {name:?} that may be run: {advice}"))
}

impl Program {
    /// Runs the program to its end, and returns the answer.
    pub(super) async fn answer(&self, request: &[u8]) -> Result<Bytes, NoAnswer> {
        let line_end: &[u8] = if self.is_raw { b"" } else { b"\n" };
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.process_group(0).spawn().map_err(|error| match error.kind() {
            ErrorKind::NotFound => NoAnswer::Missing,
            _ => NoAnswer::Start(error),
        })?;

        let (input, limit) = ([request, line_end].concat(), self.timeout.unwrap_or(Duration::MAX));
        let output = tokio::select! {
            biased;
            output = exchange(&mut child, &input) => output,
            () = sleep(limit) => Err(NoAnswer::Timeout(limit)),
            _ = self.cancelled.wait() => Err(NoAnswer::Cancelled),
        };
        // A child with an id is not reaped yet, so no other group can have that id. It may have left the group itself.
        if let Some(group) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            kill_process_group(group, Signal::KILL).ok();
            child.kill().await?;
        }

        let output = Bytes::from(output?);
        let len = output.trim_suffix(line_end).len();
        if len > MESSAGE_MAX { Err(NoAnswer::TooLong) } else { Ok(output.slice(..len)) }
    }
}

/// Returns the output, when it has ended and the program has succeeded.
async fn exchange(child: &mut Child, input: &[u8]) -> Result<Vec<u8>, NoAnswer> {
    /// The longest answer, its line feed, and a byte that shows an excess.
    const READ_MAX: usize = MESSAGE_MAX + 2;
    let mut stdin = child.stdin.take().expect("the input is a pipe");
    let stdout = child.stdout.take().expect("the output is a pipe");
    let write = async move {
        // A program need not read its request. Its exit status decides.
        stdin.write_all(input).await.ok();
        drop(stdin);
        std::future::pending().await
    };
    let read = async {
        let mut output = Vec::new();
        if stdout.take(READ_MAX as u64).read_to_end(&mut output).await? == READ_MAX {
            return Err(NoAnswer::TooLong);
        }
        let status = child.wait().await?;
        if status.success() { Ok(output) } else { Err(NoAnswer::Status(status)) }
    };
    tokio::select! { never = write => never, output = read => output }
}
