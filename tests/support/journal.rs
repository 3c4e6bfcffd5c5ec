//! Lets a long run go on where an earlier one was stopped. Loom, the mutants and the histories use it.
//!
//! `.ci/long` names a file in `MAINSPRING_JOURNAL`, and gives each state of the source a file of its own. A run appends
//! a line for each item that has passed, and leaves out the items that the file has already. Without the variable,
//! nothing is read or written. The fields of a line are separated by tabs:
//!
//! ```text
//! total   COUNT         how many items the whole run has
//! passed  NAME    NOTE  an item, and what the end of the run needs to know about it
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write};

/// The items that have passed in earlier runs, and the file for those of this run.
#[derive(Debug, Default)]
pub(crate) struct Journal {
    file: Option<File>,
    notes: BTreeMap<String, String>,
}

impl Journal {
    /// Opens the journal of a run that has `total` items.
    pub(crate) fn open(total: usize) -> io::Result<Self> {
        let Some(path) = std::env::var_os("MAINSPRING_JOURNAL") else { return Ok(Self::default()) };
        let mut file = File::options().read(true).append(true).create(true).open(path)?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;

        // A full disk can cut the last line short. Its item runs again.
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        file.set_len(text.len() as u64)?;

        let items = text.lines().filter_map(|line| line.strip_prefix("passed\t")?.split_once('\t'));
        let notes = items.map(|(name, note)| (name.to_owned(), note.to_owned())).collect();
        let journal = Self { file: Some(file), notes };
        journal.append(&format!("total\t{total}\n"))?;
        Ok(journal)
    }

    /// Returns the note of an item that has passed in an earlier run.
    pub(crate) fn passed(&self, name: &str) -> Option<&str> {
        self.notes.get(name).map(String::as_str)
    }

    /// Records that an item has passed. The note has no line break.
    pub(crate) fn record(&self, name: &str, note: &str) -> io::Result<()> {
        self.append(&format!("passed\t{name}\t{note}\n"))
    }

    /// Each line is one write, so the lines of two threads do not mix.
    fn append(&self, line: &str) -> io::Result<()> {
        self.file.as_ref().map_or(Ok(()), |mut file| file.write_all(line.as_bytes()))
    }
}
