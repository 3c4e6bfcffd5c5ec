//! The command line: what is measured, and how often.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::error::ErrorKind;
use clap::{Args, CommandFactory, Parser, Subcommand};

use crate::contenders::ContenderId;
use crate::effort::Effort;
use crate::trial::Trial;
use crate::{child, count, scenario, targets};

const EXAMPLES: &str = "\
Examples:
  cargo perf list                          the scenarios and the contenders
  cargo perf one-to-one ping-pong          two scenarios, beside all of their peers
  cargo perf one-to-one --against rtrb     beside a ring only
  cargo perf --quick                       tests that all scenarios run; the figures mean nothing
  cargo perf targets                       which of the wanted speeds this machine reaches
  cargo perf count forms                   instructions for each form of receiving, and its limit
  cargo perf count crowds                  instructions for each call among 10 and 10,000 handles
  cargo perf against                       what has become slower since the release (Linux)
  cargo perf busy --rounds 9               a channel beside threads that compute (Linux)

perf/figures measures what perf/FIGURES.md shows. PERF_STORE=DIR stores the figures of a table as
JSON, and PERF_SECONDS=N begins no round after N seconds.

Exit status: 0 if all runs succeeded, 1 if a run failed (lost messages, a wrong sum, a hang), 2 if
the command line is wrong.";

/// Compares the speed of mainspring with other crates.
#[derive(Debug, Parser)]
#[command(
    name = "cargo perf",
    bin_name = "cargo perf",
    after_help = EXAMPLES,
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    #[command(flatten)]
    pub(crate) selection: Selection,
    #[command(flatten)]
    pub(crate) effort: Effort,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Lists the scenarios and the contenders.
    List,
    /// Tells which of the wanted speeds this machine reaches.
    Targets {
        /// The scenarios to run [default: all that have a target].
        #[arg(value_parser = PossibleValuesParser::new(targets::ALL.iter().map(|it| it.0)))]
        scenario: Vec<String>,
    },
    /// Measures mainspring with the heavy barrier, and with memory fences in its place.
    Barrier,
    /// Counts the instructions for one message, or for one call among many handles. Needs valgrind.
    Count {
        /// The scenarios to count, `forms`, `hop`, or `crowds`, which fails if a call costs too much among 10,000
        /// handles [default: all that have a target, and these three].
        #[arg(value_parser = PossibleValuesParser::new(targets::ALL.iter().map(|it| it.0).chain(count::TABLES)))]
        scenario: Vec<String>,
    },
    /// Compares the checkout with earlier commits, and fails if it has become slower or larger.
    #[command(disable_help_flag = true)]
    Against {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Measures the manual's table of streams, round trips and tasks.
    Engine,
    /// Measures the manual's table of single messages through merges, groups and stages.
    Ordered,
    /// Measures the latencies at equal offered rates that the manual plots.
    Latency,
    /// Compares frames with a ring of bytes and with vectors, and ends that spin with a plain ring.
    Bytes,
    /// Compares a channel with its peers beside threads that compute, and on one core.
    #[cfg(target_os = "linux")]
    Busy,
    /// Measures how late the other blocking calls return beside threads that compute.
    #[cfg(target_os = "linux")]
    BusyCalls,
    /// Compares the example `chat` with the same server on tokio's broadcast, with 1,000 sockets.
    #[cfg(target_os = "linux")]
    ChatServer,
    /// Measures how many messages one engine orders for 1 to n threads, each with a channel of its own.
    Cores,
    /// Compares the journal with a bare loop, okaywal, raft-engine and JetStream. PERF_DISK=DIR chooses the disk.
    Journal,
    /// Compares a durable state machine with SQLite and a bare log. PERF_DISK=DIR chooses the disk.
    Durable,
    /// Compares a whole exchange with the same one on crossbeam and a log by hand. PERF_DISK=DIR chooses the disk.
    Exchange,
    /// Compares nodes with plain connections, on the loopback interface.
    Node,
    /// Compares nodes with NATS and zenoh. Needs nats-server.
    Brokers,
    /// Compares requests and pools with NATS. Needs nats-server.
    Services,
    /// Measures how long a stopped subscriber delays another one.
    Feed,
    /// Measures the rate of a subscription at a round trip of 50 ms.
    Distance,
    /// Measures the time and the memory of 10,000 topics. Needs Linux.
    Topics,
    /// Measures what a process costs in idle clusters of 32 and 128 nodes. Needs Linux.
    IdleNodes {
        /// The `mainspring` command, such as target/release/mainspring.
        binary: PathBuf,
    },
    /// Compares the membership of clusters with foca's, on a simulated network.
    Membership,
    /// Compares devices with async-backplane's, and restarts with kameo's.
    Supervise,
    /// Compares sockets with libzmq, nng, nanomsg and scaproust. Needs the first three installed.
    Sp,
    /// Compares shared objects with hakuban's. Needs OpenSSL installed.
    Objects,
    /// Compares the C interface with Rust and with libzmq. Needs libzmq installed.
    C,
    /// Compares the CPU time of `mainspring route` with mawk's.
    Route {
        /// The `mainspring` command, such as target/release/mainspring.
        binary: PathBuf,
    },
    /// Runs one contender for `barrier` or `count`.
    #[command(hide = true)]
    Child(child::Job),
    /// Runs one form of receiving for `count`.
    #[command(hide = true)]
    Form { name: String, messages: u64 },
    /// Runs the round trips of `count hop`.
    #[command(hide = true)]
    Trips {
        trips: usize,
        #[arg(long)]
        bare: bool,
    },
    /// Runs one scene of `count crowds`.
    #[command(hide = true)]
    Crowd { scene: String, column: usize },
    /// Runs a server for `chat-server`.
    #[cfg(target_os = "linux")]
    #[command(hide = true)]
    ChatChild { library: crate::chat::server::Library },
    /// Runs the subscriber that `feed` stops.
    #[command(hide = true)]
    FeedNeighbour { seed: String },
}

/// The scenarios and the peers of a call without a command.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// The scenarios to run [default: all].
    #[arg(value_parser = PossibleValuesParser::new(scenario::ALL.iter().map(|it| it.name)))]
    #[arg(hide_possible_values = true)]
    scenario: Vec<String>,
    /// The peers to compare with, separated by commas. `cargo perf list` names them [default: all].
    #[arg(long, value_name = "PEER", value_delimiter = ',', hide_possible_values = true)]
    against: Vec<ContenderId>,
}

impl Selection {
    /// The requested trials, in the order of the table. Ends the program if there are none.
    pub(crate) fn trials(&self) -> Vec<Trial> {
        let mut trials = Vec::new();
        for scenario in scenario::ALL {
            let is_named = self.scenario.iter().any(|name| name == scenario.name);
            let is_wanted = |id: &_| self.against.is_empty() || self.against.contains(id);
            let peers = Vec::from_iter(scenario.peers().filter(is_wanted));
            let has_peers = self.against.is_empty() || !peers.is_empty();
            if has_peers && (is_named || self.scenario.is_empty()) {
                let what = format!("`{}`", scenario.name);
                trials.push(Trial { what, scenario, peers });
            }
        }
        if trials.is_empty() {
            let why = "no peer of --against supports this scenario: see `cargo perf list`";
            Cli::command().error(ErrorKind::ValueValidation, why).exit()
        }
        trials
    }
}
