//! The exchange on several machines. Each process keeps its book up to date, and serves clients once it is the writer.

use mainspring::Seq;
use mainspring::journal::{Error, Mirror, Postcard, Stream};

use super::book::{Book, SCHEMA};
use super::options::Options;
use super::{Result, print_line, serve, snapshots};

/// A writer that is fenced ends with that error. Its service manager starts it again, as a standby.
#[tokio::main]
pub(crate) async fn run(options: &Options, url: &str) -> Result {
    let mirror = Mirror::start(&options.folder, &Stream::at(url)?)?;
    mirror.caught_up().await?;
    let state = loop {
        match follow(&mirror, options).await {
            // A standby that has fallen behind the pruning begins again at the newest snapshot.
            Err(error) if matches!(error.downcast_ref(), Some(Error::Pruned { .. })) => {}
            state => break state?,
        }
    };
    serve(mirror.into_journal(SCHEMA, Postcard)?, state, options).await
}

/// Applies the entries of other writers until the takeover. Those writers have answered the clients.
async fn follow(mirror: &Mirror, options: &Options) -> Result<(Seq, Book)> {
    let (saved, mut book) = snapshots::load(options, Seq::MAX)?;
    let mut entries = mirror.read_after(SCHEMA, Postcard, saved)?.into_async()?;
    mirror.stand_by(&options.address);
    print_line(format!("process {} stands by", std::process::id()));
    while let Some(entry) = entries.recv().await? {
        book.apply(entry, |_, _| {});
    }
    Ok((entries.position(), book))
}
