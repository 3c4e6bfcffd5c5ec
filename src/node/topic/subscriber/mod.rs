//! Plain subscribers.

mod account;
mod copies;
mod forward;
mod here;
mod input;
mod retained;

pub(crate) use account::Account;
pub(crate) use input::{Input, Visit};
pub(crate) use retained::{Replay, Retained};
