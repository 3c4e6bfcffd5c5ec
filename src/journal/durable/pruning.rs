//! Which part of the history stays, and which snapshots within it.
//!
//! A start opens each snapshot, so only a few stay. They are spread evenly over the history, whose oldest snapshot is
//! where the earliest `Replay` begins.

use std::collections::BTreeSet;

use super::error::Result;
use super::settings::Retention;
use super::snapshot::Front;
use crate::Seq;
use crate::journal::error::Error as JournalError;
use crate::journal::files::Folder;

/// So many snapshots stay, beside the anchors.
const SNAPSHOTS_MAX: usize = 16;

/// Returns the newest snapshot that leaves the history, or the oldest one that fits. Two snapshots stay.
///
/// A stream cannot delete a snapshot between two others. So with one, those that were thinned out still count.
pub(super) fn first_to_keep(
    folder: &Folder,
    retention: Retention,
    has_stream: bool,
) -> Result<Option<Seq>> {
    let sizes = folder.snapshot_sizes()?;
    let Some((newest, choices)) = sizes.split_last() else { return Ok(None) };
    let expired = match folder.now().checked_sub(retention.time).map(|time| folder.seq_before(time))
    {
        None | Some(Err(JournalError::Pruned { .. })) => Seq::ZERO,
        Some(seq) => seq?,
    };
    let bytes_before = |seq| -> Result<u64> {
        Ok(if has_stream { Front::of(folder, seq)?.origin.bytes_before } else { 0 })
    };

    let mut first = None;
    let (mut snapshot_bytes, mut before_later) = (newest.bytes, bytes_before(newest.seq)?);
    for choice in choices.iter().rev() {
        let before = bytes_before(choice.seq)?;
        snapshot_bytes += choice.bytes.max(before_later.saturating_sub(before));
        before_later = before;
        if first.is_some() && snapshot_bytes + choice.segment_bytes > retention.bytes {
            break;
        }
        first = Some(choice.seq);
        if choice.seq <= expired {
            break;
        }
    }
    Ok(first)
}

/// Deletes snapshots between others, the one with the closest neighbours first. The last two stay.
pub(super) fn thin_out(folder: &Folder) -> Result {
    let mut snapshots = folder.snapshots()?;
    if snapshots.len() <= SNAPSHOTS_MAX {
        return Ok(());
    }
    let (mut anchors, mut later_version) = (BTreeSet::new(), None);
    for &seq in snapshots.iter().rev() {
        let Front { version, origin } = Front::of(folder, seq)?;
        // The last snapshot of a version can tell how often the state was reloaded before its upgrade.
        let is_last_of_version =
            later_version.replace(version).is_some_and(|later| later != version);
        anchors.extend((origin.is_anchor || is_last_of_version).then_some(seq));
    }

    while snapshots.len() - anchors.len() > SNAPSHOTS_MAX {
        let inner = (1..snapshots.len() - 2).filter(|at| !anchors.contains(&snapshots[*at]));
        let closest = inner.min_by_key(|at| snapshots[at + 1].get() - snapshots[at - 1].get());
        folder.remove_snapshot(snapshots.remove(closest.expect("only three are at the ends")))?;
    }
    Ok(())
}
