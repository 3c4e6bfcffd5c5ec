//! `mainspring journal cat`: prints the records of any journal.

use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::value_parser;
use mainspring::Seq;
use mainspring::journal::{self, Codec, Entry, Json, Raw, Reader, Record, Schema};
use serde_json::value::RawValue;

use super::{Error, LINES};
use crate::command::json::{write_base64, write_number, write_text};
use crate::command::pipe::wait_while_read;
use crate::command::terminal::{Escapes, say};
use crate::command::values::number;

/// Print the messages of a journal, one a line. A writer may run meanwhile.
///
/// The lines of `append` are printed as they were stored, and so is JSON. Other messages are printed with escapes such
/// as \x00. Without --follow, it prints all that is on the disk when it starts. It also reads an archive: a folder with
/// only some segments.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The folder of the journal
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Print only records with a higher number [default: all that are not pruned]
    #[arg(short, long, value_name = "N", value_parser = number(0_u64..))]
    after: Option<u64>,

    /// Go on with new records, also across restarts of the writer
    #[arg(short, long)]
    follow: bool,

    /// Print each record as a JSON object with its number and its time, also ticks and gaps
    #[arg(long)]
    json: bool,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal cat events
  mainspring journal cat events --after 1000 --follow
  mainspring journal cat book --json | jq 'select(.value.Order)'

With --json, an object has `seq`, `time`, and one of `value` (JSON), `text`, `base64`, `tick` and
`gap`.

Exit status: 0 if all records were printed, 1 after damage or another error, 2 for wrong usage,
and 141 if the reader of the output has gone.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let reader = open(args)?;
    let mut reader = if args.follow { reader } else { reader.until_now()? };
    let mut out = BufWriter::with_capacity(64 << 10, io::stdout().lock());
    let printed = print_all(&mut reader, args, &mut out);
    // The records in front of an error are printed, too.
    let flushed = out.flush().map_err(Error::Output);
    printed.and(flushed)
}

fn open(args: &Args) -> Result<Reader<Vec<u8>>, Error> {
    let mut after = Seq::new(args.after.unwrap_or(0));
    loop {
        match Reader::open_raw(&args.folder, after) {
            Err(journal::Error::Pruned { first }) if args.after.is_none() => after = first,
            Ok(reader) if args.after.is_none() && after > Seq::ZERO => {
                say(format_args!("note: the records up to number {after} are pruned"));
                return Ok(reader);
            }
            reader => return Ok(reader?),
        }
    }
}

fn print_all(reader: &mut Reader<Vec<u8>>, args: &Args, out: &mut impl Write) -> Result<(), Error> {
    let mut line = Vec::new();
    let escapes = Escapes::of_stdout(args.json);
    while let Some(entry) = next(reader, args.follow, out)? {
        line.clear();
        let (form, mut escapes) = (Form::of(reader.schema()), escapes);
        match &entry.record {
            _ if args.json => write_object(&entry, form, &mut line),
            Record::Message(bytes) => {
                if form == Form::Json && escapes == Escapes::Text {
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
    Ok(())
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
    Binary,
}

impl Form {
    fn of(schema: &Schema) -> Self {
        if schema.codec == Raw.name() {
            if schema.name == LINES { Self::Line } else { Self::Raw }
        } else if schema.codec == Codec::<()>::name(&Json) {
            Self::Json
        } else {
            Self::Binary
        }
    }
}

/// Writes a message without a line feed.
fn write_plain(bytes: &[u8], form: Form, line: &mut Vec<u8>) {
    match form {
        Form::Line if !bytes.contains(&b'\n') => line.extend_from_slice(bytes),
        Form::Json if is_json(bytes) => write_json(bytes, line),
        _ => line.extend(bytes.escape_ascii()),
    }
}

/// A codec of the user's can have the name `json`, too.
fn is_json(bytes: &[u8]) -> bool {
    serde_json::from_slice::<&RawValue>(bytes).is_ok()
}

/// A line end in JSON is white space.
fn write_json(json: &[u8], line: &mut Vec<u8>) {
    line.extend(json.iter().map(|&byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { byte }));
}

fn write_object(entry: &Entry<Vec<u8>>, form: Form, line: &mut Vec<u8>) {
    line.extend_from_slice(b"{\"seq\":");
    write_number(entry.seq.get(), &mut |piece| line.extend_from_slice(piece));
    write_time(entry.time, line);
    match &entry.record {
        Record::Message(bytes) if form == Form::Json && is_json(bytes) => {
            line.extend_from_slice(b"\"value\":");
            write_json(bytes, line);
        }
        Record::Message(bytes) if form == Form::Binary => {
            line.extend_from_slice(b"\"base64\":\"");
            write_base64(bytes, &mut |piece| line.extend_from_slice(piece));
            line.push(b'"');
        }
        Record::Message(bytes) => write_text(bytes, &mut |piece| line.extend_from_slice(piece)),
        Record::Tick => line.extend_from_slice(b"\"tick\":true"),
        Record::Gap(lost) => line.extend_from_slice(format!("\"gap\":{lost}").as_bytes()),
    }
    line.push(b'}');
}

fn write_time(time: SystemTime, line: &mut Vec<u8>) {
    let time = humantime::format_rfc3339_nanos(time);
    write!(line, ",\"time\":\"{time}\",").expect("a journal's times end before the year 9999");
}
