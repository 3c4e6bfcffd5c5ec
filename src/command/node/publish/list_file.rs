//! The file of `--undelivered`. `publish` reads it again with the options that it had for its input.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

pub(super) struct ListFile {
    path: PathBuf,
    file: File,
    /// What precedes the records of a table: an empty line for each skipped one, and the header.
    head: Vec<u8>,
    has_lines: bool,
}

impl ListFile {
    /// Opens the file, and leaves its content.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            file: append_to(path)?,
            head: Vec::new(),
            has_lines: false,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn set_head(&mut self, head: Vec<u8>) {
        self.head = head;
    }

    /// Removes the lines of an earlier run. A pipe that `may_carry_them` keeps reading the old file.
    pub(super) fn empty(&mut self, may_carry_them: bool) -> io::Result<()> {
        let metadata = self.file.metadata()?;
        if !metadata.is_file() || metadata.len() == 0 {
            return Ok(());
        }
        if !may_carry_them {
            return self.file.set_len(0);
        }

        let target = fs::canonicalize(&self.path)?;
        fs::remove_file(&target)?;
        self.file = append_to(&target)?;
        self.file.set_permissions(metadata.permissions())
    }

    /// Appends whole lines.
    pub(super) fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        if !std::mem::replace(&mut self.has_lines, true) {
            match self.file.metadata()?.len() {
                0 => self.file.write_all(&self.head)?,
                len => self.continue_earlier(len)?,
            }
        }
        self.file.write_all(lines)
    }

    /// Prepares for lines behind those of an earlier run.
    fn continue_earlier(&mut self, len: u64) -> io::Result<()> {
        let earlier = File::open(&self.path)?;
        let mut head = vec![0; self.head.len()];
        if earlier.read_exact_at(&mut head, 0).is_err() || head != self.head {
            let reason = "it has the lines of an earlier run, which had another header";
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }

        let mut last = [0];
        earlier.read_exact_at(&mut last, len - 1)?;
        if last != *b"\n" {
            self.file.write_all(b"\n")?;
        }
        Ok(())
    }
}

fn append_to(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).open(path)
}
