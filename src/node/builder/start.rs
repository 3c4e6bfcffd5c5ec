//! The start of a node: checks the settings, makes the parts, and starts their tasks.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use quinn::Endpoint;
use tokio::sync::mpsc;

use super::socket::{Socket, bind, bind_default};
use super::{Builder, Identity, NodeThread, Simulation, StartError};
use crate::Engine;
use crate::cluster::{Config, Membership};
use crate::node::Node;
use crate::node::access::{Credentials, Entry, Keys, StateDir, default_folder};
use crate::node::connect::{
    Host, accept, advertise, dial_members, join, join_neighbour, release_publishers,
};
use crate::node::core::Core;
use crate::node::event::Feed;
use crate::node::gossip::Gossip;
use crate::node::identity::{Contact, NodeId, is_name, random, random_name};
use crate::node::monitor::Monitors;
use crate::node::peers::Peers;
use crate::node::quic::{Transport, endpoint_config};
use crate::node::registry::Registry;
use crate::node::socket::{OwnAddress, Port};
use crate::node::start_up::StartUp;
use crate::node::tasks::Tasks;
use crate::node::upkeep::keep_up;

impl Builder {
    /// Starts the node. Its messages get their numbers from `engine`.
    ///
    /// The call does not wait for other nodes.
    ///
    /// # Blocking
    ///
    /// The call waits up to two seconds for a host name that decides where the socket is: one to
    /// [listen](Self::listen) at, or one to join without a secret or certificates. It waits for no other lookup.
    ///
    /// # Errors
    ///
    /// If a setting is invalid, or something is missing: see [`StartError`].
    pub fn start(self, engine: &Engine) -> Result<Node, StartError> {
        let name = self.name.clone().unwrap_or_else(random_name);
        if let Some(invalid) = [&name, &self.cluster].into_iter().find(|name| !is_name(name)) {
            return Err(StartError::Name(invalid.clone()));
        }
        let parse = |text: &String| {
            Host::parse_destination(text, &self.resolver).map_err(invalid_address(text))
        };
        let seeds = self.join.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        let advertised = self.advertise.as_ref().map(parse).transpose()?;

        // All that can fail without a runtime comes before the thread.
        let listen = self.listen.as_deref().unwrap_or("a free port");
        let (socket, listens_at) = self.bind(&seeds).map_err(invalid_address(listen))?;
        let (credentials, state_dir) = self.find_credentials(listens_at)?;
        let keys = Keys::new(credentials);
        let tls = keys.configs();

        let others: Vec<_> = seeds.iter().flat_map(|seed| seed.fixed.clone()).collect();
        let address = OwnAddress::new(listens_at, &others);
        if let Some(host) = &advertised {
            address.advertise(host.fixed.clone(), listens_at);
            address.set_ready(!host.is_name());
        }

        let (runtime, thread) = match &self.runtime {
            Some(runtime) => (runtime.clone(), None),
            None => NodeThread::start().map(|(handle, thread)| (handle, Some(thread)))?,
        };
        // The socket and the first timers belong to this runtime.
        let entered = runtime.enter();
        let socket = socket.register().map_err(invalid_address(listen))?;
        let port = Arc::new(Port::new(socket, runtime.clone()));
        let config = endpoint_config(self.limits);
        let endpoint = Endpoint::new_with_abstract_socket(
            config,
            Some(tls.0.clone()),
            port.clone(),
            port.clone(),
        );
        let endpoint = endpoint.map_err(invalid_address(listen))?;

        let short_name = NodeId::new(&name, 0).name;
        let members = self.new_membership(Contact { name: short_name, address: address.get() });
        let id = NodeId::new(&name, members.me().life());
        let (wanted, wishes) = mpsc::unbounded_channel();
        let events = Arc::new(Feed::remembering(engine, name.into()));
        let peers = Arc::new(Peers::new());
        let gossip = Gossip::new(members, peers.clone(), events.clone(), runtime.clone(), wanted);
        let core = Arc::new(Core {
            id,
            cluster: self.cluster.clone(),
            first_address: address.get(),
            engine: engine.clone(),
            limits: self.limits,
            tasks: Tasks::new(runtime.clone()),
            transport: Transport::new(endpoint, &tls, self.limits, self.idle_timeout),
            keys,
            port,
            address,
            peers,
            gossip: Arc::new(gossip),
            is_simulated: self.simulation.is_some(),
            start_up: StartUp::new(),
            topics: Registry::default(),
            monitors: Monitors::default(),
            events,
        });

        if thread.is_some() {
            core.tasks.spawn(core.port.traffic.clone().follow());
        }

        // From here on, the node ends with this value.
        let mut node = Node::new(core.clone(), thread);
        if let Some(state_dir) = state_dir {
            *node.entry.get_mut() = Some(join_local_nodes(&core, &state_dir)?);
        }
        core.tasks.spawn(core.gossip.clone().run_timers());
        core.tasks.spawn(accept(core.clone()));
        core.tasks.spawn(release_publishers(core.clone()));
        core.tasks.spawn(keep_up(core.clone(), self.cut_timeout, self.idle_timeout));
        core.tasks.spawn(dial_members(core.clone(), wishes));
        if let Some(host) = advertised.filter(Host::is_name) {
            core.tasks.spawn(advertise(core.clone(), host));
        }
        seeds.into_iter().for_each(|seed| join(&core, seed));
        drop(entered);
        Ok(node)
    }

    fn bind(&self, seeds: &[Host]) -> io::Result<(Socket, SocketAddr)> {
        let socket = match (&self.simulation, &self.listen) {
            (Some(Simulation { socket, .. }), _) => {
                return Ok((Socket::Simulated(socket.clone()), socket.local_addr()?));
            }
            (None, Some(listen)) => bind(&Host::parse(listen, &self.resolver)?)?,
            (None, None) => bind_default(seeds, self.identity.is_some())?,
        };
        let address = socket.local_addr()?;
        Ok((Socket::System(socket), address))
    }

    /// Returns the credentials, and the folder with other nodes if they are only this user's.
    fn find_credentials(
        &self,
        listens_at: SocketAddr,
    ) -> Result<(Credentials, Option<StateDir>), StartError> {
        match &self.identity {
            Some(Identity::Secrets(secrets)) => Ok((Credentials::from_secrets(secrets), None)),
            Some(Identity::Files(files)) => Ok((Credentials::from_files(files)?, None)),
            None if !listens_at.ip().is_loopback() => {
                Err(StartError::NoSecret { address: listens_at })
            }
            None => {
                let folder = self.state_dir.clone().or_else(default_folder);
                let state_dir = StateDir::open(&folder.ok_or(StartError::NoHome)?)?;
                Ok((Credentials::from_secrets(&state_dir.secret()?.into()), Some(state_dir)))
            }
        }
    }

    fn new_membership(&self, contact: Contact) -> Membership<Contact> {
        let config = Config { cluster: self.cluster.clone(), ..self.membership.clone() };
        let members = Membership::new(contact, config, random());
        match &self.simulation {
            Some(simulation) => members.with_life(simulation.life),
            None => members,
        }
    }
}

/// Adds the node to the state folder, and joins the nodes of its cluster that are there.
fn join_local_nodes(core: &Arc<Core>, state_dir: &StateDir) -> Result<Entry, StartError> {
    // First this node, so that of two that start at once, one finds the other.
    let entry = state_dir.add(&core.id.name, &core.cluster, core.address.get())?;
    let others =
        state_dir.living(&core.cluster)?.into_iter().filter(|it| it.address != core.address.get());
    for other in others {
        join_neighbour(core, other.address, Box::new(move || other.is_running()));
    }
    Ok(entry)
}

fn invalid_address(address: &str) -> impl FnOnce(io::Error) -> StartError {
    let address = address.to_owned();
    move |error| StartError::Address { address, error }
}
