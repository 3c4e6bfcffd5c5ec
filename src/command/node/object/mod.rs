//! The commands for objects. This file has what they share: the exchange, and descriptors as arguments.
//!
//! | file | has |
//! |---|---|
//! | `reload.rs` | reads tokens and certificates again at SIGHUP |
//! | `upstream.rs` | the connection to a router |
//! | `states.rs` | the states in a file |
//! | `observe.rs`, `expose.rs`, `objects.rs` | prints states; offers them; shows all objects |
//! | `router.rs` | serves clients over WebSocket |

pub(super) mod expose;
pub(super) mod objects;
pub(super) mod observe;
mod reload;
pub(super) mod router;
mod states;
mod upstream;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use mainspring::Engine;
use mainspring::node::NAME_MAX;
use mainspring::object::{
    Denial, DescriptorError, Exchange, HomeOffer, ObjectDescriptor, TagDescriptor,
};

use super::connection::{Connection, ConnectionArgs, runtime};
use super::early_end::{EarlyEnd, FAREWELL, OnEarlyEnd, Reload};
use super::error::Error;
use crate::command::values::{number, size, time_within};
use reload::Reloads;
use upstream::{Upstream, UpstreamArgs};

/// Which objects a command is about.
#[derive(Debug, clap::Args)]
pub(super) struct SubjectArgs {
    /// Name of the object, as JSON: '"temperature"', '{"room":1}'
    #[arg(required_unless_present = "tag", allow_negative_numbers = true)]
    object: Option<String>,

    /// A tag of the object, as JSON; can be given several times. Without OBJECT: all objects with this tag
    #[arg(short, long, value_name = "JSON")]
    tag: Vec<String>,
}

pub(super) enum Subject {
    Object(ObjectDescriptor),
    Tag(TagDescriptor),
}

impl SubjectArgs {
    pub(super) fn parse(&self) -> Result<Subject, Error> {
        let tags: Vec<_> = self.tag.iter().map(|tag| parse(tag)).collect::<Result<_, _>>()?;
        match (&self.object, &tags[..]) {
            (None, [tag]) => Ok(Subject::Tag(tag.clone())),
            (None, _) => Err(Error::Usage("without an object, give one --tag".to_owned())),
            (Some(object), _) => {
                let object = ObjectDescriptor::new(tags, parse(object)?);
                object.map(Subject::Object).map_err(|error| Error::Usage(error.to_string()))
            }
        }
    }
}

fn parse(json: &str) -> Result<TagDescriptor, Error> {
    TagDescriptor::from_json_string(json).map_err(|error| {
        Error::Usage(match error {
            DescriptorError::NotJson(_) if json.starts_with(char::is_alphabetic) => {
                format!("{json} is no JSON; a text needs its quotes: '{json:?}'")
            }
            DescriptorError::NotJson(cause) => format!(
                r#"'{json}' is no JSON ({cause}): give a value such as '"heat"' or '{{"room":1}}'"#
            ),
            error => error.to_string(),
        })
    })
}

#[derive(Debug, clap::Args)]
pub(crate) struct ExchangeArgs {
    #[command(flatten)]
    upstream: UpstreamArgs,

    #[command(flatten)]
    pub(in crate::command) connection: ConnectionArgs,

    /// Most bytes of a state; the same on all nodes. A client takes the limit of its upstream
    #[arg(long, value_name = "SIZE", default_value = "16MiB", value_parser = size::<usize>)]
    #[arg(help_heading = "Cluster")]
    pub(super) state_max: usize,

    /// Most contracts of a node; the same on all nodes
    #[arg(long, value_name = "N", default_value = "250000", value_parser = number(1_usize..))]
    #[arg(help_heading = "Cluster")]
    contracts_max: usize,

    /// Names of nodes, with commas: exposers work only with a majority of them; the same on all nodes
    ///
    /// Start each voter with its --name. Each command that uses objects needs the same --voters and --lease, also
    /// `mainspring objects`.
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = voter, help_heading = "Cluster")]
    voters: Vec<String>,

    /// How long an exposer goes on without a majority of the voters; the same on all nodes
    #[arg(long, value_name = "TIME", default_value = "3s", requires = "voters")]
    #[arg(value_parser = time_within(Duration::from_millis(100), Duration::from_secs(3600)))]
    #[arg(help_heading = "Cluster")]
    lease: Duration,
}

/// A voter with a name that no node can have would count towards the size of the majority, and never vote.
fn voter(name: &str) -> Result<String, String> {
    let name = name.trim();
    if !(1..=NAME_MAX).contains(&name.len()) || name.contains(char::is_control) {
        return Err(format!(
            "give the --name of each voter, as a,b,c: 1 to {NAME_MAX} bytes without control characters"
        ));
    }
    Ok(name.to_owned())
}

impl ExchangeArgs {
    pub(super) fn has_quorum(&self) -> bool {
        !self.voters.is_empty()
    }

    fn names_cluster(&self) -> bool {
        self.connection.names_cluster() || self.has_quorum()
    }

    /// Makes the exchange: a client if there is an upstream, or else a node with this offer, or else alone.
    fn start(
        &self,
        offer: Option<HomeOffer>,
        action: OnEarlyEnd,
        mut reloads: Vec<Reload>,
    ) -> Result<(Exchange, Place), Error> {
        let engine = Engine::new();
        let mut builder = Exchange::builder().state_max(self.state_max);
        let url = self.upstream.upstream.as_deref();
        if let Some(offer) = offer.filter(|_| url.is_none()) {
            let connection = self.connection.start(&engine, action, reloads)?;
            if self.has_quorum() {
                builder = builder.quorum(&self.voters, self.lease);
            }
            let builder = builder.contracts_max(self.contracts_max).home(offer);
            let exchange = builder.of(&connection.node).expect("a new node has no exchange");
            return Ok((exchange, Place::Node(connection)));
        }

        let started = Reloads::new();
        reloads.extend(self.upstream.reloads(&started));
        let early_end = EarlyEnd::catch_signals(action, reloads)?;
        let exchange = builder.on(&engine);
        let name = self.connection.name.as_deref();
        let upstream = url.map(|url| self.upstream.connect((url, name), &exchange, &early_end));
        let upstream = upstream.transpose()?.inspect(|it| started.set_target(it));
        if upstream.is_none() {
            early_end.set_leave(|| ());
        }
        Ok((exchange, Place::Tree { early_end, upstream }))
    }

    /// Runs a command with a new exchange, and lets that leave after it.
    fn run(
        &self,
        offer: HomeOffer,
        command: impl AsyncFnOnce(&Exchange, &Place) -> Result<(), Error>,
    ) -> Result<(), Error> {
        // As the home, it may still have large states for others. A client is never the home.
        let within =
            if self.upstream.upstream.is_some() { FAREWELL } else { Duration::from_secs(10) };
        self.run_and_leave(offer, within, command).map(drop)
    }

    /// Runs a command, and lets the exchange leave `within` a time. Returns whether its last states have arrived.
    fn run_and_leave(
        &self,
        offer: HomeOffer,
        within: Duration,
        command: impl AsyncFnOnce(&Exchange, &Place) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let runtime = runtime()?;
        let (exchange, place) = self.start(Some(offer), OnEarlyEnd::Exit, Vec::new())?;
        let done = runtime.block_on(command(&exchange, &place));
        let is_whole = place.end(within)?;
        done.map(|()| is_whole)
    }
}

/// Where the exchange of a command is.
enum Place {
    Node(Connection),
    /// Only a router can be without an upstream.
    Tree {
        early_end: Arc<EarlyEnd>,
        upstream: Option<Arc<Upstream>>,
    },
}

impl Place {
    fn early_end(&self) -> &EarlyEnd {
        match self {
            Self::Node(Connection { early_end, .. }) | Self::Tree { early_end, .. } => early_end,
        }
    }

    /// Leaves. Returns whether nothing was lost, or what has ended the command early.
    fn end(self, within: Duration) -> Result<bool, Error> {
        match self {
            Self::Node(connection) => connection.end(within),
            Self::Tree { early_end, upstream } => {
                early_end.halt_if_exiting();
                let is_whole = upstream.is_none_or(|upstream| upstream.leave(within));
                early_end.take_reason().map_or(Ok(is_whole), Err)
            }
        }
    }
}

/// Yields what a contract yields. `look` sees the contract after each poll, and returns its denial for `denied`.
fn watched<'a, C: Stream + Unpin + 'a>(
    mut contract: C,
    denied: &'a Cell<Option<Denial>>,
    mut look: impl FnMut(&C) -> Option<Denial> + 'a,
) -> stream::LocalBoxStream<'a, C::Item> {
    Box::pin(stream::poll_fn(move |cx| {
        let next = contract.poll_next_unpin(cx);
        denied.set(look(&contract));
        next
    }))
}
