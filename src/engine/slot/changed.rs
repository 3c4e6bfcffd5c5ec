//! The wait for a change of a slot: a new state, its end, or the drop of its last reader.

use std::future::poll_fn;

use super::SlotInner;
use crate::engine::driver::{Condition, TaskWait, WaitFor};
use crate::engine::error::WaitError;
use crate::engine::wait::{Notify, Parker};
use crate::sync::Arc;

impl<T, W, H> SlotInner<T, W, H> {
    /// Waits, as a task among the waiters `changed`, until `check` has a result. Fails if the engine is closed.
    pub(crate) async fn wait_for(
        &self,
        changed: &Notify,
        check: impl FnMut() -> Option<Result<(), WaitError>>,
    ) -> Result<(), WaitError> {
        let (mut changed, mut task_wait) = (Changed::new(changed, check), TaskWait::default());
        let waited = poll_fn(|cx| match changed.look() {
            true => Ok(()).into(),
            false => self.shard.poll(&mut changed, &mut task_wait, cx),
        });
        waited.await.map_err(|_| WaitError)?;
        changed.found.unwrap_or(Err(WaitError))
    }
}

/// A slot has changed in the way that `check` looks for.
///
/// The publisher, or the pass that assigns the state's number, publishes the change and wakes the slot's waiters.
pub(super) struct Changed<'a, F> {
    waiters: &'a Notify,
    check: F,
    pub(super) found: Option<Result<(), WaitError>>,
    /// The parker that `waiters` may have. Dropping the condition removes it.
    announced: Option<Arc<Parker>>,
}

impl<'a, F> Changed<'a, F> {
    pub(super) fn new(waiters: &'a Notify, check: F) -> Self {
        Self { waiters, check, found: None, announced: None }
    }
}

impl<F: FnMut() -> Option<Result<(), WaitError>>> Condition for Changed<'_, F> {
    fn kind(&self) -> WaitFor {
        WaitFor::SlotChange
    }

    fn look(&mut self) -> bool {
        self.found = (self.check)();
        self.found.is_some()
    }

    fn announce(&mut self, parker: &Arc<Parker>) -> bool {
        self.waiters.add(self.announced.get_or_insert_with(|| parker.clone()));
        false
    }
}

impl<F> Drop for Changed<'_, F> {
    fn drop(&mut self) {
        self.announced.iter().for_each(|parker| self.waiters.remove(parker));
    }
}
