//! The matcher: the one task that owns the book. It applies the journal's entries, and runs the gateways' calls.

use std::collections::HashMap;

use mainspring::Seq;
use mainspring::journal::{AsyncReader, Error, Journal};
use tokio::sync::mpsc;

use super::book::{Book, Input};
use super::{Result, print_line};

/// It is small, so that a short run has snapshots and prunes.
const SNAPSHOT_EVERY: u64 = 100;
/// A client that leaves so many answers unread is disconnected.
const UNREAD_MAX: usize = 4096;

/// What a gateway asks of the matcher. It is not recorded, so it cannot change the book.
pub(crate) type Call = Box<dyn FnOnce(&Book, &mut Clients) + Send>;

/// The connected clients, by their names.
#[derive(Default)]
pub(crate) struct Clients(HashMap<String, mpsc::Sender<String>>);

impl Clients {
    /// Returns the lines for a client. A second connection with its name ends the first.
    pub(crate) fn connect(&mut self, name: &str) -> mpsc::Receiver<String> {
        let (sender, lines) = mpsc::channel(UNREAD_MAX);
        self.0.retain(|_, client| !client.is_closed());
        self.0.insert(name.to_owned(), sender);
        lines
    }

    /// Passes a line to a client, if that is connected. It never waits.
    pub(crate) fn tell(&mut self, name: &str, line: String) {
        if self.0.get(name).is_some_and(|client| client.try_send(line).is_err()) {
            self.0.remove(name);
        }
    }
}

/// Applies the stored entries, and then the new ones, until the journal has closed or failed.
///
/// No client is connected during the recovery, so the old answers reach none. `saved` is the newest snapshot.
pub(crate) async fn run(
    journal: &Journal<Input>,
    mut entries: AsyncReader<Input>,
    mut book: Book,
    mut saved: Seq,
    mut calls: mpsc::Receiver<Call>,
) -> Result {
    let mut clients = Clients::default();
    let mut tried = saved;
    loop {
        tokio::select! {
            entry = entries.recv_by(book.next_expiry()) => match entry? {
                Some(entry) => book.apply(entry, |client, line| clients.tell(client, line)),
                None => break,
            },
            Some(call) = calls.recv() => call(&book, &mut clients),
        }

        if entries.position().get() - tried.get() >= SNAPSHOT_EVERY {
            tried = entries.position();
            match save(journal, &book, tried, saved).await {
                Ok(()) => saved = tried,
                // The journal still has all that a recovery needs.
                Err(error) => eprintln!("no snapshot at {tried}: {error}"),
            }
        }
    }

    // After a snapshot at the very end, the next version may have a new schema.
    match save(journal, &book, entries.position(), saved).await {
        Err(error) if matches!(error.downcast_ref(), Some(Error::InUse { .. })) => {
            eprintln!("no last snapshot: another process has taken over");
        }
        result => result?,
    }
    print_line(format!("stopped at {}", entries.position()));
    Ok(())
}

/// Prunes first, since a full disk may need the space. The snapshot `before` stays usable.
async fn save(journal: &Journal<Input>, book: &Book, seq: Seq, before: Seq) -> Result {
    journal.prune_async(before).await?;
    Ok(journal.save_async(seq, serde_json::to_vec(book)?).await?)
}
