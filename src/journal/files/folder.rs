//! The folder of a journal: the names of its files, how a file is created, and the head.
//!
//! Each call of the disk passes through here, so that its error names the file.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fmt, path};

use parking_lot::Mutex;

use super::disk::{Disk, DiskFile, SystemDisk};
use super::format::{Head, Id};
use crate::Seq;
use crate::journal::error::{Error, Result};

pub(super) const HEAD: &str = "head";
const SEGMENT: &str = ".log";
const SNAPSHOT: &str = ".snapshot";
const TEMPORARY: &str = ".tmp";
/// The digits of the number in a name. With leading zeros, the names sort as the numbers do.
const DIGITS: usize = 20;

/// How long a reader in another process pauses between two looks at the head.
const POLL: Duration = Duration::from_millis(1);
/// A read of the head is torn while the writer is suspended in its write. After so many polls, the head is damaged.
const TORN_READS_MAX: usize = 1000;

pub(super) fn segment_name(after: Seq) -> String {
    format!("{:0DIGITS$}{SEGMENT}", after.get())
}

pub(super) fn snapshot_name(seq: Seq) -> String {
    format!("{:0DIGITS$}{SNAPSHOT}", seq.get())
}

/// Returns the number in a name with this ending.
fn number_in(name: &str, ending: &str) -> Option<Seq> {
    let digits = name.strip_suffix(ending)?;
    let is_number = digits.len() == DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_number).map(Seq::new)
}

/// The files of a journal. The numbers are sorted.
#[derive(Default)]
pub(super) struct Listing {
    pub(super) segments: Vec<Seq>,
    pub(super) snapshots: Vec<Seq>,
    /// Files whose creation was not finished.
    pub(super) temporary: Vec<String>,
    /// The head, the lock, and files that are no part of the journal.
    pub(super) others: Vec<String>,
}

impl Listing {
    /// Whether the folder has nothing of a journal.
    pub(super) fn is_empty(&self) -> bool {
        let has_head = self.others.iter().any(|name| name == HEAD);
        self.segments.is_empty() && self.snapshots.is_empty() && !has_head
    }
}

/// The writer's lock, which is held until this is dropped.
pub(in crate::journal) type Lock = Box<dyn Send + Sync>;

/// A journal's folder on some disk.
#[derive(Clone)]
pub struct Folder {
    path: Arc<Path>,
    disk: Arc<dyn Disk>,
    /// The error of a failed sync of the names. That sync is never tried again: it might succeed without the names.
    failed_sync: Arc<Mutex<Option<Error>>>,
}

impl Folder {
    /// Names a folder of a simulated disk. `path` appears in errors.
    pub fn new(path: impl AsRef<Path>, disk: impl Disk + 'static) -> Self {
        Self { path: path.as_ref().into(), disk: Arc::new(disk), failed_sync: Arc::default() }
    }

    /// Names a folder of the file system. It stays the same if the process changes its directory.
    pub(in crate::journal) fn at(path: &Path) -> Result<Self> {
        let absolute =
            path::absolute(path).map_err(|it| Error::of_call("find", path.into(), it))?;
        Ok(Self::new(path, SystemDisk(absolute)))
    }

    pub(in crate::journal) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn path_of(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub(in crate::journal) fn now(&self) -> SystemTime {
        self.disk.now()
    }

    /// Pauses between two looks at the head.
    pub(in crate::journal) fn pause(&self) {
        self.disk.pause(POLL);
    }

    pub(super) fn no_journal(&self) -> Error {
        Error::NoJournal { folder: self.path().into() }
    }

    /// Returns the error for a journal in which nothing goes on after this number.
    pub(super) fn missing(&self, after: Seq) -> Error {
        Error::Missing { file: self.path_of(&segment_name(after)), after }
    }

    fn failed(&self, action: &'static str) -> impl FnOnce(io::Error) -> Error {
        move |error| Error::of_call(action, self.path().into(), error)
    }

    fn failed_at(&self, action: &'static str, name: &str) -> impl FnOnce(io::Error) -> Error {
        move |error| Error::of_call(action, self.path_of(name), error)
    }

    pub(super) fn make(&self) -> Result {
        self.disk.make_folder().map_err(self.failed("create the folder"))
    }

    pub(super) fn sync_parents(&self) -> Result {
        self.disk.sync_parents().map_err(self.failed("sync the parents of"))
    }

    pub(in crate::journal) fn lock(&self) -> Result<Lock> {
        let lock = self.disk.lock().map_err(self.failed("lock"))?;
        lock.ok_or_else(|| Error::InUse { folder: self.path().into() })
    }

    /// Lists the files. A folder that does not exist has none.
    pub(super) fn list(&self) -> Result<Listing> {
        let is_ours = |name: &str| {
            name == HEAD || [SEGMENT, SNAPSHOT].iter().any(|it| number_in(name, it).is_some())
        };
        let mut listing = Listing::default();
        for name in found(self.disk.list()).map_err(self.failed("list"))?.unwrap_or_default() {
            if let Some(after) = number_in(&name, SEGMENT) {
                listing.segments.push(after);
            } else if let Some(seq) = number_in(&name, SNAPSHOT) {
                listing.snapshots.push(seq);
            } else if name.strip_suffix(TEMPORARY).is_some_and(is_ours) {
                listing.temporary.push(name);
            } else {
                listing.others.push(name);
            }
        }
        listing.segments.sort();
        listing.snapshots.sort();
        Ok(listing)
    }

    /// Opens a file for reading. None if it does not exist.
    pub(super) fn open_file(&self, name: &str) -> Result<Option<File>> {
        let file = found(self.disk.open(name)).map_err(self.failed_at("open", name))?;
        Ok(file.map(|file| File { path: self.path_of(name), file }))
    }

    pub(super) fn open_to_write(&self, name: &str) -> Result<File> {
        let file = self.disk.open_to_write(name).map_err(self.failed_at("open", name))?;
        Ok(File { path: self.path_of(name), file })
    }

    /// Creates a file durably, or replaces one. After a crash, the name has the whole new file, or what it had before.
    pub(super) fn create(&self, name: &str, fill: impl FnOnce(&File) -> Result) -> Result<File> {
        let temporary = format!("{name}{TEMPORARY}");
        self.remove(&temporary)?;
        let file = self.disk.create(&temporary).map_err(self.failed_at("create", &temporary))?;
        let file = File { path: self.path_of(name), file };
        if let Err(error) = fill(&file).and_then(|()| file.sync()) {
            // The disk may need the space. If this fails, too, the next recovery removes the file.
            self.remove(&temporary).ok();
            return Err(error);
        }
        self.rename(&temporary, name)?;
        self.sync_names()?;
        Ok(file)
    }

    pub(super) fn rename(&self, from: &str, to: &str) -> Result {
        self.disk.rename(from, to).map_err(self.failed_at("rename", from))
    }

    /// Removes a file, if it exists.
    pub(super) fn remove(&self, name: &str) -> Result {
        found(self.disk.remove(name)).map(drop).map_err(self.failed_at("remove", name))
    }

    pub(super) fn sync_names(&self) -> Result {
        let mut failed = self.failed_sync.lock();
        if failed.is_none() {
            *failed = self.disk.sync_names().map_err(self.failed("sync")).err();
        }
        failed.clone().map_or(Ok(()), Err)
    }

    /// Opens the head for reading. None if it does not exist.
    pub(super) fn open_head(&self, id: Id) -> Result<Option<HeadFile>> {
        Ok(self.open_file(HEAD)?.map(|file| HeadFile { file, id }))
    }

    /// Writes the head durably. A file that exists stays the same one, since readers keep it open.
    pub(super) fn reset_head(&self, id: Id, head: Head) -> Result<HeadFile> {
        if self.open_file(HEAD)?.is_none() {
            let file = self.create(HEAD, |file| file.write(0, &head.encode(id)))?;
            return Ok(HeadFile { file, id });
        }
        let file = HeadFile { file: self.open_to_write(HEAD)?, id };
        file.write(head)?;
        file.sync()?;
        Ok(file)
    }

    /// Returns the error for a head that is missing or unreadable.
    pub(super) fn damaged_head(&self) -> Error {
        Error::DamagedHead { file: self.path_of(HEAD) }
    }
}

impl fmt::Debug for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

/// Returns none in place of the error that a name does not exist.
fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// An open file, whose errors have its name.
pub(super) struct File {
    pub(super) path: PathBuf,
    file: Box<dyn DiskFile>,
}

impl File {
    fn failed(&self, action: &'static str) -> impl FnOnce(io::Error) -> Error {
        move |error| Error::of_call(action, self.path.clone(), error)
    }

    pub(super) fn size(&self) -> Result<u64> {
        self.file.size().map_err(self.failed("read"))
    }

    /// Fills the buffer, unless the file ends before. Returns how many bytes it has read.
    pub(super) fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<usize> {
        self.file.read(offset, buffer).map_err(self.failed("read"))
    }

    pub(super) fn write(&self, offset: u64, bytes: &[u8]) -> Result {
        self.file.write(offset, bytes).map_err(self.failed("write"))
    }

    pub(super) fn truncate(&self, size: u64) -> Result {
        self.file.truncate(size).map_err(self.failed("truncate"))
    }

    pub(super) fn sync(&self) -> Result {
        self.file.sync().map_err(self.failed("sync"))
    }
}

/// The file that tells other processes how far the journal is synced.
pub(in crate::journal) struct HeadFile {
    file: File,
    id: Id,
}

impl HeadFile {
    /// Returns none if the bytes are not valid.
    pub(super) fn read_once(&self) -> Result<Option<Head>> {
        let mut bytes = [0; Head::BYTES];
        let len = self.file.read(0, &mut bytes)?;
        Ok(Head::decode(&bytes[..len], self.id).filter(|_| len == Head::BYTES))
    }

    /// Reads the head while a writer may be writing it.
    pub(in crate::journal) fn read(&self, folder: &Folder) -> Result<Head> {
        for _ in 0..TORN_READS_MAX {
            if let Some(head) = self.read_once()? {
                return Ok(head);
            }
            folder.pause();
        }
        Err(folder.damaged_head())
    }

    /// Opens the file again, if it exists. It may have been replaced.
    pub(in crate::journal) fn reopen(&mut self, folder: &Folder) -> Result {
        if let Some(file) = folder.open_head(self.id)? {
            *self = file;
        }
        Ok(())
    }

    pub(super) fn write(&self, head: Head) -> Result {
        self.file.write(0, &head.encode(self.id))
    }

    pub(super) fn sync(&self) -> Result {
        self.file.sync()
    }
}
