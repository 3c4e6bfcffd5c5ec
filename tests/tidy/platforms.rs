//! What a clone needs on a Mac or on Windows, as far as its files show it.

use super::{File, check};

const LINUX_ONLY: &str = "target_os = \"linux\"";

/// Git for Windows would check the files out with CRLF. No script starts then, and tests that compare text fail.
#[test]
fn each_clone_has_the_line_ends_of_the_repository() {
    let attributes = File::read(".gitattributes");
    // A later rule wins, so the rules for binary files have to follow.
    let first_rule = attributes.text.lines().find(|line| !line.starts_with('#'));
    assert_eq!(first_rule, Some("* text=auto eol=lf"));
}

/// Returns the numbers of the lines that name a file of Linux, in an item that does not ask for Linux before that.
fn unguarded_paths(text: &str) -> Vec<usize> {
    let paths = ["proc", "sys/", "dev/full", "dev/shm"].map(|path| format!("\"/{path}"));
    let mut found = Vec::new();
    let mut is_guarded = false;
    let mut previous = "";
    for (number, line) in (1..).zip(text.lines()) {
        let begins_item = previous.is_empty() && !line.starts_with(' ');
        is_guarded = is_guarded && !begins_item || line.contains(LINUX_ONLY);
        if !is_guarded && paths.iter().any(|path| line.contains(path)) {
            found.push(number);
        }
        previous = line;
    }
    found
}

#[test]
fn only_tests_for_linux_open_the_files_of_linux() {
    let programs_for_linux = ["tests/command/", "tests/suspended/"];
    for program in programs_for_linux {
        let main = File::read(&format!("{program}main.rs")).text;
        assert!(main.lines().any(|line| line.starts_with("#![cfg(") && line.contains(LINUX_ONLY)));
    }
    check(|file, complain| {
        let is_in = |folders: [&str; 2]| folders.iter().any(|it| file.path.starts_with(it));
        if is_in(["tests/", "docs/examples/"]) && !is_in(programs_for_linux) {
            for number in unguarded_paths(&file.text) {
                complain(number, "a Mac has no such file");
            }
        }
    });
}

#[test]
fn a_guard_for_linux_covers_only_its_own_item() {
    let item = format!("fn read() {{\n    prepare();\n\n    open(\"/{}/self\");\n}}\n", "proc");
    assert_eq!(unguarded_paths(&format!("#[cfg({LINUX_ONLY})]\n{item}\n{item}")), [11]);
}
