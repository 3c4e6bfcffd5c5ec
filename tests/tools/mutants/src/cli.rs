//! The command line: which mutants, and how many at once.

use std::num::NonZeroUsize;
use std::path::Path;

use clap::{Parser, Subcommand};

use crate::failure::Failure;
use crate::list::{List, Mutant};

const EXAMPLES: &str = "\
Examples:
  cargo seeded              all of them
  cargo seeded list         what there is: what each breaks, and what has to kill it
  cargo seeded check        is each text still there, once? Builds nothing
  cargo seeded gate slot    the mutants with one of these words in their names
  cargo seeded src/journal  the mutants in this directory or file
  cargo seeded --jobs 4     four at once, each in a copy of its own

A mutant guards a concurrent protocol, or what is stored on a disk or in a stream. Other code has none.

What a test has said is in target/seeded/logs afterwards.

Exit status: 0 if all were killed, 1 if one survived, 2 if there is no verdict: the command line or
the list is wrong (a mutant that does not compile, too), or a test fails without any mutant.";

/// Puts mistakes into a copy of the source, one at a time, and demands that the tests find each.
#[derive(Debug, Parser)]
#[command(
    name = "cargo seeded",
    bin_name = "cargo seeded",
    after_help = EXAMPLES,
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    /// Run only the mutants with one of these words in their names, or in one of these paths.
    #[arg(value_name = "WORD|PATH")]
    filters: Vec<String>,
    /// How many are tried at once. By default two, or one on a single core.
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Names the mutants.
    List,
    /// Looks whether each text is still there, once, and each test. Builds nothing.
    Check,
}

impl Cli {
    pub(crate) fn jobs(&self) -> usize {
        // Each job has a folder of builds, and one build keeps little more than one core busy.
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        self.jobs.map_or_else(|| cores.min(2), NonZeroUsize::get)
    }

    /// What is asked for, in the order of the list.
    pub(crate) fn choose<'a>(&self, list: &'a List) -> Result<Vec<&'a Mutant>, Failure> {
        for filter in &self.filters {
            if !list.mutants.iter().any(|mutant| selects(filter, mutant)) {
                return Err(Failure::Unknown(filter.clone()));
            }
        }

        let is_asked = |mutant: &&Mutant| {
            self.filters.is_empty() || self.filters.iter().any(|filter| selects(filter, mutant))
        };
        Ok(list.mutants.iter().filter(is_asked).collect())
    }
}

fn selects(filter: &str, mutant: &Mutant) -> bool {
    mutant.name.contains(filter) || Path::new(&mutant.file).starts_with(filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(arguments: &[&str]) -> Result<Vec<String>, Failure> {
        let cli = Cli::parse_from([&["seeded"], arguments].concat());
        let list = List::load().unwrap();
        let chosen = cli.choose(&list)?;
        Ok(chosen.into_iter().map(|mutant| mutant.name.clone()).collect())
    }

    #[test]
    fn names_are_chosen_by_their_words() {
        let all = chosen(&[]).unwrap();
        let clocks = chosen(&["clock"]).unwrap();
        assert!(!clocks.is_empty() && clocks.len() < all.len());
        assert!(clocks.iter().all(|name| name.contains("clock")));
        assert!(
            matches!(chosen(&["clock", "no-such"]), Err(Failure::Unknown(word)) if word == "no-such")
        );
    }

    #[test]
    fn a_path_chooses_the_mutants_of_a_file_or_a_directory() {
        let of_file = chosen(&["src/journal/files/recovery.rs"]).unwrap();
        let of_directory = chosen(&["src/journal"]).unwrap();
        assert!(of_file.len() < of_directory.len());
        assert!(of_file.iter().all(|name| of_directory.contains(name)));
        assert!(of_directory.iter().all(|name| name.starts_with("journal-")));
        assert!(chosen(&["src/jour"]).is_err());
    }
}
