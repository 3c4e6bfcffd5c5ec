//! The stream of a journal, as its files see it. Each change goes to the stream first, and to the folder second.

use std::io::ErrorKind;
use std::time::Instant;

use super::folder::{File, Folder, Listing, Lock};
use super::format::{Head, STREAM_MAGIC};
use crate::Seq;
use crate::journal::error::{Error, Result};
use crate::journal::stats::Stats;

/// The file that marks a folder as the copy of a stream.
pub(super) const STREAM: &str = "stream";

/// A change of a journal. A head is where the journal ends after the change.
#[derive(Clone, Copy)]
#[cfg_attr(not(feature = "jetstream"), expect(dead_code, reason = "only a stream reads a change"))]
pub(in crate::journal) enum Change<'a> {
    /// The header of a segment, and behind it the [shape](super::shapes::Shape) of its records.
    Segment(Head, &'a [u8]),
    /// One sealed block, or several adjacent ones.
    Blocks(Head, &'a [u8]),
    Snapshot(Seq, &'a File),
    Prune(Seq),
}

/// A stream that this process has claimed.
pub(in crate::journal) trait Upstream: Send + Sync {
    /// Stores a change, and calls `apply` before any further change. After an error, each later call fails.
    fn store(&self, change: Change<'_>, apply: &mut dyn FnMut() -> Result) -> Result;

    /// Whether a snapshot with this number is stored. An error counts as that of a change.
    fn has_snapshot(&self, seq: Seq) -> Result<bool>;

    /// Whether a new segment would let a later purge free much space. An error counts as that of a change.
    fn wants_segment(&self) -> Result<bool>;

    /// Returns how many bytes the stream can hold, if it has a limit. An error counts as that of a change.
    fn bytes_max(&self) -> Result<Option<u64>>;

    /// Returns how many bytes one message can hold.
    fn piece_bytes(&self) -> usize;

    /// Removes what a new mirror no longer needs after a prune up to this number.
    fn purge(&self, up_to: Seq) -> Result;

    /// Has `notify` called soon after the claim is lost. Fails if it is lost already.
    fn on_failure(&self, notify: Box<dyn FnOnce() + Send>) -> Result;

    /// Lets a standby take over at once.
    fn release(&self);

    /// [Releases](Self::release) the stream, and fails each later change. A snapshot that is on its way is given up.
    fn release_for_good(&self);

    /// Calls `notify` now and after each renewal of the lease, with a time before which no standby claims the stream.
    fn on_renewal(&self, notify: Box<dyn Fn(Instant) + Send>);

    /// Fills in the figures about the stream.
    fn add_to(&self, stats: &mut Stats);
}

/// Applies a change to the folder, after the stream has stored it if there is one.
#[inline]
pub(super) fn commit(
    upstream: Option<&dyn Upstream>,
    change: Change<'_>,
    mut apply: impl FnMut() -> Result,
) -> Result {
    match upstream {
        Some(upstream) => upstream.store(change, &mut apply),
        None => apply(),
    }
}

impl Folder {
    /// Whether the folder is the copy of a stream. A plain journal can have a user's file of the same name.
    pub(super) fn is_mirrored(&self, listing: &Listing) -> Result<bool> {
        if !listing.has(STREAM) {
            return Ok(false);
        }
        let file = match self.open_file(STREAM) {
            // It is no regular file.
            Err(Error::Io { source, .. }) if source.kind() == ErrorKind::InvalidInput => None,
            file => file?,
        };
        let mut magic = [0; STREAM_MAGIC.len()];
        file.map(|file| file.read(0, &mut magic)).transpose()?;
        Ok(magic == STREAM_MAGIC)
    }

    pub(in crate::journal) fn refuse_mirrored(&self) -> Result {
        if self.is_mirrored(&self.list()?)? {
            Err(Error::Mirrored { folder: self.path().into() })
        } else {
            Ok(())
        }
    }

    /// Takes the lock for a tool that changes the folder. Refuses the copy of a stream, also while its mirror runs.
    pub(super) fn lock_plain(&self) -> Result<Lock> {
        let lock = self.lock_alone();
        self.refuse_mirrored().and(lock)
    }

    /// Commits a change that ends by publishing a [prepared](Self::prepare) file. Removes that file after an error.
    ///
    /// The file is prepared before, so that a lack of space or of descriptors fails while the stream has nothing.
    pub(super) fn commit_file(
        &self,
        upstream: Option<&dyn Upstream>,
        change: Change<'_>,
        file: &File,
        apply: impl Fn() -> Result,
    ) -> Result {
        let result = commit(upstream, change, || apply().and_then(|()| self.publish(&file.name)));
        if result.is_err() {
            self.discard(&file.name);
        }
        result
    }
}
