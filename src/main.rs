//! The `mainspring` command. The subcommands are in [`command`].
//!
//! A user's mistake ends in a message on standard error and an exit code, never in a panic.

mod command;

use std::io::Write;
use std::process::ExitCode;

use command::Cli;

fn main() -> ExitCode {
    match Cli::of_process().run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            let mut stderr = std::io::stderr().lock();
            for message in failure.messages() {
                if writeln!(stderr, "error: {message}").is_err() {
                    break; // Standard error is closed. The exit code still reports the failure.
                }
            }
            ExitCode::from(failure.exit_code())
        }
    }
}
