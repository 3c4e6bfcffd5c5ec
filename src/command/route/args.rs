//! The arguments of `mainspring route`, and what follows from them.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::thread;

use clap::{ArgAction, value_parser};

use super::error::Error;
use super::format::Format;
use crate::command::input::{By, FieldArgs, Quotes, Rule, Selector, Splitter, Warnings};
use crate::command::values::{number, size_within};

const MIB: u64 = 1 << 20;
/// A line stores its place in the buffer in 32 bits.
const LINE_MAX: u64 = 1024 * MIB;

/// The bounds for the usual size of a buffer. A buffer is larger only for a longer line.
const CHUNK_MIN: usize = 4 << 10;
const CHUNK_MAX: usize = 256 << 10;

/// Bytes of all write buffers together, and of one at most.
const WRITE_BUFFERS: usize = 32 << 20;
const WRITE_BUFFER_MAX: usize = 256 << 10;
/// Half of what a pipe holds: the command still has lines while the next write waits.
const COMMAND_BUFFER: usize = 32 << 10;

/// One reader cannot keep more threads busy with files. Threads that feed commands mostly wait.
const FILE_THREADS_MAX: usize = 4;
const COMMAND_THREADS_MAX: usize = 8;

/// Split lines or CSV records by a key: equal keys reach the same file or command, in order.
///
/// Every line gets the next sequence number: 1, 2, 3 and so on over all files. It goes to one
/// receiver, or to all. Files are read one after the other, and pipes side by side. An input may be
/// gzip, zstd or UTF-16.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    /// Files to read; `-` is standard input [default with any option: standard input, if no terminal]
    #[arg(value_name = "FILE", value_parser = value_parser!(PathBuf))]
    files: Vec<PathBuf>,

    /// Number of receivers: each has a file in DIR or a command; otherwise they share standard output
    ///
    /// There can be 1,024. Each input and output file takes a file descriptor, and each command takes three. The run
    /// raises the soft limit on open files, or names the hard one.
    #[arg(short = 'n', long, value_name = "N", default_value = "1", value_parser = number(1..=1024_usize))]
    pub(super) receivers: usize,

    /// How lines are distributed [default: hash with --key, otherwise round-robin]
    #[arg(short, long, value_name = "RULE")]
    pub(super) by: Option<By>,

    #[command(flatten)]
    pub(super) fields: FieldArgs,

    /// Feed each receiver's lines to a shell command; {} is the receiver's number, from 1
    ///
    /// If a command fails or leaves input unread, the other commands still get the lines that were already read. The
    /// summary counts the lines that were written to a command's pipe, which a failed command may not have read.
    ///
    /// The output of a single command is passed on unchanged. Several commands must print text, in lines of at most
    /// --max-line; compressed output is an error. With --csv and --tsv, each command gets the header, and a printed
    /// record with quoted line breaks stays whole. The commands write to standard error directly.
    ///
    /// The run waits for a background process that keeps a command's standard output open. If the command has
    /// failed, that wait ends after a few seconds without output.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["out", "force"])]
    pub(super) exec: Option<OsString>,

    /// Feed the other commands to the end if one fails; its lines are dropped
    #[arg(long, requires = "exec", conflicts_with = "out")]
    pub(super) keep_going: bool,

    /// Directory for the outputs, receiver-0001.tsv and so on [default: standard output]
    ///
    /// Plain lines go to .txt files, or to .csv, .tsv or .jsonl files with the option of that name. The format json
    /// writes .jsonl files.
    #[arg(short, long, value_name = "DIR")]
    pub(super) out: Option<PathBuf>,

    /// Replace the files of an earlier run in DIR
    ///
    /// These are receiver-NNNN.tsv and .jsonl; with --csv, --tsv, --jsonl or --format plain also .csv and .txt. A
    /// run that cannot start leaves them as they were.
    #[arg(short, long, requires = "out", action = ArgAction::SetTrue)]
    pub(super) force: bool,

    /// How a line is written [default: plain with --exec, --csv, --tsv and --jsonl, otherwise tsv]
    #[arg(long, value_name = "FORMAT")]
    format: Option<Format>,

    /// Write one JSON object a line, as --format json does; --jsonl reads JSON
    #[arg(long, conflicts_with = "format")]
    json: bool,

    /// Read also pipes one after the other, so that the same input gives the same outputs
    #[arg(long)]
    in_order: bool,

    /// Show only errors: no progress, no warnings and no summary
    #[arg(short, long, action = ArgAction::SetTrue)]
    pub(super) quiet: bool,

    /// Maximum number of input files that are open at once
    #[arg(long, value_name = "N", default_value = "64", value_parser = number(1..=65_536_usize))]
    pub(super) open: usize,

    /// Maximum length of a line, in bytes
    ///
    /// It also applies to a record of a table, and can be 1 GiB at most.
    #[arg(long, value_name = "SIZE", default_value = "16MiB", value_parser = size_within(1, LINE_MAX))]
    pub(super) max_line: u64,

    /// Maximum size of all lines in memory; a longer line is sent alone
    ///
    /// The write buffers take up to 32 MiB more. Each open zstd input also needs its window, which mostly has 2 to 8
    /// MiB, and at most 128 MiB.
    #[arg(long, value_name = "SIZE", default_value = "64MiB", value_parser = size_within(MIB / 16, 1 << 40))]
    pub(super) memory: u64,
}

const AFTER_HELP: &str = "\
A SIZE is in bytes, KiB, MiB or GiB: 512K and 512KiB are 524288.

Input, as recognized by its first 4 KiB:
  UTF-16      It needs a byte order mark, or --encoding.
  gzip, zstd  Damaged data is an error. Zero padding is skipped behind a checksum.
  a hole      NUL bytes before the text, as logrotate's copytruncate leaves them, are skipped with a
              warning, however many they are. Line 1 can then be the rest of a line.
  CRLF        The CR stays, and is never part of a key. In a table, a CR alone becomes LF.
              A log whose lines end in CR alone is refused with --jsonl, --exec or --format plain,
              and otherwise gets a warning.
  not text    Other NUL bytes, zip, xz and UTF-32 are refused. With --encoding utf-8 they pass, and
              so does a hole.

Distribution (--by):
  hash         Lines with equal keys go to the same receiver, in every run, as long as --receivers
               stays the same.
  round-robin  Each line goes to the next receiver, over all files. Counts differ by at most one.
  broadcast    Every line goes to every receiver with one sequence number: all outputs are equal.
               With more than one receiver it needs --out or --exec. The slowest limits the speed.

Output (--format):
  plain  The lines as they were, without a byte order mark. Converted text is UTF-8.
  tsv    Sequence number, file, line number and text, separated by tabs. The text comes last and is
         unchanged. In a file name, tab, newline, return and backslash are \\t, \\n, \\r and \\\\.
  json   {\"seq\":1,\"file\":\"a.log\",\"line\":1,\"text\":\"...\"}, one object per line.
         The CR of a CRLF is left out.
         A line that is not UTF-8 has \"base64\" instead of \"text\".
         A file name that is not UTF-8 has \"file_base64\" instead of \"file\".

  A terminal gets control characters as escapes, such as \\u{1b}. A pipe or file gets every byte.
  The sequence numbers are one order over all files. The lines of a pipe come between those of other
  inputs as they arrive; only --in-order fixes that.
  Sequence numbers rise in each output, also if several receivers share standard output.
  A header has the sequence number 0. A last line without a line feed gets one.
  A line waits in a write buffer for 50 ms at most, plus 1 ms for each output.

Commands (--exec):
  /bin/sh runs COMMAND once for each receiver, with the lines on its standard input. {} and
  $MAINSPRING_RECEIVER are the receiver's number, from 1 to $MAINSPRING_RECEIVERS. The standard
  output of the commands is passed on in whole lines. Every {} is replaced, also in quotes: write
  { } for jq, and -I % for xargs. Ctrl-C also ends the commands, which lose what they have not
  written; SIGTERM to route alone lets them finish.

Summary, at the end, on standard error:
  messages, bytes  lines in the receiver's output, and their length in the input files
  last seq         the sequence number of the last of them
  clock            the output has every line for this receiver up to this sequence number
  total            what was written; a broadcast counts each line once for each receiver
  Summary and progress bar are hidden if standard output is a pipe and standard error a terminal.

Examples:
  mainspring route -n 8 -k customer --csv -o parts orders.csv      CSV files, each with the header
  mainspring route -n 4 -k 1 --exec './worker --shard {}' *.log    four processes
  mainspring route -n 4 -k user.id --jsonl -o parts events.jsonl   by a field of JSON Lines
  zcat old.gz | mainspring route -n 4 -k 2 --exec 'gzip > part-{}.gz'
  mainspring route -n 4 -k 1 --format plain -o parts *.log         four logs, lines as they were
  mainspring route a.log b.log                          number both files, to standard output
  mainspring route -n 4 --key 1 --out parts *.log       four files; equal first words share a file
  mainspring route -n 2 -k 3,4 -d : -o parts users      by the third and fourth field
  mainspring route -n 3 --by broadcast -o copies *.log  three files, each with all lines
  mainspring route -n 4 -k 1 *.log > all.tsv            one file, with a summary for each of four
  tail -f app.log | mainspring route - --format json    each line as it arrives

Exit codes:
  0    every line was written
  1    a file cannot be read or written, an input is refused, or a command fails or ends early.
       The run stops there, and the summary shows what is in the outputs. Or the written lines are
       not the lines that were sent, which would be a bug in mainspring
  2    wrong usage
  129  hung up (SIGHUP)
  130  interrupted (Ctrl-C)
  143  terminated (SIGTERM). After each signal the lines that were already read are still written;
       a second Ctrl-C, or a second SIGTERM, ends the run at once. An ignored SIGINT or SIGHUP stays
       ignored
  141  the reader of standard output has closed it, as `head` does. There is no summary, because it
       is not known how much the reader took";

/// How the run divides its memory.
#[derive(Clone, Copy, Debug)]
pub(super) struct MemoryPlan {
    /// Inputs that are open at once.
    pub(super) open_inputs: usize,
    /// Bytes of a usual buffer.
    pub(super) chunk: usize,
    /// Bytes of all buffers that the pool lends.
    pub(super) pool: usize,
    /// Bytes of an output's write buffer.
    pub(super) write_buffer: usize,
}

impl Args {
    /// The inputs. A bare `mainspring route`, or one at a terminal, is a question and must not wait for lines.
    pub(super) fn paths(&self) -> Result<Vec<PathBuf>, Error> {
        let has_option = std::env::args_os().skip(2).any(|argument| argument != "--");
        match self.files[..] {
            [] if has_option && !io::stdin().is_terminal() => Ok(vec!["-".into()]),
            [] => Err(Error::NoInput),
            _ => Ok(self.files.clone()),
        }
    }

    pub(super) fn splitter(&self, warnings: Warnings) -> Result<Splitter, Error> {
        let rule = Rule::new(self.by, self.fields.key())?;
        if matches!(rule, Rule::Broadcast) && self.outputs() < self.receivers {
            return Err(Error::BroadcastWithoutOut { receivers: self.receivers });
        }
        let syntax = self.fields.syntax(&warnings)?;
        let (selector, max_line) = (Selector::new(rule, self.receivers), self.max_line as usize);
        Ok(Splitter { syntax, selector, max_line, needs_text: self.needs_text(), warnings })
    }

    pub(super) fn reads_csv_as_words(&self) -> bool {
        self.fields.reads_csv_as_words(&self.files)
    }

    /// Finds the records in the output of a command, if its input has quoted fields.
    pub(super) fn output_quotes(&self) -> Option<Quotes> {
        let options = self.fields.table_options().ok()?;
        let is_table = self.fields.is_table() && self.format() == Format::Plain;
        (is_table && options.has_quotes).then(|| Quotes::new(options.separator))
    }

    /// Whether the lines stay as they were, or have fields that need text.
    pub(super) fn needs_text(&self) -> bool {
        self.fields.needs_text() || self.exec.is_some() || self.format == Some(Format::Plain)
    }

    pub(super) fn format(&self) -> Format {
        let default = if self.needs_text() { Format::Plain } else { Format::Tsv };
        if self.json { Format::Json } else { self.format.unwrap_or(default) }
    }

    /// The extension of the output files.
    pub(super) fn extension(&self) -> &'static str {
        match self.format() {
            Format::Json => "jsonl",
            Format::Plain if self.fields.jsonl => "jsonl",
            Format::Plain if self.fields.table.csv => "csv",
            Format::Plain if !self.fields.table.tsv => "txt",
            Format::Plain | Format::Tsv => "tsv",
        }
    }

    /// The extensions of an earlier run's files. A `.csv` or `.txt` beside numbered lines may be the user's own work.
    pub(super) fn earlier_extensions(&self) -> &'static [&'static str] {
        if self.needs_text() { &["tsv", "jsonl", "csv", "txt"] } else { &["tsv", "jsonl"] }
    }

    /// Standard output is one output for all receivers.
    fn outputs(&self) -> usize {
        if self.out.is_some() || self.exec.is_some() { self.receivers } else { 1 }
    }

    pub(super) fn writer_threads(&self) -> usize {
        // The reader has one core.
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let for_files = (cores - 1).clamp(1, FILE_THREADS_MAX);
        self.outputs().min(if self.exec.is_some() { COMMAND_THREADS_MAX } else { for_files })
    }

    /// Each open input may keep a partial line of up to one chunk. At most half of `--memory` is for these, and the
    /// pool lends the rest. If `--memory` is very small, fewer inputs are open than `--open` allows.
    pub(super) fn memory_plan(&self) -> MemoryPlan {
        let memory = self.memory as usize;
        let open = if self.in_order { 1 } else { self.open };
        let open_inputs = open.min(self.files.len()).min(memory / (2 * CHUNK_MIN)).max(1);
        let chunk = (memory / (2 * open_inputs)).clamp(CHUNK_MIN, CHUNK_MAX);
        let pool = memory - open_inputs * chunk;
        let largest = if self.exec.is_some() { COMMAND_BUFFER } else { WRITE_BUFFER_MAX };
        let write_buffer = largest.min(1 << (WRITE_BUFFERS / self.outputs()).ilog2());
        MemoryPlan { open_inputs, chunk, pool, write_buffer }
    }
}
