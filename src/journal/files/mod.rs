//! The files of a journal. Nothing here knows threads, channels or the type of the messages.
//!
//! ```text
//!   N.log        header │ block │ block │ …       a segment: the records after number N
//!   head         segment, offset, number           how far the segments are synced
//!   N.snapshot   the program's state as of number N
//!   lock         held by the writer
//! ```
//!
//! **Only one block is ever unsynced.** The writer syncs each block before it writes the next, and so does recovery. So
//! a bad block is either the torn last one, which no caller was told of, or damage.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `format` | the bytes, without I/O |
//! | `disk` | the calls of the system, behind a trait |
//! | `folder` | the names of the files; creating a file durably; the head |
//! | `segment` | reading the blocks of one segment |
//! | `cursor` | reading the records of all segments, up to the head |
//! | `appender` | writing blocks and segments |
//! | `recovery` | telling a torn tail from damage, and opening for writing |
//! | `snapshots` | saving, loading and pruning |
//! | `check` | reading everything; moving damage aside |

mod appender;
mod check;
mod cursor;
mod disk;
mod folder;
mod format;
mod recovery;
mod segment;
mod snapshots;

pub(super) use appender::Appender;
pub use check::{Cut, Report, SegmentReport, check, cut};
pub(super) use cursor::Cursor;
pub use disk::{Disk, DiskFile};
pub use folder::Folder;
pub(super) use folder::{HeadFile, Lock};
pub(super) use format::{BlockBuffer, Head, Id};
pub(super) use recovery::Recovered;
pub use snapshots::latest_snapshot;
