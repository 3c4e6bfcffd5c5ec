//! Network namespaces that a test makes for itself. They have no link to the machine's own network.

#![allow(dead_code, reason = "each program needs only some of it")]

use std::io::{self, Read, Write};
use std::process::{Child, Command, Stdio};
use std::{env, thread};

use crate::skipped::skip;

const INSIDE: &str = "MAINSPRING_IN_NAMESPACE";

/// Runs the calling test again, with a network and mounts of its own, after these commands. Returns true in that run.
///
/// It says that the test is skipped if a command fails.
pub(crate) fn is_in_own_network(setup: &[&str]) -> bool {
    if env::var_os(INSIDE).is_some() {
        return true;
    }
    let test = thread::current().name().unwrap().to_owned();
    let run = |then: &str| {
        let script = [&["ip link set lo up"], setup, &[then]].concat().join("\n");
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "--mount", "sh", "-ec", &script]);
        command.arg(env::current_exe().unwrap()).arg(&test).env(INSIDE, "yes").output()
    };
    if !run("").is_ok_and(|output| output.status.success()) {
        skip(&format!("{test} (this user cannot make such a network namespace)"));
        return false;
    }

    let output = run(r#"exec "$0" --exact "$1" --show-output"#).unwrap();
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains(" 1 passed"), "{said}");
    if env::args().any(|it| it == "--nocapture") {
        io::stdout().write_all(said.as_bytes()).unwrap();
    }
    false
}

/// A network namespace without a name. It ends with its processes.
pub(crate) struct Namespace {
    holder: Child,
}

impl Namespace {
    pub(crate) fn new() -> Option<Self> {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", "echo; exec cat"]).stderr(Stdio::null());
        let holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
        let mut namespace = Self { holder };
        // The line comes from within the namespace.
        namespace.holder.stdout.as_mut()?.read_exact(&mut [0]).ok()?;
        Some(namespace)
    }

    /// Returns the process by which `ip` finds the namespace.
    pub(crate) fn id(&self) -> u32 {
        self.holder.id()
    }

    /// Returns the words in front of a command that is to run in the namespace.
    pub(crate) fn launcher(&self) -> Vec<String> {
        vec!["nsenter".into(), "--net".into(), format!("--target={}", self.id())]
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new("env");
        command.args(self.launcher());
        command
    }

    pub(crate) fn run(&self, script: &str) -> Option<()> {
        self.command().args(["sh", "-ec", script]).output().ok()?.status.success().then_some(())
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        self.holder.kill().and_then(|()| self.holder.wait()).ok();
    }
}
