//! A device forwards messages between raw sockets.

use std::future::poll_fn;
use std::task::{Poll, Waker, ready};

use super::socket::Socket;
use crate::sp::error::Error;
use crate::sp::message::Message;
use crate::sp::wait::block_on;

/// One direction forwards this many messages before the other has its turn.
const BURST: usize = 128;

/// Forwards messages between two sockets, or from a socket to itself, until a socket closes.
///
/// To stop a device, keep a [context](Socket::context) of one of its sockets, and [close](Socket::close) that.
///
/// ```
/// use mainspring::sp::{Pull, Push, Session};
///
/// let mut session = Session::new()?;
/// let (front, back) = (session.create_socket::<Pull>()?, session.create_socket::<Push>()?);
/// let (mut source, mut worker) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
/// source.connect(front.bind("inproc://front")?.url())?;
/// worker.connect(back.bind("inproc://back")?.url())?;
///
/// let stop = front.context();
/// let device = session.create_bridge_device(front, back)?;
/// let bridge = std::thread::spawn(|| device.run());
/// source.send("job")?;
/// assert_eq!(worker.recv()?.body, "job");
///
/// stop.close()?;
/// bridge.join().unwrap()?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "a device forwards only while it runs"]
pub struct Device {
    routes: Vec<Route>,
}

/// One direction of a device.
#[derive(Debug)]
struct Route {
    from: Socket,
    to: Socket,
    /// The message for which `to` has no writable pipe yet.
    held: Option<Message>,
}

impl Device {
    pub(super) fn new(directions: &[(&Socket, &Socket)]) -> Result<Self, Error> {
        let route = |(from, to): &(&Socket, &Socket)| {
            if from.kind().peer_id != to.kind().id {
                return Err(Error::Incompatible(from.kind().name, to.kind().name));
            }
            Ok(Route { from: from.context().into_raw(), to: to.context(), held: None })
        };
        Ok(Self { routes: directions.iter().map(route).collect::<Result<_, _>>()? })
    }

    /// Forwards on this thread until a socket or the session closes.
    ///
    /// # Errors
    ///
    /// The error of a user's protocol that refuses a call. The built-in protocols have none.
    pub fn run(mut self) -> Result<(), Error> {
        block_on(None, |waker| self.poll(waker))
    }

    /// Forwards in a task until a socket or the session closes.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the sockets, with the messages that they have received.
    ///
    /// # Errors
    ///
    /// The error of a user's protocol that refuses a call. The built-in protocols have none.
    pub async fn run_async(mut self) -> Result<(), Error> {
        poll_fn(|cx| self.poll(cx.waker())).await
    }

    fn poll(&mut self, waker: &Waker) -> Poll<Result<(), Error>> {
        for route in &mut self.routes {
            match route.poll(waker) {
                // PUSH and PUB have no way back.
                Poll::Pending | Poll::Ready(Err(Error::Unsupported(_))) => {}
                Poll::Ready(Ok(())) => waker.wake_by_ref(),
                Poll::Ready(Err(Error::Closed)) => return Poll::Ready(Ok(())),
                failed => return failed,
            }
        }
        Poll::Pending
    }
}

impl Route {
    /// Is ready after one burst.
    fn poll(&mut self, waker: &Waker) -> Poll<Result<(), Error>> {
        if let Poll::Ready(closed) = self.from.poll_closed(waker) {
            return Poll::Ready(closed);
        }
        for _ in 0..BURST {
            if self.held.is_none() {
                self.held = Some(ready!(self.from.poll_recv(waker))?);
            }
            ready!(self.to.poll_send(&mut self.held, waker))?;
        }
        Poll::Ready(Ok(()))
    }
}
