//! The report. All of it comes from a [`Document`], so it can be written again later. The crate `gauge` makes its
//! tables of ratios and its pictures, as it makes those of the manual.
//!
//! ```text
//!  DIR/results.json     every run
//!      results.csv      the medians and quartiles
//!      pictures/*.svg   the ratios of each scenario, with their intervals
//!      RESULTS.md       the tables
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use gauge::{Placement, Quartiles, comparison_table};

use crate::message::Payload;
use crate::results::{Comparison, Document, Row};
use crate::{ablation, format, tables, targets};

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
        write_pictures(document, &self.0.join(PICTURES))?;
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
    let summarised = rows(document).filter(|(_, row)| !DETAILS.contains(&row.per.as_str()));
    format!(
        include_str!("report.md"),
        facts = facts(document).join("\n- "),
        targets = section(targets::LEGEND, targets::table(document)),
        ablation = section(ablation::LEGEND, ablation::table(document)),
        ratios = comparison_table(&Vec::from_iter(summarised.filter_map(beside_peer))),
        rates = comparison_table(&Vec::from_iter(rows(document).filter_map(beside_alone))),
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

/// Compares mainspring with the peer of a row. `None` for a row of mainspring.
fn beside_peer((trial, row): (&Comparison, &Row)) -> Option<gauge::Comparison> {
    (!row.peer_over_ours.is_empty()).then(|| gauge::Comparison {
        what: label(trial, row),
        peer: Some(row.contender.clone()),
        figures: row.peer_over_ours.clone(),
    })
}

/// Compares a row of mainspring that has a disturbance with the row that has none. `None` for any other row.
fn beside_alone((trial, row): (&Comparison, &Row)) -> Option<gauge::Comparison> {
    (row.peer_over_ours.is_empty() && !row.rate_to_alone.is_empty()).then(|| gauge::Comparison {
        what: label(trial, row),
        peer: Some(format!("{}, alone", row.contender)),
        figures: row.rate_to_alone.clone(),
    })
}

/// Replaces the pictures in the folder: one for each scenario that has a ratio.
fn write_pictures(document: &Document, folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "svg") {
            fs::remove_file(path)?;
        }
    }

    let mut scenarios: BTreeMap<String, Vec<gauge::Comparison>> = BTreeMap::new();
    for row @ (trial, _) in rows(document) {
        let Some(comparison) = beside_peer(row).or_else(|| beside_alone(row)) else { continue };
        // The name comes from a file, and must not lead out of the folder.
        let name = trial.scenario.replace(|c: char| !c.is_alphanumeric(), "-");
        scenarios.entry(name).or_default().push(comparison);
    }
    for (name, comparisons) in scenarios {
        let picture = gauge::picture(&name, &comparisons, "Medians with 95 % intervals. ~: void.");
        fs::write(folder.join(format!("{name}.svg")), picture)?;
    }
    Ok(())
}
