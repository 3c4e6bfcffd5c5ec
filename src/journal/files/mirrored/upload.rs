//! A whole folder as the changes of a new stream: each segment with its blocks, and then the snapshots.
//!
//! The same folder always gives the same changes. So an upload that was interrupted can be repeated.

use std::hash::Hasher;

use fnv::FnvHasher;

use super::replica::Replica;
use crate::Seq;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result};
use crate::journal::files::folder::{PIECE_BYTES, snapshot_name};
use crate::journal::files::format::{BlockHeader, Head};
use crate::journal::files::segment::{Position, Segment};
use crate::journal::files::shapes::Shape;
use crate::journal::files::upstream::Change;

impl Replica {
    /// Reads the whole folder, and fails for any damage. Returns about how many bytes an upload has.
    pub(in crate::journal) fn check(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<u64> {
        let listing = self.folder.list()?;
        if self.appender.is_none() {
            // A copy that has lost its files must not become an empty stream.
            let is_new = listing.is_empty() && !self.folder.is_mirrored(&listing)?;
            return if is_new { Ok(0) } else { Err(self.folder.no_journal()) };
        }
        let mut bytes = 0;
        let report = self.folder.check(&mut |done, total| {
            bytes = total;
            progress(done, total);
        })?;
        report.damage.into_iter().next().map_or(Ok(bytes), Err)
    }

    /// Returns a number that differs for a copy of a part of the upload.
    pub(in crate::journal) fn fingerprint(&self) -> Result<u64> {
        let Head { segment, last, .. } = self.head().unwrap_or_default();
        let mut hasher = FnvHasher::default();
        for number in [segment, last].into_iter().chain(self.folder.list()?.snapshots) {
            hasher.write(&number.get().to_le_bytes());
        }
        Ok(hasher.finish())
    }

    /// Passes all changes to `store`, and returns where they lead. Creates an empty journal if the folder has none.
    pub(in crate::journal) fn upload(
        &self,
        mut store: impl FnMut(Change<'_>) -> Result,
    ) -> Result<Head> {
        let folder = &self.folder;
        let appender = match &self.appender {
            Some(appender) => appender,
            None => &folder.create_journal(&Schema::UNSET)?,
        };
        let (id, listing) = (appender.id(), folder.list()?);

        for &after in &listing.segments {
            let mut segment = Segment::expect(folder, after, Some(id))?;
            let shape = folder.shape_of(id, &listing, after.get().saturating_add(1).into())?;
            let head = segment.position.head_in(&segment.header);
            store(Change::Segment(head, &Shape::behind(&segment.header, shape.as_ref())))?;
            upload_blocks(&mut segment, &mut store)?;

            let next = listing.segments_behind(Some(after)).first();
            if segment.position.last != next.copied().unwrap_or_else(|| appender.head().last) {
                return Err(segment.damaged());
            }
        }

        for &seq in &listing.snapshots {
            let name = snapshot_name(seq);
            let gone = || Error::DamagedSnapshot { file: folder.path_of(&name) };
            store(Change::Snapshot(seq, &folder.open_file(&name)?.ok_or_else(gone)?))?;
        }
        Ok(appender.head())
    }
}

/// Small blocks share a change, since each message costs a sync on the servers.
fn upload_blocks(segment: &mut Segment, store: &mut impl FnMut(Change<'_>) -> Result) -> Result {
    let (mut blocks, seed) = (Vec::new(), segment.header.seed());
    loop {
        while blocks.len() < PIECE_BYTES
            && let Some(body) = segment.next_block(u64::MAX, Seq::ZERO)?
        {
            let (body, Position { last, time, .. }) = (&segment.buffer()[body], segment.position);
            blocks.extend(BlockHeader::encode(body, last, time, segment.before.offset, seed));
            blocks.extend_from_slice(body);
        }
        if blocks.is_empty() {
            return Ok(());
        }
        store(Change::Blocks(segment.position.head_in(&segment.header), &blocks))?;
        blocks.clear();
    }
}
