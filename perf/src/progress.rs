//! The progress on stderr. It is printed only between runs, so that it disturbs none.

use std::fmt;
use std::io::{self, Write};

/// Prints a line on stderr.
pub(crate) fn print_line(what: impl fmt::Display) {
    // If stderr is closed, there is no other place for the message.
    writeln!(io::stderr(), "{what}").unwrap_or_default();
}
