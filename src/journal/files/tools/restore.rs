//! Makes a new journal from the first part of a backup.
//!
//! The new journal has a new id, since it will give the later numbers to other records. So each stream, mirror, reader
//! and backup of the old history refuses it, also while its records are still a prefix of theirs. The id is part of
//! each sum, so all files are written anew.
//!
//! 1. Find the last record, and the files that lead to it. A refusal leaves the target as it is.
//! 2. Write a head that names a segment which never exists. From here on, no writer or mirror opens the target.
//! 3. Write all files under temporary names, and then give them their names.
//! 4. Replace the head by the true one.

use std::io::ErrorKind;
use std::path::Path;
use std::time::SystemTime;

use super::copy::make_like;
use crate::Seq;
use crate::journal::entry::MachineFormat;
use crate::journal::error::{Error, Result};
use crate::journal::files::cursor::Cursor;
use crate::journal::files::folder::{File, Folder, HEAD, Listing, segment_name};
use crate::journal::files::format::{BlockHeader, Head, Id, SUM_BYTES, SegmentHeader, take_record};
use crate::journal::files::framed::Framed;
use crate::journal::files::recovery::random;
use crate::journal::files::segment::{Position, Segment};
use crate::journal::files::watch::End;

/// The head of a directory whose restore has not finished.
const UNFINISHED: Head = Head { segment: Seq::MAX, offset: u64::MAX, last: Seq::MAX };

/// Where the journal that [`restore`] makes ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestorePoint {
    /// With the last record of the backup.
    End,
    /// With the record of this number. If no record has the number, with the last one below it.
    UpTo(Seq),
    /// With the last record that is earlier than this time.
    Before(SystemTime),
}

/// What [`restore`] has made.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Restored {
    /// The number of the last record, or 0.
    pub last: Seq,
    /// The time of that record. None if the number is 0.
    pub time: Option<SystemTime>,
    /// The number of the newest snapshot.
    pub snapshot: Option<Seq>,
}

/// Makes a new journal in the directory `to`, with the records and snapshots of a backup up to a point.
///
/// The backup can be a [copy](super::copy()), or the directory of a stopped service or mirror. It is not changed. The
/// new journal is synced. Its next writer **uses the numbers after the point again**.
///
/// The new journal has an id of its own. So the old NATS stream refuses the directory, and cannot fill it again, and
/// further backups need a new directory. The manual has the [whole procedure](crate::journal#backups).
///
/// `progress` gets the bytes that were written, and about how many there are to write.
///
/// ```
/// use mainspring::journal::{self, Journal, Postcard, RestorePoint};
///
/// # let root = tempfile::tempdir()?;
/// # let [book, backup, restored] = ["book", "backup", "restored"].map(|name| root.path().join(name));
/// let engine = mainspring::Engine::new();
/// let (mut orders, ordered) = engine.channel::<u32>();
/// let journal = Journal::open(&book, "orders/1", Postcard)?.input(ordered, |it| it).start(&engine)?;
/// let good = orders.send_stamped(10)?;
/// orders.send(666)?;
/// journal.close()?;
/// journal::copy(&book, &backup, |_, _| {})?;
///
/// assert_eq!(journal::restore(&backup, &restored, RestorePoint::UpTo(good), |_, _| {})?.last, good);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
///
/// These leave `to` as it is:
///
/// - [`NoJournal`](Error::NoJournal) if `backup` has none, and [`Occupied`](Error::Occupied) if `to` has one.
/// - [`Ahead`](Error::Ahead) if the number or the time is later than that of the backup's last record.
/// - [`BeforeHistory`](Error::BeforeHistory) if the snapshot or the records that lead to the point are pruned.
///
/// The call also fails for damage up to the point, even if a snapshot covers it, and for an error of the disk. After
/// that, or after a crash, `to` never opens as a part of the journal. The call can be repeated, also with another
/// backup or point.
pub fn restore(
    backup: impl AsRef<Path>,
    to: impl AsRef<Path>,
    point: RestorePoint,
    mut progress: impl FnMut(u64, u64),
) -> Result<Restored> {
    let (source, target) = (Folder::at(backup.as_ref())?, Folder::at(to.as_ref())?);
    let part = Part::find(&source, point)?;
    make_like(&target, &source)?;
    part.restore_to(&target, &mut progress)
}

impl Folder {
    /// See [`restore`].
    pub fn restore_to(
        &self,
        to: &Self,
        point: RestorePoint,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Restored> {
        Part::find(self, point)?.restore_to(to, progress)
    }
}

/// The part of a backup that leads to a point.
struct Part<'a> {
    backup: &'a Folder,
    id: Id,
    shapes: Vec<Seq>,
    snapshots: Vec<Seq>,
    /// The last one is that of `tail`.
    segments: Vec<Seq>,
    tail: Tail,
}

impl<'a> Part<'a> {
    fn find(backup: &'a Folder, point: RestorePoint) -> Result<Self> {
        let saved = backup.list_journal()?.snapshots.pop();
        let oldest = backup.open_listed(|listing| {
            listing.segments.first().copied().ok_or_else(|| backup.missing(Seq::ZERO))
        })?;
        let SegmentHeader { id, after: first, schema, .. } = oldest.header;
        let End { head, damage } = backup.find_end(id)?;
        // A snapshot shows that its records were stored.
        let damage =
            damage.or_else(|| (saved > Some(head.last)).then(|| backup.missing(head.last)));

        let mut listing = backup.list()?;
        listing.snapshots.retain(|seq| *seq >= first);
        // A state machine has its first state in a snapshot, too. A plain log has none, wherever it begins.
        let needs_snapshot =
            MachineFormat::split(&schema.name).is_some() || first > Seq::ZERO && saved.is_some();
        let too_early = || match earliest_state(backup, &listing, first, &head) {
            _ if !needs_snapshot => Error::BeforeHistory { earliest: Some(first) },
            Ok(earliest) => Error::BeforeHistory { earliest },
            Err(error) => error,
        };

        let wanted = match point {
            RestorePoint::End => head.last,
            RestorePoint::UpTo(seq) => seq,
            RestorePoint::Before(time) => match backup.seq_before(time) {
                Err(Error::Pruned { .. }) => return Err(too_early()),
                seq => seq?,
            },
        };
        match point {
            RestorePoint::End => damage.map_or(Ok(()), Err)?,
            RestorePoint::UpTo(_) if wanted <= head.last => {}
            // Only a later record shows that the backup has all records before the time.
            RestorePoint::Before(_) if wanted < head.last => {}
            _ => return Err(damage.unwrap_or(Error::Ahead { last: head.last })),
        }
        if wanted < first {
            return Err(too_early());
        }

        let name = listing.segments.iter().copied().rfind(|after| *after < wanted).unwrap_or(first);
        let tail = Tail::find(backup, Segment::expect(backup, name, Some(id))?, wanted, &head)?;
        let last = tail.end.last;

        let snapshots = Vec::from_iter(listing.snapshots.iter().copied().filter(|it| *it <= last));
        if needs_snapshot && snapshots.is_empty() {
            return Err(too_early());
        }
        let shapes = &listing.shapes[listing.shapes_before(first)..];
        let shapes = shapes.iter().copied().filter(|after| *after < last).collect();
        let between = listing.segments.iter().copied().filter(|after| *after > first);
        let segments = [first].into_iter().chain(between.filter(|after| *after <= name)).collect();
        Ok(Self { backup, id, shapes, snapshots, segments, tail })
    }

    fn restore_to(&self, to: &Folder, progress: &mut dyn FnMut(u64, u64)) -> Result<Restored> {
        // The lock is a file, which a directory that is refused must not get.
        list_vacant(to)?;
        to.make()?;
        let _lock = to.lock_alone()?;
        to.sync_parents()?;

        // The head of an earlier attempt stays as long as one of its files does.
        let leftovers = list_vacant(to)?;
        to.remove_temporary(&leftovers)?;
        to.remove_in_order(&Vec::from_iter(
            (leftovers.segments.iter().copied().map(segment_name))
                .chain(framed(&leftovers.shapes, &leftovers.snapshots).map(Framed::name)),
        ))?;

        let new_id = Id(random());
        self.write_head(to, new_id, UNFINISHED)?;
        let names = match self.prepare_files(to, new_id, progress) {
            Ok(names) => names,
            Err(error) => {
                // The disk may need the space. The next attempt removes what stays.
                to.list().and_then(|listing| to.remove_temporary(&listing)).ok();
                return Err(error);
            }
        };
        names.iter().try_for_each(|name| to.publish(name))?;
        to.share_access()?;

        let Tail { segment, end, .. } = &self.tail;
        self.write_head(to, new_id, end.head_in(&segment.header))?;
        Ok(Restored {
            last: end.last,
            time: (end.last > Seq::ZERO).then(|| end.time.into()),
            snapshot: self.snapshots.last().copied(),
        })
    }

    fn write_head(&self, to: &Folder, new_id: Id, head: Head) -> Result {
        let fill = |file: &File| {
            file.take_access_of(self.tail.segment.file())?;
            file.write(0, &head.encode(new_id))
        };
        to.create(HEAD, fill).map(drop)
    }

    /// Writes all files under their temporary names. Returns the names that they wait for.
    fn prepare_files(
        &self,
        to: &Folder,
        new_id: Id,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Vec<String>> {
        let whole_files = || framed(&self.shapes, &self.snapshots);
        let segments = self.segments.iter().copied().map(segment_name);
        let names = Vec::from_iter(whole_files().map(Framed::name).chain(segments));

        let (mut done, mut total) = (0, self.tail.end.offset);
        for name in &names[..names.len() - 1] {
            total += self.open(name)?.size()?;
        }
        let mut count = |file: File| -> Result {
            done += file.size()?;
            progress(done, total.max(done));
            Ok(())
        };

        for framed in whole_files() {
            let original = self.open(&framed.name())?;
            count(
                to.prepare(&framed.name(), |file| framed.copy(&original, self.id, file, new_id))?,
            )?;
        }
        for (index, &after) in self.segments.iter().enumerate() {
            let next = self.segments.get(index + 1).copied();
            let fill = |file: &File| self.copy_segment(after, next, file, new_id);
            count(to.prepare(&segment_name(after), fill)?)?;
        }
        Ok(names)
    }

    fn open(&self, name: &str) -> Result<File> {
        let gone = || Error::of_call("open", self.backup.path_of(name), ErrorKind::NotFound.into());
        self.backup.open_file(name)?.ok_or_else(gone)
    }

    /// Copies a segment. Fails unless it leads to the `next` one, or to the tail.
    fn copy_segment(&self, after: Seq, next: Option<Seq>, file: &File, new_id: Id) -> Result {
        let open = |after| Segment::expect(self.backup, after, Some(self.id));
        let mut segment = open(after)?;
        let header = SegmentHeader { id: new_id, ..segment.header.clone() };
        file.take_access_of(segment.file())?;
        file.write(0, &header.encode())?;

        let Tail { whole_bytes, records, end, .. } = &self.tail;
        let limit = if next.is_some() { u64::MAX } else { *whole_bytes };
        segment.copy_blocks(limit, file, &header, header.len() as u64)?;
        let is_complete = match next {
            Some(next) => segment.position.leads_to(&open(next)?.header),
            None => segment.position.offset == limit,
        };
        if !is_complete {
            return Err(segment.loss(self.backup)?);
        }

        if next.is_none() && !records.is_empty() {
            let front = BlockHeader::encode(records, end.last, end.time, limit, header.seed());
            file.write(limit, &[&front, &records[..]].concat())?;
        }
        Ok(())
    }
}

/// The last segment of a part, and where the part ends in it.
struct Tail {
    segment: Segment,
    /// The bytes of the header, and of the blocks that are kept whole.
    whole_bytes: u64,
    /// The records that are kept of the next block. They become a shorter block.
    records: Vec<u8>,
    /// The end of the new journal.
    end: Position,
}

impl Tail {
    /// Finds the last record up to `wanted`, in the segment that reaches that number.
    fn find(backup: &Folder, mut segment: Segment, wanted: Seq, head: &Head) -> Result<Self> {
        let limit = head.limit_in(segment.header.after);
        segment.leap(limit, |block| block.last <= wanted)?;
        let mut body = 0..0;
        while segment.position.last < wanted {
            let Some(next) = segment.next_block(limit, Seq::ZERO)? else {
                return Err(segment.loss(backup)?);
            };
            body = next;
        }
        if segment.position.last == wanted {
            let end = segment.position;
            return Ok(Self { segment, whole_bytes: end.offset, records: Vec::new(), end });
        }

        // The block goes beyond the number. Its first records keep their bytes, since each counts from the one before.
        let (before, body) = (segment.before, &segment.buffer()[body]);
        let (mut rest, mut kept_bytes, mut end) = (body, 0, before);
        loop {
            let Some((seq, _)) = take_record(&mut rest, end.last) else {
                segment.move_to(before);
                return Err(segment.damaged());
            };
            if seq > wanted {
                break;
            }
            kept_bytes = body.len() - rest.len();
            let offset = before.offset + (BlockHeader::BYTES + kept_bytes) as u64;
            end = Position { offset, last: seq, time: segment.position.time };
        }
        let records = body[..kept_bytes].to_vec();
        Ok(Self { segment, whole_bytes: before.offset, records, end })
    }
}

fn framed(shapes: &[Seq], snapshots: &[Seq]) -> impl Iterator<Item = Framed> {
    let shapes = shapes.iter().copied().map(Framed::Shape);
    shapes.chain(snapshots.iter().copied().map(Framed::Snapshot))
}

/// Returns the lowest number at which a journal with the oldest snapshot can end. None if there is no snapshot.
fn earliest_state(
    backup: &Folder,
    listing: &Listing,
    first: Seq,
    head: &Head,
) -> Result<Option<Seq>> {
    match listing.snapshots.first().copied() {
        // A snapshot may have a number that no record has, and a journal ends with a record.
        Some(seq) if seq > first => {
            let mut cursor = Cursor::open(backup.clone(), None, Seq::new(seq.get() - 1))?;
            Ok(cursor.skim(head)?.map(|entry| entry.seq))
        }
        oldest => Ok(oldest),
    }
}

/// Lists the target. Fails if it has a journal, other than what an unfinished restore has left.
fn list_vacant(to: &Folder) -> Result<Listing> {
    let listing = to.list()?;
    // Without a segment, the id in the head's sum is unknown. So only the fields are compared.
    let mut fields = [0; Head::BYTES - SUM_BYTES];
    to.open_file(HEAD)?.map(|file| file.read(0, &mut fields)).transpose()?;
    let is_unfinished = UNFINISHED.encode(Id(0)).starts_with(&fields);
    if (listing.is_empty() || is_unfinished) && !to.is_mirrored(&listing)? {
        Ok(listing)
    } else {
        Err(Error::Occupied { folder: to.path().into() })
    }
}
