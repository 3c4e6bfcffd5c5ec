//! `mainspring expose`: offers a file, or the newest line of the input, as the state of an object.

use std::cell::Cell;
use std::future;
use std::path::PathBuf;
use std::pin::pin;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use indicatif::ProgressBar;
use mainspring::object::{
    Exchange, HomeOffer, ObjectExposeContract, ObjectState, ObjectStateSink, SinkReason,
    TagExposeContract,
};
use tokio::sync::{oneshot, watch};

use super::observe::is_json;
use super::states::{States, Unit};
use super::{ExchangeArgs, Subject, SubjectArgs, watched};
use crate::command::input::{
    EncodingArgs, FieldArgs, ProtectedFiles, RecordOptions, Records, TableArgs,
};
use crate::command::node::error::Error;
use crate::command::values::{number, time};

/// Offer a file, or each line of standard input, as the state of a shared object.
///
/// A state that is no JSON is sent as text. Of several exposers one is elected; the others keep their newest states,
/// and take over when it ends. At the end of the input, the last state stays until Ctrl-C.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    #[command(flatten)]
    subject: SubjectArgs,

    /// File to read; it may be gzip, zstd or UTF-16 [default: standard input]
    #[arg(value_name = "FILE")]
    path: Option<PathBuf>,

    /// The FILE to read, also for a command without OBJECT
    #[arg(short, long, value_name = "FILE", conflicts_with = "path")]
    file: Option<PathBuf>,

    /// Offer the whole input as one state [default for a regular FILE that is no table]
    ///
    /// The input is read once. Without --raw, the white space at its end is left out.
    #[arg(long, conflicts_with = "table")]
    whole: bool,

    /// Offer each line as a state [default for standard input and pipes]
    #[arg(long, conflicts_with = "whole")]
    lines: bool,

    /// Decode nothing: offer the bytes as they are
    #[arg(long, conflicts_with_all = ["table", "encoding"])]
    raw: bool,

    #[command(flatten)]
    table: TableArgs,

    #[command(flatten)]
    encoding: EncodingArgs,

    /// End with the input, when the last state has arrived
    ///
    /// A state has arrived when an observer's node has confirmed it. An input without lines has no state, and the
    /// command exits with 0. A whole input that is empty is an error.
    #[arg(long)]
    exit: bool,

    /// How long the last state may take
    #[arg(long, value_name = "TIME", default_value = "30s", requires = "exit", value_parser = time)]
    timeout: Duration,

    /// Weight of this exposer in elections
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = number(1..=u32::MAX))]
    capacity: u32,

    #[command(flatten)]
    pub(in crate::command) exchange: ExchangeArgs,
}

const AFTER_HELP: &str = r#"Examples:
  mainspring expose '"temperature"' < readings
  mainspring expose '"limits"' limits.yaml             the whole file is one state
  curl -s localhost:8080/status | mainspring expose '"status"' --whole
  echo 21.5 | mainspring expose '{"room":1}' --tag '"sensor"' --exit
  echo 30 | mainspring expose --tag '"timeout"'        for each such object that is observed
  mainspring expose '"temperature"' --upstream ws://127.0.0.1:3001 < readings

Exit codes:
  0    with --exit: the last state has arrived
  1    the input cannot be read, or a state is too long. With --exit also: the last state has not
       arrived in time, there is no observer, or another exposer is elected
  2    wrong usage
  3    the other nodes or the upstream refuse this command
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)"#;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let subject = args.subject.parse()?;
    let state_max = args.exchange.state_max;
    let path = args.path.clone().or_else(|| args.file.clone());
    let records = Records::open(RecordOptions {
        files: path.as_slice(),
        fields: &FieldArgs::without_key(args.table.clone(), args.encoding.clone()),
        is_raw: args.raw,
        line_max: state_max.saturating_add(b"\r".len()),
        protected: ProtectedFiles::default(),
        bar: (!args.raw).then(ProgressBar::hidden),
    });
    let records = records.map_err(|error| Error::of_inputs("expose", error))?;
    let is_document =
        path.is_some_and(|it| it != *"-") && records.are_files() && !records.is_table();
    let unit = match (args.whole, args.lines) {
        (true, _) => Unit::Whole,
        (_, true) => Unit::Line,
        _ if is_document => Unit::Document,
        _ => Unit::Stream,
    };
    let states = States { records, unit, is_raw: args.raw, state_max };
    let command = async |exchange: &_, _: &_| expose(args, subject, states, exchange).await;
    match args.exchange.run_and_leave(HomeOffer::IfAlone, args.timeout, command)? {
        true => Ok(()),
        false => Err(Error::StateLost("no observer has confirmed it")),
    }
}

async fn expose(
    args: &Args,
    subject: Subject,
    mut states: States,
    exchange: &Exchange,
) -> Result<(), Error> {
    if let Some(of_root) = args.exchange.upstream.state_max(exchange).await {
        states.state_max = states.state_max.max(of_root);
        states.records.set_line_max(states.state_max.saturating_add(b"\r".len()));
    }
    let ((lines, mut newest), (done, ended)) = (watch::channel(Bytes::new()), oneshot::channel());
    let reader = move || done.send(states.read(|state| _ = lines.send_replace(state))).is_ok();
    thread::Builder::new().name("input".to_owned()).spawn(reader).map_err(Error::System)?;
    let mut end = pin!(async {
        ended.await.map_err(|_| Error::StateLost("the reader has crashed"))??;
        if !args.exit {
            future::pending::<()>().await;
        }
        let settled = tokio::time::timeout(args.timeout, exchange.settled()).await;
        let why = match args.exchange.has_quorum() {
            true => "no home with a majority of the voters has answered in time",
            false => "the home has not answered in time",
        };
        settled.map_err(|_| Error::StateLost(why))
    });
    // An exposer without a state would keep the object from the others.
    if newest.changed().await.is_err() {
        return end.await;
    }
    let denied = Cell::new(None);
    let mut contract = match subject {
        Subject::Object(it) => {
            let contract = exchange.object_expose_contract(it).with_capacity(args.capacity);
            watched(contract.build(), &denied, ObjectExposeContract::denial)
        }
        Subject::Tag(it) => {
            let contract = exchange.tag_expose_contract(it).with_capacity(args.capacity);
            watched(contract.build(), &denied, TagExposeContract::denial)
        }
    };
    let next_state = |newest: &mut _| {
        let state = state_of(newest);
        if args.exit {
            // Each state may be the last.
            exchange.require_arrival(&state);
        }
        state
    };
    let (mut sinks, mut state) = (Vec::<ObjectStateSink>::new(), next_state(&mut newest));
    let mut has_ended = false;
    loop {
        tokio::select! {
            biased;
            sink = contract.next() => {
                let ended = || denied.get().map_or(Error::StateLost("the node has left"), Error::Denied);
                let sink = sink.ok_or_else(ended)?;
                if sinks.len() == sinks.capacity() {
                    sinks.retain(|sink| !sink.has_ended());
                }
                sinks.extend(publish(sink, &state).transpose()?);
            }
            Ok(()) = newest.changed() => {
                state = next_state(&mut newest);
                sinks = sinks.into_iter().filter_map(|it| publish(it, &state)).collect::<Result<_, _>>()?;
            }
            // One more turn, for a sink or a line that has come together with the end.
            ended = &mut end, if !has_ended => has_ended = ended.map(|()| true)?,
            () = future::ready(()), if has_ended => break,
        }
    }
    if sinks.is_empty() {
        return Err(Error::StateLost("there is no observer, or another exposer is elected"));
    }
    Ok(())
}

/// Returns the sink, or none if it has ended.
fn publish(sink: ObjectStateSink, state: &ObjectState) -> Option<Result<ObjectStateSink, Error>> {
    match sink.publish(state.clone()) {
        Ok(()) => Some(Ok(sink)),
        // The limit of an upstream can be below the command's own.
        Err(error) if matches!(error.reason, SinkReason::TooLarge { .. }) => {
            Some(Err(Error::State(error)))
        }
        Err(_) => None,
    }
}

fn state_of(newest: &mut watch::Receiver<Bytes>) -> ObjectState {
    let line = newest.borrow_and_update().clone();
    ObjectState::new(line.to_vec().into()).with_format([if is_json(&line) {
        "JSON"
    } else {
        "text"
    }])
}
