//! The byte stream under a framed pipe.

use std::io::{self, IoSlice, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;

use socket2::SockRef;

use super::system::{NoSignal, send_queue};

/// A non-blocking byte stream. A read that fails with `Interrupted` is repeated later.
pub trait Stream: Read + Write + AsFd + Send + 'static {
    /// Ends the writing direction. It is called again after `WouldBlock`.
    fn finish(&mut self) -> io::Result<()> {
        SockRef::from(&self.as_fd()).shutdown(Shutdown::Write)
    }

    /// Writes for the pipe, by default with `write_vectored`. The streams of the standard library raise SIGPIPE there,
    /// and do not here.
    fn write_slices(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.write_vectored(slices)
    }

    /// Returns how many written bytes have not reached the peer's system yet, without those of `finish`.
    fn unacknowledged(&self) -> usize {
        0
    }
}

impl Stream for TcpStream {
    fn write_slices(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        NoSignal(self.as_fd()).write_vectored(slices)
    }

    fn unacknowledged(&self) -> usize {
        // The FIN counts as a byte. No frame is that short.
        send_queue(self.as_fd()).saturating_sub(1)
    }
}

impl Stream for UnixStream {
    fn write_slices(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        NoSignal(self.as_fd()).write_vectored(slices)
    }
}

/// Writes to a stream with [`Stream::write_slices`].
pub(super) struct Writer<'a>(pub(super) &'a mut dyn Stream);

impl Write for Writer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_slices(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.write_slices(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
