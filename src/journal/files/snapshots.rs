//! Snapshots of the program's state, and the deletion of what they cover.

use std::path::Path;

use super::folder::{Folder, segment_name, snapshot_name};
use super::format::{Head, Id, Unreadable, frame_snapshot, unframe_snapshot};
use crate::Seq;
use crate::journal::error::{Error, Result};

/// Returns the newest snapshot of a journal: its number, and the state that was [saved](super::super::Journal::save).
///
/// Returns none if there is no snapshot, or no journal yet. The call takes no lock, so another process can make it.
///
/// # Errors
///
/// [`DamagedSnapshot`](Error::DamagedSnapshot) if the newest one is damaged. The call does not fall back to an older
/// one by itself; after [`cut`](super::cut), it does. Also if a file cannot be read.
pub fn latest_snapshot(folder: impl AsRef<Path>) -> Result<Option<(Seq, Vec<u8>)>> {
    Folder::at(folder.as_ref())?.latest_snapshot()
}

impl Folder {
    /// See [`latest_snapshot`].
    pub fn latest_snapshot(&self) -> Result<Option<(Seq, Vec<u8>)>> {
        let mut tried = None;
        while let Some(&seq) = self.list()?.snapshots.last() {
            let last = self.open_listed(|listing| {
                listing.segments.last().copied().ok_or_else(|| self.missing(Seq::ZERO))
            })?;
            if let Some(state) = self.read_snapshot(last.header.id, seq)? {
                return Ok(Some((seq, state)));
            }
            // The writer has saved a newer one, and has pruned this one. A name that stays is a broken link.
            if tried.replace(seq) == Some(seq) {
                return Err(Error::DamagedSnapshot { file: self.path_of(&snapshot_name(seq)) });
            }
        }
        Ok(None)
    }

    /// Returns the state of a snapshot. None if it does not exist.
    pub(super) fn read_snapshot(&self, id: Id, seq: Seq) -> Result<Option<Vec<u8>>> {
        let Some(file) = self.open_file(&snapshot_name(seq))? else { return Ok(None) };
        let mut bytes = vec![0; file.size()? as usize];
        file.read(0, &mut bytes)?;
        unframe_snapshot(id, seq, bytes).map(Some).map_err(|unreadable| match unreadable {
            Unreadable::Damaged => Error::DamagedSnapshot { file: file.path },
            Unreadable::Version(version) => Error::Version { file: file.path, version },
        })
    }

    pub(in crate::journal) fn save(&self, id: Id, seq: Seq, state: &[u8]) -> Result {
        let (front, sum) = frame_snapshot(id, seq, state);
        self.create(&snapshot_name(seq), |file| {
            file.write(0, &front)?;
            file.write(front.len() as u64, state)?;
            file.write((front.len() + state.len()) as u64, &sum)
        })?;
        Ok(())
    }

    /// Deletes the snapshots below a number, and the segments that end at or before it.
    ///
    /// The segment of the published head stays. The file `head` may name it after a loss of power.
    pub(in crate::journal) fn prune(&self, id: Id, up_to: Seq, head: Head) -> Result {
        let listing = self.list()?;
        let newest = listing.snapshots.last().copied().unwrap_or(Seq::ZERO);
        if up_to > newest {
            return Err(Error::Unsaved { newest });
        }

        // The snapshots go first, since they are of no use without the segments behind them.
        let snapshots = listing.snapshots.iter().filter(|seq| **seq < up_to);
        let segments =
            listing.segments.windows(2).filter(|pair| pair[1] <= up_to.min(head.segment));
        let names: Vec<_> = (snapshots.map(|seq| snapshot_name(*seq)))
            .chain(segments.map(|pair| segment_name(pair[0])))
            .collect();
        if names.is_empty() {
            return Ok(());
        }

        // The snapshot that takes their place has to be readable, and its name durable.
        self.read_snapshot(id, newest)?.ok_or(Error::Unsaved { newest: Seq::ZERO })?;
        self.sync_names()?;
        for name in names {
            self.remove(&name)?;
            // A crash could otherwise keep a segment, and lose a later one.
            self.sync_names()?;
        }
        Ok(())
    }
}
