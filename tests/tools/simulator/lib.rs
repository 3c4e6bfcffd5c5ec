//! A simulator of processes on a network, in virtual time: thousands of them in one thread, each run repeatable by its
//! seed.
//!
//! ```text
//!   Process ──datagrams, streams, timers──▶ World ──what has arrived, what is due──▶ Process
//! ```
//!
//! The network loses, delays, duplicates and reorders datagrams. Groups of processes can be cut off from each other, in
//! one or both directions. Processes crash, pause, are slow, and start again in a new life.
//!
//! After each step the world checks what has to hold at any time: the news of each process about each other one begin
//! with its start, and then alternate; and no process is told of a life that never was.

pub mod member;
mod world;

use std::time::Duration;

pub use world::{Network, World};

/// What a process is given to do.
#[derive(Debug)]
pub enum Input<'a, T> {
    /// A datagram has arrived, or a message over a connection.
    Data(&'a [u8]),
    /// A timer has come.
    Timer(T),
    /// Join through this process.
    Join(u32),
    /// Leave the cluster.
    Leave,
}

/// What a process wants, and what it tells.
#[derive(Debug)]
pub struct Output<T> {
    /// Datagrams, which can be lost.
    pub datagrams: Vec<(u32, Vec<u8>)>,
    /// Messages over connections, which arrive unless the receiver cannot be reached.
    pub streams: Vec<(u32, Vec<u8>)>,
    /// Timers, and when they shall come.
    pub timers: Vec<(Duration, T)>,
    /// What has happened.
    pub news: Vec<News>,
}

impl<T> Default for Output<T> {
    fn default() -> Self {
        Self { datagrams: Vec::new(), streams: Vec::new(), timers: Vec::new(), news: Vec::new() }
    }
}

/// What a process tells of the others, and of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// A process is a member, in this life.
    Up(u32, u64),
    /// This life of a process is over.
    Down(u32, u64),
    /// A process did not answer a probe.
    NoAnswer(u32),
    /// This process has a new life, without having stopped.
    Renewed(u64),
    /// This process has left.
    Left,
}

/// A process that can be simulated.
pub trait Process: Sized {
    /// What it wants to be reminded of.
    type Timer;

    /// Starts a process in a cluster of about so many.
    fn start(id: u32, life: u64, seed: u64, members: usize) -> Self;

    /// Handles an input at a time.
    fn handle(
        &mut self,
        input: Input<'_, Self::Timer>,
        now: Duration,
        output: &mut Output<Self::Timer>,
    );

    /// How many others it holds for members.
    fn members(&self) -> usize;

    /// How many pieces of news it has to send.
    fn backlog(&self) -> usize;
}
