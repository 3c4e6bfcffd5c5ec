//! Nodes: programs that send each other numbered messages.

mod account;
mod basics;
mod codecs;
mod ends;
mod faults;
mod keys;
mod link;
mod manual_drive;
#[cfg(feature = "openmetrics")]
mod metrics;
mod promises;
mod refusals;
mod regressions;
#[cfg(unix)]
mod state_folder;
mod stranger;
mod support;
