//! What all forms of sending from an outbox have in common: blocking, with a time limit, `try_`, and in a task.
//!
//! ```text
//!   a free entry in the log ─▶ select a member ─▶ a free slot in its lane ─▶ send ─▶ the member has gone? ─▶ again
//! ```
//!
//! A blocking call that finds everything free sends at once, and does not come here.

use std::task::{Poll, ready};

use super::Outbox;
use super::group_routes::Selection;
use super::target::{GroupTarget, Target};
use super::target_writer::{Refusal, SendWaits};
use crate::engine::driver::Form;
use crate::engine::error::{Reason, SendError, TrySendError};

/// Where a value goes.
pub(super) enum Recipient<T> {
    Target(Target<T>),
    Member(GroupTarget<T>, Selection),
}

impl<T> Clone for Recipient<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Recipient<T> {}

impl Outbox {
    /// Sends a value as a thread does, in the form of the call. A refused value comes back.
    pub(super) fn send_as<T: Send + 'static>(
        &mut self,
        form: Form<'_, '_>,
        to: Recipient<T>,
        value: T,
    ) -> Result<(), (Refusal, T)> {
        match self.poll_send(form, to, &mut Some(value), &mut SendWaits::default()) {
            Poll::Ready(sent) => sent,
            Poll::Pending => unreachable!("only a task is pending"),
        }
    }

    /// Sends a value unless the call would have to wait.
    pub(super) fn try_send_to<T: Send + 'static>(
        &mut self,
        to: Recipient<T>,
        value: T,
    ) -> Result<(), TrySendError<T>> {
        self.send_as(Form::Try, to, value).map_err(|(refusal, value)| match refusal {
            Refusal::Full if self.shard.is_closing() => TrySendError::Closed(value),
            Refusal::Full => TrySendError::Full(value),
            Refusal::Failed(reason) => SendError { value, reason }.into(),
        })
    }

    /// Sends the value in `place`, which stays there while a task is pending. If the selected member has gone, another
    /// one gets the value.
    #[inline]
    pub(super) fn poll_send<T: Send + 'static>(
        &mut self,
        form: Form<'_, '_>,
        to: Recipient<T>,
        place: &mut Option<T>,
        waits: &mut SendWaits,
    ) -> Poll<Result<(), (Refusal, T)>> {
        loop {
            let target = ready!(self.find_free_target(form, to, waits));
            let value = place.take().expect("polled after it was ready");
            // This does not block: there is a free slot, or the lane is closed.
            let SendError { value, reason } = match target {
                Ok(target) => match self.send(target, value) {
                    Ok(()) => return Poll::Ready(Ok(())),
                    Err(error) => error,
                },
                Err(refusal) => return Poll::Ready(Err((refusal, value))),
            };

            match to {
                Recipient::Member(group, _) if self.has_lost_member(reason) => {
                    self.invalidate_members(group);
                    *place = Some(value);
                }
                _ => return Poll::Ready(Err((reason.into(), value))),
            }
        }
    }

    /// Finds the target of the next value, and waits until sending to it does not block.
    #[inline]
    fn find_free_target<T: Send + 'static>(
        &mut self,
        form: Form<'_, '_>,
        to: Recipient<T>,
        waits: &mut SendWaits,
    ) -> Poll<Result<Target<T>, Refusal>> {
        match to {
            Recipient::Target(target) => {
                let Some(mut writer) = self.writer(target) else {
                    return Poll::Ready(Err(Reason::UnknownTarget.into()));
                };
                writer.wait_until_free(form, waits).map_ok(|()| target)
            }
            Recipient::Member(group, selection) => {
                self.select_member(form, group, selection, waits)
            }
        }
    }
}
