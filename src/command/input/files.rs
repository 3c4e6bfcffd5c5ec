//! Opens the inputs. Every input is tried before anything is written, but few of them are open at once.
//!
//! The first `--open` inputs are opened and stay open. Every other input is opened and closed again, so that an
//! unreadable one ends the run before it begins. It is opened for reading when its turn comes. A named pipe is not
//! tried: closing it would end its writer. There only the permission is checked.
//!
//! An input must not be a file that this run replaces, nor the file behind standard output. Such an input is recognized
//! by device and inode, whatever name or link leads to it.

use std::collections::HashMap;
use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::vec;

use super::error::Error;
use super::line::SourceFile;
use crate::command::terminal::printable;

/// An open input.
#[derive(Debug)]
pub(crate) struct Input {
    pub(crate) source: Arc<SourceFile>,
    pub(crate) file: File,
    /// It is a pipe or a terminal: a read may block forever.
    pub(crate) may_block: bool,
}

/// All inputs, in the order of the command line.
#[derive(Debug)]
pub(crate) struct Inputs {
    opened: VecDeque<Input>,
    unopened: vec::IntoIter<PathBuf>,
    /// The inputs that can be read twice.
    regular_files: Vec<PathBuf>,
    /// The size of all inputs, if all of them are regular files.
    bytes: Option<u64>,
}

/// Files that must not be inputs: device and inode, and the path under which the run would write.
#[derive(Debug, Default)]
pub(crate) struct ProtectedFiles(HashMap<(u64, u64), PathBuf>);

impl Inputs {
    /// Opens the first `max_open` inputs and tries the others. None may be one of `protected`.
    pub(crate) fn open(
        paths: Vec<PathBuf>,
        max_open: usize,
        protected: &ProtectedFiles,
    ) -> Result<Self, Error> {
        if paths.iter().filter(|path| is_stdin(path)).count() > 1 {
            return Err(Error::StdinTwice);
        }
        let mut opened = VecDeque::new();
        let mut regular_files = Vec::new();
        let mut bytes = Some(0);
        for (nth, path) in paths.iter().enumerate() {
            let metadata = if nth < max_open {
                let (input, metadata) = open(path)?;
                opened.push_back(input);
                metadata
            } else {
                try_to_open(path)?
            };
            protected.refuse(path, &metadata)?;
            // On some systems `/dev/stdin` and `/dev/fd/3` share their position with the first descriptor.
            let is_descriptor =
                is_stdin(path) || path == "/dev/stdin" || path.starts_with("/dev/fd");
            if metadata.is_file() && !is_descriptor {
                regular_files.push(path.clone());
            }
            let size = metadata.is_file().then_some(metadata.len());
            bytes = bytes.zip(size).map(|(sum, size)| sum + size);
        }
        let mut unopened = paths.into_iter();
        if !opened.is_empty() {
            unopened.nth(opened.len() - 1);
        }
        Ok(Self { opened, unopened, regular_files, bytes })
    }

    /// Opens each regular file a second time, one after the other.
    pub(crate) fn reopen_files(&self) -> impl Iterator<Item = Result<Input, Error>> + use<> {
        self.regular_files.clone().into_iter().map(|path| Ok(open(&path)?.0))
    }

    /// Returns the next input, open. This fails if the file has disappeared since it was tried.
    pub(crate) fn next(&mut self) -> Result<Option<Input>, Error> {
        if let Some(input) = self.opened.pop_front() {
            return Ok(Some(input));
        }
        self.unopened.next().map(|path| Ok(open(&path)?.0)).transpose()
    }

    /// The size of all inputs, if all of them are regular files.
    pub(crate) fn bytes(&self) -> Option<u64> {
        self.bytes
    }
}

impl ProtectedFiles {
    /// Protects an output, if it is a regular file already. It must be none of `inputs`.
    pub(crate) fn of(output: Option<&Path>, inputs: &[&Path]) -> Result<Self, Error> {
        let regular = |path: &Path| path.metadata().ok().filter(Metadata::is_file);
        let mut protected = Self::default();
        if let Some((path, metadata)) = output.zip(output.and_then(regular)) {
            protected.add(&metadata, path.to_owned());
        }
        for (path, metadata) in inputs.iter().filter_map(|path| Some((path, regular(path)?))) {
            protected.refuse(path, &metadata)?;
        }
        Ok(protected)
    }

    pub(crate) fn add(&mut self, metadata: &Metadata, path: PathBuf) {
        self.0.insert((metadata.dev(), metadata.ino()), path);
    }

    fn refuse(&self, input: &Path, metadata: &Metadata) -> Result<(), Error> {
        if self.0.is_empty() {
            return Ok(());
        }
        // The input may itself be a symbolic link that the run would replace.
        let link = fs::symlink_metadata(input).ok();
        for metadata in [Some(metadata), link.as_ref()].into_iter().flatten() {
            if let Some(path) = self.0.get(&(metadata.dev(), metadata.ino())) {
                return Err(Error::Overwrites { name: name(input), path: path.clone() });
            }
        }
        Ok(())
    }
}

fn open(path: &Path) -> Result<(Input, Metadata), Error> {
    let failed = |source| Error::Open { name: name(path), source };
    let file = if is_stdin(path) {
        io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(path)
    };
    let file = file.map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if metadata.is_dir() {
        return Err(Error::Directory { name: name(path) });
    }
    let may_block = !metadata.is_file() && !metadata.file_type().is_block_device();
    let source = Arc::new(SourceFile::new(name(path), path));
    Ok((Input { source, file, may_block }, metadata))
}

fn try_to_open(path: &Path) -> Result<Metadata, Error> {
    let failed = |source| Error::Open { name: name(path), source };
    if !is_stdin(path) {
        let metadata = fs::metadata(path).map_err(failed)?;
        if metadata.file_type().is_fifo() {
            return match rustix::fs::access(path, rustix::fs::Access::READ_OK) {
                Ok(()) => Ok(metadata),
                Err(error) => Err(failed(error.into())),
            };
        }
    }
    open(path).map(|(_, metadata)| metadata)
}

fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == OsStr::new("-")
}

fn name(path: &Path) -> String {
    if is_stdin(path) { "standard input".to_owned() } else { printable(&path.to_string_lossy()) }
}
