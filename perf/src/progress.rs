//! The progress on stderr: a bar on a terminal, otherwise one line for each trial.
//!
//! The bar moves only between runs, so that it disturbs none.

use std::fmt;
use std::io::{self, Write};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// A bar that clears itself when it is dropped. It is hidden unless stderr is a terminal.
pub(crate) fn bar(runs: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:24} {pos}/{len} runs, about {eta} left: {msg}");
    let style = style.expect("the template is valid");
    ProgressBar::new(runs).with_style(style).with_finish(ProgressFinish::AndClear)
}

/// Prints a line on stderr.
pub(crate) fn print_line(what: impl fmt::Display) {
    // If stderr is closed, there is no other place for the message.
    writeln!(io::stderr(), "{what}").unwrap_or_default();
}
