//! The UDP socket of a node.
//!
//! `address` says where the other nodes reach it. `port` lets the node close it while quinn still refers to it. On
//! Linux, `epoll` has the socket behind the port. `traffic` keeps the node's thread awake between datagrams.

mod address;
#[cfg(target_os = "linux")]
mod epoll;
mod port;
mod traffic;

pub(super) use address::{OwnAddress, canonical, obstacle};
#[cfg(target_os = "linux")]
pub(super) use epoll::EpollSocket;
pub(super) use port::Port;
