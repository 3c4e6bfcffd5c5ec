//! One thread waits for several sockets.

use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use crate::sp::core::{Change, Shared};
use crate::sp::error::Error;
use crate::sp::protocol::ContextId;
use crate::sp::wait::poll_until_ready;
use crate::sync::unique_id;

/// What a probe asks about one socket. [`Socket::create_poll_req`](crate::sp::Socket::create_poll_req) makes it.
#[derive(Clone, Debug)]
pub struct PollReq {
    pub(super) socket: Arc<Shared>,
    pub(super) context: ContextId,
    pub(super) wanted: PollRes,
}

/// Which of the directions that a probe asked about are ready.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PollRes {
    /// A message is queued, a survey has ended, or a request is lost.
    ///
    /// Another context can take a message first, so receive with `try_recv`.
    pub recv: bool,
    /// A send would succeed now.
    pub send: bool,
}

impl PollReq {
    fn check(&self, probe: u64, waker: &Waker) -> Result<PollRes, Error> {
        self.socket.with(|core| {
            core.check_open()?;
            let changes = [Change::Writable, Change::Delivered, Change::Context(self.context)];
            core.waiters.add(probe, &changes, waker);
            let has_ended = core.protocol.has_ended(self.context, &core.step);
            Ok(PollRes {
                recv: self.wanted.recv && (has_ended || core.has_message(self.context)),
                send: self.wanted.send && core.check_send(self.context).is_ok(),
            })
        })
    }
}

/// Waits until sockets are ready. A socket can be in any number of probes.
#[derive(Debug)]
pub struct Probe {
    id: u64,
    requests: Vec<PollReq>,
}

impl Probe {
    pub(super) fn new(requests: Vec<PollReq>) -> Self {
        Self { id: unique_id(), requests }
    }

    /// Waits until *all* requested directions are ready, or `timeout` has passed. Returns one result for each request.
    ///
    /// # Errors
    ///
    /// [`Error::Closed`] if one of the sockets is closed. The timeout is no error.
    pub fn poll(&mut self, timeout: Duration) -> Result<Vec<PollRes>, Error> {
        self.wait(timeout, |found| self.requests.iter().map(|request| &request.wanted).eq(found))
    }

    /// Waits until *any* requested direction is ready, or `timeout` has passed. Returns one result for each request.
    ///
    /// # Errors
    ///
    /// [`Error::Closed`] if one of the sockets is closed. The timeout is no error.
    pub fn poll_any(&mut self, timeout: Duration) -> Result<Vec<PollRes>, Error> {
        self.wait(timeout, |found| found.iter().any(|ready| ready.recv || ready.send))
    }

    fn wait(
        &self,
        timeout: Duration,
        is_enough: impl Fn(&[PollRes]) -> bool,
    ) -> Result<Vec<PollRes>, Error> {
        let mut found = Vec::new();
        let waited = poll_until_ready(Some(timeout), |waker| {
            let checks = self.requests.iter().map(|request| request.check(self.id, waker));
            found = checks.collect::<Result<_, _>>()?;
            if is_enough(&found) { Poll::Ready(Ok(())) } else { Poll::Pending }
        });
        match waited {
            Ok(()) | Err(Error::TimedOut) => Ok(found),
            Err(error) => Err(error),
        }
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        for request in &self.requests {
            request.socket.with(|core| core.waiters.remove(self.id, request.context));
        }
    }
}
