//! Shared objects in clusters that fail: the real exchanges and the real membership, in virtual time.

mod cluster;
#[path = "../../../../support/effort.rs"]
mod effort;
mod faults;
mod last_states;
mod partitions;
mod stranger;
mod traffic;
mod trees;
