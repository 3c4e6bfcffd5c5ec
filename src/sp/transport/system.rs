//! The calls on a connection that the standard library does not have.

#![allow(unsafe_code, reason = "no library has a safe call for the length of the send queue")]

use std::io::{self, IoSlice, Write};
use std::os::fd::{AsRawFd, BorrowedFd};

use libc::c_int;
use socket2::SockRef;

/// Writes to a connection. If the peer has closed it, the write fails, and raises no SIGPIPE.
pub(super) struct NoSignal<'a>(pub(super) BorrowedFd<'a>);

impl Write for NoSignal<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        SockRef::from(&self.0).send_vectored_with_flags(slices, libc::MSG_NOSIGNAL)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns how many written bytes the peer's system has not acknowledged, or 0 if this system does not tell.
pub(super) fn send_queue(connection: BorrowedFd<'_>) -> usize {
    let descriptor = connection.as_raw_fd();
    let mut bytes: c_int = 0;

    #[cfg(not(target_vendor = "apple"))]
    // SAFETY: the descriptor is borrowed, so it is open. The request writes one `c_int`, or fails.
    let status = unsafe { libc::ioctl(descriptor, libc::TIOCOUTQ, &raw mut bytes) };

    #[cfg(target_vendor = "apple")]
    let status = {
        let (level, name) = (libc::SOL_SOCKET, libc::SO_NWRITE);
        let mut size = size_of::<c_int>() as libc::socklen_t;
        // SAFETY: the descriptor is borrowed, so it is open. The call writes at most `size` bytes to `bytes`.
        unsafe { libc::getsockopt(descriptor, level, name, (&raw mut bytes).cast(), &raw mut size) }
    };

    if status == 0 { bytes.try_into().unwrap_or(0) } else { 0 }
}
