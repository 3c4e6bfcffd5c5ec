//! The order on disk: recovery, replay, and timers that replay.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `entry`, `error`, `stats` | what users are told |
//! | `raw`, `timers` | the codec for bytes; deadlines as plain data |
//! | `files/` | the format, the calls of the disk, recovery, snapshots and checks |
//! | `shared` | how far the disk has got, and the wait for that |
//! | `reader` | entries from the files |
//! | `writer` | the thread that merges the inputs, and writes them |
//! | `handle`, `builder` | a running journal, and its start |
//!
#![cfg_attr(doc, doc = include_str!("../../docs/rustdoc/journal.md"))]

mod builder;
mod entry;
mod error;
mod files;
mod handle;
mod raw;
mod reader;
mod shared;
mod stats;
mod timers;
mod writer;

pub use builder::Builder;
pub use entry::{Entry, RECORD_BYTES_MAX, Record, Schema};
pub use error::Error;
pub use files::{Cut, Report, SegmentReport, check, cut, latest_snapshot};
#[doc(hidden)] // for tests
pub use files::{Disk, DiskFile, Folder};
pub use handle::Journal;
pub use raw::Raw;
pub use reader::Reader;
pub use stats::Stats;
pub use timers::Timers;

pub use crate::codec::depth::DEPTH_MAX;
pub use crate::codec::message::Message;
pub use crate::codec::named::{Codec, Json, Postcard};
