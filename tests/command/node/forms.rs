//! The commands that are nodes agree with the others: `--json`, sizes, the state folder, and escapes.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::process::{Output, Stdio};

use mainspring::node::Secret;
use serde_json::{Value, json};

use super::{Running, User, assert_ended, text};
use crate::demo::terminal::shown_in_terminal;
use crate::route::workspace::AssertStatus;

/// The only line of standard output.
fn json_of(output: &Output) -> Value {
    assert_eq!(text(&output.stdout).lines().count(), 1, "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Runs a command until its JSON shows that the other nodes have got so far.
fn json_when(user: &User, command: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
    let runs = (0..100).map(|_| user.run(&[command, "--json"]));
    runs.filter(|run| run.status.success()).map(|run| json_of(&run)).find(is_ready).unwrap()
}

/// Starts a publisher of one line, which stays until its input closes.
fn publisher(user: &User, topic: &str, line: &str) -> Running {
    fs::write(user.path("line"), line).unwrap();
    let mut command = user.command(&["publish", topic, "line", "-", "--name", "a"]);
    Running(command.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap())
}

#[test]
fn members_as_json_has_the_nodes_and_what_they_have_sent() {
    let user = User::new();
    let _publisher = publisher(&user, "jobs", "one\n");
    let _subscriber = Running(user.start(&["subscribe", "jobs", "--name", "b"], "out"));
    let handled = json!([{"node": "b", "sent": 1, "behind": 0}]);
    let members = json_when(&user, "members", |it| {
        it["nodes"][0]["topics"][0]["subscribers"] == handled && it["unreached"] == json!([])
    });
    let [a, b] = &members["nodes"].as_array().unwrap()[..] else { panic!("{members}") };
    assert_eq!([&a["node"], &b["node"]], ["a", "b"]);
    assert!(a["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{members}");
    assert_eq!(b["topics"], json!([{"topic": "jobs", "subscribers": [], "pools": []}]));
}

#[test]
fn members_shows_the_version_that_the_command_prints() {
    const VERSION: &str = env!("CARGO_PKG_VERSION");
    let user = User::new();
    assert_eq!(text(&user.run(&["--version"]).stdout), format!("mainspring {VERSION}\n"));

    let _subscriber = Running(user.start(&["subscribe", "jobs", "--name", "b"], "out"));
    let members = json_when(&user, "members", |it| it["nodes"][0]["topics"][0].is_object());
    let node = &members["nodes"][0];
    assert_eq!(node["version"], VERSION);

    let table = user.run(&["members"]);
    let rows = text(&table.stdout).lines().map(|row| Vec::from_iter(row.split_whitespace()));
    let address = node["address"].as_str().unwrap();
    let expected = [["node", "address", "topics", "version"], ["b", address, "jobs", VERSION]];
    assert_eq!(Vec::from_iter(rows), expected);
}

#[test]
fn objects_as_json_has_the_objects_and_tags() {
    let user = User::new();
    fs::write(user.path("state"), "21.5").unwrap();
    let exposer = ["expose", r#"{"room":1}"#, "state", "--tag", "7", "--name", "a"];
    let _exposer = Running(user.start(&exposer, "none"));
    json_when(&user, "objects", |it| it["home"] == "a");
    let _observer = Running(user.start(&["observe", "--tag", "7", "--name", "b"], "out"));
    let mut all = json_when(&user, "objects", |it| it["objects"][0]["state"].is_object());
    assert!(all["objects"][0]["state"]["age"].take().is_f64());
    let state = json!({"age": null, "bytes": 4, "stale": null});
    let expected = json!({
        "home": "a",
        "objects": [
            {"object": {"room": 1}, "tags": [7], "exposer": "a", "standbys": [], "observers": ["b"], "state": state},
        ],
        "tags": [{"tag": 7, "objects": 1, "exposers": [], "observers": ["b"]}],
    });
    assert_eq!(all, expected);
}

#[test]
fn a_secret_as_json_is_a_secret() {
    let line = json_of(&User::new().run(&["secret", "--json"]));
    line["secret"].as_str().unwrap().parse::<Secret>().unwrap();
}

#[test]
fn the_limit_of_a_state_takes_a_unit() {
    let user = User::new();
    fs::write(user.path("state"), [b'x'; 1025]).unwrap();
    let refused = user.run(&["expose", "1", "state", "--state-max", "1KiB"]);
    assert_ended(&refused, 1, "error: state: a state is longer than 1024 bytes\n");
}

#[test]
fn commands_with_one_state_dir_meet_there() {
    let user = User::new();
    let subscriber = ["subscribe", "lines", "--state-dir", "folder"];
    let _subscriber = Running(user.start(&subscriber, "out"));
    assert_ended(
        &user.publish(&["lines", "--state-dir", "folder", "--timeout", "1m"], "hello"),
        0,
        "",
    );
    assert_eq!(user.lines("out"), ["hello"]);
    assert!(user.path("folder").is_dir() && !user.path(".local").exists());
}

#[test]
fn bytes_that_are_no_secret_are_refused_as_that() {
    let user = User::new();
    let refusal = |name: &str| {
        format!(
            "error: {name}: a secret has 64 hexadecimal digits; `mainspring secret` makes one\n"
        )
    };
    fs::write(user.path("binary"), [0xff; 64]).unwrap();
    for file in ["binary", "/dev/zero"] {
        assert_ended(&user.run(&["members", "--secret-file", file]), 2, &refusal(file));
    }
    let mut command = user.command(&["members"]);
    command.env("MAINSPRING_SECRET", OsStr::from_bytes(b"\xff"));
    assert_ended(&command.output().unwrap(), 2, &refusal("MAINSPRING_SECRET"));
}

#[test]
fn a_descriptor_that_is_no_json_is_named() {
    let refused = User::new().run(&["observe", "1", "--tag", "{room:1}"]);
    refused.fails(2, "error: '{room:1}' is no JSON (key must be a string");
    refused.fails(2, r#"give a value such as '"heat"' or '{"room":1}'"#);
}

#[test]
fn the_lines_of_another_node_are_escaped_only_for_a_terminal() {
    let (user, line) = (User::new(), "a\t\x1b[2J\u{9b}\n");
    let _publisher = publisher(&user, "lines", line);
    let shown = shown_in_terminal(user.command(&["subscribe", "lines", "--count", "1"]));
    assert_eq!(shown, "a\t\\u{1b}[2J\\u{9b}\n");
    let _subscriber = Running(user.start(&["subscribe", "other"], "out"));
    assert_ended(&user.publish(&["other"], line), 0, "");
    assert_eq!(fs::read_to_string(user.path("out")).unwrap(), line);
}

#[test]
fn the_names_and_states_of_objects_are_escaped() {
    let (user, object) = (User::new(), "\"\u{9b}2J\"");
    fs::write(user.path("state"), "\x1b[2J\u{9b}").unwrap();
    let _exposer = Running(user.start(&["expose", object, "state"], "none"));
    json_when(&user, "objects", |it| it["objects"][0]["object"] == "\u{9b}2J");
    let tables = user.run(&["objects"]);
    assert!(text(&tables.stdout).contains(r#""\u{9b}2J""#), "{tables:?}");
    let shown = shown_in_terminal(user.command(&["objects", "--json"]));
    assert!(shown.contains(r#""object":"\u009b2J""#), "{shown:?}");

    let observer = ["observe", object, "--count", "1"];
    assert_eq!(text(&user.run(&observer).stdout), "\x1b[2J\u{9b}\n");
    let shown = shown_in_terminal(user.command(&observer));
    assert!(shown.ends_with("\\u{1b}[2J\\u{9b}\n"), "{shown:?}");
}
