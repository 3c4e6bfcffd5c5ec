//! The whole program with `--quick`: every scenario runs with all contenders, no message is lost,
//! and each result has its row.

use std::process::{Command, Output};

fn perf(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_perf")).args(args).output().expect("perf runs")
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Rows of the two larger payloads, single and in batches, for mainspring and one peer.
const LARGER: usize = 2 * 2 * 2;

/// Forms × measures × contenders × settings. Most peers and mainspring's other drives run with 8
/// bytes only.
fn rows(scenario: &str) -> usize {
    match scenario {
        "one-to-one" => LARGER + 2 * 20,
        "many-to-many" | "same-thread" | "same-thread-burst" => LARGER + 2 * 18,
        "many-to-one-4" | "many-to-one-8" => LARGER + 2 * 20,
        "many-to-many-random" => LARGER + 2 * 3,
        "broadcast" => LARGER + 2 * 6,
        "broadcast-by-ref" => LARGER + 2 * 3,
        "total-order" => LARGER + 2 * 10,
        "total-order-4" => LARGER + 2 * 9,
        "keyed" | "by-turn" | "log-pipeline" | "visits" => 5,
        "diamond" | "pipeline" => 2 * 2,
        "merge" => 2 * 3,
        "ping-pong" => 2 * (LARGER + 2 * 20),
        "ping-pong-events" => 3 * 2 * 2,
        "ping-pong-parked" => 2 * 10,
        "idle-wakeup" => 3 * 10,
        "latency-under-load" => 4 * 5 * 12,
        "bystander" => 2,
        "own-channels" | "stamped-crowd" | "gateway-tasks" | "gateway-tasks-shared" => 2,
        "hello" | "gateways-4" | "stamped" => 3,
        "hello-batches" | "hello-watched" | "hello-mixed" | "hello-shared" | "gateways-shared" => 2,
        "suspended-neighbour" => 3 * 2 * 2,
        "marks" => 2 * 3,
        "publishes" => 3 * (4 + 2 * 2),
        "parked-neighbours" => 2 * (2 * 3),
        "slow-receiver" => 2 * (2 * 2),
        "thousand-lanes" => 2 * (2 * 3),
        "churn" => 2 * 5 * (4 + 2),
        "busy-receiver" => 2 * 3,
        "async-one-to-one" | "async-four-to-one" | "local-one-to-one" | "local-four-to-one" => 7,
        "async-request-reply" | "local-request-reply" | "async-ask" | "local-ask" => 2 * 7,
        "four-shared-to-one" | "work-queue" | "empty-poll" | "polled-stream" => 4,
        "polled-trip" => 2 * 3,
        "channels" => 3 * 3,
        "funnels" | "funnels-shared" | "smol-funnels-shared" => 4 * 4,
        "mesh" | "mesh-shared" | "smol-mesh" => 2 * 4,
        "two-senders" | "progress" | "events" | "merge-2" | "merge-32" | "merge-tasks" => 2,
        "polled-broadcast" | "chat" | "group-visit" | "polled-stages" | "workers" => 2,
        "stage-trip" | "stamped-trip" | "beside-clock" => 2 * 2,
        other => panic!("{other} is new"),
    }
}

#[test]
fn each_scenario_has_its_rows() {
    let output = perf(&["--quick"]);
    let tables = stdout(&output);
    assert!(output.status.success(), "{tables}\n{}", String::from_utf8_lossy(&output.stderr));
    assert!(tables.ends_with("Not measured: 0.\n"), "{tables}");
    assert!(tables.contains("figures mean nothing"), "{tables}");
    let list = stdout(&perf(&["list"]));
    // The lines below a name are indented.
    let scenarios = list.lines().take_while(|line| !line.is_empty());
    let scenarios = scenarios.filter(|line| !line.starts_with(' '));
    let names: Vec<_> = scenarios.filter_map(|line| line.split_whitespace().next()).collect();
    assert_eq!(names.len(), 76 + 2 * usize::from(cfg!(target_os = "linux")), "{list}");
    for name in names {
        let start = format!("| {name} ");
        let found = tables.lines().filter(|line| line.starts_with(&start)).count();
        assert_eq!(found, rows(name), "rows of {name} in\n{tables}");
    }
}

#[test]
fn the_versions_are_named() {
    let output = perf(&["same-thread", "--quick", "--payload", "8", "--batch", "1"]);
    let table = stdout(&output);
    for named in
        ["mainspring 0.", "crossbeam-channel 0.5.", "rtrb 0.4.", "disruptor 4.", "kanal-spin 0."]
    {
        assert!(table.contains(named), "{table}");
    }
}

#[test]
fn the_list_explains_every_contender() {
    let heading = stdout(&perf(&["async-one-to-one", "one-to-one", "--quick", "--batch", "1"]));
    let list = stdout(&perf(&["list"]));
    let names = heading.lines().nth(1).expect("names and versions").split(", ");
    let names: Vec<_> = names.filter_map(|named| named.split_whitespace().next()).collect();
    assert!(names.contains(&"mainspring-thread") && names.contains(&"flume"), "{heading}");
    for name in names {
        let is_known = |line: &str| line.split_whitespace().next() == Some(name);
        assert!(list.lines().any(is_known), "{name} in\n{list}");
    }
}

#[test]
fn the_json_has_each_trial_and_each_run() {
    let output = perf(&[
        "one-to-one",
        "slow-receiver",
        "--against",
        "crossbeam,rtrb,disruptor",
        "--quick",
        "--json",
        "--runs",
        "3",
    ]);
    assert!(output.status.success());
    let read: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert!(read["machine"]["cores"].as_u64() > Some(0), "{read}");
    assert_eq!(read["contenders"].as_array().map(Vec::len), Some(4), "{read}");
    let trials = read["trials"].as_array().expect("trials");
    let scenarios: Vec<_> = trials.iter().map(|trial| trial["scenario"].as_str()).collect();
    let expected = [["one-to-one"; 6].as_slice(), &["slow-receiver"; 2]].concat();
    assert_eq!(scenarios, expected.into_iter().map(Some).collect::<Vec<_>>());
    for result in trials.iter().flat_map(|trial| trial["results"].as_array().expect("results")) {
        assert_eq!(result["runs_ns"].as_array().map(Vec::len), Some(3), "{result}");
        assert_eq!(result["lines_ns"].as_array().map(Vec::len), Some(3), "{result}");
        let is_ours = result["contender"] == "mainspring";
        assert_eq!(result["peer_over_ours"][0].is_null(), is_ours, "{result}");
        assert_eq!(result["rate_to_alone"][0].is_null(), result["setting"] == "alone", "{result}");
    }
}

#[test]
fn a_wrong_argument_ends_with_status_2() {
    let output = perf(&["three-to-three"]);
    assert_eq!(output.status.code(), Some(2));
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(stderr.contains("one-to-one") && !stderr.contains("panicked"), "{stderr}");
    let wrong = [
        "churn --against rtrb",
        "--payload 9",
        "--runs 0",
        "--capacity 1",
        "--against x",
        "targets merge",
        "ablation x",
        "count x",
        "busy x",
        "busy --rounds 0",
        "cores --threads 0",
        "journal --busy x",
    ];
    for args in wrong {
        assert_eq!(perf(&args.split(' ').collect::<Vec<_>>()).status.code(), Some(2), "{args}");
    }
}

#[test]
fn an_empty_selection_names_the_option_that_caused_it() {
    for [option, value] in [["--against", "rtrb"], ["--batch", "32"]] {
        let output = perf(&["keyed", option, value]);
        assert!(String::from_utf8_lossy(&output.stderr).contains(option), "{output:?}");
    }
}

/// The head and the comparisons that a part stores.
fn record_of(args: &[&str]) -> Vec<serde_json::Value> {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(env!("CARGO_BIN_EXE_perf"));
    command.args(args).env("PERF_STORE", folder.path()).env("PERF_SECONDS", "0");
    let output = command.output().expect("perf runs");
    assert!(output.status.success(), "{output:?}");
    let part = match args {
        ["mechanisms", ..] => "ablation",
        ["busy", "calls", ..] => "busy-calls",
        _ => args[0],
    };
    let text = std::fs::read_to_string(folder.path().join(format!("{part}.jsonl")));
    let lines = text.expect("a record");
    let lines: Vec<serde_json::Value> = lines.lines().map(|it| it.parse().expect("JSON")).collect();
    assert_eq!(lines[0]["rounds"], 1, "the time is over after the first round");
    lines
}

/// The record of a part in which each comparison has a ratio.
fn stored(args: &[&str]) -> Vec<serde_json::Value> {
    let lines = record_of(args);
    assert!(
        lines[1..].iter().all(|it| it["figures"][0]["ratio"][1].as_f64() > Some(0.0)),
        "{lines:?}"
    );
    lines
}

#[test]
fn each_type_of_message_is_compared_with_its_plain_connections() {
    let record = stored(&["node", "--millis", "5"]);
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
    let record = record_of(&["bytes"]);
    let peers = Vec::from_iter(record.iter().filter_map(|it| it["peer"].as_str()));
    assert_eq!(peers[..6], ["nexus-logbuf", "crossbeam-channel"].repeat(3));
    assert_eq!(peers[6..], ["rtrb"]);
}

/// The program fails if the feed stalls, or if a stopped subscriber is not skipped.
#[test]
fn the_feed_passes_each_stopped_subscriber_and_has_a_delay_for_each_case() {
    let record = record_of(&["feed"]);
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
    let record = stored(&["engine", "--quick"]);
    assert_eq!(record[0]["is_quick"], true);
    assert_has_each(&record, gauge::HIGHLIGHTS);
    assert_has_each(&record, gauge::HANDLES);
    assert_has_each(&record, in_readme("engine"));
}

#[test]
fn the_record_of_single_messages_has_its_highlights_and_the_stream_without_a_waiter() {
    let record = stored(&["ordered", "--quick"]);
    assert_has_each(&record, in_readme("ordered"));
    assert_eq!(record.iter().filter(|it| it["peer"] == "mainspring, alone").count(), 1);
}

#[cfg(target_os = "linux")]
#[test]
fn each_row_of_a_busy_channel_has_both_peers() {
    let record = stored(&["busy", "channel", "--quick"]);
    let peers = Vec::from_iter(record.iter().filter_map(|it| it["peer"].as_str()));
    assert_eq!(peers, ["std-mpsc", "crossbeam-channel"].repeat(9));
    assert_has_each(&record, in_readme("busy"));
}

/// The program fails if a wait misses an event, or does not end.
#[cfg(target_os = "linux")]
#[test]
fn each_blocking_call_has_three_percentiles() {
    let record = record_of(&["busy", "calls", "--quick"]);
    let measured = record.iter().filter(|it| it["figures"][0]["ours"][1].as_f64() > Some(0.0));
    let cases = Vec::from_iter(measured.filter_map(|it| it["peer"].as_str()));
    assert_eq!(cases, ["p50", "p90", "p99"].repeat(10));
}

#[cfg(target_os = "linux")]
#[test]
fn busy_shows_only_the_selected_rows() {
    let tables = stdout(&perf(&["busy", "busy-p99", "merge", "--quick"]));
    let names = tables.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    assert!(names.eq(["busy-p99", "merge"]), "{tables}");
}

#[test]
fn one_engine_is_compared_for_each_burst_and_each_number_of_threads() {
    let record = stored(&["cores", "--threads", "1,3", "--quick"]);
    let peers = Vec::from_iter(record.iter().filter_map(|it| it["peer"].as_str()));
    assert_eq!(peers, ["an engine for each thread", "a bare `fetch_add`"].repeat(3 * 2));
}

fn in_readme(part: &str) -> impl Iterator<Item = &'static gauge::Highlight> {
    gauge::HEADLINE.iter().filter(move |(of, _)| *of == part).map(|(_, highlight)| highlight)
}

fn assert_has_each(
    record: &[serde_json::Value],
    highlights: impl IntoIterator<Item = &'static gauge::Highlight>,
) {
    for highlight in highlights {
        let is_it = |it: &&serde_json::Value| {
            let name = it["what"].as_str().and_then(|what| what.split(':').next());
            name == Some(highlight.name) && it["peer"] == highlight.peer
        };
        assert_eq!(record.iter().filter(is_it).count(), 1, "{highlight:?}");
    }
}

#[test]
fn the_record_of_the_latencies_has_each_peer_at_each_rate() {
    let record = stored(&["latency", "--quick"]);
    for rate in gauge::RATES {
        for what in ["p50", "p99"].map(|quantile| gauge::latency_measure(quantile, rate)) {
            assert_eq!(record.iter().filter(|it| it["what"] == *what).count(), 4, "{what}");
        }
    }
}

#[test]
fn the_trials_of_the_targets_measure_every_target_and_no_other_peer() {
    let tables = stdout(&perf(&["targets", "--quick", "--runs", "1"]));
    assert!(tables.ends_with("Not measured: 0.\n"), "{tables}");
    assert!(tables.contains("rapidfire") && !tables.contains("flume"), "{tables}");
}

#[test]
fn every_case_of_every_mechanism_can_be_measured() {
    let output = perf(&["ablation", "--quick", "--runs", "1"]);
    assert!(output.status.success() && stdout(&output).contains("| membarrier "), "{output:?}");

    let record = stored(&["mechanisms", "--quick", "--runs", "1"]);
    assert!(record.len() > 20 && record[1..].iter().all(|it| it["peer"] == "without"));
}

#[test]
#[cfg(target_os = "linux")]
fn both_chat_servers_serve_their_readers_beside_full_sockets() {
    let output = perf(&["chat-server", "--clients", "20", "--lines", "2", "--rounds", "1"]);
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
