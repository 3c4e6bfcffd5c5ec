//! `Port`: the socket of a node, which the node can close while handles and tasks of quinn still refer to it.
//!
//! quinn closes its socket when its last handle and its last task have gone. A `Topic` keeps such a handle, and the
//! program's runtime may never run these tasks again. So quinn gets a socket and a runtime that only pass its calls on,
//! and the node can reach what is behind them.

use std::fmt;
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use parking_lot::{Mutex, RwLock};
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime, UdpPoller};
use tokio::runtime::{Handle, RuntimeFlavor};

use super::traffic::{Direction, Traffic};

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

pub(in crate::node) struct Port {
    runtime: Handle,
    /// None after the end.
    socket: RwLock<Option<Arc<dyn AsyncUdpSocket>>>,
    /// Each connection has one, and each of them keeps the socket open.
    pollers: Lent<Pin<Box<dyn UdpPoller>>>,
    /// The tasks of quinn that have begun, each with its waker.
    drivers: Arc<Lent<(Task, Waker)>>,
    pub(in crate::node) traffic: Arc<Traffic>,
}

/// A value that the port can take back.
type Loan<T> = Arc<Mutex<Option<T>>>;

/// The loans that may still exist.
struct Lent<T>(Mutex<Vec<Weak<Mutex<Option<T>>>>>);

impl<T> Lent<T> {
    fn new() -> Self {
        Self(Mutex::default())
    }

    fn lend(&self, value: Option<T>) -> Loan<T> {
        let loan = Arc::new(Mutex::new(value));
        let mut all = self.0.lock();
        all.retain(|loan| loan.strong_count() > 0);
        all.push(Arc::downgrade(&loan));
        loan
    }

    fn all(&self) -> Vec<Loan<T>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Port {
    pub(in crate::node) fn new(socket: Arc<dyn AsyncUdpSocket>, runtime: Handle) -> Self {
        let socket = RwLock::new(Some(socket));
        let (pollers, drivers) = (Lent::new(), Arc::new(Lent::new()));
        Self { runtime, socket, pollers, drivers, traffic: Arc::default() }
    }

    /// Whether other threads surely run the node's tasks while this thread blocks.
    pub(in crate::node) fn runs_elsewhere(&self) -> bool {
        self.runtime.runtime_flavor() == RuntimeFlavor::MultiThread
            && tokio::task::try_id().is_none()
    }

    /// Whether the node's tasks surely stand still while this thread blocks.
    pub(in crate::node) fn is_blocked_by_caller(&self) -> bool {
        self.runtime.runtime_flavor() == RuntimeFlavor::CurrentThread
            && Handle::try_current().is_ok_and(|current| current.id() == self.runtime.id())
    }

    /// Runs the tasks of quinn once on this thread. So the connections send what they have.
    pub(in crate::node) fn flush(&self) {
        if Handle::try_current().is_err_and(|error| error.is_thread_local_destroyed()) {
            return; // this thread is ending, and cannot enter a runtime
        }
        let _entered = self.runtime.enter();
        for driver in self.drivers.all() {
            let mut driver = driver.lock();
            if let Some((task, waker)) = &mut *driver {
                // The caller's task may have used up its cooperative budget.
                let mut task = tokio::task::unconstrained(task);
                if Pin::new(&mut task).poll(&mut Context::from_waker(waker)).is_ready() {
                    waker.wake_by_ref();
                    *driver = None;
                }
            }
        }
    }

    /// Closes the socket. From now on nothing arrives, and what is sent is lost.
    pub(in crate::node) fn close(&self) {
        let mut socket = self.socket.write();
        self.pollers.all().iter().for_each(|poller| *poller.lock() = None);
        *socket = None;
    }

    fn with<R>(&self, work: impl FnOnce(&dyn AsyncUdpSocket) -> R) -> Option<R> {
        self.socket.read().as_deref().map(work)
    }
}

impl Runtime for Port {
    fn new_timer(&self, at: Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn spawn(&self, task: Task) {
        let drivers = self.drivers.clone();
        self.runtime.spawn(async move {
            // The waker of a task never changes.
            let waker = std::future::poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
            let driver = drivers.lend(Some((task, waker)));
            let poll = |cx: &mut Context<'_>| {
                let mut driver = driver.lock();
                if driver.as_mut().is_some_and(|(task, _)| task.as_mut().poll(cx).is_pending()) {
                    return Poll::Pending;
                }
                *driver = None;
                Poll::Ready(())
            };
            std::future::poll_fn(poll).await;
        });
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

impl AsyncUdpSocket for Port {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        // The lock is held until the poller is on the list: `close` misses none.
        let socket = self.socket.read();
        Box::pin(Poller(self.pollers.lend(socket.clone().map(AsyncUdpSocket::create_io_poller))))
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.traffic.note(Direction::Out);
        self.with(|socket| socket.try_send(transmit)).unwrap_or(Ok(()))
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let received = self.with(|socket| socket.poll_recv(cx, buffers, meta));
        if let Some(Poll::Ready(_)) = received {
            self.traffic.note(Direction::In);
        }
        received.unwrap_or(Poll::Pending)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.with(|socket| socket.local_addr()).ok_or(ErrorKind::NotConnected)?
    }

    fn max_transmit_segments(&self) -> usize {
        self.with(|socket| socket.max_transmit_segments()).unwrap_or(1)
    }

    fn max_receive_segments(&self) -> usize {
        self.with(|socket| socket.max_receive_segments()).unwrap_or(1)
    }

    fn may_fragment(&self) -> bool {
        self.with(|socket| socket.may_fragment()).unwrap_or(true)
    }
}

impl fmt::Debug for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Port").finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct Poller(Loan<Pin<Box<dyn UdpPoller>>>);

impl UdpPoller for Poller {
    fn poll_writable(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut poller = self.0.lock();
        poller.as_mut().map_or(Poll::Ready(Ok(())), |poller| poller.as_mut().poll_writable(cx))
    }
}
