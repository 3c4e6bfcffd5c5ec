//! The instructions of each kind of call among few and among many other handles.
//!
//! A call should cost time for the receivers that it delivers to or wakes. It should cost none for handles that merely
//! exist, that have yet to send, or that are gone. So a count may be at most twice that among few [`others`]. A row can
//! have a reason to grow with the handles of the present, but only a close may clean up after those of the past.
//!
//! Each of the [`scenes`] runs in a child under callgrind, once for each kind of others. Its [`meter`] prints a line
//! for each row, and makes callgrind write a profile of that row. The profiles stay, to explain a row that has failed.

mod meter;
mod others;
mod scenes;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use mainspring::Engine;

use crate::failure::{Failure, Result};
use crate::progress;
use others::Others;

const GROWTH_MAX: f64 = 2.0;

/// The counts of all scenes.
pub(crate) struct Table {
    pub(crate) markdown: String,
    /// The rows that have grown too much, each with the path of its profile.
    pub(crate) failed: Vec<String>,
}

/// One row beside one kind of others.
struct Count {
    call: String,
    /// Why the count may grow. Empty if it may not.
    reason: String,
    /// The reason also covers the handles of the past.
    is_final: bool,
    instructions: f64,
    profile: PathBuf,
}

/// Counts each scene beside each kind of others.
pub(crate) fn table() -> Result<Table> {
    let folder = env::current_exe()?.with_file_name("crowds-profiles");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir(&folder)?;

    let mut rows = Vec::new();
    let mut failed = Vec::new();
    for (index, &(scene, _, can_send)) in scenes::ALL.iter().enumerate() {
        progress::print_line(format_args!("{} of {}: {scene}", index + 1, scenes::ALL.len()));
        let beside = |column: usize| match can_send || Others::ALL[column].have_sent {
            true => count(scene, column, &folder).map_err(|failure| failure.of(scene)),
            false => Ok(Vec::new()),
        };
        let columns = (0..Others::ALL.len()).map(beside).collect::<Result<Vec<_>>>()?;
        for few in &columns[0] {
            let mut row = vec![scene.into(), few.call.clone()];
            let mut verdict = "passed";
            for (others, counts) in Others::ALL.iter().zip(&columns) {
                // Some rows have no count beside others that have yet to send.
                let count = counts.iter().find(|count| count.call == few.call);
                row.push(count.map_or_else(String::new, |it| format!("{:.0}", it.instructions)));
                let Some(grown) =
                    count.filter(|it| it.instructions > GROWTH_MAX * few.instructions)
                else {
                    continue;
                };
                if grown.reason.is_empty() || !(others.are_many() || grown.is_final) {
                    let profile = grown.profile.display();
                    failed.push(format!("{}; {scene}, {}: {profile}", few.call, others.name));
                    verdict = "FAILED";
                } else if verdict == "passed" {
                    verdict = &grown.reason;
                }
            }
            row.push(verdict.into());
            rows.push(row);
        }
    }
    let names = Others::ALL.map(|others| others.name);
    let head = ["the others", "call"].into_iter().chain(names).chain(["verdict"]);
    let head = Vec::from_iter(head);
    Ok(Table { markdown: gauge::markdown(head, rows), failed })
}

/// Runs a scene in a child, beside the others of a column, and reads the profile of each row.
fn count(scene: &str, column: usize, folder: &Path) -> Result<Vec<Count>> {
    let file = format!("{}-{column}", scene.replace(' ', "-"));
    let output = Command::new("valgrind")
        .current_dir(folder)
        .args(["--quiet", "--tool=callgrind", &format!("--callgrind-out-file={file}")])
        .args(meter::callgrind_options())
        .arg(env::current_exe()?)
        .args(["crowd", scene, &column.to_string()])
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
        is_final: fields.next()?.parse().ok()?,
        instructions: total / rounds,
        profile: profile.into(),
    })
}

/// Runs the scene of this name on a new engine. This is the child's part.
pub(crate) fn run(name: &str, column: usize) -> Result<()> {
    let scene = scenes::ALL.iter().find(|(scene, ..)| *scene == name);
    let ((_, scene, _), others) =
        scene.zip(Others::ALL.get(column)).ok_or_else(|| Failure::set_up("unknown scene"))?;
    scene(&Engine::new(), *others).map_err(|error| Failure::Child(error.to_string()))
}
