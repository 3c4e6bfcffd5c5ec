//! The secrets or certificates of a command: where they come from, and reading them again at SIGHUP.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use mainspring::node::{Builder, Node, Secret, Secrets};

use super::early_end::Reload;
use super::error::Error;
use crate::command::terminal::say;

/// The variable that can have the secret.
const SECRET_VARIABLE: &str = "MAINSPRING_SECRET";
const SECRET_DIGITS: usize = 64;
/// A longer file has no secrets, tokens or certificates. It may be a device without an end.
const KEY_FILE_MAX: u64 = 16 << 20;

#[derive(Clone, Debug, clap::Args)]
pub(super) struct KeyArgs {
    /// File with the cluster's secret, or with the old and the new one; SIGHUP reads it again. The
    /// variable MAINSPRING_SECRET can have the secret itself
    ///
    /// The file is UTF-8, or UTF-16 with a byte order mark. SIGHUP reloads secrets and certificates also under
    /// nohup. It ends the command instead if the terminal has closed, or if one of the files is a pipe, which cannot
    /// be read twice.
    #[arg(long, value_name = "FILE", conflicts_with = "cert")]
    secret_file: Option<PathBuf>,

    /// Certificate of this node, in place of a secret; SIGHUP reads all three files again
    #[arg(long, value_name = "FILE", requires_all = ["cert_key", "ca"])]
    cert: Option<PathBuf>,

    /// Key of the certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    cert_key: Option<PathBuf>,

    /// Certificates of the authorities that have signed those of the other nodes
    #[arg(long, value_name = "FILE", requires = "cert")]
    ca: Option<PathBuf>,
}

impl KeyArgs {
    pub(super) fn files(&self) -> Vec<&Path> {
        let files = [&self.secret_file, &self.cert, &self.cert_key, &self.ca];
        files.into_iter().filter_map(Option::as_deref).collect()
    }

    pub(super) fn are_given(&self) -> bool {
        !self.files().is_empty() || std::env::var_os(SECRET_VARIABLE).is_some()
    }

    pub(super) fn apply(&self, builder: Builder) -> Result<Builder, Error> {
        if let (Some(cert), Some(key), Some(ca)) = (&self.cert, &self.cert_key, &self.ca) {
            return Ok(builder.certificates(cert, key, ca));
        }
        Ok(match (&self.secret_file, std::env::var_os(SECRET_VARIABLE)) {
            (Some(path), _) => builder.secrets(read_secrets(path)?),
            (None, Some(text)) => builder.secrets(parse(SECRET_VARIABLE, &text.to_string_lossy())?),
            (None, None) => builder,
        })
    }

    /// Returns none if there is nothing to read again: no file, or a pipe.
    pub(super) fn reload(&self, node: Arc<OnceLock<Arc<Node>>>) -> Option<Reload> {
        let files = self.files();
        let has_files = !files.is_empty() && files.iter().all(|path| path.is_file());
        let keys = has_files.then(|| self.clone())?;
        Some(Box::new(move || keys.reload_now(node.wait())))
    }

    /// Gives the node what the files have now, and tells the user. After an error, the node keeps what it had.
    fn reload_now(&self, node: &Node) {
        let (what, error) = match &self.secret_file {
            Some(path) => {
                let done = read_secrets(path).map(|secrets| node.set_secrets(secrets));
                ("secrets", done.err().map(|error| error.to_string()))
            }
            None => ("certificates", node.reload_certificates().err().map(|it| it.to_string())),
        };
        let files = Vec::from_iter(self.files().into_iter().map(Path::to_string_lossy)).join(", ");
        match error {
            None => say(format_args!("note: the {what} are reloaded from {files}")),
            Some(error) => say(format_args!("warning: the {what} stay as they were: {error}")),
        }
    }
}

fn read_secrets(path: &Path) -> Result<Secrets, Error> {
    parse(&path.display().to_string(), &read_text(path)?)
}

/// Reads UTF-8, or UTF-16 after its byte order mark, as PowerShell writes it.
pub(super) fn read_text(path: &Path) -> Result<String, Error> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(KEY_FILE_MAX).read_to_end(&mut bytes));
    read.map_err(|source| Error::File { name: path.display().to_string(), source })?;
    Ok(encoding_rs::UTF_8.decode(&bytes).0.into_owned())
}

fn parse(name: &str, text: &str) -> Result<Secrets, Error> {
    text.parse().map_err(|source| {
        let is_secret = |word: &str| word.parse::<Secret>().is_ok();
        let mut lines = text.lines().zip(1..);
        let wrong = lines.find(|(line, _)| !line.split_whitespace().all(is_secret));
        let name = match wrong {
            Some((_, number)) if text.trim().contains('\n') => format!("{name}: line {number}"),
            _ => name.to_owned(),
        };

        // That comes of appending to a file whose last line has no end.
        let halves = wrong.and_then(|(line, _)| line.trim().split_at_checked(SECRET_DIGITS));
        if halves.is_some_and(|(old, new)| is_secret(old) && is_secret(new)) {
            return Error::Usage(format!("{name}: two secrets need a line break between them"));
        }
        Error::Secret { name, source }
    })
}
