//! Sends signals to the processes that a test has started.

use std::process::{Child, Command};

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

/// Sends the signal with this name, such as `TERM`.
///
/// For `STOP` it returns when the process has stopped. Until then its threads go on, on a busy machine for a long time.
pub(crate) fn send_signal(child: &Child, signal: &str) {
    // The shell's own `kill`: not every system has it as a program.
    let script = format!("kill -s {signal} {}", child.id());
    assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
    if signal == "STOP" {
        let wait = || waitid(WaitId::Pid(Pid::from_child(child)), WaitIdOptions::STOPPED);
        rustix::io::retry_on_intr(wait).unwrap();
    }
}
