//! All commands take numbers, sizes, times and addresses in one form, and say what to give instead of a bad one.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::demo::terminal::shown_in_terminal;
use super::route::workspace::{AssertStatus, Workspace, text};

const COMMANDS: [&str; 12] = [
    "route",
    "demo",
    "publish",
    "subscribe",
    "ask",
    "serve",
    "observe",
    "expose",
    "objects",
    "members",
    "secret",
    "cat",
];

/// The short help of a command.
fn help(workspace: &Workspace, command: &str) -> String {
    text(&workspace.mainspring([command, "-h"]).output().unwrap().succeeds().stdout)
}

/// The options of a command that take a value, each with the name of that value.
fn options(workspace: &Workspace, command: &str) -> Vec<(String, String)> {
    let option = |line: &str| {
        let mut words = line.split_whitespace().skip_while(|word| word.ends_with(','));
        let name = words.next().filter(|word| word.starts_with("--"))?;
        let value = words.next()?.strip_circumfix('<', '>')?;
        Some((name.to_owned(), value.to_owned()))
    };
    help(workspace, command).lines().filter_map(option).collect()
}

/// The options are read from the help, so a new one is tried, too.
#[test]
fn each_option_answers_a_bad_value_with_what_to_give() {
    let workspace = Workspace::new();
    let (huge, mut tried) = ("9".repeat(30), 0);
    for command in COMMANDS {
        for (option, kind) in options(&workspace, command) {
            let (bad, advice): (&[&str], _) = match kind.as_str() {
                "N" => (&["", "x", "-1", "1.5", "1K", &huge], "number"),
                "PORT" => (&["", "x", "-1", "65536"], "a whole number from 0 to 65535"),
                "SIZE" => (&["", "x", "-1", "-1K", "1,5M", "7Q", "K", &huge], "size"),
                "TIME" => (&["", "x", "nan", "inf", "5x", "-5x", "s", &huge], "a time"),
                "ADDRESS" => {
                    (&["", "x", ":1", "127.0.0.1", "127.0.0.1:65536"], "a host and a port")
                }
                "FIELD" => (&["", "0", "-1", "1,,2"], "a number from 1"),
                "C" => (&["", "ab"], "one character"),
                "RULE" | "FORMAT" => {
                    let run = workspace.mainspring([command, &option, "x"]).output().unwrap();
                    run.fails(2, "possible values");
                    continue;
                }
                // The command finds out whether these are good.
                "FILE" | "DIR" | "PATH" | "NAME" | "URL" | "JSON" | "COMMAND" | "DATA"
                | "PREFIX" | "ORIGIN" => {
                    continue;
                }
                other => panic!(
                    "{command} {option}: <{other}> is no kind of value of the other commands"
                ),
            };
            for value in bad {
                let run = workspace.mainspring([command, &option, value]).output().unwrap();
                let message =
                    text(&run.fails(2, &format!("for '{option} <{kind}>': give ")).stderr);
                assert!(message.contains(advice), "{message}");
            }
            tried += 1;
        }
    }
    assert!(tried > 40, "found {tried} options only");
}

#[test]
fn each_command_that_prints_has_json() {
    let workspace = Workspace::new();
    let has_json = |command: &&str| help(&workspace, command).contains(" --json ");
    let without: Vec<_> = COMMANDS.into_iter().filter(|command| !has_json(command)).collect();
    assert_eq!(without, ["publish", "serve", "expose"]);
}

#[test]
fn json_is_a_format_of_route() {
    let workspace = Workspace::new();
    let run = workspace.shell("echo a | route --json").succeeds();
    assert_eq!(text(&run.stdout), "{\"seq\":1,\"file\":\"-\",\"line\":1,\"text\":\"a\"}\n");
    workspace.shell("echo a | route --json -o out").succeeds();
    assert_eq!(workspace.read("out/receiver-0001.jsonl"), run.stdout);
    workspace.shell("route --json --format tsv").fails(2, "cannot be used with");
}

#[test]
fn a_word_that_is_not_utf8_is_named() {
    let words = [OsStr::new("subscribe"), OsStr::from_bytes(b"caf\xe9")];
    Workspace::new().mainspring(words).output().unwrap().fails(2, r#"not UTF-8: "caf\xE9""#);
}

#[test]
fn a_message_repeats_no_control_character_of_the_command_line() {
    let workspace = Workspace::new();
    workspace.write("file", "line\n");
    for words in [
        "@",
        "route --@",
        "route --receivers @",
        "route --by @",
        "route @",
        "route --key @ file",
        "route --out file/@ file",
        "publish topic @",
        "publish topic --undelivered none/@ file",
        "subscribe topic --secret-file @",
        "members --state-dir file/@",
        "members --name @",
        "observe @",
        "observe a@",
        "cat --push --bind inproc://a --file @",
        "cat --pull --bind @",
        "cat --pub --data x --verbose --bind inproc://@",
        "man @",
    ] {
        // This sequence would set the title of the window.
        let words = words.replace('@', "\x1b]0;title\x07");
        let shown = shown_in_terminal(workspace.mainspring(words.split(' ')));
        assert!(shown.contains(r"\u{1b}]0;title\u{7}") && !shown.contains('\x07'), "{shown:?}");
    }
}

#[test]
fn route_escapes_names_and_lines_only_for_a_terminal() {
    let workspace = Workspace::new();
    workspace.write("a\x07", "b\t\x1b[2J\u{9b}\n");
    let route = |format| workspace.command(["--quiet", "--format", format, "a\x07"]);
    assert_eq!(shown_in_terminal(route("tsv")), "1\ta\\u{7}\t1\tb\t\\u{1b}[2J\\u{9b}\n");
    let json = r#"{"seq":1,"file":"a\u0007","line":1,"text":"b\t\u001b[2J\u009b"}"#;
    assert_eq!(shown_in_terminal(route("json")).trim_end(), json);
    assert_eq!(text(&route("tsv").output().unwrap().stdout), "1\ta\x07\t1\tb\t\x1b[2J\u{9b}\n");
}
