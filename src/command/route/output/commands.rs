//! The processes of `--exec`: one shell for each receiver, and a thread that watches it.
//!
//! ```text
//!  a writer thread ──▶ pipe ──▶ sh -c COMMAND ──▶ pipe ──▶ the watcher ──▶ standard output, whole lines
//!                       └───────── what the command left unread ──┘
//! ```
//!
//! A write to a pipe succeeds as long as the pipe has space, so it does not show that the command reads. The watcher
//! keeps the reading end open, and reads from it after the command has ended. Any byte there means that the command
//! ended early, however short the input is. The watcher then closes the pipe, and further writes fail.
//!
//! The watcher holds the lock of standard output only while it writes. If it held the lock until a line ends, it could
//! wait for a command whose input waits behind another command.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeReader, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicUsize, Ordering};

use memchr::{memmem, memrchr};
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::writer::{Output, OutputReport};
use crate::command::input::Quotes;
use crate::command::route::args::Args;
use crate::command::route::error::{CommandFailure, Error};
use crate::command::route::stop::StopNotifier;

/// The first bytes of gzip, zstd, xz and bzip2. Mixing such outputs at their line feeds would destroy them.
const COMPRESSED: [&[u8]; 4] = [b"\x1f\x8b\x08", b"\x28\xb5\x2f\xfd", b"\xfd7zXZ", b"BZh91AY"];

/// What all commands of a run share.
pub(crate) struct Commands<'a> {
    script: &'a OsStr,
    args: &'a Args,
    /// After a failed write, its error.
    stdout: Mutex<io::Result<File>>,
    /// Commands that have failed. Relaxed: it orders no other data.
    failures: AtomicUsize,
}

/// A command that runs.
pub(crate) struct Process {
    child: Child,
    /// The command's own end of its standard input.
    input: PipeReader,
    output: PipeReader,
}

/// The standard output of a command. It ends when the command has failed, even if a background process keeps it open.
struct CommandOutput<'a> {
    pipe: PipeReader,
    child: &'a mut Child,
}

impl Read for CommandOutput<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        const SILENCE: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };
        let mut has_failed = false;
        loop {
            match poll(&mut [PollFd::new(&self.pipe, PollFlags::IN)], Some(&SILENCE)) {
                // The pipe was empty after the failure, so nothing of the command's own output is lost.
                Ok(0) if has_failed => return Ok(0),
                Ok(0) => has_failed = self.child.try_wait()?.is_some_and(|end| !end.success()),
                Ok(_) => return self.pipe.read(buffer),
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

impl<'a> Commands<'a> {
    /// The descriptors that stay open for each command.
    pub(crate) const DESCRIPTORS: usize = 3;

    pub(crate) fn new(script: &'a OsStr, args: &'a Args, stdout: File) -> Self {
        Self { script, args, stdout: Mutex::new(Ok(stdout)), failures: AtomicUsize::new(0) }
    }

    /// Starts the command of the receiver with this number, counted from 1.
    pub(crate) fn start(&self, number: usize) -> io::Result<(Output, Process)> {
        let number = number.to_string();
        let ((input, to_command), (output, from_command)) = (io::pipe()?, io::pipe()?);
        let child = Command::new("/bin/sh")
            .arg("-c")
            .arg(fill_in(self.script.as_bytes(), &number))
            .env("MAINSPRING_RECEIVER", &number)
            .env("MAINSPRING_RECEIVERS", self.args.receivers.to_string())
            .stdin(input.try_clone()?)
            .stdout(from_command)
            .spawn()?;
        Ok((Output::Command(OwnedFd::from(to_command).into()), Process { child, input, output }))
    }

    /// Passes on the output of a command, and waits for its end. A failure stops the run, unless it is to keep going.
    pub(crate) fn watch(
        &self,
        process: Process,
        stop: &StopNotifier,
    ) -> Result<(), CommandFailure> {
        let Process { mut child, mut input, output } = process;
        let passed = self.pass_on(CommandOutput { pipe: output, child: &mut child }, stop);
        let mut wait = || {
            let status = child.wait()?;
            if !status.success() {
                return Err(CommandFailure::Status(status));
            }
            if input.read(&mut [0])? > 0 { Err(CommandFailure::EndedEarly) } else { Ok(()) }
        };
        let result = passed.and_then(|()| wait());
        if result.is_err() {
            let failures = self.failures.fetch_add(1, Ordering::Relaxed) + 1;
            if !self.args.keep_going || failures == self.args.receivers {
                stop.notify();
            }
        }
        drop(input);
        // A command whose output was refused may still run.
        child.wait()?;
        result
    }

    /// Copies `output` to standard output. The output of a single command cannot mix, and may have any bytes.
    fn pass_on(&self, output: impl Read, stop: &StopNotifier) -> Result<(), CommandFailure> {
        let mut output = BufReader::with_capacity(32 << 10, output);
        let head = output.fill_buf()?;
        if self.args.receivers > 1 && COMPRESSED.iter().any(|start| head.starts_with(start)) {
            return Err(CommandFailure::Compressed);
        }
        let mut line = Vec::new();
        let mut quotes = self.args.output_quotes();
        while let bytes @ [_, ..] = output.fill_buf()? {
            let whole = match (self.args.receivers, &mut quotes) {
                (1, _) => bytes.len(),
                (_, Some(quotes)) => whole_records(bytes, quotes),
                (_, None) => memrchr(b'\n', bytes).map_or(0, |at| at + 1),
            };
            if whole > 0 {
                self.print([&std::mem::take(&mut line), &bytes[..whole]], stop)?;
            }
            line.extend_from_slice(&bytes[whole..]);
            // A quote that stays open for so long shows that the output is no table.
            if line.len() as u64 > self.args.max_line
                && let Some(at) = memrchr(b'\n', &line)
            {
                quotes = None;
                self.print([line.drain(..=at).as_slice(), b""], stop)?;
            }
            if line.len() as u64 > self.args.max_line {
                return Err(CommandFailure::LineTooLong);
            }
            let read = bytes.len();
            output.consume(read);
        }
        let last = line.trim_suffix(b"\n");
        if line.is_empty() { Ok(()) } else { self.print([last, b"\n"], stop) }
    }

    fn print(&self, parts: [&[u8]; 2], stop: &StopNotifier) -> Result<(), CommandFailure> {
        let mut stdout = self.stdout.lock();
        if let Ok(file) = &mut *stdout
            && let Err(error) = parts.iter().try_for_each(|part| file.write_all(part))
        {
            *stdout = Err(error);
            stop.notify();
        }
        if stdout.is_ok() { Ok(()) } else { Err(CommandFailure::OutputLost) }
    }

    /// Adds to each report how its command ended. Returns the error of standard output, if it has failed.
    pub(crate) fn finish(
        self,
        ends: Vec<Result<(), CommandFailure>>,
        reports: &mut [OutputReport],
    ) -> Option<Error> {
        for (index, (end, report)) in ends.into_iter().zip(reports).enumerate() {
            if let Err(failure) = end {
                report.output = failure.to_string();
                report.error = Some(Error::Command { receiver: index + 1, failure });
            }
        }
        self.stdout.into_inner().err().map(|source| Error::of_stdout(source, self.args.quiet))
    }
}

/// Returns the length of `bytes` up to the last line end outside of quotes.
fn whole_records(bytes: &[u8], quotes: &mut Quotes) -> usize {
    let ends = (1..).zip(bytes).filter(|&(_, &byte)| !quotes.hide(byte) && byte == b'\n');
    ends.last().map_or(0, |(end, _)| end)
}

/// Replaces each `{}` by `number`. Nothing of the inputs becomes part of a command.
fn fill_in(mut script: &[u8], number: &str) -> OsString {
    let mut filled = Vec::new();
    while let Some(at) = memmem::find(script, b"{}") {
        filled.extend_from_slice(&script[..at]);
        filled.extend_from_slice(number.as_bytes());
        script = &script[at + 2..];
    }
    filled.extend_from_slice(script);
    OsString::from_vec(filled)
}
