//! The command line: which scenarios run, in which forms, and how often.

use std::fmt::Display;
use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Args, CommandFactory, Parser, Subcommand, value_parser};

use crate::contenders::ContenderId;
use crate::load::CAPACITY;
use crate::message::Payload;
use crate::report::{self, Folder};
use crate::results::Document;
use crate::trial::{Effort, Trial};
use crate::{ablation, count, scenario, targets};

const EXAMPLES: &str = "\
Examples:
  cargo perf                                    everything
  cargo perf targets                            only what the table of targets needs
  cargo perf list                               the scenarios and the contenders
  cargo perf one-to-one ping-pong               two scenarios, in all forms
  cargo perf many-to-one-4 --payload 8 --batch 32 --runs 31
  cargo perf many-to-many --capacity 64         with small channels
  cargo perf one-to-one --against rtrb          compared with a ring only, in all forms
  cargo perf total-order --against mutex-crossbeam,sequencer-rtrb,clocked-dispatch
  cargo perf async-request-reply --against flume,tokio-mpsc
  cargo perf --against nobody --json            mainspring only, with the result of each run
  cargo perf --quick                            tests that everything runs; the figures mean nothing
  cargo perf all --report out                   out/RESULTS.md: all scenarios, the fastest peers
  cargo perf all --full --report out            all scenarios, peers and payloads, which takes long
  cargo perf report out/results.json --report out    writes the report again from saved results
  cargo perf count forms                        instructions for each form of receiving, and its limit
  cargo perf count crowds                       instructions for each call among 10 and 10,000 handles
  cargo perf against f014628c                   what has become slower since a commit (Linux)
  cargo perf chat-server                        the example chat with 5,000 sockets (Linux)
  cargo perf busy                               blocking calls beside threads that compute (Linux)
  cargo perf cores                              one engine on more and more cores
  cargo perf journal --busy 2                   the journal beside two threads that compute
  cargo perf membership                         clusters of foca and of mainspring, simulated

perf/figures measures what perf/FIGURES.md shows. For engine, ordered, node, feed, sp, objects,
c, journal, exchange, busy, cores, chat-server, supervise, membership and route, PERF_STORE=DIR
stores the figures, and PERF_SECONDS=N begins no round after N seconds.

Exit status: 0 if all runs succeeded, 1 if a run failed (lost messages, a wrong sum, a hang) or was
interrupted, 2 if the command line is wrong.";

/// Compares the speed of mainspring with other crates, in threads and in tasks, and mainspring's
/// drives with each other.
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
    pub(crate) args: TrialArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Lists the scenarios and the contenders.
    List,
    /// Runs only the trials and peers of the targets, and tells which targets are reached.
    Targets {
        /// The scenarios to run [default: all that have a target].
        #[arg(value_parser = PossibleValuesParser::new(target_scenarios()))]
        scenario: Vec<String>,
        #[command(flatten)]
        run: RunArgs,
    },
    /// Measures mainspring with and without each of its mechanisms.
    Ablation {
        /// The mechanisms to switch off, one at a time [default: all].
        #[arg(value_parser = PossibleValuesParser::new(ablation::MECHANISMS.iter().map(|it| it.0)))]
        mechanism: Vec<String>,
        #[command(flatten)]
        run: RunArgs,
    },
    /// Counts the instructions for one message in each target and each form of receiving, and for each call among many
    /// handles. Needs valgrind installed.
    Count {
        /// The scenarios to count, `forms`, `hop`, or `crowds`, which fails if a call costs too much among 10,000
        /// handles [default: all that have a target, and these three].
        #[arg(value_parser = PossibleValuesParser::new(target_scenarios().into_iter().chain(count::TABLES)))]
        scenario: Vec<String>,
        /// More peers to count where they support the scenario, separated by commas.
        #[arg(long, value_name = "PEER", value_delimiter = ',', value_parser = peers())]
        #[arg(hide_possible_values = true)]
        against: Vec<Peer>,
    },
    /// Runs one contender for `ablation` or `count`.
    #[command(hide = true)]
    Child { job: String },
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
    /// Runs all scenarios and the ablation, and writes a report: tables, data and pictures.
    All(AllArgs),
    /// Writes the report again from saved results.
    Report(ReportArgs),
    /// Measures the engine's figures of the manual, in rounds that each pass over all scenarios.
    Engine(Effort),
    /// Measures the manual's figures of single messages through merges, groups and stages.
    Ordered(Effort),
    /// Measures the manual's figures of the ablation.
    Mechanisms(Effort),
    /// Measures the latencies at equal offered rates that the manual plots.
    Latency(Effort),
    /// Compares frames with a ring of bytes and with vectors, and ends that spin with a plain ring.
    Bytes {
        /// How often each contender has its turn.
        #[arg(long, value_name = "N", default_value_t = 21, value_parser = value_parser!(u32).range(1..=1000))]
        rounds: u32,
    },
    /// Measures blocking calls beside threads that compute, and on one core.
    #[cfg(target_os = "linux")]
    Busy(crate::busy::Args),
    /// Compares the example `chat` with the same server on tokio's broadcast: delay, CPU and memory with thousands of
    /// loopback sockets, a fifth of which do not read.
    #[cfg(target_os = "linux")]
    ChatServer(crate::chat::Args),
    /// Runs a server for `chat-server`.
    #[cfg(target_os = "linux")]
    #[command(hide = true)]
    ChatChild { library: crate::chat::server::Library },
    /// Measures how many messages one engine orders for 1 to n threads, each with a channel of its own.
    Cores(crate::cores::Args),
    /// Compares the membership of clusters with foca's, on a simulated network.
    Membership(MembershipArgs),
    /// Compares nodes with plain connections, on the loopback interface.
    Node(NodeArgs),
    /// Measures what a process costs in idle clusters of 32 and 128 nodes. Needs Linux.
    IdleNodes {
        /// The `mainspring` command, such as target/release/mainspring.
        binary: PathBuf,
    },
    /// Measures how long a stopped subscriber delays another one, on the loopback interface.
    Feed {
        /// How often each case has its turn.
        #[arg(long, value_name = "N", default_value_t = 15, value_parser = value_parser!(u32).range(1..=1000))]
        rounds: u32,
    },
    /// Runs the subscriber that `feed` stops.
    #[command(hide = true)]
    FeedNeighbour { seed: String },
    /// Compares devices with async-backplane's, and restarts with kameo's.
    Supervise(crate::supervise::Args),
    /// Compares sockets with libzmq, nng, nanomsg and scaproust. Needs the first three installed.
    Sp(NodeArgs),
    /// Compares shared objects with hakuban's. Needs OpenSSL installed.
    Objects {
        #[arg(default_value_t = 15, help = "How often each library has its turn")]
        rounds: u32,
    },
    /// Compares the checkout with earlier commits, and fails if it has become slower or larger.
    #[command(disable_help_flag = true)]
    Against {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Compares the journal with a bare loop, okaywal, raft-engine and JetStream. PERF_DISK=DIR chooses the disk.
    Journal {
        #[arg(default_value_t = 15, help = "How often each log has its turn")]
        rounds: u32,
        /// Runs beside so many threads that only compute.
        #[arg(long, value_name = "THREADS", default_value_t = 0, value_parser = value_parser!(u32).range(0..=1024))]
        busy: u32,
    },
    /// Compares a whole exchange with the same one on crossbeam and a log by hand. PERF_DISK=DIR chooses the disk.
    Exchange {
        #[arg(default_value_t = 15, help = "How often each service has its turn")]
        rounds: u32,
    },
    /// Compares the C interface with Rust and with libzmq. Needs libzmq installed.
    C {
        #[arg(default_value_t = 15, help = "How often each contender has its turn")]
        rounds: u32,
    },
    /// Compares the CPU time of `mainspring route` with mawk's, by perf/route.sh.
    Route(crate::route::Args),
}

/// Arguments of `cargo perf node` and `cargo perf sp`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// How often each contender has its turn.
    #[arg(long, value_name = "N", default_value_t = 31, value_parser = value_parser!(u32).range(1..=1000))]
    pub(crate) rounds: u32,
    /// How long a contender sends, each time.
    #[arg(long, value_name = "MS", default_value_t = 150, value_parser = value_parser!(u64).range(1..=60_000))]
    pub(crate) millis: u64,
    /// Measures the rate at a round trip of 50 ms instead.
    #[arg(long, conflicts_with_all = ["rounds", "millis", "topics"])]
    pub(crate) distance: bool,
    /// Measures the time and the memory of 10,000 topics instead. Needs Linux.
    #[arg(long, conflicts_with_all = ["rounds", "millis"])]
    pub(crate) topics: bool,
}

/// Arguments of `cargo perf membership`.
#[derive(Debug, Args)]
pub(crate) struct MembershipArgs {
    /// Runs of each scenario, with a seed each.
    #[arg(long, value_name = "N", default_value_t = 9, value_parser = value_parser!(u32).range(1..=100))]
    pub(crate) seeds: u32,
}

/// Arguments of `cargo perf all`.
#[derive(Debug, Args)]
pub(crate) struct AllArgs {
    /// Runs every payload and every peer, without a time limit. Without this option: 8 bytes only,
    /// beside crossbeam-channel, clocked-dispatch and the fastest others, in under a quarter of an
    /// hour.
    #[arg(long)]
    pub(crate) full: bool,
    #[command(flatten)]
    pub(crate) effort: Effort,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// Arguments of `cargo perf report`.
#[derive(Debug, Args)]
pub(crate) struct ReportArgs {
    /// The results.json of an earlier report, or the output of --json. If several files have the
    /// same trial, the last file counts.
    #[arg(required = true, value_name = "JSON")]
    pub(crate) results: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct OutputArgs {
    /// Writes RESULTS.md, results.json, results.csv and pictures/ into this folder. Replaces an
    /// earlier report there.
    #[arg(long = "report", value_name = "DIR")]
    dir: PathBuf,
    /// Writes even if the folder holds files that do not belong to an earlier report.
    #[arg(long)]
    force: bool,
}

impl OutputArgs {
    /// Opens the folder. Ends the program if the folder cannot be written or holds other files.
    pub(crate) fn open(&self) -> Folder {
        Folder::open(&self.dir, self.force).unwrap_or_else(|refusal| {
            exit_with_usage_error(format_args!("--report {}: {refusal}", self.dir.display()))
        })
    }
}

impl ReportArgs {
    /// Merges the results of all files. Ends the program if a file cannot be read, or was measured
    /// on another machine.
    pub(crate) fn document(&self) -> Document {
        let read = |path: &PathBuf| {
            report::read(path).unwrap_or_else(|error| {
                exit_with_usage_error(format!("{}: {error}", path.display()))
            })
        };
        let mut all = read(&self.results[0]);
        for path in &self.results[1..] {
            let next = read(path);
            if !all.machine.is_same_machine(&next.machine) {
                exit_with_usage_error(format!(
                    "{} was measured on another machine",
                    path.display()
                ));
            }
            all.merge(next);
        }
        all
    }
}

impl AllArgs {
    pub(crate) fn trials(&self) -> Vec<Trial> {
        every_trial(self.effort).filter(|it| self.full || it.payload == Payload::Word).collect()
    }

    /// The command that repeats this run, without the report folder.
    pub(crate) fn command(&self) -> String {
        let full = if self.full { " --full" } else { "" };
        let quick = if self.effort.quick { " --quick" } else { "" };
        let runs = self.effort.runs.map(|runs| format!(" --runs {runs}")).unwrap_or_default();
        format!("cargo perf all{full}{quick}{runs}")
    }
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) effort: Effort,
    /// Prints one JSON document instead of the tables.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TrialArgs {
    /// The scenarios to run [default: all].
    #[arg(value_parser = PossibleValuesParser::new(scenario::ALL.iter().map(|it| it.name)))]
    #[arg(hide_possible_values = true)]
    scenario: Vec<String>,
    /// Bytes of a message [default: all].
    #[arg(long, value_name = "BYTES")]
    payload: Option<Payload>,
    /// Messages sent at once: 1 or 32 [default: both].
    #[arg(long, value_name = "MESSAGES", value_parser = ["1", "32"], hide_possible_values = true)]
    batch: Option<String>,
    /// Messages of each run [default: as many as take about a tenth of a second].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=1_000_000_000))]
    messages: Option<u64>,
    /// Messages that a channel holds.
    #[arg(
        long,
        value_name = "MESSAGES",
        default_value_t = CAPACITY as u32,
        value_parser = value_parser!(u32).range(64..=1 << 20)
    )]
    capacity: u32,
    /// The peers to compare with, separated by commas, or `nobody`. `cargo perf list` names them. A
    /// peer runs only in the scenarios that it supports [default: all, but most peers with 8 bytes
    /// only].
    #[arg(
        long,
        value_name = "PEER",
        value_delimiter = ',',
        value_parser = peers(),
        hide_possible_values = true
    )]
    against: Vec<Peer>,
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

impl TrialArgs {
    /// The requested trials, in the order of the table. Ends the program if there are none.
    pub(crate) fn trials(&self) -> Vec<Trial> {
        let trials: Vec<_> =
            every_trial(self.run.effort).filter_map(|it| self.narrow(it)).collect();
        if trials.is_empty() {
            exit_with_usage_error(
                match every_trial(self.run.effort).any(|it| self.has_form(&it)) {
                    true => "no peer of --against supports this scenario: see `cargo perf list`",
                    false => "the scenario does not run with this --payload or --batch",
                },
            );
        }
        trials
    }

    /// Applies the options to a trial. `None` if they exclude it.
    fn narrow(&self, mut trial: Trial) -> Option<Trial> {
        use ContenderId::{Crossbeam, Mainspring, MutexCrossbeam, TokioWatch};

        trial.load.capacity = self.capacity as usize;
        trial.load.messages = self.messages.unwrap_or(trial.load.messages);
        trial.contenders.retain(|&id| match id {
            Mainspring => true,
            _ if !self.against.is_empty() => self.against.contains(&Some(id)),
            // The larger payloads have one peer, which limits the duration of the whole table.
            Crossbeam | MutexCrossbeam | TokioWatch => true,
            _ => trial.payload == Payload::Word,
        });
        let has_peers = trial.contenders.len() > 1 || self.against.iter().all(Option::is_none);
        (has_peers && self.has_form(&trial)).then_some(trial)
    }

    /// Whether the options ask for the scenario, payload and batch of a trial.
    fn has_form(&self, trial: &Trial) -> bool {
        let is_named = self.scenario.iter().any(|name| name == trial.scenario.name);
        (is_named || self.scenario.is_empty())
            && self.payload.is_none_or(|payload| payload == trial.payload)
            && self.batch.as_ref().is_none_or(|batch| batch.parse() == Ok(trial.load.batch))
    }
}

/// Each form of each scenario, with all contenders.
fn every_trial(effort: Effort) -> impl Iterator<Item = Trial> {
    scenario::ALL.iter().flat_map(move |scenario| {
        scenario.payloads().iter().flat_map(move |&payload| {
            scenario.batches.iter().map(move |&batch| Trial::new(scenario, payload, batch, effort))
        })
    })
}

/// The command as it was typed.
pub(crate) fn command() -> String {
    let args = std::env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned());
    ["cargo perf".into()].into_iter().chain(args).collect::<Vec<_>>().join(" ")
}

/// Ends the program with status 2 because the request cannot be carried out.
pub(crate) fn exit_with_usage_error(why: impl Display) -> ! {
    Cli::command().error(ErrorKind::ValueValidation, why).exit()
}

/// A value of `--against`. `None` stands for `nobody`.
type Peer = Option<ContenderId>;

fn peers() -> impl TypedValueParser<Value = Peer> {
    let names = ContenderId::ALL[1..].iter().map(|id| id.name()).chain(["crossbeam", "nobody"]);
    PossibleValuesParser::new(names).map(|name| ContenderId::named(&name))
}

fn target_scenarios() -> Vec<&'static str> {
    let mut names: Vec<_> = targets::ALL.iter().map(|(case, _)| case.scenario).collect();
    names.dedup();
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contenders::ContenderId::{Crossbeam, Mainspring, Rtrb};

    fn trials(args: &str) -> Vec<Trial> {
        Cli::parse_from(format!("perf {args}").split(' ')).args.trials()
    }

    #[test]
    fn each_option_narrows_the_selection() {
        let trials = trials("ping-pong --payload 64 --batch 32 --runs 3 --quick");
        let [trial] = trials.as_slice() else { panic!("{} trials", trials.len()) };
        assert_eq!(trial.to_string(), "ping-pong, 64 bytes, in 32s");
        assert_eq!((trial.rounds, trial.load.messages), (3, 1_000));
        assert_eq!(trial.contenders, [Mainspring, Crossbeam]);
    }

    #[test]
    fn peers_run_only_in_scenarios_that_they_support() {
        let of = |args| trials(args).into_iter().map(|trial| trial.contenders).collect::<Vec<_>>();
        assert_eq!(of("one-to-one many-to-one-4 --against rtrb"), [[Mainspring, Rtrb]; 6]);
        assert_eq!(of("churn --against nobody"), [[Mainspring]; 2]);
    }
}
