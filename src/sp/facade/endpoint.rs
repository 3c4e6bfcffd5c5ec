//! From a URL to an endpoint.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::sp::core::{Origin, Port, Shared, Side};
use crate::sp::error::Error;
use crate::sp::transport::{Setup, Transport};

/// A URL at which a socket listens, or to which it stays connected. Dropping this handle does not close the endpoint.
///
/// ```
/// # use mainspring::sp::*;
/// # let mut session = Session::new()?;
/// let socket = session.create_socket::<Pull>()?;
/// let endpoint = socket.bind("inproc://door")?;
/// std::assert_matches!(socket.bind(endpoint.url()), Err(Error::AddressInUse(_)));
///
/// endpoint.close();
/// socket.bind("inproc://door")?; // the name is free again
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Endpoint {
    socket: Arc<Shared>,
    origin: Arc<Origin>,
}

impl Endpoint {
    /// Returns the URL. After a bind to port 0, it has the port that the system chose.
    pub fn url(&self) -> &str {
        &self.origin.url
    }

    /// Stops listening or reconnecting at once. The endpoint's pipes linger in the background.
    pub fn close(self) {
        self.socket.with(|core| core.close_endpoint(self.origin.key));
    }
}

/// The transports of a session, by scheme.
#[derive(Default)]
pub(super) struct Transports(pub(super) BTreeMap<String, Box<dyn Transport>>);

impl Transports {
    pub(super) fn open(
        &self,
        socket: &Arc<Shared>,
        url: &str,
        side: Side,
    ) -> Result<Endpoint, Error> {
        let known = url.split_once("://").filter(|(scheme, _)| self.0.contains_key(*scheme));
        let Some((scheme, address)) = known else {
            let reason = format!("the URL must begin with one of {self:?}");
            return Err(Error::BadUrl { url: url.to_owned(), reason });
        };
        let (kind, options, watcher) =
            socket.with(|core| (core.protocol.kind(), core.step.options.clone(), core.watcher()));
        let setup = Setup { kind, options: &options, watcher: &watcher };
        let connector = match side {
            Side::Listener => self.0[scheme].bind(address, setup),
            Side::Dialer => self.0[scheme].connect(address, setup),
        };
        let connector = connector.map_err(|error| Error::of_endpoint(url, error))?;
        let url = format!("{scheme}://{}", connector.address().as_deref().unwrap_or(address));
        let origin = Arc::new(Origin { key: watcher.key, url, options });
        let port = Port::new(side, connector, watcher, Arc::clone(&origin));
        socket.with(|core| core.add_endpoint(port))?;
        Ok(Endpoint { socket: Arc::clone(socket), origin })
    }
}

impl fmt::Debug for Transports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schemes: Vec<_> = self.0.keys().map(|scheme| format!("{scheme}://")).collect();
        f.write_str(&schemes.join(", "))
    }
}
