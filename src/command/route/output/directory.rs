//! The directory of `--out`, with a file for each receiver.
//!
//! The files are called `receiver-0001.tsv` and so on. Files with such names are from an earlier run. Without `--force`
//! they are an error. With it the run removes all of them, whatever their number.
//! Otherwise the directory would have lines of two runs. The arguments say which extensions count.
//!
//! A start that fails leaves the directory as it was. So the new files have hidden names at first. They replace the
//! earlier files when nothing else can fail before the first line.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::writer::Output;
use crate::command::input::ProtectedFiles;
use crate::command::route::error::Error;
use crate::command::terminal::printable;

#[derive(Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    earlier: Vec<PathBuf>,
}

/// The files of a run that has not started yet. Dropping it removes them.
#[derive(Debug)]
pub(crate) struct NewFiles<'a> {
    directory: &'a Directory,
    /// The directories that the run has created, the innermost first.
    created: Vec<&'a Path>,
    /// The hidden and the final path of each file.
    paths: Vec<(PathBuf, PathBuf)>,
}

impl Directory {
    /// Finds the files of an earlier run, which must not be inputs. Changes nothing.
    pub(crate) fn new(
        dir: &Path,
        force: bool,
        extensions: &[&str],
        protected: &mut ProtectedFiles,
    ) -> Result<Self, Error> {
        let mut earlier = earlier_files(dir, extensions)?;
        earlier.sort();
        if let Some(first) = earlier.first().filter(|_| !force) {
            let first = first.file_name().map_or_else(|| first.clone(), PathBuf::from);
            return Err(Error::Earlier { dir: dir.to_owned(), first, count: earlier.len() });
        }
        for path in &earlier {
            let link = fs::symlink_metadata(path).map_err(prepare(path))?;
            if link.is_dir() {
                return Err(prepare(path)(io::ErrorKind::IsADirectory.into()));
            }
            // The file itself and, if it is a symbolic link, its target.
            for metadata in [Ok(link), fs::metadata(path)].into_iter().flatten() {
                protected.add(&metadata, path.clone());
            }
        }
        Ok(Self { path: dir.to_owned(), earlier })
    }

    /// Creates the directory if it is missing.
    pub(crate) fn begin(&self) -> Result<NewFiles<'_>, Error> {
        let created = self.path.ancestors().take_while(|path| !path.exists()).collect();
        let files = NewFiles { directory: self, created, paths: Vec::new() };
        fs::create_dir_all(&self.path).map_err(prepare(&self.path))?;
        Ok(files)
    }
}

impl NewFiles<'_> {
    /// Creates the file of the receiver with this number, counted from 1.
    pub(crate) fn create(&mut self, number: usize, extension: &str) -> Result<Output, Error> {
        let name = format!("receiver-{number:04}.{extension}");
        let hidden = self.directory.path.join(format!(".{name}.{:08x}", fastrand::u32(..)));
        let path = self.directory.path.join(name);
        let file = File::create_new(&hidden).map_err(prepare(&path))?;
        let output = Output::File(file, printable(&path.to_string_lossy()));
        self.paths.push((hidden, path));
        Ok(output)
    }

    /// Removes the earlier files, and gives the new ones their names.
    pub(crate) fn replace_earlier(mut self) -> Result<(), Error> {
        let earlier = &self.directory.earlier;
        // A file that has appeared while the run waited for its first line is not overwritten.
        for (_, path) in &self.paths {
            if earlier.binary_search(path).is_err() && fs::symlink_metadata(path).is_ok() {
                return Err(prepare(path)(io::ErrorKind::AlreadyExists.into()));
            }
        }
        for path in earlier {
            fs::remove_file(path).map_err(prepare(path))?;
        }
        for (hidden, path) in &self.paths {
            fs::rename(hidden, path).map_err(prepare(path))?;
        }
        self.paths.clear();
        self.created.clear();
        Ok(())
    }
}

impl Drop for NewFiles<'_> {
    fn drop(&mut self) {
        // The error to report is the one that has ended the start.
        for (hidden, _) in &self.paths {
            fs::remove_file(hidden).ok();
        }
        for directory in &self.created {
            fs::remove_dir(directory).ok();
        }
    }
}

fn earlier_files(dir: &Path, extensions: &[&str]) -> Result<Vec<PathBuf>, Error> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(prepare(dir)(error)),
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry.map_err(prepare(dir))?;
        if entry.file_name().to_str().is_some_and(|name| is_output_name(name, extensions)) {
            found.push(entry.path());
        }
    }
    Ok(found)
}

/// Whether the name is `receiver-`, at least four digits, and one of `extensions`.
fn is_output_name(name: &str, extensions: &[&str]) -> bool {
    let number = name.strip_prefix("receiver-").and_then(|rest| rest.split_once('.'));
    number.is_some_and(|(digits, extension)| {
        digits.len() >= 4
            && digits.bytes().all(|digit| digit.is_ascii_digit())
            && extensions.contains(&extension)
    })
}

fn prepare(path: &Path) -> impl Fn(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Prepare { path: path.clone(), source }
}
