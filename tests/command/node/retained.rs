//! Readers that come late get retained lines, and readers that get nothing can give up.

use std::io::Write;
use std::time::{Duration, Instant};

use super::delivery::lines_of;
use super::router::run;
use super::{User, assert_ended, send_signal, text};

#[test]
fn late_subscribers_get_the_retained_lines_after_the_input_has_ended() {
    for limit in ["--retain 2", "--retain 9 --retain-bytes 8"] {
        let user = User::new();
        let mut publisher = user.piped(&format!("publish t {limit}"));
        writeln!(publisher.0.stdin.take().unwrap(), "aaaa\nbbbb\ncccc").unwrap();
        let mut said = lines_of(&mut publisher.0.stderr).map(Result::unwrap);
        assert!(said.any(|line| line.contains("the retained lines stay")));

        for _ in 0..2 {
            let output = run(&user, "subscribe t --retained --count 2 --timeout 60");
            assert_eq!((output.status.code(), text(&output.stdout)), (Some(0), "bbbb\ncccc\n"));
        }
        assert_eq!(run(&user, "subscribe t --timeout 300ms").stdout, b"");
        send_signal(&publisher.0, "TERM");
        assert_eq!(publisher.code(), Some(143));
        assert_eq!(said.find(|line| !line.starts_with("note: ")), None);
    }
}

#[test]
fn a_timeout_ends_a_command_that_gets_nothing() {
    for (command, error) in [
        ("subscribe t", "no line has come"),
        ("observe 1", "no new state has come"),
        ("publish t --retain 1 --quiet", "no subscriber has come or handled a line"),
    ] {
        let output = run(&User::new(), &format!("{command} --timeout 200ms"));
        assert_ended(&output, 1, &format!("error: {error} for 200ms\n"));
    }
}

#[test]
fn a_timeout_begins_anew_with_each_line() {
    let check = |writer: &str, reader: &str| {
        let user = User::new();
        let writer = user.piped(writer);
        let mut reader = user.piped(&format!("{reader} --timeout 8"));
        let mut printed = lines_of(&mut reader.0.stdout);
        let mut pass = |line: &str| {
            writeln!(writer.0.stdin.as_ref().unwrap(), "{line}").unwrap();
            assert_eq!(printed.next().unwrap().unwrap(), line);
        };
        pass("first");
        // Some of the time has to pass, or a limit of the whole run would look the same.
        std::thread::sleep(Duration::from_secs(1));
        let began = Instant::now();
        pass("second");
        assert_eq!(reader.code(), Some(1));
        assert!(began.elapsed().as_secs() >= 8);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check("publish t", "subscribe t"));
        check("expose 1", "observe 1");
    });
}
