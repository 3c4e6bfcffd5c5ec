//! `mainspring observe`, `expose` and `objects`.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use super::{Running, User, assert_ended, send_signal, text};

const LONG: Duration = Duration::from_secs(60);

/// Starts a command with this input. Returns its lines as they come.
fn start(user: &User, args: &str, input: &str) -> (Running, Receiver<String>) {
    let mut command = user.command(&args.split(' ').collect::<Vec<_>>());
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let (output, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), channel());
    std::thread::spawn(move || {
        output.lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
    });
    (Running(child), lines)
}

/// Waits until `mainspring objects` shows a word.
fn wait_until_shown(user: &User, word: &str) -> String {
    let mut tables = (0..100).map(|_| text(&user.run(&["objects"]).stdout).to_owned());
    tables.find(|tables| tables.contains(word)).unwrap()
}

/// The first exposer is the home, too.
#[test]
fn a_standby_takes_over_within_ten_seconds_when_the_exposer_is_killed() {
    let user = User::new();
    let first = start(&user, r#"expose "temperature" --name first"#, "21.5\n");
    wait_until_shown(&user, "The home is first.");
    let (mut observer, lines) = start(&user, r#"observe "temperature" --name reader"#, "");
    assert_eq!(lines.recv_timeout(LONG).unwrap(), "21.5");
    let _second = start(&user, r#"expose "temperature" --name second"#, "1\r\nvery cold\r\n");
    let tables = wait_until_shown(&user, "second");
    let row: Vec<_> = tables.lines().nth(1).unwrap().split_whitespace().collect();
    assert!(
        matches!(row[..], [r#""temperature""#, "first", "second", "reader", _, "s", "4", "live"]),
        "{tables}"
    );
    drop(first);
    assert_eq!(lines.recv_timeout(Duration::from_secs(10)).unwrap(), "very cold");
    send_signal(&observer.0, "INT");
    assert_eq!(observer.0.wait().unwrap().code(), Some(130));
}

#[test]
fn an_exposer_that_exits_has_sent_its_last_line_to_the_observers_of_its_tag() {
    let user = User::new();
    let (mut observer, lines) = start(&user, r#"observe --tag "t" --json --count 2"#, "");
    wait_until_shown(&user, r#""t""#);
    for (object, input, ending) in
        [(1, "\u{feff}[1]", r#""value":[1]}"#), (2, "a \"b\n", r#""text":"a \"b"}"#)]
    {
        let (mut exposer, _) = start(&user, &format!(r#"expose {object} --tag "t" --exit"#), input);
        assert!(exposer.0.wait().unwrap().success());
        let beginning = format!(r#"{{"object":{object},"tags":["t"],"#);
        let mut lines = std::iter::repeat_with(|| lines.recv_timeout(LONG).unwrap());
        assert!(lines.find(|line| line.starts_with(&beginning)).unwrap().ends_with(ending));
    }
    assert!(observer.0.wait().unwrap().success());
}

/// The home is a third process. The same value of another object is no repeat.
#[test]
fn an_observer_of_a_tag_prints_each_report_once_also_when_the_home_leaves() {
    let user = User::new();
    let (mut home, _) = start(&user, "observe 0 --name first", "");
    wait_until_shown(&user, "The home is first.");
    let (_observer, lines) = start(&user, "observe --tag 7 --name reader", "");
    let _staying = start(&user, "expose 100 --tag 7", "on\n");
    assert_eq!(lines.recv_timeout(LONG).unwrap(), "100 #7\ton");

    for room in 1..=10 {
        if room == 6 {
            send_signal(&home.0, "TERM");
            home.0.wait().unwrap();
        }
        let (mut exposer, _) = start(&user, &format!("expose {room} --tag 7 --exit"), "on\n");
        assert!(exposer.0.wait().unwrap().success());
        assert_eq!(lines.recv_timeout(LONG).unwrap(), format!("{room} #7\ton"));
    }
}

#[test]
fn an_exposer_that_exits_fails_if_a_home_has_its_last_line_and_no_observer() {
    let user = User::new();
    let _home = start(&user, "observe 0 --name first", "");
    wait_until_shown(&user, "The home is first.");
    let (mut observer, lines) = start(&user, "observe 1 --count 1", "");
    let mut exposer = user.piped("expose 1 --exit");
    writeln!(exposer.0.stdin.as_ref().unwrap(), "first").unwrap();
    assert_eq!(lines.recv_timeout(LONG).unwrap(), "first");
    assert!(observer.0.wait().unwrap().success());

    writeln!(exposer.0.stdin.as_ref().unwrap(), "last").unwrap();
    assert_eq!(exposer.0.wait().unwrap().code(), Some(1));
}

#[test]
fn commands_with_voters_elect_when_a_majority_runs() {
    let (user, quorum) = (User::new(), "--voters a,b,c --lease 1s");
    let (_observer, lines) = start(&user, &format!("observe 1 --name a {quorum}"), "");
    let _exposer = start(&user, &format!("expose 1 --name writer {quorum}"), "on\n");
    assert_eq!(lines.recv_timeout(Duration::from_secs(3)), Err(RecvTimeoutError::Timeout));
    let _voter = start(&user, &format!("observe 2 --name b {quorum}"), "");
    assert_eq!(lines.recv_timeout(LONG).unwrap(), "on");
}

#[test]
fn an_exposer_of_a_tag_serves_any_object_with_it() {
    let user = User::new();
    let _exposer = start(&user, "expose --tag 7", "offline\n");
    let (_observer, lines) = start(&user, "observe [1,2] --tag 7 --tag 8", "");
    assert_eq!(lines.recv_timeout(LONG).unwrap(), "offline");
}

#[test]
fn mistakes_with_objects_end_in_a_message() {
    let user = User::new();
    let hint = "error: heat is no JSON; a text needs its quotes: '\"heat\"'\n";
    assert_ended(&user.run(&["observe", "heat"]), 2, hint);
    assert_ended(&user.run(&["objects"]), 1, "error: no node with objects was found\n");
    for (option, value) in [("--voters", "a,"), ("--lease", "1ms")] {
        let ended = user.run(&["objects", "--voters", "a", option, value]);
        assert_eq!(ended.status.code(), Some(2));
        assert!(String::from_utf8_lossy(&ended.stderr).contains(option));
    }
    let (mut exposer, _) = start(&user, "expose 1 --state-max 3", "long\n");
    assert_eq!(exposer.0.wait().unwrap().code(), Some(1));
}

#[test]
fn an_exposer_that_exits_waits_for_a_home_that_answers_late() {
    let user = User::new();
    let (home, lines) = start(&user, "observe 1", "");
    wait_until_shown(&user, "none");
    send_signal(&home.0, "STOP");
    let (_exposer, output) = start(&user, "expose 1 --exit", "late");
    // Its output would close if it ended.
    assert_eq!(output.recv_timeout(Duration::from_secs(1)), Err(RecvTimeoutError::Timeout));
    send_signal(&home.0, "CONT");
    assert_eq!(lines.recv_timeout(LONG).unwrap(), "late");
}

#[test]
fn each_line_of_a_tag_names_its_object_with_all_tags() {
    let user = User::new();
    let _exposer = start(&user, r#"expose "heat" --tag 7 --tag "hall" --whole"#, "a\nb\n");
    let printed = |args: &[&str]| user.run(&[&["observe", "-c1", "--tag=7"], args].concat()).stdout;
    assert_eq!(text(&printed(&[])), "\"heat\" #\"hall\" #7\ta\n\"heat\" #\"hall\" #7\tb\n");
    assert_eq!(text(&printed(&[r#""heat""#, r#"--tag="hall""#])), "a\nb\n");
}

#[test]
fn an_observer_leaves_out_a_state_whose_exposer_had_gone_before_its_start() {
    let user = User::new();
    let (_keeper, kept) = start(&user, "observe 1 --json", "");
    wait_until_shown(&user, "none");
    assert!(start(&user, "expose 1 --exit", "old\n").0.0.wait().unwrap().success());
    assert!(kept.iter().any(|line| !line.contains(r#""stale":null"#)));

    let silent = user.run(&["observe", "1", "--count", "1", "--timeout", "1"]);
    assert_eq!((silent.status.code(), text(&silent.stdout)), (Some(1), ""));
    let with_json = user.run(&["observe", "1", "--count", "1", "--json"]);
    assert!(text(&with_json.stdout).contains(r#""text":"old""#));

    let (mut observer, lines) = start(&user, "observe 1 --count 1 --name reader", "");
    wait_until_shown(&user, "reader");
    start(&user, "expose 1 --exit", "new\n").0.0.wait().unwrap();
    assert_eq!(lines.recv_timeout(LONG).unwrap(), "new");
    assert!(observer.0.wait().unwrap().success());
}
