//! The origins of web pages, and the hosts in them.
//!
//! Any page that a user opens can make the browser connect to the user's machine. The browser names that page in
//! `Origin`. A page can also point its own host name at another address, which shows in `Host`.

use std::net::{IpAddr, Ipv6Addr};

use tungstenite::http::Uri;
use tungstenite::http::uri::Authority;

use super::http::parse_authority;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin {
    scheme: String,
    pub(crate) host: String,
    /// None for the usual port of the scheme.
    port: Option<u16>,
}

impl Origin {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let uri: Uri = text.to_ascii_lowercase().parse().ok()?;
        let (scheme, authority) =
            (uri.scheme_str()?, parse_authority(uri.authority()?.as_str().as_bytes())?);
        let is_plain = uri.path() == "/" && !text.contains(['@', '?', '#', '*']);
        is_plain.then(|| Self::of(scheme, &authority))
    }

    /// Whether a browser can send this origin. No page has the scheme of a WebSocket, and a file's origin is `null`.
    #[allow(dead_code, reason = "only the listener of a tree checks its settings so")]
    pub(crate) fn is_of_page(&self) -> bool {
        !matches!(&*self.scheme, "ws" | "wss" | "file") && parse_host(&self.host).is_some()
    }

    /// Whether this is the origin of a listener under the name `host`, or listener and page are both on the loopback.
    pub(crate) fn is_own(&self, host: Option<&Authority>, is_listener_loopback: bool) -> bool {
        is_listener_loopback && is_loopback(&self.host)
            || host.is_some_and(|host| Self::of(&self.scheme, host) == *self)
    }

    fn of(scheme: &str, authority: &Authority) -> Self {
        let usual = if scheme == "https" { 443 } else { 80 };
        let port = authority.port_u16().filter(|port| *port != usual);
        Self { scheme: scheme.to_owned(), host: host_of(authority), port }
    }
}

/// Returns a host in the form in which it is compared. None if no request can have it.
pub(crate) fn parse_host(text: &str) -> Option<String> {
    let bare = text.strip_circumfix('[', ']').unwrap_or(text);
    let is_label = |label: &str| {
        !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    let is_name = text.trim_suffix('.').split('.').all(is_label);
    (is_name || bare.parse::<Ipv6Addr>().is_ok()).then(|| bare.to_ascii_lowercase())
}

pub(crate) fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.ends_with(".localhost")
        || host.parse().is_ok_and(|address: IpAddr| address.to_canonical().is_loopback())
}

/// Returns the host in lower case, and without the brackets of an IPv6 address.
pub(crate) fn host_of(authority: &Authority) -> String {
    authority.host().trim_matches(['[', ']']).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::Origin;

    #[test]
    fn an_origin_has_no_path_and_no_pattern() {
        for text in ["example.org", "https://example.org/page", "https://*.example.org", "*"] {
            assert_eq!(Origin::parse(text), None, "{text}");
        }
    }
}
