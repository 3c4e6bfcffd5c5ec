//! Snapshots of the program's state, and the deletion of what they cover.

use std::path::{Path, PathBuf};

use super::folder::{Folder, Listing, segment_name, shape_name, snapshot_name};
use super::format::{Frame, Head, Id};
use super::framed::Framed;
use super::upstream::{Change, Upstream, commit};
use crate::Seq;
use crate::base::log;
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

/// Returns the newest snapshot with a number up to `seq`, and that number. Returns none if there is no such snapshot.
///
/// To get the state as of `seq`, load it, and apply the entries from its number up to `seq`. Without a snapshot, begin
/// at 0. So in a pruned journal, the earliest state is that of the oldest snapshot. [`seq_before`](super::seq_before)
/// finds the number for a time. The call takes no lock, so another process can make it.
///
/// # Errors
///
/// [`DamagedSnapshot`](Error::DamagedSnapshot) if that snapshot is damaged. Also if a file cannot be read.
pub fn snapshot_at(folder: impl AsRef<Path>, seq: Seq) -> Result<Option<(Seq, Vec<u8>)>> {
    Folder::at(folder.as_ref())?.snapshot_at(seq)
}

/// Deletes what a snapshot covers, in a journal without a writer. Returns the deleted files, each with its size.
///
/// The call deletes what [`Journal::prune`](super::super::Journal::prune) does, by default up to the newest snapshot,
/// and the files whose creation was not finished. It writes nothing, so it works on a full disk. In the copy of a
/// NATS stream, it frees only that directory.
///
/// # Errors
///
/// [`NoJournal`](Error::NoJournal), or [`InUse`](Error::InUse) while a writer or a mirror runs.
/// [`Unsaved`](Error::Unsaved) if there is no snapshot, or `up_to` is above the newest one, and
/// [`DamagedSnapshot`](Error::DamagedSnapshot). An error of the disk.
pub fn prune(folder: impl AsRef<Path>, up_to: Option<Seq>) -> Result<Vec<(PathBuf, u64)>> {
    let folder = Folder::at(folder.as_ref())?;
    folder.list_journal()?;
    let _lock = folder.lock_alone()?;
    let (listing, last) = (folder.list()?, folder.open_last_segment()?.header);
    let newest = listing.snapshots.last().copied();
    let mut names = match up_to.or(newest) {
        Some(up_to) => folder.covered_files(last.id, up_to, last.after)?,
        None if listing.temporary.is_empty() => return Err(Error::Unsaved { newest: Seq::ZERO }),
        None => Vec::new(),
    };
    names.extend(listing.temporary);

    let mut deleted = Vec::new();
    for name in &names {
        let size = folder.open_file(name)?.map_or(Ok(0), |file| file.size())?;
        deleted.push((folder.path_of(name), size));
    }
    folder.remove_in_order(&names)?;
    Ok(deleted)
}

/// What a snapshot takes on the disk.
pub(in crate::journal) struct SnapshotSize {
    pub(in crate::journal) seq: Seq,
    pub(in crate::journal) bytes: u64,
    /// The size of the segments that a prune up to this snapshot leaves.
    pub(in crate::journal) segment_bytes: u64,
}

impl Listing {
    /// Returns the number of the newest snapshot, or 0. Fails if that is below `up_to`.
    pub(in crate::journal) fn check_saved(&self, up_to: Seq) -> Result<Seq> {
        let newest = self.snapshots.last().copied().unwrap_or_default();
        if up_to > newest { Err(Error::Unsaved { newest }) } else { Ok(newest) }
    }
}

impl Folder {
    /// See [`latest_snapshot`].
    pub fn latest_snapshot(&self) -> Result<Option<(Seq, Vec<u8>)>> {
        self.snapshot_at(Seq::MAX)
    }

    /// See [`snapshot_at`].
    pub fn snapshot_at(&self, up_to: Seq) -> Result<Option<(Seq, Vec<u8>)>> {
        let mut tried = None;
        while let Some(seq) = self.list()?.snapshots.into_iter().rfind(|seq| *seq <= up_to) {
            let id = self.open_last_segment()?.header.id;
            if let Some(state) = Framed::Snapshot(seq).read(self, id)? {
                return Ok(Some((seq, state)));
            }
            // The writer has saved a newer one, and has pruned this one. A name that stays is a broken link.
            if tried.replace(seq) == Some(seq) {
                return Err(Error::DamagedSnapshot { file: self.path_of(&snapshot_name(seq)) });
            }
        }
        Ok(None)
    }

    /// Returns the numbers of the snapshots, the oldest first.
    pub(in crate::journal) fn snapshots(&self) -> Result<Vec<Seq>> {
        Ok(self.list()?.snapshots)
    }

    #[cfg(feature = "jetstream")]
    pub(in crate::journal) fn has_snapshot_from(&self, seq: Seq) -> Result<bool> {
        Ok(self.list()?.snapshots.last() >= Some(&seq))
    }

    /// Returns the size of the newest snapshot, if its number is above this one.
    #[cfg(feature = "jetstream")]
    pub(in crate::journal) fn snapshot_bytes_after(&self, seq: Seq) -> Result<Option<u64>> {
        let Some(newest) = self.list()?.snapshots.pop().filter(|it| *it > seq) else {
            return Ok(None);
        };
        self.open_file(&snapshot_name(newest))?.map(|file| file.size()).transpose()
    }

    /// Returns the sizes of the snapshots, and of the segments behind each. The oldest comes first.
    pub(in crate::journal) fn snapshot_sizes(&self) -> Result<Vec<SnapshotSize>> {
        let size_of = |name: String| self.open_file(&name)?.map_or(Ok(0), |file| file.size());
        let Listing { snapshots, mut segments, .. } = self.list()?;
        let (mut sizes, mut segment_bytes, mut first_kept) = (Vec::new(), 0, Seq::MAX);
        for seq in snapshots.into_iter().rev() {
            while let Some(after) = segments.pop_if(|_| first_kept > seq) {
                segment_bytes += size_of(segment_name(after))?;
                first_kept = after;
            }
            sizes.push(SnapshotSize { seq, bytes: size_of(snapshot_name(seq))?, segment_bytes });
        }
        sizes.reverse();
        Ok(sizes)
    }

    /// Returns up to so many bytes from the beginning of a snapshot's state, without a check of its sum.
    pub(in crate::journal) fn peek_at_snapshot(&self, seq: Seq, len: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; len];
        let file = self.open_file(&snapshot_name(seq))?;
        let len = file.map_or(Ok(0), |file| file.read(Frame::BYTES as u64, &mut bytes))?;
        bytes.truncate(len);
        Ok(bytes)
    }

    /// Deletes a snapshot between two others, in this folder alone. A crash may bring it back.
    pub(in crate::journal) fn remove_snapshot(&self, seq: Seq) -> Result {
        self.remove(&snapshot_name(seq))
    }

    /// Prunes the older half of the snapshots, in this folder alone, if the folder may do that. Two snapshots stay.
    ///
    /// Returns whether it has deleted anything. Any thread of the lock's holder can call it, also beside a prune.
    pub(in crate::journal) fn free_space(&self) -> bool {
        let prune = || -> Result<bool> {
            let snapshots = self.snapshots()?;
            if snapshots.len() < 2 {
                return Ok(false);
            }
            let up_to = snapshots[(snapshots.len() - 1) / 2];
            let last = self.open_last_segment()?.header;
            let names = self.covered_files(last.id, up_to, last.after)?;
            if !names.is_empty() {
                let directory = self.path().display();
                log!(WARN, directory = directory, up_to = up_to; "the disk is full, so the history is pruned");
            }
            self.remove_in_order(&names).map(|()| !names.is_empty())
        };
        self.frees_space && prune().unwrap_or(false)
    }

    /// Fails if another journal has taken the place of this one.
    pub(in crate::journal) fn check_id(&self, id: Id) -> Result {
        let last = self.open_last_segment()?;
        if last.header.id == id {
            Ok(())
        } else {
            Err(Error::Replaced { file: last.file().path.clone() })
        }
    }

    pub(in crate::journal) fn save(
        &self,
        id: Id,
        seq: Seq,
        state: &[u8],
        upstream: Option<&dyn Upstream>,
    ) -> Result {
        // A stream would keep both copies, since it is purged only in front of a segment with a lower number. One that
        // was restored from another folder may lack the first copy.
        if let Some(upstream) = upstream
            && self.is_newest_snapshot(id, seq, state)?
            && upstream.has_snapshot(seq)?
        {
            return Ok(());
        }
        let file = Framed::Snapshot(seq).prepare(self, id, state)?;
        self.commit_file(upstream, Change::Snapshot(seq, &file), &file, || Ok(()))
    }

    /// Whether the newest snapshot is intact, and has this number and this state.
    fn is_newest_snapshot(&self, id: Id, seq: Seq, state: &[u8]) -> Result<bool> {
        let is_newest = self.list()?.snapshots.last() == Some(&seq);
        let Some(file) = self.open_file(&snapshot_name(seq))?.filter(|_| is_newest) else {
            return Ok(false);
        };
        let mut rest = Some(state);
        let compare = |piece: &[u8]| rest = rest.and_then(|rest| rest.strip_prefix(piece));
        // A file that cannot be read is replaced.
        Ok(Framed::Snapshot(seq).scan(&file, id, compare).is_ok() && rest == Some(&[]))
    }

    /// Deletes the snapshots below a number, the segments that end at or before it, and their shapes.
    ///
    /// The segment of the published head stays. The file `head` may name it after a loss of power.
    pub(in crate::journal) fn prune(
        &self,
        id: Id,
        up_to: Seq,
        head: Head,
        upstream: Option<&dyn Upstream>,
    ) -> Result {
        let names = self.covered_files(id, up_to, head.segment)?;
        // No block has to wait for the deletions. What a crash leaves of them goes with the next prune.
        commit(upstream, Change::Prune(up_to), || Ok(()))?;
        self.remove_in_order(&names)?;
        upstream.map_or(Ok(()), |upstream| upstream.purge(up_to))
    }

    /// Returns the files that a prune may delete, in front of the segment `kept`.
    fn covered_files(&self, id: Id, up_to: Seq, kept: Seq) -> Result<Vec<String>> {
        let listing = self.list()?;
        let newest = listing.check_saved(up_to)?;

        // The snapshots go first, since they are of no use without the segments behind them. The shapes go last.
        let snapshots = listing.snapshots.iter().filter(|seq| **seq < up_to);
        let segments = listing.segments.windows(2).filter(|pair| pair[1] <= up_to.min(kept));
        let first_kept =
            listing.segments.get(segments.clone().count()).copied().unwrap_or_default();
        let shapes = &listing.shapes[..listing.shapes_before(first_kept.min(up_to))];
        let names: Vec<_> = (snapshots.map(|seq| snapshot_name(*seq)))
            .chain(segments.map(|pair| segment_name(pair[0])))
            .chain(shapes.iter().copied().map(shape_name))
            .collect();

        if !names.is_empty() {
            // The snapshot that takes their place has to be readable and durable.
            let snapshot = Framed::Snapshot(newest);
            let file =
                self.open_file(&snapshot.name())?.ok_or(Error::Unsaved { newest: Seq::ZERO })?;
            snapshot.scan(&file, id, |_| {})?;
            file.sync_found()?;
            self.sync_names()?;
        }
        Ok(names)
    }

    pub(super) fn remove_in_order(&self, names: &[String]) -> Result {
        for name in names {
            self.remove(name)?;
            // A crash could otherwise keep a segment, and lose a later one.
            self.sync_names()?;
        }
        Ok(())
    }
}
