//! A handle of a socket, with the calls that users make.

use std::any::Any;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker, ready};
use std::time::Duration;

use super::endpoint::{Endpoint, Transports};
use super::probe::{PollReq, PollRes};
use super::waiting::{self, Receive};
use crate::sp::core::{Change, Core, Shared, Side};
use crate::sp::error::Error;
use crate::sp::message::Message;
use crate::sp::options::{ConfigOption, Options};
use crate::sp::protocol::{ContextId, Kind, Sub};
use crate::sp::stats::Stats;
use crate::sp::wait::{poll_for_message, poll_until_ready};
use crate::sync::{Budget, unique_id};

/// Sends and receives messages by one protocol, over any number of endpoints.
///
/// [`context`](Self::context) makes further handles. The socket closes when the last one is dropped, and then lingers
/// in the background.
///
/// A socket notices that a peer has left only after it has read that peer's messages. A write to such a peer raises no
/// SIGPIPE.
///
/// ```
/// use mainspring::sp::{Pull, Push, Session};
///
/// let mut session = Session::new()?;
/// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
/// let endpoint = pull.bind("tcp://127.0.0.1:0")?;
/// push.connect(endpoint.url())?;
///
/// push.send("job")?; // waits for the connection
/// assert_eq!(pull.recv()?.body, "job");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
///
/// Every form of sending and receiving can fail with:
///
/// - [`Error::Closed`] if the socket, its session or its engine is closed.
/// - [`Error::Unsupported`] if the protocol does not have the direction.
/// - [`Error::NothingAsked`] or [`Error::NothingToAnswer`] if the call is out of order.
///
/// The receive of a REQ can also fail with [`Error::RequestLost`] or [`Error::ReplyTooLarge`].
///
/// A send that fails drops its message. To try again, send a clone of a [`Message`], which copies no bytes.
#[derive(Debug)]
pub struct Socket {
    shared: Arc<Shared>,
    transports: Arc<Transports>,
    context: ContextId,
    budget: Budget,
}

impl Socket {
    pub(super) fn new(shared: Arc<Shared>, transports: Arc<Transports>) -> Self {
        shared.with(Core::add_context);
        Self { shared, transports, context: ContextId(unique_id()), budget: Budget::default() }
    }

    /// Creates another handle of this socket, with a request, survey or answer of its own.
    ///
    /// Contexts share endpoints, options and subscriptions. An answer goes to the context that asked. Any other message
    /// goes to one of the contexts that receive.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let (mut server, mut first) = (session.create_socket::<Rep>()?, session.create_socket::<Req>()?);
    /// first.connect(server.bind("inproc://contexts")?.url())?;
    /// let mut second = first.context();
    /// first.send("one")?;
    /// second.send("two")?; // does not cancel the first request
    /// for _ in 0..2 {
    ///     let request = server.recv()?;
    ///     server.send(request.to_ascii_uppercase())?;
    /// }
    /// assert_eq!(second.recv()?.body, "TWO");
    /// assert_eq!(first.recv()?.body, "ONE");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn context(&self) -> Self {
        Self::new(Arc::clone(&self.shared), Arc::clone(&self.transports))
    }

    /// Listens for peers at a URL.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let socket = session.create_socket::<Pull>()?;
    /// let endpoint = socket.bind("tcp://127.0.0.1:0")?;
    /// assert!(!endpoint.url().ends_with(":0")); // the system has chosen a port
    /// std::assert_matches!(socket.bind("127.0.0.1:0"), Err(Error::BadUrl { .. }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks while the system resolves a host's name.
    ///
    /// # Errors
    ///
    /// [`Error::BadUrl`], [`Error::AddressInUse`], [`Error::Endpoint`] or [`Error::Closed`].
    pub fn bind(&self, url: &str) -> Result<Endpoint, Error> {
        self.transports.open(&self.shared, url, Side::Listener)
    }

    /// Connects to a URL in the background, and again whenever the connection ends.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
    /// push.connect("inproc://late")?; // before the peer listens
    /// pull.bind("inproc://late")?;
    /// push.send("job")?;
    /// assert_eq!(pull.recv()?.body, "job");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::BadUrl`] or [`Error::Closed`]. An absent peer is no error: [`Stats::faults`] counts the attempts.
    pub fn connect(&self, url: &str) -> Result<Endpoint, Error> {
        self.transports.open(&self.shared, url, Side::Dialer)
    }

    /// Sends a message. Success means that the message is queued, not that it has arrived.
    ///
    /// # Blocking
    ///
    /// PAIR, PUSH and REQ block while no pipe is writable.
    ///
    /// # Errors
    ///
    /// [`Error::TimedOut`] after [`Options::send_timeout`], and [those of every send](Self#errors).
    pub fn send(&mut self, message: impl Into<Message>) -> Result<(), Error> {
        self.send_within(message.into(), None)
    }

    /// Sends a message, and waits no longer than `timeout` for a writable pipe.
    ///
    /// # Errors
    ///
    /// [`Error::TimedOut`], and [those of every send](Self#errors).
    pub fn send_timeout(
        &mut self,
        message: impl Into<Message>,
        timeout: Duration,
    ) -> Result<(), Error> {
        self.send_within(message.into(), Some(timeout))
    }

    /// Sends a message if that is possible now.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let mut push = session.create_socket::<Push>()?;
    /// std::assert_matches!(push.try_send("job"), Err(Error::WouldBlock)); // no peer
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::WouldBlock`], and [those of every send](Self#errors).
    pub fn try_send(&mut self, message: impl Into<Message>) -> Result<(), Error> {
        let mut message = Some(message.into());
        self.shared.with(|core| core.send(self.context, &mut message))
    }

    /// Sends a message from a task, on any executor. The send timeout does not apply.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it is ready, the message was not sent.
    ///
    /// # Errors
    ///
    /// [Those of every send](Self#errors).
    pub async fn send_async(&mut self, message: impl Into<Message>) -> Result<(), Error> {
        let mut message = Some(message.into());
        poll_fn(|cx| {
            ready!(self.budget.poll_proceed(cx));
            let sent = self.poll_send(&mut message, cx.waker());
            self.budget.record(sent)
        })
        .await
    }

    /// Receives the next message.
    ///
    /// # Blocking
    ///
    /// Blocks until a message is there.
    ///
    /// # Errors
    ///
    /// [`Error::TimedOut`] after [`Options::recv_timeout`] or at the end of a survey, and
    /// [those of every receive](Self#errors).
    pub fn recv(&mut self) -> Result<Message, Error> {
        self.recv_within(None)
    }

    /// Receives the next message, and waits no longer than `timeout` for it.
    ///
    /// ```
    /// # use {mainspring::sp::*, std::time::Duration};
    /// # let mut session = Session::new()?;
    /// let mut pull = session.create_socket::<Pull>()?;
    /// std::assert_matches!(pull.recv_timeout(Duration::from_millis(1)), Err(Error::TimedOut));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::TimedOut`], and [those of every receive](Self#errors).
    pub fn recv_timeout(&mut self, timeout: Duration) -> Result<Message, Error> {
        self.recv_within(Some(timeout))
    }

    /// Receives the next message if one is there now.
    ///
    /// # Errors
    ///
    /// [`Error::WouldBlock`], and [those of every receive](Self#errors).
    pub fn try_recv(&mut self) -> Result<Message, Error> {
        self.shared.with(|core| core.recv(self.context))
    }

    /// Receives the next message in a task, on any executor. The receive timeout does not apply.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # smol::block_on(async {
    /// # let mut session = Session::new()?;
    /// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
    /// push.connect(pull.bind("inproc://tasks")?.url())?;
    /// push.send_async("job").await?;
    /// assert_eq!(pull.recv_async().await?.body, "job");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it is ready, no message was taken, and another context gets it. A message wakes
    /// one context, so poll or drop the future when its task is woken.
    ///
    /// # Errors
    ///
    /// [`Error::TimedOut`] at the end of a survey, and [those of every receive](Self#errors).
    pub async fn recv_async(&mut self) -> Result<Message, Error> {
        let mut receive = Receive::new(&self.shared, self.context);
        poll_fn(|cx| {
            ready!(self.budget.poll_proceed(cx));
            self.budget.record(receive.poll(cx.waker()))
        })
        .await
    }

    /// Subscribes to the messages that begin with `prefix`. The empty prefix matches all.
    ///
    /// # Errors
    ///
    /// [`Error::Unsupported`] unless the protocol is [`Sub`].
    pub fn subscribe(&self, prefix: impl AsRef<[u8]>) -> Result<(), Error> {
        self.with_sub(|sub| _ = sub.prefixes.insert(prefix.as_ref().to_vec()))
    }

    /// Ends a subscription, also for the messages that are queued.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let news = session.create_socket::<Sub>()?;
    /// news.subscribe("sport/")?;
    /// news.unsubscribe("sport/")?;
    /// std::assert_matches!(news.unsubscribe("sport/"), Err(Error::NotSubscribed));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::NotSubscribed`], or [`Error::Unsupported`] unless the protocol is [`Sub`].
    pub fn unsubscribe(&self, prefix: impl AsRef<[u8]>) -> Result<(), Error> {
        let was_there = self.with_sub(|sub| sub.prefixes.remove(prefix.as_ref()))?;
        if was_there { Ok(()) } else { Err(Error::NotSubscribed) }
    }

    /// Returns the subscribed prefixes, sorted. The list is empty unless the protocol is [`Sub`].
    pub fn subscriptions(&self) -> Vec<Vec<u8>> {
        self.with_sub(|sub| sub.prefixes.iter().cloned().collect()).unwrap_or_default()
    }

    /// Sets an option, for all contexts. A protocol ignores the options of others.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let socket = session.create_socket::<Push>()?;
    /// socket.set_option(ConfigOption::SendPriority(1))?;
    /// std::assert_matches!(socket.set_option(ConfigOption::SendPriority(17)), Err(Error::BadOption(_)));
    /// assert_eq!(socket.options().send_priority, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::BadOption`] if the value is out of range.
    pub fn set_option(&self, option: ConfigOption) -> Result<(), Error> {
        self.shared.with(|core| core.step.options.set(option))
    }

    /// Returns the values of all options.
    pub fn options(&self) -> Options {
        self.shared.with(|core| core.step.options.clone())
    }

    /// Returns the numbers and names of the protocol and of its counterpart.
    pub fn kind(&self) -> Kind {
        self.shared.with(|core| core.protocol.kind())
    }

    /// Returns the statistics of the socket and of its open pipes.
    pub fn stats(&self) -> Stats {
        self.shared.with(|core| core.stats())
    }

    /// Waits until the statistics meet a condition, such as a number of peers, and returns them.
    ///
    /// ```
    /// # use {mainspring::sp::*, std::time::Duration};
    /// # let mut session = Session::new()?;
    /// let (mut news, reader) = (session.create_socket::<Pub>()?, session.create_socket::<Sub>()?);
    /// reader.connect(news.bind("inproc://peers")?.url())?;
    /// let stats = news.wait_until(Duration::from_secs(60), |stats| !stats.pipes.is_empty())?;
    /// assert_eq!(stats.pipes[0].url, "inproc://peers");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::TimedOut`] or [`Error::Closed`].
    pub fn wait_until(
        &mut self,
        timeout: Duration,
        mut condition: impl FnMut(&Stats) -> bool,
    ) -> Result<Stats, Error> {
        poll_until_ready(Some(timeout), |waker| {
            let stats = self.shared.with(|core| {
                core.waiters.add(self.context.0, &[Change::Stats], waker);
                core.check_open().map(|()| core.stats())
            })?;
            if condition(&stats) { Poll::Ready(Ok(stats)) } else { Poll::Pending }
        })
    }

    /// Names the directions of this context for which a [`Probe`](crate::sp::Probe) waits.
    pub fn create_poll_req(&self, recv: bool, send: bool) -> PollReq {
        let wanted = PollRes { recv, send };
        PollReq { socket: Arc::clone(&self.shared), context: self.context, wanted }
    }

    /// Closes the socket for all its contexts, and waits while it lingers.
    ///
    /// ```
    /// # use mainspring::sp::*;
    /// # let mut session = Session::new()?;
    /// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
    /// push.connect(pull.bind("inproc://last")?.url())?;
    /// push.send("last job")?;
    /// push.close()?;
    /// assert_eq!(pull.recv()?.body, "last job");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks until the peers that were sent to have disconnected, or until the linger ends. By default, it goes
    /// on while a peer takes unsent messages; [`Options::linger`] has the limits.
    ///
    /// # Errors
    ///
    /// [`Error::Unsent`] if messages have not reached their peer's system by then. PAIR and PUSH also report the
    /// messages of pipes that had ended before.
    ///
    /// Only Linux and macOS report what TCP has yet to deliver. Elsewhere, the call knows only the socket's own queue.
    /// A WebSocket peer that closes with a code other than 1000 or 1001 has refused: if it was sent a message, at least
    /// one byte counts as unsent.
    pub fn close(self) -> Result<(), Error> {
        self.shared.with(Core::close_patiently);
        let done = |core: &mut Core| if core.is_done() { Ok(()) } else { Err(Error::WouldBlock) };
        poll_until_ready(None, |waker| self.poll(&[Change::Stats], waker, done))?;
        match self.shared.with(|core| core.unsent_bytes()) {
            0 => Ok(()),
            bytes => Err(Error::Unsent(bytes)),
        }
    }

    /// Gives the socket a virtual time: stops its clock, moves it forward, and does what is due by then.
    #[doc(hidden)] // for tests
    pub fn advance_clock(&self, time: Duration) {
        self.shared.with(|core| core.advance_clock(time));
    }

    pub(super) fn into_raw(self) -> Self {
        self.shared.with(|core| core.step.is_raw = true);
        self
    }

    fn with_sub<R>(&self, work: impl FnOnce(&mut Sub) -> R) -> Result<R, Error> {
        self.shared.with(|core| {
            let protocol: &mut dyn Any = &mut *core.protocol;
            protocol.downcast_mut().map(work).ok_or(Error::Unsupported("subscribe"))
        })
    }

    fn send_within(&self, message: Message, timeout: Option<Duration>) -> Result<(), Error> {
        let mut message = Some(message);
        match self.shared.with(|core| core.send(self.context, &mut message)) {
            Err(Error::WouldBlock) => {}
            result => return result,
        }
        let timeout = timeout.or_else(|| self.shared.with(|core| core.step.options.send_timeout));
        poll_until_ready(timeout, |waker| self.poll_send(&mut message, waker))
    }

    fn recv_within(&mut self, timeout: Option<Duration>) -> Result<Message, Error> {
        match self.try_recv() {
            Err(Error::WouldBlock) => {}
            result => return result,
        }
        let timeout = timeout.or_else(|| self.shared.with(|core| core.step.options.recv_timeout));
        let mut receive = Receive::new(&self.shared, self.context);
        poll_for_message(timeout, |waker| receive.poll(waker))
    }

    pub(super) fn poll_send(
        &self,
        message: &mut Option<Message>,
        waker: &Waker,
    ) -> Poll<Result<(), Error>> {
        self.poll(&[Change::Writable], waker, |core| core.send(self.context, message))
    }

    /// Receives for a device, which polls again after each wake-up, or drops the socket.
    pub(super) fn poll_recv(&self, waker: &Waker) -> Poll<Result<Message, Error>> {
        waiting::poll_recv(&self.shared, self.context, waker)
    }

    /// Is ready, with an error, when the socket is closed.
    pub(super) fn poll_closed(&self, waker: &Waker) -> Poll<Result<(), Error>> {
        self.poll(&[Change::Writable], waker, |core| core.check_open().and(Err(Error::WouldBlock)))
    }

    /// Makes an attempt. If it would block, registers the waker under the same lock, so that no change is missed.
    fn poll<T>(
        &self,
        changes: &[Change],
        waker: &Waker,
        attempt: impl FnOnce(&mut Core) -> Result<T, Error>,
    ) -> Poll<Result<T, Error>> {
        self.shared.with(|core| match attempt(core) {
            Err(Error::WouldBlock) => {
                core.waiters.add(self.context.0, changes, waker);
                Poll::Pending
            }
            result => Poll::Ready(result),
        })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.shared.with(|core| core.remove_context(self.context));
    }
}
