//! `mainspring journal append`: stores the lines of standard input.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::value_parser;
use indicatif::ProgressBar;
use mainspring::journal::{
    self, Builder, Codec, Journal, Mirror, RECORD_BYTES_MAX, Raw, Reader, Schema, Stream,
};
use mainspring::{Engine, Sender, Seq};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;

use super::output::spinner;
use super::stream::{self, StreamArgs};
use super::{Error, LINES};
use crate::command::input::why_not_plain;
use crate::command::signal::StopSignals;
use crate::command::terminal::say;
use crate::command::values::{size_within, time_within};

const READ_BYTES: usize = 64 << 10;
/// The lines that can gather while the disk syncs.
const CAPACITY: usize = 1 << 16;
/// After so many bytes, the command waits for the disk. The capacity alone would allow a terabyte of long lines.
const UNSYNCED_BYTES_MAX: usize = 32 << 20;
/// How often a command without input checks whether the journal has failed.
const LOOK: Duration = Duration::from_millis(200);

/// Store the lines of standard input. It ends with 0 only when all of them are on the disk.
///
/// A line is stored as it is, whatever its bytes are, and may have 16 MiB. The lines that have come are synced at once,
/// so the command can run for a long time. An input with the signature of gzip, zstd, UTF-16 or an archive is refused.
///
/// After a signal or an error, it says how many lines are on the disk.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The directory of the journal; it is created if it does not exist
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Size at which a new segment begins
    #[arg(long, value_name = "SIZE", default_value = "64MiB", value_parser = size_within(1, 1 << 31))]
    segment_size: u64,

    /// Store the bytes between the line feeds also if the input is no text
    #[arg(long)]
    raw: bool,

    /// Show only errors
    #[arg(short, long)]
    quiet: bool,

    /// Mirror this NATS stream into the directory, stand by, and read the input only as its writer
    #[arg(long = "stream", value_name = "URL", help_heading = "Stream")]
    url: Option<String>,

    /// The name that `status` shows for this writer [default: the id of the process, and its host]
    #[arg(long, requires = "url", help_heading = "Stream")]
    name: Option<String>,

    /// A standby takes over when this writer has been silent for so long [default: 5s]
    #[arg(long, value_name = "TIME", requires = "url", help_heading = "Stream")]
    #[arg(value_parser = time_within(Duration::from_millis(100), Duration::from_secs(86_400)))]
    lease: Option<Duration>,

    #[command(flatten)]
    stream: StreamArgs,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal append events < events.log
  mainspring subscribe orders | mainspring journal append orders
  mainspring journal append events --stream nats://one,two,three/events < events.log

Exit status: 0 if all lines are on the disk, 1 if not, 2 for wrong usage, and 129, 130 or 143
after a signal. After an early end, the message says how many lines are on the disk.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    // The file of a secret may be a pipe, and a signal has to end the wait for it.
    let stream = args.url.as_ref().map(|url| args.stream.at(url)).transpose()?;
    let signals = StopSignals::catch().map_err(Error::Input)?;
    let builder = match stream {
        Some(stream) => take_over(args, stream, &signals)?,
        None => Journal::open(&args.folder, LINES, Raw)?,
    };
    check_schema(builder.stored_schema())?;

    let before = builder.last();
    let engine = Engine::builder().capacity(CAPACITY).start_after(before).build();
    let engine = engine.map_err(|_| journal::Error::Ahead { last: before })?;
    let (lines, input) = engine.channel();
    let builder = builder.segment_bytes(args.segment_size as u32).input(input, |line| line);
    let journal = builder.start(&engine)?;

    let bar = spinner("lines on the disk", args.quiet);
    let (is_raw, may_warn) = (args.raw, !args.raw && !args.quiet);
    let sending =
        Sending { lines, journal: &journal, count: 0, unsynced_bytes: 0, is_raw, may_warn };
    let sent = sending.run(&signals, &bar);
    let closed = journal.close();
    drop(bar);

    // A failure of the journal is the cause of a send that has failed.
    let stats = journal.stats();
    let count = stats.records - stats.refused;
    let last = closed.map_err(Error::from).and_then(|last| sent.map(|()| last));
    let last = last.map_err(|cause| Error::Stored(count, cause.into()))?;
    if !args.quiet {
        say(format_args!("lines stored: {count}; the last number is {last}"));
    }
    Ok(())
}

fn check_schema(stored: &Schema) -> Result<(), Error> {
    if (&*stored.name, &*stored.codec) == (LINES, Raw.name()) {
        Ok(())
    } else {
        Err(Error::OtherSchema(stored.clone()))
    }
}

/// Stands by until this process is the writer of the stream.
fn take_over(
    args: &Args,
    mut stream: Stream,
    signals: &StopSignals,
) -> Result<Builder<Vec<u8>>, Error> {
    if let Some(lease) = args.lease {
        stream = stream.lease(lease);
    }
    let mirror = Mirror::start(&args.folder, &stream)?;
    let last = stream::wait(&mirror, mirror.caught_up(), signals, args.quiet)?;
    // A claim of a program's journal would delay that program's own standby.
    if last > Seq::ZERO
        && let Ok(reader) = Reader::open_raw(&args.folder, last)
    {
        check_schema(reader.schema())?;
    }

    mirror.stand_by(&args.name.clone().unwrap_or_else(Mirror::default_name));
    if !args.quiet {
        say(format_args!("standing by, at number {last}"));
    }
    let last = stream::wait(&mirror, mirror.claimed(), signals, args.quiet)?;
    if !args.quiet {
        say(format_args!("writing, after number {last}"));
    }
    Ok(mirror.into_journal(LINES, Raw)?)
}

struct Sending<'a> {
    lines: Sender<Vec<u8>>,
    journal: &'a Journal<Vec<u8>>,
    count: u64,
    unsynced_bytes: usize,
    is_raw: bool,
    may_warn: bool,
}

impl Sending<'_> {
    /// Sends the lines until the input ends. After a signal or an error, the last line is left out unless it is whole.
    fn run(mut self, signals: &StopSignals, bar: &ProgressBar) -> Result<(), Error> {
        let mut buffer = vec![0; READ_BYTES];
        let mut line = Vec::new();
        loop {
            let stats = self.journal.stats();
            bar.set_position(stats.records);
            if stats.refused > 0 {
                // The close has the cause.
                return Ok(());
            }
            self.journal.failure().map_or(Ok(()), Err)?;
            let Some(len) = read_input(signals, &mut buffer)? else { continue };
            if len == 0 {
                return if line.is_empty() { Ok(()) } else { self.send(line, false) };
            }

            for part in buffer[..len].split_inclusive(|byte| *byte == b'\n') {
                let text = part.strip_suffix(b"\n");
                line.extend_from_slice(text.unwrap_or(part));
                if line.len() > RECORD_BYTES_MAX {
                    return Err(Error::LongLine(self.count + 1));
                }
                if text.is_some() {
                    self.send(std::mem::take(&mut line), true)?;
                }
            }
        }
    }

    fn send(&mut self, line: Vec<u8>, has_end: bool) -> Result<(), Error> {
        // A journal keeps its records for good, so the command converts nothing, and refuses what needs a conversion.
        if self.count == 0
            && !self.is_raw
            && let Some(why) = why_not_plain(&line)
        {
            return Err(Error::NotText(why));
        }
        if self.may_warn
            && let Some(sign) = sign_of_misreading(&line, self.count == 0, has_end)
        {
            self.may_warn = false;
            say(format_args!(
                "warning: line {} is stored as it is, but {sign}, or give --raw",
                self.count + 1
            ));
        }
        self.count += 1;
        self.unsynced_bytes += line.len();
        if self.unsynced_bytes < UNSYNCED_BYTES_MAX {
            return self.lines.send(line).map_err(|_| journal::Error::Closed.into());
        }
        let seq = self.lines.send_stamped(line).map_err(|_| journal::Error::Closed)?;
        self.journal.wait_for(seq)?;
        self.unsynced_bytes = 0;
        Ok(())
    }
}

/// Returns a sign that a line is not what its file means. Binary messages can look the same, and are stored rightly.
fn sign_of_misreading(line: &[u8], is_first: bool, has_end: bool) -> Option<&'static str> {
    if (is_first && line.contains(&0)) || line.starts_with(&[0]) || line.ends_with(&[0]) {
        return Some("has NUL bytes: convert UTF-16 with iconv");
    }
    let has_lone_returns = is_first && !has_end && line.trim_ascii_end().contains(&b'\r');
    has_lone_returns.then_some("has lines that end in CR alone: convert them with tr")
}

/// Reads from standard input. Returns none if nothing has come for a moment, and fails after a signal.
fn read_input(signals: &StopSignals, buffer: &mut [u8]) -> Result<Option<usize>, Error> {
    let stdin = io::stdin();
    let mut entries = vec![PollFd::new(&stdin, PollFlags::IN)];
    let limit = Timespec::try_from(LOOK).ok();
    if let Some(signal) = signals.poll(&mut entries, limit.as_ref()).map_err(Error::Input)? {
        return Err(Error::Signal(signal));
    }
    if entries[0].revents().is_empty() {
        return Ok(None);
    }
    match rustix::io::read(&stdin, buffer) {
        Err(Errno::INTR | Errno::AGAIN) => Ok(None),
        read => read.map(Some).map_err(|error| Error::Input(error.into())),
    }
}
