//! The file `stream`: which stream a folder copies, and where a mirror goes on reading. `docs/internals/wire.md` has
//! its bytes.

use std::io;

use crate::Seq;
use crate::journal::error::{Error, Result};
use crate::journal::files::folder::Folder;
use crate::journal::files::format::{Fields, Head, STREAM_MAGIC, Seed, Unreadable, VERSION};
use crate::journal::files::upstream::STREAM;

/// A message of the stream. Each sum covers the one before it, so it stands for all messages up to this one.
///
/// The default stands in front of the first message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::journal) struct Tip {
    pub(in crate::journal) index: u64,
    pub(in crate::journal) sum: u32,
}

/// A point in the history of a journal. Unlike a head, it stays the same when an empty segment gets another schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::journal) struct Place {
    pub(in crate::journal) segment: Seq,
    pub(super) last: Seq,
}

impl From<Head> for Place {
    fn from(head: Head) -> Self {
        Self { segment: head.segment, last: head.last }
    }
}

/// The content of the file `stream`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::journal) struct Bookmark {
    /// The random number in the stream's subjects.
    pub(in crate::journal) token: u64,
    /// All messages up to this one are synced in the folder, and no change is unfinished there.
    pub(in crate::journal) tip: Tip,
    /// Where these messages have led. None while a mirror replaces the folder's files, which are of no use then.
    pub(in crate::journal) place: Option<Place>,
}

impl Bookmark {
    const BYTES: usize = 56;

    /// Returns none for a file that is missing or damaged. A mirror then compares the whole stream.
    pub(super) fn read(folder: &Folder) -> Result<Option<Self>> {
        let Some(file) = folder.open_file(STREAM)? else { return Ok(None) };
        let mut bytes = [0; Self::BYTES];
        file.read(0, &mut bytes)?;
        let mut fields = Fields(&bytes);
        match fields.magic(STREAM_MAGIC) {
            Err(Unreadable::Version(version)) => Err(Error::Version { file: file.path, version }),
            Ok(()) if Seed::NONE.unseal(&bytes).is_some() => Ok(Self::decode(fields)),
            Ok(()) => Ok(None),
            Err(Unreadable::Damaged) => {
                let cause = io::Error::other("it is no file of the journal; move it away");
                Err(Error::of_call("replace", file.path, cause))
            }
        }
    }

    fn decode(mut fields: Fields<'_>) -> Option<Self> {
        let token = fields.u64()?;
        let index = fields.u64()?;
        let place = Place { segment: fields.u64()?.into(), last: fields.u64()?.into() };
        let tip = Tip { index, sum: fields.u32()? };
        Some(Self { token, tip, place: (fields.u32()? != 0).then_some(place) })
    }

    pub(in crate::journal) fn write(&self, folder: &Folder) -> Result {
        let place = self.place.unwrap_or_default();
        let wide = [self.token, self.tip.index, place.segment.get(), place.last.get()]
            .map(u64::to_le_bytes);
        let narrow = [self.tip.sum, self.place.is_some().into()].map(u32::to_le_bytes);
        let fields =
            [&STREAM_MAGIC[..], &VERSION.to_le_bytes(), wide.as_flattened(), narrow.as_flattened()];
        folder.create(STREAM, |file| file.write(0, &Seed::NONE.seal(fields.concat()))).map(drop)
    }
}

impl Folder {
    /// Returns the error for a folder that contradicts its stream.
    pub(in crate::journal) fn contradicts_stream(&self) -> Error {
        Error::Diverged { file: self.path_of(STREAM) }
    }
}
