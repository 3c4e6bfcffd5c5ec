//! The `mainspring` command. The subcommands are in [`command`].
//!
//! A user's mistake ends in a message on standard error and an exit code, never in a panic.

#[cfg(unix)]
mod command;

#[cfg(unix)]
fn main() -> std::process::ExitCode {
    command::Cli::of_process().run()
}

#[cfg(not(unix))]
compile_error!(
    "the `mainspring` command needs a Unix system, such as Linux, macOS or WSL. The library does not: \
     build it without the feature `cli`"
);

// Its absence would be a second error.
#[cfg(not(unix))]
fn main() {}
