//! The writer's lock: one `flock` on the file `lock`, and one on the folder, since people delete a lock file that looks
//! stale.
//!
//! A fork shares both with the child, and either process may go on to write. The one that does *claims* the lock: it
//! locks the file again, through a descriptor of its own.
//!
//! | a drop | the file | the folder |
//! |---|---|---|
//! | before a claim | is unlocked | is only closed, so the other process keeps it |
//! | in the process that has claimed | is unlocked | is unlocked |
//! | in a later child | is only closed | is only closed |
//!
//! A child that is about to call `exec` also keeps the folder, for a moment. So a writer that finds only the folder
//! locked tries again.

use std::fs::{File, TryLockError};
use std::{io, process};

/// How often a lock is tried whose holder may be about to release it. The caller pauses in between.
const TRIES: usize = 100;

pub(super) struct FolderLock {
    file: File,
    folder: File,
    /// The process that has claimed the lock.
    writer: Option<u32>,
}

impl FolderLock {
    /// Returns none if another writer has the lock.
    pub(super) fn take(file: File, folder: File, pause: impl Fn()) -> io::Result<Option<Self>> {
        let lock = Self { file, folder, writer: None };
        for _ in 0..TRIES {
            if !try_lock(&lock.file)? {
                break;
            }
            if lock.try_lock_folder() {
                return Ok(Some(lock));
            }
            lock.file.unlock()?;
            pause();
        }
        Ok(None)
    }

    /// `file` is the lock file, opened again. Returns false if another process has the lock by now.
    pub(super) fn claim(&mut self, file: File, pause: impl Fn()) -> io::Result<bool> {
        std::mem::replace(&mut self.file, file).unlock()?;
        // A second writer holds the file for a moment in each of its tries.
        for _ in 0..TRIES {
            if try_lock(&self.file)? {
                self.writer = self.try_lock_folder().then(process::id);
                break;
            }
            pause();
        }
        Ok(self.writer.is_some())
    }

    /// Also true on a file system that cannot lock a folder.
    fn try_lock_folder(&self) -> bool {
        try_lock(&self.folder).unwrap_or(true)
    }
}

impl Drop for FolderLock {
    fn drop(&mut self) {
        let is_writer = self.writer == Some(process::id());
        if is_writer {
            self.folder.unlock().ok();
        }
        if is_writer || self.writer.is_none() {
            self.file.unlock().ok();
        }
    }
}

fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
