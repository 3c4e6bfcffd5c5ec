//! `mainspring expose`: offers the newest line of standard input as the state of an object.

use std::future;
use std::io::{self, Write};
use std::pin::pin;
use std::thread;

use bytes::Bytes;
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

    /// End with the input. Observers that are reading get the last line, unless another exposer is elected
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
  echo 30 | mainspring expose --tag '"timeout"'        for each such object that is observed

Exit codes:
  0    the input has ended, with --exit
  1    the input cannot be read, or a line is too long
  2    wrong usage
  3    the other nodes refuse this one
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM)"#;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let subject = args.subject.parse()?;
    args.exchange.run(HomeOffer::IfAlone, async |exchange, _| expose(args, subject, exchange).await)
}

async fn expose(args: &Args, subject: Subject, exchange: &Exchange) -> Result<(), Error> {
    let ((lines, mut newest), (done, ended)) = (watch::channel(Bytes::new()), oneshot::channel());
    let max = args.exchange.state_max;
    let reader = move || done.send(read(&lines, max));
    thread::Builder::new().name("input".to_owned()).spawn(reader).map_err(Error::System)?;
    let mut end = pin!(async {
        let failed = |source| Error::File { name: "standard input".to_owned(), source };
        ended.await.unwrap_or(Ok(())).map_err(failed)?;
        if !args.exit {
            future::pending::<()>().await;
        }
        exchange.settled().await;
        Ok(())
    });
    // An exposer without a state would keep the object from the others.
    if newest.changed().await.is_err() {
        return end.await;
    }
    let mut contract = match subject {
        Subject::Object(it) => {
            exchange.object_expose_contract(it).with_capacity(args.capacity).build().boxed()
        }
        Subject::Tag(it) => {
            exchange.tag_expose_contract(it).with_capacity(args.capacity).build().boxed()
        }
    };
    let (mut sinks, mut state) = (Vec::<ObjectStateSink>::new(), state_of(&mut newest));
    let mut has_ended = false;
    // A sink refuses a line only when the sink has ended.
    loop {
        tokio::select! {
            biased;
            sink = contract.next() => {
                let Some(sink) = sink else { return Ok(()) };
                if sinks.len() == sinks.capacity() {
                    sinks.retain(|sink| !sink.has_ended());
                }
                sinks.extend(sink.publish(state.clone()).is_ok().then_some(sink));
            }
            Ok(()) = newest.changed() => {
                state = state_of(&mut newest);
                sinks.retain(|sink| sink.publish(state.clone()).is_ok());
            }
            // One more turn, for a sink or a line that has come together with the end.
            ended = &mut end, if !has_ended => has_ended = ended.map(|()| true)?,
            () = future::ready(()), if has_ended => break,
        }
    }
    if sinks.is_empty() {
        writeln!(io::stderr(), "note: the last line was not sent: no observer, or another exposer")
            .ok();
    }
    Ok(())
}

fn read(newest: &watch::Sender<Bytes>, max: usize) -> io::Result<()> {
    let (mut lines, mut is_first) = (Lines::new(io::stdin().lock(), max), true);
    while let Some(line) = lines.next_line()? {
        let mut text = line.strip_suffix(b"\r").unwrap_or(&line);
        if std::mem::take(&mut is_first) {
            text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        }
        if text.len() > max {
            return Err(io::Error::other(format!("a line is longer than {max} bytes")));
        }
        newest.send_replace(line.slice_ref(text));
    }
    Ok(())
}

fn state_of(newest: &mut watch::Receiver<Bytes>) -> ObjectState {
    let line = newest.borrow_and_update().clone();
    ObjectState::new(line.to_vec().into()).with_format([if is_json(&line) {
        "JSON"
    } else {
        "text"
    }])
}
