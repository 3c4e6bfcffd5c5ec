//! `Keys`: TLS 1.3 with certificates on both sides, from credentials that can be replaced while the node runs.
//!
//! The configurations of QUIC never change: each handshake asks `Keys` for the credentials of that moment. No session
//! is resumed, because TLS checks no certificate then.

use std::sync::Arc;

use parking_lot::Mutex;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{Connection, Side};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::credentials::Credentials;
use super::fault::CertificateError;
use super::secret::Secrets;
use crate::base::log;
use crate::base::tls::provider;

/// The protocol, with its major version. A node that speaks another one is refused by TLS.
const PROTOCOL: &[u8] = b"mainspring/1";
const HAS_TLS_13: &str = "ring has the algorithms of TLS 1.3";

#[derive(Debug)]
pub(in crate::node) struct Keys {
    /// The credentials of the start, and those that have replaced them.
    first: Arc<Credentials>,
    later: Mutex<Option<Arc<Credentials>>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Keys {
    pub(in crate::node) fn new(credentials: Credentials) -> Arc<Self> {
        // The node starts all the same: the clock may be wrong for now, and a reload can bring a new certificate.
        if let Err(error) = credentials.check_own() {
            log!(WARN, cause = error; "other nodes will refuse this one");
        }
        let algorithms = provider().signature_verification_algorithms;
        Arc::new(Self { first: Arc::new(credentials), later: Mutex::default(), algorithms })
    }

    fn current(&self) -> Arc<Credentials> {
        self.later.lock().as_ref().unwrap_or(&self.first).clone()
    }

    pub(in crate::node) fn set_secrets(&self, secrets: &Secrets) {
        *self.later.lock() = Some(Arc::new(Credentials::from_secrets(secrets)));
        log!(INFO, count = 1 + u8::from(secrets.second.is_some()); "the node has new secrets");
    }

    /// Reads the files of the start again. After an error, the credentials stay as they were.
    pub(in crate::node) fn reload(&self) -> Result<(), CertificateError> {
        let files = self.first.files.as_ref().ok_or(CertificateError::NoFiles)?;
        let credentials = Credentials::from_files(files)?;
        credentials.check_own()?;

        *self.later.lock() = Some(Arc::new(credentials));
        log!(INFO, certificate = files.certificate.display(); "the node has new certificates");
        Ok(())
    }

    pub(in crate::node) fn check_own(&self) -> Result<(), CertificateError> {
        self.current().check_own()
    }

    /// Checks the certificate of a connection with the credentials that may have come since its handshake.
    pub(in crate::node) fn verify_again(&self, connection: &Connection) -> Result<(), Error> {
        let Some(credentials) = self.later.lock().clone() else { return Ok(()) };
        let identity = connection.peer_identity();
        let chain = identity.as_ref().and_then(|it| it.downcast_ref::<Vec<CertificateDer<'_>>>());
        let verify = match connection.side() {
            Side::Client => Credentials::verify_dialled,
            Side::Server => Credentials::verify_dialler,
        };

        match chain.and_then(|chain| chain.split_first()) {
            Some((certificate, rest)) => verify(&credentials, certificate, rest, UnixTime::now()),
            None => Err(Error::NoCertificatesPresented),
        }
    }

    /// Returns the configurations for connections that others open, and for those that this node opens.
    pub(in crate::node) fn configs(self: &Arc<Self>) -> (quinn::ServerConfig, quinn::ClientConfig) {
        // The dialler's first choice counts. P-384 takes milliseconds, and a new node dials every member.
        let mut provider = provider();
        provider.kx_groups.sort_by_key(|group| group.name() != rustls::NamedGroup::X25519);
        let provider = Arc::new(provider);

        let mut server = rustls::ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .expect(HAS_TLS_13)
            .with_client_cert_verifier(self.clone())
            .with_cert_resolver(self.clone());
        server.alpn_protocols = vec![PROTOCOL.to_vec()];
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;

        let mut client = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .expect(HAS_TLS_13)
            .dangerous() // only the name is not checked
            .with_custom_certificate_verifier(self.clone())
            .with_client_cert_resolver(self.clone());
        client.alpn_protocols = vec![PROTOCOL.to_vec()];
        client.resumption = Resumption::disabled();

        let server = Arc::new(QuicServerConfig::try_from(server).expect(HAS_TLS_13));
        let client = Arc::new(QuicClientConfig::try_from(client).expect(HAS_TLS_13));
        (quinn::ServerConfig::with_crypto(server), quinn::ClientConfig::new(client))
    }
}

impl ResolvesServerCert for Keys {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current().own.clone())
    }
}

impl ResolvesClientCert for Keys {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.current().own.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl ServerCertVerifier for Keys {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.current().verify_dialled(certificate, intermediates, now)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Keys {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[] // a node has only one certificate to show
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.current().verify_dialler(certificate, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
