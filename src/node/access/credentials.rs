//! `Credentials`: the certificate that a node shows, its key, and the authorities that the node trusts.
//!
//! The certificates say that a node belongs to the cluster, not which node it is. So their names do not matter: nodes
//! are dialled by address, and tell their names afterwards.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;

use super::derive::derive;
use super::fault::{CertificateError, explain};
use super::secret::Secrets;
use crate::base::tls::{self, provider};

/// A longer file has no certificates. It may be a device without an end.
const FILE_MAX: u64 = 16 << 20;

/// The files of a certificate that others have signed, in the PEM format.
#[derive(Clone, Debug)]
pub(in crate::node) struct CertificateFiles {
    pub(in crate::node) certificate: PathBuf,
    pub(in crate::node) key: PathBuf,
    pub(in crate::node) authority: PathBuf,
}

#[derive(Debug)]
pub(in crate::node) struct Credentials {
    pub(super) own: Arc<CertifiedKey>,
    /// Where they were read, unless they are derived from secrets.
    pub(super) files: Option<CertificateFiles>,
    roots: Arc<RootCertStore>,
    diallers: Arc<dyn ClientCertVerifier>,
}

impl Credentials {
    pub(in crate::node) fn from_secrets(secrets: &Secrets) -> Self {
        let derived = derive(secrets).expect("the system has random numbers");
        let own = CertifiedKey::from_der(derived.chain, derived.key, &provider());
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(derived.authorities);
        Self::new(own.expect("the key was made for the certificate"), roots, None)
    }

    pub(in crate::node) fn from_files(files: &CertificateFiles) -> Result<Self, CertificateError> {
        let certificates = |text: &[u8]| tls::certificates(CertificateDer::pem_slice_iter(text));
        let chain = read(&files.certificate, "a certificate", certificates)?;
        let key =
            read(&files.key, "a private key without encryption", PrivateKeyDer::from_pem_slice)?;

        let mut roots = RootCertStore::empty();
        for authority in read(&files.authority, "a certificate", certificates)? {
            let added = roots.add(authority);
            added
                .map_err(|error| invalid(&files.authority, "an authority's certificate", error))?;
        }

        let own = CertifiedKey::from_der(chain, key, &provider()).map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => CertificateError::Invalid {
                path: files.key.clone(),
                reason: format!("this is not the key of {}", files.certificate.display()),
                source: error.into(),
            },
            rustls::Error::InvalidCertificate(_) => {
                invalid(&files.certificate, "this node's certificate", error)
            }
            _ => invalid(&files.key, "this node's key", error),
        })?;
        Ok(Self::new(own, roots, Some(files.clone())))
    }

    fn new(own: CertifiedKey, roots: RootCertStore, files: Option<CertificateFiles>) -> Self {
        let roots = Arc::new(roots);
        let diallers =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider().into());
        let diallers = diallers.build().expect("there is an authority");
        Self { own: Arc::new(own), files, roots, diallers }
    }

    /// Checks the certificate of a node that has dialled this one.
    pub(super) fn verify_dialler(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        self.diallers.verify_client_cert(certificate, intermediates, now).map(drop)
    }

    /// Checks the certificate of a node that this one has dialled.
    pub(super) fn verify_dialled(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let certificate = ParsedCertificate::try_from(certificate)?;
        let algorithms = provider().signature_verification_algorithms.all;
        let roots = &self.roots;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            roots,
            intermediates,
            now,
            algorithms,
        )
    }

    /// Finds a fault for which every other node refuses this one. The others may trust other authorities.
    pub(super) fn check_own(&self) -> Result<(), CertificateError> {
        let (Some(files), [own, intermediates @ ..]) = (&self.files, &self.own.cert[..]) else {
            return Ok(());
        };
        let now = UnixTime::now();
        let results = [
            self.verify_dialler(own, intermediates, now),
            self.verify_dialled(own, intermediates, now),
        ];
        let mut errors = results.into_iter().filter_map(Result::err);
        match errors.find(|error| explain(&error.to_string()).is_some()) {
            Some(error) => Err(invalid(&files.certificate, "this node's certificate", error)),
            None => Ok(()),
        }
    }
}

fn read<T>(
    path: &Path,
    sought: &str,
    parse: impl FnOnce(&[u8]) -> Result<T, pem::Error>,
) -> Result<T, CertificateError> {
    let in_file = |error| CertificateError::File { path: path.to_owned(), error };
    let mut text = Vec::new();
    let file = File::open(path).map_err(in_file)?;
    file.take(FILE_MAX).read_to_end(&mut text).map_err(in_file)?;

    parse(&tls::separate_sections(&text)).map_err(|error| {
        let mut cause = tls::explain(&error);
        if matches!(error, pem::Error::NoItemsFound) {
            cause = format!("{cause}, and needs {sought}");
        }
        in_file(io::Error::new(ErrorKind::InvalidData, cause))
    })
}

fn invalid(path: &Path, what: &str, error: rustls::Error) -> CertificateError {
    let reason = match explain(&error.to_string()) {
        Some(fault) => format!("{what} {fault}"),
        None => format!("{what} cannot be used: {error}"),
    };
    CertificateError::Invalid { path: path.to_owned(), reason, source: error.into() }
}
