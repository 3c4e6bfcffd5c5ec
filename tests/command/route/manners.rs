//! The command behaves as a shell's user expects: in pipelines, under `nohup`, and when it cannot start.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};

use super::workspace::{AssertStatus, Workspace, start, text};
use crate::demo::terminal::open_terminal;
use crate::signals::send_signal;

/// Runs `script` with a terminal as standard input and error, and returns what the terminal shows.
fn shown_by(script: &str) -> String {
    let (workspace, (user_end, program_end)) = (Workspace::new(), open_terminal());
    let end = || program_end.try_clone().unwrap();
    workspace.script(script).stdin(end()).stderr(end()).output().unwrap();
    File::from(end()).write_all(b"\0").unwrap();
    text(&BufReader::new(user_end).split(0).next().unwrap().unwrap())
}

#[test]
fn a_pipeline_has_the_terminal_to_itself() {
    assert_eq!(shown_by("seq 3 | route -n 2 | cat"), "");
    assert!(shown_by("seq 3 | route -n 2 > file").contains("total"));
}

#[test]
fn a_terminal_is_read_only_on_request() {
    assert!(shown_by("route -n 2").contains("error: no input"));
}

#[test]
fn an_ignored_signal_stays_ignored() {
    let workspace = Workspace::new();
    let mut child = start(workspace.command_with_limits("trap '' INT HUP").arg("--format=plain"));
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap()).lines();
    for signal in ["INT", "HUP", "TERM"] {
        writeln!(stdin, "{signal}").unwrap();
        assert_eq!(stdout.next().unwrap().unwrap(), signal);
        send_signal(&child, signal);
    }
    assert_eq!(child.wait().unwrap().code(), Some(143));
}

#[test]
fn a_closed_standard_output_is_an_error_if_lines_would_go_there() {
    let workspace = Workspace::new();
    workspace.shell("seq 3 | route - >&-").fails(1, "standard output is closed");
    workspace.shell("seq 3 | route - 1<> /dev/null && seq 3 | route -o out >&-").succeeds();
}

#[test]
fn a_start_that_fails_changes_no_directory() {
    let workspace = Workspace::new();
    let before = workspace.parts("-n 2", "a,b\n1,2\n");
    workspace.write("binary", "\0");
    // The check of the limit does not count inherited descriptors: some files are created before one fails.
    let midway = "exec 3<in 4<in 5<in 6<in 7<in; ulimit -n 40; route -n 27 in";
    for (script, message) in [
        ("route --csv in binary", "binary: is not text"),
        ("cat in | route --csv -k c", "no column `c`"),
        ("ulimit -n 40; route -n 100 in", "ulimit -n"),
        (midway, "Too many open files"),
    ] {
        for dir in ["out", "new/below"] {
            workspace.shell(&format!("{script} -f -o {dir}")).fails(1, message);
        }
        assert_eq!(workspace.texts("out"), before);
        assert!(!workspace.path("new").exists());
    }
}

#[test]
fn the_summary_fits_80_columns() {
    let run = Workspace::new().shell(&format!("seq 100000 | route -n 2 -o {}", "long".repeat(30)));
    let summary = text(&run.succeeds().stderr);
    assert!(summary.lines().all(|line| line.chars().count() <= 80), "{summary}");
    assert!(summary.contains("/receiver-0002.tsv"), "{summary}");
}

#[test]
fn completions_and_manual_pages_know_the_options() {
    let workspace = Workspace::new();
    for (command, expected) in [
        ("completions bash", "--keep-going"),
        ("completions zsh", "--keep-going"),
        ("man", ".TH mainspring 1"),
        ("man route", r"keep\-going"),
    ] {
        let run = workspace.shell(&format!("mainspring {command}")).succeeds();
        assert!(text(&run.stdout).contains(expected), "{command}");
        workspace.shell(&format!("mainspring {command} > /dev/full")).fails(1, "No space left");
    }
    workspace.shell("mainspring man other").fails(2, "no command \"other\"");
}

#[test]
fn a_run_of_numbered_lines_leaves_csv_and_txt_files_alone() {
    let workspace = Workspace::new();
    workspace.shell("mkdir out; echo mine | tee out/receiver-0001.csv out/receiver-0001.txt");
    workspace.shell("route -o out && route -f -o out").succeeds();
    assert_eq!(workspace.texts("out"), ["mine\n", "", "mine\n"]);
}
