//! A non-blocking TLS stream. Its two directions are independent: a full one does not stop the other.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};

use rustls::{Connection, ProtocolVersion};

use super::stream::Stream;
use super::system::NoSignal;
use crate::base::tls::explain_failure;
use crate::sp::error::Fault;

/// The most bytes that a record adds to its content.
const RECORD_TLS_12: usize = 29;
const RECORD_TLS_13: usize = 22;
const ALERT: usize = 2;

pub(super) struct Encrypted {
    tls: Connection,
    tcp: TcpStream,
    has_finished: bool,
}

impl Encrypted {
    pub(super) fn new(tls: Connection, tcp: TcpStream) -> Self {
        Self { tls, tcp, has_finished: false }
    }
}

impl Read for Encrypted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.tls.reader().read(buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            plain => return plain,
        }
        self.tls.read_tls(&mut self.tcp)?;
        let processed = self.tls.process_new_packets();
        self.flush().ok(); // the handshake's answer or an alert; the next flush repeats an error
        processed.map_err(|error| io::Error::other(fault(error)))?;
        // Not a loop: records without content must not keep the thread.
        Err(ErrorKind::Interrupted.into())
    }
}

impl Write for Encrypted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.flush()?;
        self.tls.writer().write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.tls.wants_write() {
            self.tls.write_tls(&mut NoSignal(self.tcp.as_fd()))?;
        }
        Ok(())
    }
}

impl AsFd for Encrypted {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.tcp.as_fd()
    }
}

impl Stream for Encrypted {
    fn finish(&mut self) -> io::Result<()> {
        self.has_finished = true;
        self.tls.send_close_notify();
        self.flush()?;
        self.tcp.finish()
    }

    fn unacknowledged(&self) -> usize {
        let is_new = self.tls.protocol_version() == Some(ProtocolVersion::TLSv1_3);
        let record = if is_new { RECORD_TLS_13 } else { RECORD_TLS_12 };
        let notice = if self.has_finished { record + ALERT } else { 0 };
        // If only the last record is missing, the result is its content.
        self.tcp.unacknowledged().saturating_sub(notice + record)
    }
}

pub(super) fn fault(error: rustls::Error) -> Fault {
    Fault::Tls(explain_failure(&error))
}
