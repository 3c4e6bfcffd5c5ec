//! Programs that a test starts: every wait for them is bounded, and they end with the test.

use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};

use crate::skipped;
use crate::support::LONG;

pub(crate) const MAINSPRING: &str = env!("CARGO_BIN_EXE_mainspring");

/// Returns whether a peer program is installed. A missing one is skipped, or fails the test with `CI=true`.
pub(crate) fn has(tool: &str) -> bool {
    let is_there = Command::new(tool).arg("--help").output().is_ok();
    if !is_there {
        let is_required = std::env::var_os("CI").is_some_and(|value| value == "true");
        assert!(!is_required, "CI=true needs {tool}: install nanomsg-utils and nng-utils");
        skipped::skip(&format!("the tests against {tool} (it is not installed)"));
    }
    is_there
}

pub(crate) struct Process {
    child: Child,
    command: String,
    /// Standard output and standard error together.
    output: BufReader<UnixStream>,
}

impl Process {
    /// Starts a program with these words. `cat` means `mainspring cat`.
    pub(crate) fn start(program: &str, words: &str) -> Self {
        match program {
            "cat" => Self::start(MAINSPRING, &format!("cat {words}")),
            "nngcat" => Self::of(Command::new(program).arg("--async").args(words.split(' '))),
            _ => Self::of(Command::new(program).args(words.split(' '))),
        }
    }

    pub(crate) fn of(command: &mut Command) -> Self {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_read_timeout(Some(LONG)).unwrap();
        let theirs = OwnedFd::from(theirs);
        command.stdin(Stdio::null()).stdout(theirs.try_clone().unwrap()).stderr(theirs);
        let child = command.spawn().unwrap();
        command.stdout(Stdio::null()).stderr(Stdio::null());
        Self { child, command: format!("{command:?}"), output: BufReader::new(ours) }
    }

    #[track_caller]
    pub(crate) fn expect(&mut self, expected: &str) {
        self.check(expected).unwrap();
    }

    /// Reads a line, and describes it unless it is the expected one.
    pub(crate) fn check(&mut self, expected: &str) -> Result<(), String> {
        let mut line = String::new();
        let read = self.output.read_line(&mut line);
        if line.trim_end() == expected {
            return Ok(());
        }
        Err(format!("{}: expected {expected:?}, got {line:?}, {read:?}", self.command))
    }

    /// Returns the exit code, and the rest of the output.
    pub(crate) fn finish(mut self) -> (i32, Vec<u8>) {
        let mut rest = Vec::new();
        self.output.read_to_end(&mut rest).expect(&self.command);
        (self.child.wait().unwrap().code().unwrap(), rest)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).unwrap();
    }
}
