//! Reads files and pipes as lines or records, however they are saved. All commands that take lines read them so.
//!
//! ```text
//!  file ─▶ decode ─▶ split ─▶ select: a receiver, or a key
//! ```
//!
//! Reading order:
//!
//! | file | has |
//! |---|---|
//! | `error.rs` | the errors, with their messages and exit codes |
//! | `warning.rs` | signs that an input is misread |
//! | `line.rs` | a line, and its file |
//! | `decode.rs` | gzip, zstd, and encodings of text |
//! | `content.rs` | what the first bytes of an input say about it |
//! | `stream.rs` | the text of one input, however it is saved |
//! | `files.rs` | opening the inputs, and the files that must not be inputs |
//! | `select/` | the key of a line, and which receivers get the line |
//! | `split/` | lines, CSV records and headers |
//! | `open.rs` | an input that is being read |
//! | `records.rs` | the lines of all inputs, as values that own their bytes |

mod content;
mod decode;
mod error;
mod files;
mod line;
mod open;
mod records;
mod select;
mod split;
mod stream;
mod warning;

pub(crate) use content::why_not_plain;
pub(crate) use error::Error;
pub(crate) use files::{Input, Inputs, ProtectedFiles};
pub(crate) use line::{Line, SourceFile, Span};
pub(crate) use open::OpenInput;
pub(crate) use records::{Batch, RecordOptions, Records};
pub(crate) use select::{By, Rule, Selector};
pub(crate) use split::{EncodingArgs, FieldArgs, Quotes, Splitter, TableArgs};
pub(crate) use stream::Decoding;
pub(crate) use warning::{Warning, Warnings};
