//! The options by which a command finds the other nodes, and what ends it early: signals and refusals.

use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use clap::ArgAction;
use mainspring::Engine;
use mainspring::node::{Builder, Node};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::error::Error;
use super::keys::{KeyArgs, Reloader};
use super::refusals::Refusals;
use super::silence;
use crate::command::signal::Signal;
use crate::command::terminal::say;
use crate::command::values::{address, size, size_within, time, time_within};

/// How long a command that is told to end may take to tell the other nodes.
pub(super) const FAREWELL: Duration = Duration::from_secs(1);

/// Without any of these, the nodes of one user on one machine find each other.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct ConnectionArgs {
    /// Address of another node, such as 10.0.0.2:7001; can be given several times, or with commas
    #[arg(short, long, value_name = "ADDRESS", value_delimiter = ',', value_parser = address)]
    join: Vec<String>,

    /// Address at which this node listens [default: a free port]
    #[arg(short, long, value_name = "ADDRESS", value_parser = address)]
    listen: Option<String>,

    /// Address at which other nodes reach this one, if that is another one
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    advertise: Option<String>,

    #[command(flatten)]
    keys: KeyArgs,

    /// Name of the cluster
    #[arg(long, value_name = "NAME", default_value = "default")]
    cluster: String,

    /// Name of this node [default: a random one]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Folder in which the nodes of one user find each other [default: ~/.local/state/mainspring on Linux]
    #[arg(long, visible_alias = "home", value_name = "DIR")]
    state_dir: Option<PathBuf>,

    /// How long the link to a member may be cut before its subscriptions end [default: 20s]
    #[arg(long, value_name = "TIME", value_parser = time)]
    cut_timeout: Option<Duration>,

    /// How long a connection may be silent before the node opens another one [default: 15s]
    #[arg(long, value_name = "TIME")]
    #[arg(value_parser = time_within(Duration::from_millis(100), Duration::from_secs(3600)))]
    idle_timeout: Option<Duration>,

    /// Bytes kept for a subscriber until it has handled them; on both nodes [default: 1MiB]
    #[arg(long, value_name = "SIZE", value_parser = size::<usize>)]
    unhandled_max: Option<usize>,

    /// Most bytes of a UDP datagram, from 1200 [default: 6500]
    #[arg(long, value_name = "SIZE", value_parser = size_within(1200, 6500))]
    datagram_max: Option<u64>,

    /// Log members, connections and refusals on standard error; twice: each attempt, too
    #[arg(short, long, action = ArgAction::Count)]
    pub(in crate::command) verbose: u8,
}

/// The node of a command.
pub(super) struct Connection {
    pub(super) node: Arc<Node>,
    early_end: Arc<EarlyEnd>,
    refusals: Arc<Refusals>,
}

/// What the threads share that can end a command early.
struct EarlyEnd {
    /// Empty while the node starts.
    node: OnceLock<Arc<Node>>,
    action: OnEarlyEnd,
    reason: watch::Sender<Option<Error>>,
}

/// What a signal or a refusal does to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnEarlyEnd {
    /// The node leaves. So the command's subscriptions close, and it ends by itself.
    Close,
    /// The node leaves, and the process exits a moment later if it still runs: its output may block for ever.
    CloseThenExit,
    /// The node leaves, and the process exits: the command may wait for input for ever.
    Exit,
}

impl ConnectionArgs {
    /// The files that these options name.
    pub(super) fn files(&self) -> Vec<&Path> {
        self.keys.files()
    }

    /// Starts the node, and the threads that watch it.
    pub(super) fn start(&self, engine: &Engine, action: OnEarlyEnd) -> Result<Connection, Error> {
        let builder = self.builder()?;

        // First the signals: a start can wait for a name server or a file.
        let reason = watch::Sender::new(None);
        let early_end = Arc::new(EarlyEnd { node: OnceLock::new(), action, reason });
        let is_ignored = Signal::Hangup.is_ignored();
        let reloader = self.keys.reloader(is_ignored);
        early_end.catch(Signal::Interrupt, None)?;
        early_end.catch(Signal::Terminate, None)?;
        if reloader.is_some() || !is_ignored {
            early_end.catch(Signal::Hangup, reloader)?;
        }

        let node = Arc::new(builder.start(engine).map_err(Error::Start)?);
        early_end.node.get_or_init(|| node.clone());
        let listen = self.listen.as_deref();
        tracing::info!(node = %node.id(), listen, address = %node.address(), "the node has started");
        self.note_if_hidden(&node);

        let refusals = Arc::new(Refusals::new(&self.join));
        let (watched, watcher, events) = (node.clone(), refusals.clone(), node.events());
        early_end.spawn("refusals", move |_| watcher.watch(&watched, events))?;
        let watched = node.clone();
        early_end.spawn("silence", move |_| silence::watch(&watched))?;
        Ok(Connection { node, early_end, refusals })
    }

    /// Tells the user of options with which the other nodes will hardly find this one.
    fn note_if_hidden(&self, node: &Node) {
        if self.advertise.is_some() {
            return;
        }
        match &self.listen {
            None if self.join.is_empty() && self.keys.are_given() => say(format_args!(
                "note: a node with a secret or certificates finds no other without --join or --listen"
            )),
            // Many hosts files give the machine's own name the address 127.0.1.1.
            Some(listen) if is_machine_name(listen) && node.address().ip().is_loopback() => {
                let address = node.address();
                say(format_args!("note: {listen} is {address}, which other machines cannot reach"));
            }
            _ => {}
        }
    }

    fn builder(&self) -> Result<Builder, Error> {
        let mut builder = Node::builder().cluster(&self.cluster).join(&self.join);
        if let Some(listen) = &self.listen {
            builder = builder.listen(listen);
        }
        if let Some(advertise) = &self.advertise {
            builder = builder.advertise(advertise);
        }
        if let Some(name) = &self.name {
            builder = builder.name(name);
        }
        if let Some(folder) = &self.state_dir {
            builder = builder.state_dir(folder);
        }
        if let Some(time) = self.cut_timeout {
            builder = builder.cut_timeout(time);
        }
        if let Some(time) = self.idle_timeout {
            builder = builder.idle_timeout(time);
        }
        if let Some(bytes) = self.unhandled_max {
            builder = builder.unhandled_max(bytes);
        }
        if let Some(bytes) = self.datagram_max {
            builder = builder.datagram_max(bytes.try_into().unwrap_or(u16::MAX));
        }
        self.keys.apply(builder)
    }
}

fn is_machine_name(address: &str) -> bool {
    address.parse::<SocketAddr>().is_err() && !address.to_ascii_lowercase().contains("localhost")
}

impl EarlyEnd {
    /// Runs a thread that waits for a reason to end early.
    fn spawn(
        self: &Arc<Self>,
        name: &str,
        wait: impl FnOnce(&Self) -> Option<Error> + Send + 'static,
    ) -> Result<(), Error> {
        let this = self.clone();
        let work = move || wait(&this).map(|reason| this.begin(reason));
        thread::Builder::new().name(name.to_owned()).spawn(work).map(drop).map_err(Error::System)
    }

    /// Makes a signal end the command, or reload its keys.
    fn catch(self: &Arc<Self>, signal: Signal, reloader: Option<Reloader>) -> Result<(), Error> {
        let mut socket = signal.catch().map_err(Error::System)?;
        self.spawn("signal", move |this| {
            loop {
                socket.read_exact(&mut [0]).ok()?;
                match &reloader {
                    Some(reloader) if !reloader.has_lost_terminal() => {
                        reloader.reload(this.node.wait());
                    }
                    _ => return Some(Error::Signal(signal)),
                }
            }
        })
    }

    fn begin(&self, reason: Error) {
        let code = reason.exit_code().into();
        let Some(node) = self.node.get() else { process::exit(code) };
        if self.action == OnEarlyEnd::Exit && !reason.is_silent() {
            say(format_args!("error: {reason}"));
        }
        self.reason.send_modify(|first| _ = first.get_or_insert(reason));

        node.leave(FAREWELL).wait();
        if self.action == OnEarlyEnd::CloseThenExit {
            thread::sleep(FAREWELL);
        }
        if self.action != OnEarlyEnd::Close {
            process::exit(code);
        }
    }
}

impl Connection {
    /// Blocks for good if another thread is ending the process.
    pub(super) fn halt_if_exiting(&self) {
        if self.early_end.action == OnEarlyEnd::Exit && self.early_end.reason.borrow().is_some() {
            loop {
                thread::park();
            }
        }
    }

    /// Returns the error of a command that has found nothing, after the notes that say why.
    pub(super) fn explained(&self, error: Error) -> Error {
        self.refusals.wait_for_causes();
        error
    }

    /// Waits until the command has to end early.
    pub(super) async fn ending(&self) {
        drop(self.early_end.reason.subscribe().wait_for(Option::is_some).await);
    }

    /// Leaves the cluster. Returns whether nothing was lost, or what has ended the command early.
    pub(super) fn end(self, within: Duration) -> Result<bool, Error> {
        self.halt_if_exiting();
        let is_whole = self.node.leave(within).wait();
        let reason = self.early_end.reason.send_replace(None);
        reason.or_else(|| self.refusals.pending()).map_or(Ok(is_whole), Err)
    }
}

/// A runtime for the waits of a command.
pub(super) fn runtime() -> Result<Runtime, Error> {
    tokio::runtime::Builder::new_current_thread().enable_time().build().map_err(Error::System)
}
