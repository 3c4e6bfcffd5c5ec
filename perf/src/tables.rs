//! The output in the terminal, and the formats that it shares with the report.

use std::io::{self, Write};

use comfy_table::{Table, presets::ASCII_MARKDOWN};

use crate::contenders::ContenderId;
use crate::machine::Placement;
use crate::results::{Comparison, Document, Pairing, Ratio, Row};
use crate::scenario::{self, ALONE, MESSAGE};
use crate::stats::Quartiles;
use crate::{ablation, targets};

const LEGEND: &str = "\
Each figure is the median of the rounds and, in brackets, their middle half; k and M are thousands and
millions. Ratio: the peer's time divided by mainspring's; above 1, mainspring is faster. Rate to alone:
the contender's rate in this setting divided by its rate alone. Line: the round trip of a cache line
between two cores, in ns. ~: the middle half is wider than 35 % of the median, so the comparison is void.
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

/// Prints the machine, a row for each result, the doubts, and the verdicts.
pub(crate) fn print(document: &Document, out: &mut impl Write) -> io::Result<()> {
    writeln!(out, "{}\n{}\n", document.machine, versions(document))?;
    let is_plain = |trial: &&Comparison| trial.results.iter().all(|row| row.setting == ALONE);
    let (plain, with_settings): (Vec<_>, Vec<_>) = document.trials.iter().partition(is_plain);
    for trials in [plain, with_settings].into_iter().filter(|trials| !trials.is_empty()) {
        let header = [
            "scenario",
            "sent",
            "measure",
            "contender",
            "setting",
            "ns",
            "ratio",
            "rate to alone",
            "line",
        ];
        let rows =
            trials.iter().flat_map(|trial| trial.results.iter().map(|row| cells(trial, row)));
        writeln!(out, "{}\n", markdown(header, rows))?;
    }
    if !document.trials.is_empty() {
        writeln!(out, "{LEGEND}")?;
    }
    if document.quick {
        writeln!(out, "! {QUICK}")?;
    }
    for trial in document.trials.iter().filter(|trial| !document.quick && !trial.doubts.is_empty())
    {
        let Comparison { scenario, bytes, batch, doubts, .. } = trial;
        writeln!(out, "! {scenario}, {bytes} bytes, {}: {}", sent(*batch), doubts.join("; "))?;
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

fn cells(trial: &Comparison, row: &Row) -> [String; 9] {
    let spread = |it: Quartiles| format!("{} ({})", digits(it.median), middle(it));
    let ratio = |it: Option<Ratio>| it.map(|it| spread(it.of_rounds)).unwrap_or_default();
    let batch = if trial.batch == 1 { String::new() } else { format!(" ×{}", trial.batch) };
    let placement = match trial.placement {
        Some(Placement::Near) => "near",
        Some(Placement::Far) => "far",
        Some(Placement::OneCore) => "one core",
        None => "changed",
    };
    [
        trial.scenario.clone(),
        format!("{} B{batch}", trial.bytes),
        row.per.clone(),
        row.contender.clone(),
        if row.setting == ALONE { String::new() } else { row.setting.clone() },
        format!("{}{}", if row.void { "~" } else { "" }, spread(row.samples.ns)),
        ratio(row.peer_over_ours),
        ratio(row.rate_to_alone),
        format!("{placement} {}", digits(trial.line_ns.ns.median)),
    ]
}

/// A table in Markdown, aligned for a terminal, without its empty columns.
pub(crate) fn markdown<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let rows: Vec<_> = rows.into_iter().collect();
    let is_used = |&at: &usize| rows.is_empty() || rows.iter().any(|row| !row[at].is_empty());
    let used: Vec<_> = (0..N).filter(is_used).collect();
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header(used.iter().map(|&at| header[at]));
    table.add_rows(rows.iter().map(|row| used.iter().map(|&at| row[at].replace('|', "\\|"))));
    table.to_string()
}

pub(crate) fn versions(document: &Document) -> String {
    let named = document.contenders.iter().map(|it| format!("{} {}", it.name, it.version));
    named.collect::<Vec<_>>().join(", ")
}

/// The name of a figure, such as `ping-pong, single, p50`. The manual cites figures by this name.
pub(crate) fn label(scenario: &str, batch: usize, setting: &str, per: &str) -> String {
    // A scenario has the percentiles of one time, and can have those of its sends, too.
    let per = per.split_once(' ').filter(|(of, _)| *of != "send").map_or(per, |(_, at)| at);
    let sent = sent(batch);
    let mut parts = vec![scenario, &sent, setting, per];
    parts.retain(|part| ![ALONE, MESSAGE].contains(part));
    parts.join(", ")
}

pub(crate) fn sent(batch: usize) -> String {
    if batch == 1 { "single".into() } else { format!("in {batch}s") }
}

/// Formats a ratio with its sign, such as `▲ 1.79 ×`.
pub(crate) fn signed(pairing: &Pairing<'_>) -> String {
    format!("{} {}", pairing.sign(), times(pairing.ratio.median))
}

pub(crate) fn times(ratio: f64) -> String {
    format!("{} ×", digits(ratio))
}

/// Formats the limits of the middle half.
pub(crate) fn middle(Quartiles { low, high, .. }: Quartiles) -> String {
    format!("{}–{}", digits(low), digits(high))
}

/// Formats a number with three significant digits.
pub(crate) fn digits(value: f64) -> String {
    let (value, unit) = match value {
        value if value < 9_995.0 => (value, ""),
        value if value < 999_500.0 => (value / 1e3, "k"),
        value => (value / 1e6, "M"),
    };
    let digits = match value {
        value if value < 0.0995 => 3,
        value if value < 9.995 => 2,
        value if value < 99.95 => 1,
        _ => 0,
    };
    format!("{value:.digits$}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_digits_are_shown() {
        let shown = [0.123, 4.256, 12.34, 123.4, 1_234.5, 12_345.0, 1_234_567.0].map(digits);
        assert_eq!(shown, ["0.12", "4.26", "12.3", "123", "1234", "12.3k", "1.23M"]);
        assert_eq!([9.996, 99.96, 999_600.0].map(digits), ["10.0", "100", "1.00M"]);
    }
}
