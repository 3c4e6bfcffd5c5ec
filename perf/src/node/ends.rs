//! The two threads on which every contender runs.

use std::io;

use tokio::runtime::{Builder, Handle};

/// The runtimes of the two ends, each on a thread of its own.
#[derive(Clone, Debug)]
pub(crate) struct Ends {
    pub(crate) near: Handle,
    pub(crate) far: Handle,
}

impl Ends {
    /// Starts both threads. They run until the program ends.
    pub(crate) fn start() -> io::Result<Self> {
        Ok(Self { near: start_runtime("near")?, far: start_runtime("far")? })
    }
}

fn start_runtime(name: &str) -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    std::thread::Builder::new()
        .name(name.into())
        .spawn(move || runtime.block_on(std::future::pending::<()>()))
        .map(|_| handle)
}
