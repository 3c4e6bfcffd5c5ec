//! The folder in which the nodes of one user find each other, so that the first example needs no configuration.
//!
//! ```text
//!   secret        the secret of this user's clusters on this machine; only this user can read it
//!   nodes/NAME.…  the cluster and the address of a node; locked by the node as long as it runs
//! ```
//!
//! An entry whose lock is free is of a node that has ended, however that happened. The next node to look removes it.
//! A file is an entry only if its name and its content fit together: the folder may have files of the user, too.

use std::ffi::OsString;
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::secret::Secret;

/// A folder cannot be used.
#[derive(Debug)]
pub(in crate::node) struct StateDirError {
    pub(in crate::node) path: PathBuf,
    pub(in crate::node) error: io::Error,
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> StateDirError {
    let path = path.to_path_buf();
    move |error| StateDirError { path, error }
}

/// The folder that users have for the state of programs.
pub(in crate::node) fn default_folder() -> Option<PathBuf> {
    folder_on(std::env::consts::OS, |name| std::env::var_os(name))
}

fn folder_on(system: &str, variable: impl Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    let from = |name| variable(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(state) = from("XDG_STATE_HOME").filter(|path| path.is_absolute()) {
        return Some(state.join("mainspring"));
    }

    let usual = || Some(from("HOME")?.join(".local/state/mainspring"));
    match system {
        "windows" => from("LOCALAPPDATA").map(|it| it.join("mainspring")).or_else(usual),
        // An existing directory in the usual place has the secret, and running nodes may meet there.
        "macos" if !usual()?.exists() => {
            Some(from("HOME")?.join("Library/Application Support/mainspring"))
        }
        _ => usual(),
    }
}

pub(in crate::node) struct StateDir {
    folder: PathBuf,
}

/// A node's entry in the folder. It ends when this is dropped.
pub(in crate::node) struct Entry {
    path: PathBuf,
    _locked: File,
}

/// Another node of this user.
pub(in crate::node) struct Neighbour {
    pub(in crate::node) address: SocketAddr,
    entry: PathBuf,
}

impl Neighbour {
    pub(in crate::node) fn is_running(&self) -> bool {
        open_regular(&self.entry).and_then(|file| is_locked(&file)).unwrap_or(false)
    }
}

impl StateDir {
    /// Opens the folder, and makes it if there is none.
    pub(in crate::node) fn open(folder: &Path) -> Result<Self, StateDirError> {
        let nodes = folder.join("nodes");
        let mut builder = DirBuilder::new();
        builder.recursive(true);
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.create(&nodes).map_err(at(&nodes))?;
        Ok(Self { folder: folder.to_path_buf() })
    }

    /// Returns this user's secret. The first node makes it.
    pub(in crate::node) fn secret(&self) -> Result<Secret, StateDirError> {
        let path = self.folder.join("secret");
        let file = match open_regular(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.create_secret(&path)?;
                open_regular(&path)
            }
            opened => opened,
        };
        file.and_then(read_secret).map_err(at(&path))
    }

    /// Writes a new secret, unless `path` exists by then. Of two nodes that start at once, the first one wins.
    fn create_secret(&self, path: &Path) -> Result<(), StateDirError> {
        let write = || {
            let mut file = NamedTempFile::new_in(&self.folder)?;
            writeln!(file, "{}", Secret::generate())?;
            file.as_file().sync_all()?;
            file.persist_noclobber(path).map_err(|it| it.error)
        };
        match write() {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(at(path)(error)),
            _ => Ok(()),
        }
    }

    /// Tells the other nodes of this user where this one is.
    pub(in crate::node) fn add(
        &self,
        name: &str,
        cluster: &str,
        address: SocketAddr,
    ) -> Result<Entry, StateDirError> {
        // Any text can be a name, but not a file's.
        let safe = |c: char| if c.is_alphanumeric() || "-_.@".contains(c) { c } else { '_' };
        let file_name: String = name.chars().map(safe).collect();
        let nodes = self.folder.join("nodes");
        // No later process has this name: another node may be about to remove the file of an earlier one.
        let unique = format!("{}.{}", std::process::id(), address.port());
        let path = nodes.join(format!("{file_name}.{unique}"));
        // Other nodes find the file only when it is locked.
        let write = || {
            let mut file = NamedTempFile::new_in(&self.folder)?;
            writeln!(file, "{address}\n{cluster}")?;
            lock(file.as_file())?;
            Ok(file.persist(&path)?)
        };
        let locked = write().map_err(at(&path))?;
        Ok(Entry { path, _locked: locked })
    }

    /// Returns the nodes of a cluster that run now, this one included.
    pub(in crate::node) fn living(&self, cluster: &str) -> Result<Vec<Neighbour>, StateDirError> {
        let nodes = self.folder.join("nodes");
        let mut found = Vec::new();
        for entry in std::fs::read_dir(&nodes).map_err(at(&nodes))? {
            let path = entry.map_err(at(&nodes))?.path();
            let Some((file, address, of)) = read_entry(&path) else { continue };
            if !is_locked(&file).map_err(at(&path))? {
                drop(std::fs::remove_file(&path));
            } else if of == cluster {
                found.push(Neighbour { address, entry: path });
            }
        }
        Ok(found)
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        // Without the file, others look for this node no longer. If it stays, its lock is free.
        drop(std::fs::remove_file(&self.path));
    }
}

/// Opens the entry of a node. Returns its address and its cluster, too. None if the file is no entry, or has gone.
fn read_entry(path: &Path) -> Option<(File, SocketAddr, String)> {
    let (name, port) = path.file_name()?.to_str()?.rsplit_once('.')?;
    let _process: u32 = name.rsplit_once('.')?.1.parse().ok()?;
    // A link is a file of the user.
    path.symlink_metadata().ok().filter(|metadata| metadata.is_file())?;
    let file = open_regular(path).ok()?;
    let text = io::read_to_string((&file).take(4096)).ok()?;
    let mut lines = text.lines();
    let address: SocketAddr = lines.next()?.parse().ok()?;
    let cluster = lines.next()?.to_owned();
    (port == address.port().to_string()).then_some((file, address, cluster))
}

/// Opens a file, but no folder, device or pipe: opening or reading these could block.
fn open_regular(path: &Path) -> io::Result<File> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::new(ErrorKind::InvalidInput, "it is not a regular file"));
    }
    File::open(path)
}

/// Marks an entry as that of a running node. On Windows, an exclusive lock would keep other nodes from reading it.
fn lock(entry: &File) -> io::Result<()> {
    Ok(if cfg!(windows) { entry.try_lock_shared() } else { entry.try_lock() }?)
}

fn is_locked(entry: &File) -> io::Result<bool> {
    match if cfg!(windows) { entry.try_lock() } else { entry.try_lock_shared() } {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn read_secret(file: File) -> io::Result<Secret> {
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&file.metadata()?) & 0o077 != 0 {
        let message = "others can read this secret: remove it, and restart all nodes that use it";
        return Err(io::Error::new(ErrorKind::PermissionDenied, message));
    }
    let mut text = String::new();
    (&file).take(4096).read_to_string(&mut text)?;
    text.parse().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

#[cfg(all(test, unix))]
mod tests {
    use super::folder_on;

    #[test]
    fn the_default_folder_follows_the_system() {
        let home = tempfile::tempdir().unwrap();
        let folder = |system, state: &str| {
            let variable = |name: &str| match name {
                "HOME" => Some(home.path().into()),
                "LOCALAPPDATA" => Some(home.path().join("AppData/Local").into()),
                _ => (!state.is_empty()).then(|| home.path().join(state).into()),
            };
            folder_on(system, variable).unwrap().strip_prefix(&home).unwrap().display().to_string()
        };
        assert_eq!(folder("linux", ""), ".local/state/mainspring");
        assert_eq!(folder("windows", ""), "AppData/Local/mainspring");
        assert_eq!(folder("macos", ""), "Library/Application Support/mainspring");
        for system in ["linux", "windows", "macos"] {
            assert_eq!(folder(system, "state"), "state/mainspring");
            assert_eq!(folder_on(system, |_| None), None);
        }

        std::fs::create_dir_all(home.path().join(".local/state/mainspring")).unwrap();
        assert_eq!(folder("macos", ""), ".local/state/mainspring");
    }
}
