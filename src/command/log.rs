//! Shows the `tracing` events of the library on standard error, as `-v` and `RUST_LOG` ask.

use std::env;
use std::io::{self, Write};

use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use super::stderr;
use super::terminal::{printable, say};

const VARIABLE: &str = "RUST_LOG";
const TARGET: &str = "mainspring";

/// Begins to show events, if any are asked for. `verbosity` counts the options `-v`.
pub(super) fn start(verbosity: u8) {
    let asked = targets_of_environment();
    let targets = match verbosity {
        0 => asked,
        1 => Some(at_least(Level::INFO, asked.unwrap_or_default())),
        _ => Some(at_least(Level::DEBUG, asked.unwrap_or_default())),
    };
    if let Some(targets) = targets {
        let lines = tracing_subscriber::fmt::layer().with_writer(Line::default);
        tracing_subscriber::registry().with(lines).with(targets).init();
    }
}

/// `-v` adds to what the variable asks for, and takes nothing away.
fn at_least(level: Level, asked: Targets) -> Targets {
    if asked.would_enable(TARGET, &level) { asked } else { asked.with_target(TARGET, level) }
}

/// The variable may be meant for another program, so a wrong one does not end the command.
fn targets_of_environment() -> Option<Targets> {
    let text = env::var_os(VARIABLE).filter(|text| !text.is_empty())?;
    let parsed = text.to_string_lossy().parse();
    parsed.inspect_err(|error| say(format_args!("warning: {VARIABLE} is ignored: {error}"))).ok()
}

/// The text of one event. It can have words of other nodes, so it is escaped as any message is.
#[derive(Default)]
struct Line(Vec<u8>);

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        stderr::write_log(printable(String::from_utf8_lossy(&self.0).trim_end()) + "\n");
    }
}
