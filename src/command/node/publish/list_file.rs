//! The file of `--undelivered`. `publish` reads it again with the options that it had for its input.

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

pub(super) struct ListFile {
    path: PathBuf,
    file: File,
    /// What precedes the records of a table: an empty line for each skipped one, and the header.
    head: Vec<u8>,
    has_lines: bool,
    /// The lines of an earlier run have yet to be removed.
    is_outdated: bool,
}

impl ListFile {
    /// Opens the file, and leaves its content.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            file: append_to(path)?,
            head: Vec::new(),
            has_lines: false,
            is_outdated: false,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn set_head(&mut self, head: Vec<u8>) {
        self.head = head;
    }

    /// Removes the lines of an earlier run. A pipe that `may_carry_them` keeps reading the old file.
    ///
    /// A file that cannot be replaced, as in a folder that is not writable, is truncated as late as possible.
    pub(super) fn empty(&mut self, may_carry_them: bool) -> io::Result<()> {
        let metadata = self.file.metadata()?;
        if !metadata.is_file() || metadata.len() == 0 || is_standard_output(&metadata) {
            return Ok(());
        }
        if !may_carry_them {
            return self.file.set_len(0);
        }

        let remove = |target| fs::remove_file(&target).map(|()| target);
        let Ok(target) = fs::canonicalize(&self.path).and_then(remove) else {
            self.is_outdated = true;
            return Ok(());
        };
        self.file = append_to(&target)?;
        self.file.set_permissions(metadata.permissions())
    }

    /// Removes the lines that [`empty`](Self::empty) has left.
    pub(super) fn truncate_outdated(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.is_outdated) { self.file.set_len(0) } else { Ok(()) }
    }

    /// Appends whole lines.
    pub(super) fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        self.truncate_outdated()?;
        if !std::mem::replace(&mut self.has_lines, true) {
            let metadata = self.file.metadata()?;
            if metadata.len() == 0 || is_standard_output(&metadata) {
                self.file.write_all(&self.head)?;
            } else {
                self.continue_earlier(metadata.len())?;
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

/// Whether the shell has opened this file as one of the two outputs. It has then chosen whether to empty it.
fn is_standard_output(file: &Metadata) -> bool {
    [io::stdout().as_fd(), io::stderr().as_fd()].into_iter().any(|output| {
        let output = output.try_clone_to_owned().and_then(|it| File::from(it).metadata());
        output.is_ok_and(|output| (output.dev(), output.ino()) == (file.dev(), file.ino()))
    })
}

fn append_to(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).open(path)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::ListFile;

    /// Permissions do not stop root. So the file moves, and cannot be removed under its name.
    #[test]
    fn a_file_that_cannot_be_replaced_is_truncated_at_its_first_line_or_at_the_end() {
        for new in ["new\n", ""] {
            let folder = tempfile::tempdir().unwrap();
            let (path, moved) = (folder.path().join("rest"), folder.path().join("moved"));
            fs::write(&path, "old\n").unwrap();
            let mut file = ListFile::open(&path).unwrap();
            fs::rename(&path, &moved).unwrap();

            file.empty(true).unwrap();
            assert_eq!(fs::read_to_string(&moved).unwrap(), "old\n", "the pipe may still read it");
            if !new.is_empty() {
                file.append(new.as_bytes()).unwrap();
            }
            file.truncate_outdated().unwrap();
            assert_eq!(fs::read_to_string(&moved).unwrap(), new);
        }
    }
}
