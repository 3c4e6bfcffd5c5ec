//! The options by which a command connects to a router, and the notes about that connection.

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use mainspring::object::{
    ConnectorBuilder, Exchange, ExchangeSnapshot, Token, UpstreamStatus, WebsocketConnector,
};

use super::reload::{Noun, Reloads, regular_file};
use crate::command::node::connection::runtime;
use crate::command::node::early_end::{EarlyEnd, FAREWELL, Reload};
use crate::command::node::error::Error;
use crate::command::node::keys::read_text;
use crate::command::terminal::say;

const TOKEN_VARIABLE: &str = "MAINSPRING_TOKEN";

/// After this time without an answer of the root, the user is told.
const PATIENCE: Duration = Duration::from_secs(3);

/// How long the input of a command waits for the root's limit of a state.
const LIMIT_TIMEOUT: Duration = Duration::from_secs(1);
/// No root has a higher limit.
const STATE_MAX_MAX: usize = 1 << 30;

/// The options that make no sense without a node.
const OF_NODES: [&str; 13] = [
    "join",
    "listen",
    "advertise",
    "secret_file",
    "cert",
    "cluster",
    "state_dir",
    "cut_timeout",
    "idle_timeout",
    "unhandled_max",
    "datagram_max",
    "contracts_max",
    "voters",
];

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Upstream")]
pub(super) struct UpstreamArgs {
    /// Be a client of this router, and no node of a cluster: ws://HOST:PORT or wss://HOST:PORT
    #[arg(short, long, visible_alias = "connect", value_name = "URL", conflicts_with_all = OF_NODES)]
    pub(super) upstream: Option<String>,

    /// File with the token for the upstream; a command that stays connected reads it again at SIGHUP. The variable
    /// MAINSPRING_TOKEN can have the token itself
    #[arg(long, value_name = "FILE", requires = "upstream")]
    token_file: Option<PathBuf>,

    /// Send the token also over ws:// to another machine; the network can read it then
    #[arg(long, requires = "upstream")]
    plain_token: bool,

    /// Certificates that wss:// trusts; a command that stays connected reads them again at SIGHUP [default: those of
    /// the system]
    #[arg(long, value_name = "FILE", requires = "upstream")]
    trust: Option<PathBuf>,
}

/// The connection of a command to its upstream.
pub(super) struct Upstream {
    connector: WebsocketConnector,
    exchange: Exchange,
    url: String,
    /// The end of the connection is no news then.
    is_leaving: OnceLock<()>,
}

impl UpstreamArgs {
    /// Begins to connect. A refusal of the first connection ends the command.
    pub(super) fn connect(
        &self,
        (url, name): (&str, Option<&str>),
        exchange: &Exchange,
        early_end: &Arc<EarlyEnd>,
    ) -> Result<Arc<Upstream>, Error> {
        let builder = self.builder()?.name(name.unwrap_or_default());
        let connector = builder.connect(exchange.clone(), url).map_err(Error::Websocket)?;
        let upstream = Arc::new(Upstream {
            connector,
            exchange: exchange.clone(),
            url: url.to_owned(),
            is_leaving: OnceLock::new(),
        });

        let leaving = upstream.clone();
        early_end.set_leave(move || _ = leaving.leave(FAREWELL));
        let (watched, runtime) = (upstream.clone(), runtime()?);
        early_end.spawn("upstream", move || runtime.block_on(watched.watch()))?;
        Ok(upstream)
    }

    /// Returns the most bytes of a state that the root may take, or none without an upstream.
    ///
    /// A root that is away must not block the input. Then any limit is possible, and the sink checks each state later.
    pub(super) async fn state_max(&self, exchange: &Exchange) -> Option<usize> {
        self.upstream.as_ref()?;
        let settled = tokio::time::timeout(LIMIT_TIMEOUT, exchange.settled()).await;
        Some(settled.map_or(STATE_MAX_MAX, |()| exchange.state_max()))
    }

    pub(super) fn reloads(&self, started: &Reloads<Upstream>) -> Vec<Reload> {
        let token = regular_file(&self.token_file).map(|path| {
            started.of(Noun::Singular("token for the upstream"), move |upstream| {
                read_token(&path).map(|token| upstream.connector.set_token(token))
            })
        });
        let trust = regular_file(&self.trust).map(|path| {
            started.of(Noun::Plural("trusted certificates"), move |upstream| {
                upstream.connector.set_trust(read_text(&path)?.as_bytes()).map_err(Error::Websocket)
            })
        });
        token.into_iter().chain(trust).collect()
    }

    pub(super) fn snapshot(&self, url: &str) -> Result<ExchangeSnapshot, Error> {
        let snapshot = self.builder()?.snapshot(url).map_err(Error::Websocket)?.wait();
        snapshot.map_err(|source| Error::Upstream { url: url.to_owned(), source })
    }

    fn builder(&self) -> Result<ConnectorBuilder, Error> {
        let mut builder = WebsocketConnector::builder();
        if let Some(token) = self.token()? {
            builder = builder.token(token);
        }
        if self.plain_token {
            builder = builder.plain_token();
        }
        if let Some(path) = &self.trust {
            builder = builder.trust(read_text(path)?.as_bytes());
        }
        Ok(builder)
    }

    fn token(&self) -> Result<Option<Token>, Error> {
        if let Some(path) = &self.token_file {
            return read_token(path).map(Some);
        }
        let text = std::env::var_os(TOKEN_VARIABLE).filter(|text| !text.is_empty());
        text.map(|text| parse_token(TOKEN_VARIABLE, &text.to_string_lossy())).transpose()
    }
}

fn read_token(path: &Path) -> Result<Token, Error> {
    parse_token(&path.display().to_string(), &read_text(path)?)
}

fn parse_token(source: &str, text: &str) -> Result<Token, Error> {
    text.parse().map_err(|error| Error::Usage(format!("{source}: {error}")))
}

impl Upstream {
    /// Returns whether the last states have arrived.
    pub(super) fn leave(&self, within: Duration) -> bool {
        self.is_leaving.get_or_init(|| ());
        self.connector.leave(within).wait()
    }

    /// Prints what the user should know. Returns an error if the command cannot go on.
    async fn watch(&self) -> Option<Error> {
        let url = &self.url;
        let mut statuses = self.connector.statuses().peekable();
        let mut was_admitted = false;
        let mut told = None;
        while let Some(status) = statuses.next().await.filter(|_| self.is_leaving.get().is_none()) {
            match status {
                UpstreamStatus::Connected => {
                    was_admitted = true;
                    if told.take().is_some() {
                        say(format_args!("note: connected to {url}"));
                    }
                    let change = Pin::new(&mut statuses).peek();
                    tokio::select! {
                        _ = change => {}
                        Err(_) = tokio::time::timeout(PATIENCE, self.exchange.settled()) => {
                            say(format_args!("note: waiting for the root, which {url} does not reach"));
                        }
                    }
                }
                UpstreamStatus::Down(source) if source.is_refusal() && !was_admitted => {
                    return Some(Error::Upstream { url: url.clone(), source });
                }
                UpstreamStatus::Down(error) => {
                    let cause = error.to_string();
                    if told.replace(cause.clone()).as_ref() != Some(&cause) {
                        say(format_args!("note: waiting for {url}: {cause}"));
                    }
                }
                _ => {}
            }
        }
        None
    }
}
