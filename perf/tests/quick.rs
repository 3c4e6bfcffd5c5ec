//! The whole program with `--quick`: every scenario runs with all contenders, no message is lost,
//! and each result has its row.

use std::process::{Command, Output};

fn perf(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_perf")).args(args).output().expect("perf runs")
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn each_scenario_runs_with_each_peer_that_the_list_names_and_explains() {
    let list = stdout(&perf(&["list"]));
    let (scenarios, contenders) = list.split_once("\n\n").expect("two lists");
    let record = record_of("scenarios", &["--quick"]);

    let mut rows = record[1..].iter().peekable();
    let mut what = String::new();
    for line in scenarios.lines() {
        let Some(peers) = line.trim().strip_prefix("- with ") else {
            what = format!("`{}`", line.split(' ').next().expect("a name"));
            assert_eq!(rows.peek().expect("a row")["what"], what);
            rows.next_if(|row| row["peer"].is_null());
            continue;
        };
        for peer in peers.split(", ") {
            let row = rows.next().expect("a row");
            assert!(row["what"] == what && row["peer"] == peer && has_ratio(row), "{row}");
            assert!(contenders.lines().any(|it| it.starts_with(&format!("{peer} "))), "{peer}");
        }
    }
    assert_eq!(rows.next(), None);
}

#[test]
fn a_selection_has_only_its_peers_and_names_their_versions() {
    let arguments = ["one-to-one", "churn", "--against", "rtrb", "--quick"];
    let table = stdout(&perf(&arguments)).replace('\n', " ");
    assert!(table.contains("Peers: rtrb 0.4.") && table.contains("mean nothing"), "{table}");
    assert!(!table.contains("churn") && !table.contains("crossbeam"), "{table}");
}

#[test]
fn a_peer_tries_each_of_its_waits_unless_it_has_to_sleep() {
    let output = perf(&["keyed", "idle-wakeup", "--against", "rtrb,crossfire", "--quick"]);
    let log = String::from_utf8_lossy(&output.stderr);
    let waits = |label: &str| {
        let line = log.lines().find(|line| line.starts_with(label)).unwrap_or_default();
        ["Own", "Yield", "Spin", "Pause"].map(|wait| line.contains(wait))
    };
    assert_eq!(waits("keyed, crossfire:"), [true; 4], "{log}");
    assert_eq!(waits("keyed, rtrb:"), [false, true, true, true], "{log}");
    assert!(!log.contains("mainspring") && !log.contains("idle-wakeup"), "{log}");
}

#[test]
fn a_wrong_argument_ends_with_status_2_and_is_named() {
    let wrong = [
        ("three-to-three", "one-to-one"),
        ("churn --against rtrb", "--against"),
        ("--against x", "--against"),
        ("busy --rounds 0", "--rounds"),
        ("targets merge", "merge-2"),
        ("count x", "crowds"),
    ];
    for (arguments, hint) in wrong {
        let output = perf(&Vec::from_iter(arguments.split(' ')));
        assert_eq!(output.status.code(), Some(2), "{arguments}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(hint), "{output:?}");
    }
}

/// The head and the comparisons that a part stores.
fn record_of(part: &str, args: &[&str]) -> Vec<serde_json::Value> {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(env!("CARGO_BIN_EXE_perf"));
    command.args(args).env("PERF_STORE", folder.path()).env("PERF_SECONDS", "0");
    let output = command.output().expect("perf runs");
    assert!(output.status.success(), "{output:?}");
    let text = std::fs::read_to_string(folder.path().join(format!("{part}.jsonl")));
    let lines = text.expect("a record");
    let lines: Vec<serde_json::Value> = lines.lines().map(|it| it.parse().expect("JSON")).collect();
    assert_eq!(lines[0]["rounds"], 1, "the time is over after the first round");
    lines
}

fn has_ratio(row: &serde_json::Value) -> bool {
    row["figures"][0]["ratio"][1].as_f64() > Some(0.0)
}

/// The record of a quick run of a part in which each comparison has a ratio.
fn stored(part: &str) -> Vec<serde_json::Value> {
    let lines = record_of(part, &[part, "--quick"]);
    assert!(lines[1..].iter().all(has_ratio), "{lines:?}");
    lines
}

#[test]
fn each_type_of_message_is_compared_with_its_plain_connections() {
    let record = stored("node");
    for message in ["a block", "`Bytes`", "a struct"] {
        for what in [format!("{message}, million/s"), format!("{message}, round trip, µs")] {
            let peers = record.iter().filter(|it| it["what"] == *what).map(|it| &it["peer"]);
            let count = if message == "a struct" { 3 } else { 2 };
            assert!(peers.eq(&["quinn", "rustls", "postcard"][..count]), "{what} in {record:?}");
        }
    }
}

/// The program fails if a contender loses bytes.
#[test]
fn each_stream_of_bytes_and_the_latency_have_their_peers() {
    let record = record_of("bytes", &["bytes"]);
    let peers = Vec::from_iter(record.iter().filter_map(|it| it["peer"].as_str()));
    assert_eq!(peers[..6], ["nexus-logbuf", "crossbeam-channel"].repeat(3));
    assert_eq!(peers[6..], ["rtrb"]);
}

/// The program fails if the feed stalls, or if a stopped subscriber is not skipped.
#[test]
fn the_feed_passes_each_stopped_subscriber_and_has_a_delay_for_each_case() {
    let record = record_of("feed", &["feed"]);
    let beside = |slow| {
        let what = format!("worst delay with `Slow::{slow}`, ms");
        let rows = record.iter().filter(|it| it["what"] == *what);
        let measured = rows.filter(|it| it["figures"][0]["ours"][2].as_f64() > Some(0.0));
        measured.filter_map(|it| it["peer"].as_str()).collect::<Vec<_>>()
    };

    let mut cases = vec!["a subscriber that reads", "a subscriber that does not read"];
    cases.extend(cfg!(target_os = "linux").then_some("a stopped process"));
    assert_eq!(beside("Skip"), cases);
    assert_eq!(beside("Wait"), ["a subscriber that does not read"]);
}

#[test]
fn the_record_of_the_engine_has_every_highlight_and_says_that_it_is_quick() {
    let record = stored("engine");
    assert_eq!(record[0]["is_quick"], true);
    assert_has_its_highlights(&record);
}

#[test]
fn the_record_of_single_messages_has_its_highlights_and_the_stream_without_a_waiter() {
    let record = stored("ordered");
    assert_has_its_highlights(&record);
    assert_eq!(record.iter().filter(|it| it["peer"] == "mainspring-alone").count(), 1);
}

#[cfg(target_os = "linux")]
#[test]
fn each_row_of_a_busy_channel_has_both_peers() {
    let record = stored("busy");
    let peers = Vec::from_iter(record.iter().filter_map(|it| it["peer"].as_str()));
    assert_eq!(peers, ["std-mpsc", "crossbeam-channel"].repeat(9));
}

/// The program fails if a wait misses an event, or does not end.
#[cfg(target_os = "linux")]
#[test]
fn each_blocking_call_has_three_percentiles() {
    let record = record_of("busy-calls", &["busy-calls", "--quick"]);
    let measured = record.iter().filter(|it| it["figures"][0]["ours"][1].as_f64() > Some(0.0));
    let cases = Vec::from_iter(measured.filter_map(|it| it["peer"].as_str()));
    assert_eq!(cases, ["p50", "p90", "p99"].repeat(10));
}

#[test]
fn one_engine_is_compared_for_each_burst_and_each_number_of_threads() {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let record = stored("cores");
    let peers = Vec::from_iter(record.iter().filter_map(|it| it["peer"].as_str()));
    assert_eq!(peers, ["an engine for each thread", "a bare `fetch_add`"].repeat(3 * cores));
}

/// Checks that the record has each row that the manual's short tables and its plot take from it.
fn assert_has_its_highlights(record: &[serde_json::Value]) {
    let plot = gauge::HIGHLIGHTS.iter().map(|highlight| ("engine", highlight));
    let tables = gauge::HEADLINE.iter().chain(gauge::HANDLES).map(|(part, it)| (*part, it));
    for (_, highlight) in plot.chain(tables).filter(|(part, _)| record[0]["part"] == *part) {
        let is_it = |it: &&serde_json::Value| {
            let name = it["what"].as_str().and_then(|what| what.split(':').next());
            name == Some(highlight.name) && highlight.peer.is_none_or(|peer| it["peer"] == peer)
        };
        // The fastest peer is one of several.
        let expected = if highlight.peer.is_some() { 1..2 } else { 2..usize::MAX };
        assert!(expected.contains(&record.iter().filter(is_it).count()), "{highlight:?}");
    }
}

#[test]
fn the_record_of_the_latencies_has_each_peer_at_each_rate() {
    let record = stored("latency");
    for rate in gauge::RATES {
        for what in gauge::QUANTILES.map(|quantile| gauge::latency_measure(quantile, rate)) {
            assert_eq!(record.iter().filter(|it| it["what"] == *what).count(), 4, "{what}");
        }
    }
}

#[test]
fn each_target_has_a_row() {
    let table = stdout(&perf(&["targets", "--quick"]));
    let wanted = table.lines().filter(|it| it.contains("too short") && !it.contains("| level"));
    let mut rows = Vec::from_iter(wanted.filter_map(|row| row.split('|').nth(1)));
    // A latency has a row for each placement, and its peers can meet different ones.
    rows.dedup_by(|a, b| a == b && a.contains("-at-"));
    assert_eq!(rows.len(), 56, "{table}");
}

#[test]
fn the_barrier_can_be_measured() {
    let record = stored("barrier");
    assert!(record.len() > 3 && record[1..].iter().all(|it| it["peer"] == "fences"));
}

#[test]
#[cfg(target_os = "linux")]
fn both_chat_servers_serve_their_readers_beside_full_sockets() {
    let output = perf(&["chat-server", "--quick"]);
    assert!(output.status.success(), "{output:?}");
    assert!(stdout(&output).contains("of which 4 do not read"), "{output:?}");
}

#[test]
fn a_count_without_valgrind_says_what_to_install() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_perf"));
    let output = command.arg("count").env("PATH", "").output().expect("perf runs");
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("install valgrind"), "{output:?}");
}
