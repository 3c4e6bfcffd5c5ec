//! What `observe`, `expose` and `objects` have in common: the exchange, and descriptors as arguments.

use std::time::Duration;

use mainspring::Engine;
use mainspring::object::{DescriptorError, Exchange, HomeOffer, ObjectDescriptor, TagDescriptor};

use super::connection::{Connection, ConnectionArgs, OnEarlyEnd, runtime};
use super::error::Error;
use crate::command::values::{number, size, time_within};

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
    pub(in crate::command) connection: ConnectionArgs,

    /// Most bytes of a state; the same on all nodes
    #[arg(long, value_name = "SIZE", default_value = "16MiB", value_parser = size::<usize>)]
    #[arg(help_heading = "Cluster")]
    pub(super) state_max: usize,

    /// Most contracts of a node; the same on all nodes
    #[arg(long, value_name = "N", default_value = "250000", value_parser = number(1_usize..))]
    #[arg(help_heading = "Cluster")]
    contracts_max: usize,

    /// Names of nodes, with commas: exposers work only with a majority of them; the same on all nodes
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = voter, help_heading = "Cluster")]
    voters: Vec<String>,

    /// How long an exposer goes on without a majority of the voters; the same on all nodes
    #[arg(long, value_name = "TIME", default_value = "3s", requires = "voters")]
    #[arg(value_parser = time_within(Duration::from_millis(100), Duration::from_secs(3600)))]
    #[arg(help_heading = "Cluster")]
    lease: Duration,
}

fn voter(name: &str) -> Result<String, &'static str> {
    Some(name.trim().to_owned()).filter(|name| !name.is_empty()).ok_or("a voter needs a name")
}

impl ExchangeArgs {
    pub(super) fn has_quorum(&self) -> bool {
        !self.voters.is_empty()
    }

    /// Runs a command with the exchange of a new node, and lets the node leave after it.
    pub(super) fn run(
        &self,
        offer: HomeOffer,
        command: impl AsyncFnOnce(&Exchange, &Connection) -> Result<(), Error>,
    ) -> Result<(), Error> {
        // As the home, it may still have large states for others.
        self.run_and_leave(offer, Duration::from_secs(10), command).map(drop)
    }

    /// Runs a command, and lets the node leave `within` a time. Returns whether its last states have arrived.
    pub(super) fn run_and_leave(
        &self,
        offer: HomeOffer,
        within: Duration,
        command: impl AsyncFnOnce(&Exchange, &Connection) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let runtime = runtime()?;
        let connection = self.connection.start(&Engine::new(), OnEarlyEnd::Exit)?;
        let mut builder =
            Exchange::builder().state_max(self.state_max).contracts_max(self.contracts_max);
        if self.has_quorum() {
            builder = builder.quorum(&self.voters, self.lease);
        }
        let done =
            runtime.block_on(command(&builder.home(offer).of(&connection.node), &connection));
        let is_whole = connection.end(within)?;
        done.map(|()| is_whole)
    }
}
