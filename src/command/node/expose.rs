//! `mainspring expose`: offers the newest line of standard input as the state of an object.

use std::io;
use std::thread;

use futures_util::StreamExt;
use mainspring::object::{Exchange, HomeOffer, ObjectState, ObjectStateSink};
use tokio::sync::{oneshot, watch};

use super::error::Error;
use super::lines::Lines;
use super::object::{ExchangeArgs, Subject, SubjectArgs};
use super::observe::is_json;

/// Offer each line of standard input as the state of a shared object.
///
/// A line that is no JSON is sent as text. Of several exposers one is elected; the others keep their newest lines, and
/// take over when it ends. At the end of the input, the last state stays until Ctrl-C.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples and exit codes.")]
pub(crate) struct Args {
    #[command(flatten)]
    subject: SubjectArgs,

    /// End with the input. Observers that are there get the last line, unless another exposer is elected
    #[arg(long)]
    exit: bool,

    /// Weight of this exposer in elections
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    capacity: u32,

    #[command(flatten)]
    exchange: ExchangeArgs,
}

const AFTER_HELP: &str = r#"Examples:
  mainspring expose '"temperature"' < readings
  echo 21.5 | mainspring expose '{"room":1}' --tag '"sensor"' --exit
  echo offline | mainspring expose --tag '"sensor"'        for each such object that is observed

Exit codes:
  0    the input has ended, with --exit
  1    the input cannot be read, or a line is too long
  2    wrong usage
  3    the other nodes refuse this one
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM)"#;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let subject = args.subject.parse()?;
    args.exchange.run(HomeOffer::IfAlone, async |exchange| expose(args, subject, exchange).await)
}

async fn expose(args: &Args, subject: Subject, exchange: &Exchange) -> Result<(), Error> {
    let mut contract = match subject {
        Subject::Object(it) => {
            exchange.object_expose_contract(it).with_capacity(args.capacity).build().boxed()
        }
        Subject::Tag(it) => {
            exchange.tag_expose_contract(it).with_capacity(args.capacity).build().boxed()
        }
    };
    let ((lines, mut newest), (done, ended)) = (watch::channel(None), oneshot::channel());
    let max = args.exchange.state_max;
    let reader = move || done.send(read(&lines, max));
    thread::Builder::new().name("input".to_owned()).spawn(reader).map_err(Error::System)?;
    let mut end = std::pin::pin!(async {
        let failed = |source| Error::File { name: "standard input".to_owned(), source };
        ended.await.unwrap_or(Ok(())).map_err(failed)?;
        if !args.exit {
            std::future::pending::<()>().await;
        }
        exchange.settled().await;
        Ok(())
    });
    let (mut sinks, mut state) = (Vec::<ObjectStateSink>::new(), None);
    let mut result = None;
    loop {
        // A sink refuses only when it has ended.
        let offer = |sink: &ObjectStateSink, state: &Option<ObjectState>| {
            state.as_ref().is_none_or(|state| sink.publish(state.clone()).is_ok())
        };
        tokio::select! {
            biased;
            sink = contract.next() => {
                let Some(sink) = sink else { return Ok(()) };
                if sinks.len() == sinks.capacity() {
                    sinks.retain(|sink| !sink.has_ended());
                }
                sinks.extend(Some(sink).filter(|sink| offer(sink, &state)));
            }
            Ok(()) = newest.changed() => {
                let line = newest.borrow_and_update().clone();
                state = line.map(|line| state_of(&line));
                sinks.retain(|sink| offer(sink, &state));
            }
            // One more turn, for a sink or a line that has come together with the end.
            ended = &mut end, if result.is_none() => result = Some(ended),
            () = std::future::ready(()), if result.is_some() => return result.unwrap_or(Ok(())),
        }
    }
}

fn read(newest: &watch::Sender<Option<bytes::Bytes>>, max: usize) -> io::Result<()> {
    let (mut lines, mut is_first) = (Lines::new(io::stdin().lock(), max), true);
    while let Some(line) = lines.next_line()? {
        let mut text = line.strip_suffix(b"\r").unwrap_or(&line);
        if std::mem::take(&mut is_first) {
            text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        }
        if text.len() > max {
            return Err(io::Error::other(format!("a line is longer than {max} bytes")));
        }
        newest.send_replace(Some(line.slice_ref(text)));
    }
    Ok(())
}

fn state_of(line: &[u8]) -> ObjectState {
    ObjectState::new(line.to_vec().into()).with_format([if is_json(line) {
        "JSON"
    } else {
        "text"
    }])
}
