//! Nodes: programs that send each other numbered messages.

mod account;
mod basics;
#[path = "../support/budget.rs"]
mod budget;
mod codecs;
#[path = "../support/effort.rs"]
mod effort;
mod embedding;
mod ends;
mod faults;
mod finding;
#[cfg(all(feature = "journal", unix))]
mod journal;
mod keys;
mod link;
mod manual_drive;
mod many_topics;
mod mesh;
#[cfg(feature = "openmetrics")]
mod metrics;
mod monitors;
#[cfg(target_os = "linux")]
#[path = "../support/namespaces.rs"]
mod namespaces;
mod promises;
mod receivers;
mod refusals;
mod regressions;
#[cfg(target_os = "linux")]
mod routes;
mod services;
mod short_lives;
#[cfg(target_os = "linux")]
#[path = "../support/skipped.rs"]
mod skipped;
#[cfg(unix)]
mod state_folder;
#[cfg(feature = "journal")]
mod stored;
mod stranger;
mod support;
mod ways;
mod wire;
