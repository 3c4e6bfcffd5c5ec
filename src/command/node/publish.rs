//! `mainspring publish`: sends lines to the subscribers of a topic, on all nodes.

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::builder::RangedU64ValueParser;
use clap::{ArgAction, value_parser};
use indicatif::ProgressBar;
use mainspring::node::{Node, Topic, Undelivered};
use mainspring::{Broadcaster, Engine, GroupTarget, Outbox, Receiver};
use parking_lot::Mutex;

use super::connection::{Connection, ConnectionArgs, FAREWELL, OnEarlyEnd};
use super::error::Error;
use super::lines::Lines;
use super::members::find_others;
use crate::command::digits::group_digits;
use crate::command::route::{By, KeyField, Rule, parse_delimiter};

/// The longest line: what a topic allows.
const LINE_MAX: usize = 1 << 20;
/// After this time without a subscriber, the user is told what the command waits for.
const PATIENCE: Duration = Duration::from_secs(3);

/// Send lines to the subscribers of a topic, on this machine and others.
///
/// It waits for the first subscriber, and ends when every line was handled.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    /// The topic
    topic: String,

    /// Files with lines to send [default: standard input]
    #[arg(value_name = "FILE", value_parser = value_parser!(PathBuf))]
    files: Vec<PathBuf>,

    /// How lines are distributed [default: hash with --key, otherwise broadcast]
    #[arg(short, long, value_name = "RULE")]
    by: Option<By>,

    /// The field whose hash selects the subscriber, counted from 1
    ///
    /// Lines with equal keys go to the same subscriber, from whichever node they are sent. If a line
    /// lacks the field, its key is empty.
    #[arg(short, long, value_name = "FIELD",
          value_parser = RangedU64ValueParser::<usize>::new().range(1..=1_000_000))]
    key: Option<usize>,

    /// The character between fields (`\t` is a tab) [default: any number of spaces and tabs]
    #[arg(short, long, value_name = "C", requires = "key", value_parser = parse_delimiter)]
    delimiter: Option<String>,

    /// Number of subscribers to wait for; with 0, lines are sent even without a subscriber
    #[arg(short, long, value_name = "N", default_value = "1")]
    wait_for: usize,

    /// File for lines that may not have been handled [default: they are only counted]
    #[arg(short, long, value_name = "FILE")]
    undelivered: Option<PathBuf>,

    /// Show only errors
    #[arg(short, long, action = ArgAction::SetTrue)]
    quiet: bool,

    #[command(flatten)]
    connection: ConnectionArgs,
}

const AFTER_HELP: &str = "\
Distribution (--by):
  broadcast    Every line goes to every subscriber.
  hash         Lines with equal keys go to the same subscriber, as long as the subscribers stay the
               same.
  round-robin  Each line goes to the next subscriber that has room.

A line is undelivered if its subscriber ends before it has handled the line. The subscriber may have
printed it all the same.

Examples:
  echo hello | mainspring publish greetings             to every `mainspring subscribe greetings`
  mainspring publish work --key 1 *.log                 equal first words to the same subscriber
  tail -f app.log | mainspring publish logs             each line as it arrives
  mainspring publish orders -j 10.0.0.2:7001 --secret-file cluster.secret < orders.txt

Exit codes:
  0    every line was handled
  1    some lines may not have been handled, or a file cannot be read
  2    wrong usage
  3    the other nodes refuse this one: another secret, or its name is taken
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM)";

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let key = args.key.map(|field| KeyField { field, delimiter: args.delimiter.clone() });
    let by = args.by.or_else(|| key.is_none().then_some(By::Broadcast));
    let rule = Rule::new(by, key).map_err(|error| Error::Usage(error.to_string()))?;
    // A wrong name is reported before the wait for subscribers. Opening could block: the file may be a pipe.
    for path in args.files.iter().filter(|path| *path != Path::new("-")) {
        path.metadata()
            .map_err(|source| Error::File { name: path.display().to_string(), source })?;
    }
    let undelivered = args.undelivered.as_deref().map(create).transpose()?;
    let engine = Engine::new();
    let connection = args.connection.start(&engine, OnEarlyEnd::Exit)?;
    let topic = connection.node.topic::<Bytes>(&args.topic).map_err(Error::Topic)?;
    let undelivered = collect_undelivered(topic.undelivered(), undelivered)?;
    let undelivered = Arc::new(Mutex::new(Some(undelivered)));
    // If the command is interrupted, it says what is undelivered all the same.
    let collecting = undelivered.clone();
    connection.before_exit(move || {
        if let Some(Err(error)) = collecting.lock().take().map(join) {
            writeln!(io::stderr(), "error: {error}").ok();
        }
    });
    wait_for_subscribers(&connection.node, &topic, args);
    let sent = send_files(args, &engine, &topic, &rule);
    // What was sent before an error is sent all the same.
    topic.flush().wait();
    let ended = connection.end(FAREWELL);
    let undelivered = undelivered.lock().take().map_or(Ok(()), join);
    sent.and(ended).and(undelivered)
}

fn create(path: &Path) -> Result<(String, File), Error> {
    let name = path.display().to_string();
    match File::create(path) {
        Ok(file) => Ok((name, file)),
        Err(source) => Err(Error::File { name, source }),
    }
}

fn wait_for_subscribers(node: &Node, topic: &Topic<Bytes>, args: &Args) {
    let mut waiting = topic.wait_for_subscribers(args.wait_for);
    let found = waiting.wait_timeout(PATIENCE).unwrap_or_else(|| {
        if !args.quiet {
            let name = &args.topic;
            writeln!(io::stderr(), "note: waiting for a subscriber of {name:?}").ok();
        }
        waiting.wait()
    });
    // Only what ends the command early ends the wait, too.
    found.unwrap_or_else(|_| Connection::wait_for_exit());
    if args.wait_for > 0 {
        // Subscribers that run already get the first line, too, however late their nodes connect.
        let topics = find_others(node).into_iter().flat_map(|node| node.topics);
        let running = topics.filter(|it| it.name == args.topic).map(|it| it.subscriptions).sum();
        topic.wait_for_subscribers(running).wait_timeout(PATIENCE);
    }
}

// ── sending ────────────────────────────────────────────────────────────────────────────────────────────────

/// Sends lines by a rule.
enum Distributor {
    ToAll(Broadcaster<Bytes>),
    ByKey(Outbox, GroupTarget<Bytes>, KeyField),
    InTurn(Outbox, GroupTarget<Bytes>),
}

impl Distributor {
    fn new(engine: &Engine, topic: &Topic<Bytes>, rule: &Rule) -> Result<Self, Error> {
        let outbox = || {
            let mut outbox = engine.outbox();
            let target = outbox.add_group(topic.group());
            target.map(|target| (outbox, target)).map_err(|_| Error::Alone)
        };
        Ok(match rule {
            Rule::Broadcast => Self::ToAll(topic.broadcaster()),
            Rule::Hash(key) => {
                let (outbox, target) = outbox()?;
                Self::ByKey(outbox, target, key.clone())
            }
            Rule::RoundRobin => {
                let (outbox, target) = outbox()?;
                Self::InTurn(outbox, target)
            }
        })
    }

    /// Returns the line if there is no subscriber for it.
    fn send(&mut self, line: Bytes) -> Result<(), Bytes> {
        let sent = match self {
            Self::ToAll(all) => all.send(line),
            Self::ByKey(outbox, target, key) => {
                let found = line.slice_ref(key.find(&line));
                outbox.send_keyed(*target, &found[..], line)
            }
            Self::InTurn(outbox, target) => outbox.send_next(*target, line),
        };
        sent.map_err(|error| error.value)
    }
}

fn send_files(
    args: &Args,
    engine: &Engine,
    topic: &Topic<Bytes>,
    rule: &Rule,
) -> Result<(), Error> {
    let mut distributor = Distributor::new(engine, topic, rule)?;
    let mut progress = Progress::new(args.quiet);
    let mut send = |name: &str, input: &mut dyn Read| -> Result<(), Error> {
        let mut lines = Lines::new(input, LINE_MAX);
        let failed = |source| Error::File { name: name.to_owned(), source };
        while let Some(mut line) = lines.next_line().map_err(failed)? {
            progress.count();
            // All subscribers have gone: waits for another one.
            while let Err(returned) = distributor.send(line) {
                line = returned;
                let found = topic.wait_for_subscribers(1).wait();
                found.unwrap_or_else(|_| Connection::wait_for_exit());
            }
        }
        Ok(())
    };
    if args.files.is_empty() {
        send("standard input", &mut io::stdin())?;
    }
    for path in &args.files {
        let name = path.display().to_string();
        match File::open(path) {
            Ok(mut file) => send(&name, &mut file)?,
            Err(_) if name == "-" => send("standard input", &mut io::stdin())?,
            Err(source) => return Err(Error::File { name, source }),
        }
    }
    Ok(())
}

/// Counts lines, and shows them if standard error is a terminal.
struct Progress {
    bar: ProgressBar,
    lines: u64,
    began: Instant,
}

impl Progress {
    fn new(is_quiet: bool) -> Self {
        let is_shown = !is_quiet && io::stderr().is_terminal() && !io::stdin().is_terminal();
        let bar = if is_shown { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
        Self { bar, lines: 0, began: Instant::now() }
    }

    fn count(&mut self) {
        self.lines += 1;
        if self.lines.is_multiple_of(10_000) && !self.bar.is_hidden() {
            let rate = self.lines as f64 / self.began.elapsed().as_secs_f64();
            let (lines, rate) = (group_digits(self.lines), group_digits(rate as u64));
            self.bar.set_message(format!("{lines} lines, {rate} a second"));
            self.bar.tick();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

// ── what is undelivered ────────────────────────────────────────────────────────────────────────────────────

/// How many lines are undelivered, and why the last one is.
type Collected = Result<Option<(u64, String)>, Error>;

/// Counts what is undelivered, and writes it to the file. Ends when the node has left.
fn collect_undelivered(
    mut undelivered: Receiver<Undelivered<Bytes>>,
    file: Option<(String, File)>,
) -> Result<JoinHandle<Collected>, Error> {
    let collect = move || {
        let (mut lines, mut last) = (0, None);
        let mut output = file.map(|(name, file)| (name, BufWriter::new(file)));
        for (_, Undelivered { message, reason, .. }) in undelivered.messages() {
            (lines, last) = (lines + 1, Some(reason));
            if let Some((name, output)) = &mut output {
                let written = output.write_all(&message).and_then(|()| output.write_all(b"\n"));
                written.map_err(|source| Error::File { name: name.clone(), source })?;
            }
        }
        if let Some((name, mut output)) = output {
            output.flush().map_err(|source| Error::File { name, source })?;
        }
        Ok(last.map(|reason| (lines, reason.to_string())))
    };
    thread::Builder::new().name("undelivered".to_owned()).spawn(collect).map_err(Error::System)
}

/// Waits for the end of the thread. The error says how many lines are undelivered.
fn join(undelivered: JoinHandle<Collected>) -> Result<(), Error> {
    // A panic in the thread is a mistake of the command: pass it on.
    match undelivered.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))? {
        Some((lines, reason)) => Err(Error::Undelivered { lines, reason }),
        None => Ok(()),
    }
}
