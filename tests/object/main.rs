//! Shared objects, in one process and over real nodes. `tests/simulator` has the clusters that fail.

mod arrival;
mod contracts;
mod election;
mod model;
mod nodes;
mod registry;
mod states;
mod support;
mod values;
