//! The scenarios, built with one source.
//!
//! The addresses of its functions can change the speed of a program by more than a tenth. So each side is linked in
//! many layouts, which take turns. A lucky layout then widens an interval, and does not move its median.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use tempfile::TempDir;

use crate::source::{Source, output_of};

const LAYOUTS: usize = 16;

pub(crate) struct Side {
    /// Has one program for each layout, and the journals of the runs.
    folder: TempDir,
}

impl Side {
    pub(crate) fn build(source: &Source) -> io::Result<Self> {
        eprintln!("building the scenarios with {}, in {LAYOUTS} layouts", source.name());
        // The system's temporary folder can be in memory, where a journal would not wait for a disk.
        let own = env::current_exe()?;
        let side = Self { folder: tempfile::tempdir_in(own.parent().unwrap_or(Path::new(".")))? };
        for layout in 0..LAYOUTS {
            let program = source.build(layout).map_err(|error| {
                io::Error::other(format!("cannot build with {}: {error}", source.name()))
            })?;
            fs::copy(program, side.program(layout))?;
        }
        Ok(side)
    }

    fn program(&self, layout: usize) -> PathBuf {
        self.folder.path().join(format!("layout-{}", layout % LAYOUTS))
    }

    /// Runs a row once, in a new process, and returns its cost.
    pub(crate) fn run(&self, row: &str, layout: usize) -> io::Result<f64> {
        let folder = tempfile::tempdir_in(&self.folder)?;
        let output = output_of(Command::new(self.program(layout)).arg(row).current_dir(&folder))
            .map_err(|error| io::Error::other(format!("{error}; stderr has the cause")))?;
        let cost = output.parse().ok().filter(|cost: &f64| cost.is_normal() && *cost > 0.0);
        cost.ok_or_else(|| io::Error::other(format!("the run has printed {output:?} as its cost")))
    }
}
