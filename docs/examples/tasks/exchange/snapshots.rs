//! The snapshots. A second reader keeps a book of its own and saves that, so the matcher never waits for a snapshot.

use mainspring::Seq;
use mainspring::journal::{Error, Journal, snapshot_at};

use super::book::{Book, Input};
use super::options::Options;
use super::{Result, print_line};

/// Returns the newest snapshot with a number up to `seq`, or the empty book.
pub(crate) fn load(options: &Options, seq: Seq) -> Result<(Seq, Book)> {
    let (saved, book) = match snapshot_at(&options.folder, seq)? {
        Some((saved, state)) => (saved, serde_json::from_slice(&state)?),
        None => (Seq::ZERO, Book::default()),
    };
    Ok((saved, book.prepared(options.fills_kept)))
}

/// Saves snapshots until the journal has closed or failed. The book has all entries up to `applied`.
///
/// `saved` is the number of the newest snapshot.
pub(crate) fn run(
    journal: &Journal<Input>,
    (applied, mut book): (Seq, Book),
    mut saved: Seq,
    every: u64,
) -> Result {
    let mut entries = journal.read_after(applied)?.name("snapshots");
    let mut tried = saved.min(applied);
    while let Some(entry) = entries.recv()? {
        book.apply(entry, |_, _| {});
        if entries.position().get() - tried.get() >= every {
            tried = entries.position();
            match save(journal, &book, tried, saved) {
                Ok(()) => saved = tried,
                // The journal still has all that a recovery needs.
                Err(error) => eprintln!("no snapshot at {tried}: {error}"),
            }
        }
    }

    // After a snapshot at the very end, the next version may have a new schema.
    match save(journal, &book, entries.position(), saved) {
        Err(error) if matches!(error.downcast_ref(), Some(Error::InUse { .. })) => {
            eprintln!("no last snapshot: another process has taken over");
            Ok(())
        }
        result => result,
    }
}

/// Prunes first, since a full disk may need the space. The snapshot `before` stays, and all that a reader still needs.
fn save(journal: &Journal<Input>, book: &Book, seq: Seq, before: Seq) -> Result {
    journal.prune(before)?;
    journal.save(seq, &serde_json::to_vec(book)?)?;
    print_line(format!("saved a snapshot at {seq}"));
    Ok(())
}
