//! The two programs of the manual's page on nodes find each other.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

#[test]
fn the_programs_of_the_manual_find_each_other() {
    let home = tempfile::tempdir().unwrap();
    let start = |program| {
        // `cargo test` builds the examples, unless it is told to run a single file.
        let mut command = crate::example(program);
        command.env("XDG_STATE_HOME", home.path()).stdout(Stdio::piped()).spawn().unwrap()
    };
    let (mut publisher, mut subscriber) = (start("node_publish"), start("node_subscribe"));
    let lines = BufReader::new(subscriber.stdout.take().unwrap()).lines().map(Result::unwrap);
    for (price, line) in ["1.25", "1.5", "1.75"].into_iter().zip(lines) {
        assert!(line.ends_with(&format!("coffee costs {price}")), "{line}");
    }
    assert!(publisher.wait().unwrap().success());
    subscriber.kill().unwrap();
    subscriber.wait().unwrap();
}

#[test]
fn the_manual_has_these_programs() {
    let page = include_str!("../../../docs/node.md");
    for program in
        [include_str!("../plain/node_publish.rs"), include_str!("../plain/node_subscribe.rs")]
    {
        let program = &program[program.find("use ").unwrap()..];
        assert!(page.contains(program.trim_end()));
        assert!(program.lines().count() <= 20);
    }
}
