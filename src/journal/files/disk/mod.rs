//! The calls of the system that a journal makes. Tests put a simulated disk in their place, which can fail each call
//! and lose what was not synced.
//!
//! `system` has the real disk, `lock` its lock, and `notifier` its notifications of writes.

mod lock;
#[cfg(target_os = "linux")]
mod notifier;
mod system;

use std::fs::Metadata;
use std::io;
use std::time::{Duration, SystemTime};

pub(super) use system::SystemDisk;

/// The name of the writer's lock.
pub(super) const LOCK: &str = "lock";

/// The directory of a journal, and the system's clock.
pub trait Disk: Send + Sync {
    /// Creates the directory and its parents, as far as they do not exist.
    fn make_folder(&self) -> io::Result<()>;

    /// Makes the names of the directory and of its parents durable.
    fn sync_parents(&self) -> io::Result<()>;

    /// Takes the writer's lock, until the result is dropped. None if another writer has it.
    ///
    /// All later calls keep to the directory that was locked, wherever its path leads by then.
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>>;

    /// Takes the lock, which a fork may have shared, for this process alone. False if another process has done that.
    fn claim_lock(&self) -> io::Result<bool> {
        Ok(true)
    }

    /// Returns the names in the directory.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Returns the name, the size and the time of the last write of each file, as far as they can be found.
    fn measure(&self) -> Vec<(String, u64, SystemTime)> {
        Vec::new()
    }

    /// Opens a file for reading.
    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;

    /// Opens a file for reading and writing.
    fn open_to_write(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;

    /// Creates a file for reading and writing. Fails if the name exists.
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;

    /// Renames a file, and replaces a file of the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes the names in the directory durable.
    fn sync_names(&self) -> io::Result<()>;

    /// Returns the size beyond which a write to a file would end the process.
    fn file_bytes_max(&self) -> u64 {
        u64::MAX
    }

    /// Reads the clock.
    fn now(&self) -> SystemTime;

    /// Reads a clock that cannot be set.
    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }

    /// Pauses a caller that polls: no event tells of a writer on another machine, or of a free descriptor.
    fn pause(&self, time: Duration);

    /// Begins to notice the writes to a file. None if the system cannot do that now.
    fn watch(&self, _name: &str) -> Option<Box<dyn Writes>> {
        None
    }
}

/// Notifications of the writes to one file. Any of them can be missing.
pub trait Writes: Send + Sync {
    /// Pauses for `limit`, or until the file was written since the last call. False if this no longer works.
    fn wait(&mut self, limit: Duration) -> bool;
}

/// An open file.
pub trait DiskFile: Send + Sync {
    /// Returns the size of the file.
    fn size(&self) -> io::Result<u64>;

    /// Fills the buffer, unless the file ends before. Returns how many bytes it has read.
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Writes all bytes.
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Cuts the file.
    fn truncate(&self, size: u64) -> io::Result<()>;

    /// Makes the bytes and the size of the file durable.
    fn sync(&self) -> io::Result<()>;

    /// Returns the size of the file if it has this name, and none if another file has. Needs no descriptor.
    fn size_under(&self, _name: &str) -> io::Result<Option<u64>> {
        self.size().map(Some)
    }

    /// Makes durable what another process has written, so that reads return only that. False if that is impossible.
    fn sync_for_reader(&self) -> io::Result<bool> {
        Ok(false)
    }

    /// Returns the owner and the permissions, if the disk has any.
    fn access(&self) -> io::Result<Option<Metadata>> {
        Ok(None)
    }

    /// Gives the file the permissions of another one, and its owner if the process may do that.
    fn set_access(&self, _like: &Metadata) -> io::Result<()> {
        Ok(())
    }
}

/// Passes over the error of a sync on a disk that cannot be written, and so has nothing to sync.
pub(super) fn ignore_read_only(error: io::Error) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, ReadOnlyFilesystem};
    if matches!(error.kind(), InvalidInput | ReadOnlyFilesystem) { Ok(()) } else { Err(error) }
}
