//! Repeats the message of a panic behind the servers' logs, since CI keeps only the end of a test's output.
//!
//! A test in a network namespace runs as a second process. Its output shows the panic first, and then standard error,
//! to which each server's drop writes its log.

use std::cell::Cell;
use std::io::{self, Write};
use std::sync::Once;
use std::{panic, thread};

thread_local! {
    /// The location and the message of this thread's last panic.
    static MESSAGE: Cell<Option<String>> = const { Cell::new(None) };
}

/// A drop during a panic writes that panic's location and message to standard error.
pub(super) struct LastPanic(());

impl LastPanic {
    pub(super) fn new() -> Self {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let print = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                MESSAGE.try_with(|message| message.set(Some(info.to_string()))).ok();
                print(info);
            }));
        });
        Self(())
    }
}

impl Drop for LastPanic {
    fn drop(&mut self) {
        if let Some(message) = MESSAGE.take().filter(|_| thread::panicking()) {
            // The test harness would capture `eprintln`, and show it in front of the logs.
            writeln!(io::stderr(), "\nthe test {message}").ok();
        }
    }
}
