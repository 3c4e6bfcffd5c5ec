//! `mainspring router`: an exchange with a listener, its page and its metrics.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mainspring::object::{
    HomeOffer, ListenerBuilder, ListenerLimit, Rights, Tokens, WebsocketError, WebsocketListener,
};
use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use super::reload::{Noun, Reloads, regular_file};
use super::{ExchangeArgs, Place};
use crate::command::file_limit::raise_file_limit;
use crate::command::node::connection::runtime;
use crate::command::node::early_end::{FAREWELL, OnEarlyEnd, Reload};
use crate::command::node::error::Error;
use crate::command::node::keys::read_text;
use crate::command::terminal::say;
use crate::command::values::{number, size_within, time_within};

/// For connections in their handshake, and for all else.
const SPARE_FILES: u64 = 2048;
/// The warning about one limit is not repeated for so long.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// Let programs, browsers and other routers share objects over WebSocket.
///
/// A router stands alone, below another one (--upstream), or in a cluster (--join, --listen or --node). It serves a
/// live page at /, metrics at /metrics, and /health, which fails while the root is unreachable. It
/// runs until Ctrl-C.
///
/// A router needs --tokens or --open if it is a node, has a token for its upstream, or listens beyond the loopback.
#[derive(Debug, clap::Args)]
#[command(after_long_help = AFTER_HELP, after_help = "`--help` shows examples, the file of tokens, and exit codes.")]
pub(crate) struct Args {
    /// Where the router listens: ws://HOST:PORT or wss://HOST:PORT
    #[arg(short, long, value_name = "URL", default_value = "ws://127.0.0.1:3001")]
    bind: String,

    /// File with the tokens of the clients, and their rights; SIGHUP reads it again
    #[arg(long, value_name = "FILE")]
    tokens: Option<PathBuf>,

    /// Admit clients without a token, also from other machines
    #[arg(long, value_name = "RIGHTS", num_args = 0..=1, default_missing_value = "all")]
    open: Option<Open>,

    /// Show the addresses of clients, and the names of their tokens, also to visitors without a token
    #[arg(long, requires = "open")]
    show_clients: bool,

    /// Origin of web pages that may connect, such as https://example.org; can be given several times
    #[arg(long, value_name = "ORIGIN")]
    allow_origin: Vec<String>,

    /// Host name, without a port, that a proxy passes to a router on a loopback address; can be given several times
    #[arg(long, value_name = "HOST")]
    allow_host: Vec<String>,

    /// Certificate chain for wss://; SIGHUP reads it and its key again
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,

    /// Key of that certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,

    /// Most clients
    #[arg(long, value_name = "N", default_value = "10000", value_parser = number(1_usize..))]
    clients_max: usize,

    /// Most contracts of one client, with those of its own clients [default: 100000, and 10000 with --upstream]
    #[arg(long, value_name = "N", value_parser = number(1_usize..))]
    client_contracts_max: Option<usize>,

    /// Most memory of all clients, with their contracts and states [default: 2GiB, or 8 of the largest states]
    #[arg(long, value_name = "SIZE", value_parser = size_within(1 << 20, 1 << 40))]
    memory_max: Option<u64>,

    /// How long the connection of a client may be silent or unread
    #[arg(long, value_name = "TIME", default_value = "15s")]
    #[arg(value_parser = time_within(Duration::from_millis(100), Duration::from_secs(3600)))]
    client_timeout: Duration,

    /// Be a node also without another option of clusters: the commands of this user find it
    #[arg(long, conflicts_with = "upstream")]
    node: bool,

    #[command(flatten)]
    pub(in crate::command) exchange: ExchangeArgs,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Open {
    /// They may observe all objects
    Observe,
    /// They may observe and expose all objects
    All,
}

const AFTER_HELP: &str = r#"Examples:
  mainspring router                                     its page is at http://127.0.0.1:3001
  mainspring observe '"temperature"' --upstream ws://127.0.0.1:3001
  mainspring router --bind ws://127.0.0.1:3002 --upstream ws://127.0.0.1:3001
  mainspring router --bind wss://0.0.0.0:3001 --tls-cert cert.pem --tls-key key.pem --tokens tokens.json

The file of tokens has a JSON object for each token. `mainspring secret` prints a new token.
"observe" and "expose" are lists of tags, or true for all objects:
  {"name": "dashboard", "token": "…", "observe": true}
  {"name": "sensors", "token": "…", "observe": ["settings"], "expose": ["room"]}

Exit codes:
  1    a file cannot be read, or the address cannot be bound
  2    wrong usage
  3    the upstream or the other nodes refuse this router
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)"#;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let mut builder = args.builder()?;
    // Each client takes a descriptor.
    raise_file_limit((args.clients_max as u64).saturating_add(SPARE_FILES));

    let started = Reloads::new();
    let reloads = args.reloads(&started);
    let is_node = args.node || args.exchange.names_cluster();
    let offer = is_node.then_some(HomeOffer::Always);
    let (exchange, place) = args.exchange.start(offer, OnEarlyEnd::Close, reloads)?;
    if let Place::Node(connection) = &place {
        let node = connection.node.clone();
        builder = builder.metrics(move || node.open_metrics());
    }

    let served = builder.bind(exchange, &args.bind).map_err(explain).and_then(|listener| {
        let listener = Arc::new(listener);
        started.set_target(&listener);
        announce(args, &listener);
        runtime().map(|runtime| runtime.block_on(place.early_end().wait()))
    });
    let ended = place.end(FAREWELL).map(drop);
    served.and(ended)
}

impl Args {
    fn reloads(&self, started: &Reloads<WebsocketListener>) -> Vec<Reload> {
        let tokens = regular_file(&self.tokens).map(|path| {
            started.of(Noun::Plural("tokens"), move |listener| {
                read_tokens(&path).map(|it| listener.set_tokens(it))
            })
        });
        let identity = regular_file(&self.tls_cert).zip(regular_file(&self.tls_key));
        let identity = identity.map(|(chain, key)| {
            started.of(Noun::Plural("certificates of wss://"), move |listener| {
                let (chain, key) = (read_text(&chain)?, read_text(&key)?);
                listener.set_identity(chain.as_bytes(), key.as_bytes()).map_err(Error::Websocket)
            })
        });
        tokens.into_iter().chain(identity).collect()
    }

    fn builder(&self) -> Result<ListenerBuilder, Error> {
        let mut builder = WebsocketListener::builder()
            .page()
            .on_limit(limit_warnings())
            .clients_max(self.clients_max)
            .idle_timeout(self.client_timeout);
        builder =
            self.client_contracts_max.into_iter().fold(builder, ListenerBuilder::contracts_max);
        builder = self.allow_origin.iter().fold(builder, |it, origin| it.allow_origin(origin));
        builder = self.allow_host.iter().fold(builder, |it, host| it.allow_host(host));
        if let Some(path) = &self.tokens {
            builder = builder.tokens(read_tokens(path)?);
        }
        if let (Some(chain), Some(key)) = (&self.tls_cert, &self.tls_key) {
            builder = builder.identity(read_text(chain)?.as_bytes(), read_text(key)?.as_bytes());
        }
        if let Some(bytes) = self.memory_max {
            // A state that can never fit would close its connection again and again.
            let least = (self.exchange.state_max as u64).saturating_mul(4);
            if bytes < least && self.exchange.upstream.upstream.is_none() {
                return Err(Error::Usage(format!(
                    "--memory-max has to hold four states: give at least {least}, or a lower --state-max"
                )));
            }
            builder = builder.memory_max(bytes.try_into().unwrap_or(usize::MAX));
        }
        if self.show_clients {
            builder = builder.show_clients();
        }
        Ok(match self.open {
            Some(Open::Observe) => builder.open(Rights::none().observe_all()),
            Some(Open::All) => builder.open(Rights::all()),
            None => builder,
        })
    }
}

fn read_tokens(path: &Path) -> Result<Tokens, Error> {
    let name = path.display();
    let tokens: Tokens =
        read_text(path)?.parse().map_err(|error| Error::Usage(format!("{name}: {error}")))?;
    if tokens.is_empty() {
        say(format_args!("warning: {name} has no token"));
    }
    Ok(tokens)
}

fn announce(args: &Args, listener: &WebsocketListener) {
    let url = listener.url();
    say(format_args!("listening at {url}; the page is at {}", url.replacen("ws", "http", 1)));
    let is_loopback = listener.address().ip().to_canonical().is_loopback();
    if args.tokens.is_some() && args.tls_cert.is_none() && !is_loopback {
        say(format_args!("note: without wss://, the network can read the tokens"));
    }
}

/// Returns a function that names a limit and its remedy, also without `-v`.
fn limit_warnings() -> impl Fn(ListenerLimit) + Send + Sync {
    let warned = Mutex::new(HashMap::new());
    move |limit| {
        let mut warned = warned.lock();
        let kind = std::mem::discriminant(&limit);
        if warned.get(&kind).is_none_or(|at: &Instant| at.elapsed() >= WARNING_PAUSE) {
            warned.insert(kind, Instant::now());
            say(format_args!("warning: clients are turned away: {}", describe(&limit)));
        }
    }
}

fn describe(limit: &ListenerLimit) -> String {
    match limit {
        ListenerLimit::Clients => "there are as many as --clients-max allows".to_owned(),
        ListenerLimit::Memory => "they need more memory than --memory-max allows".to_owned(),
        ListenerLimit::System(error) if Errno::from_io_error(error) == Some(Errno::MFILE) => {
            let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
            format!("the system's limit is {files} open files: raise `ulimit -n`, or LimitNOFILE")
        }
        ListenerLimit::System(error) => format!("the system: {error}"),
        other => format!("{other:?}"),
    }
}

/// Names the options that mend an error.
fn explain(error: WebsocketError) -> Error {
    match error {
        WebsocketError::Unprotected(address) => Error::Usage(format!(
            "other machines can reach {address}: give --tokens FILE, or --open"
        )),
        WebsocketError::ProtectedExchange => Error::Usage(
            "a router that is a node, or has a token for its upstream, would open those objects to each \
             process of this machine: give --tokens FILE, or --open"
                .to_owned(),
        ),
        error => Error::Websocket(error),
    }
}
