//! `--by` decides which receivers get a line. With every rule, each line is written.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};

use super::workspace::{
    AssertStatus, Workspace, assert_dense, assert_in_order, assert_summary_matches, lines, rows_in,
    start, summary_in, texts_of,
};
use crate::signals::send_signal;

#[test]
fn a_key_without_by_means_hash() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 1000));
    workspace.route(["-n", "3", "-k", "3", "-o", "key", "a"]).succeeds();
    workspace.route(["-n", "3", "--by", "hash", "-k", "3", "-o", "hash", "a"]).succeeds();
    assert_eq!(workspace.rows("key"), workspace.rows("hash"));
}

#[test]
fn a_key_goes_to_the_same_receiver_in_every_version() {
    let workspace = Workspace::new();
    workspace.write("a", "ada\nbob\ncyd\ndan\neve\nfay\n\nüñ\n");
    workspace.route(["-n", "5", "-k", "1", "-o", "out", "a"]).succeeds();
    let assigned = [2, 5, 4, 3, 4, 1, 5, 1];
    let outputs: Vec<usize> = workspace.rows("out").iter().map(|row| row.output).collect();
    assert_eq!(outputs, assigned);
}

#[test]
fn round_robin_skips_no_receiver() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 1000));
    for args in [["--by", "round-robin", "-n", "7"], ["-n", "7", "--by", "round-robin"]] {
        workspace.route(args.into_iter().chain(["-f", "-o", "out", "a"])).succeeds();
        for row in workspace.rows("out") {
            assert_eq!(row.output as u64, (row.line - 1) % 7 + 1);
        }
    }
}

#[test]
fn a_broadcast_line_has_the_same_sequence_number_in_every_output() {
    let workspace = Workspace::new();
    let files: Vec<String> = (0..5).map(|nth| format!("{nth}.log")).collect();
    for (nth, file) in files.iter().enumerate() {
        workspace.write(file, lines(file, 1 + 3000 * nth));
    }
    // The other limits make lines wait for memory, and keep some files closed at first.
    for limit in [["--memory", "64M"], ["--memory", "64K"], ["--open", "2"]] {
        let args = ["--by", "broadcast", "-n", "4", "-f", "-o", "out"].into_iter().chain(limit);
        let run = workspace.route(args.chain(files.iter().map(String::as_str)));
        let summary = summary_in(&run.succeeds().stderr);
        let rows = rows_in(&workspace.read("out/receiver-0001.tsv"), 1);
        assert_dense(&rows);
        assert_in_order(&rows);
        for file in &files {
            assert_eq!(texts_of(&rows, file).join(&b'\n'), workspace.read(file).trim_ascii_end());
        }
        for receiver in 2..=4 {
            assert_eq!(
                workspace.read(&format!("out/receiver-000{receiver}.tsv")),
                workspace.read("out/receiver-0001.tsv")
            );
        }
        assert_summary_matches(&summary, &workspace.rows("out"));
    }
}

#[test]
fn broadcast_lines_longer_than_the_memory_are_sent_one_by_one() {
    let workspace = Workspace::new();
    let long = |nth: u8| format!("{}\n", char::from(b'a' + nth).to_string().repeat(1 << 20));
    for nth in 0..3 {
        workspace.write(nth.to_string(), long(nth) + "short\n" + &long(nth + 3));
    }
    let limits = ["--memory", "64K", "--max-line", "1M"];
    let args = ["--by", "broadcast", "-n", "2", "-o", "out", "0", "1", "2"];
    workspace.route(limits.into_iter().chain(args)).succeeds();
    let rows = rows_in(&workspace.read("out/receiver-0001.tsv"), 1);
    assert_eq!(rows.len(), 9);
    assert_dense(&rows);
    assert_in_order(&rows);
    assert_eq!(workspace.read("out/receiver-0001.tsv"), workspace.read("out/receiver-0002.tsv"));
}

#[test]
fn a_silent_input_does_not_block_a_broadcast() {
    let workspace = Workspace::new();
    workspace.write("a", "first\n");
    let mut child = start(&mut workspace.command(["--by", "broadcast", "-", "a"]));
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut next = || stdout.next().unwrap().unwrap();
    assert_eq!(next(), "1\ta\t1\tfirst");
    stdin.write_all(b"second\n").unwrap();
    assert_eq!(next(), "2\t-\t1\tsecond");
    drop(stdin);
    assert!(child.wait().unwrap().success());
}

#[test]
fn a_signal_ends_a_broadcast_with_all_outputs_equal() {
    for (signal, code) in [("INT", 130), ("TERM", 143)] {
        let workspace = Workspace::new();
        let mut child =
            start(&mut workspace.command(["--by", "broadcast", "-n3", "-o", "out", "-"]));
        // This is more than a pipe holds. When the write returns, the command has read most of it.
        let mut stdin = child.stdin.take().unwrap();
        stdin.write_all(lines("stdin", 200_000).as_bytes()).unwrap();
        send_signal(&child, signal);
        let run = child.wait_with_output().unwrap();
        let summary = summary_in(&run.fails(code, "ed before the end").stderr);
        let rows = rows_in(&workspace.read("out/receiver-0001.tsv"), 1);
        assert!(rows.len() > 10_000);
        assert_dense(&rows);
        for receiver in ["2", "3"] {
            assert!(
                workspace.read(&format!("out/receiver-000{receiver}.tsv"))
                    == workspace.read("out/receiver-0001.tsv")
            );
        }
        assert_summary_matches(&summary, &workspace.rows("out"));
        drop(stdin); // It was open until here, so only the signal can have ended the run.
    }
}

#[test]
fn a_broadcast_ends_when_its_outputs_are_full() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 200_000));
    // A limit on the file size stands for the full disk. With little memory the sender waits for the receivers that
    // fail.
    for memory in ["64M", "64K"] {
        let mut command = workspace.command_with_limits("trap '' XFSZ; ulimit -f 300");
        command.args(["--by", "broadcast", "-n", "3", "-f", "-o", "out", "--memory", memory, "a"]);
        let run = command.output().unwrap();
        let summary = summary_in(&run.fails(1, "out/receiver-000").stderr);
        assert_summary_matches(&summary, &workspace.rows("out"));
        assert_dense(&rows_in(&workspace.read("out/receiver-0001.tsv"), 1));
    }
}

#[test]
fn a_broadcast_to_several_receivers_needs_out() {
    let workspace = Workspace::new();
    workspace.write("a", "x\n");
    let run = workspace.route(["--by", "broadcast", "-n", "2", "a"]);
    assert!(run.fails(2, "--out DIR").stdout.is_empty());
    assert_eq!(workspace.route(["--by", "broadcast", "a"]).succeeds().stdout, b"1\ta\t1\tx\n");
}

#[test]
fn a_rule_that_does_not_fit_the_key_is_wrong_usage() {
    let workspace = Workspace::new();
    workspace.write("a", "x\n");
    let wrong = BTreeMap::from([
        (vec!["--by", "hash"], "--by hash needs"),
        (vec!["--by", "round-robin", "-k", "1"], "--by round-robin looks at no field"),
        (vec!["--by", "broadcast", "-k", "1"], "--by broadcast looks at no field"),
        (vec!["--by", "broadcast", "-d", ","], "--key"),
        (vec!["--by", "lot"], "possible values: hash, round-robin, broadcast"),
    ]);
    for (args, message) in wrong {
        for rest in [vec!["a"], vec!["-n", "2", "-o", "out", "a"]] {
            workspace.route(args.iter().chain(&rest)).fails(2, message);
            assert!(!workspace.path("out").exists());
        }
    }
}

#[test]
fn each_of_a_thousand_receivers_has_its_lines_in_order() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 50_000));
    let run = workspace.shell("ulimit -Sn 64; route -n 1000 -k 2 -o out a").succeeds();
    let rows = workspace.rows("out");
    assert_eq!((rows.len(), summary_in(&run.stderr).len()), (50_000, 1001));
    assert_dense(&rows);
    assert_in_order(&rows);
    assert!(workspace.texts("out").iter().all(|text| !text.is_empty()));
}

#[test]
fn in_order_numbers_the_lines_in_the_order_of_the_arguments() {
    let workspace = Workspace::new();
    let [a, b, c] = ["a", "b", "c"].map(|file| {
        workspace.write(file, lines(file, 5000));
        lines(file, 5000)
    });
    let run = workspace.shell("gzip c; cat a | route --in-order --format plain -n 3 c.gz - b");
    assert!(run.succeeds().stdout == (c + &a + &b).as_bytes());
}

#[test]
fn a_key_that_no_line_has_is_reported_with_the_first_line() {
    let workspace = Workspace::new();
    workspace.write("a", "id;customer\x1b[2J\n1;anna\n");
    let run = workspace.shell("route -d , -n 4 -k 2 a");
    run.warns("no line has a value in field 2").warns("`id;customer\\u{1b}[2J`");
    assert!(workspace.shell("route -q -d , -k 2 a").succeeds().stderr.is_empty());
}

#[test]
fn the_lines_of_a_key_keep_their_order_from_file_to_file_beside_a_silent_pipe() {
    let workspace = Workspace::new();
    let days = [1, 2, 3].map(|day| lines(&format!("ada {day}"), 30_000));
    for (day, text) in ["a", "b", "c"].into_iter().zip(&days) {
        workspace.write(day, text);
    }
    let mut child = start(&mut workspace.script("gzip a; route -q -k 1 --format plain a.gz - b c"));
    let mut printed = vec![0; days.concat().len()];
    child.stdout.as_mut().unwrap().read_exact(&mut printed).unwrap();
    assert!(printed == days.concat().as_bytes());
    assert!(child.wait().unwrap().success());
}
