//! The certificates that a session shows, and those that it accepts.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::{ClientConfig, ServerConfig};

use super::traits::bad_address;
use crate::base::tls::Certificates;
use crate::sp::error::Error;

/// The certificates for `tls+tcp://` and `wss://`, which use TLS 1.2 or 1.3.
///
/// Binding needs an [identity](Self::identity), and connecting needs [trust](Self::trust). With both, the two sides
/// authenticate each other.
///
/// A TLS session is never resumed, so each connection checks the certificates and their dates.
///
/// ```
/// use mainspring::sp::{Pull, Push, Session, Tls};
///
/// # let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
/// # let (certificate, key) = (made.cert.pem().into_bytes(), made.signing_key.serialize_pem().into_bytes());
/// let mut server = Session::builder().tls(Tls::default().identity(&certificate, &key)?).build()?;
/// let mut client = Session::builder().tls(Tls::default().trust(&certificate)?).build()?;
/// let (mut push, mut pull) = (client.create_socket::<Push>()?, server.create_socket::<Pull>()?);
/// push.connect(pull.bind("tls+tcp://127.0.0.1:0")?.url())?;
///
/// push.send("confidential")?;
/// assert_eq!(pull.recv()?.body, "confidential");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Tls(Arc<Mutex<Certificates>>);

impl Tls {
    /// Sets the certificate chain that peers are shown, and its private key. Both are PEM.
    ///
    /// # Errors
    ///
    /// [`Error::Tls`] if one cannot be read, or if the key is not the certificate's.
    pub fn identity(self, chain: &[u8], key: &[u8]) -> Result<Self, Error> {
        self.changed(|certificates| certificates.set_identity(chain, key))
    }

    /// Adds authorities, as PEM. Every peer must show a certificate from one of them, also a peer that connects.
    ///
    /// A peer may also show a self-signed certificate that is itself trusted. Its dates are checked, and so is the
    /// name of a listener. A certificate that an authority has issued needs trust in that authority.
    ///
    /// # Errors
    ///
    /// [`Error::Tls`] if the text has no certificate, or a bad one.
    pub fn trust(self, authorities: &[u8]) -> Result<Self, Error> {
        self.changed(|certificates| certificates.trust(authorities))
    }

    /// Replaces the certificates of this value and its clones, for the new connections of all endpoints that use them.
    ///
    /// To renew a certificate, give the session a clone, and keep this value. Open connections stay.
    ///
    /// # Errors
    ///
    /// [`Error::Tls`] if that would remove the identity or all trust: a listener without trust would admit any peer.
    pub fn replace(&self, new: &Self) -> Result<(), Error> {
        let new = new.0.lock().clone();
        let mut own = self.0.lock();
        if !new.can_replace(&own) {
            return Err(Error::Tls("a replacement cannot remove the identity or the trust".into()));
        }
        *own = new;
        Ok(())
    }

    /// Returns a changed copy. The clones of this value stay as they are.
    fn changed(
        &self,
        change: impl FnOnce(&mut Certificates) -> Result<(), String>,
    ) -> Result<Self, Error> {
        let mut certificates = self.0.lock().clone();
        change(&mut certificates).map_err(Error::Tls)?;
        Ok(Self(Arc::new(Mutex::new(certificates))))
    }

    pub(super) fn client(&self) -> io::Result<Arc<ClientConfig>> {
        let missing = || bad_address("connecting with TLS needs a trusted authority");
        self.0.lock().client()?.ok_or_else(missing)
    }

    pub(super) fn server(&self) -> io::Result<Arc<ServerConfig>> {
        let missing = || bad_address("binding with TLS needs a certificate and its key");
        self.0.lock().server()?.ok_or_else(missing)
    }
}
