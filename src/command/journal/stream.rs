//! What the subcommands for a stream share: their options, and the wait for a mirror.
//!
//! A URL stays text until the library reads it. The argument parser would repeat a wrong one, with its password.

use std::env;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use mainspring::Seq;
use mainspring::journal::{self, Mirror, Stream};

use super::Error;
use super::output::spinner;
use crate::command::signal::StopSignals;
use crate::command::terminal::say;
use crate::command::values::time;

const PASSWORD_VARIABLE: &str = "MAINSPRING_NATS_PASSWORD";
const TOKEN_VARIABLE: &str = "MAINSPRING_NATS_TOKEN";
const SECRET_FILE_MAX: u64 = 64 << 10;
/// How often the progress is shown.
const LOOK: Duration = Duration::from_millis(50);
/// After so long with failed requests and no message, the user is told.
const WARN_AFTER: Duration = Duration::from_secs(3);

pub(super) const URL_HELP: &str =
    "The stream: nats://[USER@]HOST[:PORT][,HOST[:PORT]...]/NAME, or the same with tls://";

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Stream")]
pub(super) struct StreamArgs {
    /// File whose first line is the password of the URL's user. The variable MAINSPRING_NATS_PASSWORD can have the
    /// password itself. A password in the URL would show in the list of processes
    #[arg(long, value_name = "FILE", requires = "url")]
    password_file: Option<PathBuf>,

    /// File whose first line is the token to log in with. The variable MAINSPRING_NATS_TOKEN can have the token itself
    #[arg(long, value_name = "FILE", requires = "url")]
    token_file: Option<PathBuf>,

    /// Send the password or token also to another machine without TLS; the network can read it then
    #[arg(long, requires = "url")]
    plain_login: bool,

    /// File with the seed of the NKey to log in with
    // A user may give a key in the place of its file. That begins with hyphens, and the parser would repeat it.
    #[arg(
        long,
        value_name = "FILE",
        requires = "url",
        conflicts_with = "credentials_file",
        allow_hyphen_values = true
    )]
    nkey_file: Option<PathBuf>,

    /// The .creds file to log in with: a user's JWT and its seed
    #[arg(
        long,
        value_name = "FILE",
        requires = "url",
        visible_alias = "creds",
        allow_hyphen_values = true
    )]
    credentials_file: Option<PathBuf>,

    /// Require TLS, and trust the certificates of this PEM file [default for tls://: those of the system]
    #[arg(long, value_name = "FILE", requires = "url")]
    root_certificate: Option<PathBuf>,

    /// Require TLS, and show the servers the certificate chain of this PEM file
    #[arg(long, value_name = "FILE", requires_all = ["url", "client_key"], allow_hyphen_values = true)]
    client_certificate: Option<PathBuf>,

    /// PEM file with the key of that certificate
    #[arg(long, value_name = "FILE", requires = "client_certificate", allow_hyphen_values = true)]
    client_key: Option<PathBuf>,

    /// Require TLS, and begin it before the server's first line, for servers with `handshake_first`
    #[arg(long, requires = "url")]
    tls_first: bool,

    /// The JetStream domain of the stream's servers, if the URL leads to a leaf node
    #[arg(long, value_name = "NAME", requires = "url")]
    domain: Option<String>,

    /// Give up when the servers have not answered for so long [default: 60s; for status 5s]
    #[arg(long, value_name = "TIME", value_parser = time, requires = "url")]
    pub(super) patience: Option<Duration>,
}

impl StreamArgs {
    pub(super) fn at(&self, url: &str) -> Result<Stream, Error> {
        let mut stream = Stream::at(url)?;
        if let Some(password) =
            secret(self.password_file.as_deref(), "--password-file", PASSWORD_VARIABLE)?
        {
            stream = match regular(&self.password_file) {
                Some(file) => stream.password_file(file),
                None => stream.password(password),
            };
        }
        if let Some(token) = secret(self.token_file.as_deref(), "--token-file", TOKEN_VARIABLE)? {
            stream = match regular(&self.token_file) {
                Some(file) => stream.token_file(file),
                None => stream.token(token),
            };
        }
        if self.plain_login {
            stream = stream.plain_login();
        }
        if let Some(file) = &self.nkey_file {
            stream = stream.nkey_file(file);
        }
        if let Some(file) = &self.credentials_file {
            stream = stream.credentials_file(file);
        }

        if let Some(file) = &self.root_certificate {
            stream = stream.root_certificate(file);
        }
        if let (Some(chain), Some(key)) = (&self.client_certificate, &self.client_key) {
            stream = stream.client_certificate(chain, key);
        }
        if self.tls_first {
            stream = stream.tls_first();
        }

        if let Some(domain) = &self.domain {
            stream = stream.domain(domain);
        }
        if let Some(patience) = self.patience {
            stream = stream.patience(patience);
        }
        Ok(stream)
    }
}

/// Returns the file if each connection can read it again. A pipe gives its secret only once.
fn regular(file: &Option<PathBuf>) -> Option<&Path> {
    file.as_deref().filter(|file| file.is_file())
}

/// Reads a secret from the file of an option, or else from a variable. Other users can see a process's arguments.
fn secret(
    file: Option<&Path>,
    option: &'static str,
    variable: &str,
) -> Result<Option<String>, Error> {
    match file {
        Some(file) => first_line(file).map(Some).map_err(|error| Error::SecretFile(option, error)),
        None => Ok(env::var_os(variable)
            .filter(|it| !it.is_empty())
            .map(|it| it.to_string_lossy().into())),
    }
}

/// A byte order mark tells the encoding.
fn first_line(file: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(file)?.take(SECRET_FILE_MAX).read_to_end(&mut bytes)?;
    let text = encoding_rs::UTF_8.decode(&bytes).0;
    let line = text.split(['\r', '\n']).next().filter(|line| !line.is_empty());
    line.map(str::to_owned).ok_or_else(|| io::Error::other("its first line is empty"))
}

/// Shows the progress of a mirror until an event of it, or a signal.
pub(super) fn wait(
    mirror: &Mirror,
    event: impl Future<Output = Result<Seq, journal::Error>>,
    signals: &StopSignals,
    is_quiet: bool,
) -> Result<Seq, Error> {
    let bar = spinner("messages behind, at number {msg}", is_quiet);
    let mut event = pin!(event);
    let mut retries = mirror.stats().retries;
    let mut has_warned = false;
    loop {
        if let Some(result) = event.as_mut().now_or_never() {
            return Ok(result?);
        }
        if let Some(signal) = signals.wait(LOOK).map_err(Error::Input)? {
            return Err(Error::Signal(signal));
        }

        let stats = mirror.stats();
        bar.set_position(stats.messages_behind);
        bar.set_message(stats.last.to_string());
        if stats.silence < WARN_AFTER {
            (retries, has_warned) = (stats.retries, false);
        } else if stats.retries > retries && !has_warned && !is_quiet {
            bar.suspend(|| {
                say(format_args!(
                    "warning: the stream's servers do not answer; trying again. RUST_LOG=warn shows the cause"
                ));
            });
            has_warned = true;
        }
    }
}
