//! What the TLS of nodes, streams, sockets and WebSockets have in common.
//!
//! | file | content |
//! |---|---|
//! | `verifier` | which certificates pass |
//! | `certificates` | the settings of TLS over TCP |
//! | `failure` | the words for a connection that fails |

#[cfg(any(feature = "websocket", all(any(feature = "jetstream", feature = "sp"), unix)))]
mod certificates;
#[cfg(any(feature = "websocket", all(any(feature = "jetstream", feature = "sp"), unix)))]
mod failure;
#[cfg(any(feature = "websocket", all(any(feature = "jetstream", feature = "sp"), unix)))]
mod verifier;

#[cfg(any(feature = "websocket", all(any(feature = "jetstream", feature = "sp"), unix)))]
pub(crate) use certificates::Certificates;
#[cfg(any(feature = "websocket", all(any(feature = "jetstream", feature = "sp"), unix)))]
pub(crate) use failure::explain_failure;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, pem};

/// The algorithms of all connections.
#[expect(deprecated, reason = "post-quantum algorithms need a second library, in C")]
pub(crate) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Prepares a PEM text to which another one may have been appended. The parser skips a section that does not begin its
/// line, such as one behind a byte order mark.
pub(crate) fn separate_sections(text: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(text).replace('\u{feff}', "");
    text.replace("----------BEGIN", "-----\n-----BEGIN").into_bytes()
}

/// Returns the words for a PEM text that should have a certificate or a key.
pub(crate) fn explain(error: &pem::Error) -> String {
    match error {
        pem::Error::Io(error) => error.to_string(),
        pem::Error::NoItemsFound => "it has no fitting section in PEM form".to_owned(),
        pem::Error::MissingSectionEnd { .. } => "a PEM section has no END line".to_owned(),
        pem::Error::SectionTooLarge => "a PEM section is too large".to_owned(),
        _ => "a PEM section is damaged".to_owned(),
    }
}

/// Collects the certificates of a PEM text. A text without any is the error [`pem::Error::NoItemsFound`].
pub(crate) fn certificates(
    sections: impl Iterator<Item = Result<CertificateDer<'static>, pem::Error>>,
) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
    let found: Vec<_> = sections.collect::<Result<_, _>>()?;
    if found.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(found) }
}

/// Whether a connection to this address crosses no network, so that a secret needs no TLS.
#[cfg(any(feature = "jetstream", feature = "websocket"))]
pub(crate) fn stays_on_machine(address: &std::net::SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    // The system takes the unspecified address for the loopback.
    ip.is_loopback() || ip.is_unspecified()
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_section_begins_its_line() {
        let joined = "\u{feff}-----BEGIN A-----\n-----END A-----\u{feff}-----BEGIN B-----\n";
        let separate = "-----BEGIN A-----\n-----END A-----\n-----BEGIN B-----\n";
        assert_eq!(super::separate_sections(joined.as_bytes()), separate.as_bytes());
    }
}
