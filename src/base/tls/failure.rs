//! The words for a TLS connection that fails.

use rustls::{AlertDescription, CertificateError};

use super::verifier::{is_authority, is_version_1};

/// Names the cause and its remedy by one of a few texts, so that the statistics stay bounded.
pub(crate) fn explain_failure(error: &rustls::Error) -> &'static str {
    match error {
        rustls::Error::InvalidCertificate(error) => explain_certificate(error),
        rustls::Error::NoCertificatesPresented => {
            "the peer has no certificate: give it one, or trust no authority on this side"
        }
        rustls::Error::AlertReceived(alert) => explain_alert(*alert),
        rustls::Error::PeerIncompatible(_) => {
            "no common version or cipher: the peer needs TLS 1.2 or 1.3, with ECDHE and AES-GCM or ChaCha20"
        }
        _ => "the peer breaks the protocol",
    }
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
