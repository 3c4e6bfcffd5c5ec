//! The files of a journal. Nothing here knows threads or channels.
//!
//! ```text
//!   N.log        header │ block │ block │ …       a segment: the records after number N
//!   head         segment, offset, number           how far the segments are synced
//!   N.snapshot   the program's state as of number N
//!   N.shape      the shape of the type of the records after number N
//!   lock         held by the writer
//!   stream       only in the copy of a stream: how far that is applied
//! ```
//!
//! **Only one block is ever unsynced.** The writer syncs each block before it writes the next, and so does recovery. So
//! a bad block is either the torn last one, which no caller was told of, or damage. Only a mirror syncs many blocks
//! at once, since its stream has them all.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `format` | the bytes, without I/O |
//! | `disk/` | the calls of the system, behind a trait |
//! | `folder` | the names of the files; creating a file durably; the head |
//! | `framed`, `shapes` | files that are written whole; the shapes of the records |
//! | `message_type` | a program's type beside these shapes |
//! | `segment` | reading the blocks of one segment |
//! | `cursor` | reading the records of all segments, up to the head |
//! | `shape_in_use` | the shape of a cursor's records |
//! | `watch` | the head, for readers without a writer |
//! | `search` | finding a time or the last messages; counting records |
//! | `upstream` | the stream that gets each change first, as the files see it |
//! | `appender/` | writing blocks and segments |
//! | `recovery` | telling a torn tail from damage, and opening for writing |
//! | `trial` | whether a writer's type can read what is stored |
//! | `snapshots` | saving, loading and pruning |
//! | `tools/` | checking, repairing, copying and restoring a whole journal |
//! | `mirrored/` | a folder as the copy of a stream |

mod appender;
mod cursor;
mod disk;
mod folder;
mod format;
mod framed;
mod message_type;
#[cfg(feature = "jetstream")]
pub(super) mod mirrored;
mod recovery;
mod search;
mod segment;
mod shape_in_use;
mod shapes;
mod snapshots;
mod tools;
mod trial;
mod upstream;
mod watch;

pub(super) use appender::Appender;
pub(super) use cursor::{Cursor, Found};
pub use disk::{Disk, DiskFile, Writes};
pub use folder::Folder;
pub(super) use folder::{Inventory, Lock, POLL, ThreadStart};
pub(super) use format::{BlockBuffer, Head, Id, Time};
pub(super) use message_type::MessageType;
pub(super) use recovery::Recovered;
pub use search::{seq_before, seq_before_last};
pub(super) use shape_in_use::ShapeInUse;
pub use snapshots::{latest_snapshot, prune, snapshot_at};
pub use tools::{
    Copied, Cut, Repair, Report, RestorePoint, Restored, SegmentReport, check, copy, cut, restore,
};
#[cfg(feature = "jetstream")]
pub(super) use upstream::Change;
pub(super) use upstream::Upstream;
pub(super) use watch::Watch;
