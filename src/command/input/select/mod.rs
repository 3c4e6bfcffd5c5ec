//! Chooses the receivers of each line.
//!
//! `--by` and `--key` become one [`Rule`]. A [`Selector`] applies it to each line.
//!
//! Reading order:
//!
//! | file | has |
//! |---|---|
//! | `key.rs` | the fields of a key, and its hash |
//! | `rule.rs` | `--by`, and what it means together with `--key` |
//! | `selector.rs` | the choice of a line's receiver |

mod key;
mod rule;
mod selector;

pub(super) use key::{Column, KeyField};
pub(crate) use rule::{By, Rule};
pub(crate) use selector::Selector;
