//! `mainspring ask` and `serve`: each request has an answer or an error, and the exit code says if it may have run.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainspring::node::{AskError, Json, Node, Service};
use serde_json::{Value, json};

use super::delivery::{LONG, lines_of};
use super::{Running, User, assert_ended, send_signal, text};

const HAS_NOT_RUN: &str = "; the request has not run";
const MAY_HAVE_RUN: &str = "; the request may have run";

/// Tells of its start on standard error, and answers when the file of the request's name exists.
const GATED: &str = r#"read -r name; echo "began $name" >&2
    until [ -e "$name" ] || [ ! -e "$HOME" ]; do sleep 0.02; done; echo "ended $name""#;

impl User {
    /// Starts a server of the service `s`, with a pipe for standard error.
    fn serve(&self, options: &[&str], program: &[&str]) -> Running {
        let mut command = self.command(&[&["serve", "s"], options, &["--exec"], program].concat());
        Running(command.stderr(Stdio::piped()).spawn().unwrap())
    }

    fn serve_script(&self, options: &[&str], script: &str) -> Running {
        self.serve(options, &["sh", "-c", script])
    }

    /// Asks the service `s`. On a busy machine the command notes that it waits: the result lacks the notes.
    fn ask(&self, args: &[&str], input: &str) -> Output {
        fs::write(self.path("requests"), input).unwrap();
        let mut command = self.command(&[&["ask", "s"], args].concat());
        let mut output =
            command.stdin(fs::File::open(self.path("requests")).unwrap()).output().unwrap();
        let said = text(&output.stderr).split_inclusive('\n');
        output.stderr = said.filter(|line| !line.starts_with("note: ")).collect::<String>().into();
        output
    }

    #[track_caller]
    fn answers(&self, args: &[&str], input: &str) -> String {
        let output = self.ask(args, input);
        assert_ended(&output, 0, "");
        text(&output.stdout).to_owned()
    }

    /// A node of this process, and the service `s` when it has a server.
    fn service(&self) -> (Node, Service<Bytes, Bytes>) {
        let (node, _) = self.node();
        let service = node.service("s").unwrap();
        service.wait_for_servers(1).wait_timeout(LONG).unwrap().unwrap();
        (node, service)
    }

    fn open_gate(&self, name: &str) {
        fs::write(self.path(name), "").unwrap();
    }
}

/// The lines of standard error.
fn said(process: &mut Running) -> impl Iterator<Item = String> + use<> {
    lines_of(&mut process.0.stderr).map(Result::unwrap)
}

/// Closes the input of a process. Returns its exit code and its output.
fn finish(mut process: Running) -> (Option<i32>, String) {
    drop(process.0.stdin.take());
    let mut output = String::new();
    process.0.stdout.take().unwrap().read_to_string(&mut output).unwrap();
    (process.0.wait().unwrap().code(), output)
}

#[track_caller]
fn assert_failed(output: &Output, code: i32, ending: &str) {
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    assert!(
        text(&output.stderr).trim_end().ends_with(ending) && output.stdout.is_empty(),
        "{output:?}"
    );
}

#[test]
fn an_argument_or_each_line_is_a_request() {
    let user = User::new();
    let _server = user.serve(&[], &["tr", "a-z", "A-Z"]);
    assert_eq!(user.answers(&["hello", "-w1"], "unread"), "HELLO\n");
    assert_eq!(user.answers(&[], "one\n\ntwo"), "ONE\n\nTWO\n");
    assert_eq!(user.answers(&[], ""), "");
    assert_eq!(user.answers(&["a\nb", "--json"], ""), "{\"request\":1,\"text\":\"A\\nB\"}\n");
}

#[test]
fn a_request_reaches_only_the_input_of_the_program() {
    let user = User::new();
    let script = r#"echo "$# $*"; env | grep -c touch; cat"#;
    let _server = user.serve(&[], &["sh", "-c", script, "sh", "{}", "--id", "$HOME"]);
    let request = "$(touch made); `touch made` '\"";
    assert_eq!(user.answers(&[request, "-w1"], ""), format!("3 {{}} --id $HOME\n0\n{request}\n"));
    assert!(!user.path("made").exists());
}

#[test]
fn a_raw_server_keeps_each_byte_of_the_largest_request() {
    let user = User::new();
    let _server = user.serve(&["--raw"], &["cat"]);
    let (_node, service) = user.service();
    // No pipe holds this: the server has to read while it writes.
    let largest: Bytes = (0..1 << 20).map(|at: u32| at as u8).collect();
    for request in [Bytes::new(), Bytes::from("line\n"), largest] {
        assert!(service.ask(request.clone()).within(LONG).wait().unwrap() == request);
    }
}

#[test]
fn a_typed_program_asks_a_command_in_json() {
    let user = User::new();
    let _server = user.serve(&[], &["sed", "s/.*/[&,&]/"]);
    let (node, _) = user.node();
    let twice = node.topic_options().open_service_with::<u32, Vec<u32>>("s", Json).unwrap();
    twice.wait_for_servers(1).wait_timeout(LONG).unwrap().unwrap();
    assert_eq!(twice.ask(7).within(LONG).wait().unwrap(), [7, 7]);
}

#[test]
fn a_program_need_not_read_its_request() {
    let user = User::new();
    let _server = user.serve(&[], &["echo", "fine"]);
    assert_eq!(user.answers(&["-w1"], &"x".repeat(500_000)), "fine\n");
}

#[test]
fn answers_keep_the_order_of_the_requests_and_runs_are_bounded() {
    let user = User::new();
    let mut server = user.serve_script(&["--parallel", "2"], GATED);
    let mut runs = said(&mut server).filter(|line| line.starts_with("began"));
    let asker = user.piped("ask s -w1 --parallel 3");
    writeln!(asker.0.stdin.as_ref().unwrap(), "a\nb\nc").unwrap();
    let first: BTreeSet<_> = runs.by_ref().take(2).collect();
    assert_eq!(Vec::from_iter(first), ["began a", "began b"]);

    // The bound holds for a second asker, too. Its request would be answered at once.
    user.open_gate("late");
    let (_node, service) = user.service();
    let late = service.ask("late".into()).within(Duration::from_millis(500));
    assert!(matches!(late.wait(), Err(AskError::Timeout { .. })));

    user.open_gate("b");
    assert!(runs.any(|line| line == "began c"));
    user.open_gate("c");
    user.open_gate("a");
    assert_eq!(finish(asker), (Some(0), "ended a\nended b\nended c\n".to_owned()));
}

#[test]
fn a_program_without_an_answer_is_an_error_and_the_server_goes_on() {
    let user = User::new();
    let script = "read -r it; case $it in
        code) echo half; exit 3;; signal) echo half; kill -9 $$;; endless) yes;;
        excess) head -c 1048577 /dev/zero;; *) echo $it;; esac";
    let mut server = user.serve_script(&[], script);
    let mut warnings = said(&mut server).filter(|line| line.starts_with("warning"));
    let too_long = "has printed more than 1048576 bytes";
    let causes =
        [("code", "status: 3"), ("signal", "SIGKILL"), ("endless", too_long), ("excess", too_long)];
    for (request, cause) in causes {
        assert_failed(&user.ask(&[request, "-w1"], ""), 1, MAY_HAVE_RUN);
        let warning = warnings.next().unwrap();
        assert!(warning.contains(cause), "{warning}");
    }

    let output = user.ask(&["--json"], "one\ncode\nthree\n");
    assert_eq!(output.status.code(), Some(1));
    let summary = "error: no answer to 1 of 3 requests; 1 of these may have run\n";
    assert!(text(&output.stderr).ends_with(summary), "{output:?}");
    let lines = text(&output.stdout).lines().map(|line| serde_json::from_str(line).unwrap());
    let [one, failed, three] = <[Value; 3]>::try_from(Vec::from_iter(lines)).unwrap();
    assert_eq!(one, json!({"request": 1, "text": "one"}));
    assert_eq!(failed, json!({"request": 2, "error": failed["error"], "may_have_run": true}));
    assert_eq!(three, json!({"request": 3, "text": "three"}));
}

#[test]
fn a_program_that_cannot_start_is_an_error() {
    let user = User::new();
    for program in ["./missing", "tr a-z A-Z", "/"] {
        let output = user.command(&["serve", "s", "--exec", program]).output().unwrap();
        assert_eq!(output.status.code(), Some(2));
        assert!(text(&output.stderr).contains("there is no program"));
    }

    let script = user.path("script");
    fs::write(&script, "#!/missing\n").unwrap();
    fs::set_permissions(&script, PermissionsExt::from_mode(0o700)).unwrap();
    let mut server = user.serve(&[], &[script.to_str().unwrap()]);
    assert_failed(&user.ask(&["hello", "-w1"], ""), 1, MAY_HAVE_RUN);
    assert!(said(&mut server).any(|line| line.contains("script cannot start: ")));
}

#[test]
fn a_run_is_killed_with_its_children_when_its_time_is_up() {
    let user = User::new();
    let mut server = user.serve_script(&["--timeout=200ms"], "sleep 600 & wait");
    assert_failed(&user.ask(&["hello", "-w1"], ""), 1, MAY_HAVE_RUN);
    let began = Instant::now();
    send_signal(&server.0, "TERM");
    // `sleep` has the same standard error, so that ends only when `sleep` has.
    let said: Vec<_> = said(&mut server).collect();
    assert!(said.iter().any(|line| line.ends_with("sh was killed after 200ms")), "{said:?}");
    assert!(began.elapsed().as_secs() < 500);
}

#[test]
fn requests_that_have_not_run_end_with_4() {
    let user = User::new();
    assert_failed(&user.ask(&["hello"], ""), 4, HAS_NOT_RUN);
    assert_failed(&user.ask(&["hello", "-w1", "-t200ms"], ""), 4, "have not come in time");

    let _server = user.serve(&[], &["cat"]);
    let output = user.ask(&["-w1"], &format!("{}\nnext\n", "x".repeat(2 << 20)));
    assert_eq!((output.status.code(), text(&output.stdout)), (Some(4), "next\n"));
    assert!(text(&output.stderr).starts_with("error: request 1: "), "{output:?}");
}

#[test]
fn an_unknown_service_is_named_with_those_that_exist() {
    let user = User::new();
    let alone = r#""s" has no server (no other service was found); the request has not run"#;
    assert_failed(&user.ask(&["hello"], ""), 4, alone);

    // Neither a topic's pool nor a service without a server is named.
    let (node, topic) = user.node();
    let _worker = topic.subscribe_options().pool("p").open().unwrap();
    let services = ["upper", "lower", "idle"].map(|name| node.service::<u8, u8>(name).unwrap());
    let _servers = [&services[0], &services[1]].map(|service| service.serve().unwrap());
    let named = r#"the service "s" has no server (other services: "lower", "upper")"#;
    let expected = format!(
        "error: request 1: {named}{HAS_NOT_RUN}\n\
         error: request 2: the service \"s\" has no server{HAS_NOT_RUN}\n\
         error: no answer to 2 of 2 requests; 0 of these may have run\n"
    );
    assert_ended(&user.ask(&[], "a\nb\n"), 4, &expected);

    let mut waiting = user.piped("ask s hello -w1");
    let ending = format!("{named}; the servers of --wait-for 1 have not come in time");
    assert_failed(&user.ask(&["hello", "-w1", "-t3"], ""), 4, &ending);
    let note = said(&mut waiting).find(|line| line.contains("has no server"));
    assert_eq!(note, Some(format!("note: {named}")));
}

#[test]
fn a_key_selects_the_same_server_in_each_form_and_after_a_restart() {
    let user = User::new();
    let start = |id| user.serve(&["--id", id], &["echo", id]);
    let [mut one, _two] = ["one", "two"].map(start);
    let words: String = (0..40).map(|key| format!("buy key{key}\n")).collect();
    let owners = user.answers(&["-w2", "--key=2"], &words);
    assert_eq!(Vec::from_iter(BTreeSet::from_iter(owners.lines())), ["one", "two"]);

    let (_node, service) = user.service();
    service.wait_for_servers(2).wait_timeout(LONG).unwrap().unwrap();
    for (key, owner) in owners.lines().enumerate() {
        let ask = service.ask_keyed(format!("key{key}").as_bytes(), Bytes::new());
        assert_eq!(ask.within(LONG).wait().unwrap(), owner);
    }
    for owner in ["one", "two"] {
        let key = format!("key{}", owners.lines().position(|it| it == owner).unwrap());
        assert_eq!(user.answers(&["-K", &key], &words), format!("{owner}\n").repeat(40));
    }

    send_signal(&one.0, "TERM");
    assert_eq!(one.0.wait().unwrap().code(), Some(143));
    assert_eq!(user.answers(&["--key=2"], &words), "two\n".repeat(40));
    let _one = start("one");
    let objects: String = (0..40).map(|key| format!("{{\"id\":\"key{key}\"}}\n")).collect();
    assert_eq!(user.answers(&["-w2", "--jsonl", "--key=id"], &objects), owners);
}

#[test]
fn a_signal_lets_a_server_finish_what_it_has_accepted() {
    for (signal, code) in [("TERM", 143), ("INT", 130)] {
        let user = User::new();
        let mut server = user.serve_script(&["--grace=10m"], GATED);
        let mut said = said(&mut server);
        let asker = user.piped("ask s a -w1");
        assert!(said.any(|line| line == "began a"));
        send_signal(&server.0, signal);
        assert!(said.any(|line| line.starts_with("note: finishing")));

        assert_failed(&user.ask(&["b"], ""), 4, HAS_NOT_RUN);
        user.open_gate("a");
        assert_eq!(finish(asker), (Some(0), "ended a\n".to_owned()));
        assert_eq!(server.0.wait().unwrap().code(), Some(code));
    }
}

#[test]
fn a_server_kills_a_run_that_outlasts_its_grace() {
    let user = User::new();
    let mut server = user.serve_script(&["--grace=100ms"], GATED);
    let mut said = said(&mut server);
    let asker = user.piped("ask s a -w1");
    assert!(said.any(|line| line == "began a"));
    send_signal(&server.0, "TERM");
    assert!(said.any(|line| line.ends_with("the time of --grace is up")));
    assert_eq!(finish(asker), (Some(1), String::new()));
    assert_eq!(server.0.wait().unwrap().code(), Some(143));
}

#[test]
fn a_request_of_a_killed_server_may_have_run_and_is_not_repeated() {
    let user = User::new();
    let mut server = user.serve_script(&["--name=server"], GATED);
    let (_node, service) = user.service();
    let ask = service.ask("a".into()).within(LONG);
    assert!(said(&mut server).any(|line| line == "began a"));
    drop(server);

    let _successor = user.serve(&["--name=server"], &["cat"]);
    assert!(matches!(ask.wait(), Err(AskError::Lost { .. })));
}

#[test]
fn an_interrupted_asker_names_its_open_request() {
    let user = User::new();
    let mut server = user.serve_script(&[], GATED);
    let mut asker = user.piped("ask s -w1");
    writeln!(asker.0.stdin.as_ref().unwrap(), "a").unwrap();
    assert!(said(&mut server).any(|line| line == "began a"));
    send_signal(&asker.0, "INT");
    assert!(said(&mut asker).any(|line| line.ends_with(MAY_HAVE_RUN)));
    assert_eq!(asker.0.wait().unwrap().code(), Some(130));
}

/// The answers are more than a pipe holds, and more than a task's cooperative budget.
#[test]
fn a_signal_discards_no_answer_that_waits_behind_an_open_request() {
    const ANSWERS: usize = 200;
    for is_read in [true, false] {
        let user = User::new();
        let (node, _) = user.node();
        let service = node.service::<Bytes, Bytes>("s").unwrap();
        let mut inbox = service.serve_options().prefetch(2).open().unwrap();
        let mut asker = user.piped("ask s -w1 -P1000");
        write!(asker.0.stdin.as_ref().unwrap(), "{}", "x\n".repeat(ANSWERS + 2)).unwrap();
        let mut next_reply = || inbox.recv_timeout(LONG).unwrap().1.1;
        let _first = next_reply();
        let answers = Vec::from_iter((0..ANSWERS).map(|number| format!("{number:02000}")));
        for answer in &answers {
            next_reply().send(answer.clone().into()).unwrap();
        }
        // With this prefetch, the last request comes only when the asker has all those answers.
        let _last = next_reply();

        send_signal(&asker.0, "TERM");
        if is_read {
            let printed = lines_of(&mut asker.0.stdout).map(Result::unwrap);
            // The reader is slow on purpose: it takes longer than the command waits for a stopped one.
            assert!(printed.inspect(|_| std::thread::sleep(Duration::from_millis(30))).eq(answers));
            assert_eq!(said(&mut asker).filter(|line| line.ends_with(MAY_HAVE_RUN)).count(), 2);
        } else {
            assert!(said(&mut asker).any(|line| line.ends_with("the last answers are lost")));
        }
        assert_eq!(asker.code(), Some(143));
    }
}

#[test]
fn a_whole_input_is_one_request() {
    let user = User::new();
    let _server = user.serve(&["--raw"], &["sh", "-c", "tr '\\n' /"]);
    assert_eq!(user.answers(&["-w1", "--whole"], "\u{feff}a\r\n\nb\n"), "a\r//b\n");
    assert_eq!(user.answers(&["--whole", "--raw", "-Kkey"], "\u{feff}a\nb\n"), "\u{feff}a/b/");
    assert_eq!(user.answers(&["--whole"], ""), "\n");

    let line = "x".repeat(1023) + "\n";
    assert_eq!(user.answers(&["--whole"], &line.repeat(1024)).len(), 1 << 20);
    assert_failed(&user.ask(&["--whole"], &line.repeat(1025)), 4, HAS_NOT_RUN);
    assert_failed(&user.ask(&["--whole"], &line.repeat(17 << 10)), 1, "than 16777216 bytes");
    assert_eq!(user.ask(&["--whole", "hello"], "").status.code(), Some(2));
}

#[test]
fn a_server_says_why_its_program_cannot_be_run() {
    let user = User::new();
    fs::create_dir(user.path("bin")).unwrap();
    fs::write(user.path("bin/tool"), "#!/bin/sh\n").unwrap();
    for (program, ending) in [
        ("missing", "(chmod +x)"),
        ("tool", "(chmod +x)"),
        ("./bin/tool", "(chmod +x)"),
        ("./bin", "(chmod +x)"),
        ("tr a-z A-Z", "as separate words, without quotes around it, or after `sh -c`"),
        ("sed s/a/b/", "`sh -c`"),
    ] {
        let mut command = user.command(&["serve", "s", "--exec", program]);
        assert_failed(&command.env("PATH", user.path("bin")).output().unwrap(), 2, ending);
    }
}

#[test]
fn a_publisher_of_the_same_name_does_not_end_a_server() {
    let user = User::new();
    let mut server = user.serve(&[], &["cat"]);
    let publisher = user.piped("publish s");
    assert!(said(&mut server).any(|line| line.starts_with("note: refused")));
    drop(publisher);
    assert_eq!(user.answers(&["hello", "-w1"], ""), "hello\n");
}

#[test]
fn mistakes_with_services_end_in_a_message() {
    let user = User::new();
    let long = "n".repeat(256);
    let mistakes: [(&[&str], &str); 6] = [
        (&["ask", "s", "hello", "--key", "ada"], "--key-text gives the key"),
        (&["ask", "s", "--key=1", "--key-text=ada"], "cannot be used with"),
        (&["ask", &long, "hello"], "255"),
        (&["serve", "s"], "--exec"),
        (&["serve", "s", "--id", &long, "--exec", "cat"], "255"),
        (&["serve", "s", "--parallel=0", "--exec", "cat"], "from 1 to 256"),
    ];
    for (args, advice) in mistakes {
        let output = user.run(args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(text(&output.stderr).contains(advice), "{output:?}");
    }
}

#[test]
fn a_server_does_not_start_with_too_few_descriptors_for_its_runs() {
    let mut shell = std::process::Command::new("sh");
    let line = "ulimit -n 256 && exec \"$0\" serve s --parallel 100 --exec cat";
    let output = shell.args(["-c", line, env!("CARGO_BIN_EXE_mainspring")]).output().unwrap();
    assert_failed(&output, 2, "or raise `ulimit -n`");
}
