//! Snapshots and shapes as files: a frame, the content, and a sum. They are read in pieces.

use super::folder::{File, Folder, shape_name, snapshot_name};
use super::format::{Frame, Id, SHAPE_MAGIC, SNAPSHOT_MAGIC, SUM_BYTES, Sum, Unreadable};
use crate::Seq;
use crate::journal::error::{Error, Result};

/// Names a file that is written whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Framed {
    Snapshot(Seq),
    Shape(Seq),
}

impl Framed {
    pub(super) fn name(self) -> String {
        match self {
            Self::Snapshot(seq) => snapshot_name(seq),
            Self::Shape(after) => shape_name(after),
        }
    }

    fn frame(self) -> Frame {
        match self {
            Self::Snapshot(seq) => Frame { magic: SNAPSHOT_MAGIC, seq },
            Self::Shape(seq) => Frame { magic: SHAPE_MAGIC, seq },
        }
    }

    pub(super) fn write(self, folder: &Folder, id: Id, content: &[u8]) -> Result {
        self.prepare(folder, id, content)?;
        folder.publish(&self.name())
    }

    /// Writes the file under its temporary name.
    pub(super) fn prepare(self, folder: &Folder, id: Id, content: &[u8]) -> Result<File> {
        let (front, mut sum) = (self.frame().encode(), Sum::new(id));
        sum.add(&front);
        sum.add(content);
        folder.prepare(&self.name(), |file| {
            file.write(0, &front)?;
            file.write(front.len() as u64, content)?;
            file.write((front.len() + content.len()) as u64, &sum.encode())
        })
    }

    /// Checks an open file, and writes its content into an empty file of the journal with `new_id`.
    pub(super) fn copy(self, from: &File, id: Id, to: &File, new_id: Id) -> Result {
        let (front, mut sum) = (self.frame().encode(), Sum::new(new_id));
        to.take_access_of(from)?;
        sum.add(&front);
        let mut written = to.write(0, &front);
        let mut offset = front.len() as u64;
        self.scan(from, id, |piece| {
            if written.is_ok() {
                written = to.write(offset, piece);
            }
            sum.add(piece);
            offset += piece.len() as u64;
        })?;
        written.and_then(|()| to.write(offset, &sum.encode()))
    }

    /// Returns the content. None if the file does not exist.
    pub(super) fn read(self, folder: &Folder, id: Id) -> Result<Option<Vec<u8>>> {
        let Some(file) = folder.open_file(&self.name())? else { return Ok(None) };
        let mut content = Vec::with_capacity(file.size()? as usize);
        self.scan(&file, id, |piece| content.extend_from_slice(piece))?;
        Ok(Some(content))
    }

    /// Checks the file, and returns its sum. None if it does not exist.
    pub(super) fn check(self, folder: &Folder, id: Id) -> Result<Option<[u8; SUM_BYTES]>> {
        folder.open_file(&self.name())?.map(|file| self.scan(&file, id, |_| {})).transpose()
    }

    /// Checks an open file, and returns its sum. `each` gets the pieces of the content.
    pub(super) fn scan(
        self,
        file: &File,
        id: Id,
        mut each: impl FnMut(&[u8]),
    ) -> Result<[u8; SUM_BYTES]> {
        let end = file.size()?.saturating_sub(SUM_BYTES as u64);
        let (mut sum, mut frame) = (Sum::new(id), Err(Unreadable::Damaged));
        sum.add(&self.frame().encode());
        file.read_pieces(end, |offset, mut piece| {
            if offset == 0 {
                frame = self.frame().check(piece);
                piece = piece.get(Frame::BYTES..).unwrap_or_default();
            }
            sum.add(piece);
            each(piece);
            Ok(())
        })?;

        let mut stored = [0; SUM_BYTES];
        file.read(end, &mut stored)?;
        match (frame, stored == sum.encode()) {
            (Ok(()), true) => Ok(stored),
            (Err(cause), false) => Err(self.error(file, cause)),
            // A version is only damaged if the sum is that of our own.
            _ => Err(self.error(file, Unreadable::Damaged)),
        }
    }

    fn error(self, file: &File, cause: Unreadable) -> Error {
        let file = file.path.clone();
        match (cause, self) {
            (Unreadable::Version(version), _) => Error::Version { file, version },
            (Unreadable::Damaged, Self::Snapshot(_)) => Error::DamagedSnapshot { file },
            (Unreadable::Damaged, Self::Shape(_)) => Error::DamagedShape { file },
        }
    }
}
