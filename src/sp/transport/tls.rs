//! A non-blocking TLS stream. Its two directions are independent: a full one does not stop the other.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};

use rustls::{CertificateError, Connection};

use super::framed::Stream;
use crate::sp::error::Fault;

pub(super) struct Encrypted {
    pub(super) tls: Connection,
    pub(super) tcp: TcpStream,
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
            self.tls.write_tls(&mut self.tcp)?;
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
        self.tls.send_close_notify();
        self.flush()?;
        self.tcp.finish()
    }
}

/// Names the cause by one of a few texts, so that the statistics stay bounded.
pub(super) fn fault(error: rustls::Error) -> Fault {
    Fault::Tls(match error {
        rustls::Error::InvalidCertificate(error) => match error {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "the certificate is from no trusted authority"
            }
            CertificateError::NotValidForNameContext { .. } => "the certificate names another host",
            CertificateError::ExpiredContext { .. } => "the certificate has expired",
            _ => "the certificate is invalid, or is that of an authority (CA:TRUE)",
        },
        rustls::Error::NoCertificatesPresented => "the peer has no certificate",
        rustls::Error::AlertReceived(_) => "the peer refused the connection",
        rustls::Error::PeerIncompatible(_) => "no common version or cipher",
        _ => "the peer breaks the protocol",
    })
}
