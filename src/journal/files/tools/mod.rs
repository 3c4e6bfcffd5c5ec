//! What an operator does with a whole journal.
//!
//! | file | content |
//! |---|---|
//! | `report` | what a check tells |
//! | `check` | reading everything, and finding the part that a recovery can use |
//! | `cut` | moving the rest aside |
//! | `copy` | backing up a journal beside its writer |
//! | `restore` | making a new journal from a backup, up to a number or a time |

mod check;
mod copy;
mod cut;
mod report;
mod restore;

pub use check::check;
pub use copy::{Copied, copy};
pub use cut::{Cut, cut};
pub use report::{Repair, Report, SegmentReport};
pub use restore::{RestorePoint, Restored, restore};
