//! What users say of a stream: where it is, how to log in, and how long to wait.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::nats::{Cluster, KeyFile, Secret};
use super::server_calls::Servers;
use crate::journal::error::{Error, Result, StreamRefusal};
use crate::journal::files::ThreadStart;

const LEASE_MIN: Duration = Duration::from_millis(100);
const LEASE_MAX: Duration = Duration::from_secs(86_400);

/// Names a stream of NATS JetStream that holds a journal. [The manual](crate::manual::standby) has a whole program.
///
/// It has settings, and no connection. No text that is made of it shows a secret. Each new connection reads the files
/// of the login and of TLS again, so you can replace them while a program runs. If they have become unusable, it takes
/// what they had before. A takeover and a prune need a second connection for a moment.
///
/// ```
/// use std::time::Duration;
///
/// use mainspring::journal::Stream;
///
/// let password = std::env::var("BOOK_PASSWORD").unwrap_or_default();
/// let stream = Stream::at("tls://one,two,three/book")?.user("matcher", password).lease(Duration::from_secs(10));
/// assert_eq!(stream.to_string(), "tls://one,two,three/book");
/// # Ok::<(), mainspring::journal::Error>(())
/// ```
#[derive(Clone)]
pub struct Stream {
    cluster: Cluster,
    simulated: Option<Arc<dyn Servers>>,
    pub(super) lease: Duration,
    pub(super) patience: Duration,
    pub(super) monitors: Vec<String>,
    pub(super) trusts_sync: bool,
    pub(super) thread_start: Option<ThreadStart>,
}

impl Stream {
    /// Names a stream by a URL: `nats://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...]/NAME`, or with `tls://`.
    ///
    /// List each server, since no other one is tried. One host may have the addresses of several servers. The port is
    /// 4222 by default. The name has up to 128 letters, digits, `-` and `_`.
    ///
    /// # Errors
    ///
    /// [`Stream`](Error::Stream) with [`StreamRefusal::Url`].
    pub fn at(url: &str) -> Result<Self> {
        // A wrong URL is not repeated, since any part of it may be a password.
        let wrong = |fault| Error::Stream { stream: "".into(), reason: StreamRefusal::Url(fault) };
        Ok(Self {
            cluster: Cluster::parse(url).map_err(wrong)?,
            simulated: None,
            lease: Duration::from_secs(5),
            patience: Duration::from_secs(60),
            monitors: Vec::new(),
            trusts_sync: false,
            thread_start: None,
        })
    }

    /// Puts a simulation in the place of the servers.
    #[doc(hidden)] // for tests
    pub fn simulated(self, servers: impl Servers + 'static) -> Self {
        Self { simulated: Some(Arc::new(servers)), trusts_sync: true, ..self }
    }

    /// Sets for how long this process may be silent as the writer before a standby takes over: 5 s by default.
    ///
    /// It is kept between 100 ms and a day. A short lease loses no record. But a writer needs one to three seconds to
    /// leave a frozen server, so a shorter lease than the default causes needless takeovers.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Self { lease: lease.clamp(LEASE_MIN, LEASE_MAX), ..self }
    }

    /// Sets for how long a failed request is tried again before [`Unreachable`](Error::Unreachable): 60 s by default.
    ///
    /// An election among the servers takes up to 10 s. A login or a certificate that has worked is tried for so long,
    /// too, before its refusal counts. A mirror that has caught up once tries for ever.
    #[must_use]
    pub fn patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Sets the user and the password, in place of those in the URL.
    #[must_use]
    pub fn user(mut self, user: impl Into<String>, password: impl Into<String>) -> Self {
        self.cluster.login.user = Some(user.into());
        self.password(password)
    }

    /// Sets the password for the user in the URL.
    #[must_use]
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.cluster.login.password = Secret::Text(password.into());
        self
    }

    /// Takes the password for the user in the URL from the first line of a file.
    #[must_use]
    pub fn password_file(mut self, file: impl AsRef<Path>) -> Self {
        self.cluster.login.password = Secret::File(absolute(file));
        self
    }

    /// Logs in with a token.
    #[must_use]
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.cluster.login.token = Some(Secret::Text(token.into()));
        self
    }

    /// Logs in with the token in the first line of a file.
    #[must_use]
    pub fn token_file(mut self, file: impl AsRef<Path>) -> Self {
        self.cluster.login.token = Some(Secret::File(absolute(file)));
        self
    }

    /// Allows a password or a token to reach another machine without TLS. The network can read it then.
    ///
    /// Otherwise a login with such a secret requires TLS, unless the server has a loopback address.
    #[must_use]
    pub fn plain_login(mut self) -> Self {
        self.cluster.login.may_be_plain = true;
        self
    }

    /// Logs in with the NKey of a user. The file has its seed, which begins with `SU`.
    #[must_use]
    pub fn nkey_file(mut self, file: impl AsRef<Path>) -> Self {
        self.cluster.login.key = Some(KeyFile::Nkey(absolute(file)));
        self
    }

    /// Logs in with a `.creds` file, which has a user's JWT and its seed.
    #[must_use]
    pub fn credentials_file(mut self, file: impl AsRef<Path>) -> Self {
        self.cluster.login.key = Some(KeyFile::Credentials(absolute(file)));
        self
    }

    /// Requires TLS, and trusts the certificates of this PEM file in place of the system's.
    ///
    /// If a file in the system's store is unusable, the connection takes the process's default provider of rustls, and
    /// installs one if there is none. The file must then have the authority, and not the server's own certificate.
    #[must_use]
    pub fn root_certificate(mut self, file: impl AsRef<Path>) -> Self {
        self.cluster.tls.roots = Some(absolute(file));
        self
    }

    /// Requires TLS, and shows the servers a certificate. The PEM files have its chain, and its private key.
    #[must_use]
    pub fn client_certificate(mut self, chain: impl AsRef<Path>, key: impl AsRef<Path>) -> Self {
        self.cluster.tls.identity = Some((absolute(chain), absolute(key)));
        self
    }

    /// Requires TLS, and begins it before the server's first line. Servers with `handshake_first` need that.
    #[must_use]
    pub fn tls_first(mut self) -> Self {
        self.cluster.tls.is_first = true;
        self
    }

    /// Names the JetStream domain of the stream's servers, for a URL that leads to a leaf node.
    #[must_use]
    pub fn domain(mut self, domain: impl Into<String>) -> Self {
        self.cluster.target.domain = Some(domain.into());
        self
    }

    /// Has [`create`](Self::create) limit the stream to so many bytes on each server. Some accounts demand that.
    ///
    /// A stream that reaches its limit drops nothing, and ends its writer with [`StreamRefusal::Full`]. `create` fails
    /// with that, too, if the journal exceeds the limit, or the limit exceeds the servers' free space. A stream that
    /// exists keeps its limit, also if its upload is not finished.
    #[must_use]
    pub fn max_bytes(mut self, bytes: u64) -> Self {
        self.cluster.target.bytes_max = Some(bytes);
        self
    }

    /// Has [`create`](Self::create) check that the servers sync each message. Give the address of each server's setting
    /// `http`, as `HOST:PORT`.
    #[must_use]
    pub fn monitors<S: Into<String>>(self, addresses: impl IntoIterator<Item = S>) -> Self {
        Self { monitors: addresses.into_iter().map(Into::into).collect(), ..self }
    }

    /// Tells [`create`](Self::create) that each server has `sync_interval: always`, so that it needs no
    /// [monitoring addresses](Self::monitors). If that is wrong, a loss of power can take confirmed records.
    #[must_use]
    pub fn trust_sync(self) -> Self {
        Self { trusts_sync: true, ..self }
    }

    /// Runs a closure at the start of each thread of a mirror, of its readers, and of the journal that it becomes.
    ///
    /// [`Builder::on_thread_start`](crate::journal::Builder::on_thread_start) lists the threads. The closure does not
    /// run on `mainspring-lookup`, which only waits for the name server.
    #[must_use]
    pub fn on_thread_start(self, start: impl Fn() + Send + Sync + 'static) -> Self {
        Self { thread_start: Some(Arc::new(start)), ..self }
    }

    pub(super) fn servers(&self) -> &dyn Servers {
        self.simulated.as_deref().unwrap_or(&self.cluster)
    }

    /// Separates this value from its clones, which may have other logins or domains.
    pub(super) fn forget_servers(&mut self) {
        self.cluster.target.learned = Arc::default();
    }

    pub(super) fn refused(&self, reason: StreamRefusal) -> Error {
        Error::Stream { stream: self.cluster.shown.clone(), reason }
    }

    pub(super) fn unreachable(&self, cause: String) -> Error {
        Error::Unreachable { stream: self.cluster.shown.clone(), cause }
    }
}

/// A file stays the same if the process changes its directory.
fn absolute(file: impl AsRef<Path>) -> PathBuf {
    std::path::absolute(&file).unwrap_or_else(|_| file.as_ref().into())
}

impl fmt::Display for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cluster.shown)
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream")
            .field("url", &self.cluster.shown)
            .field("lease", &self.lease)
            .field("patience", &self.patience)
            .finish_non_exhaustive()
    }
}
