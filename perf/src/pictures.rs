//! The pictures of a report: one for each scenario, with a bar for each row.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use gauge::{Quartiles, digits, escape};

use crate::results::{Document, Row};

const LABEL: usize = 170;
const AXIS: f64 = 480.0;
const WIDTH: usize = 860;
const LINE: usize = 20;
/// A bar is cut at this multiple of mainspring's time, so that one slow peer does not hide all others.
const CUT: f64 = 12.0;
const LEGEND: [&str; 2] = [
    "Bar: the median time of all rounds, shorter is faster. Line: the middle half. …: the bar is cut.",
    "RESULTS.md has the ratios, for near and far cores apart.",
];

/// Replaces the pictures in the folder.
pub(crate) fn write(document: &Document, folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "svg") {
            fs::remove_file(path)?;
        }
    }

    let mut scenarios: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for trial in &document.trials {
        // The name comes from a file, and must not lead out of the folder.
        let name = trial.scenario.replace(|c: char| !c.is_alphanumeric(), "-");
        let lines = scenarios.entry(name).or_default();
        let mut charts: BTreeMap<_, Vec<&Row>> = BTreeMap::new();
        for row in &trial.results {
            charts.entry((&row.per, &row.setting)).or_default().push(row);
        }
        for ((per, setting), rows) in charts {
            let (scenario, bytes, batch) = trial.form();
            let title = format!("{scenario}, {bytes} bytes, {batch} at once, {setting}: {per}");
            lines.extend([
                String::new(),
                format!("<text font-weight=\"bold\">{}</text>", escape(&title)),
            ]);
            lines.extend(bars(rows));
        }
    }
    scenarios
        .iter()
        .try_for_each(|(name, lines)| fs::write(folder.join(format!("{name}.svg")), svg(lines)))
}

/// One line for each contender, the fastest first. The first row is mainspring's.
fn bars(mut rows: Vec<&Row>) -> impl Iterator<Item = String> {
    let longest = rows.iter().map(|row| row.samples.ns.high).fold(0.0, f64::max);
    let end = longest.min(CUT * rows[0].samples.ns.median).max(f64::MIN_POSITIVE);
    rows.sort_by(|a, b| a.samples.ns.median.total_cmp(&b.samples.ns.median));
    rows.into_iter().map(move |row| {
        let Quartiles { low, median, high } = row.samples.ns;
        let [from, width, to] = [low, median, high].map(|ns| AXIS * (ns / end).min(1.0));
        let colour = if row.contender.starts_with("mainspring") { "#d9730d" } else { "#7891a8" };
        let cut = if median > end { "… " } else { "" };
        format!(
            "<text x=\"-8\" text-anchor=\"end\">{}</text>\
             <rect y=\"-12\" width=\"{width:.1}\" height=\"15\" fill=\"{colour}\"/>\
             <path d=\"M{from:.1} -4.5H{to:.1}\" stroke=\"black\"/><text x=\"{:.1}\">{cut}{} ns</text>",
            escape(&row.contender),
            to + 6.0,
            digits(median),
        )
    })
}

fn svg(lines: &[String]) -> String {
    let legend = LEGEND.map(|line| format!("<text fill=\"#555\">{line}</text>"));
    let place =
        |(nth, line)| format!("<g transform=\"translate({LABEL} {})\">{line}</g>\n", LINE * nth);
    let body: String = (1_usize..).zip(legend.iter().chain(lines)).map(place).collect();
    let height = LINE * (legend.len() + lines.len() + 1);
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" font-family=\"sans-serif\" \
         font-size=\"13\"><rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n{body}</svg>\n"
    )
}
