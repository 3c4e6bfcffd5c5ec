//! What all tests of the command do with its process.

use std::process::{Child, Command};
use std::sync::{Arc, Once};

use signal_hook::consts::{SIGHUP, SIGINT};

/// Under `nohup` or `&` the command would inherit ignored signals. It does not inherit a handler.
pub(crate) fn heed_signals() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        for signal in [SIGINT, SIGHUP] {
            signal_hook::flag::register_conditional_default(signal, Arc::new(true.into())).unwrap();
        }
    });
}

pub(crate) fn send_signal(child: &Child, signal: &str) {
    // The shell's own `kill`: not every system has it as a program.
    let script = format!("kill -s {signal} {}", child.id());
    assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
}
