//! Moves aside what a recovery cannot use, so that the journal is intact again.
//!
//! The damage itself goes last, and then the head is written. So a crash in between leaves damage, which the next call
//! finds.

use std::path::{Path, PathBuf};

use super::check::{Check, Start};
use super::report::Report;
use crate::Seq;
use crate::journal::error::{Error, Result};
use crate::journal::files::folder::{File, Folder, HEAD, segment_name, shape_name, snapshot_name};
use crate::journal::files::format::SegmentHeader;
use crate::journal::files::segment::{Position, Segment};

/// What [`cut`] has done.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Cut {
    /// The journal before the cut. It now ends at the [last good number](Report::last).
    pub report: Report,
    /// The files that hold what was moved aside. No journal reads them.
    pub moved: Vec<PathBuf>,
}

/// [Checks](super::check()) a journal, and moves its damage aside. Stop all readers before the call.
///
/// The newest intact snapshot stays, with the good records around it. Damage that it covers is moved with all before
/// it. Other damage is moved with all behind it: the next writer goes on after the last good number, and **uses the
/// higher numbers again**. A damaged snapshot or shape is moved alone, and one wrong byte of a segment's header is
/// corrected.
///
/// The files stay in the directory, with `.cut-1` behind their names. If the disk has no space for a copy of the last
/// segment, that keeps its bad bytes, where no reader looks.
///
/// # Errors
///
/// [`InUse`](Error::InUse) while a writer runs, and the errors of the check. The damage itself, and nothing is changed,
/// if there are snapshots, but the segments begin behind them or none is readable. After an error of the disk, the call
/// can be repeated. [`Mirrored`](Error::Mirrored) for the copy of a NATS stream.
pub fn cut(folder: impl AsRef<Path>, mut progress: impl FnMut(u64, u64)) -> Result<Cut> {
    Folder::at(folder.as_ref())?.cut(&mut progress)
}

impl Folder {
    /// See [`cut`].
    pub fn cut(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<Cut> {
        self.list_journal()?;
        let _lock = self.lock_plain()?;
        self.cut_locked(progress)
    }

    pub(super) fn cut_locked(&self, progress: &mut dyn FnMut(u64, u64)) -> Result<Cut> {
        let mut check = Check::run(self, progress)?;
        if let Some(error) = check.refusal {
            return Err(error);
        }

        let is_free =
            |ending: &String| !check.listing.others.iter().any(|name| name.ends_with(ending));
        let ending = (1..).map(|nth| format!(".cut-{nth}")).find(is_free).unwrap_or_default();
        let mut cutter = Cutter { folder: self, ending, moved: Vec::new() };
        if !check.report.damage.is_empty() {
            cutter.repair(&mut check)?;
        }
        cutter.moved.sort();
        Ok(Cut { report: check.report, moved: cutter.moved })
    }
}

struct Cutter<'a> {
    folder: &'a Folder,
    /// What is added to the name of a file that is moved aside.
    ending: String,
    moved: Vec<PathBuf>,
}

impl Cutter<'_> {
    fn repair(&mut self, check: &mut Check<'_>) -> Result {
        for header in &check.corrected {
            let file = self.folder.open_to_write(&segment_name(header.after))?;
            file.write(0, &header.encode())?;
            file.sync()?;
        }

        let first = check.first();
        let mut last = check.segment.take();
        if self.create_first_segment(check, last.as_ref())?
            && last.as_ref().is_none_or(|it| it.header.after < first)
        {
            last.insert(Segment::expect(self.folder, first, None)?).read_blocks(u64::MAX)?;
        }

        let Check { listing, report, damaged_shapes, .. } = &*check;
        let snapshots = listing.snapshots.iter().filter(|seq| !report.snapshots.contains(seq));
        let behind = listing.segments_behind(last.as_ref().map(|it| it.header.after)).iter().rev();
        let before = listing.segments.iter().filter(|after| **after < first);
        (snapshots.copied().map(snapshot_name))
            .chain(damaged_shapes.iter().copied().map(shape_name))
            .chain(behind.chain(before).copied().map(segment_name))
            .try_for_each(|name| self.move_aside(&name))?;

        match last {
            Some(segment) => self.end_with(segment),
            None if listing.has(HEAD) => self.move_aside(HEAD),
            None => Ok(()),
        }
    }

    /// Creates a segment where the usable part begins, unless one begins there. Returns whether it has.
    fn create_first_segment(&mut self, check: &Check<'_>, last: Option<&Segment>) -> Result<bool> {
        match check.start {
            Some(Start::Block(name, start)) if start.last > name => {
                let mut damaged = Segment::expect(self.folder, name, None)?;
                let limit = last
                    .filter(|it| it.header.after == name)
                    .map_or(u64::MAX, |it| it.position.offset);
                damaged.move_to(start);
                let header = header_at(&damaged, start.last);
                self.folder.create(&segment_name(start.last), |file| {
                    write_header(file, &header, &damaged)?;
                    damaged.copy_blocks(limit, file, &header, header.len() as u64)
                })?;
            }
            Some(Start::Snapshot(seq)) => {
                let readable =
                    check.first_header.as_ref().expect("its id has checked the snapshot");
                let readable = check.open(readable.after)?.0;
                let model = last.unwrap_or(&readable);
                // The time of the snapshot is lost with its block. The clock is the best bound that is left.
                let time = model.position.time.max(self.folder.now().into());
                self.create_empty(&SegmentHeader { time, ..header_at(model, seq) }, model)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Creates a segment without records. One of the same name is moved aside.
    fn create_empty(&mut self, header: &SegmentHeader, model: &Segment) -> Result {
        let name = segment_name(header.after);
        self.folder.prepare(&name, |file| write_header(file, header, model))?;
        if self.folder.open_file(&name)?.is_some() {
            self.move_aside(&name)?;
        }
        self.folder.publish(&name)
    }

    /// Makes the position of a segment the end of the journal.
    fn end_with(&mut self, mut segment: Segment) -> Result {
        self.folder.write_last_block_again(&segment)?;
        if segment.read_rest()?.written > 0 {
            let aside = format!("{}{}", segment.file().name, self.ending);
            match self.folder.create(&aside, |copy| copy.fill_from(segment.file())) {
                Err(Error::Full { .. }) => segment = self.go_on_behind(&segment)?,
                copy => self.moved.push(copy?.path),
            }
        }
        self.folder.resume(segment)?;
        self.folder.share_access()
    }

    /// Leaves the rest of a segment where it is, and returns a new one that goes on at its position.
    fn go_on_behind(&mut self, segment: &Segment) -> Result<Segment> {
        let Position { offset, last, .. } = segment.position;
        // Without its own offset, the bad block can never pass for a good one.
        let file = self.folder.open_to_write(&segment.file().name)?;
        file.write(offset, &0_u32.to_le_bytes())?;
        file.sync()?;
        self.create_empty(&header_at(segment, last), segment)?;
        Segment::expect(self.folder, last, None)
    }

    fn move_aside(&mut self, name: &str) -> Result {
        let aside = format!("{name}{}", self.ending);
        self.folder.rename(name, &aside)?;
        self.moved.push(self.folder.path_of(&aside));
        self.folder.sync_names()
    }
}

/// Returns the header of a segment that follows the position of another one.
fn header_at(before: &Segment, after: Seq) -> SegmentHeader {
    SegmentHeader { after, time: before.position.time, ..before.header.clone() }
}

fn write_header(file: &File, header: &SegmentHeader, model: &Segment) -> Result {
    file.take_access_of(model.file())?;
    file.write(0, &header.encode())
}
