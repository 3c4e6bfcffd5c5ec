//! `mainspring observe`: prints the states of an object, or of all objects with a tag.

use std::cell::Cell;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::pin::pin;
use std::task::{Poll, ready};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use mainspring::object::{
    Denial, Exchange, Freshness, HomeOffer, ObjectDescriptor, ObjectObserveContract, ObjectState,
    ObjectStateStream, TagObserveContract,
};
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::sleep;

use super::{ExchangeArgs, Place, Subject, SubjectArgs, watched};
use crate::command::json::write_text;
use crate::command::node::connection::PATIENCE;
use crate::command::node::error::Error;
use crate::command::pipe::reader_gone;
use crate::command::terminal::{Escapes, say};
use crate::command::values::{number, time};

/// Print the states of a shared object, from this machine or others.
///
/// It runs until Ctrl-C, and prints the newest state whenever that changes. States that come faster than they are
/// printed are skipped.
///
/// Without --json, a state is left out if it was stale before the command began, as when its exposer had gone.
///
/// Each state is printed once, also when the home changes. An exposer that has reconnected publishes its state anew,
/// so that state is printed again. With --tag alone, each line of a state begins with the object, its tags and a
/// tab, and a warning says if ended objects may be missing.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    #[command(flatten)]
    subject: SubjectArgs,

    /// Print one JSON object a line: with the version, and again when a state becomes stale
    #[arg(long)]
    json: bool,

    /// End after this many states
    ///
    /// A state that --json prints again, because its freshness or its version has changed, does not count.
    #[arg(short, long, value_name = "N", value_parser = number(1_u64..))]
    count: Option<u64>,

    /// Give up when no new state comes for this time, as 5, 200ms or 2m
    #[arg(long, value_name = "TIME", value_parser = time)]
    timeout: Option<Duration>,

    #[command(flatten)]
    pub(in crate::command) exchange: ExchangeArgs,
}

const AFTER_HELP: &str = r#"With --json:
  {"object":"temperature","tags":[],"term":1,"home":"9b…","number":7,"stale":null,"value":21.5}
  A state that is no JSON has "text" or "base64" instead of "value".

Examples:
  mainspring observe '"temperature"'
  mainspring observe '{"room":1}' --tag '"sensor"' --count 1 --timeout 5
  mainspring observe --tag '"sensor"'      each line has the object and its tags, a tab, and the state
  mainspring observe '"temperature"' --upstream ws://127.0.0.1:3001

Exit codes:
  0    it has printed --count states
  1    --timeout is up, or standard output cannot be written
  2    wrong usage
  3    the other nodes or the upstream refuse this command
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)
  141  the reader of standard output has closed it, as `head` does"#;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let began = Instant::now();
    let subject = args.subject.parse()?;
    args.exchange.run(HomeOffer::IfAlone, async |exchange, place| {
        observe(args, subject, began, exchange, place).await
    })
}

async fn observe(
    args: &Args,
    subject: Subject,
    began: Instant,
    exchange: &Exchange,
    place: &Place,
) -> Result<(), Error> {
    let denied = Cell::new(None);
    let (streams, names_objects) = match subject {
        Subject::Object(object) => {
            let contract = exchange.object_observe_contract(object).build();
            (watched(contract, &denied, ObjectObserveContract::denial), false)
        }
        Subject::Tag(tag) => {
            (watched(exchange.tag_observe_contract(tag).build(), &denied, warn_of_losses()), true)
        }
    };
    let mut states = streams.flat_map_unordered(None, |mut states: ObjectStateStream| {
        // A state that was left out is new when it comes again with an exposer.
        let mut was_left_out = false;
        stream::poll_fn(move |cx| {
            let next = ready!(states.poll_next_unpin(cx));
            Poll::Ready(next.map(|state| {
                let is_old =
                    matches!(state.freshness, Freshness::Stale { since, .. } if since < began);
                let is_left_out = is_old && !args.json;
                let is_new =
                    std::mem::replace(&mut was_left_out, is_left_out) || !states.is_repeat();
                (states.descriptor().clone(), is_new && !is_left_out, state)
            }))
        })
    });

    let escapes = Escapes::of_stdout(args.json);
    let time = args.timeout.unwrap_or(Duration::MAX);
    let mut left = args.count.unwrap_or(u64::MAX);
    let mut silent_since = Instant::now();
    let mut may_note = io::stderr().is_terminal();
    let mut reader_gone = pin!(reader_gone());
    while left > 0 {
        let next = tokio::select! {
            biased;
            next = states.next() => next,
            error = &mut reader_gone => return Err(Error::Output(error)),
            () = sleep(time.saturating_sub(silent_since.elapsed())) => {
                return Err(Error::Silence { what: "new state", time });
            }
            () = sleep(PATIENCE), if std::mem::take(&mut may_note) => {
                say(format_args!("note: waiting for an exposer; see `mainspring objects`"));
                continue;
            }
        };
        let Some((object, is_new, state)) = next else { break };

        place.early_end().halt_if_exiting(); // then all states become stale
        left -= u64::from(is_new);
        let mut out = BufWriter::new(io::stdout().lock());
        let mut print = |line: &[u8]| out.write_all(&escapes.apply(line));
        let printed = match (args.json, is_new) {
            (true, _) => print(&json_line(&object, &state)),
            (false, true) if names_objects => {
                named_lines(&object, &state.data).try_for_each(|line| print(&line))
            }
            (false, true) => print(&[&state.data[..], b"\n"].concat()),
            (false, false) => Ok(()),
        };
        printed.and_then(|()| out.flush()).map_err(Error::Output)?;

        if is_new {
            silent_since = Instant::now();
        }
        if let Some(reason) = state.freshness.reason().filter(|_| !args.json) {
            say(format_args!("note: {object} is stale: {reason}"));
        }
    }
    denied.get().map_or(Ok(()), |denial| Err(Error::Denied(denial)))
}

/// Returns a look at a contract, which warns when objects may be missing among its streams.
fn warn_of_losses() -> impl FnMut(&TagObserveContract) -> Option<Denial> {
    let (mut missed, mut gaps) = (0, 0);
    move |contract| {
        let before = std::mem::replace(&mut missed, contract.missed());
        if missed > before {
            say(format_args!(
                "warning: the output is behind; ended objects that are missing: {}",
                missed - before
            ));
        }
        if std::mem::replace(&mut gaps, contract.gaps()) < gaps {
            say(format_args!(
                "warning: the home was lost; objects that have ended meanwhile may be missing"
            ));
        }
        contract.denial()
    }
}

/// Puts the object and its tags before each line of a state.
fn named_lines(object: &ObjectDescriptor, data: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let name = object.to_string();
    data.split(|byte| *byte == b'\n')
        .map(move |line| [name.as_bytes(), b"\t", line, b"\n"].concat())
}

fn json_line(object: &ObjectDescriptor, state: &ObjectState) -> Vec<u8> {
    let mut line = format!(
        r#"{{"object":{},"tags":[{}],"term":{},"home":"{:016x}","number":{},"stale":{},"#,
        object.json_to_string(),
        object.tags_to_strings().join(","),
        state.version.term,
        state.version.home,
        state.version.number.get(),
        json!(state.freshness.reason()),
    )
    .into_bytes();
    if state.format.last().is_some_and(|name| name == "JSON") && is_json(&state.data) {
        // Not parsed and written again, which would round numbers. In JSON, a line end is only space.
        line.extend(br#""value":"#);
        line.extend(state.data.iter().filter(|byte| !b"\r\n".contains(byte)));
    } else {
        write_text(&state.data, &mut |bytes| line.extend(bytes));
    }
    line.extend(b"}\n");
    line
}

pub(super) fn is_json(data: &[u8]) -> bool {
    str::from_utf8(data).is_ok_and(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
}
