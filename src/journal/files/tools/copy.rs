//! Backs up a journal beside its writer.
//!
//! 1. Open the newest snapshot, then find the end, then open the segments. An open file outlives a prune. If a prune
//!    was faster, begin again.
//! 2. Add the new blocks to the last segment of the copy. Write all other files under temporary names.
//! 3. Give these their names, and write the head. Until then, the copy recovers as it did before.
//! 4. Read what a recovery from the copy needs. Move aside what lies in front of a hole.

use std::collections::VecDeque;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::Seq;
use crate::journal::error::{Error, Result, damage_apart};
use crate::journal::files::cursor::Cursor;
use crate::journal::files::folder::{File, Folder, Listing, segment_name};
use crate::journal::files::format::{Head, Id};
use crate::journal::files::framed::Framed;
use crate::journal::files::segment::{Position, Segment};

/// So many segments are open before their turn.
const OPEN_AHEAD: usize = 32;
/// After so many prunes that were faster, the call fails.
const ATTEMPTS_MAX: usize = 100;

/// What [`copy`] has done.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Copied {
    /// The number of the last record of the copy.
    pub last: Seq,
    /// The number of its newest snapshot.
    pub snapshot: Option<Seq>,
    /// The bytes that this call has added.
    pub bytes: u64,
    /// The older files of the copy that no longer lead to its newest snapshot, under their new names.
    pub moved: Vec<PathBuf>,
}

/// Backs up a journal, whose writer may go on writing, saving and pruning. A second call copies only what is new.
///
/// The copy is a journal with all that was confirmed before the call. It is synced, and what a recovery needs of it is
/// read again and checked. It keeps what the original prunes later, until it is [pruned](crate::journal::prune) itself.
/// If the original has pruned records that the copy never got, the older files are [moved aside](super::cut()).
///
/// To go back to a backup, call [`restore`](super::restore()). A copy is the same journal as its original, so a NATS
/// stream would fill it up to the present again.
///
/// `progress` gets the bytes that were copied, and about how many there are to copy.
///
/// # Errors
///
/// - [`NoJournal`](Error::NoJournal), or damage in the part that is to be copied, also if a snapshot covers it.
/// - Damage in the copy. After a cut of the copy, the call can be repeated.
/// - [`InUse`](Error::InUse) while a writer or another call has `to`, and [`Mirrored`](Error::Mirrored) if that is
///   the copy of a NATS stream.
/// - [`OtherJournal`](Error::OtherJournal) or [`Diverged`](Error::Diverged) if `to` has records that `from` never had,
///   or has lost. Nothing is overwritten.
/// - [`Pruned`](Error::Pruned) if the copy would lack records that no snapshot covers.
/// - An error of the disk. After that, or after a crash, the call can be repeated.
pub fn copy(
    from: impl AsRef<Path>,
    to: impl AsRef<Path>,
    mut progress: impl FnMut(u64, u64),
) -> Result<Copied> {
    let (from, to) = (from.as_ref(), to.as_ref());
    if from.canonicalize().is_ok_and(|from| to.canonicalize().is_ok_and(|to| from == to)) {
        let cause =
            io::Error::new(io::ErrorKind::InvalidInput, "it is the journal's own directory");
        return Err(Error::of_call("copy to", to.into(), cause));
    }
    let (source, target) = (Folder::at(from)?, Folder::at(to)?);
    source.list_journal()?;
    make_like(&target, &source)?;
    source.copy_to(&target, &mut progress)
}

/// Creates a directory of the file system with the owner and the permissions of another one, unless it exists.
pub(super) fn make_like(target: &Folder, source: &Folder) -> Result {
    let to = target.path();
    if let (false, Ok(like)) = (to.exists(), source.path().metadata()) {
        target.make()?;
        // Only some users may set an owner, and some file systems have neither.
        chown(to, Some(like.uid()), Some(like.gid())).ok();
        fs::set_permissions(to, fs::Permissions::from_mode(like.mode() | 0o700)).ok();
    }
    Ok(())
}

impl Folder {
    /// See [`copy`].
    pub fn copy_to(&self, to: &Self, progress: &mut dyn FnMut(u64, u64)) -> Result<Copied> {
        let mut listing = self.list_journal()?;
        let id = self.open_last_segment()?.header.id;
        to.make()?;
        let _lock = to.lock_plain()?;
        to.sync_parents()?;

        let mut attempts = 1..ATTEMPTS_MAX;
        loop {
            let attempt =
                Attempt { from: self, to, id, prepared: Vec::new(), bytes: 0, total: 0, progress };
            let result = attempt.run();
            let cleaned = to.list().and_then(|listing| to.remove_temporary(&listing));
            if !matches!(result, Err(Error::Missing { .. } | Error::Pruned { .. })) {
                return result.and_then(|copied| cleaned.map(|()| copied));
            }
            let before = std::mem::replace(&mut listing, self.list()?);
            if !listing.has_moved_since(&before) || attempts.next().is_none() {
                return result;
            }
        }
    }
}

struct Attempt<'a> {
    from: &'a Folder,
    to: &'a Folder,
    id: Id,
    /// The files that wait for their names, in the order in which they get them.
    prepared: Vec<String>,
    bytes: u64,
    total: u64,
    progress: &'a mut dyn FnMut(u64, u64),
}

impl Attempt<'_> {
    fn run(mut self) -> Result<Copied> {
        let present = self.to.list()?;
        let tail = self.read_tail(&present)?;

        let snapshot = self.open_newest_snapshot()?;
        let newest = snapshot.as_ref().map(|(seq, _)| *seq);
        let end = self.from.find_end(self.id)?;
        let head = end.damage.map_or(Ok(end.head), Err)?;
        let mut listing = self.from.list()?;
        listing.segments.retain(|after| *after <= head.segment);
        let first = self.check_source(&listing, newest, head)?;

        if let Some(tail) = &tail {
            // Only a prune can have taken the copy's last segment from the original.
            if first < tail.header.after && !listing.segments.contains(&tail.header.after) {
                return Err(tail.diverged());
            }
            listing.segments.retain(|after| *after >= tail.header.after);
            self.check_tail(tail, &present, newest, first, head)?;
        }
        self.total = snapshot.as_ref().map_or(Ok(0), |(_, file)| file.size())?;
        let copied_before = tail.as_ref().map_or(Seq::ZERO, |tail| tail.position.last);
        self.copy_segments(&listing.segments, tail, head)?;
        self.copy_snapshots(&listing, &present, first, snapshot)?;

        // A shape gets its name before its records do.
        self.to.remove_unused_shapes(&present, copied_before)?;
        let records = std::mem::take(&mut self.prepared);
        for &after in listing.shapes.iter().filter(|after| **after < head.last) {
            self.copy_if_there(Framed::Shape(after))?;
        }
        // A prune deletes a shape after its segments, which the copy may have.
        let shapes = &listing.shapes[listing.shapes_before(first)..];
        let now = self.from.list()?;
        if shapes.first().is_some_and(|it| *it < head.last && !now.shapes.contains(it)) {
            return Err(Error::Pruned { first: now.segments.first().copied().unwrap_or(first) });
        }
        self.prepared.iter().chain(&records).try_for_each(|name| self.to.publish(name))?;
        let moved = self.finish(head, newest.unwrap_or(first))?;
        (self.progress)(self.bytes, self.bytes);
        Ok(Copied { last: head.last, snapshot: newest, bytes: self.bytes, moved })
    }

    /// Returns the last segment of the copy, at the end of its last good block.
    fn read_tail(&self, present: &Listing) -> Result<Option<Segment>> {
        if present.is_empty() {
            return Ok(None);
        }
        let name = present.segments.last().copied().unwrap_or_default();
        let mut tail = Segment::expect(self.to, name, Some(self.id))?;
        // An earlier call may have ended before its sync, or with a failed one.
        if self.stated_head()?.map(|head| head.offset) != Some(tail.file().size()?) {
            tail.file().sync_for_reader()?;
        }
        tail.read_blocks(u64::MAX)?;
        Ok(Some(tail))
    }

    /// Returns the head of the copy, if it is readable.
    fn stated_head(&self) -> Result<Option<Head>> {
        self.to.open_head(self.id)?.map_or(Ok(None), |file| file.read_once())
    }

    fn open_newest_snapshot(&self) -> Result<Option<(Seq, File)>> {
        let Some(&seq) = self.from.list()?.snapshots.last() else { return Ok(None) };
        let file = self.from.open_file(&Framed::Snapshot(seq).name())?;
        Ok(Some((seq, file.ok_or(Error::Pruned { first: seq })?)))
    }

    /// Fails unless the segments reach from the snapshot to the head. Returns the name of the first one.
    fn check_source(&self, listing: &Listing, newest: Option<Seq>, head: Head) -> Result<Seq> {
        let first = *listing.segments.first().ok_or_else(|| self.from.missing(head.segment))?;
        match newest {
            Some(seq) if seq < first || seq > head.last => {
                Err(self.from.missing(seq.min(head.last)))
            }
            // The first snapshot was saved meanwhile.
            None if !listing.snapshots.is_empty() => Err(Error::Pruned { first }),
            _ => Ok(first),
        }
    }

    /// Fails if the copy is ahead of the original, or too far behind it.
    fn check_tail(
        &self,
        tail: &Segment,
        present: &Listing,
        newest: Option<Seq>,
        first: Seq,
        head: Head,
    ) -> Result {
        let known = self.stated_head()?.map(|it| it.last).max(present.snapshots.last().copied());
        if known.max(Some(tail.position.last)) > Some(head.last) {
            return Err(tail.diverged());
        }
        if first > tail.position.last && newest.is_none() {
            Err(Error::Pruned { first })
        } else {
            Ok(())
        }
    }

    /// Copies the segments of these names, of which the first goes on from the copy's `tail`.
    fn copy_segments(&mut self, names: &[Seq], mut tail: Option<Segment>, head: Head) -> Result {
        let (from, id) = (self.from, self.id);
        let mut unopened = names.iter().map(|after| Segment::expect(from, *after, Some(id)));
        let mut opened = unopened.by_ref().take(OPEN_AHEAD).collect::<Result<VecDeque<_>>>()?;
        for &after in names {
            self.total += from.open_file(&segment_name(after))?.map_or(Ok(0), |it| it.size())?;
        }

        while let Some(mut segment) = opened.pop_front() {
            opened.extend(unopened.next().transpose()?);
            let limit = if segment.header.after == head.segment { head.offset } else { u64::MAX };
            match tail.take() {
                Some(tail) if tail.header == segment.header => {
                    self.extend(&tail, &mut segment, limit)?;
                }
                Some(tail) if !may_follow(tail.position, &segment) => return Err(tail.diverged()),
                _ => self.copy_segment(&mut segment, limit)?,
            }

            match opened.front() {
                Some(next) if segment.position.leads_to(&next.header) => {}
                None if segment.position.head_in(&segment.header) == head => return Ok(()),
                _ => return Err(segment.loss(from)?),
            }
        }
        Err(from.missing(head.segment))
    }

    fn extend(&mut self, tail: &Segment, segment: &mut Segment, limit: u64) -> Result {
        if !segment.has(tail.last_block)? {
            return Err(tail.diverged());
        }
        let start = tail.position.offset;
        let file = self.to.open_to_write(&tail.file().name)?;
        segment.move_to(tail.position);
        segment.copy_blocks(limit, &file, &tail.header, start)?;
        file.sync()?;
        self.total = self.total.saturating_sub(start);
        self.count(segment.position.offset - start);
        Ok(())
    }

    fn copy_segment(&mut self, segment: &mut Segment, limit: u64) -> Result {
        let header = segment.header.clone();
        self.prepare(segment_name(header.after), |file| {
            file.take_access_of(segment.file())?;
            file.write(0, &header.encode())?;
            segment.copy_blocks(limit, file, &header, header.len() as u64)
        })
    }

    /// Copies the newest snapshot, and those before it that are new to the copy.
    fn copy_snapshots(
        &mut self,
        listing: &Listing,
        present: &Listing,
        first: Seq,
        newest: Option<(Seq, File)>,
    ) -> Result {
        let Some((newest, file)) = newest else { return Ok(()) };
        self.copy_whole(Framed::Snapshot(newest), &file)?;
        let is_new =
            |seq: &&Seq| (first..newest).contains(*seq) && Some(*seq) > present.snapshots.last();
        listing
            .snapshots
            .iter()
            .filter(is_new)
            .try_for_each(|seq| self.copy_if_there(Framed::Snapshot(*seq)))
    }

    fn copy_if_there(&mut self, framed: Framed) -> Result {
        self.from.open_file(&framed.name())?.map_or(Ok(()), |file| self.copy_whole(framed, &file))
    }

    /// Copies a file, unless the copy has it intact.
    fn copy_whole(&mut self, framed: Framed, file: &File) -> Result {
        let sum = framed.scan(file, self.id, |_| {})?;
        if damage_apart(framed.check(self.to, self.id))?.is_ok_and(|found| found == Some(sum)) {
            return Ok(());
        }
        self.prepare(framed.name(), |copy| copy.fill_from(file))
    }

    fn prepare(&mut self, name: String, fill: impl FnOnce(&File) -> Result) -> Result {
        let size = self.to.prepare(&name, fill)?.size()?;
        self.prepared.push(name);
        self.count(size);
        Ok(())
    }

    fn count(&mut self, bytes: u64) {
        self.bytes += bytes;
        (self.progress)(self.bytes, self.total.max(self.bytes));
    }

    /// Writes the head, and checks the records after `start`. Returns the files that it has moved aside.
    fn finish(&self, head: Head, start: Seq) -> Result<Vec<PathBuf>> {
        self.to.sync_names()?;
        self.to.reset_head(self.id, head)?;
        self.to.share_access()?;

        match Cursor::open(self.to.clone(), None, start) {
            Err(Error::Pruned { .. }) => return Err(self.to.missing(start)),
            cursor => cursor?.check_up_to(&head)?,
        }
        let listing = self.to.list()?;
        match self.to.follow_chain(&listing)?.hole {
            Some((_, error)) if listing.snapshots.last() != Some(&start) => Err(error),
            Some(_) => Ok(self.to.cut_locked(&mut |_, _| {})?.moved),
            None => Ok(Vec::new()),
        }
    }
}

/// Whether a segment can belong to the history that the copy has up to `end`.
fn may_follow(end: Position, segment: &Segment) -> bool {
    let next = &segment.header;
    end.leads_to(next) || end.last < next.after && end.time <= next.time
}
