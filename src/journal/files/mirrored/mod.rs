//! A folder as the copy of a stream. Nothing here knows the messages or the servers.
//!
//! | file | content |
//! |---|---|
//! | `bookmark` | the file `stream` |
//! | `replica` | applying changes to a folder, and comparing those that it has |
//! | `upload` | a whole folder as changes |

mod bookmark;
mod replica;
mod upload;

pub(in crate::journal) use super::recovery::random;
pub(in crate::journal) use bookmark::{Bookmark, Place, Tip};
pub(in crate::journal) use replica::{Handover, Replica};
