//! `mainspring completions` and `mainspring man`: the help texts in the forms that shells and `man` read.

use std::io::{self, Write};

use clap::Command;
use clap::error::ErrorKind;
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

/// Print the script with which a shell completes commands and options.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  source <(mainspring completions bash)
  mainspring completions fish > ~/.config/fish/completions/mainspring.fish")]
pub(crate) struct CompletionsArgs {
    /// The shell that reads the script
    shell: Shell,
}

/// Print a manual page.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  mainspring man route | man -l -
  mainspring man > ~/.local/share/man/man1/mainspring.1")]
pub(crate) struct ManArgs {
    /// The command that the page explains, such as `route` or `journal cat` [default: the overview]
    command: Vec<String>,
}

pub(crate) fn completions(args: &CompletionsArgs, mut cli: Command) -> io::Result<()> {
    // `generate` panics if a write fails, so it writes to memory.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut cli, "mainspring", &mut script);
    io::stdout().write_all(&script)
}

pub(crate) fn man(args: &ManArgs, cli: Command) -> io::Result<()> {
    let mut cli = cli.disable_help_subcommand(true);
    cli.build();
    let page = args.command.iter().fold(cli, |mut outer, name| {
        outer.find_subcommand(name).cloned().unwrap_or_else(|| {
            outer
                .error(ErrorKind::InvalidSubcommand, format!("there is no command {name:?}"))
                .exit()
        })
    });
    let source = concat!("mainspring ", env!("CARGO_PKG_VERSION"));
    // Examples and exit codes stand in columns, which `man` must not fill.
    let columns =
        page.get_after_long_help().or_else(|| page.get_after_help()).map(ToString::to_string);
    let mut out = io::stdout().lock();
    Man::new(page.after_help(None).after_long_help(None)).source(source).render(&mut out)?;
    let Some(columns) = columns else { return Ok(()) };
    let mut notes = Roff::new();
    notes.control("SH", ["NOTES"]).control("nf", []).text([roman(columns)]).control("fi", []);
    notes.to_writer(&mut out)
}
