//! The output in the terminal.

use std::io::{self, Write};

use gauge::{Figure, digits, in_words, markdown};

use crate::contenders::ContenderId;
use crate::results::{Comparison, Document, Row};
use crate::scenario::{self, ALONE};
use crate::{ablation, format, targets};

const LEGEND: &str = "\
ns: the median of all rounds and, in brackets, their middle half; k and M are thousands and millions.
Ratio: how much faster or slower mainspring is than the peer of that row. Rate to alone: how much faster or
slower the contender is in this setting than alone. Both are medians of the rounds with near or with far
cores. ~: void, because the rounds are too few or too far apart; --runs gives more.
Compare figures only within one form of one scenario.";

pub(crate) const QUICK: &str =
    "These runs were too short: they show that everything works, and their figures mean nothing.";

/// Prints the scenarios with their peers, and then all contenders.
pub(crate) fn list(out: &mut impl Write) -> io::Result<()> {
    for scenario in scenario::ALL {
        let peers: Vec<_> = scenario.contenders().skip(1).map(ContenderId::name).collect();
        writeln!(
            out,
            "{:22}{}\n{:22}- with {}",
            scenario.name,
            scenario.about,
            "",
            peers.join(", ")
        )?;
    }
    writeln!(out)?;
    ContenderId::ALL.iter().try_for_each(|id| writeln!(out, "{:22}{}", id.name(), id.about()))
}

/// Prints the machine, a row for each result, and the verdicts.
pub(crate) fn print(document: &Document, out: &mut impl Write) -> io::Result<()> {
    writeln!(out, "{}\n{}\n", document.machine, versions(document))?;
    let is_plain = |trial: &&Comparison| trial.results.iter().all(|row| row.setting == ALONE);
    let (plain, with_settings): (Vec<_>, Vec<_>) = document.trials.iter().partition(is_plain);
    for trials in [plain, with_settings].into_iter().filter(|trials| !trials.is_empty()) {
        let header =
            ["scenario", "sent", "measure", "contender", "setting", "ns", "ratio", "rate to alone"];
        let rows =
            trials.iter().flat_map(|trial| trial.results.iter().map(|row| cells(trial, row)));
        writeln!(out, "{}\n", markdown(header, rows))?;
    }
    if !document.trials.is_empty() {
        writeln!(out, "{LEGEND}\nThe round trip of a cache line: {}.", document.placements)?;
    }
    if document.quick {
        writeln!(out, "! {QUICK}")?;
    }
    verdicts(document, out)
}

/// Prints the ablations and then the targets, as far as they were measured.
pub(crate) fn verdicts(document: &Document, out: &mut impl Write) -> io::Result<()> {
    if let Some(table) = ablation::table(document) {
        writeln!(out, "\n{}\n\n{table}", ablation::LEGEND)?;
    }
    if let Some(table) = targets::table(document) {
        writeln!(out, "\n{}\n\n{table}", targets::LEGEND)?;
    }
    Ok(())
}

fn cells(trial: &Comparison, row: &Row) -> [String; 8] {
    let placed =
        |it: &Figure| format!("{} {}", it.placement.name(), in_words(it)).trim().to_owned();
    let ratios = |figures: &[Figure]| figures.iter().map(placed).collect::<Vec<_>>().join(", ");
    let batch = if trial.batch == 1 { String::new() } else { format!(" ×{}", trial.batch) };
    let ns = row.samples.ns;
    [
        trial.scenario.clone(),
        format!("{} B{batch}", trial.bytes),
        row.per.clone(),
        row.contender.clone(),
        if row.setting == ALONE { String::new() } else { row.setting.clone() },
        format!("{} ({})", digits(ns.median), format::range(ns.low, ns.high)),
        ratios(&row.peer_over_ours),
        ratios(&row.rate_to_alone),
    ]
}

pub(crate) fn versions(document: &Document) -> String {
    let named = document.contenders.iter().map(|it| format!("{} {}", it.name, it.version));
    named.collect::<Vec<_>>().join(", ")
}
