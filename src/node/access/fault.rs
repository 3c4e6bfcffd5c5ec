//! What is wrong with a certificate, and whose it is.

use std::io;
use std::path::PathBuf;

use quinn::ConnectionError;
use rustls::AlertDescription as Alert;

use crate::base::log;
use crate::node::reason::Refusal;

/// QUIC reports an alert of TLS as this code plus the alert.
const TLS_ALERTS: u64 = 0x100;

/// Words in a message of rustls, and what they say of a certificate. Another node sends only that message.
const FAULTS: &[(&str, &str)] = &[
    ("certificate expired", "has expired"),
    ("not valid yet", "is not valid yet: compare the clocks"),
    ("extended key usage", "needs both serverAuth and clientAuth in its extendedKeyUsage"),
    ("CaUsedAsEndEntity", "is that of an authority: issue one with CA:FALSE"),
    ("UnsupportedCertVersion", "has an old version of X.509: issue one of version 3"),
    ("UnsupportedSignatureAlgorithmContext", "needs ECDSA, Ed25519 or RSA, and no SHA-1"),
    ("sent no certificates", "is missing"),
];

/// Why the certificates of this node cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// A file cannot be read, or has nothing that fits in PEM form.
    #[error("{path}: {error}")]
    File {
        /// Its path.
        path: PathBuf,
        /// What is wrong with it.
        #[source]
        error: io::Error,
    },
    /// A certificate or a key is not valid, or the two do not belong together.
    #[error("{path}: {reason}")]
    Invalid {
        /// The file that has it.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
        /// The error of the TLS library.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The node was started without [certificates](crate::node::Builder::certificates).
    #[error("the node was started without certificate files")]
    NoFiles,
}

/// Returns the end of a sentence about a certificate, if the message of rustls is a known one.
pub(super) fn explain(message: &str) -> Option<&'static str> {
    FAULTS.iter().find(|(words, _)| message.contains(words)).map(|(_, fault)| *fault)
}

/// Reads from the end of a connection whether TLS has refused a certificate, here or at the other node.
pub(in crate::node) fn refusal_by_tls(error: &ConnectionError) -> Option<Refusal> {
    // Each node checks the certificate of the other one.
    let (owner, code, message) = match error {
        ConnectionError::TransportError(error) => {
            ("the other node", error.code, error.reason.as_str().into())
        }
        ConnectionError::ConnectionClosed(close) => {
            ("this node", close.error_code, String::from_utf8_lossy(&close.reason))
        }
        ConnectionError::VersionMismatch => return Some(Refusal::OtherProtocol),
        _ => return None,
    };
    let alert = Alert::from(u8::try_from(u64::from(code).checked_sub(TLS_ALERTS)?).ok()?);

    let fault = match (alert, explain(&message)) {
        (Alert::NoApplicationProtocol, _) => return Some(Refusal::OtherProtocol),
        (_, Some(fault)) => fault.to_owned(),
        (Alert::UnknownCA | Alert::DecryptError, None) => {
            log!(INFO; "the certificate of {owner} is refused: its secret or its authority is unknown");
            return Some(Refusal::OtherSecret);
        }
        (Alert::CertificateExpired, None) => "has expired, or is not valid yet".to_owned(),
        (
            Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateUnknown
            | Alert::CertificateRequired,
            None,
        ) => format!("is refused with {alert:?}, {message:?}"),
        _ => return None,
    };
    Some(Refusal::Certificate(format!("that of {owner} {fault}")))
}
