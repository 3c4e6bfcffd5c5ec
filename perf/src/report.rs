//! The report. All of it comes from a [`Document`], so it can be written again later.
//!
//! ```text
//!  DIR/results.json     every run
//!      results.csv      the medians and quartiles
//!      pictures/*.svg   the same as bars
//!      RESULTS.md       the tables
//! ```

use std::path::{Path, PathBuf};
use std::{fs, io};

use gauge::{Figure, Placement, Quartiles, digits, in_words, markdown as table};

use crate::message::Payload;
use crate::results::{Comparison, Document, Row};
use crate::{ablation, format, pictures, tables, targets};

const JSON: &str = "results.json";
const CSV: &str = "results.csv";
const MARKDOWN: &str = "RESULTS.md";
const PICTURES: &str = "pictures";
/// The next `results.json`, until it is complete.
const PARTIAL: &str = ".results.json.partial";

/// Measures that the data has, and the table of ratios omits.
const DETAILS: [&str; 4] = ["interval", "latency p90", "latency p99.9", "latency p99.99"];

/// The writable folder of a report.
pub(crate) struct Folder(PathBuf);

impl Folder {
    /// Opens or creates the folder. Unless `force` is set, it must be empty or hold only a report.
    pub(crate) fn open(path: &Path, force: bool) -> io::Result<Self> {
        fs::create_dir_all(path)?;
        // The names are not enough, because other programs use them, too.
        let is_report = read(&path.join(JSON)).is_ok();
        for entry in fs::read_dir(path)? {
            let name = entry?.file_name();
            let is_known =
                is_report && [JSON, CSV, MARKDOWN, PICTURES].iter().any(|it| name == *it);
            if !(force || is_known || name == PARTIAL) {
                let why = format!(
                    "it holds {name:?}, which is no part of a report (--force: write anyway)"
                );
                return Err(io::Error::other(why));
            }
        }
        fs::write(path.join(PARTIAL), "")?;
        fs::remove_file(path.join(PARTIAL))?;
        Ok(Self(path.into()))
    }

    /// Saves the results. Replaces the previous ones atomically.
    pub(crate) fn save(&self, document: &Document) -> io::Result<()> {
        fs::write(self.0.join(PARTIAL), serde_json::to_vec_pretty(document)?)?;
        fs::rename(self.0.join(PARTIAL), self.0.join(JSON))
    }

    /// Writes the whole report, and returns the path of its tables.
    pub(crate) fn write(&self, document: &Document) -> io::Result<PathBuf> {
        self.save(document)?;
        fs::write(self.0.join(CSV), csv(document))?;
        fs::write(self.0.join(MARKDOWN), markdown(document))?;
        pictures::write(document, &self.0.join(PICTURES))?;
        Ok(self.0.join(MARKDOWN))
    }
}

/// Reads saved results.
pub(crate) fn read(path: &Path) -> io::Result<Document> {
    let mut document: Document = serde_json::from_slice(&fs::read(path)?)?;
    document.derive();
    Ok(document)
}

fn rows(document: &Document) -> impl Iterator<Item = (&Comparison, &Row)> {
    document.trials.iter().flat_map(|trial| trial.results.iter().map(move |row| (trial, row)))
}

/// The last three columns have the peer's time divided by mainspring's, unless that figure is void.
fn csv(document: &Document) -> String {
    let mut csv = String::from(
        "scenario,setting,per,contender,bytes,batch,low_ns,median_ns,high_ns,near,far,one_placement\n",
    );
    for (Comparison { scenario, bytes, batch, .. }, row) in rows(document) {
        for text in [scenario, &row.setting, &row.per, &row.contender] {
            csv += &format!("\"{}\",", text.replace('"', "\"\""));
        }
        let Quartiles { low, median, high } = row.samples.ns;
        let [near, far, only] =
            [Placement::Near, Placement::Far, Placement::Only].map(|placement| {
                let figure =
                    row.peer_over_ours.iter().find(|it| it.placement == placement && !it.is_void());
                figure.and_then(|it| it.ratio).map(|it| it.median.to_string()).unwrap_or_default()
            });
        csv += &format!("{bytes},{batch},{low},{median},{high},{near},{far},{only}\n");
    }
    csv
}

fn markdown(document: &Document) -> String {
    let section = |legend, table: Option<String>| {
        table.map_or_else(|| "Not measured.".into(), |table| format!("{legend}\n\n{table}"))
    };
    format!(
        include_str!("report.md"),
        facts = facts(document).join("\n- "),
        targets = section(targets::LEGEND, targets::table(document)),
        ablation = section(ablation::LEGEND, ablation::table(document)),
        ratios = ratios(document),
        rates = rates(document),
    )
}

fn facts(document: &Document) -> Vec<String> {
    let Document { command, machine, began, took_s, trials, planned, .. } = document;
    let rounds = trials.iter().map(Comparison::rounds).min().unwrap_or(0);
    let mut facts = vec![
        format!("Command: `{command}`, started {began}, took {took_s:.0} s"),
        format!("Machine: {machine}"),
    ];
    if !trials.is_empty() {
        facts.extend([
            format!("Trials: {} of {planned}, each of at least {rounds} rounds", trials.len()),
            format!("Round trip of a cache line: {}", document.placements),
            format!("Versions: {}", tables::versions(document)),
        ]);
    }
    facts.extend(document.failure.iter().map(|failure| format!("**Incomplete**: {failure}")));
    facts.extend(document.quick.then(|| format!("**{}**", tables::QUICK)));
    if machine.load.is_some_and(|load| load > machine.cores as f64) {
        facts.push("**The machine was busy before the first run.**".into());
    }
    facts
}

fn label(trial: &Comparison, row: &Row) -> String {
    let label = format::label(&trial.scenario, trial.batch, &row.setting, &row.per);
    if trial.bytes == Payload::Word.bytes() { label } else { format!("{label}, {} B", trial.bytes) }
}

/// The placement, the ratio and its interval.
fn cells(figure: &Figure) -> [String; 3] {
    [figure.placement.name().into(), in_words(figure), format::factor_interval(figure)]
}

fn ratios(document: &Document) -> String {
    let rows = document.trials.iter().flat_map(|trial| {
        trial.pairings().filter(|it| !DETAILS.contains(&it.peer.per.as_str())).map(|it| {
            let [cores, ratio, interval] = cells(&it.figure);
            let [ours, theirs] = [it.figure.ours, it.figure.theirs].map(|ns| digits(ns.median));
            [label(trial, it.peer), it.peer.contender.clone(), ratio, cores, interval, ours, theirs]
        })
    });
    table(["scenario", "peer", "ratio", "cores", "95 % interval", "ours, ns", "peer, ns"], rows)
}

fn rates(document: &Document) -> String {
    let ours = rows(document).filter(|(_, row)| row.peer_over_ours.is_empty());
    let rows = ours.flat_map(|(trial, row)| {
        let cells = row.rate_to_alone.iter().map(cells);
        cells.map(|[cores, rate, interval]| [label(trial, row), rate, cores, interval])
    });
    table(["scenario", "rate to alone", "cores", "95 % interval"], rows)
}
