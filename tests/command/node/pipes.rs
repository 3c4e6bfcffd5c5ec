//! A command ends with the reader of its output, and goes on without the reader of its log.

use std::fs;
use std::io::{self, BufRead, BufReader, PipeReader, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;

use rustix::io::ioctl_fionbio;
use rustix::termios::{Action, tcflow};

use super::delivery::{LONG, lines_of};
use super::router::run;
use super::{Running, User, send_signal, text};
use crate::demo::terminal::{open_terminal, shown_in_terminal};

impl User {
    /// Starts a command whose standard error is a pipe that is full of empty lines.
    fn with_blocked_log(&self, args: &str) -> (Running, PipeReader) {
        let (reader, mut writer) = io::pipe().unwrap();
        ioctl_fionbio(&writer, true).unwrap();
        while writer.write(&[b'\n'; 4096]).is_ok() {}
        ioctl_fionbio(&writer, false).unwrap();

        let mut command = self.command(&Vec::from_iter(args.split(' ')));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(writer);
        (Running(command.spawn().unwrap()), reader)
    }
}

fn logged(log: PipeReader) -> impl Iterator<Item = String> {
    BufReader::new(log).lines().map(Result::unwrap).filter(|line| !line.is_empty())
}

#[test]
fn a_command_that_has_nothing_to_write_ends_with_its_reader() {
    for args in [
        "subscribe t",
        "observe 1",
        "ask s",
        "ask s hello -w1",
        "route -",
        "route --exec cat",
        "route --csv --header",
        "demo --quiet -s 300",
        "cat --pull -X socket -A",
        "cat --pull -X socket -A --delay 1h",
        "cat --req -X socket -A -Dx",
        "cat --pair -X socket -A -Dx",
        "cat --bus -X socket -A -Dx -i 50ms",
    ] {
        let user = User::new();
        let mut command = user.piped(args);
        drop(command.0.stdout.take());
        assert_eq!(command.code(), Some(141), "{args}");
    }
}

#[test]
fn a_subscriber_leaves_in_order_when_the_reader_of_its_socket_goes() {
    let user = User::new();
    let (mut ours, theirs) = UnixStream::pair().unwrap();
    // The direction that is not used may be closed from the start.
    ours.shutdown(std::net::Shutdown::Write).unwrap();
    let subscriber = user.command(&["subscribe", "t"]).stdout(OwnedFd::from(theirs)).spawn();
    let mut subscriber = Running(subscriber.unwrap());
    let (_node, topic) = user.node();
    topic.publisher().send_timeout("a".into(), LONG).unwrap();
    ours.read_exact(&mut [0; 2]).unwrap();

    drop(ours);
    assert_eq!(subscriber.code(), Some(141));
    topic.flush().wait().unwrap();
    assert_eq!(topic.stats().undelivered, 0);
}

#[test]
fn a_command_that_needs_its_reader_no_more_ends_with_0() {
    let user = User::new();
    let writers = ["publish t", "expose 1", "serve s -x cat"].map(|args| user.piped(args));
    for writer in &writers {
        writeln!(writer.0.stdin.as_ref().unwrap(), "a").unwrap();
    }
    for args in ["subscribe t -c1", "observe 1 -c1", "ask s a -w1"] {
        let mut command = user.piped(args);
        assert_eq!(lines_of(&mut command.0.stdout).next().unwrap().unwrap(), "a");
        assert_eq!(command.code(), Some(0), "{args}");
    }

    let silent = ["route -o out", "cat --pull --format no -X socket --recv-timeout 500ms"];
    let mut silent = silent.map(|it| user.piped(it));
    silent.iter_mut().for_each(|command| drop(command.0.stdout.take()));
    assert!(silent.iter_mut().rev().all(|command| command.0.wait().unwrap().success()));
}

#[test]
fn a_blocked_log_stops_no_service_and_no_signal() {
    let user = User::new();
    let url = format!("ws://127.0.0.1:{}", crate::ports::free_port());
    let writers = [
        "serve s -vv -x cat",
        "publish t -vv",
        &format!("router -vv -b {url}"),
        &format!("expose 1 -vv -u {url}"),
    ];
    let readers = [
        "ask s -vv -w1",
        "subscribe t -vv",
        &format!("observe 1 -vv -u {url}"),
        "route --format plain",
    ];
    let mut all =
        Vec::from_iter(writers.iter().chain(&readers).map(|args| user.with_blocked_log(args)));
    for (command, _) in &all {
        writeln!(command.0.stdin.as_ref().unwrap(), "a").unwrap();
    }
    for (reader, _) in &mut all[writers.len()..] {
        let mut line = [0; 2];
        reader.0.stdout.as_mut().unwrap().read_exact(&mut line).unwrap();
        assert_eq!(text(&line), "a\n");
    }

    all.iter().for_each(|(command, _)| send_signal(&command.0, "TERM"));
    assert_eq!(Vec::from_iter(all.iter_mut().map(|(command, _)| command.code())), [Some(143); 8]);
}

/// Each request fails for lack of a server, and has a message.
#[test]
fn each_message_behind_a_blocked_log_is_written_or_counted() {
    const REQUESTS: usize = 40_000;
    let user = User::new();
    let (mut asker, log) = user.with_blocked_log("ask s --json");
    asker.0.stdin.take().unwrap().write_all(&[b'\n'; REQUESTS]).unwrap();
    let mut printed = lines_of(&mut asker.0.stdout);
    assert_eq!(printed.by_ref().take(REQUESTS).count(), REQUESTS);

    let (mut written, mut missing) = (0, 0);
    for line in logged(log) {
        match line.split_once("lines missing here: ") {
            Some((_, count)) => missing += count.parse::<usize>().unwrap(),
            None => written += 1,
        }
    }
    assert!(missing > 0);
    assert_eq!(written + missing, REQUESTS + 1, "with the summary");
    assert_eq!(asker.code(), Some(4));
}

#[test]
fn a_stopped_terminal_does_not_stop_a_publisher_with_a_progress_bar() {
    let user = User::new();
    fs::write(user.path("in"), "a\n").unwrap();
    let mut command = user.command(&["publish", "t", "in", "-w0"]);
    command.env("TERM", "xterm");
    assert!(shown_in_terminal(command).contains("1 lines, "));

    let (_user_end, program_end) = open_terminal();
    tcflow(&program_end, Action::OOff).unwrap();
    let mut command = user.command(&["publish", "t", "in", "in"]);
    let mut publisher = Running(command.env("TERM", "xterm").stderr(program_end).spawn().unwrap());
    assert_eq!(run(&user, "subscribe t -c2 -t60").stdout, b"a\na\n");
    send_signal(&publisher.0, "TERM");
    assert!(matches!(publisher.code(), Some(0 | 143)));
}

#[test]
fn a_blocked_log_keeps_no_command_beyond_its_reader() {
    let user = User::new();
    let (mut subscriber, _log) = user.with_blocked_log("subscribe t -vv");
    drop(subscriber.0.stdout.take());
    assert_eq!(subscriber.code(), Some(141));
}
