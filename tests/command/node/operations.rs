//! What an operator does with running commands: new keys, logs, seeds that refuse, members that are not reached.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::UdpSocket;
use std::os::unix::net::UnixListener;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use mainspring::node::Secret;

use super::{Running, User, code, text};
use crate::demo::terminal::open_terminal;
use crate::signals::send_signal;
use crate::skipped::skip;

/// A command that runs, with the lines of both its outputs.
struct Watched {
    process: Running,
    lines: Receiver<String>,
}

impl Watched {
    fn of(mut command: Command, input: Stdio) -> Self {
        let (reader, writer) = std::io::pipe().unwrap();
        command.stdin(input).stdout(writer.try_clone().unwrap()).stderr(writer);
        let (sender, lines) = channel();
        let mut read = BufReader::new(reader).lines().map_while(Result::ok);
        std::thread::spawn(move || read.try_for_each(|line| sender.send(line)));
        Self { process: Running(command.spawn().unwrap()), lines }
    }

    fn start(user: &User, args: &str) -> Self {
        Self::of(user.command(&words(args)), Stdio::piped())
    }

    /// Waits for a line with these words, and returns it.
    #[track_caller]
    fn expect(&self, wanted: &str) -> String {
        let (began, mut others) = (Instant::now(), String::new());
        loop {
            match self.lines.recv_timeout(Duration::from_secs(90).saturating_sub(began.elapsed())) {
                Ok(line) if line.contains(wanted) => return line,
                Ok(line) => others += &(line + "\n"),
                Err(_) => panic!("no line has {wanted:?}:\n{others}"),
            }
        }
    }

    /// Gives a publisher a line, and waits until a subscriber has printed it.
    #[track_caller]
    fn pass(&mut self, line: &str, to: &Self) {
        self.type_in(line);
        to.expect(line);
    }

    fn type_in(&mut self, line: &str) {
        writeln!(self.process.0.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    fn signal(&self, name: &str) {
        send_signal(&self.process.0, name);
    }

    /// Closes the input, and returns the exit code.
    fn finish(&mut self) -> Option<i32> {
        code(self.process.0.wait().unwrap())
    }
}

fn words(text: &str) -> Vec<&str> {
    text.split(' ').collect()
}

fn free_address() -> String {
    UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

fn new_secret(user: &User, file: &str) -> Secret {
    let secret = Secret::generate();
    fs::write(user.path(file), format!("{secret}\n")).unwrap();
    secret
}

/// Runs the example of the manual that has these words.
fn run_example(user: &User, with: &str) {
    let manual = include_str!("../../../docs/operations.md");
    let mut examples = manual.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let script = examples.find(|example| example.contains(with)).unwrap();
    let mut shell = Command::new("sh");
    let output = shell.args(["-ec", script]).current_dir(user.0.path()).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
}

#[test]
fn the_certificates_of_the_manual_work_and_sighup_reloads_them() {
    let version = Command::new("openssl").arg("version").output();
    if !version.is_ok_and(|it| it.stdout.starts_with(b"OpenSSL ") && it.stdout[8] >= b'3') {
        return skip("the recipe for certificates (no OpenSSL 3)");
    }
    let (user, seed) = (User::new(), free_address());
    let issue = || ["-out ca.pem", "-CA ca.pem"].map(|words| run_example(&user, words));
    let keys = |name: &str| format!("--cert {name}.pem --cert-key {name}.key --ca ca.pem");
    issue();
    let subscriber = Watched::start(&user, &format!("subscribe t -l {seed} {}", keys("node-1")));
    let mut publisher = Watched::start(&user, &format!("publish t -j {seed} {}", keys("node-2")));
    publisher.pass("first", &subscriber);

    // Only a subscriber that has read the new files admits a node of the new authority.
    issue();
    subscriber.signal("HUP");
    subscriber.expect("note: the certificates are reloaded from node-1.pem, node-1.key, ca.pem");
    let members = user.run(&words(&format!("members -j {seed} {}", keys("node-3"))));
    assert_eq!(code(members.status), Some(0), "{members:?}");

    fs::copy(user.path("node-3.key"), user.path("node-1.key")).unwrap();
    subscriber.signal("HUP");
    subscriber.expect("stay as they were: node-1.key: this is not the key of node-1.pem");
}

#[test]
fn sighup_changes_the_secret_and_no_line_is_lost() {
    let (user, seed) = (User::new(), free_address());
    let (old, new) = (new_secret(&user, "old"), new_secret(&user, "new"));
    fs::copy(user.path("old"), user.path("secret")).unwrap();
    let subscriber = Watched::start(&user, &format!("subscribe t -l {seed} --secret-file secret"));
    let mut publisher = Watched::start(&user, &format!("publish t -j {seed} --secret-file secret"));
    publisher.pass("first", &subscriber);

    for (content, answer) in [
        (format!("{old}\n{new}\n"), "note: the secrets are reloaded"),
        (String::new(), "warning: the secrets stay as they were: secret: a secret has 64"),
        (format!("{new}\n"), "note: the secrets are reloaded"),
    ] {
        fs::write(user.path("secret"), content).unwrap();
        for command in [&subscriber, &publisher] {
            command.signal("HUP");
            command.expect(answer);
        }
        publisher.pass("next", &subscriber);
    }
    assert_eq!(publisher.finish(), Some(0));

    let members = |file| user.run(&["members", "-j", &seed, "--secret-file", file]).status.code();
    assert_eq!([members("old"), members("new")], [Some(3), Some(0)]);
}

#[test]
fn each_node_command_names_the_secret_file_that_it_has_reloaded() {
    let user = User::new();
    new_secret(&user, "key");
    for command in [
        "publish t",
        "subscribe t",
        "ask s",
        "serve s -x cat",
        "observe 1",
        "expose 1",
        "router --open -b ws://127.0.0.1:0",
    ] {
        let args = command.replacen(' ', " -v -l 127.0.0.1:0 --secret-file key ", 1);
        let command = Watched::start(&user, &args);
        command.expect("the node has started");
        command.signal("HUP");
        command.expect("note: the secrets are reloaded from key");
    }
}

#[test]
fn a_value_that_can_never_match_is_refused_at_the_start() {
    let user = User::new();
    for (args, advice) in [
        (&*format!("observe 1 --voters a,{}", "b".repeat(256)), "1 to 255 bytes"),
        ("observe 1 --voters a\nb", "as a,b,c"),
        ("subscribe t --join 127.0.0.1:0", "port 0"),
        ("subscribe t --join ws://127.0.0.1:1", "neither a host name nor"),
        ("subscribe t --advertise 127.0.0.1:0", "port 0"),
        ("subscribe t --pool=", "1 to 255 bytes"),
        ("subscribe t --pool p --retained", "cannot be used with"),
        ("publish t --require-pool=", "1 to 255 bytes"),
        ("publish t --retain 1 --by round-robin", "only broadcasts"),
        ("publish t --retain 1 --key 1", "cannot be used with"),
        ("publish t --retain 1 --retain-bytes 0", "a size from 1"),
        ("cat --sub -X socket --subscribe sport --recv-maxsz 4", "a larger --recv-maxsz"),
    ] {
        let mut command = Watched::start(&user, args);
        command.expect(advice);
        assert_eq!(command.finish(), Some(2), "{args}");
    }
}

#[test]
fn a_publisher_fails_when_its_lines_no_longer_reach_a_pool() {
    let user = User::new();
    let auditor = Watched::start(&user, "subscribe t");
    let mut worker = Watched::start(&user, "subscribe t --pool workers --count 1");
    let mut publisher = Watched::start(&user, "publish t -w2 --linger 10ms");
    publisher.pass("first", &auditor);
    assert_eq!(worker.finish(), Some(0));

    let began = Instant::now();
    let warning = "warning: undelivered lines: the pool \"workers\" has no worker";
    while !publisher.lines.try_iter().any(|line| line == warning) {
        assert!(began.elapsed().as_secs() < 60);
        publisher.pass("next", &auditor);
    }
    drop(publisher.process.0.stdin.take());
    assert_eq!(publisher.finish(), Some(1));
}

#[test]
fn a_command_with_a_secret_file_still_ends_with_its_terminal() {
    if !Command::new("setsid").arg("--version").output().is_ok_and(|it| it.status.success()) {
        return skip("the end of a terminal (no setsid)");
    }
    let user = User::new();
    new_secret(&user, "secret");
    let (user_end, program_end) = open_terminal();
    let mut command = Command::new("setsid");
    command.args(["--ctty", env!("CARGO_BIN_EXE_mainspring")]).current_dir(user.0.path());
    command.args(words("subscribe t -v -l 127.0.0.1:0 --secret-file secret"));
    let mut subscriber = Watched::of(command, program_end.into());
    subscriber.expect("the node has started");

    subscriber.signal("HUP");
    subscriber.expect("reloaded");
    drop(user_end);
    assert_eq!(subscriber.finish(), Some(129));
}

#[test]
fn a_secret_file_may_have_a_byte_order_mark() {
    let (user, seed) = (User::new(), free_address());
    let marked = format!("\u{feff}{}\r\n", new_secret(&user, "plain"));
    fs::write(user.path("utf-8"), &marked).unwrap();
    let wide: Vec<_> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(user.path("utf-16"), wide).unwrap();

    let subscriber = Watched::start(&user, &format!("subscribe t -l {seed} --secret-file plain"));
    for file in ["utf-8", "utf-16"] {
        let published = user.publish(&["t", "-j", &seed, "--secret-file", file], file);
        assert_eq!(code(published.status), Some(0), "{published:?}");
        subscriber.expect(file);
    }
}

#[test]
fn running_commands_outlive_a_seed_that_refuses_them() {
    let (user, seed, other) = (User::new(), free_address(), free_address());
    new_secret(&user, "ours");
    new_secret(&user, "theirs");
    let start = |args: &str| Watched::start(&user, args);
    let mut first = start(&format!("subscribe other -l {seed} --secret-file ours"));
    let subscriber = start(&format!("subscribe t -l {other} -j {seed} --secret-file ours"));
    let mut publisher = start(&format!("publish t -j {seed} --secret-file ours"));
    publisher.pass("before", &subscriber);

    first.signal("TERM");
    assert_eq!(first.finish(), Some(143));
    let _second = start(&format!("subscribe other -l {seed} --secret-file theirs"));
    for command in [&subscriber, &publisher] {
        command.expect(&format!("note: refused by the node at {seed}"));
    }
    publisher.pass("after", &subscriber);
    assert_eq!(publisher.finish(), Some(0));

    // A new command ends if no other seed accepts it.
    let refused =
        user.run(&words(&format!("members -j {seed} -j {} --secret-file ours", free_address())));
    assert_eq!(code(refused.status), Some(3), "{refused:?}");
}

#[test]
fn a_refusal_that_is_repeated_is_one_note() {
    let (user, seed) = (User::new(), free_address());
    new_secret(&user, "ours");
    fs::copy(user.path("ours"), user.path("theirs")).unwrap();
    let first = Watched::start(&user, &format!("subscribe t -v -l {seed} --secret-file ours"));
    let second = Watched::start(&user, &format!("subscribe t -v -j {seed} --secret-file theirs"));
    first.expect("subscribes to");
    second.expect("subscribes to");

    new_secret(&user, "theirs");
    second.signal("HUP");
    // The log has each refusal. A note is due again only after a minute.
    let began = Instant::now();
    let (mut logged, mut noted) = (0, 0);
    while logged < 5 || noted == 0 {
        let is_note = first.expect("refused the node").starts_with("note: ");
        *if is_note { &mut noted } else { &mut logged } += 1;
    }
    assert!(noted <= 1 + began.elapsed().as_secs() / 60, "{noted} notes");
}

#[test]
fn addresses_to_join_may_have_commas_between_them() {
    let (user, seed) = (User::new(), free_address());
    new_secret(&user, "secret");
    let subscriber = Watched::start(&user, &format!("subscribe t -l {seed} --secret-file secret"));
    let args = format!("subscribe t -v -j {},{seed} --secret-file secret", free_address());
    Watched::start(&user, &args).expect("subscribes to");
    drop(subscriber);
}

#[test]
fn a_command_with_a_secret_and_no_address_says_that_it_stays_alone() {
    let user = User::new();
    let mut command = user.command(&["subscribe", "t"]);
    command.env("MAINSPRING_SECRET", Secret::generate().to_string());
    Watched::of(command, Stdio::null()).expect("finds no other without --join or --listen");
}

#[test]
fn the_wrong_line_of_a_secret_file_is_named() {
    let user = User::new();
    let (old, new) = (Secret::generate(), Secret::generate());
    for (content, error) in [
        (format!("{old}{new}\n"), "error: secret: two secrets need a line break between them"),
        (format!("{old}\n\n{new}0\n"), "error: secret: line 3: a secret has 64"),
        (format!("# old\r\n{old}\r\n"), "error: secret: line 1: a secret has 64"),
    ] {
        fs::write(user.path("secret"), content).unwrap();
        let refused = user.run(&words("members --secret-file secret"));
        assert_eq!(code(refused.status), Some(2));
        assert!(text(&refused.stderr).starts_with(error), "{refused:?}");
    }
}

#[test]
fn verbose_takes_nothing_from_what_the_variable_selects() {
    let user = User::new();
    let mut command = user.command(&words("subscribe t -v"));
    command.env("RUST_LOG", "debug");
    Watched::of(command, Stdio::null()).expect("DEBUG mainspring");
}

#[test]
fn a_publisher_names_the_subscriber_that_it_cannot_reach() {
    let user = User::new();
    let subscriber = Watched::start(&user, "subscribe t --name frozen");
    let mut publisher = Watched::start(&user, "publish t --quiet");
    publisher.pass("first", &subscriber);

    subscriber.signal("STOP");
    publisher.type_in("second");
    let note = publisher.expect("frozen");
    assert!(note.starts_with("note: "), "{note}");
}

/// With the default times, the subscriber would be declared dead first.
#[test]
fn the_options_for_links_reach_the_node() {
    let user = User::new();
    let subscriber = Watched::start(&user, "subscribe t --name frozen");
    let options = "--idle-timeout 1 --cut-timeout 200ms --unhandled-max 8MiB --datagram-max 1200";
    let publisher = Watched::start(&user, &format!("publish t -v {options}"));
    publisher.expect("frozen subscribes");
    subscriber.signal("STOP");
    publisher.expect("the node is unreachable");

    for wrong in ["--idle-timeout 0", "--datagram-max 1199", "--unhandled-max x"] {
        let refused = user.run(&words(&format!("members {wrong}")));
        assert!(code(refused.status) == Some(2) && text(&refused.stderr).contains("give a"));
    }
}

/// Two nodes advertise addresses at which nothing answers. So each reaches all nodes but the other one.
#[test]
fn a_broken_link_is_named_by_its_ends_and_by_members() {
    let (user, seed) = (User::new(), free_address());
    new_secret(&user, "secret");
    let _seed = Watched::start(&user, &format!("subscribe t -l {seed} --secret-file secret"));
    let cluster = format!("-j {seed} --secret-file secret");
    let holes = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let [left, right] = [("left", &holes[0]), ("right", &holes[1])].map(|(name, hole)| {
        let hole = hole.local_addr().unwrap();
        Watched::start(&user, &format!("subscribe t --name {name} --advertise {hole} {cluster}"))
    });
    left.expect("note: waiting for right");
    right.expect("note: waiting for left");

    // On a busy machine, the two may not reach `members` in its time.
    let shows = |option: &str, is_it: &dyn Fn(&str) -> bool| {
        let shown = |_| user.run(&words(&format!("members {option} {cluster}"))).stdout;
        assert!((0..20).map(shown).any(|output| is_it(text(&output))), "{option}");
    };
    let broken = r#""broken":[{"from":"left","to":"right"},{"from":"right","to":"left"}]"#;
    shows("--json", &|output| output.contains(broken));
    shows("--once", &|output| {
        let mut rows = output.lines().map(str::trim);
        output.contains("no link") && rows.any(|it| it.starts_with("left") && it.ends_with("right"))
    });
}

/// Opening a pipe that has no writer blocks, as a lookup does whose name server is silent.
#[test]
fn a_signal_ends_a_command_whose_node_cannot_finish_its_start() {
    let user = User::new();
    assert!(Command::new("mkfifo").arg(user.path("pipe")).status().unwrap().success());
    let mut command = Watched::start(&user, "subscribe t --cert pipe --cert-key pipe --ca pipe");
    // This returns when the node has opened the other end.
    let _writer = fs::OpenOptions::new().write(true).open(user.path("pipe")).unwrap();
    command.signal("TERM");
    assert_eq!(command.finish(), Some(143));
}

#[test]
fn the_log_shows_nodes_members_and_objects() {
    let user = User::new();
    let observer = Watched::start(&user, "observe 7 --name first -vv");
    observer.expect("this node is the home");
    let mut exposer = Watched::start(&user, "expose 7 --name second");
    exposer.type_in("state");

    let line = observer.expect("connected to second");
    assert!(line.contains(" INFO mainspring::node") && line.contains("node=first"), "{line}");
    let line = observer.expect("an exposer gets a sink");
    assert!(line.contains("DEBUG mainspring::object") && line.contains("node=second"), "{line}");
    exposer.signal("TERM");
    observer.expect(" mainspring::cluster");
}

#[test]
fn the_variable_selects_the_log_of_any_command() {
    let user = User::new();
    let mut command = user.command(&words("cat --pull --connect ipc://socket\x1b"));
    command.env("RUST_LOG", "mainspring::sp=debug");
    let cat = Watched::of(command, Stdio::null());
    let line = cat.expect("no pipe, trying again");
    assert!(line.contains(" WARN mainspring::sp") && line.contains("cause="), "{line}");
    assert!(line.contains("ipc://socket") && !line.contains('\x1b'), "{line}");
    assert!(cat.expect("pipe").contains("DEBUG"));
    drop(UnixListener::bind(user.path("socket\x1b")).unwrap().accept());
    cat.expect("a pipe has ");

    let wrong = user.command(&["secret"]).env("RUST_LOG", "a=b").output().unwrap();
    assert!(wrong.status.success() && text(&wrong.stderr).starts_with("warning: RUST_LOG is"));
}
