//! `cargo perf ablation`: mainspring with and without each of its mechanisms.
//!
//! The environment switches a mechanism off for a whole process. So each run is a child process of
//! this program, and the two sides alternate as the contenders of a trial do.

use std::env;
use std::process::Command;

use serde::{Deserialize, Serialize};

use crate::child::Job;
use crate::contenders::ContenderId;
use crate::failure::{Failure, Result};
use crate::results::{Document, Samples};
use crate::stats::Quartiles;
use crate::suite::Interrupt;
use crate::trial::{Case, Effort, case};
use crate::{progress, tables};

/// Each mechanism, and the cases in which it should matter.
#[rustfmt::skip]
pub(crate) const MECHANISMS: &[(&str, &[Case])] = &[
    ("membarrier",    &[case("one-to-one"), case("same-thread"), case("ping-pong").per("trip p50")]),
    ("fast-path",     &[case("same-thread"), case("ping-pong").per("trip p50")]),
    ("coalescing",    &[case("one-to-one"), case("many-to-one-4")]),
    ("direct-wake",   &[case("async-request-reply").per("trip p50"), case("local-request-reply").per("trip p50")]),
    ("early-wake",    &[case("idle-wakeup").per("way p50")]),
    ("outbox-window", &[case("keyed"), case("many-to-many-random")]),
    ("idle-lanes",    &[case("thousand-lanes").setting("beside 9992"),
                        case("parked-neighbours").setting("beside 256")]),
];

const BARRIER: &str = "MAINSPRING_BARRIER";
const WITHOUT: &str = "MAINSPRING_WITHOUT";

/// A smaller difference does not count, however certain it is.
const MARGIN: f64 = 1.03;

pub(crate) const LEGEND: &str = "\
Ratio: the time without the mechanism divided by the time with it, the median of the rounds. A mechanism
pays, or costs, if the 95 % interval of that median is more than 3 % away from 1. A verdict needs 9 rounds.
docs/performance.md describes the mechanisms.";

/// The results of one mechanism in one case.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Ablation {
    pub(crate) mechanism: String,
    case: String,
    with: Samples,
    without: Samples,
}

/// Measures these mechanisms, or all if none is named, and adds the results to the document.
pub(crate) fn run(
    names: &[String],
    effort: Effort,
    interrupt: &Interrupt,
    document: &mut Document,
) -> Result<()> {
    let is_wanted = |mechanism| names.is_empty() || names.iter().any(|name| name == mechanism);
    for &(mechanism, cases) in MECHANISMS.iter().filter(|(mechanism, _)| is_wanted(mechanism)) {
        for &case in cases {
            progress::print_line(format_args!("{mechanism}: {}", case.label()));
            document.ablations.push(measure(mechanism, case, effort, interrupt)?);
        }
    }
    Ok(())
}

fn measure(mechanism: &str, case: Case, effort: Effort, interrupt: &Interrupt) -> Result<Ablation> {
    let trial = case.trial(effort);
    let (mut messages, mut rounds) = (trial.load.messages, trial.rounds);
    if case.scenario == "idle-wakeup" && !effort.quick {
        // The time of a wake-up drifts within a second. Many short runs keep the two sides close together.
        (messages, rounds) = (messages / 3, rounds * 40);
    }
    let job = Job::new(&trial, ContenderId::Mainspring, vec![messages.div_ceil(10), messages]);
    let (mut with, mut without) = (Samples::default(), Samples::default());
    let switch = if mechanism == "membarrier" { (BARRIER, "fence") } else { (WITHOUT, mechanism) };
    let mut sides = [(&mut with, None), (&mut without, Some(switch))];
    for _ in 0..rounds {
        for (samples, switch) in &mut sides {
            let mut command = Command::new(env::current_exe()?);
            command.env_remove(BARRIER).env_remove(WITHOUT).envs(*switch);
            let answer = job.spawn(command);
            // Ctrl-C also ends the child, which is no failure of its own.
            interrupt.check()?;
            let missing = || Failure::Child(format!("{} has no {}", case.scenario, case.per));
            samples.push(*answer?.figures.get(case.per).ok_or_else(missing)?);
        }
        sides.reverse();
    }
    Ok(Ablation { mechanism: mechanism.into(), case: case.label(), with, without })
}

/// The table of all ablations. `None` if there are none.
pub(crate) fn table(document: &Document) -> Option<String> {
    let rows =
        document.ablations.iter().cloned().map(|Ablation { mechanism, case, with, without }| {
            let ratio =
                interval(Quartiles::of_ratios(&without.runs_ns, &with.runs_ns), with.runs_ns.len());
            let verdict =
                if document.is_too_short(&with) { "too short" } else { verdict(ratio) }.into();
            let [with, without] = [with, without].map(|side| tables::digits(side.ns.median));
            [
                mechanism,
                case,
                with,
                without,
                tables::times(ratio.median),
                tables::middle(ratio),
                verdict,
            ]
        });
    let header =
        ["mechanism", "scenario", "with, ns", "without, ns", "ratio", "95 % interval", "verdict"];
    (!document.ablations.is_empty()).then(|| tables::markdown(header, rows))
}

/// The 95 % interval of the median, in place of the middle half: the notch of a box plot (McGill and others, 1978).
fn interval(Quartiles { low, median, high }: Quartiles, rounds: usize) -> Quartiles {
    let half = 1.58 * (high - low) / (rounds as f64).sqrt();
    Quartiles { low: median - half, median, high: median + half }
}

fn verdict(ratio: Quartiles) -> &'static str {
    match ratio {
        Quartiles { low, .. } if low > MARGIN => "pays",
        Quartiles { high, .. } if high < MARGIN.recip() => "costs",
        _ => "noise",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_needs_the_whole_interval_beyond_the_margin() {
        let ratios = [[1.1; 3], [0.9; 3], [1.01; 3], [0.7, 1.2, 1.3]];
        let after = |rounds| ratios.map(|it| verdict(interval(Quartiles::of(it), rounds)));
        assert_eq!(after(3), ["pays", "costs", "noise", "noise"]);
        assert_eq!(after(100), ["pays", "costs", "noise", "pays"]);
    }
}
