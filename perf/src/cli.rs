//! The command line: which scenarios run, in which forms, and how often.

use std::env;
use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{Args, CommandFactory, Parser, Subcommand, value_parser};

use crate::compare::Trial;
use crate::contenders::ContenderId;
use crate::json::{DifferentMachines, Document};
use crate::message::Payload;
use crate::report::folder::{self, Folder};
use crate::scenario::{self, Load, Scenario};
use crate::suite::{Interrupt, SuiteOptions};

const EXAMPLES: &str = "\
Examples:
  cargo perf                                    everything
  cargo perf list                               the scenarios and the contenders
  cargo perf one-to-one ping-pong               two scenarios, in all forms
  cargo perf many-to-one-4 --payload 8 --batch 32 --runs 31
  cargo perf many-to-many --capacity 64         with small channels
  cargo perf one-to-one --against rtrb          compared with a ring only, in all forms
  cargo perf total-order --against mutex-crossbeam,sequencer-rtrb,clocked-dispatch
  cargo perf async-request-reply --against flume,tokio-mpsc
  cargo perf --against nobody --json            mainspring only, with the result of each run
  cargo perf --quick                            tests that everything runs; the figures mean nothing
  cargo perf all --report out                   out/index.html: all scenarios, the fastest peers
  cargo perf all --full --report out            all scenarios, peers and payloads, which takes long
  cargo perf report out/results.json --report out    writes the report again from saved results
  cargo perf membership                         clusters of foca and of mainspring, simulated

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
    args: TrialArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Lists the scenarios and the contenders.
    List,
    /// Runs all scenarios and writes a report: a page, its pictures, and the results.
    All(AllArgs),
    /// Writes the report again from saved results.
    Report(ReportArgs),
    /// Compares the membership of clusters with foca's, on a simulated network.
    Membership(MembershipArgs),
    /// Compares nodes with plain connections, on the loopback interface.
    Node(NodeArgs),
    /// Compares devices with async-backplane's, and restarts with kameo's.
    Supervise(crate::supervise::Args),
    /// Compares sockets with libzmq, nng, nanomsg and scaproust. Needs the first three installed.
    Sp(NodeArgs),
    /// Compares shared objects with hakuban's. Needs OpenSSL installed.
    Objects {
        #[arg(default_value_t = 5, help = "How often each library has its turn")]
        rounds: u32,
    },
}

/// Arguments of `cargo perf node` and `cargo perf sp`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// How often each contender has its turn.
    #[arg(long, value_name = "N", default_value_t = 15, value_parser = value_parser!(u32).range(1..=1000))]
    pub(crate) rounds: u32,
    /// How long a contender sends, each time.
    #[arg(long, value_name = "MS", default_value_t = 500, value_parser = value_parser!(u64).range(1..=60_000))]
    pub(crate) millis: u64,
}

/// Arguments of `cargo perf membership`.
#[derive(Debug, Args)]
pub(crate) struct MembershipArgs {
    /// Runs of each scenario, with a seed each.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u32).range(1..=100))]
    pub(crate) seeds: u32,
}

/// Arguments of `cargo perf all`.
#[derive(Debug, Args)]
pub(crate) struct AllArgs {
    /// Runs every payload and every peer, without a time limit. Without this option: 8 bytes only,
    /// beside crossbeam-channel, clocked-dispatch and the fastest others, in under a quarter of an
    /// hour.
    #[arg(long)]
    full: bool,
    /// Makes the runs very short: this shows that everything works, but the figures mean nothing.
    #[arg(long)]
    quick: bool,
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
    /// Writes index.html, RESULTS.md, results.json and pictures/ into this folder.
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
        let mut all: Option<Document> = None;
        for path in &self.results {
            let read = folder::read(path).unwrap_or_else(|error| {
                exit_with_usage_error(format_args!("{}: {error}", path.display()))
            });
            match &mut all {
                None => all = Some(read),
                Some(all) => all.merge(read).unwrap_or_else(|DifferentMachines| {
                    exit_with_usage_error(format_args!(
                        "{} was measured on another machine",
                        path.display()
                    ))
                }),
            }
        }
        all.unwrap_or_else(|| exit_with_usage_error("no results are given"))
    }
}

impl AllArgs {
    pub(crate) fn trials(&self) -> Vec<Trial> {
        let all_peers = || ContenderId::peers().map(Some).collect();
        let args = TrialArgs {
            scenario: Vec::new(),
            payload: (!self.full).then(|| Payload::Word.bytes().to_string()),
            batch: None,
            runs: None,
            messages: None,
            capacity: CAPACITY,
            against: if self.full { all_peers() } else { Vec::new() },
            json: false,
            quick: self.quick,
        };
        args.trials()
    }

    pub(crate) fn is_quick(&self) -> bool {
        self.quick
    }

    /// The command that repeats this run, without the report folder.
    pub(crate) fn command(&self) -> String {
        let options = [(self.full, " --full"), (self.quick, " --quick")];
        let given = options.into_iter().filter_map(|(is, option)| is.then_some(option));
        ["cargo perf all"].into_iter().chain(given).collect()
    }

    /// The time limit, the selection of peers and the interrupt. Ends the program if signals cannot
    /// be handled.
    pub(crate) fn options(&self) -> SuiteOptions {
        let interrupt =
            Interrupt::listen().unwrap_or_else(|failure| exit_with_usage_error(failure));
        match self.full {
            true => SuiteOptions { limit: None, select_peers: false, interrupt },
            false => SuiteOptions { limit: Some(LIMIT), select_peers: true, interrupt },
        }
    }
}

#[derive(Debug, Args)]
struct TrialArgs {
    /// The scenarios to run [default: all].
    #[arg(value_parser = names(), hide_possible_values = true)]
    scenario: Vec<&'static str>,
    /// Bytes of a message: 8, 64 or 1024 [default: all].
    #[arg(
        long,
        value_name = "BYTES",
        value_parser = ["8", "64", "1024"],
        hide_possible_values = true
    )]
    payload: Option<String>,
    /// Messages sent at once: 1 or 32 [default: both].
    #[arg(long, value_name = "MESSAGES", value_parser = ["1", "32"], hide_possible_values = true)]
    batch: Option<String>,
    /// Rounds: how often each contender runs [default: 9, quick: 2].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=10_000))]
    runs: Option<u64>,
    /// Messages of each run [default: as many as take about a tenth of a second].
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=1_000_000_000))]
    messages: Option<u64>,
    /// Messages that a channel holds.
    #[arg(
        long,
        value_name = "MESSAGES",
        default_value_t = CAPACITY,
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
    /// Prints one JSON document instead of the tables.
    #[arg(long)]
    json: bool,
    /// Makes the runs very short: this shows that everything works, but the figures mean nothing.
    #[arg(long)]
    quick: bool,
}

const RUNS: u64 = 9;
const CAPACITY: u32 = 1024;
/// The time limit of `cargo perf all` without `--full`. It leaves time for the build within a
/// quarter of an hour.
const LIMIT: Duration = Duration::from_secs(12 * 60);
const QUICK_RUNS: u64 = 2;
const SPIN_UP: Duration = Duration::from_millis(20);
/// `--quick` divides the number of messages by this.
const QUICK_PART: u64 = 100;

/// The command as it was typed.
pub(crate) fn command() -> String {
    let args = env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned());
    ["cargo perf".into()].into_iter().chain(args).collect::<Vec<_>>().join(" ")
}

/// Ends the program with status 2 because the request cannot be carried out.
pub(crate) fn exit_with_usage_error(why: impl Display) -> ! {
    Cli::command().error(ErrorKind::ValueValidation, why).exit()
}

/// A value of `--against`. `None` stands for `nobody`.
type Peer = Option<ContenderId>;

const NOBODY: &str = "nobody";

impl Cli {
    /// The requested trials, in the order of the table. Ends the program if there are none.
    pub(crate) fn trials(&self) -> Vec<Trial> {
        let trials = self.args.trials();
        if trials.is_empty() {
            exit_with_usage_error("no scenario has this form, or no peer supports it");
        }
        trials
    }

    pub(crate) fn wants_json(&self) -> bool {
        self.args.json
    }

    /// Whether the runs are too short for meaningful figures.
    pub(crate) fn is_quick(&self) -> bool {
        self.args.quick
    }
}

impl TrialArgs {
    fn trials(&self) -> Vec<Trial> {
        let wanted = |scenario: &&Scenario| {
            self.scenario.is_empty() || self.scenario.contains(&scenario.name)
        };
        let mut trials = Vec::new();
        for scenario in scenario::ALL.iter().filter(wanted) {
            for payload in self.payloads(scenario) {
                let contenders: Vec<_> = self.contenders(scenario, payload).collect();
                // The requested peers do not support this scenario.
                if contenders.len() == 1 && self.against.iter().any(Option::is_some) {
                    continue;
                }
                for batch in self.batches(scenario) {
                    let (load, contenders) =
                        (self.load(scenario, payload, batch), contenders.clone());
                    trials.push(Trial { scenario, contenders, payload, load, runs: self.runs() });
                }
            }
        }
        trials
    }

    fn payloads(&self, scenario: &Scenario) -> impl Iterator<Item = Payload> {
        let can = scenario.payloads.iter().copied();
        can.filter(|payload| is_wanted(&self.payload, payload.bytes()))
    }

    fn batches(&self, scenario: &Scenario) -> impl Iterator<Item = usize> {
        let can = scenario.batches.iter().copied();
        can.filter(|batch| is_wanted(&self.batch, *batch))
    }

    fn contenders(
        &self,
        scenario: &Scenario,
        payload: Payload,
    ) -> impl Iterator<Item = ContenderId> {
        let is_usual = move |id| match id {
            ContenderId::Mainspring | ContenderId::Crossbeam | ContenderId::Select => true,
            // These stand in for crossbeam-channel in scenarios that it does not support by itself.
            ContenderId::MutexCrossbeam | ContenderId::TokioWatch => true,
            // All other peers run with 8 bytes only, to limit the duration of the whole table.
            _ => payload == Payload::Word,
        };
        scenario.contenders.iter().copied().filter(move |id| match self.against.as_slice() {
            [] => is_usual(*id),
            peers => *id == ContenderId::Mainspring || peers.contains(&Some(*id)),
        })
    }

    fn load(&self, scenario: &Scenario, payload: Payload, batch: usize) -> Load {
        let part = if self.quick { QUICK_PART } else { 1 } * payload.divisor();
        Load {
            capacity: self.capacity as usize,
            messages: self.messages.unwrap_or_else(|| (scenario.messages / part).max(1)),
            batch,
            setting: 0,
            thread: None,
            spin_up: if self.quick { Duration::ZERO } else { SPIN_UP },
        }
    }

    fn runs(&self) -> u64 {
        self.runs.unwrap_or(if self.quick { QUICK_RUNS } else { RUNS })
    }
}

fn is_wanted(option: &Option<String>, value: usize) -> bool {
    option.as_ref().is_none_or(|wanted| *wanted == value.to_string())
}

fn names() -> impl TypedValueParser<Value = &'static str> {
    let known = scenario::ALL.iter().map(|s| PossibleValue::new(s.name).help(s.about));
    PossibleValuesParser::new(known).try_map(|name| {
        let known = scenario::ALL.iter().find(|scenario| scenario.name == name);
        known.map(|scenario| scenario.name).ok_or("no such scenario")
    })
}

fn peers() -> impl TypedValueParser<Value = Peer> {
    let named = |id: ContenderId| PossibleValue::new(id.name()).alias(id.label());
    let known = ContenderId::peers().map(named).chain([PossibleValue::new(NOBODY)]);
    PossibleValuesParser::new(known).try_map(|name| match name.as_str() {
        NOBODY => Ok(None),
        name => {
            let known = ContenderId::peers().find(|id| [id.name(), id.label()].contains(&name));
            known.map(Some).ok_or("no such peer")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &[&str]) -> Cli {
        let name = std::iter::once(&"cargo perf");
        Cli::try_parse_from(name.chain(args)).unwrap()
    }

    #[test]
    fn without_arguments_every_form_runs() {
        let trials = parse(&[]).trials();
        let forms = |s: &Scenario| s.payloads.len() * s.batches.len();
        assert_eq!(trials.len(), scenario::ALL.iter().map(forms).sum::<usize>());
        assert!(trials.iter().all(|trial| trial.runs == RUNS && trial.load.capacity == 1024));
        assert!(trials.iter().all(|trial| trial.contenders.len() > 1));
    }

    #[test]
    fn each_option_narrows_the_selection() {
        let args = ["ping-pong", "--payload", "64", "--batch", "32", "--runs", "3", "--quick"];
        let trials = parse(&args).trials();
        let [trial] = trials.as_slice() else { panic!("{} trials", trials.len()) };
        assert_eq!(trial.to_string(), "ping-pong, 64 bytes, in 32s");
        assert_eq!((trial.runs, trial.load.messages), (3, 1_000));
    }

    fn contenders_of(args: &[&str]) -> Vec<Vec<ContenderId>> {
        parse(args).args.trials().into_iter().map(|trial| trial.contenders).collect()
    }

    #[test]
    fn peers_run_only_in_scenarios_that_they_support() {
        let [usual, larger] = [["--payload", "8"], ["--payload", "64"]].map(|payload| {
            let single = ["one-to-one", "--batch", "1"];
            contenders_of(&single.iter().chain(&payload).copied().collect::<Vec<_>>())
        });
        assert_eq!(usual, [ContenderId::DRIVEN_PAIRS]);
        assert_eq!(larger, [[ContenderId::Mainspring, ContenderId::Crossbeam]]);
        assert!(contenders_of(&["many-to-one-4", "--against", "rtrb"]).is_empty());
        let rings = contenders_of(&["one-to-one", "--against", "rtrb,disruptor"]);
        assert_eq!(
            rings,
            [[ContenderId::Mainspring, ContenderId::Rtrb, ContenderId::Disruptor]; 6]
        );
        let asked = contenders_of(&["one-to-one", "--batch", "1", "--against", "flume,flume-spin"]);
        assert_eq!(
            asked,
            [[ContenderId::Mainspring, ContenderId::Flume, ContenderId::FlumeSpin]; 3]
        );
        let crossbeam = contenders_of(&["same-thread", "--against", "crossbeam"]);
        assert_eq!(crossbeam, [[ContenderId::Mainspring, ContenderId::Crossbeam]; 6]);
        let bus = contenders_of(&["broadcast", "--against", "bus"]);
        assert_eq!(bus, [[ContenderId::Mainspring, ContenderId::Bus]; 6]);
        assert_eq!(
            contenders_of(&["churn", "--against", "nobody"]),
            [[ContenderId::Mainspring]; 2]
        );
    }

    #[test]
    fn wrong_arguments_are_refused() {
        let two = ["two-to-two", ""];
        let wrong =
            [two, ["--payload", "9"], ["--runs", "0"], ["--capacity", "1"], ["--against", "x"]];
        for args in wrong {
            assert!(Cli::try_parse_from(["cargo perf"].iter().chain(&args)).is_err(), "{args:?}");
        }
    }

    fn all(args: &[&str]) -> AllArgs {
        let command = parse(&[&["all", "--report", "out"], args].concat()).command;
        let Some(Command::All(all)) = command else { panic!("{command:?}") };
        all
    }

    #[test]
    fn all_has_the_smallest_payload_and_full_has_every_payload_and_peer() {
        let forms = |s: &Scenario| s.payloads.len() * s.batches.len();
        let [short, full] = [&[][..], &["--full"]].map(|args| all(args).trials());
        assert!(short.iter().all(|trial| trial.payload == Payload::Word));
        assert_eq!(full.len(), scenario::ALL.iter().map(forms).sum::<usize>());
        assert!(
            full.iter().all(|trial| trial.contenders == trial.scenario.contenders),
            "all peers"
        );
        let named = |trials: &[Trial], name| trials.iter().any(|t| t.scenario.name == name);
        assert!(scenario::ALL.iter().all(|s| named(&short, s.name) && named(&full, s.name)));
    }

    #[test]
    fn a_report_needs_a_folder_and_results() {
        for args in [vec!["all"], vec!["report", "--report", "out"], vec!["report", "a.json"]] {
            let args = ["cargo perf"].into_iter().chain(args);
            assert!(Cli::try_parse_from(args).is_err());
        }
        let args = parse(&["report", "a.json", "b.json", "--report", "out", "--force"]).command;
        assert!(matches!(args, Some(Command::Report(args)) if args.results.len() == 2));
    }

    #[test]
    fn list_is_a_command() {
        assert!(matches!(parse(&["list"]).command, Some(Command::List)));
    }
}
