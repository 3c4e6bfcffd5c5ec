//! Where the figures stand in the manual.
//!
//! A *block* is the text between the lines `<!-- figures: NAME -->` and `<!-- end of figures -->`.

use std::path::Path;
use std::{fs, io};

use crate::headline::{EXTREMES, HANDLES, HIGHLIGHTS, SINGLES};
use crate::record::{Record, at};
use crate::{headline, latency, plot, table};

const RECORDS: &str = "perf/measured";
const README: &str = "README.md";
const PERFORMANCE: &str = "docs/performance.md";
const CHANNELS: &str = "docs/channels.md";
const PLOT: &str = "docs/speed.svg";
const LATENCY_PLOT: &str = "docs/latency.svg";

/// Each of these parts has a record, and a table in [`PERFORMANCE`]. The part `latency` has a form of its own.
const PARTS: [&str; 21] = [
    "engine",
    "ordered",
    "busy",
    "busy-calls",
    "cores",
    "ablation",
    "bytes",
    "journal",
    "node",
    "brokers",
    "services",
    "feed",
    "distance",
    "topics",
    "idle-nodes",
    "objects",
    "sp",
    "c",
    "supervise",
    "membership",
    "route",
];

/// A file of the manual, as the stored figures give it.
#[derive(Debug)]
pub struct Page {
    /// The path within the repository.
    pub path: &'static str,
    /// The whole content.
    pub text: String,
}

/// The files of the repository at `root` that differ from what its stored figures give.
///
/// # Errors
///
/// If a record is damaged or quick, or a page lacks one of its blocks.
pub fn stale_pages(root: &Path) -> io::Result<Vec<Page>> {
    let read = |path: &str| fs::read_to_string(root.join(path)).map_err(at(Path::new(path)));
    let record = |part| Record::published(&root.join(RECORDS), part);
    let unmeasured = |part| format!("`perf/figures {part}` measures these figures.\n");

    let mut performance = Page { path: PERFORMANCE, text: read(PERFORMANCE)? };
    for part in PARTS {
        let block = record(part)?.as_ref().map_or_else(|| unmeasured(part), table::for_page);
        performance.fill(part, &block)?;
    }

    let latencies = Record::read(&root.join(RECORDS), "latency")?;
    let block = latencies.as_ref().map_or_else(|| unmeasured("latency"), latency::block);
    performance.fill("latency", &block)?;
    let latency_plot = Page { path: LATENCY_PLOT, text: latency::svg(latencies.as_ref()) };

    let engine = record("engine")?;
    let fitted = |other: Record| Some(other.fitted_to(&engine.as_ref()?.head));
    let others = [record("ordered")?, record("bytes")?].map(|other| other.and_then(fitted));
    let records: Vec<_> = engine.iter().chain(others.iter().flatten()).collect();
    let highlights = |lists: &[&'static [_]]| match engine {
        Some(_) => headline::block(lists.iter().copied().flatten(), &records),
        None => unmeasured("engine"),
    };
    let mut readme = Page { path: README, text: read(README)? };
    readme.fill("headline", &highlights(&[HIGHLIGHTS, SINGLES, EXTREMES]))?;
    let mut channels = Page { path: CHANNELS, text: read(CHANNELS)? };
    channels.fill("handles", &highlights(&[HANDLES]))?;
    let plot = Page { path: PLOT, text: plot::svg(engine.as_ref()) };

    let is_stale = |page: &Page| !read(page.path).is_ok_and(|text| text == page.text);
    Ok([performance, readme, channels, plot, latency_plot].into_iter().filter(is_stale).collect())
}

impl Page {
    fn fill(&mut self, name: &str, block: &str) -> io::Result<()> {
        let (opening, closing) = (format!("<!-- figures: {name} -->\n"), "<!-- end of figures -->");
        let wrong = |what| io::Error::other(format!("{}: the block `{name}` {what}", self.path));
        let (before, rest) = self.text.split_once(&opening).ok_or_else(|| wrong("is missing"))?;
        if rest.contains(&opening) {
            return Err(wrong("stands twice"));
        }
        // The end of a later block must not count: the text before it would be lost.
        let ended = rest.split_once(closing).filter(|(old, _)| !old.contains("<!-- figures:"));
        let (_, after) = ended.ok_or_else(|| wrong("has no end"))?;
        self.text = format!("{before}{opening}\n{block}\n{closing}{after}");
        Ok(())
    }
}
