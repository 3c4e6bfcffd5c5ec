//! The figures of one part of the manual, and their file.
//!
//! The file has one JSON value a line: the [`Head`], and then each [`Comparison`]. It keeps void
//! figures, too. An interval is `[low, median, high]`.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::figure::Figure;
use crate::machine::Facts;
use crate::placement::Placements;

/// The result of one measuring program.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// How it was measured.
    pub head: Head,
    /// The rows of its table.
    pub comparisons: Vec<Comparison>,
}

/// How, where and when a record was measured.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Head {
    /// The name of the file and of the block, and the argument of `perf/figures`.
    pub part: String,
    /// What a run does, in whole sentences.
    pub method: String,
    /// The day in UTC.
    pub date: String,
    /// The machine before the first run.
    pub machine: Facts,
    /// The peers, each with its version.
    pub versions: Vec<String>,
    /// The rounds in all placements, with the dropped ones.
    pub rounds: usize,
    /// The distances between the cores.
    pub placements: Placements,
    /// Whether the runs were shortened, or the build was not optimised.
    pub is_quick: bool,
}

/// Mainspring beside one peer in one measure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// What was measured, with the unit unless the method names it.
    pub what: String,
    /// `None` if the program was built without its peers.
    pub peer: Option<String>,
    /// One figure for each placement.
    pub figures: Vec<Figure>,
}

impl Comparison {
    /// The figure with the lowest ratio of all placements.
    pub(crate) fn worst(&self) -> Option<&Figure> {
        let ratios = self.figures.iter().filter_map(|figure| Some((figure.ratio?.median, figure)));
        ratios.min_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, figure)| figure)
    }
}

impl Record {
    /// Writes the file into a folder, in place of an earlier one.
    pub fn store(&self, folder: &Path) -> io::Result<()> {
        let mut text = serde_json::to_string(&self.head)? + "\n";
        for comparison in &self.comparisons {
            text += &(serde_json::to_string(comparison)? + "\n");
        }
        let path = path(folder, &self.head.part);
        fs::create_dir_all(folder).and_then(|()| fs::write(&path, text)).map_err(at(&path))
    }

    /// Reads what the manual may show of a part: the figures that are not void. `None` if there is no file.
    pub(crate) fn published(folder: &Path, part: &str) -> io::Result<Option<Self>> {
        let path = path(folder, part);
        let mut record = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.and_then(|text| Self::parse(&text)).map_err(at(&path))?,
        };
        if record.head.is_quick {
            let why = "the manual takes no figures of quick runs or of unoptimised builds";
            return Err(at(&path)(io::Error::other(why)));
        }
        for comparison in &mut record.comparisons {
            comparison.figures.retain(|figure| !figure.is_void());
        }
        Ok(Some(record))
    }

    fn parse(text: &str) -> io::Result<Self> {
        let mut lines = text.lines();
        let head = serde_json::from_str(lines.next().unwrap_or_default())?;
        let comparisons = lines.map(serde_json::from_str).collect::<Result<_, _>>()?;
        Ok(Self { head, comparisons })
    }
}

fn path(folder: &Path, part: &str) -> PathBuf {
    folder.join(format!("{part}.jsonl"))
}

/// Adds the path to an error.
pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
