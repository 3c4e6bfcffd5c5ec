//! The certificates that one side of a connection shows, and those that it accepts.

use std::fmt::Display;
use std::io;
use std::sync::Arc;

use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};

use super::verifier::Verifier;
use super::{explain, explain_failure, provider, separate_sections};

/// No session is resumed, so each connection checks the certificates and their dates. An error is a text for the user.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certificates {
    identity: Option<Arc<SingleCertAndKey>>,
    roots: Option<Arc<RootCertStore>>,
    /// The certificates of `roots`, which keeps only their names and keys.
    trusted: Vec<CertificateDer<'static>>,
}

impl Certificates {
    /// Sets the chain that peers are shown, and its private key. Both are PEM.
    pub(crate) fn set_identity(&mut self, chain: &[u8], key: &[u8]) -> Result<(), String> {
        let key = PrivateKeyDer::from_pem_slice(&separate_sections(key));
        let key = key.map_err(|error| explain(&error)).map_err(bad("private key"))?;
        let key =
            CertifiedKey::from_der(read(chain)?, key, &provider()).map_err(|error| match error {
                rustls::Error::InvalidCertificate(_) => explain_failure(&error).into(),
                _ => error.to_string(),
            });
        self.identity = Some(Arc::new(key.map_err(bad("pair of certificate and key"))?.into()));
        Ok(())
    }

    /// Adds authorities or self-signed certificates, as PEM.
    #[cfg_attr(
        not(any(feature = "sp", feature = "websocket")),
        expect(dead_code, reason = "streams trust bundles")
    )]
    pub(crate) fn trust(&mut self, authorities: &[u8]) -> Result<(), String> {
        for certificate in read(authorities)? {
            self.roots_mut().add(certificate.clone()).map_err(bad("authority"))?;
            self.trusted.push(certificate);
        }
        Ok(())
    }

    /// Adds those authorities or self-signed certificates of a PEM bundle that this side can use.
    #[cfg(all(feature = "jetstream", unix))]
    pub(crate) fn trust_usable(&mut self, bundle: &[u8]) -> Result<(), String> {
        let certificates = read(bundle)?;
        self.roots_mut().add_parsable_certificates(certificates.iter().cloned());
        self.trusted.extend(certificates);
        Ok(())
    }

    /// Whether these have an identity and trusted certificates wherever the others do.
    #[cfg(all(feature = "sp", unix))]
    pub(crate) fn can_replace(&self, others: &Self) -> bool {
        (self.identity.is_some() || others.identity.is_none())
            && (self.roots.is_some() || others.roots.is_none())
    }

    pub(crate) fn roots_mut(&mut self) -> &mut RootCertStore {
        Arc::make_mut(self.roots.get_or_insert_with(|| RootCertStore::empty().into()))
    }

    /// None if no authority is trusted.
    pub(crate) fn client(&self) -> io::Result<Option<Arc<ClientConfig>>> {
        let Some(roots) = self.roots.clone().filter(|it| !it.is_empty()) else { return Ok(None) };
        let provider = Arc::new(provider());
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
        Ok(Some(Arc::new(config)))
    }

    /// None without an identity. With trusted authorities, each client needs a certificate.
    #[cfg_attr(
        not(any(feature = "sp", feature = "websocket")),
        expect(dead_code, reason = "streams have no server")
    )]
    pub(crate) fn server(&self) -> io::Result<Option<Arc<ServerConfig>>> {
        let Some(identity) = self.identity.clone() else { return Ok(None) };
        let provider = Arc::new(provider());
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
        Ok(Some(Arc::new(config)))
    }
}

fn read(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = separate_sections(text);
    super::certificates(CertificateDer::pem_slice_iter(&text)).map_err(|error| match error {
        pem::Error::NoItemsFound => "no certificate in PEM form".to_owned(),
        error => bad("certificate")(explain(&error)),
    })
}

fn bad<E: Display>(what: &str) -> impl Fn(E) -> String {
    move |error| format!("bad {what}: {error}")
}
