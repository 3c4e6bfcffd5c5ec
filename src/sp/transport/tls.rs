//! A non-blocking TLS stream. Its two directions are independent: a full one does not stop the other.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};

use rustls::{AlertDescription, CertificateError, Connection, ProtocolVersion};

use super::stream::Stream;
use super::system::NoSignal;
use super::verifier::{is_authority, is_version_1};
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

/// Names the cause and its remedy by one of a few texts, so that the statistics stay bounded.
pub(super) fn fault(error: rustls::Error) -> Fault {
    Fault::Tls(match error {
        rustls::Error::InvalidCertificate(error) => explain_certificate(&error),
        rustls::Error::NoCertificatesPresented => {
            "the peer has no certificate: give it one, or trust no authority on this side"
        }
        rustls::Error::AlertReceived(alert) => explain_alert(alert),
        rustls::Error::PeerIncompatible(_) => {
            "no common version or cipher: the peer needs TLS 1.2 or 1.3, with ECDHE and AES-GCM or ChaCha20"
        }
        _ => "the peer breaks the protocol",
    })
}

/// Says why this side refuses the peer's certificate.
fn explain_certificate(error: &CertificateError) -> &'static str {
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "the certificate is from no trusted authority: trust its issuer, or itself if it is self-signed"
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "the certificate names another host: its subjectAltName must have the host of the URL"
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the certificate has expired: renew the peer's, or correct this clock"
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the certificate is not valid yet: correct this clock, or that of its issuer"
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "the certificate has another purpose: its extendedKeyUsage needs serverAuth or clientAuth"
        }
        _ if is_authority(error) => {
            "the certificate says CA:TRUE and is not trusted: trust that very certificate, or issue one with CA:FALSE"
        }
        _ if is_version_1(error) => {
            "the certificate has an old version of X.509: issue one of version 3, with a subjectAltName"
        }
        _ => {
            "the certificate is invalid: issue one with ECDSA, Ed25519 or RSA from 2,048 bits, and without SHA-1"
        }
    }
}

/// Says why the peer refuses this side.
fn explain_alert(alert: AlertDescription) -> &'static str {
    match alert {
        AlertDescription::CertificateRequired => {
            "the peer refused the connection: give this side a certificate"
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "the peer refused the connection: make it trust the issuer of this side's certificate"
        }
        AlertDescription::CertificateExpired => {
            "the peer refused the connection: renew this side's certificate, or correct the peer's clock"
        }
        AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::UnsupportedCertificate => {
            "the peer refused the connection: check the names, purpose and issuer of this side's certificate"
        }
        _ => "the peer refused the connection: its log has the reason",
    }
}
