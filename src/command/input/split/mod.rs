//! Finds the lines in the text of an input, and the key of each. A record of a table counts as one line.
//!
//! Nothing here reads a file. The reader passes the bytes that it has to the [`Splitter`], which takes the complete
//! lines. The next call for this input begins with the bytes that were left. A [`Position`] remembers how far these
//! were searched, so a long line is searched once.
//!
//! Reading order:
//!
//! | file | has |
//! |---|---|
//! | `dialect.rs` | which separator and which line end a table has |
//! | `record.rs` | the fields of one record |
//! | `table.rs` | what the tables of a run share: the header, and the columns of the key |
//! | `json_key.rs` | the key of a line of JSON |
//! | `splitter.rs` | the loops over lines and records |
//! | `fields.rs` | the options that choose among these |

mod dialect;
mod fields;
mod json_key;
mod record;
mod splitter;
mod table;

pub(crate) use dialect::Quotes;
pub(crate) use fields::{EncodingArgs, FieldArgs, TableArgs};
pub(crate) use splitter::{Position, Splitter};
