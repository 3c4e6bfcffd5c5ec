//! `mainspring subscribe`: prints the lines that are sent to a topic, on any node.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::ArgAction;
use mainspring::node::{Delivery, Gap, Topic};
use mainspring::{Engine, Event, Receiver, RecvTimeoutError, Seq};

use super::connection::ConnectionArgs;
use super::early_end::{FAREWELL, OnEarlyEnd};
use super::error::Error;
use crate::command::json::{write_field, write_text};
use crate::command::pipe::wait_while_read;
use crate::command::route::check_stdout;
use crate::command::terminal::{Escapes, say};
use crate::command::values::{number, time};

/// How many lines are written before their publishers are told.
const BATCH: usize = 1024;
/// The largest prefetch that a pool takes.
const PREFETCH_MAX: usize = 1 << 16;

/// Print the lines that are sent to a topic, on this machine and others.
///
/// It runs until Ctrl-C, and gets what is sent from its start on. A warning stands in the place of lines that are
/// missing. After a signal, the command has a second to print what was sent to it.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    /// The topic
    topic: String,

    /// Print one JSON object a line: with the node that has sent the line, and its number there
    #[arg(long, action = ArgAction::SetTrue)]
    json: bool,

    /// End after this many lines
    #[arg(short, long, value_name = "N", value_parser = number(1_usize..))]
    count: Option<usize>,

    /// Give up when no line comes for this time, as 5, 200ms or 2m
    #[arg(short, long, value_name = "TIME", value_parser = time)]
    timeout: Option<Duration>,

    /// Begin with the lines that running publishers have kept (`mainspring publish --retain`)
    #[arg(long, conflicts_with = "pool")]
    retained: bool,

    /// Share the lines with the other workers of this pool, instead of getting all of them
    ///
    /// The unprinted lines of a lost worker go to another one, twice at most, and are undelivered after that.
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,

    /// Name under which this subscriber or worker gets the same keys after a restart
    #[arg(long, value_name = "NAME")]
    id: Option<String>,

    /// Most lines of one publisher that this worker holds and has not printed [default: 64]
    ///
    /// A line in a pipe counts as printed, even if the program behind the pipe has not read it. The publisher can
    /// recall waiting lines for another worker, but not the lines that this worker is writing, which can be its
    /// whole prefetch. So give 1 if the output can block.
    #[arg(long, value_name = "N", requires = "pool", value_parser = number(1..=PREFETCH_MAX))]
    prefetch: Option<usize>,

    #[command(flatten)]
    pub(in crate::command) connection: ConnectionArgs,
}

const AFTER_HELP: &str = "\
With --json:
  {\"node\":\"orders-1\",\"seq\":7,\"clock\":12,\"text\":\"...\"}
  `seq` is the line's number at the node that has sent it, `clock` the one at this node. Both rise,
  `seq` for each node. A line that is not UTF-8 has \"base64\" instead of \"text\".
  In a pool, `repeats` counts the lost workers that had the line before, whether or not they
  printed it, and `seq` may fall.

Examples:
  mainspring subscribe greetings
  mainspring subscribe greetings --count 1 --json
  mainspring subscribe ticks --retained --timeout 5     earlier lines, too; until 5 s of silence
  mainspring subscribe work > part-1                    several share `mainspring publish work -k 1`
  mainspring subscribe work --pool workers --id w1      another worker takes over what it leaves
  mainspring subscribe logs -j 10.0.0.2:7001 --secret-file cluster.secret

Exit codes:
  0    it has printed --count lines
  1    --timeout is up, standard output cannot be written, or a publisher has removed the subscriber
  2    wrong usage
  3    the other nodes refuse this one: another secret, or its name is taken
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)
  141  the reader of standard output has closed it, as `head` does";

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    check_stdout().or(Err(Error::ClosedStdout))?;
    let engine = Engine::new();
    let connection = args.connection.start(&engine, OnEarlyEnd::CloseThenExit, Vec::new())?;
    let topic =
        connection.node.topic::<Bytes>(&args.topic).map_err(|it| connection.not_opened(it))?;
    let printed = print(args, &topic);
    // What this node has not printed is undelivered at its publishers.
    connection.end(FAREWELL).and(printed)
}

fn print(args: &Args, topic: &Topic<Bytes>) -> Result<(), Error> {
    let mut options = topic.subscribe_options();
    if let Some(pool) = &args.pool {
        options = options.pool(pool);
    }
    if let Some(id) = &args.id {
        options = options.id(id);
    }
    if let Some(lines) = args.prefetch {
        options = options.prefetch(lines);
    }
    if args.retained {
        options = options.retained();
    }

    if args.json {
        let lines = options.open_deliveries().map_err(Error::Topic)?;
        return print_lines(
            args,
            lines,
            |out, clock, Delivery { node, seq, repeats, message, .. }| {
                let put = &mut |bytes: &[u8]| out.extend(bytes);
                write_field(b"{\"node\":", node.name(), put);
                write_field(b",\"seq\":", seq, put);
                write_field(b",\"clock\":", clock, put);
                if args.pool.is_some() {
                    write_field(b",\"repeats\":", repeats, put);
                }
                put(b",");
                write_text(message, put);
                put(b"}");
            },
        );
    }
    let lines = options.open().map_err(Error::Topic)?;
    print_lines(args, lines, |out, _, line| out.extend(&line[..]))
}

/// Prints lines until there are enough of them, or the node leaves. A line counts as handled when it is written.
fn print_lines<T: Send + 'static>(
    args: &Args,
    mut lines: Receiver<T>,
    mut write: impl FnMut(&mut Vec<u8>, Seq, &T),
) -> Result<(), Error> {
    lines.stage();
    let mut out = io::stdout().lock();
    let escapes = Escapes::of_stdout(args.json);
    let (mut left, mut batch) = (args.count.unwrap_or(usize::MAX), Vec::new());
    let mut silent_since = Instant::now();
    while left > 0 {
        let (mut last, mut notice) = (Seq::ZERO, None);
        let first = next_event(&mut lines, args.timeout.unwrap_or(Duration::MAX), silent_since)?;
        let more = std::iter::from_fn(|| lines.try_recv_event().ok());
        for event in [first].into_iter().chain(more).take(BATCH.min(left)) {
            match event {
                Event::Message(seq, line) => {
                    (last, left) = (seq, left - 1);
                    write(&mut batch, seq, &line);
                    batch.push(b'\n');
                }
                Event::Notice(_, found) => {
                    notice = Some(found);
                    break;
                }
                _ => {}
            }
        }
        out.write_all(&escapes.apply(&batch)).and_then(|()| out.flush()).map_err(Error::Output)?;
        if !batch.is_empty() {
            silent_since = Instant::now();
        }
        batch.clear();
        lines.handled(last);
        if let Some(gap @ Gap { was_silent: false, .. }) = notice.as_ref().and_then(|it| it.get()) {
            say(format_args!("warning: {gap}"));
        }
    }
    Ok(())
}

/// Waits for a line or a notice, until the subscriber has had no line for `time`.
fn next_event<T: Send + 'static>(
    lines: &mut Receiver<T>,
    time: Duration,
    silent_since: Instant,
) -> Result<Event<T>, Error> {
    let rest = time.saturating_sub(silent_since.elapsed());
    let found = wait_while_read(rest, |limit| match lines.recv_event_timeout(limit) {
        Ok(event @ (Event::Message(..) | Event::Notice(..))) => Some(Ok(event)),
        Ok(_) | Err(RecvTimeoutError::Timeout) => None,
        // If the node has left instead, its reason comes first.
        Err(_) => Some(Err(Error::Removed)),
    });
    found.map_err(Error::Output)?.unwrap_or(Err(Error::Silence { what: "line", time }))
}
