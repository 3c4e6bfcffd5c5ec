//! The lock around the state. Threads wait for it in the system, and tasks by their wakers.
//!
//! A task holds no place in the lock's queue, so a task that is never polled cannot stop the writer. To let a woken
//! task in, the writer waits a moment before it locks again.

use std::mem::DropGuard;
use std::time::Duration;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::watched::Watched;
use crate::sync::block_on_timeout;

/// The writer holds the lock for about so long, and waits at most so long for the woken tasks.
pub(super) const TURN: Duration = Duration::from_micros(200);

pub(super) struct StateLock<T> {
    lock: RwLock<T>,
    /// Changes when the writer has unlocked. The value says whether that has found tasks waiting.
    unlocked: Watched<bool>,
    /// How many tasks wait for the lock.
    tasks: Watched<usize>,
}

impl<T> StateLock<T> {
    pub(super) fn new(value: T) -> Self {
        Self { lock: RwLock::new(value), unlocked: Watched::new(false), tasks: Watched::new(0) }
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, T> {
        self.lock.read()
    }

    pub(super) async fn read_async(&self) -> RwLockReadGuard<'_, T> {
        if let Some(guard) = self.lock.try_read() {
            return guard;
        }
        *self.tasks.lock() += 1;
        let _counted = DropGuard::new(&self.tasks, |tasks| tasks.change(|count| *count -= 1));
        self.unlocked.until(|_| self.lock.try_read()).await
    }

    pub(super) fn write<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        if *self.unlocked.lock() {
            block_on_timeout(TURN, self.tasks.until(|count| (*count == 0).then_some(())));
        }
        // Also after a panic.
        let _unlocked = DropGuard::new(self, Self::wake_tasks);
        let mut guard = self.lock.write();
        let result = change(&mut guard);
        RwLockWriteGuard::unlock_fair(guard);
        result
    }

    fn wake_tasks(&self) {
        let has_tasks = *self.tasks.lock() > 0;
        self.unlocked.change(|had_tasks| *had_tasks = has_tasks);
    }
}
