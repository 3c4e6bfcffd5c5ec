//! `Question`: the wait until the home has answered the contracts that the exchange has now.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::object::shared::Shared;
use crate::object::table::Table;

/// Is ready again at each poll after the answer.
pub(in crate::object) struct Question {
    shared: Arc<Shared>,
    number: u64,
}

impl Question {
    pub(in crate::object) fn ask(shared: &Arc<Shared>) -> Self {
        // A home whose permit has run out must not answer.
        shared.check_permit();
        Self { shared: shared.clone(), number: shared.with(Table::ask) }
    }

    /// Without a waker, the answer wakes no task.
    pub(in crate::object) fn poll_with(&self, mut waker: Option<Waker>) -> Poll<()> {
        self.shared.with(|table| table.poll_answer(self.number, &mut waker))
    }
}

impl Future for Question {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_with(Some(cx.waker().clone()))
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        _ = self.poll_with(None);
    }
}
