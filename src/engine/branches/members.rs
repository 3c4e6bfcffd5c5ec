//! A membership begins and ends by the sends. A receiver that joins a group gets none of the broadcasts that were sent
//! before, and one that leaves gets all of them, although these may have no sequence numbers yet.
//!
//! ```text
//!   joining thread    reads the tails of the group's lanes, and submits them with its change
//!   pass              applies the change: the lanes stop streaming, and the member gets no run yet
//!                     assigns the numbers up to these tails, to the earlier members
//!                     the member begins: `joined_at` is the clock
//! ```
//!
//! A message that was sent after the join lies beyond its lane's tail, so the member gets it. A leave carries the tails
//! in the same way, and its member ends where a new one would begin. `dispatcher/topology.rs` keeps that order.

use super::call;
use crate::engine::board::{Recurring, Sent};
use crate::engine::dispatcher::{Change, Dispatcher};
use crate::engine::lane::{Cursor, GroupBacklog, Inbox, Inboxes};
use crate::sync::Arc;

/// Returns the change by which a member begins, after the broadcasts `sent`. A new receiver joins the engine with it.
pub(crate) fn join(member: Arc<Cursor>, sent: Vec<Sent>, new_inbox: Option<Arc<Inbox>>) -> Change {
    call(None, new_inbox.clone(), move |dispatcher| {
        if let Some(inbox) = &new_inbox {
            dispatcher.destinations().add(inbox);
        }
        // The member has had no run by which it would know the streams.
        make_eager(dispatcher, &member.backlog);

        dispatcher.after(sent, move |dispatcher| {
            if let Some(inbox) = new_inbox {
                inbox.set_joined_at(dispatcher.joining_seq());
            }
            member.begin(dispatcher.destinations());
        });
    })
}

/// Returns the change by which a member ends, after the broadcasts `sent`. It calls `at` with the clock.
pub(crate) fn leave(
    member: Option<Arc<Cursor>>,
    sent: Vec<Sent>,
    at: impl FnOnce(u64) + Send + 'static,
) -> Change {
    end_after(sent, move |dispatcher| {
        at(dispatcher.now());
        if let Some(member) = member {
            member.end(dispatcher.destinations());
        }
    })
}

/// Returns the change by which a member in front of other receivers closes.
/// It calls `stop` with the clock, after the broadcasts `sent`.
pub(crate) fn stop_stage(
    inbox: Arc<Inbox>,
    sent: Vec<Sent>,
    stop: impl FnOnce(u64) + Send + 'static,
) -> Change {
    end_after(sent, move |dispatcher| {
        stop(dispatcher.now());
        // No run wakes the member of a group without lanes.
        dispatcher.destinations().wake(&inbox);
    })
}

/// Returns a change that only has the broadcasts `sent` numbered. A gate that is submitted next opens behind them.
#[cfg(all(feature = "journal", unix))]
pub(crate) fn number(sent: Vec<Sent>) -> Change {
    call(None, None, move |dispatcher| dispatcher.after(sent, |_| ()))
}

/// Returns the change for a member that does not poll the lanes of its group any more.
pub(crate) fn end_streams(backlog: Arc<GroupBacklog>) -> Change {
    Change::Recur(backlog)
}

impl Recurring<Dispatcher> for GroupBacklog {
    fn apply(&self, dispatcher: &mut Dispatcher) {
        make_eager(dispatcher, self);
    }
}

/// Returns the change for a group that was dropped while it had members.
pub(crate) fn abandon(backlog: Arc<GroupBacklog>) -> Change {
    call(None, None, move |dispatcher| backlog.abandon(dispatcher.destinations()))
}

/// An end that has no message to wait for happens at once, also before the open changes.
fn end_after(sent: Vec<Sent>, end: impl FnOnce(&mut Dispatcher) + Send + 'static) -> Change {
    call(
        None,
        None,
        move |dispatcher| {
            if sent.is_empty() { end(dispatcher) } else { dispatcher.after(sent, end) }
        },
    )
}

/// Ends the streams of a group. The next poll of the sources finds what these lanes have.
fn make_eager(dispatcher: &mut Dispatcher, backlog: &GroupBacklog) {
    match backlog.end_streams() {
        Some(true) => dispatcher.request_barrier(),
        // Pairs with the fence of each writer: the poll finds its message, or the writer sees its wake-up flag.
        Some(false) => fence!("pass.member.fence", SeqCst),
        None => {}
    }
}
