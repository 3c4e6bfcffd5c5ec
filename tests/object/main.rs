//! Shared objects, in one process and over real nodes. `tests/tools/simulator` has the clusters that fail.

mod arrival;
mod backlog;
#[path = "../support/budget.rs"]
mod budget;
mod contracts;
#[path = "../support/effort.rs"]
mod effort;
mod election;
mod homes;
mod model;
mod nodes;
mod quorum;
mod registry;
mod sites;
mod states;
mod support;
mod tasks;
mod threads;
mod values;
mod wire;
