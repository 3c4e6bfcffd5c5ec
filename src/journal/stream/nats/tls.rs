//! The certificates of a connection, and the words for a handshake that fails.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use async_nats::{ConnectError, ConnectErrorKind, ConnectOptions};
use rustls::{AlertDescription, CertificateError, ClientConfig, InvalidMessage, RootCertStore};

use super::login::read;
use crate::base::tls::{Certificates, explain_failure, provider};
use crate::journal::error::StreamRefusal;

#[derive(Clone, Default)]
pub(in crate::journal::stream) struct Tls {
    /// Whether the URL begins with `tls://`.
    pub(super) is_in_url: bool,
    /// Whether the handshake comes before the server's first line.
    pub(in crate::journal::stream) is_first: bool,
    pub(in crate::journal::stream) roots: Option<PathBuf>,
    /// The files of the client's chain, and of its key.
    pub(in crate::journal::stream) identity: Option<(PathBuf, PathBuf)>,
}

impl Tls {
    /// Whether the program has asked for TLS.
    pub(super) fn is_required(&self) -> bool {
        self.is_in_url || self.is_first || self.roots.is_some() || self.identity.is_some()
    }

    pub(super) fn add_to(&self, options: ConnectOptions) -> Result<ConnectOptions, StreamRefusal> {
        if !self.is_required() {
            // A server may still demand TLS. Most do not, so the system's store is read only once.
            static OF_SYSTEM: LazyLock<ClientConfig> =
                LazyLock::new(|| Tls::default().config().unwrap_or_else(|_| trusting_none()));
            return Ok(options.tls_client_config(OF_SYSTEM.clone()));
        }

        let config = self.config()?;
        let options = options.require_tls(true);
        let options = match &self.roots {
            Some(roots) if !rustls_native_certs::load_native_certs().errors.is_empty() => {
                self.leave_to_client(options, roots)
            }
            _ => options.tls_client_config(config),
        };
        Ok(if self.is_first { options.tls_first() } else { options })
    }

    /// The client's own settings would panic in a program that has two providers of algorithms.
    fn config(&self) -> Result<ClientConfig, StreamRefusal> {
        let config = self.certificates().map_err(StreamRefusal::Tls)?.client();
        let config = config.map_err(|error| refused(error.to_string()))?;
        config.as_deref().cloned().ok_or_else(|| {
            refused("there is no usable authority to trust; give the servers' root certificate")
        })
    }

    /// Has the client read the files. With settings of ours, it would read the system's store, too, and fail there.
    fn leave_to_client(&self, options: ConnectOptions, roots: &Path) -> ConnectOptions {
        // That fails if the program has a default, which serves as well.
        provider().install_default().ok();
        let options = options.add_root_certificates(roots.into());
        match self.identity.clone() {
            Some((chain, key)) => options.add_client_certificate(chain, key),
            None => options,
        }
    }

    fn certificates(&self) -> Result<Certificates, String> {
        let mut certificates = Certificates::default();
        if let Some(file) = &self.roots {
            let bundle = read(file).map_err(|error| error.to_string());
            bundle.and_then(|bundle| certificates.trust_usable(&bundle)).map_err(|cause| {
                format!("cannot read {file:?}: {cause}; check the root certificate")
            })?;
        } else {
            let system = rustls_native_certs::load_native_certs();
            certificates.roots_mut().add_parsable_certificates(system.certs);
        }

        if let Some((chain, key)) = &self.identity {
            // Each of the two names may be the key itself.
            let unread =
                |what, error| format!("cannot read the client's {what}: {error}; check its path");
            let chain = read(chain).map_err(|error| unread("certificate", error))?;
            let key = read(key).map_err(|error| unread("key", error))?;
            certificates.set_identity(&chain, &key).map_err(|cause| {
                format!("{cause}; give the client's certificate and its own key, as unencrypted PEM files")
            })?;
        }
        Ok(certificates)
    }
}

fn trusting_none() -> ClientConfig {
    let builder = ClientConfig::builder_with_provider(provider().into());
    let builder = builder.with_safe_default_protocol_versions().expect("the provider has them");
    builder.with_root_certificates(RootCertStore::empty()).with_no_client_auth()
}

fn refused(cause: impl Into<String>) -> StreamRefusal {
    StreamRefusal::Tls(cause.into())
}

pub(super) fn awaited_first() -> StreamRefusal {
    refused(
        "the server has `handshake_first`; ask for TLS before its first line (`tls_first`, --tls-first)",
    )
}

/// Returns the error of TLS among the causes of a failed connect.
fn cause_in(error: &ConnectError) -> Option<&rustls::Error> {
    std::iter::successors(error.source(), |cause| (*cause).source())
        .find_map(|cause| cause.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref())
}

/// Whether the server has answered a handshake with a line of plain text.
fn is_plain_text(cause: &rustls::Error) -> bool {
    *cause == InvalidMessage::InvalidContentType.into()
}

/// Whether a server has taken part in the handshake of a failed connect.
pub(super) fn has_begun(error: &ConnectError) -> bool {
    cause_in(error).is_some_and(|cause| !is_plain_text(cause))
        || error.kind() == ConnectErrorKind::AuthorizationViolation
}

pub(super) fn is_not_offered(error: &ConnectError) -> bool {
    error.source().unwrap_or(error).to_string().contains("does not offer it")
}

/// Returns none if TLS is not the reason why a connect has failed.
pub(super) fn refusal_in(error: &ConnectError) -> Option<StreamRefusal> {
    let source = error.source().unwrap_or(error);
    match cause_in(error) {
        Some(cause) if is_plain_text(cause) => Some(refused(
            "the server speaks plain text first; do not ask for TLS before its first line (`tls_first`, \
             --tls-first), or set its `handshake_first`",
        )),
        Some(cause) => Some(refused(format!("{}{}", explain_failure(cause), setting_for(cause)))),
        None if source.to_string().contains("platform certs") => Some(refused(format!(
            "{source}; mend the system's store, or name the servers' authority (`root_certificate`, --root-certificate)"
        ))),
        // A server that ends in the middle of a handshake has refused nothing.
        None if error.kind() != ConnectErrorKind::Tls || source.is::<io::Error>() => None,
        None if is_not_offered(error) => Some(refused(
            "the server does not offer it; set up its `tls`, or write nats:// and give no certificate",
        )),
        None => Some(refused(format!("{source}; check the hosts of the URL"))),
    }
}

/// Names the setting that mends a failure, if this side has one.
fn setting_for(cause: &rustls::Error) -> &'static str {
    match cause {
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => " (`root_certificate`, --root-certificate)",
        rustls::Error::AlertReceived(AlertDescription::CertificateRequired) => {
            " (`client_certificate`, --client-certificate)"
        }
        _ => "",
    }
}
