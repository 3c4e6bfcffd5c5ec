//! Nodes: programs that send each other numbered messages.

mod account;
mod basics;
mod codecs;
mod ends;
mod faults;
mod link;
mod manual_drive;
mod many_topics;
mod promises;
mod refusals;
mod regressions;
#[cfg(unix)]
mod state_folder;
mod stranger;
mod support;
mod ways;
