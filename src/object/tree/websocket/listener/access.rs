//! Which requests and clients a listener admits. `base::origin` says why origins and hosts are checked.

use std::collections::BTreeSet;

use tungstenite::http::uri::Authority;

use crate::base::origin::{Origin, host_of, is_loopback};
use crate::object::tree::reason::CloseReason;
use crate::object::tree::rights::Rights;
use crate::object::tree::websocket::token::{Digest, Pass, Tokens};

/// The origins and hosts that are allowed beyond the usual ones.
#[derive(Debug, Default)]
pub(super) struct Sites {
    pub(super) is_loopback: bool,
    pub(super) origins: BTreeSet<Origin>,
    /// In lower case.
    pub(super) hosts: BTreeSet<String>,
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
            self.origins.contains(&origin) || origin.is_own(authority, self.is_loopback)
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

/// Which clients get which rights.
#[derive(Clone, Debug, Default)]
pub(super) struct Access {
    pub(super) tokens: Option<Tokens>,
    /// The rights of a client without a token.
    pub(super) open: Option<Rights>,
    /// Such a client may see the other clients.
    pub(super) shows_clients: bool,
}

impl Access {
    /// Whether the program has said nothing about rights. That suffices only for a lone exchange on the loopback.
    pub(super) fn is_unset(&self) -> bool {
        self.tokens.is_none() && self.open.is_none()
    }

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
}
