//! Why a dial has failed.

use quinn::ConnectionError;
use rustls::AlertDescription as Alert;

use crate::node::reason::Refusal;
use crate::node::wire::FrameError;

/// QUIC reports an alert of TLS as this code plus the alert.
const TLS_ALERTS: u64 = 0x100;

/// Why there is no connection.
pub(super) enum DialError {
    NoAnswer(String),
    Refused(Refusal),
    /// The address is this node's own.
    Itself,
}

impl From<ConnectionError> for DialError {
    fn from(error: ConnectionError) -> Self {
        refusal_by_tls(&error).map_or_else(|| Self::NoAnswer(error.to_string()), Self::Refused)
    }
}

impl From<FrameError> for DialError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Broken | FrameError::Reset(_) => {
                Self::NoAnswer("the connection has broken".to_owned())
            }
            FrameError::Malformed => Self::Refused(Refusal::OtherProtocol),
        }
    }
}

/// Reads from the end of a connection whether TLS has refused a certificate, here or at the other node.
pub(super) fn refusal_by_tls(error: &ConnectionError) -> Option<Refusal> {
    let (code, reason) = match error {
        ConnectionError::TransportError(error) => (u64::from(error.code), error.reason.clone()),
        ConnectionError::ConnectionClosed(close) => {
            (u64::from(close.error_code), String::from_utf8_lossy(&close.reason).into_owned())
        }
        ConnectionError::VersionMismatch => return Some(Refusal::OtherProtocol),
        _ => return None,
    };
    let alert = u8::try_from(code.checked_sub(TLS_ALERTS)?).ok()?;
    match Alert::from(alert) {
        Alert::UnknownCA | Alert::DecryptError => Some(Refusal::OtherSecret),
        Alert::NoApplicationProtocol => Some(Refusal::OtherProtocol),
        Alert::CertificateExpired => Some(Refusal::Certificate("it has expired".to_owned())),
        Alert::BadCertificate
        | Alert::UnsupportedCertificate
        | Alert::CertificateRevoked
        | Alert::CertificateUnknown
        | Alert::CertificateRequired => Some(Refusal::Certificate(reason)),
        _ => None,
    }
}
