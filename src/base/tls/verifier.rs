//! Which certificates pass: those from a trusted authority, and self-signed ones that are themselves trusted.
//!
//! `openssl req -x509` marks a self-signed certificate as an authority, and webpki refuses an authority as a peer. The
//! verifier overrules that one refusal for a certificate that the user trusts byte for byte. webpki has checked the
//! dates by then. The name is checked here, and the handshake proves the key.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

/// A verifier of webpki, and the certificates that it trusts.
#[derive(Debug)]
pub(super) struct Verifier<V: ?Sized> {
    pub(super) webpki: Arc<V>,
    pub(super) trusted: Vec<CertificateDer<'static>>,
}

impl<V: ?Sized> Verifier<V> {
    fn overrules(&self, refusal: &Error, shown: &CertificateDer<'_>) -> bool {
        matches!(refusal, Error::InvalidCertificate(error) if is_authority(error))
            && self.trusted.iter().any(|trusted| trusted == shown)
    }
}

pub(super) fn is_authority(error: &CertificateError) -> bool {
    is_named(error, "CaUsedAsEndEntity")
}

pub(super) fn is_version_1(error: &CertificateError) -> bool {
    is_named(error, "UnsupportedCertVersion")
}

/// Compares by name: rustls hides the type of webpki's errors, and changes webpki's version within its own.
fn is_named(error: &CertificateError, name: &str) -> bool {
    matches!(error, CertificateError::Other(other) if format!("{:?}", other.0) == name)
}

/// The methods that both traits have, and that webpki answers alone.
macro_rules! signatures {
    ($($verify:ident),+) => {
        $(fn $verify(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.webpki.$verify(message, certificate, signature)
        })+

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.webpki.supported_verify_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier<WebPkiServerVerifier> {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.webpki.verify_server_cert(shown, intermediates, name, ocsp, now) {
            Err(refusal) if self.overrules(&refusal, shown) => {
                verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}

impl ClientCertVerifier for Verifier<dyn ClientCertVerifier> {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.webpki.verify_client_cert(shown, intermediates, now) {
            Err(refusal) if self.overrules(&refusal, shown) => Ok(ClientCertVerified::assertion()),
            verdict => verdict,
        }
    }

    signatures!(verify_tls12_signature, verify_tls13_signature);
}
