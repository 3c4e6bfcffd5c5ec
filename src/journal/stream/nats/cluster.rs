//! The servers that a URL names, and how to connect to one of them.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_nats::{ConnectError, ConnectErrorKind, ConnectOptions, ServerAddr};
use percent_encoding::percent_decode_str;

use super::api::{self, wrong_setting};
use super::calls::{Calls, Peer, Target};
use super::host::Host;
use super::login::{self, Login, Secret};
use super::session::{Session, transient};
use super::tls::{self, Tls};
use crate::base::log;
use crate::engine::now;
use crate::journal::error::StreamRefusal;
use crate::journal::stream::server_calls::{
    Attempt, Connection, Failure, PIECE_BYTES, Servers, TIMEOUT,
};

const NAME_BYTES_MAX: usize = 128;

/// It has no `Debug`, because of the secrets.
#[derive(Clone)]
pub(in crate::journal::stream) struct Cluster {
    /// The URL without user and password.
    pub(in crate::journal::stream) shown: Arc<str>,
    pub(in crate::journal::stream) login: Login,
    pub(in crate::journal::stream) tls: Tls,
    pub(in crate::journal::stream) target: Target,
    hosts: Vec<Arc<Host>>,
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

        if !consists_of(name, "-_") || name.len() > NAME_BYTES_MAX {
            return Err("needs a name of 1 to 128 letters, digits, `-` and `_`");
        }
        let host = |text| {
            let address = format!("nats://{text}").parse::<ServerAddr>().ok();
            address
                .filter(|_| consists_of(text, "-_.:[]"))
                .map(|it| Host::new(it.host(), it.port()))
        };
        let hosts = hosts.split(',').map(host).collect::<Option<_>>();

        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        Ok(Self {
            shown: format!("{scheme}://{rest}").into(),
            login: Login {
                user: (!user.is_empty()).then(|| decoded(user)),
                password: Secret::Text(decoded(password)),
                ..Login::default()
            },
            tls: Tls { is_in_url: scheme == "tls", ..Tls::default() },
            target: Target { name: name.into(), ..Target::default() },
            hosts: hosts.ok_or("has a wrong host or port")?,
            origin: now(),
        })
    }

    /// Reads the files of the login and of TLS. One that was usable before may be a pipe, or half replaced.
    fn options(&self) -> Attempt<ConnectOptions> {
        let options = self.login.add_to(ConnectOptions::new().name("mainspring"));
        let options = options.and_then(|it| self.tls.add_to(it));
        let last = &mut self.target.learned.lock().options;
        match (options, last.clone()) {
            (Ok(options), _) => Ok(last.insert(options).clone()),
            (Err(reason), None) => Err(Failure::Refused(reason)),
            (Err(reason), Some(options)) => {
                log!(WARN, cause = reason; "the connection uses what the files had before");
                Ok(options)
            }
        }
    }

    fn connect_to(&self, peer: Peer, options: ConnectOptions, timeout: Duration) -> Attempt<Calls> {
        let needs_tls = self.tls.is_required() || self.login.needs_tls(&peer.address);
        let options = if needs_tls { options.require_tls(true) } else { options.tls_optional() };
        let connected = Session::connect(&url_of(&peer), options, timeout);
        if matches!(connected, Err(Failure::Timeout)) && self.awaits_tls_first(&peer, timeout) {
            return Err(Failure::Refused(tls::awaited_first()));
        }
        let (session, client) = connected?.map_err(|error| self.explain(&peer, &error))?;

        let version = client.server_info().version;
        if version.split('.').map_while(|it| it.parse::<u32>().ok()).lt([2, 15]) {
            return Err(Failure::Refused(StreamRefusal::OldServer(
                version.escape_debug().collect(),
            )));
        }
        self.target.learned.lock().has_connected = true;
        Ok(Calls::new(self.target.clone(), peer, session, client, timeout))
    }

    /// Whether a silent server answers a handshake. Only that tells it from a frozen one.
    ///
    /// After any connect has succeeded, the settings are right, and a frozen server must not cost a second timeout.
    fn awaits_tls_first(&self, peer: &Peer, timeout: Duration) -> bool {
        if self.tls.is_first || self.target.learned.lock().has_connected {
            return false;
        }
        let tls = Tls { is_first: true, ..self.tls.clone() };
        let Ok(options) = tls.add_to(ConnectOptions::new()) else { return false };
        Session::connect(&url_of(peer), options.tls_server_name(&peer.host.name), timeout)
            .is_ok_and(|connected| connected.err().is_none_or(|error| tls::has_begun(&error)))
    }

    fn explain(&self, peer: &Peer, error: &ConnectError) -> Failure {
        let cause = error.source().unwrap_or(error);
        match error.kind() {
            ConnectErrorKind::Authentication => Failure::Refused(login::damaged_seed()),
            ConnectErrorKind::AuthorizationViolation => {
                Failure::Refused(self.login.refusal(self.tls.identity.is_some()))
            }
            ConnectErrorKind::TimedOut => Failure::Timeout,
            _ if tls::is_not_offered(error) && !self.tls.is_required() => {
                Failure::Refused(login::not_sent_in_plain())
            }
            _ => (tls::refusal_in(error).map(Failure::Refused))
                .or_else(|| api::exceeded_limit(&cause))
                .unwrap_or_else(|| {
                    transient(format_args!("{}:{}: {cause}", peer.host.name, peer.address.port()))
                }),
        }
    }
}

/// Returns the failure that stands for all addresses of a host. An address at which nothing listens says the least.
///
/// The addresses may be those of several servers, so a refusal needs most of them. A server may lack one IP version.
fn failure_of_host(failures: &[(SocketAddr, Failure)]) -> Failure {
    let is_refusal = |it: &Failure| matches!(it, Failure::Refused(_) | Failure::RefusedForNow(_));
    let weight = |(_, it): &&(_, Failure)| (is_refusal(it), matches!(it, Failure::Timeout));
    let (address, failure) = failures.iter().max_by_key(weight).expect("the host has an address");

    let alike = failures.iter().filter(|(other, _)| other.is_ipv4() == address.is_ipv4());
    let refusals = alike.clone().filter(|(_, it)| is_refusal(it)).count();
    match failure {
        Failure::Refused(reason) if 2 * refusals <= alike.count() => {
            transient(format_args!("{address}: {reason}"))
        }
        _ => failure.clone(),
    }
}

fn consists_of(text: &str, signs: &str) -> bool {
    !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || signs.contains(it))
}

fn url_of(Peer { host, address }: &Peer) -> String {
    match address {
        // A URL cannot name the interface of a link-local address.
        SocketAddr::V6(it) if it.scope_id() != 0 => format!("nats://{}:{}", host.name, it.port()),
        _ => format!("nats://{address}"),
    }
}

impl Servers for Cluster {
    fn addresses(&self) -> usize {
        self.hosts.len()
    }

    /// Gives each address of the host the whole timeout.
    fn connect(&self, address: usize, timeout: Duration) -> Attempt<Box<dyn Connection>> {
        let is_token =
            |it: &str| !it.is_empty() && !it.contains(|c: char| c <= ' ' || ".*>".contains(c));
        if !self.target.domain.as_deref().is_none_or(is_token) {
            return Err(wrong_setting("a domain is one word, without `.`, `*` and `>`"));
        }

        // The other hosts are looked up in time, since the name server may fail together with this one.
        self.hosts.iter().for_each(Host::look_up);
        let host = &self.hosts[address];
        // The client connects to an address, and the certificate has to have the name.
        let options = self.options()?.tls_server_name(&host.name);

        let mut failures = Vec::new();
        for address in host.addresses(TIMEOUT)? {
            match self.connect_to(Peer { host: host.clone(), address }, options.clone(), timeout) {
                Ok(calls) => return Ok(Box::new(calls)),
                Err(failure) => failures.push((address, failure)),
            }
            host.note_failure(address);
        }
        Err(match failure_of_host(&failures) {
            // The login service may be away, or the file of a login may be renewed late.
            Failure::Refused(reason) if self.target.learned.lock().has_connected => {
                Failure::RefusedForNow(reason)
            }
            failure => failure,
        })
    }

    fn piece_bytes(&self) -> usize {
        self.target.learned.lock().piece_bytes.unwrap_or(PIECE_BYTES)
    }

    fn monotonic(&self) -> Duration {
        now() - self.origin
    }

    fn pause(&self, time: Duration) {
        std::thread::park_timeout(time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_refuses_if_most_of_its_addresses_of_one_ip_version_do() {
        let is_refusal = |refusing: &[&str], absent: &[&str]| {
            let at = |ip: &&str| SocketAddr::new(ip.parse().unwrap(), 1);
            let refusing =
                refusing.iter().map(|ip| (at(ip), Failure::Refused(StreamRefusal::Login)));
            let failures = refusing.chain(absent.iter().map(|ip| (at(ip), Failure::Timeout)));
            matches!(failure_of_host(&Vec::from_iter(failures)), Failure::Refused(_))
        };
        assert!(is_refusal(&["127.0.0.1"], &["::1"]));
        assert!(is_refusal(&["127.0.0.1", "127.0.0.2"], &["127.0.0.3"]));
        assert!(!is_refusal(&["127.0.0.1"], &["127.0.0.2", "127.0.0.3"]));
    }
}
