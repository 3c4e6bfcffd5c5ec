//! Without `--out` several receivers share standard output. Their lines are merged in the order of the sequence
//! numbers.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use super::workspace::{
    AssertStatus, Workspace, assert_dense, assert_in_order, lines, rows_in, start, summary_in,
    texts_of,
};
use crate::signals::send_signal;

#[test]
fn several_receivers_are_merged_by_sequence_number() {
    let workspace = Workspace::new();
    let files: Vec<String> = (0..6).map(|nth| format!("{nth}.log")).collect();
    for (nth, file) in files.iter().enumerate() {
        workspace.write(file, lines(file, 1 + 2000 * nth));
    }
    let rules: [&[&str]; 5] = [
        &["-n", "2"],
        &["-n", "5", "--by", "round-robin"],
        &["-n", "3", "-k", "3"],
        &["-n", "3", "-k", "3", "--memory", "64K", "--open", "2"],
        &["-n", "100", "--by", "hash", "-k", "3"],
    ];
    for rule in rules {
        let args = rule.iter().copied().chain(files.iter().map(String::as_str));
        let rows = rows_in(&workspace.route(args).succeeds().stdout, 1);
        assert_dense(&rows); // `rows_in` keeps the order of the output.
        assert_in_order(&rows);
        for file in &files {
            assert_eq!(texts_of(&rows, file).join(&b'\n'), workspace.read(file).trim_ascii_end());
        }
    }
}

#[test]
fn the_summary_is_the_same_as_with_a_file_for_each_receiver() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 5000));
    for rule in [["-n", "3", "-k", "3"], ["-n", "4", "-b", "round-robin"]] {
        let merged = workspace.route(rule.iter().chain(&["a"])).succeeds();
        let separate = workspace.route(rule.iter().chain(&["-f", "-o", "out", "a"])).succeeds();
        let (merged, separate) = (summary_in(&merged.stderr), summary_in(&separate.stderr));
        let columns = |summary: &std::collections::BTreeMap<String, Vec<String>>| {
            summary.values().map(|row| row[..3].to_vec()).collect::<Vec<_>>()
        };
        assert_eq!(columns(&merged), columns(&separate), "messages, bytes, last seq");
        assert!(
            merged.values().all(|row| row[3] == "5000"),
            "each receiver has reached the last line"
        );
    }
}

#[test]
fn a_closed_pipe_ends_a_merged_run_with_141() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 100_000));
    for quiet in [false, true] {
        let mut command = workspace.command(["-n", "3", "a"]);
        command.args(quiet.then_some("-q")).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut first = String::new();
        BufReader::with_capacity(64, child.stdout.take().unwrap()).read_line(&mut first).unwrap();
        assert_eq!(first, "1\ta\t1\ta 0 user-0\n");
        let run = child.wait_with_output().unwrap();
        assert_eq!(run.status.code(), Some(141));
        assert_eq!(run.stderr.is_empty(), quiet);
        assert!(!String::from_utf8_lossy(&run.stderr).contains("messages"), "no summary");
    }
}

#[test]
fn a_full_disk_ends_a_merged_run() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 100_000));
    let full = File::options().write(true).open("/dev/full").unwrap();
    let run = workspace.command(["-n", "3", "-k", "3", "a"]).stdout(full).output().unwrap();
    let summary = summary_in(&run.fails(1, "standard output: No space left").stderr);
    assert_eq!(summary["total"], ["0", "0", "-", "0"], "nothing was written");
}

#[test]
fn a_signal_ends_a_merged_run_after_the_sent_lines_are_written() {
    for (signal, code) in [("INT", 130), ("TERM", 143)] {
        let workspace = Workspace::new();
        workspace.write("stdout", "");
        let file = File::options().write(true).open(workspace.path("stdout")).unwrap();
        let mut command = workspace.command(["-n", "3", "-k", "3", "-"]);
        command.stdin(Stdio::piped()).stdout(file).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // This is more than a pipe holds. When the write returns, the command has read most of it.
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(lines("stdin", 200_000).as_bytes()).unwrap();
        send_signal(&child, signal);
        let run = child.wait_with_output().unwrap();
        let summary = summary_in(&run.fails(code, "ed before the end").stderr);
        let rows = rows_in(&workspace.read("stdout"), 1);
        assert!(rows.len() > 10_000);
        assert_dense(&rows);
        assert_in_order(&rows);
        assert_eq!([&summary["total"][0], &summary["total"][2]], [&rows.len().to_string(); 2]);
        drop(stdin); // It was open until here, so only the signal can have ended the run.
    }
}

#[test]
fn merged_lines_are_written_soon_and_a_silent_input_does_not_block_others() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 4));
    let mut child = start(&mut workspace.command(["-n", "3", "-", "a"]));
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut next = || stdout.next().unwrap().unwrap();
    for nth in 0..4 {
        assert_eq!(next(), format!("{}\ta\t{}\ta {nth} user-{nth}", nth + 1, nth + 1));
    }
    for seq in 5..10 {
        stdin.write_all(b"one more\n").unwrap();
        assert_eq!(next(), format!("{seq}\t-\t{}\tone more", seq - 4));
    }
    drop(stdin);
    assert!(child.wait().unwrap().success());
}

#[test]
fn a_merged_run_never_overwrites_an_input() {
    let workspace = Workspace::new();
    workspace.write("a", "x\n");
    let stdout = File::options().append(true).open(workspace.path("a")).unwrap();
    let run = workspace.command(["-n", "2", "a"]).stdout(stdout).output().unwrap();
    run.fails(1, "would be overwritten");
    assert_eq!(workspace.read("a"), b"x\n");
}
