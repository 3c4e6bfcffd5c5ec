//! The folder of a journal: the names of its files, how a file is created, and the head.
//!
//! Each call of the disk passes through here, so that its error names the file.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fmt, path};

use parking_lot::Mutex;

use super::disk::{Disk, DiskFile, SystemDisk, Writes, ignore_read_only};
use super::format::{Head, Id};
use crate::Seq;
use crate::journal::error::{Error, Result};

pub(super) const HEAD: &str = "head";
const SEGMENT: &str = ".log";
const SNAPSHOT: &str = ".snapshot";
const SHAPE: &str = ".shape";
const TEMPORARY: &str = ".tmp";
/// The digits of the number in a name. With leading zeros, the names sort as the numbers do.
const DIGITS: usize = 20;

/// How long a reader in another process pauses between two looks at the head.
pub(in crate::journal) const POLL: Duration = Duration::from_millis(1);
/// A read of the head is torn while the writer is suspended in its write. After so many polls, the head is damaged.
const TORN_READS_MAX: usize = 1000;
/// The bytes that are copied or summed at a time.
pub(super) const PIECE_BYTES: usize = 256 << 10;

pub(super) fn segment_name(after: Seq) -> String {
    format!("{:0DIGITS$}{SEGMENT}", after.get())
}

pub(super) fn snapshot_name(seq: Seq) -> String {
    format!("{:0DIGITS$}{SNAPSHOT}", seq.get())
}

pub(super) fn shape_name(after: Seq) -> String {
    format!("{:0DIGITS$}{SHAPE}", after.get())
}

/// Returns the number in a name with this ending.
fn number_in(name: &str, ending: &str) -> Option<Seq> {
    let digits = name.strip_suffix(ending)?;
    let is_number = digits.len() == DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_number).map(Seq::new)
}

/// The files of a journal. The numbers are sorted.
#[derive(Default)]
pub(in crate::journal) struct Listing {
    pub(super) segments: Vec<Seq>,
    pub(super) snapshots: Vec<Seq>,
    pub(super) shapes: Vec<Seq>,
    /// Files whose creation was not finished.
    pub(super) temporary: Vec<String>,
    /// The head, the lock, and files that are no part of the journal.
    pub(super) others: Vec<String>,
}

impl Listing {
    /// Whether the folder has nothing of a journal.
    pub(super) fn is_empty(&self) -> bool {
        self.segments.is_empty() && self.snapshots.is_empty() && !self.has(HEAD)
    }

    /// Whether one of the other files has this name.
    pub(super) fn has(&self, name: &str) -> bool {
        self.others.iter().any(|other| other == name)
    }

    /// Whether a writer has saved or pruned since an earlier listing.
    pub(super) fn has_moved_since(&self, before: &Self) -> bool {
        self.segments.first() != before.segments.first() || self.snapshots != before.snapshots
    }

    /// Returns the segments behind the one of this name.
    pub(super) fn segments_behind(&self, name: Option<Seq>) -> &[Seq] {
        &self.segments[self.segments.partition_point(|other| Some(*other) <= name)..]
    }
}

/// What the statistics tell of the files.
#[derive(Clone, Copy, Default)]
pub(in crate::journal) struct Inventory {
    pub(in crate::journal) bytes: u64,
    /// The newest snapshot, and when it was written.
    pub(in crate::journal) snapshot: Option<(Seq, SystemTime)>,
}

/// The writer's lock, which is held until this is dropped.
pub(in crate::journal) type Lock = Box<dyn Send + Sync>;

/// What a program runs at the start of each thread of a journal.
pub(in crate::journal) type ThreadStart = Arc<dyn Fn() + Send + Sync>;

/// A journal's directory on some disk.
#[derive(Clone)]
pub struct Folder {
    path: Arc<Path>,
    disk: Arc<dyn Disk>,
    /// The error of a failed sync of the names. That sync is never tried again: it might succeed without the names.
    failed_sync: Arc<Mutex<Option<Error>>>,
    /// Each thread is started for a folder.
    pub(in crate::journal) thread_start: Option<ThreadStart>,
    /// Whether a call that finds the disk full [deletes old history](Self::free_space), and tries again.
    pub(in crate::journal) frees_space: bool,
}

impl Folder {
    /// Names a directory of a simulated disk. `path` appears in errors.
    pub fn new(path: impl AsRef<Path>, disk: impl Disk + 'static) -> Self {
        Self {
            path: path.as_ref().into(),
            disk: Arc::new(disk),
            failed_sync: Arc::default(),
            thread_start: None,
            frees_space: false,
        }
    }

    /// Names a folder of the file system. It stays the same if the process changes its directory.
    pub(in crate::journal) fn at(path: &Path) -> Result<Self> {
        let absolute =
            path::absolute(path).map_err(|it| Error::of_call("find", path.into(), it))?;
        Ok(Self::new(path, SystemDisk::new(absolute)))
    }

    pub(in crate::journal) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn path_of(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub(super) fn file_bytes_max(&self) -> u64 {
        self.disk.file_bytes_max()
    }

    pub(in crate::journal) fn now(&self) -> SystemTime {
        self.disk.now()
    }

    pub(in crate::journal) fn monotonic(&self) -> Duration {
        self.disk.monotonic()
    }

    pub(in crate::journal) fn pause(&self, time: Duration) {
        self.disk.pause(time);
    }

    pub(super) fn watch_head(&self) -> Option<Box<dyn Writes>> {
        self.disk.watch(HEAD)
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
        self.disk.make_folder().map_err(self.failed("create the directory"))
    }

    pub(super) fn sync_parents(&self) -> Result {
        self.disk.sync_parents().map_err(self.failed("sync the parents of"))
    }

    /// Takes the lock, which no fork shares.
    pub(in crate::journal) fn lock_alone(&self) -> Result<Lock> {
        let lock = self.lock()?;
        self.claim_lock().map(|()| lock)
    }

    pub(super) fn lock(&self) -> Result<Lock> {
        let lock = self.disk.lock().map_err(self.failed("lock"))?;
        lock.ok_or_else(|| self.in_use())
    }

    pub(super) fn claim_lock(&self) -> Result {
        if self.disk.claim_lock().map_err(self.failed("lock"))? {
            Ok(())
        } else {
            Err(self.in_use())
        }
    }

    pub(in crate::journal) fn in_use(&self) -> Error {
        Error::InUse { folder: self.path().into() }
    }

    /// Lists the files. A folder that does not exist has none.
    pub(in crate::journal) fn list(&self) -> Result<Listing> {
        let is_ours = |name: &str| {
            name == HEAD
                || [SEGMENT, SNAPSHOT, SHAPE].iter().any(|it| number_in(name, it).is_some())
        };
        let mut listing = Listing::default();
        for name in found(self.disk.list()).map_err(self.failed("list"))?.unwrap_or_default() {
            if let Some(after) = number_in(&name, SEGMENT) {
                listing.segments.push(after);
            } else if let Some(seq) = number_in(&name, SNAPSHOT) {
                listing.snapshots.push(seq);
            } else if let Some(after) = number_in(&name, SHAPE) {
                listing.shapes.push(after);
            } else if name.strip_suffix(TEMPORARY).is_some_and(is_ours) {
                listing.temporary.push(name);
            } else {
                listing.others.push(name);
            }
        }
        listing.segments.sort();
        listing.snapshots.sort();
        listing.shapes.sort();
        Ok(listing)
    }

    pub(in crate::journal) fn take_inventory(&self) -> Inventory {
        let mut inventory = Inventory::default();
        for (name, bytes, written_at) in self.disk.measure() {
            inventory.bytes += bytes;
            let snapshot = number_in(&name, SNAPSHOT).map(|seq| (seq, written_at));
            inventory.snapshot = inventory.snapshot.max(snapshot);
        }
        inventory
    }

    /// Lists the files, and fails unless they are those of a journal. Other programs have files named `head`, too.
    pub(super) fn list_journal(&self) -> Result<Listing> {
        let listing = self.list()?;
        if listing.segments.is_empty() && listing.snapshots.is_empty() {
            let size = self.open_file(HEAD)?.map(|file| file.size()).transpose()?;
            if size != Some(Head::BYTES as u64) {
                return Err(self.no_journal());
            }
        }
        Ok(listing)
    }

    fn named(&self, name: &str, file: Box<dyn DiskFile>) -> File {
        File { name: name.into(), path: self.path_of(name), file, writing: None }
    }

    fn named_to_write(&self, name: &str, file: Box<dyn DiskFile>) -> File {
        let writing = Writing { folder: self.clone(), bytes_max: self.file_bytes_max() };
        File { writing: Some(Box::new(writing)), ..self.named(name, file) }
    }

    /// Repeats a call that finds the disk full, for as long as that may free space, and can.
    fn freeing_space<R>(&self, call: impl Fn() -> io::Result<R>) -> io::Result<R> {
        loop {
            match call() {
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
                    ) && self.free_space() => {}
                result => return result,
            }
        }
    }

    /// Opens a file for reading. None if it does not exist.
    pub(super) fn open_file(&self, name: &str) -> Result<Option<File>> {
        let file = found(self.disk.open(name)).map_err(self.failed_at("open", name))?;
        Ok(file.map(|file| self.named(name, file)))
    }

    pub(super) fn open_to_write(&self, name: &str) -> Result<File> {
        let file = self.disk.open_to_write(name).map_err(self.failed_at("open", name))?;
        Ok(self.named_to_write(name, file))
    }

    /// Creates a file durably, or replaces one. After a crash, the name has the whole new file, or what it had before.
    pub(super) fn create(&self, name: &str, fill: impl FnOnce(&File) -> Result) -> Result<File> {
        let file = self.prepare(name, fill)?;
        self.publish(name)?;
        Ok(file)
    }

    /// Writes and syncs a file under its temporary name.
    pub(super) fn prepare(&self, name: &str, fill: impl FnOnce(&File) -> Result) -> Result<File> {
        let file = self.create_temporary(name)?;
        if let Err(error) = fill(&file).and_then(|()| file.sync()) {
            self.discard(name);
            return Err(error);
        }
        Ok(file)
    }

    /// Creates an empty file under its temporary name.
    pub(super) fn create_temporary(&self, name: &str) -> Result<File> {
        let temporary = format!("{name}{TEMPORARY}");
        self.remove(&temporary)?;
        let file = self.freeing_space(|| self.disk.create(&temporary));
        Ok(self.named_to_write(name, file.map_err(self.failed_at("create", &temporary))?))
    }

    /// Removes a temporary file, since the disk may need the space. If that fails, the next recovery removes it.
    pub(super) fn discard(&self, name: &str) {
        self.remove(&format!("{name}{TEMPORARY}")).ok();
    }

    /// Gives a [prepared](Self::prepare) file its name, durably.
    pub(super) fn publish(&self, name: &str) -> Result {
        self.rename(&format!("{name}{TEMPORARY}"), name)?;
        self.sync_names()
    }

    /// Removes the files whose creation was not finished.
    pub(super) fn remove_temporary(&self, listing: &Listing) -> Result {
        listing.temporary.iter().try_for_each(|name| self.remove(name))
    }

    pub(super) fn rename(&self, from: &str, to: &str) -> Result {
        self.freeing_space(|| self.disk.rename(from, to)).map_err(self.failed_at("rename", from))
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

    /// Reads the head while a writer may be writing it. None if it does not exist.
    pub(super) fn read_head(&self, id: Id) -> Result<Option<Head>> {
        self.open_head(id)?.map(|file| file.read(self)).transpose()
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
pub(in crate::journal) struct File {
    pub(super) name: String,
    pub(super) path: PathBuf,
    file: Box<dyn DiskFile>,
    /// None if the file is open only for reading.
    writing: Option<Box<Writing>>,
}

struct Writing {
    folder: Folder,
    /// The process's limit on the size of files. A write beyond it would end the process.
    bytes_max: u64,
}

impl File {
    fn failed(&self, action: &'static str) -> impl FnOnce(io::Error) -> Error {
        move |error| Error::of_call(action, self.path.clone(), error)
    }

    pub(in crate::journal) fn size(&self) -> Result<u64> {
        self.file.size().map_err(self.failed("read"))
    }

    /// Fills the buffer, unless the file ends before. Returns how many bytes it has read.
    pub(in crate::journal) fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<usize> {
        self.file.read(offset, buffer).map_err(self.failed("read"))
    }

    pub(super) fn write(&self, offset: u64, bytes: &[u8]) -> Result {
        let written = match self.writing.as_deref() {
            Some(Writing { folder, bytes_max }) if offset + bytes.len() as u64 <= *bytes_max => {
                folder.freeing_space(|| self.file.write(offset, bytes))
            }
            Some(_) => Err(ErrorKind::FileTooLarge.into()),
            None => Err(ErrorKind::Unsupported.into()),
        };
        written.map_err(self.failed("write"))
    }

    pub(super) fn truncate(&self, size: u64) -> Result {
        self.file.truncate(size).map_err(self.failed("truncate"))
    }

    pub(super) fn sync(&self) -> Result {
        self.file.sync().map_err(self.failed("sync"))
    }

    /// Syncs a file that this process has not written. It may be a link to a read-only disk.
    pub(super) fn sync_found(&self) -> Result {
        self.file.sync().or_else(ignore_read_only).map_err(self.failed("sync"))
    }

    pub(super) fn sync_for_reader(&self) -> Result<bool> {
        self.file.sync_for_reader().map_err(self.failed("sync"))
    }

    /// Looks up what the name of the file leads to by now.
    pub(super) fn presence(&self) -> Result<Presence> {
        Ok(match found(self.file.size_under(&self.name)).map_err(self.failed("find"))? {
            Some(Some(size)) => Presence::InPlace { size },
            Some(None) => Presence::Replaced,
            None => Presence::Deleted,
        })
    }

    /// Gives the file the owner and the permissions of another one.
    pub(super) fn take_access_of(&self, other: &Self) -> Result {
        let Some(access) = other.file.access().map_err(other.failed("read"))? else {
            return Ok(());
        };
        self.file.set_access(&access).map_err(self.failed("set the permissions of"))
    }

    /// Passes the bytes before `end` to `each` in pieces, each with its offset.
    pub(super) fn read_pieces(
        &self,
        end: u64,
        mut each: impl FnMut(u64, &[u8]) -> Result,
    ) -> Result {
        let mut buffer = vec![0; end.min(PIECE_BYTES as u64) as usize];
        for offset in (0..end).step_by(PIECE_BYTES) {
            let wanted = (end - offset).min(PIECE_BYTES as u64) as usize;
            let len = self.read(offset, &mut buffer[..wanted])?;
            each(offset, &buffer[..len])?;
        }
        Ok(())
    }

    /// Makes this empty file a copy of another one.
    pub(super) fn fill_from(&self, other: &Self) -> Result {
        self.take_access_of(other)?;
        other.read_pieces(other.size()?, |offset, piece| self.write(offset, piece))
    }
}

/// What has become of the name of an open file.
pub(super) enum Presence {
    InPlace { size: u64 },
    Replaced,
    Deleted,
}

/// The file that tells other processes how far the journal is synced.
pub(super) struct HeadFile {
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
    pub(super) fn read(&self, folder: &Folder) -> Result<Head> {
        for _ in 0..TORN_READS_MAX {
            if let Some(head) = self.read_once()? {
                return Ok(head);
            }
            folder.pause(POLL);
        }
        Err(folder.damaged_head())
    }

    /// Whether the file was neither deleted nor replaced.
    pub(super) fn is_in_place(&self) -> Result<bool> {
        Ok(matches!(self.file.presence()?, Presence::InPlace { .. }))
    }

    pub(super) fn write(&self, head: Head) -> Result {
        self.file.write(0, &head.encode(self.id))
    }

    pub(super) fn sync(&self) -> Result {
        self.file.sync()
    }
}
