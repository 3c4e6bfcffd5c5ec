//! `mainspring journal cat`: prints the records of any journal.

use std::collections::HashSet;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::value_parser;
use jiff::tz::TimeZone;
use mainspring::Seq;
use mainspring::journal::{self, Codec, Entry, Json, Postcard, Raw, Reader, Record, Schema};
use serde_json::value::RawValue;

use super::{Error, LINES};
use crate::command::json::{write_base64, write_field, write_text};
use crate::command::pipe::wait_while_read;
use crate::command::terminal::{Escapes, say};
use crate::command::values::{number, point_in_time};

/// Print the messages of a journal, one a line. A writer may run meanwhile.
///
/// The lines of `append` are printed as they were stored, and so is JSON. With --decode, messages in postcard become
/// JSON, too. Other messages are printed with escapes such as \x00. Without --follow, it prints all that is on the disk
/// when it starts. It also reads an archive: a directory with only some segments.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The directory of the journal
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Print only records with a higher number [default: all that are not pruned]
    #[arg(short, long, value_name = "N", value_parser = number(0_u64..))]
    after: Option<u64>,

    /// Print only records of this time or later
    #[arg(long, value_name = "WHEN", value_parser = when)]
    since: Option<SystemTime>,

    /// Print only records of this time or earlier
    #[arg(long, value_name = "WHEN", value_parser = when)]
    until: Option<SystemTime>,

    /// Begin with the last N of the messages that the other options choose
    #[arg(short = 'n', long, value_name = "N", value_parser = number(0_u64..))]
    last: Option<u64>,

    /// Go on with new records, also across restarts of the writer; with --until, up to the first later one
    #[arg(short, long)]
    follow: bool,

    /// Print each record as a JSON object with its number and its time, also ticks and gaps
    #[arg(long)]
    json: bool,

    /// Print messages in postcard as JSON, by the names and types that the journal has stored
    #[arg(short, long)]
    decode: bool,
}

pub(super) fn when(text: &str) -> Result<SystemTime, &'static str> {
    // Only these times can be stored, and printed.
    let last = UNIX_EPOCH + Duration::from_nanos(u64::MAX);
    Ok(point_in_time(text, SystemTime::now(), &TimeZone::system())?.clamp(UNIX_EPOCH, last))
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal cat events
  mainspring journal cat events --after 1000 --follow
  mainspring journal cat book --decode --last 10
  mainspring journal cat book --since '2026-12-31 9:30 +0100' --until '2026-12-31 8:31 UTC'
  mainspring journal cat book --decode --since 15m --json | jq 'select(.value.Order)'

WHEN is a duration before now, such as 15m, 1h30m or 7d, or a date with a time of day. That needs a
zone, such as Z, UTC or +0100, unless the local time is UTC then. The printed times are in UTC. A
time is one instant: a date alone means the beginning of that day, also for --until.

With --json, an object has `seq`, `time`, and one of `value` (JSON), `text`, `base64`, `tick` and
`gap`. A message that --decode cannot decode is printed as without it, with one note for each cause.

Exit status: 0 if all records were printed, 1 after damage or another error, 2 for wrong usage,
and 141 if the reader of the output has gone.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let up_to = find_end(args)?;
    let reader = open(args, up_to)?;
    let mut reader = if args.follow { reader } else { reader.until_now()? };
    let mut out = BufWriter::with_capacity(64 << 10, io::stdout().lock());
    let printed = print_all(&mut reader, args, up_to, &mut out);
    // The records in front of an error are printed, too.
    let flushed = out.flush().map_err(Error::Output);
    printed.and(flushed)
}

/// Returns the number from which --last counts back. A writer may add further records before the reader is open.
fn find_end(args: &Args) -> Result<Seq, Error> {
    let found = match (args.last, args.until) {
        (None, _) => Ok(Seq::MAX),
        (Some(_), None) => journal::seq_before_last(&args.folder, 0, Seq::MAX),
        (Some(_), Some(until)) => {
            journal::seq_before(&args.folder, until + Duration::from_nanos(1))
        }
    };
    zero_if_pruned(found)
}

/// Opens a reader at the latest place that an option names. Only --after demands records that are pruned.
fn open(args: &Args, up_to: Seq) -> Result<Reader<Vec<u8>>, Error> {
    let mut after = Seq::new(args.after.unwrap_or(0));
    if let Some(since) = args.since {
        after = after.max(zero_if_pruned(journal::seq_before(&args.folder, since))?);
    }
    if let Some(count) = args.last {
        after = after.max(zero_if_pruned(journal::seq_before_last(&args.folder, count, up_to))?);
    }

    let wanted = after;
    loop {
        match Reader::open_raw(&args.folder, after) {
            Err(journal::Error::Pruned { first }) if args.after.is_none() => after = first,
            Ok(reader) if after > wanted => {
                say(format_args!("note: the records up to number {after} are pruned"));
                return Ok(reader);
            }
            reader => return Ok(reader?),
        }
    }
}

/// A place that is pruned lies in front of all records that are left.
fn zero_if_pruned(found: Result<Seq, journal::Error>) -> Result<Seq, Error> {
    match found {
        Err(journal::Error::Pruned { .. }) => Ok(Seq::ZERO),
        found => Ok(found?),
    }
}

fn print_all(
    reader: &mut Reader<Vec<u8>>,
    args: &Args,
    up_to: Seq,
    out: &mut impl Write,
) -> Result<(), Error> {
    let mut line = Vec::new();
    let escapes = Escapes::of_stdout(args.json);
    let mut decoder = Decoder::new(args.decode);
    let up_to = if args.follow { Seq::MAX } else { up_to };
    let mut has_found = false;
    while reader.position() < up_to
        && let Some(mut entry) = next(reader, args.follow, out)?
        && args.until.is_none_or(|until| entry.time <= until)
    {
        // A follower can wait for a time that has not come yet.
        if args.since.is_some_and(|since| entry.time < since) {
            continue;
        }
        has_found = true;
        line.clear();
        let (mut form, mut escapes) = (Form::of(reader.schema()), escapes);
        if form == Form::Postcard && decoder.decode(&mut entry, reader, out)? {
            form = Form::Decoded;
        }
        match &entry.record {
            _ if args.json => write_object(&entry, form, &mut line),
            Record::Message(bytes) => {
                if matches!(form, Form::Json | Form::Decoded) && escapes == Escapes::Text {
                    escapes = Escapes::Json;
                }
                write_plain(bytes, form, &mut line);
            }
            Record::Tick => continue,
            Record::Gap(lost) => {
                out.flush().map_err(Error::Output)?;
                let lost = if *lost == 0 { "unknown".into() } else { lost.to_string() };
                say(format_args!("warning: a gap at number {}; lost messages: {lost}", entry.seq));
                continue;
            }
        }
        line.push(b'\n');
        out.write_all(&escapes.apply(&line)).map_err(Error::Output)?;
    }

    // The user may have meant another zone, or a whole second.
    if !has_found && (args.since.is_some() || args.until.is_some()) {
        let [since, until] = [("since", args.since), ("until", args.until)].map(|(word, time)| {
            let shown = time.map(humantime::format_rfc3339);
            shown.map(|time| format!(" {word} {time}")).unwrap_or_default()
        });
        let cause = match args.since.zip(args.until) {
            Some((since, until)) if since > until => "; --since is later than --until",
            Some((since, until)) if since == until => "; that is only one nanosecond",
            _ => "",
        };
        say(format_args!("note: no record was found{since}{until}{cause}"));
    }
    Ok(())
}

/// Turns messages in postcard into JSON, or says why it does not.
enum Decoder {
    /// It has the causes that a note has named.
    On(HashSet<String>),
    Off {
        owes_note: bool,
    },
}

impl Decoder {
    fn new(is_on: bool) -> Self {
        if is_on {
            Self::On(HashSet::new())
        } else {
            Self::Off { owes_note: io::stdout().is_terminal() }
        }
    }

    /// Replaces the message of an entry by its JSON, and returns whether it has.
    fn decode(
        &mut self,
        entry: &mut Entry<Vec<u8>>,
        reader: &mut Reader<Vec<u8>>,
        out: &mut impl Write,
    ) -> Result<bool, Error> {
        let Record::Message(bytes) = &mut entry.record else { return Ok(false) };
        let noted = match self {
            Self::On(noted) => noted,
            Self::Off { owes_note } => {
                if std::mem::take(owes_note) {
                    say(format_args!(
                        "note: these messages are in postcard; --decode prints them as JSON"
                    ));
                }
                return Ok(false);
            }
        };

        let cause = match reader.shape().map(|shape| shape.map(|it| it.to_json(bytes))) {
            Ok(Some(Ok(json))) => {
                *bytes = json.into_bytes();
                return Ok(true);
            }
            Ok(Some(Err(error))) => error.to_string(),
            Ok(None) => "the journal has no shape for its schema".into(),
            Err(error) => error.to_string(),
        };
        if !noted.contains(&cause) {
            out.flush().map_err(Error::Output)?;
            say(format_args!(
                "note: message {} and all like it are not decoded: {cause}",
                entry.seq
            ));
            noted.insert(cause);
        }
        Ok(false)
    }
}

/// Returns the next entry. Before it waits for one, it flushes the output.
fn next(
    reader: &mut Reader<Vec<u8>>,
    follows: bool,
    out: &mut impl Write,
) -> Result<Option<Entry<Vec<u8>>>, Error> {
    let entry = reader.try_recv()?;
    if entry.is_some() || !follows {
        return Ok(entry);
    }
    out.flush().map_err(Error::Output)?;
    let received = wait_while_read(Duration::MAX, |limit| match reader.recv_timeout(limit) {
        Err(journal::Error::Timeout) => None,
        received => Some(received),
    });
    Ok(received.map_err(Error::Output)?.transpose()?.flatten())
}

/// What the bytes of a message are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Line,
    Json,
    /// Bytes that may be text.
    Raw,
    Postcard,
    /// The JSON that a message in postcard has become.
    Decoded,
    Binary,
}

impl Form {
    fn of(schema: &Schema) -> Self {
        if schema.codec == Raw.name() {
            if schema.name == LINES { Self::Line } else { Self::Raw }
        } else if schema.codec == Codec::<()>::name(&Json) {
            Self::Json
        } else if schema.codec == Codec::<()>::name(&Postcard) {
            Self::Postcard
        } else {
            Self::Binary
        }
    }

    /// A codec of the user's can have the name `json`, too.
    fn is_json(self, bytes: &[u8]) -> bool {
        self == Self::Decoded
            || self == Self::Json && serde_json::from_slice::<&RawValue>(bytes).is_ok()
    }
}

/// Writes a message without a line feed.
fn write_plain(bytes: &[u8], form: Form, line: &mut Vec<u8>) {
    match form {
        Form::Line if !bytes.contains(&b'\n') => line.extend_from_slice(bytes),
        _ if form.is_json(bytes) => write_json(bytes, line),
        _ => line.extend(bytes.escape_ascii()),
    }
}

/// A line end in JSON is white space.
fn write_json(json: &[u8], line: &mut Vec<u8>) {
    line.extend(json.iter().map(|&byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { byte }));
}

fn write_object(entry: &Entry<Vec<u8>>, form: Form, line: &mut Vec<u8>) {
    let put = &mut |piece: &[u8]| line.extend_from_slice(piece);
    let time = humantime::format_rfc3339_nanos(entry.time);
    write_field(b"{\"seq\":", entry.seq, put);
    write_field(b",\"time\":", format_args!("{time}"), put);
    put(b",");
    match &entry.record {
        Record::Message(bytes) if form.is_json(bytes) => {
            put(b"\"value\":");
            write_json(bytes, line);
        }
        Record::Message(bytes) if matches!(form, Form::Postcard | Form::Binary) => {
            write_base64(b"\"base64\":", bytes, put);
        }
        Record::Message(bytes) => write_text(bytes, put),
        Record::Tick => write_field(b"\"tick\":", true, put),
        Record::Gap(lost) => write_field(b"\"gap\":", lost, put),
    }
    line.push(b'}');
}
