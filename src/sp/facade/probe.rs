//! One thread waits for several sockets.

use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use crate::sp::core::{Change, Shared};
use crate::sp::error::Error;
use crate::sp::protocol::ContextId;
use crate::sp::wait::block_on;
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
    /// ```
    /// # use {mainspring::sp::*, std::time::Duration};
    /// # let mut session = Session::new()?;
    /// let (left, right) = (session.create_socket::<Pair>()?, session.create_socket::<Pair>()?);
    /// let mut probe = session.create_probe([&left, &right].map(|it| it.create_poll_req(false, true)));
    /// assert!(probe.poll(Duration::ZERO)?.iter().all(|ready| !ready.send)); // no peer yet
    ///
    /// left.connect(right.bind("inproc://both")?.url())?;
    /// assert!(probe.poll(Duration::from_secs(60))?.iter().all(|ready| ready.send));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::Closed`] if one of the sockets is closed. The timeout is no error.
    pub fn poll(&mut self, timeout: Duration) -> Result<Vec<PollRes>, Error> {
        self.wait(timeout, |found| self.requests.iter().map(|request| &request.wanted).eq(found))
    }

    /// Waits until *any* requested direction is ready, or `timeout` has passed. Returns one result for each request.
    ///
    /// ```
    /// # use {mainspring::sp::*, std::time::Duration};
    /// # let mut session = Session::new()?;
    /// let (idle, mut busy) = (session.create_socket::<Pull>()?, session.create_socket::<Pull>()?);
    /// let mut push = session.create_socket::<Push>()?;
    /// push.connect(busy.bind("inproc://busy")?.url())?;
    /// push.send("job")?;
    ///
    /// let mut probe = session.create_probe([&idle, &busy].map(|it| it.create_poll_req(true, false)));
    /// let ready = probe.poll_any(Duration::from_secs(60))?;
    /// assert_eq!((ready[0].recv, ready[1].recv), (false, true));
    /// assert_eq!(busy.try_recv()?.body, "job");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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
        let waited = block_on(Some(timeout), |waker| {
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
