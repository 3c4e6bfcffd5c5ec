//! Each line is printed or listed as undelivered, and the exit code says which.

use std::fs;
use std::io::{BufRead, BufReader, BufWriter, Lines, Read, Write};
use std::process::Stdio;
use std::sync::mpsc::channel;
use std::time::Duration;

use bytes::Bytes;
use mainspring::Engine;
use mainspring::node::{Node, Topic};

use super::{Running, User, assert_ended, send_signal, text};

pub(super) const LONG: Duration = Duration::from_secs(60);

impl User {
    /// Starts a command with pipes for its input and both outputs.
    pub(super) fn piped(&self, args: &str) -> Running {
        let mut command = self.command(&args.split(' ').collect::<Vec<_>>());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Running(command.spawn().unwrap())
    }

    /// A node of this process that the commands find, and its topic `t`.
    pub(super) fn node(&self) -> (Node, Topic<Bytes>) {
        let builder = Node::builder().name("test").state_dir(self.path(".local/state/mainspring"));
        let node = builder.start(&Engine::new()).unwrap();
        let topic = node.topic("t").unwrap();
        (node, topic)
    }
}

pub(super) fn lines_of<R: Read>(pipe: &mut Option<R>) -> Lines<BufReader<R>> {
    BufReader::new(pipe.take().unwrap()).lines()
}

#[test]
fn a_million_lines_survive_twenty_restarts_of_their_only_subscriber() {
    const LINES: usize = 1_000_000;
    const RESTARTS: usize = 20;
    let user = User::new();
    let mut publisher = user.piped("publish t --undelivered rest --quiet");
    let mut input = BufWriter::new(publisher.0.stdin.take().unwrap());
    // One share of the lines for each subscriber, so that each is ended in the middle of the traffic.
    let (next_share, shares) = channel();
    std::thread::spawn(move || {
        for number in 0..LINES {
            if number % LINES.div_ceil(RESTARTS + 1) == 0 {
                shares.recv().unwrap();
            }
            writeln!(input, "{number:07}").unwrap();
        }
    });

    let mut printed = Vec::new();
    for round in 0..=RESTARTS {
        let mut subscriber = user.piped("subscribe t --name reader");
        let mut output = lines_of(&mut subscriber.0.stdout).map(Result::unwrap);
        // A killed subscriber counts until its successor is there. What it would get meanwhile is only listed.
        let is_there = || text(&user.run(&["members"]).stdout).contains("reader");
        assert!((0..100).any(|_| is_there()));
        next_share.send(()).unwrap();
        printed.extend(output.by_ref().take(1000));
        let rest = std::thread::spawn(|| output.collect::<Vec<_>>());
        if round == RESTARTS {
            assert_eq!(publisher.0.wait().unwrap().code(), Some(1));
        }
        send_signal(&subscriber.0, ["TERM", "KILL"][round % 2]);
        printed.extend(rest.join().unwrap());
    }
    printed.retain(|line| line.len() == 7); // a kill can cut one
    let rest = user.lines("rest");
    assert!([&printed, &rest].iter().all(|lines| lines.is_sorted_by(|one, next| one < next)));
    let mut all: Vec<usize> = printed.iter().chain(&rest).map(|it| it.parse().unwrap()).collect();
    all.sort();
    all.dedup();
    assert!(all.into_iter().eq(0..LINES));
}

#[test]
fn a_line_that_two_subscribers_lack_is_listed_once_and_at_once() {
    let user = User::new();
    let (_node, topic) = user.node();
    let receivers = [(); 2].map(|()| topic.subscribe().unwrap());
    let mut publisher = user.piped("publish t -u rest");
    writeln!(publisher.0.stdin.as_ref().unwrap(), "one").unwrap();
    for mut receiver in receivers {
        receiver.recv_timeout(LONG).unwrap();
    }
    let mut said = lines_of(&mut publisher.0.stderr).map(Result::unwrap);
    assert!(said.any(|line| line.starts_with("warning: undelivered")));
    assert_eq!(user.lines("rest"), ["one"]);
    assert_eq!(publisher.0.wait().unwrap().code(), Some(1));
    assert_eq!(user.lines("rest"), ["one"]);
}

#[test]
fn without_a_wait_each_rule_reaches_the_running_subscribers_or_fails() {
    let user = User::new();
    let rules = ["--by=broadcast", "--by=round-robin", "--key=1"];
    for rule in rules {
        let output = user.publish(&["t", "-qw0", "-urest", rule], "a\n");
        assert_ended(
            &output,
            1,
            "error: 1 line may not have been handled: there is no subscriber\n",
        );
        assert_eq!(user.lines("rest"), ["a"]);
    }
    let _subscriber = Running(user.start(&["subscribe", "t"], "out"));
    assert_ended(&user.publish(&["t", "-q"], "first\n"), 0, "");
    for rule in rules {
        assert_ended(&user.publish(&["t", "-qw0", "-urest", rule], rule), 0, "");
    }
    assert_eq!(user.lines("out")[1..], rules);
    assert!(user.lines("rest").is_empty());
}

#[test]
fn a_time_out_lists_all_lines_whether_the_subscriber_is_missing_or_stuck() {
    let user = User::new();
    let lines: Vec<_> = (0..200_000).map(|number| format!("{number:06}")).collect();
    fs::write(user.path("in"), lines.join("\n")).unwrap();
    let (_node, topic) = user.node();
    for rest in ["missing", "stuck"] {
        let _stuck = (rest == "stuck").then(|| topic.subscribe().unwrap());
        let output = user.run(&["publish", "t", "in", "--timeout", "500ms", "-u", rest]);
        assert_eq!(output.status.code(), Some(1));
        let said = text(&output.stderr);
        assert!(said.contains("for 500ms") && !said.contains("has left"), "{said}");
        let mut listed = user.lines(rest);
        listed.sort();
        assert!(listed == lines, "{rest}: {} lines", listed.len());
    }
}

#[test]
fn an_unusable_state_folder_names_both_remedies() {
    let user = User::new();
    fs::write(user.path(".local"), "").unwrap();
    let output = user.run(&["members"]);
    let said = text(&output.stderr);
    assert!(said.contains("--state-dir") && said.contains("--secret-file"), "{said}");
}

#[test]
fn a_signal_lists_the_lines_that_wait_for_a_subscriber() {
    for (signal, code) in [("TERM", 143), ("HUP", 129)] {
        let user = User::new();
        fs::write(user.path("rest"), "earlier\n").unwrap();
        let mut publisher = user.piped("publish t -u rest");
        writeln!(publisher.0.stdin.as_ref().unwrap(), "one\ntwo").unwrap();
        let mut said = lines_of(&mut publisher.0.stderr).map(Result::unwrap);
        assert!(said.next().unwrap().contains("waiting for a subscriber"));
        send_signal(&publisher.0, signal);
        assert_eq!(publisher.0.wait().unwrap().code(), Some(code));
        assert_eq!(user.lines("rest"), ["earlier", "one", "two"]);
    }
}

#[test]
fn a_signal_ends_a_subscriber_whose_output_is_not_read() {
    let user = User::new();
    let (_node, topic) = user.node();
    let mut undelivered = topic.undelivered();
    let mut subscriber = user.piped("subscribe t");
    // No pipe holds this line. Its first byte shows that the command is writing it.
    topic.publisher().send_timeout(vec![b'x'; 1 << 20].into(), LONG).unwrap();
    subscriber.0.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    send_signal(&subscriber.0, "TERM");
    assert_eq!(subscriber.0.wait().unwrap().code(), Some(143));
    assert_eq!(undelivered.recv_timeout(LONG).unwrap().1.message.len(), 1 << 20);
}

#[test]
fn an_exposer_fails_if_the_home_that_observes_has_gone_before_the_last_state() {
    for signal in ["TERM", "KILL"] {
        let user = User::new();
        let mut observer = user.piped("observe 1 --name reader");
        let is_home = || text(&user.run(&["objects"]).stdout).contains("The home is reader.");
        assert!((0..100).any(|_| is_home()));
        let mut exposer = user.piped("expose 1 --exit");
        writeln!(exposer.0.stdin.as_ref().unwrap(), "first").unwrap();
        let mut printed = lines_of(&mut observer.0.stdout).map(Result::unwrap);
        assert_eq!(printed.next().unwrap(), "first");

        send_signal(&observer.0, signal);
        observer.0.wait().unwrap();
        writeln!(exposer.0.stdin.as_ref().unwrap(), "last").unwrap();
        assert_eq!(exposer.0.wait().unwrap().code(), Some(1), "{signal}");
    }
}

#[test]
fn an_exposer_succeeds_if_its_observer_has_left_with_the_last_state() {
    for home in ["writer", "reader"] {
        let user = User::new();
        let mut commands = ["expose 1 --exit --name writer", "observe 1 --count 1 --name reader"];
        commands.sort_by_key(|command| !command.ends_with(home));
        let first = user.piped(commands[0]);
        let is_home = || text(&user.run(&["objects"]).stdout).contains(&format!("is {home}."));
        assert!((0..100).any(|_| is_home()));
        let second = user.piped(commands[1]);
        let (mut exposer, mut observer) =
            if home == "writer" { (first, second) } else { (second, first) };

        writeln!(exposer.0.stdin.as_ref().unwrap(), "last").unwrap();
        assert_eq!(lines_of(&mut observer.0.stdout).next().unwrap().unwrap(), "last");
        assert!(observer.0.wait().unwrap().success());
        assert_eq!(exposer.0.wait().unwrap().code(), Some(0), "{home}");
    }
}

#[test]
fn a_member_that_does_not_answer_is_named() {
    let user = User::new();
    let secret = text(&user.run(&["secret"]).stdout).to_owned();
    fs::write(user.path("secret"), &secret).unwrap();
    let builder = Node::builder().secret(secret.parse().unwrap());
    let seed = builder.start(&Engine::new()).unwrap();
    let join = format!("t --secret-file secret --join {}", seed.address());
    let far = user.piped(&format!("subscribe {join} --name far"));
    seed.topic::<Bytes>("t").unwrap().wait_for_subscribers(1).wait_timeout(LONG).unwrap().unwrap();
    send_signal(&far.0, "STOP");
    let mut output = user.publish(&format!("{join} -w0 -t2").split(' ').collect::<Vec<_>>(), "");
    // On a busy machine, the command runs long enough for this note.
    let note = "note: waiting for far, which is not reached\n";
    output.stderr = text(&output.stderr).replace(note, "").into();
    assert_ended(&output, 1, "error: subscribers may be missing, not reached in time: far\n");
}

#[test]
fn a_subscriber_warns_of_a_gap_and_goes_on_until_it_is_removed() {
    let user = User::new();
    let (_node, topic) = user.node();
    let mut subscriber = user.piped("subscribe t");
    let mut publisher = topic.publisher();
    for line in [vec![b'x'; 2 << 20], b"next".to_vec()] {
        publisher.send_timeout(line.into(), LONG).unwrap();
    }
    let mut printed = lines_of(&mut subscriber.0.stdout);
    assert_eq!(printed.next().unwrap().unwrap(), "next");
    assert!(topic.remove(&topic.subscribers()[0].address));
    let said: Vec<_> = lines_of(&mut subscriber.0.stderr).map(Result::unwrap).collect();
    let gap = "warning: 1 message from test is missing: the message is too large: 2097152 bytes";
    assert_eq!(said, [gap, "error: a publisher has removed this subscriber"]);
    assert_eq!(subscriber.0.wait().unwrap().code(), Some(1));
}

#[test]
fn an_exposer_fails_if_its_last_state_does_not_arrive() {
    let user = User::new();
    let mut observer = user.piped("observe 1");
    let mut exposer = user.piped("expose 1 --exit --timeout 300ms");
    writeln!(exposer.0.stdin.as_ref().unwrap(), "first").unwrap();
    let mut printed = lines_of(&mut observer.0.stdout);
    assert_eq!(printed.next().unwrap().unwrap(), "first");
    send_signal(&observer.0, "STOP");
    writeln!(exposer.0.stdin.as_ref().unwrap(), "last").unwrap();
    assert_eq!(exposer.0.wait().unwrap().code(), Some(1));

    let alone = User::new();
    fs::write(alone.path("state"), "7").unwrap();
    assert_eq!(alone.run(&["expose", "1", "state", "--exit"]).status.code(), Some(1));
}
