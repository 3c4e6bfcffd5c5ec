//! Datagrams in memory. No socket of the system is opened. `lost_packets` has scenarios that lose chosen datagrams,
//! `absent` those with addresses without a node, and `line` a network with a limited rate.
//! `entropy` replaces the random bytes of the system.

mod absent;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod entropy;
mod first_links;
pub mod line;
mod lost_packets;

use std::collections::VecDeque;
use std::io::{self, IoSliceMut};
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};

use crate::step::{Fault, Run};

/// How far the port of a node moves. No node starts at such a port.
pub const MOVE: u16 = 5;

#[derive(Default)]
pub struct Network {
    sockets: Vec<Arc<Socket>>,
    /// What is under way.
    datagrams: Vec<Datagram>,
}

#[derive(Clone, Debug)]
struct Datagram {
    sender: Run,
    from: SocketAddr,
    to: SocketAddr,
    data: Vec<u8>,
}

#[derive(Debug)]
pub struct Socket {
    node: Run,
    /// Its port unless it has moved.
    port: u16,
    address: Mutex<SocketAddr>,
    queues: Mutex<Queues>,
}

#[derive(Debug, Default)]
struct Queues {
    sent: Vec<Datagram>,
    arrived: VecDeque<Datagram>,
    reader: Option<Waker>,
}

pub fn address(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

impl Network {
    pub fn plug(&mut self, node: Run, port: u16) -> Arc<Socket> {
        let socket = Arc::new(Socket {
            node,
            port,
            address: Mutex::new(address(port)),
            queues: Mutex::default(),
        });
        self.sockets.push(socket.clone());
        socket
    }

    /// What the node has sent by now still arrives.
    pub fn unplug(&mut self, node: Run) {
        self.collect();
        self.sockets.retain(|socket| socket.node != node);
    }

    /// Tells a node of the datagrams that have arrived while it was suspended.
    pub fn wake(&self, node: Run) {
        for socket in self.sockets.iter().filter(|it| it.node == node) {
            let Queues { arrived, reader, .. } = &mut *socket.queues.lock();
            reader.take_if(|_| !arrived.is_empty()).into_iter().for_each(Waker::wake);
        }
    }

    fn collect(&mut self) {
        for socket in &self.sockets {
            self.datagrams.append(&mut socket.queues.lock().sent);
        }
    }

    /// Delivers what is under way, as far as the faults allow. Returns false if nothing has arrived.
    pub fn deliver(&mut self, faults: &[Fault]) -> bool {
        let strikes = || {
            faults
                .iter()
                .any(|it| matches!(it, Fault::Loss { percent } if fastrand::u8(..100) < *percent))
        };
        self.collect();
        for socket in &self.sockets {
            let has_moved = faults.contains(&Fault::Move { node: socket.node });
            *socket.address.lock() = address(socket.port + if has_moved { MOVE } else { 0 });
        }

        let mut has_delivered = false;
        for datagram in std::mem::take(&mut self.datagrams) {
            let Some(socket) = self.sockets.iter().find(|it| *it.address.lock() == datagram.to)
            else {
                continue;
            };
            if faults.iter().any(|fault| cuts(*fault, datagram.sender, socket.node)) {
                continue;
            }

            // A copy comes later. It is a duplicate, or a late datagram if the original is lost.
            if strikes() {
                self.datagrams.push(datagram.clone());
            }
            if strikes() {
                continue;
            }

            let mut queues = socket.queues.lock();
            queues.arrived.push_back(datagram);
            let is_suspended = faults.contains(&Fault::Suspend { node: socket.node });
            if let Some(reader) = queues.reader.take_if(|_| !is_suspended) {
                reader.wake();
            }
            has_delivered = true;
        }
        has_delivered
    }
}

fn cuts(fault: Fault, from: Run, to: Run) -> bool {
    let Fault::Cut { node, other, both_ways } = fault else { return false };
    let is_cut = |from, to| from == node && other.is_none_or(|other| other == to);
    is_cut(from, to) || both_ways && is_cut(to, from)
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(AlwaysWritable)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.queues.lock().sent.push(Datagram {
            sender: self.node,
            from: *self.address.lock(),
            to: transmit.destination,
            data: transmit.contents.to_vec(),
        });
        Ok(())
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let mut queues = self.queues.lock();
        let Some(Datagram { from, data, .. }) = queues.arrived.pop_front() else {
            queues.reader = Some(cx.waker().clone());
            return Poll::Pending;
        };
        let len = data.len();
        buffers[0][..len].copy_from_slice(&data);
        meta[0] = RecvMeta { addr: from, len, stride: len, ..RecvMeta::default() };
        Poll::Ready(Ok(1))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(*self.address.lock())
    }
}

#[derive(Debug)]
struct AlwaysWritable;

impl UdpPoller for AlwaysWritable {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
