//! The options by which a command finds the other nodes, and what ends it early: signals and refusals.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use mainspring::node::{Event, Node, Refusal, Secret};
use mainspring::{Engine, Receiver};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::error::Error;
use crate::command::signal::Signal;
use crate::command::terminal::say;
use crate::command::values::address;

/// How long a command that is told to end may take to tell the other nodes.
pub(super) const FAREWELL: Duration = Duration::from_secs(1);

/// The variable that can have the secret.
const SECRET_VARIABLE: &str = "MAINSPRING_SECRET";
/// A longer file is no secret. It may be a device without an end.
const SECRET_FILE_MAX: u64 = 1 << 20;

/// Without any of these, the nodes of one user on one machine find each other.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Cluster")]
pub(crate) struct ConnectionArgs {
    /// Address of another node, such as 10.0.0.2:7001; can be given several times
    #[arg(short, long, value_name = "ADDRESS", value_parser = address)]
    join: Vec<String>,

    /// Address at which this node listens [default: a free port]
    #[arg(short, long, value_name = "ADDRESS", value_parser = address)]
    listen: Option<String>,

    /// Address at which other nodes reach this one, if that is another one
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    advertise: Option<String>,

    /// File with the cluster's secret; the variable MAINSPRING_SECRET can have the secret itself
    #[arg(long, value_name = "FILE", conflicts_with = "cert")]
    secret_file: Option<PathBuf>,

    /// Certificate of this node, in place of a secret
    #[arg(long, value_name = "FILE", requires_all = ["cert_key", "ca"])]
    cert: Option<PathBuf>,

    /// Key of the certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    cert_key: Option<PathBuf>,

    /// Certificates of the authorities that have signed those of the other nodes
    #[arg(long, value_name = "FILE", requires = "cert")]
    ca: Option<PathBuf>,

    /// Name of the cluster
    #[arg(long, value_name = "NAME", default_value = "default")]
    cluster: String,

    /// Name of this node [default: a random one]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Folder in which the nodes of one user find each other [default: ~/.local/state/mainspring]
    #[arg(long, visible_alias = "home", value_name = "DIR")]
    state_dir: Option<PathBuf>,
}

/// The node of a command.
pub(super) struct Connection {
    pub(super) node: Arc<Node>,
    on_end: OnEarlyEnd,
    /// Why the command has to end early.
    early_end: watch::Sender<Option<Error>>,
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
        let files = [&self.secret_file, &self.cert, &self.cert_key, &self.ca];
        files.into_iter().filter_map(Option::as_deref).collect()
    }

    /// Starts the node, and a thread that waits for what ends the command early.
    pub(super) fn start(&self, engine: &Engine, on_end: OnEarlyEnd) -> Result<Connection, Error> {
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
        if let (Some(cert), Some(key), Some(ca)) = (&self.cert, &self.cert_key, &self.ca) {
            builder = builder.certificates(cert, key, ca);
        } else if let Some(secret) = self.secret()? {
            builder = builder.secret(secret);
        }
        // Before the node starts, so that no signal is missed.
        let mut signals = vec![Signal::Interrupt, Signal::Terminate];
        signals.extend((!Signal::Hangup.is_ignored()).then_some(Signal::Hangup));
        let signals: Vec<_> = signals.into_iter().map(|it| (it, it.catch())).collect();
        let node = Arc::new(builder.start(engine).map_err(Error::Start)?);
        let connection = Connection { node, on_end, early_end: watch::Sender::new(None) };
        for (signal, socket) in signals {
            let mut socket = socket.map_err(Error::System)?;
            connection
                .spawn(move || socket.read_exact(&mut [0]).ok().map(|()| Error::Signal(signal)))?;
        }
        let events = connection.node.events();
        connection.spawn(|| report(events))?;
        Ok(connection)
    }

    fn secret(&self) -> Result<Option<Secret>, Error> {
        let (name, text) = match &self.secret_file {
            Some(path) => {
                let name = path.display().to_string();
                let text = read_secret_file(path);
                (name.clone(), text.map_err(|source| Error::File { name, source })?)
            }
            None => match std::env::var_os(SECRET_VARIABLE) {
                Some(text) => (SECRET_VARIABLE.to_owned(), text.to_string_lossy().into_owned()),
                None => return Ok(None),
            },
        };
        text.parse().map(Some).map_err(|error| Error::Usage(format!("{name}: {error}")))
    }
}

fn read_secret_file(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(SECRET_FILE_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

impl Connection {
    /// Runs a thread that waits for a reason to end early.
    fn spawn(&self, wait: impl FnOnce() -> Option<Error> + Send + 'static) -> Result<(), Error> {
        let (node, on_end, early_end) = (self.node.clone(), self.on_end, self.early_end.clone());
        let work = move || {
            let Some(reason) = wait() else { return };
            let code = reason.exit_code();
            if on_end == OnEarlyEnd::Exit && !reason.is_silent() {
                say(format_args!("error: {reason}"));
            }
            early_end.send_modify(|first| _ = first.get_or_insert(reason));
            node.leave(FAREWELL).wait();
            if on_end == OnEarlyEnd::CloseThenExit {
                thread::sleep(FAREWELL);
            }
            if on_end != OnEarlyEnd::Close {
                process::exit(code.into());
            }
        };
        let spawned = thread::Builder::new().name("early-end".to_owned()).spawn(work);
        spawned.map(drop).map_err(Error::System)
    }

    /// Blocks for good if another thread is ending the process.
    pub(super) fn halt_if_exiting(&self) {
        if self.on_end == OnEarlyEnd::Exit && self.early_end.borrow().is_some() {
            loop {
                thread::park();
            }
        }
    }

    /// Waits until the command has to end early.
    pub(super) async fn ending(&self) {
        drop(self.early_end.subscribe().wait_for(Option::is_some).await);
    }

    /// Leaves the cluster. Returns whether nothing was lost, or what has ended the command early.
    pub(super) fn end(self, within: Duration) -> Result<bool, Error> {
        self.halt_if_exiting();
        let is_whole = self.node.leave(within).wait();
        self.early_end.send_replace(None).map_or(Ok(is_whole), Err)
    }
}

/// A runtime for the waits of a command.
pub(super) fn runtime() -> Result<Runtime, Error> {
    tokio::runtime::Builder::new_current_thread().enable_time().build().map_err(Error::System)
}

/// Prints what the user should know. Returns if the command cannot go on.
fn report(mut events: Receiver<Event>) -> Option<Error> {
    while let Ok((_, event)) = events.recv() {
        match event {
            // The subscriber warns of the gap, and goes on.
            Event::Refused { reason: Refusal::Undecodable { .. }, .. } => {}
            Event::Refused { address, has_asked: true, reason } => {
                return Some(Error::Refused { address: address.to_string(), reason });
            }
            Event::Replaced => return Some(Error::Replaced),
            Event::Refused { .. } | Event::Unreachable { .. } => {
                say(format_args!("note: {event}"));
            }
            _ => {}
        }
    }
    None
}
