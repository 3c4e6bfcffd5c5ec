//! Why a stream cannot be used, and what helps.

use std::fmt;
use std::path::PathBuf;

/// The reason of [`Error::Stream`](super::Error::Stream). Each one lasts until an operator mends it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamRefusal {
    /// The URL is wrong, in the way that the text names.
    Url(&'static str),
    /// The stream does not exist.
    Missing,
    /// The stream was deleted, and another one has its name.
    Recreated,
    /// The stream that was to be created exists.
    Exists,
    /// The upload that creates the stream has stopped before its end.
    Unfinished,
    /// Another program has purged the stream, or has written to it.
    Altered,
    /// The stream, its account or a server has no space. The text is the server's.
    Full(String),
    /// A setting of the stream or of a server does not fit. The text names it.
    Setting(String),
    /// A server has this version, which is older than 2.15.
    OldServer(String),
    /// The servers refuse the user or the password, or demand a login where none is given.
    Login,
    /// The servers refuse a token, an NKey, a credentials file or a client certificate's user, or such a file is
    /// unusable. The text names the remedy.
    Credentials(String),
    /// The user lacks a permission. The text is the server's.
    Permission(String),
    /// TLS has failed. The text names the cause and the remedy.
    Tls(String),
    /// This folder has another journal than the stream.
    ForeignFolder(PathBuf),
    /// The stream was created with an empty journal, and this folder has the records of another one.
    CreatedEmpty(PathBuf),
    /// This folder was never a copy of the stream, and ends in the part that is pruned. So it cannot be compared.
    OldFolder(PathBuf),
    /// A message has this version of the format, which this release does not know.
    Version(u8),
    /// A new stream needs servers that sync each message, and the text says why that is not known of these.
    Unsynced(String),
}

impl fmt::Display for StreamRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(fault) => {
                write!(f, "its URL {fault}; write it as nats://HOST[:PORT][,HOST[:PORT]...]/NAME")
            }
            Self::Missing => f.write_str(
                "it does not exist; check its name, account and domain, or create it from the newest \
                 folder with `mainspring journal create`",
            ),
            Self::Recreated => f.write_str("it was deleted and created anew; start this process again"),
            Self::Exists => f.write_str(
                "it exists already; mirror it, choose another name, or delete it with `nats stream rm`",
            ),
            Self::Unfinished => f.write_str(
                "its upload is not finished; run `mainspring journal create` again, with the same folder",
            ),
            Self::Altered => f.write_str(
                "another program has purged it, or has written to it; stop all processes, and create a \
                 new stream from the newest folder",
            ),
            Self::Full(cause) => write!(
                f,
                "it is full ({cause}); raise the limit of the stream, of its account or of its servers. \
                 After that, the writer can free space with a snapshot and a prune"
            ),
            Self::Setting(fault) => write!(f, "{fault}; correct that setting"),
            Self::OldServer(version) => {
                write!(f, "a server has version {version}; upgrade nats-server to 2.15 or later")
            }
            Self::Login => f.write_str(
                "the servers refuse the login; give the right user and password, or the token, NKey or \
                 credentials file that they demand",
            ),
            Self::Credentials(fault) => f.write_str(fault),
            Self::Permission(cause) => {
                write!(f, "the user lacks a permission ({cause}); grant it, or give a leaf node's domain")
            }
            Self::Tls(cause) => write!(f, "TLS has failed: {cause}"),
            Self::ForeignFolder(folder) => write!(
                f,
                "{folder:?} has another journal; check the URL and the folder. To go on with that \
                 folder's records, create a stream from it. To follow this stream, choose another folder"
            ),
            Self::CreatedEmpty(folder) => write!(
                f,
                "it was created with an empty journal, and so lacks the records of {folder:?}. Keep \
                 that folder. If it and the URL are the right ones, run `mainspring journal create` on \
                 it, with another name for the stream. Delete this stream only if it has no records of its own"
            ),
            Self::OldFolder(folder) => write!(
                f,
                "{folder:?} ends before the stream begins; mirror the stream into an empty folder"
            ),
            Self::Unsynced(cause) => write!(
                f,
                "{cause}. A loss of power can take confirmed records unless the settings of each server have \
                 `jetstream {{ sync_interval: always }}`. Have that checked at their monitoring addresses \
                 (`monitors`, --monitor), or vouch for it (`trust_sync`, --trust-sync)"
            ),
            Self::Version(version) => {
                write!(f, "a message has version {version} of the format; upgrade this program")
            }
        }
    }
}
