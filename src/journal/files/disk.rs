//! The calls of the system that a journal makes. Tests put a simulated disk in their place, which can fail each call
//! and lose what was not synced.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

/// The folder of a journal, and the system's clock.
pub trait Disk: Send + Sync {
    /// Creates the folder and its parents, as far as they do not exist.
    fn make_folder(&self) -> io::Result<()>;

    /// Makes the names of the folder and of its parents durable.
    fn sync_parents(&self) -> io::Result<()>;

    /// Takes the writer's lock, until the result is dropped. None if another writer has it.
    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>>;

    /// Returns the names in the folder.
    fn list(&self) -> io::Result<Vec<String>>;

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

    /// Makes the names in the folder durable.
    fn sync_names(&self) -> io::Result<()>;

    /// Reads the clock.
    fn now(&self) -> SystemTime;

    /// Pauses a reader that polls the head: no event tells it of a writer in another process.
    fn pause(&self, time: Duration);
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
}

/// A folder of the file system.
pub(super) struct SystemDisk(pub(super) PathBuf);

impl SystemDisk {
    /// Opening a named pipe would wait for its other end.
    fn open_regular(&self, name: &str, options: &OpenOptions) -> io::Result<File> {
        let path = self.0.join(name);
        if path.metadata().is_ok_and(|found| !found.is_file()) {
            let cause = format!("{name:?} is not a regular file");
            return Err(io::Error::new(ErrorKind::InvalidInput, cause));
        }
        options.open(path)
    }
}

impl Disk for SystemDisk {
    fn make_folder(&self) -> io::Result<()> {
        fs::create_dir_all(&self.0)
    }

    fn sync_parents(&self) -> io::Result<()> {
        // An earlier run may have created any of them before it was killed. It has not created a mount point.
        let folder = self.0.canonicalize()?;
        let device = folder.metadata()?.dev();
        for parent in folder.ancestors().skip(1) {
            match File::open(parent) {
                Ok(parent) if parent.metadata()?.dev() == device => parent.sync_all()?,
                Err(error) if error.kind() != ErrorKind::PermissionDenied => return Err(error),
                _ => break,
            }
        }
        Ok(())
    }

    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        let file = Locked(self.open_regular("lock", File::options().append(true).create(true))?);
        // People delete a lock file that looks stale. So the folder is locked, too, where the file system allows that.
        let folder = Locked(File::open(&self.0)?);
        match file.0.try_lock().map(|()| folder.0.try_lock()) {
            Err(TryLockError::Error(error)) => Err(error),
            Err(TryLockError::WouldBlock) | Ok(Err(TryLockError::WouldBlock)) => Ok(None),
            Ok(_) => Ok(Some(Box::new((folder, file)))),
        }
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        fs::read_dir(&self.0)?.map(|entry| entry.map(name)).collect()
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(self.open_regular(name, File::options().read(true))?))
    }

    fn open_to_write(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(self.open_regular(name, File::options().read(true).write(true))?))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(File::create_new(self.0.join(name))?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.0.join(from), self.0.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.0.join(name))
    }

    fn sync_names(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }

    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn pause(&self, time: Duration) {
        std::thread::sleep(time);
    }
}

struct Locked(File);

impl Drop for Locked {
    fn drop(&mut self) {
        // Closing alone would leave the lock to a child process that another thread has just forked.
        self.0.unlock().ok();
    }
}

impl DiskFile for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.set_len(size)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}
