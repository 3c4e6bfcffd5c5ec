//! The order on disk: recovery, replay, and timers that replay.
//!
//! <!-- For maintainers. Rustdoc shows the user's page instead.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `entry`, `error/`, `stats/` | what users are told |
//! | `raw`, `timers` | the codec for bytes; deadlines as plain data |
//! | `files/` | the format, the calls of the disk, recovery, snapshots and checks |
//! | `time`, `threads` | the time of the records; starting a thread |
//! | `backlogs` | how far the readers are behind; their hold on the writer |
//! | `refusals` | the messages that fail alone |
//! | `shared` | how far the disk has got, and the wait for that |
//! | `reader/` | entries from the files, for a thread and for a task |
//! | `writer/` | the thread that merges the inputs, and writes them |
//! | `running`, `handle`, `builder` | a running journal, and its start |
//! | `stream/` | the journal in a stream of NATS JetStream: mirrors and standbys |
//! | `durable/` | a state machine on a journal |
//! -->
//!
#![cfg_attr(doc, doc = links!(
    AsyncReader::progress, AsyncReader::recovered, AsyncReader::recv_by, Builder::input, Builder::last,
    Builder::on_thread_start, Builder::save, Error, Error::OtherSchema, Error::OtherType, Journal::close,
    Journal::close_async, Journal::ended, Journal::failure, Journal::last, Journal::prune, Journal::prune_async,
    Journal::reached, Journal::read_after, Journal::save, Journal::save_async, Journal::stats, Journal::wait_for,
    Journal::wait_for_range, Json, Json::skipping, Postcard, RECORD_BYTES_MAX, Raw, Reader::into_async,
    Reader::limit_backlog, Reader::name, Reader::open, Reader::open_at, Reader::recv, Reader::recv_by, Reader::retire,
    Reader::try_recv, Record::Gap, Record::Tick, Shape::to_json, Stats, Timers, check, copy, cut, latest_snapshot,
    prune, restore, seq_before, snapshot_at,
))]
#![cfg_attr(doc, doc = include_str!("../../docs/journal.md"))]

mod backlogs;
mod builder;
pub mod durable;
mod entry;
mod error;
mod files;
mod handle;
mod raw;
mod reader;
mod refusals;
mod running;
mod shared;
mod stats;
#[cfg(feature = "jetstream")]
mod stream;
mod threads;
mod time;
mod timers;
mod writer;

pub use builder::Builder;
pub use entry::{Entry, RECORD_BYTES_MAX, Record, Schema};
pub use error::{Error, StreamRefusal};
pub use files::{
    Copied, Cut, Repair, Report, RestorePoint, Restored, SegmentReport, check, copy, cut,
    latest_snapshot, prune, restore, seq_before, seq_before_last, snapshot_at,
};
#[doc(hidden)] // for tests
pub use files::{Disk, DiskFile, Folder, Writes};
pub use handle::Journal;
pub use raw::Raw;
pub use reader::{AsyncReader, Reader};
pub use stats::{ReaderStats, Role, Stats};
#[cfg(feature = "jetstream")]
#[doc(hidden)] // for tests
pub use stream::server_calls;
#[cfg(feature = "jetstream")]
#[cfg_attr(docsrs, doc(cfg(feature = "jetstream")))]
pub use stream::{Mirror, ServerSettings, ServerStatus, Stream, StreamStatus};
pub use timers::Timers;

pub use crate::codec::compact::json::{Shape, ShapeError};
pub use crate::codec::depth::DEPTH_MAX;
pub use crate::codec::message::Message;
pub use crate::codec::named::{Codec, Json, Postcard};
pub use crate::codec::skipping::SkippingJson;
