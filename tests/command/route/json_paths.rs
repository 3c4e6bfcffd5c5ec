//! A JSON path finds its field however the names are split at their dots.

use super::workspace::Workspace;

/// Checks that the key of each line is `yes`.
#[track_caller]
fn assert_found(path: &str, lines: &[&str]) {
    let workspace = Workspace::new();
    let word = workspace.parts("-n 64 -k 1 --format plain", "yes\n");
    let receiver = word.iter().position(|part| !part.is_empty()).unwrap();
    let input = lines.join("\n") + "\n";
    let parts = workspace.parts(&format!("-n 64 --jsonl -k {path}"), &input);
    assert_eq!(parts[receiver], input, "{path}");
}

#[test]
fn any_name_of_a_path_may_have_dots_and_a_dot_may_lead() {
    let lines = [
        r#"{"a":{"b":{"c":"yes"}}}"#,
        r#"{"a.b.c":"yes"}"#,
        r#"{"a":{"b.c":"yes"}}"#,
        r#"{"a.b":{"c":"yes"}}"#,
        r#"{"a":"no object","a.b":{"c":"yes"}}"#,
        r#"{"a":{"b":{"d":"no"}},"a.b":{"c":"yes"}}"#,
    ];
    assert_found("a.b.c", &lines);
    assert_found(".a.b.c", &lines);
    assert_found(".a", &[r#"{"a":"yes"}"#]);
}

#[test]
fn several_matches_have_a_fixed_order() {
    let lines = [
        r#"{"a":{"b.c":"no"},"a.b":{"c":"no"},"a.b.c":"yes"}"#,
        r#"{"a.b":{"c":"no"},"a":{"b":{"c":"no"},"b.c":"yes"}}"#,
        r#"{"a.b":{"c":"no"},"a":{"b":{"c":"yes"}}}"#,
    ];
    assert_found("a.b.c", &lines);
    assert_found(".a", &[r#"{"a":"no",".a":"yes"}"#, r#"{"a":"no","":{"a":"yes"}}"#]);
}

#[test]
fn a_path_with_many_dots_is_not_tried_in_each_of_its_splits() {
    let half = ["a"; 50].join(".");
    let dead_end = format!("{}0{}", r#"{"a.a":{},"a":"#.repeat(90), "}".repeat(90));
    let line = format!(r#"{{"a":{dead_end},"{half}":{{"{half}":"yes"}}}}"#);
    assert_found(&format!("{half}.{half}"), &[&line]);
}
