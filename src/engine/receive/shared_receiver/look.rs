//! How the thread that serves a work queue looks for a message: it never waits for a pass.

use crate::engine::clock::Seq;
use crate::engine::driver::Caller;
use crate::engine::error::TryRecvError;
use crate::engine::receive::Receiver;
use crate::engine::receive::forms::{Next, Reader};
use crate::engine::receive::reader::Look;

impl<T: Send + 'static> Receiver<T> {
    /// Receives the next message if there is one, without waiting for the pass of another thread.
    #[inline(always)]
    pub(super) fn try_recv_at_once(&mut self) -> Result<(Seq, T), TryRecvError> {
        loop {
            let Self { shard, events, .. } = self;
            let look = events.look();
            let mut next = (look == Look::Found).then_some(Next::Message);
            next = next.or_else(|| events.find_message());
            if next.is_none() && look == Look::NeedsPass {
                shard.pass_for(Caller::Task, || events.needs_pass());
                next = events.find_message();
            }
            next.ok_or(TryRecvError::Empty)?.expect_message()?;
            if let Some(message) = events.take_from_run() {
                return Ok(message);
            }
        }
    }
}
