//! Nodes: programs that send each other numbered messages.

mod account;
mod basics;
mod ends;
mod faults;
mod link;
mod promises;
mod refusals;
mod regressions;
mod stranger;
mod support;
