//! `Builder`: the settings of a node, and its start.
//!
//! `error` says why a start fails. `thread` runs a node that has no runtime of the program.

mod error;
mod thread;

pub use error::StartError;
pub(super) use thread::NodeThread;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quinn::{AsyncUdpSocket, Endpoint, TokioRuntime};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::access::{CertificateFiles, Credentials, Entry, Secret, StateDir, default_folder};
use super::connect::socket::{
    Socket, bind, check_address, default_address, reachable_address, resolve,
};
use super::connect::{accept, dial_members, keep_joined};
use super::core::{Core, Limits, Tasks, Transport, keep_up};
use super::event::Feed;
use super::gossip::Gossip;
use super::identity::{Contact, NodeId, is_name};
use super::link::{endpoint_config, transport_config};
use super::peers::Peers;
use super::registry::Registry;
use crate::Engine;
use crate::cluster::{Config, Membership};

/// The settings of a new node. Created by [`Node::builder`](super::Node::builder).
///
/// Without any, the nodes of one user find each other on the loopback interface.
///
/// ```
/// use mainspring::{Engine, node::Node};
///
/// # let folder = tempfile::tempdir()?;
/// let node = Node::builder().name("orders-1").state_dir(folder.path()).start(&Engine::new())?;
/// assert_eq!(node.id().name(), "orders-1");
/// assert!(node.address().ip().is_loopback());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    name: Option<String>,
    cluster: String,
    listen: Option<String>,
    advertise: Option<String>,
    join: Vec<String>,
    identity: Option<Identity>,
    state_dir: Option<PathBuf>,
    runtime: Option<Handle>,
    membership: Config,
    limits: Limits,
    cut_timeout: Option<Duration>,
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

impl Builder {
    pub(super) fn new() -> Self {
        Self {
            name: None,
            cluster: "default".to_owned(),
            listen: None,
            advertise: None,
            join: Vec::new(),
            identity: None,
            state_dir: None,
            runtime: None,
            membership: Config::lan(),
            limits: Limits::DEFAULT,
            cut_timeout: None,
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
    ///
    /// ```
    /// # use mainspring::{Engine, node::*};
    /// let builder = Node::builder().secret(Secret::generate());
    /// let first = builder.clone().listen("127.0.0.1:0").start(&Engine::new())?;
    /// let second = builder.join([first.address().to_string()]).start(&Engine::new())?;
    ///
    /// let up = Event::MemberUp(first.id().clone());
    /// assert!(second.events().messages().any(|(_, event)| event == up));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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
    pub fn state_dir(mut self, folder: impl Into<PathBuf>) -> Self {
        self.state_dir = Some(folder.into());
        self
    }

    /// Sets the folder in which the nodes of one user find each other. This is another name of
    /// [`state_dir`](Self::state_dir).
    pub fn home(self, folder: impl Into<PathBuf>) -> Self {
        self.state_dir(folder)
    }

    /// Runs the node in this runtime, whose timers and I/O must be enabled. By default it has a thread of its own.
    ///
    /// A program whose tasks send and receive in the same runtime saves a switch between threads for each message.
    ///
    /// ```
    /// # use mainspring::{Engine, node::*};
    /// # let folder = tempfile::tempdir()?;
    /// let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    /// let builder = Node::builder().state_dir(folder.path()).runtime(runtime.handle().clone());
    /// let (here, there) = (builder.clone().start(&Engine::new())?, builder.start(&Engine::new())?);
    /// let mut prices = there.topic::<f64>("prices")?.subscribe()?;
    /// let mut feed = here.topic::<f64>("prices")?.publisher();
    ///
    /// runtime.block_on(feed.send_async(1.25))?;
    /// assert_eq!(runtime.block_on(prices.recv_async())?.1, 1.25);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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
    ///
    /// A subscription counts only while this node has its topic.
    pub fn subscriptions_max(mut self, subscriptions: usize) -> Self {
        self.limits.subscriptions = subscriptions.clamp(1, 10_000);
        self
    }

    /// Sets how many bytes the node keeps for each subscriber on another node until it has handled them: 1 MiB by
    /// default.
    ///
    /// A subscriber that is further behind applies backpressure.
    ///
    /// More bytes help where round trips take long. Set them on both nodes: the subscriber's node lets 256 KiB of a
    /// subscription be on their way, plus what this limit has above its default. A subscription needs its rate times
    /// the round trip, and gets along well with twice that.
    pub fn unhandled_max(mut self, bytes: usize) -> Self {
        self.limits.unhandled_bytes = bytes.max(1);
        self
    }

    /// Sets how many bytes a UDP datagram may carry: 6,500 by default, and 1,200 to 6,500.
    ///
    /// Each connection finds out by probes what its network carries. Lower the limit for a tunnel that splits large
    /// datagrams in spite of their flag. The lower limit of the two nodes counts.
    pub fn datagram_max(mut self, bytes: u16) -> Self {
        self.limits.datagram_bytes = bytes.clamp(Limits::DATAGRAM_MIN, Limits::DATAGRAM_MAX);
        self
    }

    /// Sets how long the way to another member may be cut before the subscriptions between the two nodes end.
    ///
    /// The default is 5 seconds more than the [idle timeout](Self::idle_timeout), and at least 20 seconds. The node
    /// looks twice a second. `Duration::MAX` waits for as long as the other node is a member.
    ///
    /// Until then nothing is lost, and the subscriber applies backpressure. Afterwards its messages are undelivered,
    /// and it gets a [`Gap`](super::Gap), both with the reason [`Cut`](super::Ended::Cut). It subscribes anew when the
    /// way is back.
    pub fn cut_timeout(mut self, time: Duration) -> Self {
        self.cut_timeout = Some(time);
        self
    }

    /// Sets how long a connection may be silent before the node opens another one: 15 seconds by default.
    ///
    /// The shorter time of the two nodes counts. Each node sends a keep-alive three times within that time.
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
        let name = self.name.clone().unwrap_or_else(random_name);
        self.check(&name)?;

        // All that can fail without a runtime comes before the thread.
        let listen = self.listen.as_deref().unwrap_or_else(|| default_address(&self.join));
        let (socket, listens_at) = self.bind(listen).map_err(invalid_address(listen))?;
        let (credentials, state_dir) = self.find_credentials(listens_at)?;
        let (mut server, mut client) = credentials.into_configs()?;
        let transport = Arc::new(transport_config(self.limits, self.idle_timeout));
        server.transport_config(transport.clone());
        client.transport_config(transport);
        let address = match &self.advertise {
            Some(address) => resolve(address).map_err(invalid_address(address))?,
            None => reachable_address(listens_at, &self.join),
        };

        let (runtime, thread) = match &self.runtime {
            Some(runtime) => (runtime.clone(), None),
            None => NodeThread::start().map(|(handle, thread)| (handle, Some(thread)))?,
        };
        let entered = runtime.enter();
        let config = endpoint_config(self.limits);
        let endpoint = socket.register().and_then(|socket| {
            Endpoint::new_with_abstract_socket(config, Some(server), socket, Arc::new(TokioRuntime))
        });
        drop(entered);
        let mut endpoint = endpoint.map_err(invalid_address(listen))?;
        endpoint.set_default_client_config(client);

        let contact = Contact { name: name.into(), address };
        let members = self.new_membership(contact.clone());
        let (wanted, wishes) = mpsc::unbounded_channel();
        let events = Arc::new(Feed::remembering(engine));
        let peers = Arc::<Peers>::default();
        let id = NodeId { name: contact.name, life: members.me().life() };
        let gossip = Gossip::new(members, peers.clone(), events.clone(), runtime.clone(), wanted);
        let core = Arc::new(Core {
            id,
            engine: engine.clone(),
            limits: self.limits,
            tasks: Tasks::new(runtime),
            transport: Transport::new(endpoint, self.cluster.clone(), address),
            peers,
            gossip: Arc::new(gossip),
            topics: Registry::default(),
            events,
        });

        // From here on, the node ends with this value.
        let mut node = super::Node::new(core.clone(), thread);
        if let Some(state_dir) = state_dir {
            *node.entry.get_mut() = Some(join_local_nodes(&core, state_dir, &self.cluster)?);
        }
        core.tasks.spawn(core.gossip.clone().run_timers());
        core.tasks.spawn(accept(core.clone()));
        core.tasks.spawn(keep_up(core.clone(), self.cut_timeout, self.idle_timeout));
        core.tasks.spawn(dial_members(core.clone(), wishes));
        for address in self.join {
            let first_dial = core.transport.add_first_dial();
            core.tasks.spawn(keep_joined(core.clone(), address, first_dial, || true));
        }
        Ok(node)
    }

    /// Checks the names, and the form of the addresses to join.
    fn check(&self, name: &str) -> Result<(), StartError> {
        if let Some(invalid) = [name, &self.cluster].into_iter().find(|name| !is_name(name)) {
            return Err(StartError::Name(invalid.to_owned()));
        }
        for address in &self.join {
            check_address(address).map_err(invalid_address(address))?;
        }
        Ok(())
    }

    fn bind(&self, listen: &str) -> io::Result<(Socket, SocketAddr)> {
        match &self.simulation {
            Some(Simulation { socket, .. }) => {
                Ok((Socket::Simulated(socket.clone()), socket.local_addr()?))
            }
            None => bind(listen),
        }
    }

    /// Returns the credentials, and the folder with other nodes if they are only this user's.
    fn find_credentials(
        &self,
        listens_at: SocketAddr,
    ) -> Result<(Credentials, Option<StateDir>), StartError> {
        match &self.identity {
            Some(Identity::Secret(secret)) => Ok((Credentials::from_secret(secret)?, None)),
            Some(Identity::Files(files)) => Ok((Credentials::from_files(files)?, None)),
            None if !listens_at.ip().is_loopback() => {
                Err(StartError::NoSecret { address: listens_at })
            }
            None => {
                let folder = self.state_dir.clone().or_else(default_folder);
                let state_dir = StateDir::open(&folder.ok_or(StartError::NoHome)?)?;
                Ok((Credentials::from_secret(&state_dir.secret()?)?, Some(state_dir)))
            }
        }
    }

    fn new_membership(&self, contact: Contact) -> Membership<Contact> {
        let config = Config { cluster: self.cluster.clone(), ..self.membership.clone() };
        let members = Membership::new(contact, config, fastrand::u64(..));
        match &self.simulation {
            Some(simulation) => members.with_life(simulation.life),
            None => members,
        }
    }
}

/// Adds the node to the state folder, and joins the nodes of its cluster that are there.
fn join_local_nodes(
    core: &Arc<Core>,
    state_dir: StateDir,
    cluster: &str,
) -> Result<Entry, StartError> {
    // First this node, so that of two that start at once, one finds the other.
    let entry = state_dir.add(&core.id.name, cluster, core.transport.address())?;

    let state_dir = Arc::new(state_dir);
    for found in state_dir.living(cluster)? {
        let (state_dir, cluster) = (state_dir.clone(), cluster.to_owned());
        let is_there = move || state_dir.living(&cluster).is_ok_and(|all| all.contains(&found));
        let first_dial = core.transport.add_first_dial();
        core.tasks.spawn(keep_joined(core.clone(), found.to_string(), first_dial, is_there));
    }
    Ok(entry)
}

fn random_name() -> String {
    let letters = std::iter::repeat_with(|| fastrand::alphanumeric().to_ascii_lowercase());
    ["node-".to_owned(), letters.take(6).collect()].concat()
}

fn invalid_address(address: &str) -> impl FnOnce(io::Error) -> StartError {
    let address = address.to_owned();
    move |error| StartError::Address { address, error }
}
