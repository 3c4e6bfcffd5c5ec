//! The arguments of `mainspring demo`.

use std::time::Duration;

use clap::ArgAction;

use crate::command::values::time_within;

/// Run made-up traffic for some seconds, watch it, and check the engine's promises.
///
/// The traffic has senders of different speeds, outboxes over several types, and a group with
/// members that join and leave. One receiver is slow on purpose, and one gets only clock events.
/// All of them share one order. A table shows the progress of each; q, Esc or Ctrl-C ends it early.
/// At the end the demo checks everything that was received against the promises.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` explains the table and the check.")]
pub(crate) struct Args {
    /// How long the traffic runs, from 1s to 5m
    #[arg(short = 's', long = "seconds", value_name = "TIME", default_value = "8s",
          value_parser = time_within(Duration::from_secs(1), Duration::from_secs(300)))]
    pub(super) duration: Duration,

    /// Print one line per second instead of the table (the default if standard output is no terminal)
    #[arg(short, long, action = ArgAction::SetTrue)]
    pub(super) plain: bool,

    /// Print one JSON object per second, and one with the report
    #[arg(long, conflicts_with = "plain")]
    pub(super) json: bool,

    /// Print only the report
    #[arg(short, long, action = ArgAction::SetTrue)]
    pub(super) quiet: bool,
}

const AFTER_HELP: &str = "\
Receivers:
  sink         gets the messages of one sender, a thousand at a time
  orders       gets single messages from senders that join and leave, and from the outbox `clerk`
  slow         pauses after each 32 messages, and blocks only the senders that send to it
  bids, asks   get two types from the outbox `maker`; one thread reads both, in the order of the
               sequence numbers
  quotes 1, 2  members of a group: they get every broadcast of `feed 1`, `feed 2` and `maker`
  guest        a third member, which joins and leaves again and again
  audit        gets what was sent after a message was received (`relay`), or after the clock was
               read (`watch`)
  watch        gets no messages, only clock events

Columns:
  depth        messages that were sent and not received
  lag          messages that have a sequence number and were not received
  clock        the receiver has handled all its messages up to this sequence number
  behind       how far that is behind the engine's clock in the first line
  stalls       how often a sender had to wait for a free slot

The check covers every message and every clock event that was received:
  O1 dense         The sequence numbers are 1 up to the clock, without gaps or duplicates, and as
                   many messages were sent.
  O2 per handle    The numbers of a sender, broadcaster or outbox rise, over all its receivers.
  O3 causal        What was sent after receiving n, or after reading the clock at n, is above n.
  O4 increasing    The numbers of each receiver rise, and a clock event is above all earlier events.
  O5 clock safety  After the clock event t a receiver gets no message up to t. Each member of the
                   group gets every broadcast from its joining to its leaving.

With --json, the report is the last line:
  {\"messages\":9,\"seconds\":8.0,\"promises\":[{\"name\":\"O1 dense\",\"held\":true,...},...],...}

Examples:
  mainspring demo                        eight seconds, with the table
  mainspring demo --seconds 60           one minute
  mainspring demo --plain > demo.txt     one line per second, and the report
  mainspring demo -q -s 2                only the report

Exit codes:
  0    all promises held, also if the demo was ended early
  1    a promise was broken, which would be a bug in mainspring; or the system refused something
  2    wrong usage
  141  the reader of standard output has closed it";
