//! Each command ends at SIGINT and SIGTERM as process 1 of a container, where no signal has its default effect.

use std::fs;
use std::io::Read;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::journal::{PROGRAM, Running};
use crate::skipped::skip;

const CONTAINER: [&str; 4] = ["--map-root-user", "--pid", "--fork", "--kill-child"];

/// Repeats a look until it finds something. No event tells that another process has installed a handler, or has ended.
fn until<T>(mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(began.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Starts a command. Returns it with its own process when that has a handler for SIGTERM.
fn start(home: &Path, words: &str) -> (Running, Pid) {
    let mut command = Command::new("unshare");
    command.args(CONTAINER).arg(PROGRAM).args(words.split(' ')).current_dir(home);
    let mut running = Running::of(command.env("XDG_STATE_HOME", home).env_remove("RUST_LOG"));
    let outer = running.child().id();
    let first = until(|| {
        let pid = fs::read_to_string(format!("/proc/{outer}/task/{outer}/children")).ok()?;
        let status =
            fs::read_to_string(format!("/proc/{}/status", pid.trim().parse::<u32>().ok()?)).ok()?;
        let caught = status.split_whitespace().skip_while(|word| *word != "SigCgt:").nth(1)?;
        let has_handler = u64::from_str_radix(caught, 16).ok()? >> (libc::SIGTERM - 1) & 1 == 1;
        Pid::from_raw(pid.trim().parse().ok()?).filter(|_| has_handler)
    });
    (running, first)
}

fn has_containers() -> bool {
    let made = Command::new("unshare").args(CONTAINER).arg("true").output();
    let has_containers = made.is_ok_and(|it| it.status.success())
        && Path::new("/proc/thread-self/children").exists();
    if !has_containers {
        skip("a test of process 1 (this user cannot make a namespace of processes)");
    }
    has_containers
}

#[test]
fn a_command_without_a_handler_exits_with_the_code_of_the_signal() {
    let home = tempfile::tempdir().unwrap();
    let append =
        Command::new(PROGRAM).args(["journal", "append", "-q"]).arg(home.path().join("a")).output();
    assert!(append.unwrap().status.success());
    for words in ["journal cat a --follow", "cat --pull --bind ipc://socket"]
        .into_iter()
        .filter(|_| has_containers())
    {
        for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143)] {
            let (mut running, first) = start(home.path(), words);
            kill_process(first, signal).unwrap();
            assert_eq!(until(|| running.child().try_wait().unwrap()).code(), Some(code), "{words}");
        }
    }
}

#[test]
fn a_command_with_a_handler_ends_in_order_and_a_second_signal_ends_it_at_once() {
    if !has_containers() {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    let (mut route, first) = start(home.path(), "route -");
    route.write(b"line\n");
    route.child().stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    kill_process(first, Signal::TERM).unwrap();
    assert_eq!(until(|| route.child().try_wait().unwrap()).code(), Some(143));
    assert!(String::from_utf8(route.finish().stderr).unwrap().contains("terminated"));

    // An output that is not read prevents the orderly end.
    fs::write(home.path().join("lines"), "line\n".repeat(1 << 20)).unwrap();
    let (mut route, first) = start(home.path(), "route lines");
    route.child().stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    let status = until(|| {
        kill_process(first, Signal::TERM).ok();
        route.child().try_wait().unwrap()
    });
    assert_eq!(status.code(), Some(143));
}
