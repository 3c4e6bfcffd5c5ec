//! The instructions of each kind of call among few and among many other handles.
//!
//! A call should cost time for the receivers that it delivers to or wakes, and none for handles that merely exist. So
//! a count may at most double from [`FEW`] to [`MANY`] others, unless its row has a reason.
//!
//! Each of the [`scenes`] runs in a child under callgrind, once for each size. Its [`meter`] prints a line for each
//! row, and makes callgrind write a profile of that row. The profiles stay, to explain a row that has failed.

mod meter;
mod scenes;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use mainspring::Engine;

use crate::failure::{Failure, Result};
use crate::progress;

const FEW: usize = 10;
const MANY: usize = 10_000;
const GROWTH_MAX: f64 = 2.0;

/// The counts of all scenes.
pub(crate) struct Table {
    pub(crate) markdown: String,
    /// The rows that have grown too much, each with the path of its profile.
    pub(crate) failed: Vec<String>,
}

/// One row at one size.
struct Count {
    call: String,
    /// Why the count may grow. Empty if it may not.
    reason: String,
    instructions: f64,
    profile: PathBuf,
}

/// Counts each scene at both sizes.
pub(crate) fn table() -> Result<Table> {
    let folder = env::current_exe()?.with_file_name("crowds-profiles");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir(&folder)?;

    let mut rows = Vec::new();
    let mut failed = Vec::new();
    for (index, &(scene, _)) in scenes::ALL.iter().enumerate() {
        progress::print_line(format_args!("{} of {}: {scene}", index + 1, scenes::ALL.len()));
        let among = |others| count(scene, others, &folder).map_err(|failure| failure.of(scene));
        for (few, many) in among(FEW)?.into_iter().zip(among(MANY)?) {
            let growth = many.instructions / few.instructions;
            let verdict = if growth <= GROWTH_MAX {
                "passed".into()
            } else if many.reason.is_empty() {
                failed.push(format!("{} among {scene}: {}", many.call, many.profile.display()));
                "FAILED".into()
            } else {
                many.reason
            };
            rows.push([
                scene.into(),
                many.call,
                format!("{:.0}", few.instructions),
                format!("{:.0}", many.instructions),
                format!("{growth:.2}"),
                verdict,
            ]);
        }
    }
    let head = ["the others", "call", "among 10", "among 10,000", "ratio", "verdict"];
    Ok(Table { markdown: gauge::markdown(head, rows), failed })
}

/// Runs a scene in a child, and reads the profile of each row.
fn count(scene: &str, others: usize, folder: &Path) -> Result<Vec<Count>> {
    let file = format!("{}-{others}", scene.replace(' ', "-"));
    let output = Command::new("valgrind")
        .current_dir(folder)
        .args(["--quiet", "--tool=callgrind", &format!("--callgrind-out-file={file}")])
        .args(meter::callgrind_options())
        .arg(env::current_exe()?)
        .args(["crowd", scene, &others.to_string()])
        .output()?;
    if !output.status.success() {
        let log = String::from_utf8_lossy(&output.stderr);
        return Err(Failure::Child(format!("the child ended with {}\n{log}", output.status)));
    }

    let read = |(line, part)| {
        let profile = folder.join(format!("{file}.{part}"));
        // `callgrind_annotate` misreads the calls that began before this profile, unless they count as one call.
        let text =
            fs::read_to_string(&profile).unwrap_or_default().replace("\ncalls=0 ", "\ncalls=1 ");
        fs::write(&profile, &text)?;
        read_count(line, &profile, &text).ok_or_else(|| {
            Failure::Child(format!("no count in {}: is this program stripped?", profile.display()))
        })
    };
    String::from_utf8_lossy(&output.stdout).lines().zip(1..).map(read).collect()
}

/// Combines a line of the meter with its profile. Returns `None` if callgrind has counted nothing.
fn read_count(line: &str, profile: &Path, text: &str) -> Option<Count> {
    let mut fields = line.split('\t');
    let rounds: f64 = fields.next()?.parse().ok()?;
    let total: f64 = text.lines().find_map(|it| it.strip_prefix("totals: ")?.parse().ok())?;
    (total > 0.0).then_some(Count {
        call: fields.next()?.into(),
        reason: fields.next()?.into(),
        instructions: total / rounds,
        profile: profile.into(),
    })
}

/// Runs the scene of this name on a new engine. This is the child's part.
pub(crate) fn run(name: &str, others: usize) -> Result<()> {
    let scene = scenes::ALL.iter().find(|(scene, _)| *scene == name);
    let (_, scene) = scene.ok_or_else(|| Failure::set_up("unknown name"))?;
    scene(&Engine::new(), others).map_err(|error| Failure::Child(error.to_string()))
}
