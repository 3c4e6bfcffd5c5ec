//! `--by`: the rule that decides which receivers get a line.

use clap::ValueEnum;

use super::key::Column;
use crate::command::input::error::Error;

/// The argument of `--by`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum By {
    /// Each line to the receiver that its key selects; needs `--key`
    Hash,
    /// Each line to the next receiver, round-robin
    RoundRobin,
    /// Each line to all receivers, with one sequence number
    Broadcast,
}

/// `--by` and `--key` together.
#[derive(Debug)]
pub(crate) enum Rule {
    Hash(Vec<Column>),
    RoundRobin,
    Broadcast,
}

impl Rule {
    /// Without `--by`, a key means `hash`, and no key means `round-robin`.
    pub(crate) fn new(by: Option<By>, key: Option<Vec<Column>>) -> Result<Self, Error> {
        match (by, key) {
            (None | Some(By::Hash), Some(key)) => Ok(Self::Hash(key)),
            (None | Some(By::RoundRobin), None) => Ok(Self::RoundRobin),
            (Some(By::Broadcast), None) => Ok(Self::Broadcast),
            (Some(By::Hash), None) => Err(Error::HashWithoutKey),
            (Some(by), Some(_)) => {
                let by = by.to_possible_value();
                let by = by.map_or_else(String::new, |value| value.get_name().to_owned());
                Err(Error::KeyWithoutHash { by })
            }
        }
    }
}
