//! `Url`: `ws://host:port/path` or `wss://…`, without any part in which a secret could stand.

use tungstenite::http::Uri;

use super::error::WebsocketError;
use crate::base::origin::host_of;

#[derive(Clone, Debug)]
pub(super) struct Url {
    pub(super) uri: Uri,
    pub(super) has_tls: bool,
    /// An IPv6 address has no brackets here.
    pub(super) host: String,
    pub(super) port: u16,
}

impl Url {
    pub(super) fn parse(text: &str) -> Result<Self, WebsocketError> {
        let form = || WebsocketError::Url("must have the form ws://host:port or wss://host:port");
        if text.contains(['@', '?', '#']) {
            return Err(WebsocketError::Url(
                "must have no user, query or fragment: a token and other settings are given apart",
            ));
        }
        let uri: Uri = text.parse().map_err(|_| form())?;
        let (has_tls, usual_port) = match uri.scheme_str() {
            Some("ws") => (false, 80),
            Some("wss") => (true, 443),
            _ => return Err(form()),
        };
        let authority = uri.authority().ok_or_else(form)?;
        let port = match &authority.as_str()[authority.host().len()..] {
            "" => usual_port,
            _ => authority.port_u16().ok_or(WebsocketError::Url("must have a port up to 65535"))?,
        };
        let host = Some(host_of(authority)).filter(|host| !host.is_empty()).ok_or_else(form)?;
        Ok(Self { uri, has_tls, host, port })
    }
}

#[cfg(test)]
mod tests {
    use super::Url;

    #[test]
    fn a_url_has_a_host_and_perhaps_a_port() {
        let parts = |text| Url::parse(text).map(|url| (url.has_tls, url.host, url.port)).ok();
        assert_eq!(parts("ws://A.example/live"), Some((false, "a.example".into(), 80)));
        assert_eq!(parts("wss://[::1]:3001"), Some((true, "::1".into(), 3001)));
        assert_eq!(parts("wss://a"), Some((true, "a".into(), 443)));
        for text in
            ["", "a:1", "http://a", "ws://", "ws://:1", "ws://a:", "ws://a:65536", "ws://a b"]
        {
            assert_eq!(parts(text), None, "{text}");
        }
    }

    #[test]
    fn no_error_repeats_a_secret() {
        for text in ["ws://me:hush@a", "ws://a/?token=hush", "ws://a#hush", "hush"] {
            assert!(!Url::parse(text).unwrap_err().to_string().contains("hush"));
        }
    }
}
