//! Reads a whole journal, and moves damage aside.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::folder::{Folder, HEAD, Listing, segment_name, snapshot_name};
use super::format::{Head, Id, take_record};
use super::segment::Segment;
use crate::Seq;
use crate::journal::entry::{Record, Schema};
use crate::journal::error::{Error, Result};

/// The bytes that are copied at a time.
const COPY_BYTES: usize = 1 << 20;

/// What [`check`] has found.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[must_use = "the journal is intact only if `damage` is empty"]
pub struct Report {
    /// The segments up to the first damage, each as far as it is good.
    pub segments: Vec<SegmentReport>,
    /// The numbers of the intact snapshots within these segments.
    pub snapshots: Vec<Seq>,
    /// The bytes of a last block that was not written whole. That is no damage: the next writer cuts it.
    pub torn_bytes: u64,
    /// The first damage in the segments, and each damaged snapshot. It is empty if the journal is intact.
    pub damage: Vec<Error>,
    /// The segments behind the first damage. They were not read.
    pub unread: Vec<PathBuf>,
    /// An intact snapshot behind the first damage, and the segment that goes on there. If the segments before that one
    /// are moved away, a program can recover from the snapshot, and keeps its newer records.
    pub covered_by: Option<(Seq, PathBuf)>,
}

impl Report {
    /// Returns the last good number.
    pub fn last(&self) -> Seq {
        self.segments.last().map_or(Seq::ZERO, |segment| segment.last)
    }
}

/// One segment in a [`Report`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SegmentReport {
    /// Its file.
    pub file: PathBuf,
    /// The schema of its messages.
    pub schema: Schema,
    /// The last number before it.
    pub after: Seq,
    /// The number of its last record. It is `after` if the segment has none.
    pub last: Seq,
    /// The times of its first and its last record.
    pub times: Option<(SystemTime, SystemTime)>,
    /// Its messages, ticks and gaps.
    pub records: u64,
    /// How many of the records are gaps.
    pub gaps: u64,
    /// The bytes of its header and its good blocks.
    pub bytes: u64,
}

/// What [`cut`] has done.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Cut {
    /// The journal before the cut. It now ends at the [last good number](Report::last).
    pub report: Report,
    /// The files that hold what was moved aside. No journal reads them.
    pub moved: Vec<PathBuf>,
}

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

/// [Checks](check) a journal, and moves its first damage aside, with all records and snapshots behind it.
///
/// The files stay in the folder, with `.cut-1` behind their names. A damaged snapshot is moved alone. The next writer
/// goes on after the last good number, and **uses the higher numbers again**. So stop all readers before the call.
///
/// # Errors
///
/// [`InUse`](Error::InUse) while a writer runs, and the errors of [`check`]. After an error of the disk, the call can
/// be repeated.
pub fn cut(folder: impl AsRef<Path>, mut progress: impl FnMut(u64, u64)) -> Result<Cut> {
    Folder::at(folder.as_ref())?.cut(&mut progress)
}

/// A check that is under way.
struct Check<'a> {
    folder: &'a Folder,
    listing: Listing,
    report: Report,
    /// The last segment of the report, at the end of its last good block.
    segment: Option<Segment>,
    /// Whether the report's damage has one of the segments or the head.
    has_lost_end: bool,
}

impl Folder {
    /// See [`check`].
    pub fn check(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<Report> {
        Ok(Check::run(self, progress)?.report)
    }

    /// See [`cut`].
    pub fn cut(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<Cut> {
        if self.list()?.is_empty() {
            return Err(self.no_journal());
        }
        let _lock = self.lock()?;
        let Check { listing, report, segment, has_lost_end, .. } = Check::run(self, progress)?;
        let is_free = |ending: &String| !listing.others.iter().any(|name| name.ends_with(ending));
        let ending = (1..).map(|nth| format!(".cut-{nth}")).find(is_free).unwrap_or_default();

        // The newest files go first, and the head last. So a crash in between leaves damage, which the next call finds.
        let kept = segment.as_ref().map(|segment| segment.header.after);
        let is_spoilt = |seq: &&Seq| !report.damage.is_empty() && !report.snapshots.contains(seq);
        let snapshots = listing.snapshots.iter().filter(is_spoilt);
        let segments = listing.segments.iter().rev().filter(|after| Some(**after) > kept);
        let names = (snapshots.map(|seq| snapshot_name(*seq)))
            .chain(segments.map(|after| segment_name(*after)))
            .chain(listing.others.iter().filter(|name| *name == HEAD && kept.is_none()).cloned());
        let mut moved = Vec::new();
        for name in names {
            let aside = format!("{name}{ending}");
            self.rename(&name, &aside)?;
            self.sync_names()?;
            moved.push(self.path_of(&aside));
        }

        if let Some(mut segment) = segment.filter(|_| has_lost_end) {
            if segment.read_rest()?.written > 0 {
                moved.push(self.copy_aside(&segment, &ending)?);
            }
            self.write_last_block_again(&segment)?;
            self.resume(segment)?;
        }
        moved.sort();
        Ok(Cut { report, moved })
    }

    fn copy_aside(&self, segment: &Segment, ending: &str) -> Result<PathBuf> {
        let copy = self.create(&(segment_name(segment.header.after) + ending), |copy| {
            let (mut buffer, mut offset) = (vec![0; COPY_BYTES], 0);
            while let len @ 1.. = segment.file().read(offset, &mut buffer)? {
                copy.write(offset, &buffer[..len])?;
                offset += len as u64;
            }
            Ok(())
        })?;
        Ok(copy.path)
    }
}

impl<'a> Check<'a> {
    fn run(folder: &'a Folder, progress: &mut dyn FnMut(u64, u64)) -> Result<Self> {
        loop {
            // The head comes before the listing, which then has all segments that the head covers.
            let head = folder.head_for_check()?;
            let listing = folder.list()?;
            if listing.is_empty() {
                return Err(folder.no_journal());
            }
            let report = Report::default();
            let mut check = Self { folder, listing, report, segment: None, has_lost_end: false };
            let read = check.read_segments(progress);
            if read.is_ok() && check.segment.is_none() && !check.listing.segments.is_empty() {
                // The writer has pruned all that was listed.
                continue;
            }

            let result = read.and_then(|()| check.read_end(head));
            check.has_lost_end = check.note_damage(result)?;
            check.read_snapshots()?;
            check.look_behind_damage()?;
            return Ok(check);
        }
    }

    fn read_snapshots(&mut self) -> Result {
        let (Some(id), Some(first)) = (self.id(), self.report.segments.first()) else {
            return Ok(());
        };
        let first = first.after;
        for seq in self.listing.snapshots.clone() {
            let is_newest = self.listing.snapshots.last() == Some(&seq);
            let result = match self.folder.read_snapshot(id, seq) {
                // Pruning never deletes the segments behind a snapshot that it keeps.
                Ok(Some(_)) if seq < first && is_newest => Err(self.folder.missing(seq)),
                Ok(Some(_)) if (first..=self.report.last()).contains(&seq) => {
                    self.report.snapshots.push(seq);
                    Ok(())
                }
                result => result.map(drop),
            };
            self.note_damage(result)?;
        }
        Ok(())
    }

    fn look_behind_damage(&mut self) -> Result {
        let read = self.segment.as_ref().map(|segment| segment.header.after);
        let unread = self.listing.segments.iter().filter(|after| Some(**after) > read);
        let path_of = |after: &Seq| self.folder.path_of(&segment_name(*after));
        self.report.unread = unread.clone().map(path_of).collect();

        let Some(&seq) = self.listing.snapshots.last() else { return Ok(()) };
        let Some(after) = unread.clone().rfind(|after| **after <= seq) else { return Ok(()) };
        let state = Segment::open(self.folder, *after, self.id()).and_then(|segment| {
            segment.map_or(Ok(None), |it| self.folder.read_snapshot(it.header.id, seq))
        });
        match state {
            Err(error) if !error.is_damage() => return Err(error),
            state => self.report.covered_by = state.ok().flatten().map(|_| (seq, path_of(after))),
        }
        Ok(())
    }

    fn id(&self) -> Option<Id> {
        self.segment.as_ref().map(|segment| segment.header.id)
    }

    /// Puts damage into the report, and returns whether there was any. Other errors end the check.
    fn note_damage(&mut self, result: Result) -> Result<bool> {
        match result {
            Err(error) if error.is_damage() => self.report.damage.push(error),
            result => return result.map(|()| false),
        }
        Ok(true)
    }

    fn read_segments(&mut self, progress: &mut dyn FnMut(u64, u64)) -> Result {
        let mut total = 0;
        for &after in &self.listing.segments {
            total += self.folder.open_file(&segment_name(after))?.map_or(Ok(0), |it| it.size())?;
        }

        let mut done = 0;
        for after in self.listing.segments.clone() {
            if let Some(before) = self.segment.as_mut().filter(|it| it.position.last != after) {
                return Err(before.loss(self.folder)?);
            }
            let Some(segment) = Segment::open(self.folder, after, self.id())? else {
                // The writer has pruned it since the listing, and so all segments before it.
                if self.folder.list()?.segments.contains(&after) {
                    return Err(self.folder.missing(after));
                }
                (self.report.segments, self.segment) = (Vec::new(), None);
                continue;
            };
            done += self.read_segment(segment, |read| progress((done + read).min(total), total))?;
        }
        Ok(())
    }

    /// Reads the good blocks of a segment, and returns their bytes.
    fn read_segment(&mut self, segment: Segment, mut progress: impl FnMut(u64)) -> Result<u64> {
        let segment = self.segment.insert(segment);
        let report = self.report.segments.push_mut(SegmentReport {
            file: segment.file().path.clone(),
            schema: segment.header.schema.clone(),
            after: segment.header.after,
            last: segment.header.after,
            times: None,
            records: 0,
            gaps: 0,
            bytes: segment.position.offset,
        });
        while let Some(body) = segment.next_block(u64::MAX, Seq::ZERO)? {
            let end = segment.position;
            let Some((records, gaps)) = count(&segment.buffer()[body], report.last, end.last)
            else {
                segment.position = segment.before;
                return Err(segment.damaged());
            };
            let time = end.time.into();
            report.times = Some((report.times.map_or(time, |(first, _)| first), time));
            report.records += records;
            report.gaps += gaps;
            (report.last, report.bytes) = (end.last, end.offset);
            progress(end.offset);
        }
        Ok(report.bytes)
    }

    /// Judges what follows the last good block. `head` was read before the segments.
    fn read_end(&mut self, head: Option<Head>) -> Result {
        let Some(segment) = &mut self.segment else { return Err(self.folder.missing(Seq::ZERO)) };
        let last = segment.position.last;
        let rest = self.folder.judge_end(segment, head, &self.listing);

        // A writer that runs has gone on since. What it was writing may have looked like damage.
        let now = self.folder.head_for_check()?;
        if head.is_none_or(|head| head.last <= last) && now.is_some_and(|now| now.last > last) {
            return Ok(());
        }
        self.report.torn_bytes = rest?.written;
        if now.is_some() { Ok(()) } else { Err(segment.without_head(self.folder)?) }
    }
}

impl Folder {
    /// Returns the head. None if it is missing or unreadable, or if the first segment is, which has the journal's id.
    fn head_for_check(&self) -> Result<Option<Head>> {
        let first = |listing: &Listing| {
            listing.segments.first().copied().ok_or_else(|| self.missing(Seq::ZERO))
        };
        let head = self.open_listed(first).and_then(|segment| {
            let file = self.open_head(segment.header.id)?;
            file.map(|file| file.read(self)).transpose()
        });
        head.or_else(|error| if error.is_damage() { Ok(None) } else { Err(error) })
    }
}

/// Counts the records and the gaps of a block. None unless their numbers lead from `before` to `last`.
fn count(mut body: &[u8], mut before: Seq, last: Seq) -> Option<(u64, u64)> {
    let (mut records, mut gaps) = (0, 0);
    while !body.is_empty() {
        let (seq, record) = take_record(&mut body, before)?;
        records += 1;
        gaps += u64::from(matches!(record, Record::Gap(_)));
        before = seq;
    }
    (before == last).then_some((records, gaps))
}
