//! `Builder`: the settings of a node, and its start.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use quinn::{
    AsyncUdpSocket, Endpoint, EndpointConfig, IdleTimeout, TokioRuntime, TransportConfig, VarInt,
};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};

use super::access::{
    CertificateFiles, Credentials, CredentialsError, Home, HomeError, Secret, default_folder,
};
use super::connect::socket::{
    Socket, bind, check_address, default_address, reachable_address, resolve,
};
use super::connect::{accept, dial_members, keep_joined};
use super::core::{Core, Limits};
use super::event::Feed;
use super::gossip::Gossip;
use super::identity::{Contact, NAME_MAX, NodeId, is_name};
use super::peers::Peers;
use super::registry::Registry;
use crate::Engine;
use crate::cluster::{Config, Membership};

/// How many bytes of one subscription may be on their way: what a stuck subscriber can hold in the memory of its node.
pub(super) const STREAM_WINDOW: u32 = 256 << 10;
/// How many streams another node may have here beside its subscriptions: questions, and subscriptions that are refused.
const OTHER_STREAMS: u32 = 64;

/// The settings of a new node. Created by [`Node::builder`](super::Node::builder).
///
/// Without any, the nodes of one user find each other on the loopback interface.
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    name: Option<String>,
    cluster: String,
    listen: Option<String>,
    advertise: Option<String>,
    join: Vec<String>,
    identity: Option<Identity>,
    home: Option<PathBuf>,
    runtime: Option<Handle>,
    membership: Config,
    limits: Limits,
    idle_timeout: Duration,
    simulation: Option<Simulation>,
}

/// What a test supplies in place of the system's network and calendar.
#[derive(Clone, Debug)]
struct Simulation {
    socket: Arc<dyn AsyncUdpSocket>,
    life: u64,
}

// A `Builder` can cross `catch_unwind`, which the trait object would forbid.
impl std::panic::UnwindSafe for Simulation {}
impl std::panic::RefUnwindSafe for Simulation {}

/// What shows that the node belongs to the cluster.
#[derive(Clone, Debug)]
enum Identity {
    Secret(Secret),
    Files(CertificateFiles),
}

/// Why a node has not started.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// The name of the node or of the cluster is empty, longer than 40 bytes, or has control characters.
    Name(String),
    /// An address is none, or cannot be used.
    Address {
        /// The address, as it was given.
        address: String,
        /// What is wrong with it.
        error: io::Error,
    },
    /// The node is to listen to other machines, and has neither a secret nor certificates.
    NoSecret {
        /// Where it is to listen.
        address: SocketAddr,
    },
    /// A file or folder cannot be used.
    File {
        /// Its path.
        path: PathBuf,
        /// What is wrong with it.
        error: io::Error,
    },
    /// The certificates cannot be used.
    Certificate(String),
    /// The system has no folder for the state of programs: `HOME` is not set.
    NoHome,
    /// The thread of the node could not be started.
    Thread(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(
                f,
                "{name:?} cannot be a name: that has 1 to {NAME_MAX} bytes, and no control characters"
            ),
            Self::Address { address, error } => {
                write!(f, "the address {address:?} cannot be used: {error}")
            }
            Self::NoSecret { address } => write!(
                f,
                "a node at {address} can be reached from other machines, so it needs a secret or certificates; \
                 `mainspring secret` makes a secret"
            ),
            Self::File { path, error } => write!(f, "{}: {error}", path.display()),
            Self::Certificate(error) => write!(f, "the certificates cannot be used: {error}"),
            Self::NoHome => f.write_str(
                "there is no folder in which the nodes of this user find each other: set HOME, or name a folder",
            ),
            Self::Thread(error) => write!(f, "the node's thread could not be started: {error}"),
        }
    }
}

impl std::error::Error for StartError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Address { error, .. } | Self::File { error, .. } | Self::Thread(error) => {
                Some(error)
            }
            _ => None,
        }
    }
}

impl From<HomeError> for StartError {
    fn from(HomeError { path, error }: HomeError) -> Self {
        Self::File { path, error }
    }
}

impl From<CredentialsError> for StartError {
    fn from(error: CredentialsError) -> Self {
        match error {
            CredentialsError::File(path, error) => {
                Self::File { path, error: io::Error::new(io::ErrorKind::InvalidData, error) }
            }
            CredentialsError::Invalid(error) => Self::Certificate(error),
        }
    }
}

impl Builder {
    pub(super) fn new() -> Self {
        Self {
            name: None,
            cluster: "default".to_owned(),
            listen: None,
            advertise: None,
            join: Vec::new(),
            identity: None,
            home: None,
            runtime: None,
            membership: Config::lan(),
            limits: Limits { subscriptions: 128, unhandled_bytes: 1 << 20 },
            idle_timeout: Duration::from_secs(15),
            simulation: None,
        }
    }

    /// Sets the name of the node: a random one by default.
    ///
    /// A node that starts again under its name replaces its earlier run. As long as that one answers, the new one is
    /// refused.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Sets the name of the cluster: `default` by default. Nodes of clusters with different names refuse each other.
    pub fn cluster(mut self, name: impl Into<String>) -> Self {
        self.cluster = name.into();
        self
    }

    /// Sets the address at which the node listens, such as `0.0.0.0:7001`.
    ///
    /// By default it is a free port of the loopback interface, or of all interfaces if the node [joins](Self::join) one
    /// on another machine.
    ///
    /// Beyond the loopback interface, the node needs a [secret](Self::secret) or [certificates](Self::certificates).
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.listen = Some(address.into());
        self
    }

    /// Sets the address at which the other nodes reach this one, if that is another one: in a container, or behind
    /// address translation.
    ///
    /// By default it is the address at which the node listens. If that is `0.0.0.0` or `[::]`, it is the one from which
    /// this machine would send to the first node to join, or to the internet.
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.advertise = Some(address.into());
        self
    }

    /// Adds addresses of other nodes, such as `10.0.0.2:7001` or `orders.example.org:7001`. One that answers is enough.
    ///
    /// The node tries them for as long as it runs, so the nodes of a cluster can start in any order. Its own address
    /// among them does no harm.
    pub fn join<A: Into<String>>(mut self, addresses: impl IntoIterator<Item = A>) -> Self {
        self.join.extend(addresses.into_iter().map(Into::into));
        self
    }

    /// Sets the secret of the cluster. Only nodes with the same one can connect.
    pub fn secret(mut self, secret: Secret) -> Self {
        self.identity = Some(Identity::Secret(secret));
        self
    }

    /// Sets certificates in place of a secret, as files in the PEM format: that of this node, its key, and the
    /// authorities that have signed those of the other nodes.
    ///
    /// The names in the certificates do not matter. Each of them must be valid for clients and for servers.
    pub fn certificates(
        mut self,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
        authority: impl Into<PathBuf>,
    ) -> Self {
        let (certificate, key, authority) = (certificate.into(), key.into(), authority.into());
        self.identity = Some(Identity::Files(CertificateFiles { certificate, key, authority }));
        self
    }

    /// Sets the folder in which the nodes of one user find each other, if they have neither secret nor certificates.
    ///
    /// By default it is `mainspring` in `$XDG_STATE_HOME`, or in `~/.local/state`.
    pub fn home(mut self, folder: impl Into<PathBuf>) -> Self {
        self.home = Some(folder.into());
        self
    }

    /// Runs the node in this runtime, whose timers and I/O must be enabled. By default it has a thread of its own.
    ///
    /// A program whose tasks send and receive in the same runtime saves a switch between threads for each message.
    pub fn runtime(mut self, runtime: Handle) -> Self {
        self.runtime = Some(runtime);
        self
    }

    /// Sets how nodes watch each other: [`Config::lan`] by default. The name of the cluster is this builder's.
    pub fn membership(mut self, config: Config) -> Self {
        self.membership = config;
        self
    }

    /// Sets how many subscriptions each other node may have at this one: 128 by default, and 1 to 10,000.
    pub fn subscriptions_max(mut self, subscriptions: usize) -> Self {
        self.limits.subscriptions = subscriptions.clamp(1, 10_000);
        self
    }

    /// Sets how many bytes the node keeps for each subscriber on another node until it has handled them: 1 MiB by
    /// default.
    ///
    /// A subscriber that is further behind applies backpressure. More bytes help where round trips take long.
    pub fn unhandled_max(mut self, bytes: usize) -> Self {
        self.limits.unhandled_bytes = bytes.max(1);
        self
    }

    /// Sets how long a connection may be silent before the node opens another one: 15 seconds by default.
    ///
    /// The shorter time of the two nodes counts. Each of them breaks the silence three times in that time.
    pub fn idle_timeout(mut self, time: Duration) -> Self {
        self.idle_timeout = time.clamp(Duration::from_millis(100), Duration::from_secs(3600));
        self
    }

    /// Runs the node on a socket of a simulated network, with `life` as the number of its run.
    #[doc(hidden)] // for tests
    pub fn simulated(mut self, socket: Arc<dyn AsyncUdpSocket>, life: u64) -> Self {
        self.simulation = Some(Simulation { socket, life });
        self
    }

    /// Starts the node. Its messages get their numbers from `engine`.
    ///
    /// The call does not wait for other nodes.
    ///
    /// # Errors
    ///
    /// If a setting is invalid, or something is missing: see [`StartError`].
    pub fn start(self, engine: &Engine) -> Result<super::Node, StartError> {
        let Self { name, cluster, listen, advertise, join, identity, home, .. } = self;
        let name = name.unwrap_or_else(random_name);
        if let Some(invalid) = [&name, &cluster].into_iter().find(|name| !is_name(name)) {
            return Err(StartError::Name(invalid.clone()));
        }
        for address in &join {
            check_address(address).map_err(invalid_address(address))?;
        }
        let listen = listen.unwrap_or_else(|| default_address(&join).to_owned());
        let bound = match &self.simulation {
            Some(Simulation { socket, .. }) => {
                socket.local_addr().map(|address| (Socket::Simulated(socket.clone()), address))
            }
            None => bind(&listen),
        };
        let (socket, listens_at) = bound.map_err(invalid_address(&listen))?;
        let (credentials, home) = find_credentials(identity, home, listens_at)?;
        let (mut server, mut client) = credentials.into_configs()?;
        let transport = Arc::new(transport(&self.limits, self.idle_timeout));
        server.transport_config(transport.clone());
        client.transport_config(transport);
        let address = match &advertise {
            Some(address) => resolve(address).map_err(invalid_address(address))?,
            None => reachable_address(listens_at, &join),
        };

        let (runtime, thread) = match self.runtime {
            Some(runtime) => (runtime, None),
            None => NodeThread::start().map(|(handle, thread)| (handle, Some(thread)))?,
        };
        let entered = runtime.enter();
        let config = EndpointConfig::default();
        let endpoint = socket.register().and_then(|socket| {
            Endpoint::new_with_abstract_socket(config, Some(server), socket, Arc::new(TokioRuntime))
        });
        drop(entered);
        let mut endpoint = endpoint.map_err(invalid_address(&listen))?;
        endpoint.set_default_client_config(client);

        let contact = Contact { name: name.into(), address };
        let membership = Config { cluster: cluster.clone(), ..self.membership };
        let mut members = Membership::new(contact.clone(), membership, fastrand::u64(..));
        if let Some(simulation) = &self.simulation {
            members = members.with_life(simulation.life);
        }
        let id = NodeId { name: contact.name, life: members.me().life() };
        let (wanted, wishes) = mpsc::unbounded_channel();
        let (events, peers) = (Arc::new(Feed::remembering(engine)), Arc::<Peers>::default());
        let gossip = Gossip::new(members, peers.clone(), events.clone(), runtime.clone(), wanted);
        let core = Arc::new(Core {
            id,
            cluster,
            address,
            engine: engine.clone(),
            runtime,
            endpoint,
            limits: self.limits,
            peers,
            gossip: Arc::new(gossip),
            topics: Registry::default(),
            events,
            last_stats: OnceLock::new(),
            joining: watch::Sender::new(()),
            links: watch::Sender::new(0),
            ended: watch::Sender::new(false),
        });
        // From here on, the node ends with this value.
        let mut node = super::Node::new(core.clone(), thread);
        if let Some(home) = home {
            // First this node, so that of two that start at once, one finds the other.
            *node.entry.get_mut() = Some(home.add(&core.id.name, &core.cluster, address)?);
            let home = Arc::new(home);
            for found in home.living(&core.cluster)? {
                let (home, cluster) = (home.clone(), core.cluster.clone());
                let is_there =
                    move || home.living(&cluster).is_ok_and(|living| living.contains(&found));
                core.spawn(keep_joined(
                    core.clone(),
                    found.to_string(),
                    core.joining.subscribe(),
                    is_there,
                ));
            }
        }
        core.spawn(core.gossip.clone().run_timers());
        core.spawn(accept(core.clone()));
        core.spawn(dial_members(core.clone(), wishes));
        for address in join {
            core.spawn(keep_joined(core.clone(), address, core.joining.subscribe(), || true));
        }
        Ok(node)
    }
}

fn random_name() -> String {
    let letters = std::iter::repeat_with(|| fastrand::alphanumeric().to_ascii_lowercase());
    ["node-".to_owned(), letters.take(6).collect()].concat()
}

fn invalid_address(address: &str) -> impl FnOnce(io::Error) -> StartError {
    let address = address.to_owned();
    move |error| StartError::Address { address, error }
}

/// The credentials, and the folder with other nodes if they are only this user's.
fn find_credentials(
    identity: Option<Identity>,
    folder: Option<PathBuf>,
    listens_at: SocketAddr,
) -> Result<(Credentials, Option<Home>), StartError> {
    match identity {
        Some(Identity::Secret(secret)) => Ok((Credentials::from_secret(&secret)?, None)),
        Some(Identity::Files(files)) => Ok((Credentials::from_files(&files)?, None)),
        None if !listens_at.ip().is_loopback() => Err(StartError::NoSecret { address: listens_at }),
        None => {
            let home = Home::open(&folder.or_else(default_folder).ok_or(StartError::NoHome)?)?;
            Ok((Credentials::from_secret(&home.secret()?)?, Some(home)))
        }
    }
}

fn transport(limits: &Limits, idle_timeout: Duration) -> TransportConfig {
    let streams = limits.subscriptions as u32 + OTHER_STREAMS;
    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(streams.into())
        .max_concurrent_uni_streams(OTHER_STREAMS.into())
        .stream_receive_window(STREAM_WINDOW.into())
        // Stuck subscriptions must not use up the window of the connection, which the others need. So only that of each
        // stream limits what arrives.
        .receive_window(VarInt::MAX)
        .datagram_receive_buffer_size(Some(STREAM_WINDOW as usize))
        .keep_alive_interval(Some(idle_timeout / 3))
        .max_idle_timeout(IdleTimeout::try_from(idle_timeout).ok());
    transport
}

/// A thread with a runtime of its own.
pub(super) struct NodeThread {
    thread: JoinHandle<()>,
    /// The thread ends when this is dropped.
    stop: oneshot::Sender<()>,
}

impl NodeThread {
    fn start() -> Result<(Handle, Self), StartError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(StartError::Thread)?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel::<()>());
        let work = move || drop(runtime.block_on(stopped));
        let thread = std::thread::Builder::new().name("mainspring-node".to_owned()).spawn(work);
        Ok((handle, Self { thread: thread.map_err(StartError::Thread)?, stop }))
    }

    /// Ends the thread, and waits for it.
    pub(super) fn stop(self) {
        drop(self.stop);
        // A panic there was reported there.
        drop(self.thread.join());
    }
}
