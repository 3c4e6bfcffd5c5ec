//! Which requests and clients a listener admits.
//!
//! Any page that a user opens can make the browser connect to the user's machine. The browser names that page in
//! `Origin`. A page can also point its own host name at a loopback address, which shows in `Host`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use tokio_tungstenite::tungstenite::http::Uri;
use tokio_tungstenite::tungstenite::http::uri::Authority;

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
        let (scheme, authority) = (uri.scheme_str()?, uri.authority()?);
        let is_plain = uri.path() == "/" && !text.contains(['@', '?', '#', '*']);
        is_plain.then(|| Self::of(scheme, authority))
    }

    fn of(scheme: &str, authority: &Authority) -> Self {
        let usual = if scheme == "https" { 443 } else { 80 };
        let port = authority.port_u16().filter(|port| *port != usual);
        Self { scheme: scheme.to_owned(), host: host_of(authority), port }
    }
}

impl Sites {
    /// Checks the headers `Host` and `Origin`. Returns what is refused. Only browsers send an origin.
    pub(super) fn check(&self, host: Option<&str>, origin: Option<&str>) -> Result<(), String> {
        let authority = host.and_then(|host| host.parse::<Authority>().ok());
        if self.is_loopback && !authority.as_ref().is_some_and(|it| self.allows_host(&host_of(it)))
        {
            return Err(format!("the host {:?} is not allowed", host.unwrap_or_default()));
        }

        let Some(text) = origin else { return Ok(()) };
        let is_allowed = |origin: Origin| {
            self.origins.contains(&origin)
                || self.is_loopback && is_loopback(&origin.host)
                || authority.is_some_and(|own| Origin::of(&origin.scheme, &own) == origin)
        };
        match Origin::parse(text).is_some_and(is_allowed) {
            true => Ok(()),
            false => Err(format!("the origin {text:?} is not allowed")),
        }
    }

    fn allows_host(&self, host: &str) -> bool {
        is_loopback(host)
            || self.hosts.contains(host)
            || self.origins.iter().any(|origin| origin.host == host)
    }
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
}

impl Access {
    /// A listener without tokens ignores the one that a client shows.
    pub(super) fn admit(&self, token: Option<&Digest>) -> Result<Pass, CloseReason> {
        let anonymous = |rights| Ok(Pass { token_name: None, rights });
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
        let allows = |origin| sites.check(Some("router.example:3001"), origin).is_ok();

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
