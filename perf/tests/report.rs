//! The report: it has every result, its figures are those of the results, and it is written only
//! where this is allowed.

#![cfg(unix)]

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;

fn perf(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_perf"));
    command.args(args);
    command
}

fn run(args: &[&str]) -> Output {
    perf(args).output().expect("perf runs")
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Writes the report of these results, and returns its folder.
fn report(results: &Value, dir: &TempDir) -> PathBuf {
    let (json, out) = (dir.path().join("measured.json"), dir.path().join("out"));
    fs::write(&json, results.to_string()).expect("the results are written");
    let output = run(&["report", text(&json), "--report", text(&out)]);
    assert!(output.status.success(), "{}", stderr(&output));
    out
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

/// The results of scenarios with settings and with several peers.
fn measured() -> Value {
    let args = ["one-to-one", "slow-receiver", "ping-pong", "--payload", "8", "--quick", "--json"];
    let output = run(&[&args[..], &["--against", "crossbeam,rtrb", "--runs", "3"]].concat());
    assert!(output.status.success(), "{}", stderr(&output));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn read(path: PathBuf) -> String {
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn all<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    value[name].as_array().map_or(&[], Vec::as_slice)
}

fn word<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().expect(name)
}

/// The ratio of a row in its first placement. A row without a label has that of the row above it.
fn first_ratio<'a>(markdown: &'a str, label: &str, peer: &str) -> Option<&'a str> {
    let mut current = "";
    for line in markdown.lines().filter_map(|line| line.strip_prefix("| ")) {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        if !cells[0].is_empty() {
            current = cells[0];
        }
        if current == label && cells[1] == peer {
            return cells.into_iter().find(|cell| cell.starts_with('~'));
        }
    }
    None
}

#[test]
fn each_row_is_in_the_data_and_each_ratio_in_a_picture() {
    let (results, dir) = (measured(), tempfile::tempdir().expect("a folder"));
    let out = report(&results, &dir);
    let rows: usize = all(&results, "trials").iter().map(|trial| all(trial, "results").len()).sum();
    assert_eq!(read(out.join("results.csv")).lines().count(), 1 + rows);
    let pictures = fs::read_dir(out.join("pictures")).expect("pictures");
    let drawn: String = pictures.map(|file| read(file.expect("a picture").path())).collect();
    let compared = all(&results, "trials").iter().flat_map(|trial| all(trial, "results"));
    let compared =
        compared.filter(|row| row["contender"] != "mainspring" || row["setting"] != "alone");
    assert_eq!(drawn.matches(">beside ").count(), compared.count());
}

#[test]
fn the_ratios_in_the_markdown_are_those_of_the_results() {
    let (results, dir) = (measured(), tempfile::tempdir().expect("a folder"));
    let markdown = read(report(&results, &dir).join("RESULTS.md"));
    let (_, markdown) = markdown.split_once("## Ratios").expect("the ratios");
    let mut found = 0;
    for trial in all(&results, "trials") {
        let sent = if trial["batch"] == 1 { "single" } else { "in 32s" };
        for row in all(trial, "results") {
            let Some(ratio) = row["peer_over_ours"][0]["ratio"][1].as_f64() else {
                continue;
            };
            let mut label = format!("{}, {sent}", word(trial, "scenario"));
            if row["setting"] != "alone" {
                label += &format!(", {}", word(row, "setting"));
            }
            if let Some((_, percentile)) = word(row, "per").split_once(' ') {
                label += &format!(", {percentile}");
            }
            let peer = word(row, "contender");
            let line = first_ratio(markdown, &label, peer);
            let line = line.unwrap_or_else(|| panic!("no {label} beside {peer} in\n{markdown}"));
            let is_near = |factor: &str, wanted: f64| {
                (factor.parse::<f64>().expect("a factor") / wanted - 1.0).abs() <= 0.03
            };
            let median = |side: &str| row["peer_over_ours"][0][side][1].as_f64().expect(side);
            let of_medians = median("theirs") / median("ours");
            // Three rounds give a void figure, so its interval does not make it even.
            let is_right = match line.split(' ').collect::<Vec<_>>()[..] {
                ["~", factor, "×", "faster", ..] => is_near(factor, ratio),
                ["~", factor, "×", "slower", ..] => is_near(factor, ratio.recip()),
                ["~", "even", ..] => {
                    (ratio - 1.0).abs() < 0.01 || (ratio - 1.0) * (of_medians - 1.0) <= 0.0
                }
                _ => false,
            };
            assert!(is_right, "the ratio is {ratio}: {line}");
            found += 1;
        }
    }
    // `one-to-one` has two peers, `slow-receiver` one peer in two settings, and `ping-pong` two
    // peers and two measures. Each has two forms.
    assert_eq!(found, 2 * 2 + 2 * 2 + 2 * 2 * 2, "{markdown}");
}

#[test]
fn an_impossible_report_is_refused_with_status_2_before_any_run() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("letter");
    fs::write(&file, "dear").expect("a file");
    let below = file.join("below");
    let refused = [
        vec!["all"],
        vec!["all", "--report", text(dir.path())],
        vec!["all", "--report", text(&file)],
        vec!["all", "--report", text(&below)],
        vec!["report", "--report", text(&below)],
        vec!["report", text(&file), "--report", text(&below)],
        vec!["report", "/nonexistent.json", "--report", text(&below)],
    ];
    for args in refused {
        let output = run(&args);
        assert_eq!(output.status.code(), Some(2), "{args:?}: {}", stderr(&output));
        assert!(!stderr(&output).contains("panicked") && !stderr(&output).contains("rounds in"));
    }
    assert_eq!(read(file), "dear");
}

#[test]
fn an_interrupt_leaves_a_report_of_the_finished_trials() {
    let dir = tempfile::tempdir().expect("a folder");
    let out = dir.path().join("out");
    let mut command = perf(&["all", "--quick", "--report", text(&out)]);
    let mut running =
        command.stderr(Stdio::piped()).stdout(Stdio::null()).spawn().expect("it runs");
    let mut lines = BufReader::new(running.stderr.take().expect("stderr")).lines();
    let first = lines.next().expect("a line").expect("text");
    assert!(first.contains("one-to-one, 8 bytes, single: 2 rounds"), "{first}");
    let killed = Command::new("kill").args(["-INT", &running.id().to_string()]).status();
    assert!(killed.expect("kill").success());
    let rest: Vec<_> = lines.map(|line| line.expect("text")).collect();
    assert_eq!(running.wait().expect("it ends").code(), Some(1), "{rest:?}");
    assert!(rest.last().is_some_and(|line| line.contains("interrupted")), "{rest:?}");
    let results: Value = serde_json::from_str(&read(out.join("results.json"))).expect("JSON");
    assert!(word(&results, "failure").contains("interrupted"), "{results}");
    assert!(!all(&results, "trials").is_empty(), "{results}");
    let page = read(out.join("RESULTS.md"));
    assert!(page.contains("**Incomplete**") && page.contains("| one-to-one, single"), "{page}");
}
