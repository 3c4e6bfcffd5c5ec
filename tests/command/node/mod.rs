//! `mainspring publish`, `subscribe`, `members` and `secret`: real processes on the loopback interface.

mod delivery;
mod files;
mod forms;
#[cfg(target_os = "linux")]
mod namespaces;
mod objects;
mod operations;
mod pipes;
mod pools;
mod retained;
mod router;
mod services;
mod token_files;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Output, Stdio};

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use tempfile::TempDir;

use super::process::heed_signals;
use super::signals::send_signal;

/// The home of a user, in which the nodes of one test find each other.
struct User(TempDir);

impl User {
    fn new() -> Self {
        heed_signals();
        Self(TempDir::new().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mainspring"));
        command.args(args).env("HOME", self.0.path()).current_dir(self.0.path());
        command.env_remove("XDG_STATE_HOME").env_remove("MAINSPRING_SECRET").stdin(Stdio::null());
        command.env_remove("RUST_LOG").env_remove("MAINSPRING_TOKEN");
        command
    }

    fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().unwrap()
    }

    /// Starts a command with its output in a file.
    fn start(&self, args: &[&str], output: &str) -> Child {
        let output = File::create(self.path(output)).unwrap();
        self.command(args).stdout(output).spawn().unwrap()
    }

    fn publish(&self, args: &[&str], lines: &str) -> Output {
        let mut command = self.command(&[&["publish"], args].concat());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(lines.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    }

    fn lines(&self, name: &str) -> Vec<String> {
        fs::read_to_string(self.path(name)).unwrap().lines().map(str::to_owned).collect()
    }
}

/// Kills a process when the test ends, also if the test fails.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

impl Running {
    /// Waits for the exit code, and leaves the input open. Fails if the process does not end.
    #[track_caller]
    fn code(&mut self) -> Option<i32> {
        let pid = Pid::from_child(&self.0);
        let (sender, ended) = std::sync::mpsc::channel();
        let wait = move || waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT);
        std::thread::spawn(move || sender.send(rustix::io::retry_on_intr(wait).is_ok()));
        assert_eq!(ended.recv_timeout(delivery::LONG), Ok(true), "the process has not ended");
        self.0.wait().unwrap().code()
    }
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[track_caller]
fn assert_ended(output: &Output, code: i32, error: &str) {
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(code), error));
}

fn code(status: ExitStatus) -> Option<i32> {
    status.code()
}

#[test]
fn two_shells_find_each_other_in_either_order() {
    let user = User::new();
    let mut subscriber = user.start(&["subscribe", "greetings", "--count", "2"], "out");
    assert_ended(&user.publish(&["greetings"], "hello\nworld"), 0, "");
    assert_eq!(code(subscriber.wait().unwrap()), Some(0));
    assert_eq!(user.lines("out"), ["hello", "world"]);

    let publisher = std::thread::spawn({
        let mut command = user.command(&["publish", "later", "-"]);
        command.stdin(File::open(user.path("out")).unwrap());
        move || command.output().unwrap()
    });
    let output = user.run(&["subscribe", "later", "--count", "2", "--json"]);
    assert_ended(&output, 0, "");
    assert_ended(&publisher.join().unwrap(), 0, "");
    for (line, expected) in text(&output.stdout).lines().zip(["hello", "world"]) {
        let line: serde_json::Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["text"], expected);
        assert!(line["node"].is_string() && line["seq"].is_u64() && line["clock"].is_u64());
    }
}

#[test]
fn three_processes_may_start_in_any_order() {
    let commands = ["publish t in --wait-for 2", "subscribe t --count 1", "subscribe t --count 1"];
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let user = User::new();
        fs::write(user.path("in"), "hello\n").unwrap();
        let started = order.map(|index: usize| {
            let name = index.to_string();
            let args: Vec<_> = commands[index].split(' ').chain(["--name", &name]).collect();
            Running(user.start(&args, &name))
        });
        for mut process in started {
            assert!(process.0.wait().unwrap().success(), "{order:?}");
        }
        assert_eq!([user.lines("1"), user.lines("2")], [["hello"], ["hello"]]);
    }
}

#[test]
fn a_publisher_reaches_all_subscribers_that_run_already() {
    let (user, names) = (User::new(), ["one", "two", "three"]);
    let _subscribers = names.map(|name| Running(user.start(&["subscribe", "lines"], name)));
    assert_ended(&user.publish(&["lines", "--wait-for", "3"], "first"), 0, "");
    assert_ended(&user.publish(&["lines"], "second"), 0, "");
    assert_eq!(names.map(|name| user.lines(name)), [["first", "second"]; 3]);
}

#[test]
fn an_interrupted_subscriber_leaves_and_the_publisher_knows() {
    let user = User::new();
    let mut command = user.command(&["subscribe", "lines", "--name", "reader"]);
    let mut subscriber = command.stdout(Stdio::piped()).spawn().unwrap();
    assert_ended(&user.publish(&["lines"], "first\n"), 0, "");
    let mut output = BufReader::new(subscriber.stdout.take().unwrap());
    let mut line = String::new();
    output.read_line(&mut line).unwrap();
    assert_eq!(line, "first\n");

    let members = user.run(&["members"]);
    assert_ended(&members, 0, "");
    assert!(text(&members.stdout).contains("reader"), "{members:?}");
    send_signal(&subscriber, "INT");
    assert_eq!(code(subscriber.wait().unwrap()), Some(130));
    assert_ended(&user.run(&["members"]), 1, "error: no other node was found\n");
}

/// The work is shared by key. One of those that share it is killed in the middle.
#[test]
fn each_line_is_printed_or_undelivered_when_a_subscriber_is_killed() {
    const LINES: usize = 200_000;
    let user = User::new();
    let names = ["one", "two", "three"];
    let mut workers = names.map(|name| user.start(&["subscribe", "work"], name));
    let args = "publish work --key 1 --wait-for 3 --undelivered rest";
    let mut command = user.command(&args.split(' ').collect::<Vec<_>>());
    let mut publisher = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = publisher.stdin.take().unwrap();
    for number in 0..LINES {
        writeln!(input, "key{} {number}", number % 97).unwrap();
        if number == LINES / 2 {
            workers[0].kill().unwrap();
        }
    }
    drop(input);
    let mut errors = String::new();
    publisher.stderr.take().unwrap().read_to_string(&mut errors).unwrap();
    assert_eq!(code(publisher.wait().unwrap()), Some(1), "{errors}");
    assert!(errors.contains("may not have been handled"), "{errors}");
    for worker in &mut workers[1..] {
        send_signal(worker, "TERM");
        assert_eq!(code(worker.wait().unwrap()), Some(143));
    }
    workers[0].wait().unwrap();

    let number = |line: &String| line.split_once(' ')?.1.parse::<usize>().ok();
    let mut found = BTreeSet::new();
    for name in names {
        let numbers: Vec<_> = user.lines(name).iter().filter_map(number).collect();
        assert!(numbers.is_sorted() && !numbers.is_empty(), "{name} is out of order");
        for number in numbers {
            assert!(found.insert(number), "{number} was printed twice");
        }
    }
    let rest: Vec<_> = user.lines("rest").iter().filter_map(number).collect();
    assert!(!rest.is_empty());
    found.extend(rest);
    assert!(found.into_iter().eq(0..LINES));
}

#[test]
fn a_node_that_was_killed_gets_in_again_under_its_name() {
    let user = User::new();
    let mut watcher = user.start(&["subscribe", "other"], "watcher");
    for round in 0..3 {
        let name = format!("out {round}");
        let mut subscriber = user.start(&["subscribe", "lines", "--name", "reader"], &name);
        assert_ended(&user.publish(&["lines"], "hello\n"), 0, "");
        assert_eq!(user.lines(&name), ["hello"]);
        subscriber.kill().unwrap();
        subscriber.wait().unwrap();
    }
    watcher.kill().unwrap();
    watcher.wait().unwrap();
}

#[test]
fn a_stopped_subscriber_holds_up_the_publisher_until_it_goes_on() {
    let user = User::new();
    let mut subscriber = user.start(&["subscribe", "lines"], "out");
    assert_ended(&user.publish(&["lines"], "first\n"), 0, "");
    send_signal(&subscriber, "STOP");
    let going_on = std::thread::spawn({
        let id = subscriber.id();
        move || {
            // A second is far less than the members need to give up a node.
            let script = format!("sleep 1; kill -s CONT {id}");
            assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
        }
    });
    assert_ended(&user.publish(&["lines"], "second\n"), 0, "");
    going_on.join().unwrap();
    assert_eq!(user.lines("out"), ["first", "second"]);
    subscriber.kill().unwrap();
    subscriber.wait().unwrap();
}

#[test]
fn a_refused_command_names_the_cause_and_exits_with_3() {
    let user = User::new();
    let secret = user.run(&["secret"]);
    assert_ended(&secret, 0, "");
    fs::write(user.path("ours"), &secret.stdout).unwrap();
    fs::write(user.path("theirs"), user.run(&["secret"]).stdout).unwrap();
    let args = ["subscribe", "lines", "--secret-file", "ours", "--listen", "127.0.0.1:0"];
    let mut command = user.command(&[&args[..], &["--name", "owner"]].concat());
    let mut subscriber = command.stderr(Stdio::piped()).spawn().unwrap();
    // Its address is known only to those that it has joined, so a second node listens for it.
    let port = std::net::UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let contact = ["subscribe", "lines", "--secret-file", "ours", "--listen", &port];
    let mut contact = user.start(&contact, "contact");
    let join = |secret: &str, name: &str| {
        let args = ["publish", "lines", "--secret-file", secret, "--join", &port, "--name", name];
        user.publish(&args[1..], "hello\n")
    };
    let refused = join("theirs", "stranger");
    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    assert!(text(&refused.stderr).contains("different secrets"), "{refused:?}");
    assert_eq!(join("ours", "friend").status.code(), Some(0));
    for child in [&mut subscriber, &mut contact] {
        child.kill().unwrap();
        child.wait().unwrap();
    }
    assert_eq!(user.lines("contact"), ["hello"]);
}

#[test]
fn mistakes_end_in_a_message() {
    let user = User::new();
    let refused = user.run(&["subscribe", "lines", "--listen", "0.0.0.0:0"]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(text(&refused.stderr).contains("mainspring secret"), "{refused:?}");
    fs::write(user.path("short"), "swordfish").unwrap();
    let refused = user.run(&["publish", "lines", "--secret-file", "short"]);
    assert_ended(
        &refused,
        2,
        "error: short: a secret has 64 hexadecimal digits; `mainspring secret` makes one\n",
    );
    let refused = user.run(&["publish", "lines", "--by", "hash"]);
    assert_eq!(refused.status.code(), Some(2));
    let refused = user.run(&["publish", "lines", "none", "--wait-for", "0"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(text(&refused.stderr).starts_with("error: none: "), "{refused:?}");
}
