//! How long a measurement takes: the two options that all commands share.

use std::io;

use gauge::Tally;

#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Effort {
    /// How often each contender has its turn [default: 21, quick: 1].
    #[arg(long, global = true, alias = "runs", value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=10_000))]
    rounds: Option<u16>,
    /// Makes the runs very short: this shows that everything works, but the figures mean nothing.
    #[arg(long, global = true)]
    pub(crate) quick: bool,
}

impl Effort {
    pub(crate) fn rounds(self) -> usize {
        self.rounds.unwrap_or_else(|| self.choose(21, 1)).into()
    }

    /// How often a peer runs with each of its waits, before the rounds.
    pub(crate) fn tries(self) -> usize {
        self.choose(3, 1)
    }

    /// Returns the first value for a real measurement, and the second one for a quick one.
    pub(crate) fn choose<T>(self, real: T, quick: T) -> T {
        if self.quick { quick } else { real }
    }

    /// Begins the record of a part. `method` tells what a run does.
    pub(crate) fn tally(self, part: &str, method: impl Into<String>) -> io::Result<Tally> {
        let mut tally = Tally::new(part, method.into())?;
        if self.quick {
            tally.mark_quick();
        }
        Ok(tally)
    }
}
