//! Tells the readers of this process that another process has written a file, by one inotify instance.
//!
//! No thread is started. One of the waiting readers polls the instance, and wakes the others whose files were written.
//! When it leaves, another one takes its place. An event that comes while no reader waits stays in the instance.

use std::collections::BTreeMap;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

use super::Writes;
use crate::engine::now;

/// It is never closed, since that takes Linux milliseconds.
static NOTIFIER: Mutex<Option<&Notifier>> = Mutex::new(None);

struct Notifier {
    instance: OwnedFd,
    /// The child of a fork makes its own notifier. Otherwise it would take the events of its parent.
    process: u32,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By their watch descriptors.
    files: BTreeMap<i32, Watched>,
    is_polled: bool,
    /// A sandbox has refused a call. The readers then only poll their files.
    has_failed: bool,
}

#[derive(Default)]
struct Watched {
    subscriptions: usize,
    /// Rises with each event.
    writes: u64,
    waiters: Arc<Condvar>,
}

/// One reader's interest in a file.
pub(super) struct Subscription {
    notifier: &'static Notifier,
    watch: i32,
    /// The file's count of writes, as of the last wait.
    seen: u64,
}

impl Subscription {
    /// None if the system refuses an instance or a watch.
    pub(super) fn to(file: &Path) -> Option<Self> {
        let notifier = Notifier::of_process()?;
        let mut state = Some(notifier.state.lock()).filter(|state| !state.has_failed)?;
        let watch = inotify::add_watch(&notifier.instance, file, WatchFlags::MODIFY).ok()?;
        let file = state.files.entry(watch).or_default();
        file.subscriptions += 1;
        Some(Self { notifier, watch, seen: file.writes })
    }
}

impl Writes for Subscription {
    fn wait(&mut self, limit: Duration) -> bool {
        if self.notifier.process != process::id() {
            return false;
        }
        let deadline = now() + limit;
        let mut state = self.notifier.state.lock();
        while state.files[&self.watch].writes == self.seen && now() < deadline && !state.has_failed
        {
            if state.is_polled {
                let waiters = state.files[&self.watch].waiters.clone();
                waiters.wait_until(&mut state, deadline);
            } else {
                self.notifier.poll(&mut state, deadline.saturating_duration_since(now()));
            }
        }
        self.seen = state.files[&self.watch].writes;

        if !state.is_polled {
            state.files.values().find(|file| file.waiters.notify_one());
        }
        !state.has_failed
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        if self.notifier.process != process::id() {
            return;
        }
        let mut state = self.notifier.state.lock();
        let file = state.files.get_mut(&self.watch).expect("the last subscription removes it");
        file.subscriptions -= 1;
        if file.subscriptions == 0 {
            state.files.remove(&self.watch);
            // The watch of a deleted file has ended by itself.
            inotify::remove_watch(&self.notifier.instance, self.watch).ok();
        }
    }
}

impl Notifier {
    fn of_process() -> Option<&'static Self> {
        // In the child of a fork, the holder of the lock may not exist. The reader tries again at its next poll.
        let mut notifier = NOTIFIER.try_lock()?;
        let process = process::id();
        if notifier.is_none_or(|it| it.process != process) {
            let instance = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;
            *notifier =
                Some(Box::leak(Box::new(Self { instance, process, state: Mutex::default() })));
        }
        *notifier
    }

    /// Waits for events without the lock, and wakes the readers that they concern.
    fn poll(&self, state: &mut MutexGuard<'_, State>, limit: Duration) {
        state.is_polled = true;
        let timeout = Timespec::try_from(limit).ok();
        let mut instance = [PollFd::new(&self.instance, PollFlags::IN)];
        let polled = MutexGuard::unlocked(state, || poll(&mut instance, timeout.as_ref()));
        let read =
            polled.and_then(|ready| if ready > 0 { self.read_events(state) } else { Ok(()) });
        state.has_failed = read.is_err_and(|error| !matches!(error, Errno::INTR | Errno::AGAIN));
        state.is_polled = false;
    }

    /// Handles the events that one read returns.
    fn read_events(&self, state: &mut State) -> Result<(), Errno> {
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut events = inotify::Reader::new(&self.instance, &mut buffer);
        loop {
            let event = events.next()?;
            let has_overflowed = event.events().contains(ReadFlags::QUEUE_OVERFLOW);
            let watches = if has_overflowed { 0..=i32::MAX } else { event.wd()..=event.wd() };
            for (_, file) in state.files.range_mut(watches) {
                file.writes += 1;
                file.waiters.notify_all();
            }
            if events.is_buffer_empty() {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;
    use std::{fs, thread};

    use super::{Subscription, Writes, now};

    /// No wait that a write ends takes so long.
    const LONG: Duration = Duration::from_secs(600);

    #[test]
    fn a_write_ends_the_waits_for_its_own_file_whichever_reader_polls() {
        let folder = tempfile::tempdir().unwrap();
        let files = ["a", "b", "c"].map(|name| folder.path().join(name));
        files.iter().for_each(|file| fs::write(file, "").unwrap());
        let subscribe = |index: usize| Subscription::to(&files[index]).unwrap();
        let write = |index: usize| fs::write(&files[index], "new").unwrap();

        let (began, mut quiet) = (now(), subscribe(2));
        for round in 0..50 {
            thread::scope(|scope| {
                let waits =
                    [0, 0, 1].map(subscribe).map(|mut it| scope.spawn(move || it.wait(LONG)));
                // This one may be the first to poll, and then leaves that to another.
                assert!(quiet.wait(Duration::from_micros(round * 20)));
                [0, 1].into_iter().for_each(write);
                assert!(waits.into_iter().all(|wait| wait.join().unwrap()));
            });
        }
        assert_eq!(quiet.seen, 0);

        // A write before the wait counts, and the drop of another subscription ends no watch.
        drop(subscribe(2));
        write(2);
        assert!(quiet.wait(LONG) && now() - began < LONG);
        let descriptors = fs::read_dir("/proc/self/fd").unwrap().flatten();
        let targets = descriptors.filter_map(|it| fs::read_link(it.path()).ok());
        assert_eq!(targets.filter(|it| it.as_os_str() == "anon_inode:inotify").count(), 1);
    }
}
