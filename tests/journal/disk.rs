//! A simulated disk. It fails the call that a test names, and at a loss of power it loses any of the pages and names
//! that were not synced. A test can also move, replace and delete files between any two calls.
//!
//! A sync that fails acts as on Linux: some pages never reach the disk, and all count as clean. They can still be read,
//! until the power fails.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime};

use mainspring::journal::{Disk, DiskFile, Folder, Writes};
use parking_lot::{Condvar, MappedMutexGuard, Mutex, MutexGuard};

/// Small, so that a small block has several pages.
const PAGE: usize = 16;
/// "Too many open files", on each Unix.
const EMFILE: i32 = 24;

/// What goes wrong at a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The call fails with an I/O error, and the next ones work.
    Once,
    /// The call fails for lack of space, and the next ones work.
    Full,
    /// The process is killed in the call: no later call has an effect.
    Kill,
}

/// What another program does to the disk.
pub(crate) type Meddling = Arc<dyn Fn(&mut State) + Send + Sync>;

#[derive(Clone, Default)]
pub(crate) struct Inode {
    /// What a read returns.
    cached: Vec<u8>,
    durable: Vec<u8>,
    /// The pages of each write since the last sync.
    dirty: Vec<Range<usize>>,
}

impl Inode {
    fn write_back(&mut self, pages: Range<usize>) {
        let range = pages.start * PAGE..(pages.end * PAGE).min(self.cached.len());
        if !range.is_empty() {
            extend_with_zeros(&mut self.durable, range.end);
            self.durable[range.clone()].copy_from_slice(&self.cached[range]);
        }
    }

    fn write_back_some(&mut self, rng: &mut fastrand::Rng) {
        // None, a third, two thirds, or all.
        let share = rng.u8(0..=3);
        for page in BTreeSet::from_iter(self.dirty.drain(..).flatten()) {
            if rng.u8(0..3) < share {
                self.write_back(page..page + 1);
            }
        }
    }

    fn write_back_size(&mut self) {
        extend_with_zeros(&mut self.durable, self.cached.len());
        self.durable.truncate(self.cached.len());
    }
}

/// Makes `bytes` at least `len` long. In an unoptimised build, `resize` would make a call for each byte.
fn extend_with_zeros(bytes: &mut Vec<u8>, len: usize) {
    bytes.extend_from_slice(&vec![0; len.saturating_sub(bytes.len())]);
}

/// One atomic change of names: each gets this file, or is removed.
type Change = Vec<(String, Option<usize>)>;

fn apply(names: &mut BTreeMap<String, usize>, change: &Change) {
    for (name, inode) in change {
        match inode {
            Some(inode) => names.insert(name.clone(), *inode),
            None => names.remove(name),
        };
    }
}

#[derive(Clone, Default)]
pub(crate) struct State {
    inodes: Vec<Inode>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    unsynced_changes: Vec<Change>,
    has_folder: bool,
    is_folder_durable: bool,
    is_locked: bool,
    is_killed: bool,
    seed: u64,
    /// The kinds of the calls so far.
    pub(crate) calls: Vec<&'static str>,
    /// The index of the call that fails.
    pub(crate) fault: Option<(usize, Fault)>,
    /// The next call of this kind fails.
    pub(crate) fault_at: Option<(&'static str, Fault)>,
    /// Runs before the call with this index.
    pub(crate) meddling: Option<(usize, Meddling)>,
    /// While this is set, no file can be opened, and the folder cannot be listed.
    pub(crate) lacks_descriptors: bool,
    /// A write fails if the named files would have more bytes.
    pub(crate) capacity: Option<usize>,
    /// The process's limit on the size of files. A write beyond it would end the process.
    pub(crate) file_bytes_max: Option<u64>,
    /// The longest pause so far.
    pub(crate) pause_max: Duration,
    /// With this, the disk offers notifications, and sends none. It gets the limit of each wait for one.
    pub(crate) notification_waits: Option<mpsc::Sender<Duration>>,
    pub(crate) monotonic: Duration,
    pub(crate) bytes_read: usize,
    /// The clock. Each reading moves it by a nanosecond.
    pub(crate) nanos: u64,
    /// While this is set, a sync of a file waits.
    is_stalled: bool,
    waiting_syncs: usize,
}

impl State {
    /// Counts a call, and fails it if its time has come.
    fn call(&mut self, kind: &'static str) -> io::Result<()> {
        if self.is_killed {
            return Err(io::Error::other("killed"));
        }
        if let Some((_, meddle)) = self.meddling.take_if(|(index, _)| *index == self.calls.len()) {
            meddle(self);
        }
        self.calls.push(kind);
        if self.lacks_descriptors && ["open", "create", "list"].contains(&kind) {
            return Err(io::Error::from_raw_os_error(EMFILE));
        }
        let by_index = self.fault.take_if(|(index, _)| *index + 1 == self.calls.len());
        let by_kind = self.fault_at.take_if(|(of, _)| *of == kind);
        let Some(fault) = by_index.map(|it| it.1).or_else(|| by_kind.map(|it| it.1)) else {
            return Ok(());
        };
        self.is_killed = fault == Fault::Kill;
        Err(if fault == Fault::Full { ErrorKind::StorageFull } else { ErrorKind::Other }.into())
    }

    /// Fails unless the disk has space for a file to reach this size.
    fn check_space(&self, inode: usize, size: u64) -> io::Result<()> {
        assert!(
            self.file_bytes_max.is_none_or(|max| size <= max),
            "a write passes the limit on the size of files"
        );
        let Some(capacity) = self.capacity else { return Ok(()) };
        let used: usize = self.names.values().map(|it| self.inodes[*it].cached.len()).sum();
        let added = (size as usize).saturating_sub(self.inodes[inode].cached.len());
        if added == 0 || used + added <= capacity {
            Ok(())
        } else {
            Err(ErrorKind::StorageFull.into())
        }
    }

    fn rng(&mut self) -> fastrand::Rng {
        self.seed += 1;
        fastrand::Rng::with_seed(self.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    fn inode(&self, name: &str) -> io::Result<usize> {
        self.names.get(name).copied().ok_or_else(|| ErrorKind::NotFound.into())
    }

    pub(crate) fn bytes(&self, name: &str) -> Vec<u8> {
        self.inodes[self.names[name]].cached.clone()
    }

    /// Gives a file these bytes durably, or removes it. A file that exists stays the same one.
    pub(crate) fn put(&mut self, name: &str, bytes: Option<Vec<u8>>) {
        let inode = bytes.map(|bytes| {
            let inode = self.inode(name).unwrap_or(self.inodes.len());
            self.inodes.resize_with(self.inodes.len().max(inode + 1), Inode::default);
            self.inodes[inode] = Inode { cached: bytes.clone(), durable: bytes, dirty: [].into() };
            inode
        });
        let change = vec![(name.to_owned(), inode)];
        apply(&mut self.names, &change);
        apply(&mut self.durable_names, &change);
        (self.has_folder, self.is_folder_durable) = (true, true);
    }

    /// Puts a new file in the place of another one.
    pub(crate) fn replace(&mut self, name: &str, bytes: Vec<u8>) {
        self.put(name, None);
        self.put(name, Some(bytes));
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let inode = self.inode(from)?;
        self.change(vec![(from.to_owned(), None), (to.to_owned(), Some(inode))]);
        Ok(())
    }

    fn change(&mut self, change: Change) {
        apply(&mut self.names, &change);
        self.unsynced_changes.push(change);
    }
}

#[derive(Clone, Default)]
pub(crate) struct Simulated(Arc<(Mutex<State>, Condvar)>);

impl Simulated {
    pub(crate) fn folder(&self) -> Folder {
        Folder::new("simulated", self.clone())
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.0.lock()
    }

    /// Returns an independent disk with the same content, as a new process finds it. `seed` decides what it will lose.
    pub(crate) fn fork(&self, seed: u64) -> Self {
        let mut state = self.state().clone();
        (state.is_locked, state.is_killed, state.fault, state.fault_at) =
            (false, false, None, None);
        (state.calls, state.bytes_read, state.seed) = (Vec::new(), 0, seed << 16);
        Self(Arc::new((Mutex::new(state), Condvar::new())))
    }

    /// Lets a new process use the disk after a kill.
    pub(crate) fn revive(&self) {
        self.state().is_killed = false;
    }

    /// Returns the disk as it is after a loss of power.
    pub(crate) fn after_power_loss(&self, seed: u64) -> Self {
        let disk = self.fork(seed);
        let mut state = disk.state();
        let mut rng = state.rng();
        for inode in &mut state.inodes {
            inode.write_back_some(&mut rng);
            if rng.bool() {
                inode.write_back_size();
            }
            inode.cached = inode.durable.clone();
        }
        for change in std::mem::take(&mut state.unsynced_changes) {
            if rng.bool() {
                apply(&mut state.durable_names, &change);
            }
        }
        state.is_folder_durable |= state.has_folder && rng.bool();
        if !state.is_folder_durable {
            state.has_folder = false;
            state.durable_names.clear();
        }
        state.names = state.durable_names.clone();
        drop(state);
        disk
    }

    /// Returns the name and the bytes of each file.
    pub(crate) fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let state = self.state();
        let file =
            |(name, inode): (&String, &usize)| (name.clone(), state.inodes[*inode].cached.clone());
        state.names.iter().map(file).collect()
    }

    /// Returns the names with this ending.
    pub(crate) fn names(&self, ending: &str) -> Vec<String> {
        self.state().names.keys().filter(|name| name.ends_with(ending)).cloned().collect()
    }

    pub(crate) fn put(&self, name: &str, bytes: Option<Vec<u8>>) {
        self.state().put(name, bytes);
    }

    pub(crate) fn edit(&self, name: &str, edit: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = self.files().remove(name).unwrap();
        edit(&mut bytes);
        self.put(name, Some(bytes));
    }

    /// Holds back the syncs of files, or lets them go on.
    pub(crate) fn stall(&self, is_stalled: bool) {
        self.state().is_stalled = is_stalled;
        self.0.1.notify_all();
    }

    /// Waits until a caller has paused between two polls.
    pub(crate) fn wait_for_pause(&self) {
        let limit = Duration::from_secs(60);
        let waited = self.0.1.wait_while_for(&mut self.state(), |it| it.pause_max.is_zero(), limit);
        assert!(!waited.timed_out());
    }

    /// Waits until a sync is held back.
    pub(crate) fn wait_for_stalled_sync(&self) {
        self.0.1.wait_while(&mut self.state(), |state| state.waiting_syncs == 0);
    }

    fn call(&self, kind: &'static str) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.state();
        state.call(kind).map(|()| state)
    }

    fn handle(&self, inode: usize) -> Box<dyn DiskFile> {
        Box::new(Handle { disk: self.clone(), inode, has_failed_sync: Mutex::new(false) })
    }
}

impl Disk for Simulated {
    fn make_folder(&self) -> io::Result<()> {
        self.call("make_folder").map(|mut state| state.has_folder = true)
    }

    fn sync_parents(&self) -> io::Result<()> {
        self.call("sync_parents").map(|mut state| state.is_folder_durable = true)
    }

    fn lock(&self) -> io::Result<Option<Box<dyn Send + Sync>>> {
        struct Locked(Simulated);

        impl Drop for Locked {
            fn drop(&mut self) {
                self.0.state().is_locked = false;
            }
        }

        let was_locked = std::mem::replace(&mut self.call("lock")?.is_locked, true);
        Ok((!was_locked).then(|| Box::new(Locked(self.clone())) as _))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.call("list")?.names.keys().rev().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(self.handle(self.call("open")?.inode(name)?))
    }

    fn open_to_write(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.open(name)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.call("create")?;
        assert!(state.has_folder && state.inode(name).is_err(), "{name} cannot be created");
        let inode = state.inodes.len();
        state.inodes.push(Inode::default());
        state.change(vec![(name.to_owned(), Some(inode))]);
        Ok(self.handle(inode))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.call("rename")?.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.call("remove")?;
        state.inode(name)?;
        state.change(vec![(name.to_owned(), None)]);
        Ok(())
    }

    fn sync_names(&self) -> io::Result<()> {
        let mut state = self.call("sync_names")?;
        state.durable_names = state.names.clone();
        state.unsynced_changes.clear();
        Ok(())
    }

    fn file_bytes_max(&self) -> u64 {
        self.state().file_bytes_max.unwrap_or(u64::MAX)
    }

    fn now(&self) -> SystemTime {
        let mut state = self.state();
        state.nanos += 1;
        SystemTime::UNIX_EPOCH + Duration::from_nanos(state.nanos)
    }

    fn monotonic(&self) -> Duration {
        self.state().monotonic
    }

    fn pause(&self, time: Duration) {
        let mut state = self.state();
        state.pause_max = time.max(state.pause_max);
        self.0.1.notify_all();
    }

    fn watch(&self, _: &str) -> Option<Box<dyn Writes>> {
        struct Silent(mpsc::Sender<Duration>);

        impl Writes for Silent {
            fn wait(&mut self, limit: Duration) -> bool {
                std::thread::sleep(limit);
                self.0.send(limit).is_ok()
            }
        }

        Some(Box::new(Silent(self.state().notification_waits.clone()?)))
    }
}

struct Handle {
    disk: Simulated,
    inode: usize,
    has_failed_sync: Mutex<bool>,
}

impl Handle {
    /// Counts a call that changes the file. Returns the file also if the call fails, unless it cannot have begun.
    fn change(&self, kind: &'static str) -> io::Result<(MappedMutexGuard<'_, Inode>, Outcome)> {
        assert!(!*self.has_failed_sync.lock(), "a {kind} follows a sync that has failed");
        let mut state = self.disk.state();
        if state.is_killed {
            return Err(io::Error::other("killed"));
        }
        let outcome =
            Outcome { result: state.call(kind), is_killed: state.is_killed, rng: state.rng() };
        Ok((MutexGuard::map(state, |state| &mut state.inodes[self.inode]), outcome))
    }
}

struct Outcome {
    result: io::Result<()>,
    is_killed: bool,
    rng: fastrand::Rng,
}

impl DiskFile for Handle {
    fn size_under(&self, name: &str) -> io::Result<Option<u64>> {
        let state = self.disk.call("size")?;
        Ok((state.inode(name)? == self.inode)
            .then_some(state.inodes[self.inode].cached.len() as u64))
    }

    fn sync_for_reader(&self) -> io::Result<bool> {
        if self.disk.state().is_stalled {
            return Ok(false);
        }
        self.sync()?;
        let inode = &mut self.disk.state().inodes[self.inode];
        inode.cached = inode.durable.clone();
        Ok(true)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.disk.call("size")?.inodes[self.inode].cached.len() as u64)
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.disk.call("read")?;
        let bytes = state.inodes[self.inode].cached.get(offset as usize..).unwrap_or_default();
        let len = bytes.len().min(buffer.len());
        buffer[..len].copy_from_slice(&bytes[..len]);
        state.bytes_read += len;
        Ok(len)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.state().check_space(self.inode, offset + bytes.len() as u64)?;
        let (mut inode, Outcome { result, mut rng, .. }) = self.change("write")?;
        let len = if result.is_ok() { bytes.len() } else { rng.usize(..=bytes.len()) };
        let (start, end) = (offset as usize, offset as usize + len);
        extend_with_zeros(&mut inode.cached, end);
        inode.cached[start..end].copy_from_slice(&bytes[..len]);
        inode.dirty.push(start / PAGE..end.div_ceil(PAGE));
        result
    }

    fn truncate(&self, size: u64) -> io::Result<()> {
        let (mut inode, outcome) = self.change("truncate")?;
        outcome.result.map(|()| inode.cached.truncate(size as usize))
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.disk.state();
        state.waiting_syncs += 1;
        self.disk.0.1.notify_all();
        self.disk.0.1.wait_while(&mut state, |state| state.is_stalled);
        state.waiting_syncs -= 1;
        drop(state);

        let (mut inode, Outcome { result, is_killed, mut rng }) = self.change("sync")?;
        if result.is_ok() {
            std::mem::take(&mut inode.dirty).into_iter().for_each(|pages| inode.write_back(pages));
            inode.write_back_size();
        } else if !is_killed {
            inode.write_back_some(&mut rng);
            *self.has_failed_sync.lock() = true;
        }
        result
    }
}
