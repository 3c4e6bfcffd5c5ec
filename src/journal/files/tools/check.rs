//! Reads a whole journal, and finds the part of it that a recovery can use.
//!
//! ```text
//!   ──────✗──────✗───────────┬──────────────✗──────
//!                 start      newest intact   last good number
//!                            snapshot
//! ```
//!
//! That part is the run of good blocks around the newest intact snapshot. Without a snapshot, it is the first run.
//!
//! A listing beside a writer can lack a new file, and have a later one. So the check finds each segment by the last
//! number before it, as a reader does.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::SystemTime;

use super::report::{Repair, Report, SegmentReport};
use crate::Seq;
use crate::journal::entry::Schema;
use crate::journal::error::{Error, Result, damage_apart};
use crate::journal::files::disk::LOCK;
use crate::journal::files::folder::{Folder, Listing, segment_name};
use crate::journal::files::format::{Contents, Head, Id, SegmentHeader};
use crate::journal::files::framed::Framed;
use crate::journal::files::segment::{Position, Segment};

/// Reads all segments and snapshots of a journal, and checks their sums. It changes nothing, and a writer may run.
///
/// `progress` gets the bytes that were read, and the bytes of all segments. The messages are not decoded.
///
/// # Errors
///
/// If there is no journal, a file cannot be read, or a segment has an unknown version or belongs to another journal.
/// Damage is no error of this call: it is in [`Report::damage`].
pub fn check(folder: impl AsRef<Path>, mut progress: impl FnMut(u64, u64)) -> Result<Report> {
    Folder::at(folder.as_ref())?.check(&mut progress)
}

impl Folder {
    /// See [`check`].
    pub fn check(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<Report> {
        Ok(Check::run(self, progress)?.report)
    }
}

/// Where the usable part begins, if there is damage in front of it.
#[derive(Clone, Copy)]
pub(super) enum Start {
    /// At a block of the segment with this name.
    Block(Seq, Position),
    /// No good block follows the snapshot with this number.
    Snapshot(Seq),
}

impl Start {
    /// Returns the last number before the usable part.
    pub(super) fn after(self) -> Seq {
        match self {
            Self::Block(_, position) => position.last,
            Self::Snapshot(seq) => seq,
        }
    }
}

/// A check, and what a cut has to know of it.
pub(super) struct Check<'a> {
    folder: &'a Folder,
    pub(super) listing: Listing,
    pub(super) report: Report,
    /// The first header that is readable. It has the journal's id.
    pub(super) first_header: Option<SegmentHeader>,
    /// The head before the segments were read. None if it is missing or unreadable.
    head: Option<Head>,
    /// The newest intact snapshot.
    cover: Option<Seq>,
    pub(super) start: Option<Start>,
    /// The last segment that was read, at the end of its last good block.
    pub(super) segment: Option<Segment>,
    /// The schema of the first record that a recovery reads.
    schema: Option<Schema>,
    /// Whether damage ends the usable part.
    has_lost_end: bool,
    /// The right headers for those that have one wrong byte.
    pub(super) corrected: Vec<SegmentHeader>,
    pub(super) damaged_shapes: Vec<Seq>,
    /// The loss of the segments without which the snapshots are of no use. A cut cannot keep both.
    pub(super) refusal: Option<Error>,
}

impl<'a> Check<'a> {
    pub(super) fn run(folder: &'a Folder, progress: &mut dyn FnMut(u64, u64)) -> Result<Self> {
        // A second round does not read these snapshots again.
        let mut intact = BTreeSet::new();
        loop {
            let mut check = Self::new(folder)?;
            check.read_snapshots(&mut intact)?;
            check.read_segments(progress)?;
            check.read_shapes()?;
            check.conclude();
            if !check.is_overtaken()? {
                return Ok(check);
            }
        }
    }

    fn new(folder: &'a Folder) -> Result<Self> {
        let mut check = Self {
            folder,
            listing: folder.list_journal()?,
            report: Report::default(),
            first_header: None,
            head: None,
            cover: None,
            start: None,
            segment: None,
            schema: None,
            has_lost_end: false,
            corrected: Vec::new(),
            damaged_shapes: Vec::new(),
            refusal: None,
        };
        check.first_header = check.first_readable(&check.listing.segments)?;
        check.head = damage_apart(check.read_head())?.ok().flatten();
        Ok(check)
    }

    fn id(&self) -> Option<Id> {
        self.first_header.as_ref().map(|header| header.id)
    }

    fn read_head(&self) -> Result<Option<Head>> {
        self.id().map_or(Ok(None), |id| self.folder.read_head(id))
    }

    /// Opens a segment. Also returns the damage of a header that could be corrected.
    pub(super) fn open(&self, after: Seq) -> Result<(Segment, Option<Error>)> {
        match Segment::expect(self.folder, after, self.id()) {
            Err(error @ Error::Damaged { .. }) => {
                Ok((Segment::open_corrected(self.folder, after, self.id())?, Some(error)))
            }
            segment => Ok((segment?, None)),
        }
    }

    fn first_readable(&self, segments: &[Seq]) -> Result<Option<SegmentHeader>> {
        for &after in segments {
            if let Ok((segment, _)) = damage_apart(self.open(after))? {
                return Ok(Some(segment.header));
            }
        }
        Ok(None)
    }

    fn note_damage(&mut self, error: Error, is_obstacle: bool) {
        if is_obstacle {
            self.report.obstacle.get_or_insert_with(|| error.clone());
        }
        self.report.damage.push(error);
    }

    fn read_snapshots(&mut self, intact: &mut BTreeSet<Seq>) -> Result {
        let Some(id) = self.id() else { return Ok(()) };
        for seq in self.listing.snapshots.clone() {
            if !intact.contains(&seq) {
                match damage_apart(Framed::Snapshot(seq).check(self.folder, id))? {
                    Ok(sum) => intact.extend(sum.map(|_| seq)),
                    Err(error) => {
                        self.note_damage(error, self.listing.snapshots.last() == Some(&seq));
                    }
                }
            }
            self.report.snapshots.extend(intact.get(&seq));
        }
        self.cover = self.report.snapshots.last().copied();
        Ok(())
    }

    fn read_shapes(&mut self) -> Result {
        let (Some(id), last) = (self.id(), self.last()) else { return Ok(()) };
        for after in self.listing.shapes.clone().into_iter().filter(|after| *after < last) {
            if let Err(error) = damage_apart(Framed::Shape(after).check(self.folder, id))? {
                self.damaged_shapes.push(after);
                self.note_damage(error, true);
            }
        }
        Ok(())
    }

    fn read_segments(&mut self, progress: &mut dyn FnMut(u64, u64)) -> Result {
        let (mut done, mut total) = (0, 0);
        for &after in &self.listing.segments {
            total += self.folder.open_file(&segment_name(after))?.map_or(Ok(0), |it| it.size())?;
        }
        let mut count_bytes = |bytes| {
            done += bytes;
            progress(total.min(done), total);
        };

        // The damage of the segments comes first in the report.
        let of_snapshots = std::mem::take(&mut self.report.damage);
        while !self.has_lost_end
            && let Err(error) = damage_apart(self.read_run(&mut count_bytes))?
        {
            let is_first = self.start.is_none();
            self.has_lost_end = !self.pass_damage()?;
            if is_first || self.has_lost_end {
                self.note_damage(error, self.has_lost_end);
            }
        }
        self.report.damage.extend(of_snapshots);
        Ok(())
    }

    /// Reads up to the end of the journal, or fails with the next damage.
    fn read_run(&mut self, count_bytes: &mut dyn FnMut(u64)) -> Result {
        if self.segment.is_none() {
            self.enter(self.first())?;
        }
        let last_name = self.listing.segments.last().copied().max(self.head.map(|it| it.segment));
        loop {
            let (name, last) = self.read_blocks(count_bytes)?;
            if Some(name) >= last_name {
                return self.read_end();
            }
            let is_overlapped =
                self.listing.segments_behind(Some(name)).first().is_some_and(|next| *next < last);
            if last > name && !is_overlapped {
                match self.enter(last) {
                    Ok(()) => continue,
                    Err(Error::Missing { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            return Err(self.segment.as_mut().expect("a segment was entered").loss(self.folder)?);
        }
    }

    /// Goes on in the segment of this name.
    fn enter(&mut self, after: Seq) -> Result {
        let (segment, damage) = self.open(after)?;
        if self.segment.as_ref().is_some_and(|before| !before.position.leads_to(&segment.header)) {
            return Err(segment.damaged());
        }
        if let Some(error) = damage {
            self.corrected.push(segment.header.clone());
            self.note_damage(error, self.covered_behind(Some(after)).is_empty());
        }
        self.segment = Some(segment);
        Ok(())
    }

    /// Reads the good blocks of the current segment. Returns its name, and the last good number.
    fn read_blocks(&mut self, count_bytes: &mut dyn FnMut(u64)) -> Result<(Seq, Seq)> {
        let segment = self.segment.as_mut().expect("a segment was entered");
        let mut report = SegmentReport {
            file: segment.file().path.clone(),
            schema: segment.header.schema.clone(),
            after: segment.header.after,
            last: segment.position.last,
            times: None,
            records: 0,
            gaps: 0,
            bytes: segment.position.offset,
        };
        let mut counted = if segment.is_at_start() { 0 } else { report.bytes };
        let mut result = Ok(());
        while let Some(body) = segment.next_block(u64::MAX, Seq::ZERO)? {
            let end = segment.position;
            let contents = Contents::of(&segment.buffer()[body], end.last);
            let Some(contents) = contents.filter(|it| it.after == report.last) else {
                segment.move_to(segment.before);
                result = Err(segment.damaged());
                break;
            };
            let time = end.time.into();
            report.times = Some((report.times.map_or(time, |(first, _)| first), time));
            report.records += contents.records;
            report.gaps += contents.gaps;
            (report.last, report.bytes) = (end.last, end.offset);
            count_bytes(end.offset - std::mem::replace(&mut counted, end.offset));
        }

        self.note_schema(&report);
        let reached = (report.after, report.last);
        self.report.segments.extend(self.start.is_none().then_some(report));
        result.map(|()| reached)
    }

    /// A service reads only one schema.
    fn note_schema(&mut self, segment: &SegmentReport) {
        if segment.records == 0 || Some(segment.last) <= self.cover {
            return;
        }
        let first = self.schema.get_or_insert_with(|| segment.schema.clone());
        if *first != segment.schema {
            let (expected, found) = (first.clone().into(), segment.schema.clone().into());
            self.report.obstacle.get_or_insert(Error::OtherSchema {
                expected,
                found,
                after: segment.after,
            });
        }
    }

    /// Judges what follows the last good block, and the head.
    fn read_end(&mut self) -> Result {
        let segment = self.segment.as_mut().expect("a segment was entered");
        let last = segment.position.last;
        let rest = self.folder.judge_end(segment, self.head, &self.listing);

        // A writer that runs has gone on since. What it was writing may have looked like damage.
        let now = damage_apart(self.folder.read_head(segment.header.id))?;
        if self.head.is_none_or(|head| head.last <= last)
            && matches!(now, Ok(Some(now)) if now.last > last)
        {
            return Ok(());
        }
        self.report.torn_bytes = rest?.written;

        let is_archive = now.is_ok() && !self.listing.has(LOCK) && self.report.torn_bytes == 0;
        if !matches!(now, Ok(Some(_))) {
            match segment.without_head(self.folder)? {
                error if !error.is_damage() => return Err(error),
                error if !is_archive => self.note_damage(error, false),
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the segments behind the one of this name that begin at or before the snapshot.
    fn covered_behind(&self, name: Option<Seq>) -> &[Seq] {
        let later = self.listing.segments_behind(name);
        &later[..later.partition_point(|after| Some(*after) <= self.cover)]
    }

    /// Moves to the next good block, if the snapshot covers all records before it. Returns whether it has moved.
    fn pass_damage(&mut self) -> Result<bool> {
        let Some(cover) = self.cover else { return Ok(false) };
        let name = self.segment.as_ref().map(|segment| segment.header.after);
        let within = self.covered_behind(name).first().map(|next| next.get().saturating_sub(1));
        if let Some(segment) = &mut self.segment
            && segment.skip_damage(within.map_or(cover, Seq::new))?
        {
            self.start = Some(Start::Block(segment.header.after, segment.position));
            return Ok(true);
        }

        // A segment that is pruned between its two openings must not be tried for ever.
        let tried = name.max(self.start.map(Start::after));
        if let Some(header) = self.first_readable(self.covered_behind(tried))? {
            self.start = Some(Start::Block(header.after, Position::first_of(&header)));
            self.segment = None;
            return Ok(true);
        }

        if self.segment.as_ref().is_none_or(|segment| segment.position.last < cover) {
            self.start = Some(Start::Snapshot(cover));
        }
        Ok(false)
    }

    /// Returns the last number before the usable part.
    pub(super) fn first(&self) -> Seq {
        let first = self.listing.segments.first().copied().unwrap_or_default();
        self.start.map_or(first, Start::after)
    }

    fn last(&self) -> Seq {
        let read = self.segment.as_ref().map(|segment| segment.position.last);
        read.max(self.start.map(Start::after)).unwrap_or_default()
    }

    /// Fills in what the findings mean for a service, and for a cut.
    fn conclude(&mut self) {
        let (first, last) = (self.first(), self.last());
        let has_snapshots = !self.listing.snapshots.is_empty();
        let lacks_state = self.cover.is_none() && first > Seq::ZERO;
        if let Some(cover) = self.cover.filter(|_| self.covered_behind(None).is_empty()) {
            // Pruning never deletes the segments behind a snapshot that it keeps.
            self.refusal = Some(self.folder.missing(cover));
            self.note_damage(self.folder.missing(cover), true);
        } else if has_snapshots && self.id().is_none() {
            self.refusal.clone_from(&self.report.obstacle);
        } else if lacks_state {
            self.report.obstacle.get_or_insert(Error::Pruned { first });
        }

        // After a snapshot at the very end, the last block is not needed.
        let is_all_saved = matches!(self.start, Some(Start::Snapshot(_)))
            && self.head.is_some_and(|head| head.last == last)
            && self.listing.segments_behind(Some(last)).is_empty();
        self.report.repair = if self.report.damage.is_empty() {
            None
        } else if self.refusal.is_some() || lacks_state && has_snapshots {
            Some(Repair::Useless)
        } else if self.has_lost_end && !is_all_saved {
            Some(Repair::Lossy)
        } else {
            Some(Repair::Lossless)
        };

        let path_of = |after: &Seq| self.folder.path_of(&segment_name(*after));
        let reported = self.report.segments.last().map(|segment| segment.after);
        self.report.unread = self.listing.segments_behind(reported).iter().map(path_of).collect();
        if is_all_saved || matches!(self.start, Some(Start::Block(..))) {
            self.report.covered_by = self.cover.zip(self.covered_behind(None).last().map(path_of));
        }
        self.report.snapshots.retain(|seq| *seq >= first);
        self.report.last = last;
        if let Some(segment) = &self.segment {
            let lead = SystemTime::from(segment.position.time).duration_since(self.folder.now());
            self.report.clock_lead = lead.unwrap_or_default();
        }
    }

    /// Whether a writer has pruned, since the listing, what the check has missed.
    fn is_overtaken(&self) -> Result<bool> {
        let Report { damage, obstacle, .. } = &self.report;
        if damage.is_empty() && obstacle.is_none() {
            return Ok(false);
        }
        let now = self.folder.list()?;
        let first = now.segments.first();
        let is_pruned = |error: &Error| match error {
            Error::Missing { after, .. } | Error::Damaged { after, .. } => {
                Some(after) < first || self.id().is_none()
            }
            error => matches!(error, Error::Pruned { .. }),
        };
        Ok(now.has_moved_since(&self.listing) && damage.iter().chain(obstacle).any(is_pruned))
    }
}
