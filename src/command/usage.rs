//! Reads a command line with clap, and words the mistakes for which clap names no cause or prints raw characters.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, Error, Parser};

use super::terminal::printable;
use super::values::QUANTITIES;

/// Parses the words of a command line, the first of which is the program.
pub(super) fn parse<T: Parser>(words: &[OsString]) -> Result<T, Error> {
    let mut command = allow_signs(T::command());
    let mut matches = match command.try_get_matches_from_mut(words) {
        Ok(matches) => matches,
        Err(error) if error.kind() == ErrorKind::InvalidUtf8 => {
            return Err(command.error(error.kind(), not_utf8(words)));
        }
        Err(error) => return Err(escaped(error)),
    };
    T::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))
}

/// Passes the `-1` of `--count -1` to the option's parser. Otherwise it would be reported as an unknown option.
fn allow_signs(command: Command) -> Command {
    command.mut_subcommands(allow_signs).mut_args(|arg| match arg.get_value_names() {
        Some([name]) if QUANTITIES.contains(&name.as_str()) => arg.allow_hyphen_values(true),
        _ => arg,
    })
}

fn not_utf8(words: &[OsString]) -> String {
    let found = words.iter().skip(1).filter(|word| word.to_str().is_none());
    let found: Vec<_> = found.map(|word| format!("{word:?}")).collect();
    format!("not UTF-8: {}. Only files, commands and data may have other bytes", found.join(", "))
}

/// Escapes the words that an error repeats. A pattern such as `*` can make a word of any file's name.
fn escaped(mut error: Error) -> Error {
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand]
    {
        let Some(ContextValue::String(word)) = error.get(kind) else { continue };
        let shown = printable(word);
        if shown != *word {
            error.insert(kind, ContextValue::String(shown));
            // A tip repeats the word between styles, where it cannot be told from them.
            error.remove(ContextKind::Suggested);
        }
    }
    error
}
