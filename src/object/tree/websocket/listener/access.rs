//! Which requests and clients a listener admits.
//!
//! Any page that a user opens can make the browser connect to the user's machine. The browser names that page in
//! `Origin`. A page can also point its own host name at a loopback address, which shows in `Host`.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use tungstenite::http::Uri;
use tungstenite::http::uri::Authority;

use crate::base::http::parse_authority;
use crate::object::tree::reason::CloseReason;
use crate::object::tree::rights::Rights;
use crate::object::tree::websocket::token::{Digest, Pass, Tokens};
use crate::object::tree::websocket::url::host_of;

/// The origins and hosts that are allowed beyond the usual ones.
#[derive(Debug, Default)]
pub(super) struct Sites {
    pub(super) is_loopback: bool,
    pub(super) origins: BTreeSet<Origin>,
    /// In lower case.
    pub(super) hosts: BTreeSet<String>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    scheme: String,
    host: String,
    /// None for the usual port of the scheme.
    port: Option<u16>,
}

impl Origin {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let uri: Uri = text.to_ascii_lowercase().parse().ok()?;
        let (scheme, authority) =
            (uri.scheme_str()?, parse_authority(uri.authority()?.as_str().as_bytes())?);
        let is_plain = uri.path() == "/" && !text.contains(['@', '?', '#', '*']);
        is_plain.then(|| Self::of(scheme, &authority))
    }

    /// Whether a browser can send this origin. No page has the scheme of a WebSocket, and a file's origin is `null`.
    pub(super) fn is_of_page(&self) -> bool {
        !matches!(&*self.scheme, "ws" | "wss" | "file") && parse_host(&self.host).is_some()
    }

    fn of(scheme: &str, authority: &Authority) -> Self {
        let usual = if scheme == "https" { 443 } else { 80 };
        let port = authority.port_u16().filter(|port| *port != usual);
        Self { scheme: scheme.to_owned(), host: host_of(authority), port }
    }
}

impl Sites {
    /// Checks the host of a request, and its headers `Origin`, which only browsers send. Returns what is refused.
    pub(super) fn check(
        &self,
        authority: Option<&Authority>,
        origins: &[&str],
    ) -> Result<(), String> {
        let host = authority.map(host_of).unwrap_or_default();
        if self.is_loopback && !self.allows_host(&host) {
            return Err(format!("the host {host:?} is not allowed"));
        }

        let is_allowed = |origin: Origin| {
            self.origins.contains(&origin)
                || self.is_loopback && is_loopback(&origin.host)
                || authority.is_some_and(|own| Origin::of(&origin.scheme, own) == origin)
        };
        match origins.iter().find(|text| !Origin::parse(text).is_some_and(is_allowed)) {
            None => Ok(()),
            Some(text) => Err(format!("the origin {text:?} is not allowed")),
        }
    }

    fn allows_host(&self, host: &str) -> bool {
        is_loopback(host)
            || self.hosts.contains(host)
            || self.origins.iter().any(|origin| origin.host == host)
    }
}

/// Returns a host in the form in which it is compared. None if no request can have it.
pub(super) fn parse_host(text: &str) -> Option<String> {
    let bare = text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(text);
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    let is_name = text.strip_suffix('.').unwrap_or(text).split('.').all(is_label);
    (is_name || bare.parse::<Ipv6Addr>().is_ok()).then(|| bare.to_ascii_lowercase())
}

fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.ends_with(".localhost")
        || host.parse().is_ok_and(|address: IpAddr| address.to_canonical().is_loopback())
}

/// Who gets which rights.
#[derive(Clone, Debug, Default)]
pub(super) struct Access {
    pub(super) tokens: Option<Tokens>,
    /// The rights of a client without a token.
    pub(super) open: Option<Rights>,
    /// Such a client may see the other clients.
    pub(super) shows_clients: bool,
}

impl Access {
    /// A listener without tokens ignores the one that a client shows.
    pub(super) fn admit(&self, token: Option<&Digest>) -> Result<Pass, CloseReason> {
        let hides_clients = self.open.is_some() && !self.shows_clients;
        let anonymous = |rights| Ok(Pass { token_name: None, rights, hides_clients });
        match (&self.tokens, token, &self.open) {
            (Some(tokens), Some(token), _) => {
                tokens.find(token).cloned().ok_or(CloseReason::WrongToken)
            }
            (_, _, Some(rights)) => anonymous(rights.clone()),
            (Some(_), None, None) => Err(CloseReason::NoToken),
            // Only a loopback listener starts so.
            (None, _, None) => anonymous(Rights::all()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Origin, Sites};

    #[test]
    fn a_listener_beyond_loopback_allows_its_own_origin_and_the_listed_ones() {
        let origins = [Origin::parse("https://App.example:443/").unwrap()].into();
        let sites = Sites { origins, ..Sites::default() };
        let own = "router.example:3001".parse().unwrap();
        let allows = |origin: Option<&str>| sites.check(Some(&own), origin.as_slice()).is_ok();

        assert!(allows(None) && allows(Some("http://router.example:3001")));
        assert!(allows(Some("https://app.example")));
        for foreign in
            ["http://router.example", "http://app.example", "http://localhost", "null", ""]
        {
            assert!(!allows(Some(foreign)), "{foreign}");
        }
    }

    #[test]
    fn an_origin_has_no_path_and_no_pattern() {
        for text in ["example.org", "https://example.org/page", "https://*.example.org", "*"] {
            assert_eq!(Origin::parse(text), None, "{text}");
        }
    }
}
