//! The certificates that a session shows, and those that it accepts.

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use super::traits::bad_address;
use super::verifier::Verifier;
use crate::base::tls;
use crate::sp::error::Error;

/// The certificates for `tls+tcp://` and `wss://`, which use TLS 1.2 or 1.3.
///
/// Binding needs an [identity](Self::identity), and connecting needs [trust](Self::trust). With both, the two sides
/// authenticate each other.
///
/// A TLS session is never resumed, so each connection checks the certificates and their dates.
///
/// ```
/// use mainspring::sp::{Pull, Push, Session, Tls};
///
/// # let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
/// # let (certificate, key) = (made.cert.pem().into_bytes(), made.signing_key.serialize_pem().into_bytes());
/// let mut server = Session::builder().tls(Tls::default().identity(&certificate, &key)?).build()?;
/// let mut client = Session::builder().tls(Tls::default().trust(&certificate)?).build()?;
/// let (mut push, mut pull) = (client.create_socket::<Push>()?, server.create_socket::<Pull>()?);
/// push.connect(pull.bind("tls+tcp://127.0.0.1:0")?.url())?;
///
/// push.send("confidential")?;
/// assert_eq!(pull.recv()?.body, "confidential");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Tls {
    identity: Option<Arc<SingleCertAndKey>>,
    roots: Option<Arc<RootCertStore>>,
    /// The certificates of `roots`, which keeps only their names and keys.
    trusted: Vec<CertificateDer<'static>>,
}

impl Tls {
    /// Sets the certificate chain that peers are shown, and its private key. Both are PEM.
    ///
    /// # Errors
    ///
    /// [`Error::Tls`] if one cannot be read, or if the key is not the certificate's.
    pub fn identity(mut self, chain: &[u8], key: &[u8]) -> Result<Self, Error> {
        let key = PrivateKeyDer::from_pem_slice(&tls::separate_sections(key));
        let key = key.map_err(|error| tls::explain(&error));
        let key = key.map_err(bad("private key"))?;
        let key = CertifiedKey::from_der(certificates(chain)?, key, &tls::provider());
        self.identity = Some(Arc::new(key.map_err(bad("pair of certificate and key"))?.into()));
        Ok(self)
    }

    /// Adds authorities, as PEM. Every peer must show a certificate from one of them, also a peer that connects.
    ///
    /// A peer may also show a self-signed certificate that is itself trusted. Its dates are checked, and so is the
    /// name of a listener. A certificate that an authority has issued needs trust in that authority.
    ///
    /// # Errors
    ///
    /// [`Error::Tls`] if the text has no certificate, or a bad one.
    pub fn trust(mut self, authorities: &[u8]) -> Result<Self, Error> {
        let roots = Arc::make_mut(self.roots.get_or_insert_with(|| RootCertStore::empty().into()));
        for certificate in certificates(authorities)? {
            roots.add(certificate.clone()).map_err(bad("authority"))?;
            self.trusted.push(certificate);
        }
        Ok(self)
    }

    pub(super) fn client(&self) -> io::Result<Arc<ClientConfig>> {
        let missing = || bad_address("connecting with TLS needs a trusted authority");
        let roots = self.roots.clone().ok_or_else(missing)?;
        let provider = Arc::new(tls::provider());
        let webpki = WebPkiServerVerifier::builder_with_provider(roots, provider.clone());
        let webpki = webpki.build().map_err(io::Error::other)?;
        let verifier = Arc::new(Verifier { webpki, trusted: self.trusted.clone() });

        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match self.identity.clone() {
            Some(identity) => builder.with_client_cert_resolver(identity),
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        Ok(Arc::new(config))
    }

    pub(super) fn server(&self) -> io::Result<Arc<ServerConfig>> {
        let missing = || bad_address("binding with TLS needs a certificate and its key");
        let identity = self.identity.clone().ok_or_else(missing)?;
        let provider = Arc::new(tls::provider());
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        let builder = match self.roots.clone() {
            Some(roots) => {
                let webpki = WebPkiClientVerifier::builder_with_provider(roots, provider);
                let webpki = webpki.build().map_err(io::Error::other)?;
                let verifier = Verifier { webpki, trusted: self.trusted.clone() };
                builder.with_client_cert_verifier(Arc::new(verifier))
            }
            None => builder.with_no_client_auth(),
        };

        let mut config = builder.with_cert_resolver(identity);
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }
}

fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let text = tls::separate_sections(text);
    tls::certificates(CertificateDer::pem_slice_iter(&text)).map_err(|error| match error {
        pem::Error::NoItemsFound => Error::Tls("no certificate in PEM form".into()),
        error => bad("certificate")(tls::explain(&error)),
    })
}

fn bad<E: Display>(what: &str) -> impl Fn(E) -> Error {
    move |error| Error::Tls(format!("bad {what}: {error}"))
}
