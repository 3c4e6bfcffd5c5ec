//! `Service`: request and reply across nodes.
//!
//! A service is a topic of requests with one [pool](super::pool): its servers. An [`ask`] puts its request into that
//! pool itself, and the answer comes back over the link that has carried the request.

mod ask;

pub use ask::Ask;

use std::fmt;
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::key_hash::hash;
use crate::node::codec::Encoding;
use crate::node::pool::Pool;
use crate::node::topic::{SubscribeOptions, Subscriber, Topic, TopicError, TopicOptions};
use crate::node::{Codec, Message, TopicStats, Unreached};
use crate::sync::Waiting;
use crate::{Address, Receiver, Reply};

/// The name of a service's pool.
const SERVERS: &str = "servers";

/// Sends requests of the type `Q` to servers on any node, and returns their answers of the type `A`.
///
/// This is a handle. Clones belong to the same service, and threads and tasks can share one.
/// [`Node::service`](crate::node::Node::service) returns it. [Services](crate::manual::services) is the guide.
///
/// One server gets each request, at most once. Each request ends once: with the answer, or with an error that says
/// whether it [may have run](super::AskError::may_have_run).
///
/// ```
/// # let folder = tempfile::tempdir()?;
/// # let start = || mainspring::node::Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new());
/// # let (here, there) = (start()?, start()?);
/// let mut requests = there.service::<u32, u32>("square")?.serve()?;
/// std::thread::spawn(move || {
///     for (_, (number, reply)) in requests.messages() {
///         reply.send(number * number).ok(); // fails if the request is abandoned
///     }
/// });
///
/// let square = here.service::<u32, u32>("square")?;
/// square.wait_for_servers(1).wait()?;
/// assert_eq!(square.ask(12).wait()?, 144);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Service<Q: Message, A: Message> {
    requests: Topic<Q>,
    servers: Arc<Pool>,
    answer: PhantomData<fn() -> A>,
}

impl TopicOptions<'_> {
    /// Returns the service of this name, with these settings if it is new.
    ///
    /// The [schema](Self::schema) and [`message_max`](Self::message_max) apply to requests and answers. The
    /// [capacity](Self::capacity) is how many requests may wait for a free server, on the asker's node.
    ///
    /// # Errors
    ///
    /// If the name or the capacity is not valid, the name has other types or settings or is a topic on this node, a
    /// setting is one [for topics only](TopicError::Options), or the node has left.
    pub fn open_service<Q: Message, A: Message>(
        self,
        name: &str,
    ) -> Result<Service<Q, A>, TopicError> {
        Service::open(
            self.temporary_if_default(),
            name,
            Encoding::automatic(),
            Encoding::automatic(),
        )
    }

    /// Returns the service of this name, with these settings and this [`Codec`] for requests and answers if it is new.
    ///
    /// # Errors
    ///
    /// If a name or the capacity is not valid, the name has other types or settings or is a topic on this node, a
    /// setting is one [for topics only](TopicError::Options), or the node has left.
    pub fn open_service_with<Q: Message, A: Message>(
        self,
        name: &str,
        codec: impl Codec<Q> + Codec<A> + Clone,
    ) -> Result<Service<Q, A>, TopicError> {
        let requests = Encoding::named(codec.clone()).ok_or(TopicError::Name)?;
        Service::open(
            self.with_codec(),
            name,
            requests,
            Encoding::named(codec).ok_or(TopicError::Name)?,
        )
    }
}

impl<Q: Message, A: Message> Service<Q, A> {
    fn open(
        options: TopicOptions<'_>,
        name: &str,
        requests: Encoding<Q>,
        answers: Encoding<A>,
    ) -> Result<Self, TopicError> {
        let requests = options.open_encoded(name, requests, Some(Arc::new(answers)))?;
        let servers = requests.state.pools.get(SERVERS);
        Ok(Self { requests, servers, answer: PhantomData })
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        self.requests.name()
    }

    /// Sends a request to the server that holds the fewest of this node's. The call never waits.
    ///
    /// The request waits on this node while all servers hold as many as their [prefetch](ServeOptions::prefetch).
    pub fn ask(&self, request: Q) -> Ask<A> {
        Ask::send(&self.servers, request, None)
    }

    /// Sends a request to the server that the key selects. The call never waits.
    ///
    /// Equal keys select the same server on all nodes that know the same servers. The requests of one key and node
    /// reach their server in order. When the key moves, the new server begins after the old one has answered.
    pub fn ask_keyed(&self, key: &(impl Hash + ?Sized), request: Q) -> Ask<A> {
        Ask::send(&self.servers, request, Some(hash(key)))
    }

    /// Creates a server: a receiver of requests from all nodes, each with its reply.
    ///
    /// The server holds a request until the reply is sent or dropped. The receiver stays open until this node leaves,
    /// or the server is [drained](Self::drain). Dropping the receiver ends the requests that the server holds,
    /// unless it was [closed](super::SubscribeOptions::pool) and has returned `Closed`.
    ///
    /// # A supervised server
    ///
    /// A `Kept` keeps the receiver while its worker restarts. By default it lends a message again after a panic. Switch
    /// that off for requests that must not run twice:
    ///
    /// ```rust
    /// use mainspring::node::{AskError, Node};
    /// use mainspring::supervise::{Child, Kept, Supervisor};
    ///
    /// fn main() -> Result<(), Box<dyn std::error::Error>> {
    ///     let folder = tempfile::tempdir()?;
    ///     let node = Node::builder().state_dir(folder.path()).start(&mainspring::Engine::new())?;
    ///     let shares = node.service::<u32, u32>("shares")?;
    ///
    ///     let inbox = Kept::new(shares.serve()?).redeliver(0);
    ///     let worker = Child::thread("worker", move |cx| {
    ///         while let Ok(loan) = inbox.lend(&cx) {
    ///             let share = 100 / loan.0; // panics for 0
    ///             loan.done().1.send(share).ok();
    ///         }
    ///     });
    ///     let _app = Supervisor::builder("app").child(worker).start_blocking()?;
    ///
    ///     std::assert_matches!(shares.ask(0).wait(), Err(AskError::Unanswered { .. }));
    ///     assert_eq!(shares.ask(4).wait()?, 25); // from the second life
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// [`Left`](TopicError::Left) if the node has left.
    pub fn serve(&self) -> Result<Receiver<(Q, Reply<A>)>, TopicError> {
        self.serve_options().open()
    }

    /// Creates a server with an [id](ServeOptions::id), which decides over its keys.
    ///
    /// # Errors
    ///
    /// If the id is not a valid name, or the node has left.
    pub fn serve_as(&self, id: impl Into<String>) -> Result<Receiver<(Q, Reply<A>)>, TopicError> {
        self.serve_options().id(id).open()
    }

    /// Returns the settings of a new server.
    pub fn serve_options(&self) -> ServeOptions<'_, Q, A> {
        ServeOptions {
            options: self.requests.subscribe_options().pool(SERVERS),
            answer: PhantomData,
        }
    }

    /// Ends a server of this node in order. Returns whether it has finished all requests that were sent to it.
    ///
    /// New requests go to the other servers. The receiver closes when all replies are sent or dropped. `server` is the
    /// receiver, or its address.
    ///
    /// The last server also gets the requests that wait at their askers by then.
    ///
    /// # Deadlocks
    ///
    /// The result comes when the server has read to the end. Do not wait for it on that thread before.
    pub fn drain(&self, server: impl Into<Address<(Q, Reply<A>)>>) -> Waiting<bool> {
        self.requests.drain(server)
    }

    /// Waits until all known nodes have a server of this node, but no longer than `within`.
    ///
    /// # Errors
    ///
    /// [`Unreached`] names the nodes that lack the server.
    pub fn attached(
        &self,
        server: impl Into<Address<(Q, Reply<A>)>>,
        within: Duration,
    ) -> Waiting<Result<(), Unreached>> {
        self.requests.attached(server, within)
    }

    /// Waits until there are so many servers, on all nodes together.
    ///
    /// More may be running. Before a keyed request, a node that has just started needs them all:
    /// see [`wait_for_running_servers`](Self::wait_for_running_servers).
    ///
    /// # Errors
    ///
    /// [`Left`](TopicError::Left) if this node has left, or was dropped.
    pub fn wait_for_servers(&self, count: usize) -> Waiting<Result<(), TopicError>> {
        self.requests.wait_for_subscribers(count)
    }

    /// Waits until this node has the servers of all known nodes, but no longer than `within`. There may be none.
    ///
    /// # Errors
    ///
    /// [`Unreached`] names the nodes whose servers may be missing.
    pub fn wait_for_running_servers(&self, within: Duration) -> Waiting<Result<(), Unreached>> {
        self.requests.wait_for_running_subscribers(within)
    }

    /// Returns the servers that take requests, on all nodes. Each is `behind` by the requests that it holds.
    pub fn servers(&self) -> Vec<Subscriber<Q>> {
        self.requests.subscribers()
    }

    /// Returns the counts of this service on this node. Its servers are the subscribers.
    pub fn stats(&self) -> TopicStats {
        self.requests.stats()
    }
}

impl<Q: Message, A: Message> Clone for Service<Q, A> {
    /// Creates another handle of the same service.
    fn clone(&self) -> Self {
        Self { requests: self.requests.clone(), servers: self.servers.clone(), answer: PhantomData }
    }
}

impl<Q: Message, A: Message> fmt::Debug for Service<Q, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("name", &self.name()).finish_non_exhaustive()
    }
}

/// The settings of a new server. [`Service::serve_options`] returns them.
#[derive(Clone)]
#[must_use]
pub struct ServeOptions<'a, Q: Message, A: Message> {
    options: SubscribeOptions<'a, Q>,
    answer: PhantomData<fn() -> A>,
}

impl<Q: Message, A: Message> ServeOptions<'_, Q, A> {
    /// Sets the id that decides which keys the server gets. A server that returns under its id gets the same keys
    /// again.
    ///
    /// Of two servers with one id, that of the later process gets the keys.
    pub fn id(self, id: impl Into<String>) -> Self {
        Self { options: self.options.id(id), ..self }
    }

    /// Sets how many unanswered requests of each node the server holds: 1 to 65,536, and 64 by default.
    pub fn prefetch(self, requests: usize) -> Self {
        Self { options: self.options.prefetch(requests), ..self }
    }

    /// Creates the server, and returns its receiver.
    ///
    /// # Errors
    ///
    /// If the id or the prefetch is not valid, or the node has left.
    pub fn open(self) -> Result<Receiver<(Q, Reply<A>)>, TopicError> {
        self.options
            .topic
            .state
            .subscribe::<Q, _>(self.options.into_plan()?)
            .ok_or(TopicError::Left)
    }
}

impl<Q: Message, A: Message> fmt::Debug for ServeOptions<'_, Q, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServeOptions").field(&self.options).finish()
    }
}
