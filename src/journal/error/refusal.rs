//! Why a stream cannot be used, and what helps.

use std::path::PathBuf;

/// The reason of [`Error::Stream`](super::Error::Stream). Each one lasts until an operator mends it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StreamRefusal {
    /// The URL is wrong, in the way that the text names.
    #[error("its URL {0}; write it as nats://HOST[:PORT][,HOST[:PORT]...]/NAME")]
    Url(&'static str),
    /// The stream does not exist.
    #[error(
        "it does not exist; check its name, account and domain, or create it from the newest directory with \
         `mainspring journal create`"
    )]
    Missing,
    /// The stream was deleted, and another one has its name.
    #[error("it was deleted and created anew; start this process again")]
    Recreated,
    /// The stream that was to be created exists.
    #[error(
        "it exists already; mirror it, choose another name, or delete it with `nats stream rm`"
    )]
    Exists,
    /// The upload that creates the stream has stopped before its end.
    #[error(
        "its upload is not finished; run `mainspring journal create` again, with the same directory"
    )]
    Unfinished,
    /// Another program has purged the stream, or has written to it.
    #[error(
        "another program has purged it, or has written to it; stop all processes, and create a new stream from \
         the newest directory"
    )]
    Altered,
    /// The stream, its account or a server has no space. The text is the server's.
    #[error(
        "it is full ({0}); raise the limit of the stream, of its account or of its servers. After that, the \
         writer can free space with a snapshot and a prune"
    )]
    Full(String),
    /// A setting of the stream or of a server does not fit. The text names it.
    #[error("{0}; correct that setting")]
    Setting(String),
    /// A server has this version, which is older than 2.15.
    #[error("a server has version {0}; upgrade nats-server to 2.15 or later")]
    OldServer(String),
    /// The servers refuse the user or the password, or demand a login where none is given.
    #[error(
        "the servers refuse the login; give the right user and password, or the token, NKey or credentials \
         file that they demand"
    )]
    Login,
    /// The servers refuse a token, an NKey, a credentials file or a client certificate's user, or such a file is
    /// unusable. The text names the remedy.
    #[error("{0}")]
    Credentials(String),
    /// The user lacks a permission. The text is the server's.
    #[error("the user lacks a permission ({0}); grant it, or give a leaf node's domain")]
    Permission(String),
    /// TLS has failed. The text names the cause and the remedy.
    #[error("TLS has failed: {0}")]
    Tls(String),
    /// This directory has another journal than the stream. A [restore](crate::journal::restore) makes a new journal.
    #[error(
        "{0:?} has another journal; check the URL and the directory, and whether one of the two was restored from a \
         backup. To go on with that directory's records, create a stream from it with `mainspring journal create`. \
         To follow this stream, choose another directory"
    )]
    ForeignFolder(PathBuf),
    /// The stream was created with an empty journal, and this directory has another one with records, as after a
    /// restore.
    #[error(
        "it was created with an empty journal, and {0:?} has the records of another one, or of a restored backup. \
         Keep that directory. If it and the URL are the right ones, run `mainspring journal create` on it, with \
         another name for the stream. Delete this stream only if it has no records that you need"
    )]
    CreatedEmpty(PathBuf),
    /// This directory was never a copy of the stream, and ends in the part that is pruned. So it cannot be compared.
    #[error("{0:?} ends before the stream begins; mirror the stream into an empty directory")]
    OldFolder(PathBuf),
    /// A message has this version of the format, which this release does not know.
    #[error("a message has version {0} of the format; upgrade this program")]
    Version(u8),
    /// A new stream needs servers that sync each message, and the text says why that is not known of these.
    #[error(
        "{0}. A loss of power can take confirmed records unless the settings of each server have `jetstream {{ \
         sync_interval: always }}`. Have that checked at their monitoring addresses (`monitors`, --monitor), or \
         vouch for it (`trust_sync`, --trust-sync)"
    )]
    Unsynced(String),
}
