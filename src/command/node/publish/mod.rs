//! `mainspring publish`: sends lines to the subscribers of a topic, on all nodes.
//!
//! Each line that is read is handled by its subscribers, or listed as undelivered. With `--retain`, a line needs no
//! subscriber. The command then never ends with 0, which would claim that each line was handled.
//!
//! | file | has |
//! |---|---|
//! | `list_file.rs`, `undelivered.rs` | the file of the list; the list |
//! | `input.rs` | the lines to send |
//! | `distributor.rs` | the ways to send |
//! | `deadline.rs`, `sending.rs` | the time limit; the waits, and the loop over the lines |

mod deadline;
mod distributor;
mod input;
mod list_file;
mod sending;
mod undelivered;

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use clap::{ArgAction, ValueEnum, value_parser};
use indicatif::{ProgressBar, ProgressStyle};
use mainspring::Engine;
use mainspring::node::{Node, Slow, Topic, TopicError};

use super::connection::{ConnectionArgs, runtime};
use super::early_end::{FAREWELL, OnEarlyEnd};
use super::error::Error;
use super::read_ahead::LINE_MAX;
use crate::command::bar::draw_target;
use crate::command::input::{By, FieldArgs, ProtectedFiles, RecordOptions, Records, Rule};
use crate::command::values::{TimeOrNone, number, size_within, time, time_or_none};
use deadline::Deadline;
use distributor::Distributor;
use input::Input;
use sending::Sending;
use undelivered::List;

/// The most messages that a topic retains.
const RETAIN_MAX: usize = 1 << 24;

/// Send lines to the subscribers of a topic, on this machine and others.
///
/// It waits while there is no subscriber, and ends when every line was handled. An input may be gzip, zstd or UTF-16.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    /// The topic
    topic: String,

    /// Files with lines to send [default: standard input]
    #[arg(value_name = "FILE", value_parser = value_parser!(PathBuf))]
    files: Vec<PathBuf>,

    /// How lines are distributed [default: hash with --key and no --require-pool, otherwise broadcast]
    #[arg(short, long, value_name = "RULE")]
    by: Option<By>,

    #[command(flatten)]
    fields: FieldArgs,

    /// Decode nothing: send the bytes between the line feeds as they are
    #[arg(long, conflicts_with = "encoding")]
    raw: bool,

    /// Give up when no subscriber comes or handles a line for this time, as 5, 200ms or 2m
    ///
    /// The time stands still while the command waits for its input.
    #[arg(short, long, value_name = "TIME", value_parser = time)]
    timeout: Option<Duration>,

    /// Number of subscribers to wait for; with 0, a line that finds none running is undelivered or
    /// retained [default: 1, or 0 with --retain]
    ///
    /// Each worker of a pool counts. The command also waits for all subscribers that already run, and three seconds
    /// for a silent address of --join, or longer for dozens of them. If a member does not answer within half of
    /// --timeout, or else 15 seconds, the command names it, goes on, and exits with 1.
    #[arg(short, long, value_name = "N", value_parser = number(0_usize..))]
    wait_for: Option<usize>,

    /// Keep the last N lines for `mainspring subscribe --retained`, and stay after the input has ended
    ///
    /// The command stays until a signal or --timeout, and never exits with 0. It does not stay after an error of its
    /// input, or if a member has not answered at the start. Only broadcasts without --key are retained, and a worker
    /// of a pool cannot ask for them.
    ///
    /// A line that finds no subscriber does not count as undelivered. A line that a subscriber gets and does not
    /// print is undelivered, and stays retained.
    #[arg(long, value_name = "N", conflicts_with = "key", value_parser = number(1..=RETAIN_MAX))]
    retain: Option<usize>,

    /// Most bytes of the retained lines
    #[arg(long, value_name = "SIZE", requires = "retain", value_parser = size_within(1, 1 << 40))]
    retain_bytes: Option<u64>,

    /// What a subscriber causes that stays too far behind
    ///
    /// A subscriber is slow when it has stayed --unhandled-max bytes behind for --patience. After its input has
    /// ended, the command still waits for the lines that a skipped subscriber holds; --timeout limits that wait.
    #[arg(long, value_name = "RULE", default_value = "wait")]
    slow: OnSlow,

    /// How long a subscriber may stay too far behind before --slow applies
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = time, requires = "slow")]
    patience: Duration,

    /// How long a pool's lines wait after its last worker [default: 10s, or 0 with --wait-for 0]
    ///
    /// A full pool blocks the other subscribers meanwhile. Later lines go to the other subscribers, and are
    /// undelivered until a worker comes, for an hour at most.
    #[arg(long, value_name = "TIME", value_parser = time_or_none)]
    linger: Option<TimeOrNone>,

    /// A pool that gets each broadcast line, however late its workers come; can be repeated
    ///
    /// The pool's lines wait from the start, and only --timeout ends that wait.
    #[arg(long, value_name = "NAME")]
    require_pool: Vec<String>,

    /// File for lines that may not have been handled [default: they are only counted]
    ///
    /// Each line is listed once, as soon as it is known to be undelivered. A broadcast is listed if any subscriber
    /// lacks it. With several subscribers, the file is not in the order of the input.
    ///
    /// The file is emptied when the sending begins; a run that gives up earlier appends to it. If the input is a
    /// pipe and the directory is not writable, the file is emptied at the first undelivered line, or when the run ends.
    /// Do not feed that pipe from the file.
    #[arg(short, long, value_name = "FILE")]
    undelivered: Option<PathBuf>,

    /// Show only errors
    #[arg(short, long, action = ArgAction::SetTrue)]
    quiet: bool,

    #[command(flatten)]
    pub(in crate::command) connection: ConnectionArgs,
}

impl Args {
    fn wait_for(&self) -> usize {
        self.wait_for.unwrap_or_else(|| self.retain.is_none().into())
    }
}

/// The argument of `--slow`.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum OnSlow {
    /// All lines wait for it
    Wait,
    /// It misses lines, which are undelivered
    Skip,
    /// Its subscription ends
    Remove,
}

impl From<OnSlow> for Slow {
    fn from(rule: OnSlow) -> Self {
        match rule {
            OnSlow::Wait => Self::Wait,
            OnSlow::Skip => Self::Skip,
            OnSlow::Remove => Self::Remove,
        }
    }
}

const AFTER_HELP: &str = "\
Distribution (--by):
  broadcast    Every line goes to every subscriber.
  hash         Lines with equal keys go to the same subscriber, as long as the subscribers stay the
               same.
  round-robin  Each line goes to the next subscriber that has a free slot.

A pool (`mainspring subscribe --pool`) counts as one subscriber, and gives each of its lines to one
worker. --key selects that worker, also with --by broadcast. Without a key, it is the worker that
holds the fewest lines.

A line is undelivered if its subscriber ends before it has handled the line. The subscriber may have
printed it all the same. The header of a table is not sent; it begins the file of --undelivered.
After a signal, or a time-out on a pipe, an error names the last line that is sent or listed.
A line above 1 MiB is undelivered, and a line above 16 MiB ends the command.

Examples:
  echo hello | mainspring publish greetings             to every `mainspring subscribe greetings`
  mainspring publish work --key 1 *.log                 equal first words to the same subscriber
  mainspring publish work --jsonl -k user.id e.jsonl.gz by a field of JSON Lines
  mainspring publish work -b broadcast -k 1 jobs        all to an auditor, by key within a pool
  mainspring publish work --timeout 10 -u rest jobs     what does not arrive is in `rest`
  tail -f app.log | mainspring publish logs             each line as it arrives
  ./ticker | mainspring publish ticks --retain 100      the last 100 also to late subscribers
  mainspring publish orders -j 10.0.0.2:7001 --secret-file cluster.secret < orders.txt

Exit codes:
  0    every line was handled
  1    some lines may not have been handled, a member is not reached, or a file cannot be read
  2    wrong usage
  3    the other nodes refuse this one: another secret, or its name is taken
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)";

/// Returns all that has gone wrong. The first error decides the exit code.
pub(crate) fn run(args: &Args) -> Result<(), Vec<Error>> {
    let errors = publish(args).map_err(|error| vec![error])?;
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

fn publish(args: &Args) -> Result<Vec<Error>, Error> {
    let key = args.fields.key();
    let has_key = key.is_some();
    let rule = match args.by {
        // Unlike a broadcast of `route`, this one has a use for a key: in the pools.
        Some(By::Broadcast) => Rule::Broadcast,
        None if !has_key || !args.require_pool.is_empty() => Rule::Broadcast,
        by => Rule::new(by, key).map_err(Error::Input)?,
    };
    if args.retain.is_some() && !matches!(rule, Rule::Broadcast) {
        return Err(Error::Usage("--retain keeps only broadcasts: leave out --by".to_owned()));
    }
    let is_typed = args.files.is_empty() && io::stdin().is_terminal();
    let bar = if args.quiet || is_typed { ProgressBar::hidden() } else { spinner() };
    let warnings = (!args.quiet).then(|| bar.clone());

    // A wrong file is reported before the wait for subscribers.
    let protected = ProtectedFiles::of(args.undelivered.as_deref(), &args.connection.files());
    let records = Records::open(RecordOptions {
        files: &args.files,
        fields: &args.fields,
        is_raw: args.raw,
        line_max: LINE_MAX,
        protected: protected.map_err(Error::Input)?,
        bar: warnings.clone(),
    });
    let records = records.map_err(|error| Error::of_inputs("publish", error))?;
    let undelivered = &Arc::new(List::open(args.undelivered.as_deref(), warnings)?);

    let engine = Engine::new();
    let connection = args.connection.start(&engine, OnEarlyEnd::Close, Vec::new())?;
    let topic = &open_topic(&connection.node, args).map_err(|it| connection.not_opened(it))?;
    let (list, reports) = (undelivered.clone(), topic.undelivered());
    let collector = thread::Builder::new().name("undelivered".to_owned());
    let collector = collector.spawn(move || list.collect(reports)).map_err(Error::System)?;

    let deadline = args.timeout.map(|limit| Deadline::new(limit).into());
    let sending =
        Sending { args, connection: &connection, topic, undelivered, bar: &bar, deadline };
    let input = Input::start(records, undelivered)?;
    let to = if args.retain.is_some() && args.wait_for() == 0 {
        Distributor::Feed(topic.broadcaster())
    } else {
        Distributor::new(&engine, topic, &rule, has_key)
    };
    let errors = runtime()?.block_on(sending.run(input, to));

    // The list tells what the node has lost.
    let early_end = connection.end(FAREWELL).err();
    collector.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    Ok(early_end.into_iter().chain(errors).chain(undelivered.finish()).collect())
}

fn spinner() -> ProgressBar {
    ProgressBar::with_draw_target(None, draw_target()).with_style(ProgressStyle::default_spinner())
}

fn open_topic(node: &Node, args: &Args) -> Result<Topic<Bytes>, TopicError> {
    let mut options = node.topic_options().slow(args.slow.into()).patience(args.patience);
    let linger = args.linger.map(|time| time.0.unwrap_or(Duration::MAX));
    if let Some(time) = linger.or_else(|| (args.wait_for == Some(0)).then_some(Duration::ZERO)) {
        options = options.linger(time);
    }
    if let Some(lines) = args.retain {
        options = options.retain(lines);
    }
    if let Some(bytes) = args.retain_bytes {
        options = options.retain_bytes(bytes.try_into().unwrap_or(usize::MAX));
    }
    for pool in &args.require_pool {
        options = options.require_pool(pool);
    }
    options.open(&args.topic)
}
