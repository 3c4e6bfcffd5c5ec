//! The servers that a URL names, and how to connect to one of them.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_nats::{ConnectOptions, ServerAddr};
use percent_encoding::percent_decode_str;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject};
use rustls::{ClientConfig, RootCertStore};

use super::api::{MESSAGE_BYTES_MAX, wrong_setting};
use super::calls::Calls;
use super::session::Session;
use crate::base::tls;
use crate::engine::now;
use crate::journal::error::StreamRefusal;
use crate::journal::stream::server_calls::{Attempt, Connection, Failure, Servers};

const NAME_BYTES_MAX: usize = 128;

/// It has no `Debug`, because of the password.
#[derive(Clone)]
pub(in crate::journal::stream) struct Cluster {
    /// The URL without user and password.
    pub(in crate::journal::stream) shown: Arc<str>,
    pub(in crate::journal::stream) user: Option<String>,
    pub(in crate::journal::stream) password: String,
    pub(in crate::journal::stream) roots: Option<PathBuf>,
    addresses: Vec<ServerAddr>,
    name: String,
    /// The zero of the monotonic clock.
    origin: Instant,
}

impl Cluster {
    /// The error goes on from "its URL".
    pub(in crate::journal::stream) fn parse(url: &str) -> Result<Self, &'static str> {
        let known = url.split_once("://").filter(|(scheme, _)| ["nats", "tls"].contains(scheme));
        let (scheme, rest) = known.ok_or("begins with neither nats:// nor tls://")?;
        if rest.contains("://") {
            return Err("has a second scheme");
        }
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        if login.contains('@') {
            return Err("has a second `@` (in a password, write that as %40)");
        }
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (hosts, name) = rest.split_once('/').ok_or("names no stream")?;

        let consists_of = |text: &str, signs: &str| {
            !text.is_empty()
                && text.chars().all(|it| it.is_ascii_alphanumeric() || signs.contains(it))
        };
        if !consists_of(name, "-_") || name.len() > NAME_BYTES_MAX {
            return Err("needs a name of 1 to 128 letters, digits, `-` and `_`");
        }
        let address = |host| {
            format!("{scheme}://{host}").parse().ok().filter(|_| consists_of(host, "-_.:[]"))
        };
        let addresses = hosts.split(',').map(address).collect::<Option<_>>();

        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        Ok(Self {
            shown: format!("{scheme}://{rest}").into(),
            user: (!user.is_empty()).then(|| decoded(user)),
            password: decoded(password),
            roots: None,
            addresses: addresses.ok_or("has a wrong host or port")?,
            name: name.into(),
            origin: now(),
        })
    }

    /// The client's own settings would panic in a program that has two providers of algorithms.
    fn tls(&self) -> Result<ClientConfig, Box<dyn Error>> {
        let mut roots = RootCertStore::empty();
        if let Some(file) = &self.roots {
            let text = std::fs::read(file).map_err(pem::Error::Io);
            let read = text.and_then(|text| {
                tls::certificates(CertificateDer::pem_slice_iter(&tls::separate_sections(&text)))
            });
            roots.add_parsable_certificates(
                read.map_err(|error| format!("cannot read {file:?}: {}", tls::explain(&error)))?,
            );
        } else {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let builder = ClientConfig::builder_with_provider(tls::provider().into());
        Ok(builder
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth())
    }
}

impl Servers for Cluster {
    fn addresses(&self) -> usize {
        self.addresses.len()
    }

    fn connect(&self, address: usize, timeout: Duration) -> Attempt<Box<dyn Connection>> {
        let address = &self.addresses[address];
        let mut options = ConnectOptions::new().name("mainspring");
        if let Some(user) = &self.user {
            options = options.user_and_password(user.clone(), self.password.clone());
        }
        if address.tls_required() || self.roots.is_some() {
            let tls = self
                .tls()
                .map_err(|cause| Failure::Refused(StreamRefusal::Tls(cause.to_string())))?;
            options = options.require_tls(true).tls_client_config(tls);
        }

        let (session, client) = Session::connect(address, options, timeout)?;
        let version = client.server_info().version;
        if version.split('.').map_while(|it| it.parse::<u32>().ok()).lt([2, 15]) {
            return Err(Failure::Refused(StreamRefusal::OldServer(
                version.escape_debug().collect(),
            )));
        }
        if client.max_payload() < MESSAGE_BYTES_MAX {
            return Err(wrong_setting(format!(
                "a server's `max_payload` is below {MESSAGE_BYTES_MAX}"
            )));
        }
        Ok(Box::new(Calls::new(self.name.clone(), session, client, timeout)))
    }

    fn monotonic(&self) -> Duration {
        now() - self.origin
    }

    fn pause(&self, time: Duration) {
        std::thread::park_timeout(time);
    }
}
