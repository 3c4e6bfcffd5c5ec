//! `EpollSocket`: a UDP socket for Linux, with fewer wake-ups and system calls than quinn's own.
//!
//! - epoll reports each datagram that has left as free space, which wakes the runtime for nothing. So this socket asks
//!   for free space only after a send has found none.
//! - A batch that is not full has emptied the socket, and epoll reports each later datagram. So no further read has to
//!   find out that there is nothing.

use std::fmt;
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use quinn::udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::Handle;

use crate::node::tasks::BoxFuture;

#[derive(Debug)]
pub(in crate::node) struct EpollSocket {
    socket: AsyncFd<UdpSocket>,
    state: UdpSocketState,
    runtime: Handle,
    /// While the socket is full: a second descriptor, since tokio cannot change what the first one waits for.
    full: Mutex<Option<Arc<AsyncFd<UdpSocket>>>>,
}

#[expect(unsafe_code, reason = "tokio's own sockets always ask for free space")]
fn register(socket: UdpSocket, interest: Interest) -> io::Result<AsyncFd<UdpSocket>> {
    // SAFETY: the socket owns its descriptor, and this file never replaces the socket of an `AsyncFd`.
    Ok(unsafe { AsyncFd::register_with_interest(socket, interest) }?)
}

impl EpollSocket {
    /// Registers a socket with the current runtime.
    pub(in crate::node) fn new(socket: UdpSocket) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        Ok(Self {
            state: UdpSocketState::new((&socket).into())?,
            socket: register(socket, Interest::READABLE)?,
            runtime: Handle::current(),
            full: Mutex::default(),
        })
    }

    /// Has the pollers wait for free space.
    #[cold]
    fn note_full(&self) -> io::Result<()> {
        let mut full = self.full.lock();
        if full.is_none() {
            let _entered = self.runtime.enter();
            let copy = self.socket.get_ref().try_clone()?;
            *full = Some(Arc::new(register(copy, Interest::WRITABLE)?));
        }
        Ok(())
    }

    async fn wait_for_space(self: Arc<Self>, full: Arc<AsyncFd<UdpSocket>>) -> io::Result<()> {
        full.writable().await?.retain_ready();
        self.full.lock().take_if(|latest| Arc::ptr_eq(latest, &full));
        Ok(())
    }
}

impl AsyncUdpSocket for EpollSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(SpacePoller { socket: self, wait: Mutex::default() })
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        match self.state.send(self.socket.get_ref().into(), transmit) {
            // Without a descriptor to wait with, the datagram is lost as in any full queue, and QUIC repeats it.
            Err(error) if error.kind() == ErrorKind::WouldBlock && self.note_full().is_err() => {
                Ok(())
            }
            sent => sent,
        }
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        loop {
            let mut readable = ready!(self.socket.poll_read_ready(cx))?;
            // An error concerns an earlier datagram, and must not end the endpoint.
            if let Ok(Ok(count)) =
                readable.try_io(|it| self.state.recv(it.get_ref().into(), buffers, meta))
            {
                if count < buffers.len().min(BATCH_SIZE) {
                    readable.clear_ready();
                }
                return Poll::Ready(Ok(count));
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.get_ref().local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.state.max_gso_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.state.gro_segments()
    }

    fn may_fragment(&self) -> bool {
        self.state.may_fragment()
    }
}

/// Lets one connection wait while the socket is full.
struct SpacePoller {
    socket: Arc<EpollSocket>,
    /// The lock is never taken. It makes the poller `Sync`.
    wait: Mutex<Option<BoxFuture<'static, io::Result<()>>>>,
}

impl UdpPoller for SpacePoller {
    fn poll_writable(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { socket, wait } = self.get_mut();
        let wait = wait.get_mut();
        if wait.is_none()
            && let Some(full) = socket.full.lock().clone()
        {
            *wait = Some(Box::pin(socket.clone().wait_for_space(full)));
        }
        let Some(waiting) = wait else { return Poll::Ready(Ok(())) };
        let result = ready!(waiting.as_mut().poll(cx));
        *wait = None;
        Poll::Ready(result)
    }
}

impl fmt::Debug for SpacePoller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SpacePoller").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::task::Waker;

    use super::*;

    /// The loopback interface never fills a socket, so the test only says that it is full.
    #[tokio::test]
    async fn each_connection_waits_until_a_full_socket_has_space() {
        let socket = Arc::new(EpollSocket::new(UdpSocket::bind("127.0.0.1:0").unwrap()).unwrap());
        let mut pollers = [(); 2].map(|()| socket.clone().create_io_poller());
        let cx = &mut Context::from_waker(Waker::noop());
        for _ in 0..2 {
            assert!(pollers.iter_mut().all(|it| it.as_mut().poll_writable(cx).is_ready()));
            socket.note_full().unwrap();
            assert!(pollers.iter_mut().all(|it| it.as_mut().poll_writable(cx).is_pending()));
            for poller in &mut pollers {
                poll_fn(|cx| poller.as_mut().poll_writable(cx)).await.unwrap();
            }
            assert!(socket.full.lock().is_none());
        }
    }
}
