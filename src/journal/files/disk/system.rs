//! A folder of the file system. A reader goes by its path. The holder of its lock goes by its descriptor.

use std::borrow::Cow;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags, openat, renameat, statat, unlinkat};
use rustix::process::{Resource, getrlimit};

use super::lock::FolderLock;
use super::{Disk, DiskFile, LOCK, ignore_read_only};
use crate::engine::now;

/// The pause between two tries of the lock.
const LOCK_PAUSE: Duration = Duration::from_millis(10);

pub(in crate::journal::files) struct SystemDisk {
    place: Arc<Place>,
    lock: Mutex<Weak<Mutex<FolderLock>>>,
    /// The zero of the monotonic clock.
    origin: Instant,
}

/// Where the names of the files are looked up.
struct Place {
    path: PathBuf,
    /// The folder, once it was locked.
    opened: OnceLock<File>,
}

impl Place {
    fn locate<'a>(&self, name: &'a str) -> (BorrowedFd<'_>, Cow<'a, Path>) {
        match self.opened.get() {
            Some(folder) => (folder.as_fd(), Path::new(name).into()),
            None => (CWD, self.path.join(name).into()),
        }
    }

    fn open(&self, name: &str, flags: OFlags) -> io::Result<File> {
        let (folder, path) = self.locate(name);
        Ok(openat(folder, &*path, flags | OFlags::CLOEXEC, Mode::from_raw_mode(0o666))?.into())
    }

    /// Opening a named pipe would wait for its other end.
    fn open_regular(&self, name: &str, flags: OFlags) -> io::Result<File> {
        let (folder, path) = self.locate(name);
        let found = statat(folder, &*path, AtFlags::empty());
        if found.is_ok_and(|it| !FileType::from_raw_mode(it.st_mode).is_file()) {
            let cause = format!("{name:?} is not a regular file");
            return Err(io::Error::new(ErrorKind::InvalidInput, cause));
        }
        self.open(name, flags)
    }

    /// Returns the inode and the size of a file.
    fn status(&self, name: &str) -> io::Result<(u64, u64)> {
        let (folder, path) = self.locate(name);
        // After a call that asks for the times, Linux has the next write store a finer time, which makes it slower.
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{StatxFlags, statx};
            let wanted = StatxFlags::INO | StatxFlags::SIZE;
            if let Ok(found) = statx(folder, &*path, AtFlags::empty(), wanted) {
                return Ok((found.stx_ino, found.stx_size));
            }
        }
        let found = statat(folder, &*path, AtFlags::empty())?;
        Ok((found.st_ino as _, found.st_size as _))
    }
}

impl SystemDisk {
    pub(in crate::journal::files) fn new(path: PathBuf) -> Self {
        let place = Arc::new(Place { path, opened: OnceLock::new() });
        Self { place, lock: Mutex::default(), origin: now() }
    }

    fn open_with(&self, name: &str, flags: OFlags) -> io::Result<Box<dyn DiskFile>> {
        let file = self.place.open_regular(name, flags)?;
        // The writer reads after each write, which would store a time of access each time. Only the owner may do this.
        #[cfg(target_os = "linux")]
        if flags.contains(OFlags::RDWR) {
            rustix::fs::fcntl_setfl(&file, OFlags::NOATIME).ok();
        }
        Ok(Box::new(SystemFile { inode: file.metadata()?.ino(), file, place: self.place.clone() }))
    }

    fn open_lock_file(&self) -> io::Result<File> {
        self.place.open_regular(LOCK, OFlags::WRONLY | OFlags::CREATE)
    }
}

/// Calls `sync` for each parent of a folder on the folder's device, from the nearest one upwards.
fn sync_parents_of(folder: &Path, sync: impl Fn(&File) -> io::Result<()>) -> io::Result<()> {
    // An earlier run may have created any of them before it was killed. It has not created a mount point.
    let folder = folder.canonicalize()?;
    let device = folder.metadata()?.dev();
    for parent in folder.ancestors().skip(1) {
        match File::open(parent) {
            Ok(parent) if parent.metadata()?.dev() == device => {
                // The root of a Mac is read-only, but has the device number of the home folders.
                sync(&parent).or_else(ignore_read_only)?;
            }
            Err(error) if error.kind() != ErrorKind::PermissionDenied => return Err(error),
            _ => break,
        }
    }
    Ok(())
}

impl Disk for SystemDisk {
    fn make_folder(&self) -> io::Result<()> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.place.path)
    }

    fn sync_parents(&self) -> io::Result<()> {
        sync_parents_of(&self.place.path, File::sync_all)
    }

    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        let open_folder = || self.place.open(".", OFlags::DIRECTORY);
        self.place.opened.set(open_folder()?).ok();

        // The lock has a descriptor of its own, since it may end only by closing that.
        let lock =
            FolderLock::take(self.open_lock_file()?, open_folder()?, || self.pause(LOCK_PAUSE));
        let Some(lock) = lock? else { return Ok(None) };
        let lock = Arc::new(Mutex::new(lock));
        *self.lock.lock() = Arc::downgrade(&lock);
        Ok(Some(Box::new(lock)))
    }

    fn claim_lock(&self) -> io::Result<bool> {
        let Some(lock) = self.lock.lock().upgrade() else { return Ok(false) };
        lock.lock().claim(self.open_lock_file()?, || self.pause(LOCK_PAUSE))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        if self.place.opened.get().is_some() {
            let entries = Dir::new(self.place.open(".", OFlags::DIRECTORY)?)?;
            return entries.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect();
        }
        // This reads hundreds of names with one call. So a writer seldom changes the folder in the middle of a listing.
        let entries = fs::read_dir(&self.place.path)?;
        entries.map(|it| Ok(it?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn measure(&self) -> Vec<(String, u64, SystemTime)> {
        let measure = |name: String| {
            let (folder, path) = self.place.locate(&name);
            let found = statat(folder, &*path, AtFlags::empty()).ok()?;
            let written_at =
                Duration::new(found.st_mtime.try_into().ok()?, found.st_mtime_nsec as _);
            let is_file = FileType::from_raw_mode(found.st_mode).is_file();
            is_file.then(|| (name, found.st_size as _, SystemTime::UNIX_EPOCH + written_at))
        };
        self.list().unwrap_or_default().into_iter().filter_map(measure).collect()
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.open_with(name, OFlags::RDONLY)
    }

    fn open_to_write(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.open_with(name, OFlags::RDWR)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.open_with(name, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let [(folder, from), (_, to)] = [from, to].map(|name| self.place.locate(name));
        Ok(renameat(folder, &*from, folder, &*to)?)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let (folder, path) = self.place.locate(name);
        Ok(unlinkat(folder, &*path, AtFlags::empty())?)
    }

    fn sync_names(&self) -> io::Result<()> {
        self.place.opened.get().expect("only the holder of the lock changes names").sync_all()
    }

    fn file_bytes_max(&self) -> u64 {
        getrlimit(Resource::Fsize).current.unwrap_or(u64::MAX)
    }

    #[expect(clippy::disallowed_methods, reason = "the layer reads the time here")]
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }

    fn monotonic(&self) -> Duration {
        now() - self.origin
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "no event tells a reader of a writer in another process"
    )]
    fn pause(&self, time: Duration) {
        std::thread::sleep(time);
    }

    #[cfg(target_os = "linux")]
    fn watch(&self, name: &str) -> Option<Box<dyn super::Writes>> {
        Some(Box::new(super::notifier::Subscription::to(&self.place.path.join(name))?))
    }
}

struct SystemFile {
    file: File,
    inode: u64,
    place: Arc<Place>,
}

impl DiskFile for SystemFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.file.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn size_under(&self, name: &str) -> io::Result<Option<u64>> {
        let (inode, size) = self.place.status(name)?;
        Ok((inode == self.inode).then_some(size))
    }

    fn sync_for_reader(&self) -> io::Result<bool> {
        self.sync().or_else(ignore_read_only)?;
        // After a writer's sync has failed, Linux keeps pages that never reach the disk.
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&self.file, 0, None, rustix::fs::Advice::DontNeed)?;
        Ok(true)
    }

    fn access(&self) -> io::Result<Option<Metadata>> {
        self.file.metadata().map(Some)
    }

    fn set_access(&self, like: &Metadata) -> io::Result<()> {
        fchown(&self.file, Some(like.uid()), None).ok();
        let has_group = fchown(&self.file, None, Some(like.gid())).is_ok();
        // Another group gets no more than all users have. The owner can write, also if the original is read-only.
        let allowed = if has_group { 0o666 } else { 0o606 | (like.mode() & 0o006) << 3 };
        match self.file.set_permissions(Permissions::from_mode(like.mode() & allowed | 0o600)) {
            // Some file systems have no permissions.
            Err(it)
                if matches!(it.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported) =>
            {
                Ok(())
            }
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn a_read_only_parent_needs_no_sync_but_a_failed_sync_is_an_error() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("events");
        fs::create_dir(&folder).unwrap();
        let sync_with = |answer: Errno| sync_parents_of(&folder, |_| Err(answer.into()));

        sync_with(Errno::ROFS).unwrap();
        assert_eq!(Errno::from_io_error(&sync_with(Errno::IO).unwrap_err()), Some(Errno::IO));
    }
}
