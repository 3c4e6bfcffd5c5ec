//! In a terminal the demo shows its table, ends at keys and signals, and restores the terminal.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};

use rustix::fs::{Mode, OFlags, open};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};

use super::{assert_all_held, demo};
use crate::signals::send_signal;

const ENTER_ALTERNATE_SCREEN: &str = "\x1b[?1049h";
const LEAVE_ALTERNATE_SCREEN: &str = "\x1b[?1049l";
const SHOW_CURSOR: &str = "\x1b[?25h";

/// A pseudoterminal of 80 columns and 24 lines, and the demo that runs in it.
struct Terminal {
    /// The test's end: keys go in, output comes out.
    user_end: File,
    /// The end that the demo sees.
    demo_end: OwnedFd,
    child: Child,
    /// All output so far.
    output: Vec<u8>,
}

/// Returns the user's and the program's end of a new pseudoterminal.
pub(crate) fn open_terminal() -> (File, OwnedFd) {
    let user_end = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
    grantpt(&user_end).unwrap();
    unlockpt(&user_end).unwrap();
    let name = ptsname(&user_end, Vec::new()).unwrap();
    let program_end =
        open(&*name, OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty()).unwrap();
    let size = Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 };
    tcsetwinsize(&program_end, size).unwrap();
    (user_end.into(), program_end)
}

/// Runs a command with a terminal as standard output and error. Returns what it has written there.
pub(crate) fn shown_in_terminal(mut command: Command) -> String {
    let (mut user_end, program_end) = open_terminal();
    command.env("TERM", "xterm").stdout(program_end.try_clone().unwrap()).stderr(program_end);
    let mut child = command.spawn().unwrap();
    drop(command);
    // The read fails when the program's end has closed.
    let mut shown = Vec::new();
    user_end.read_to_end(&mut shown).ok();
    child.wait().unwrap();
    String::from_utf8(shown).unwrap().replace("\r\n", "\n")
}

impl Terminal {
    fn start() -> Self {
        let (user_end, demo_end) = open_terminal();
        let stdio = || Stdio::from(demo_end.try_clone().unwrap());
        let mut command = demo(&["--seconds", "300"]);
        let child = command.stdin(stdio()).stdout(stdio()).stderr(stdio()).spawn().unwrap();
        Self { user_end, demo_end, child, output: Vec::new() }
    }

    /// Reads until the output contains `wanted`.
    fn read_until(&mut self, wanted: &str) {
        while !self.text().contains(wanted) {
            self.read_more();
        }
    }

    fn read_more(&mut self) {
        let mut buffer = [0; 4096];
        let read = self.user_end.read(&mut buffer).unwrap();
        self.output.extend_from_slice(&buffer[..read]);
    }

    fn text(&self) -> String {
        // The output may end within a character.
        String::from_utf8_lossy(&self.output).into_owned()
    }

    fn echoes(&self) -> bool {
        let modes = tcgetattr(&self.demo_end).unwrap().local_modes;
        modes.contains(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG)
    }
}

/// Waits for the table, ends the demo with `end`, and checks the report and the terminal.
fn assert_ends_by(end: impl FnOnce(&mut Terminal)) {
    let mut terminal = Terminal::start();
    terminal.read_until("receiver");
    terminal.read_until("sender");
    assert!(!terminal.echoes(), "the demo reads single keys");
    end(&mut terminal);
    // The last word of the report.
    terminal.read_until("to come.");
    while !terminal.text().ends_with('\n') {
        terminal.read_more();
    }
    assert_eq!(terminal.child.wait().unwrap().code(), Some(0));
    assert!(terminal.echoes());
    let text = terminal.text();
    let (table, rest) =
        text.split_once(LEAVE_ALTERNATE_SCREEN).expect("the alternate screen was left");
    assert!(table.contains(ENTER_ALTERNATE_SCREEN) && !table.contains("promise"));
    assert!(rest.contains(SHOW_CURSOR));
    let report = rest.rsplit_once('\x1b').map_or(rest, |(_, rest)| rest);
    let report = report.trim_start_matches("[?25h");
    assert_all_held(report.trim_end());
}

#[test]
fn keys_and_signals_end_the_table_and_restore_the_terminal() {
    for key in [&b"q"[..], b"\x1b", b"\x03"] {
        assert_ends_by(|terminal| terminal.user_end.write_all(key).unwrap());
    }
    for signal in ["INT", "TERM"] {
        assert_ends_by(|terminal| send_signal(&terminal.child, signal));
    }
}
