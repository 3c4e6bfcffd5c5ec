//! One run of the program of `serve`: the request is its standard input, and its standard output is the answer.
//!
//! One thread writes and reads without blocking, so the program may do both in any order. The program has a process
//! group of its own. So Ctrl-C lets it finish, and a kill also ends its children.

use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, fmt};

use bytes::Bytes;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Access, access};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::command::node::connection::MESSAGE_MAX;

/// A silent program is looked at after the first of these times, which doubles up to the second.
const LOOK_MIN: Duration = Duration::from_micros(100);
const LOOK_MAX: Duration = Duration::from_millis(50);

pub(super) struct Program {
    pub(super) path: OsString,
    pub(super) arguments: Vec<OsString>,
    /// The request gets no line feed, and the answer keeps its last one.
    pub(super) is_raw: bool,
    pub(super) timeout: Option<Duration>,
    /// Ends all runs. Relaxed: it orders no other data.
    pub(super) is_cancelled: AtomicBool,
}

/// Why a run has no answer.
#[derive(Debug)]
pub(super) enum NoAnswer {
    Start(io::Error),
    Status(ExitStatus),
    TooLong,
    Timeout(Duration),
    Cancelled,
    System(io::Error),
}

/// The pipes of a running program. Each is none after its end.
struct Pipes<'a> {
    input: Option<ChildStdin>,
    unwritten: &'a [u8],
    output: Option<ChildStdout>,
    answer: Vec<u8>,
}

/// Checks that a path, or a name in `PATH`, is that of a file that may be run. The error says what to change.
pub(super) fn check_program(name: &OsStr) -> Result<(), String> {
    let is_path = name.as_bytes().contains(&b'/');
    let candidates = match env::var_os("PATH") {
        _ if is_path => vec![PathBuf::from(name)],
        Some(all) => env::split_paths(&all).map(|folder| folder.join(name)).collect(),
        // Without the variable, the system has folders of its own.
        None => return Ok(()),
    };
    let files = Vec::from_iter(candidates.iter().filter(|path| path.is_file()));
    if files.iter().any(|file| access(*file, Access::EXEC_OK).is_ok()) {
        return Ok(());
    }
    if let Some(file) = files.first() {
        return Err(format!(
            "{file:?} may not be run: it needs the permission to execute (chmod +x)"
        ));
    }

    let advice = match Path::new(name).metadata() {
        Err(error) if is_path && error.kind() == ErrorKind::PermissionDenied => {
            return Err(format!("{name:?} may not be run: {error}"));
        }
        Ok(found) if is_path && found.is_dir() => ": that is a folder",
        Ok(found) if found.is_file() => " in PATH: write ./ before a file of this folder",
        _ if name.as_bytes().iter().any(u8::is_ascii_whitespace) => {
            ": give a command line as separate words, without quotes around it, or after `sh -c`"
        }
        _ if is_path => "",
        _ => " in PATH",
    };
    Err(format!("there is no program {name:?}{advice}"))
}

impl Program {
    /// Runs the program to its end, and returns the answer.
    pub(super) fn answer(&self, request: &[u8]) -> Result<Bytes, NoAnswer> {
        let line_end: &[u8] = if self.is_raw { b"" } else { b"\n" };
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.process_group(0).spawn().map_err(NoAnswer::Start)?;

        let output = self.exchange(&mut child, &[request, line_end].concat());
        if output.is_err() {
            // The child is not reaped yet, so no other group can have its id. It may have left the group itself.
            kill_process_group(Pid::from_child(&child), Signal::KILL).ok();
            child.kill().ok();
        }
        let status = child.wait()?;
        let output = Bytes::from(output?);
        if !status.success() {
            return Err(NoAnswer::Status(status));
        }

        let len = output.strip_suffix(line_end).map_or(output.len(), <[u8]>::len);
        if len > MESSAGE_MAX { Err(NoAnswer::TooLong) } else { Ok(output.slice(..len)) }
    }

    /// Returns the output, when it has ended and the program has, too.
    fn exchange(&self, child: &mut Child, input: &[u8]) -> Result<Vec<u8>, NoAnswer> {
        let began = Instant::now();
        let mut pipes = Pipes::new(child, input)?;
        let mut look = LOOK_MIN;
        while pipes.output.is_some() || child.try_wait()?.is_none() {
            if self.is_cancelled.load(Ordering::Relaxed) {
                return Err(NoAnswer::Cancelled);
            }
            if let Some(limit) = self.timeout.filter(|limit| began.elapsed() > *limit) {
                return Err(NoAnswer::Timeout(limit));
            }

            look = if pipes.wait(look)? { LOOK_MIN } else { LOOK_MAX.min(2 * look) };
            pipes.write()?;
            pipes.read()?;
        }
        Ok(pipes.answer)
    }
}

impl<'a> Pipes<'a> {
    fn new(child: &mut Child, unwritten: &'a [u8]) -> io::Result<Self> {
        let input = child.stdin.take().expect("the input is a pipe");
        let output = child.stdout.take().expect("the output is a pipe");
        ioctl_fionbio(&input, true)?;
        ioctl_fionbio(&output, true)?;
        Ok(Self { input: Some(input), unwritten, output: Some(output), answer: Vec::new() })
    }

    /// Returns whether a pipe has become ready within the time.
    fn wait(&self, time: Duration) -> io::Result<bool> {
        let input = self.input.iter().map(|pipe| PollFd::new(pipe, PollFlags::OUT));
        let output = self.output.iter().map(|pipe| PollFd::new(pipe, PollFlags::IN));
        let mut pipes: Vec<_> = input.chain(output).collect();
        match poll(&mut pipes, Timespec::try_from(time).ok().as_ref()) {
            Ok(ready) => Ok(ready > 0),
            Err(Errno::INTR) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    fn write(&mut self) -> io::Result<()> {
        let Some(input) = &mut self.input else { return Ok(()) };
        match input.write(self.unwritten) {
            Ok(written) => self.unwritten = &self.unwritten[written..],
            // A program need not read its request. Its exit status decides.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => self.unwritten = &[],
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        if self.unwritten.is_empty() {
            self.input = None;
        }
        Ok(())
    }

    fn read(&mut self) -> Result<(), NoAnswer> {
        let Some(output) = &mut self.output else { return Ok(()) };
        // The longest answer, its line feed, and a byte that shows an excess.
        let free = MESSAGE_MAX + 2 - self.answer.len();
        match output.take(free as u64).read_to_end(&mut self.answer) {
            Ok(read) if read == free => return Err(NoAnswer::TooLong),
            Ok(_) => self.output = None,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

impl From<io::Error> for NoAnswer {
    fn from(error: io::Error) -> Self {
        Self::System(error)
    }
}

impl fmt::Display for NoAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // The file was there when the server started.
            Self::Start(error) if error.kind() == ErrorKind::NotFound => {
                f.write_str("cannot start: it has gone, or the interpreter after its #! is missing")
            }
            Self::Start(error) => write!(f, "cannot start: {error}"),
            Self::Status(status) => write!(f, "has failed, with {status}"),
            Self::TooLong => write!(f, "has printed more than {MESSAGE_MAX} bytes"),
            Self::Timeout(limit) => write!(f, "was killed after {limit:?}"),
            Self::Cancelled => f.write_str("was killed, because the time of --grace is up"),
            Self::System(error) => write!(f, "cannot be watched: {error}"),
        }
    }
}
