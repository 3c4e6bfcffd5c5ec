//! The inputs from users: adding, stopping, removing and restarting children. A command is refused at once, or never.

use std::sync::Arc;
use std::time::Duration;

use super::entry::{Entry, State, Then};
use super::policy::Policy;
use super::{Key, Machine};

/// Why the machine does not take a command.
pub(crate) enum Refusal {
    Unknown,
    Running,
    NotRunning,
}

impl<C, W> Machine<C, W> {
    /// Appends a child with a new name, and plans its start.
    pub(crate) fn insert(&mut self, name: Arc<str>, policy: Policy, child: C) -> Key {
        let key = self.next_key;
        self.next_key += 1;
        self.keys.insert(name.clone(), key);
        self.entries.insert(key, Entry::new(name, policy, child));
        self.to_start.insert(key);
        key
    }

    pub(crate) fn is_full(&self) -> bool {
        self.entries.len() >= self.settings.children_max
    }

    /// Starts a child that was just inserted. If that fails, the child is removed.
    pub(crate) fn handle_add(&mut self, now: Duration, key: Key, waiter: W) {
        self.set_time(now);
        self.entry(key).start_waiter = Some((waiter, Then::Remove));
        self.advance();
    }

    /// Stops a child, without regard to its siblings.
    pub(crate) fn handle_terminate(
        &mut self,
        now: Duration,
        name: &str,
        then: Then,
        waiter: W,
    ) -> Result<(), Refusal> {
        let key = self.accept(now, name)?;
        self.entry(key).stop_waiters.push(waiter);
        self.retire(key, then);
        self.advance();
        Ok(())
    }

    /// Starts a child that does not run, without its backoff. The intensity does not count that.
    pub(crate) fn handle_restart(
        &mut self,
        now: Duration,
        name: &str,
        waiter: W,
    ) -> Result<(), Refusal> {
        let key = self.accept(now, name)?;
        let entry = self.entry(key);
        if entry.is_live() || entry.start_waiter.is_some() {
            return Err(Refusal::Running);
        }
        entry.start_waiter = Some((waiter, Then::Stay));
        self.settle(key, Then::Start);
        self.advance();
        Ok(())
    }

    fn accept(&mut self, now: Duration, name: &str) -> Result<Key, Refusal> {
        self.set_time(now);
        if self.state() != State::Running {
            return Err(Refusal::NotRunning);
        }
        self.keys.get(name).copied().ok_or(Refusal::Unknown)
    }
}
