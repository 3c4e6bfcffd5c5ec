//! `mainspring journal`: `append`, `cat`, `snapshot`, `check`, `copy`, `restore` and `prune`.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::UNIX_EPOCH;

use mainspring::Engine;
use mainspring::journal::{Codec, Journal, Json, Postcard, Raw};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::process::heed_signals;
use crate::signals::send_signal;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_mainspring");

/// A command that is killed when the test ends, also if the test fails.
pub(crate) struct Running(Option<Child>);

impl Running {
    fn start(folder: &Path, words: &str) -> Self {
        let mut command = Command::new(PROGRAM);
        Self::of(command.env("TZ", "UTC").arg("journal").args(words.split(' ')).arg(folder))
    }

    pub(crate) fn of(command: &mut Command) -> Self {
        heed_signals();
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Self(Some(command.spawn().unwrap()))
    }

    pub(crate) fn child(&mut self) -> &mut Child {
        self.0.as_mut().unwrap()
    }

    /// A command that has failed does not read its whole input.
    pub(crate) fn write(&mut self, input: &[u8]) {
        self.child().stdin.as_mut().unwrap().write_all(input).ok();
    }

    pub(crate) fn finish(mut self) -> Output {
        self.0.take().unwrap().wait_with_output().unwrap()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.as_mut().map(|child| child.kill().and_then(|()| child.wait()));
    }
}

/// Runs a command that has to end with this code. Returns its output and its messages.
#[track_caller]
fn run(folder: &Path, words: &str, input: &[u8], code: i32) -> (Vec<u8>, String) {
    let mut command = Running::start(folder, words);
    command.write(input);
    let Output { status, stdout, stderr } = command.finish();
    let said = String::from_utf8(stderr).unwrap();
    assert_eq!(status.code(), Some(code), "{words}: {said}");
    (stdout, said)
}

fn objects(folder: &Path) -> Vec<Value> {
    let (printed, _) = run(folder, "cat --json", b"", 0);
    let parse = |line: String| {
        let mut object: Value = serde_json::from_str(&line).unwrap();
        let time = object.as_object_mut().unwrap().remove("time").unwrap();
        humantime::parse_rfc3339(time.as_str().unwrap()).unwrap();
        object
    };
    printed.lines().map(Result::unwrap).map(parse).collect()
}

#[test]
fn lines_come_back_byte_for_byte_and_a_second_append_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let path = &folder.path().join("new");
    let first = b"plain\n\n\"quoted\"\r\n\xff\x00\x1b[2J\n";
    assert_eq!(run(path, "append", first, 0).1, "lines stored: 4; the last number is 4\n");
    assert_eq!(run(path, "append --quiet", b"without an end", 0).1, "");

    assert_eq!(run(path, "cat", b"", 0).0, [&first[..], b"without an end\n"].concat());
    assert_eq!(run(path, "cat --after 4", b"", 0).0, b"without an end\n");
    assert_eq!(
        objects(path)[2..4],
        [json!({"seq": 3, "text": "\"quoted\"\r"}), json!({"seq": 4, "base64": "/wAbWzJK"})]
    );
    assert!(run(path, "cat --after 6", b"", 1).1.contains("ends earlier, at number 5"));
    for words in ["cat", "check", "check --cut"] {
        assert!(run(folder.path(), words, b"", 1).1.contains("there is no journal"));
    }
}

#[test]
fn cat_shows_the_records_of_any_journal_and_append_refuses_it() {
    fn record(folder: &Path, codec: impl Codec<(u8, String)>) {
        let mut builder = Journal::open(folder, "pairs/1", codec).unwrap();
        builder.save(builder.last(), b"").unwrap();
        let engine = Engine::builder().capacity(1).start_after(builder.last()).build().unwrap();
        let group = engine.group();
        let (member, mut sender) = (group.subscribe_skipping(), group.broadcaster());
        let sent = [1, 2].map(|it| sender.send_stamped((it, "a\nb".to_owned())).unwrap());
        let journal = builder.input(member, |it| it).start(&engine).unwrap();
        journal.wait_for(sent[1]).unwrap();
        journal.read_after(sent[1]).unwrap().recv_by(Some(UNIX_EPOCH)).unwrap();
    }

    let folder = tempfile::tempdir().unwrap();
    record(folder.path(), Json);
    record(folder.path(), Postcard);
    let (printed, said) = run(folder.path(), "cat", b"", 0);
    assert_eq!(printed, b"[2,\"a\\nb\"]\n\\x02\\x03a\\nb\n");
    assert!(said.starts_with("warning: a gap at number 1; lost messages: 1\n"), "{said}");
    let objects = objects(folder.path());
    assert_eq!(
        objects[..2],
        [json!({"seq": 1, "gap": 1}), json!({"seq": 2, "value": [2, "a\nb"]})]
    );
    assert_eq!(
        objects[4..],
        [json!({"seq": 5, "base64": "AgNhCmI="}), json!({"seq": 6, "tick": true})]
    );

    let (printed, _) = run(folder.path(), "cat --decode", b"", 0);
    assert_eq!(printed, b"[2,\"a\\nb\"]\n".repeat(2));

    let files = fs::read_dir(folder.path()).unwrap().count();
    assert!(run(folder.path(), "append", b"line\n", 1).1.contains("has the schema \"pairs/1\""));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), files);
}

/// Records each number in a segment of its own, and returns the times.
fn record_numbers(folder: &Path, numbers: std::ops::Range<u128>) -> Vec<String> {
    let builder = Journal::open(folder, "numbers/1", Postcard).unwrap().segment_bytes(1);
    let engine = Engine::builder().start_after(builder.last()).build().unwrap();
    let (mut sender, input) = engine.channel();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    let mut entries = journal.read_after(journal.last()).unwrap();
    let time_of = |number| {
        sender.send(number).unwrap();
        humantime::format_rfc3339_nanos(entries.recv().unwrap().unwrap().time).to_string()
    };
    numbers.map(time_of).collect()
}

#[test]
fn cat_decodes_without_losing_digits_and_says_once_why_it_cannot() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    record_numbers(path, u128::MAX - 3..u128::MAX);
    let printed = String::from_utf8(run(path, "cat --json --decode -n 1", b"", 0).0).unwrap();
    assert!(printed.ends_with(&format!("Z\",\"value\":{}}}\n", u128::MAX - 1)), "{printed}");

    let (plain, said) = run(path, "cat --json", b"", 0);
    assert_eq!(said, "");
    let shape = path.join(format!("{:020}.shape", 0));
    fs::write(&shape, "spoilt").unwrap();
    for cause in ["is damaged", "has no shape"] {
        let (printed, said) = run(path, "cat --json --decode", b"", 0);
        assert!(printed == plain && said.lines().count() == 1 && said.contains(cause), "{said}");
        fs::remove_file(&shape).ok();
    }
}

#[test]
fn on_a_terminal_cat_names_the_option_that_decodes() {
    use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

    let folder = tempfile::tempdir().unwrap();
    record_numbers(folder.path(), 1..3);
    let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
    grantpt(&terminal).and_then(|()| unlockpt(&terminal)).unwrap();
    let name = ptsname(&terminal, Vec::new()).unwrap();
    let flags =
        rustix::fs::OFlags::WRONLY | rustix::fs::OFlags::NOCTTY | rustix::fs::OFlags::CLOEXEC;
    let screen = rustix::fs::open(name, flags, rustix::fs::Mode::empty()).unwrap();
    let mut cat = Command::new(PROGRAM);
    let said =
        cat.args(["journal", "cat"]).arg(folder.path()).stdout(screen).output().unwrap().stderr;
    assert_eq!(said, b"note: these messages are in postcard; --decode prints them as JSON\n");
}

#[test]
fn cat_finds_records_by_their_time_and_from_the_end() {
    const NONE: &str = "note: no record was found";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let times = record_numbers(path, 1..7);
    let time = |number: usize| &times[number - 1];
    let cat = |options: &str| {
        let (printed, said) = run(path, &format!("cat --decode {options}"), b"", 0);
        String::from_utf8(printed).unwrap().replace('\n', "") + &said
    };
    for (options, expected) in [
        (format!("--since {}", time(3)), "3456"),
        (format!("--until {}", time(3)), "123"),
        (format!("--since {} --until {}", time(2), time(4)), "234"),
        (format!("--since {} --after 4", time(2)), "56"),
        (format!("--last 2 --until {}", time(4)), "34"),
        (format!("--last 5 --since {}", time(5)), "56"),
        (format!("--follow --last 1 --until {}", time(5)), "5"),
        ("--since 1h --last 9".into(), "123456"),
        ("--last 0".into(), ""),
        (
            "--since 9999-12-31T23:00-09:00".into(),
            &format!("{NONE} since 2554-07-21T23:34:33.709551615Z\n"),
        ),
        ("--until 2001-01-01T01:00+01:00".into(), &format!("{NONE} until 2001-01-01T00:00:00Z\n")),
    ] {
        assert_eq!(cat(&options), expected, "{options}");
    }
    let between = |since, until| cat(&format!("--since {since}T10:31 --until {until}T10:31"));
    assert!(between("2001-01-01", "2001-01-01").ends_with("Z; that is only one nanosecond\n"));
    assert!(between("2001-01-02", "2001-01-01").ends_with("Z; --since is later than --until\n"));
    assert!(run(path, "cat --since 10:31", b"", 2).1.contains("give a time such as"));

    (0..2).for_each(|after| fs::remove_file(path.join(format!("{after:020}.log"))).unwrap());
    assert_eq!(cat("--since 1h"), "3456note: the records up to number 2 are pruned\n");
    assert_eq!(cat(&format!("--since {}", time(3))), "3456");
    assert!(
        cat("--until 99y --last 1")
            .starts_with(&format!("note: the records up to number 2 are pruned\n{NONE}"))
    );

    // No option hides damage in the records that it chooses.
    fs::write(path.join(format!("{:020}.log", 4)), "spoilt").unwrap();
    assert_eq!(cat(&format!("--since {} --until {}", time(3), time(3))) + &cat("--last 1"), "36");
    for (options, expected) in [
        (format!("--until {}", time(5)), "3\n4\n"),
        (format!("--since {}", time(5)), ""),
        (format!("--last 1 --until {}", time(5)), ""),
        ("--last 2".into(), ""),
    ] {
        let (printed, said) = run(path, &format!("cat --decode {options}"), b"", 1);
        assert!(printed == expected.as_bytes() && said.contains("is damaged"), "{options}: {said}");
    }
}

#[test]
fn a_follower_gets_each_line_at_once_across_writers_and_ends_with_its_reader() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), "append", b"", 0);
    let mut follower = Running::start(folder.path(), "cat --follow");
    let mut followed = BufReader::new(follower.child().stdout.take().unwrap()).lines();

    for (signal, code) in [("INT", Some(130)), ("KILL", None), ("TERM", Some(143))] {
        let mut writer = Running::start(folder.path(), "append --segment-size 1");
        writer.write(format!("before {signal}\nno whole line").as_bytes());
        assert_eq!(followed.next().unwrap().unwrap(), format!("before {signal}"));
        assert!(run(folder.path(), "append", b"", 1).1.contains("another writer"));
        run(folder.path(), "check", b"", 0);

        send_signal(writer.child(), signal);
        let Output { status, stderr, .. } = writer.finish();
        assert_eq!(status.code(), code);
        assert_eq!(stderr.ends_with(b"lines that are on the disk: 1\n"), code.is_some());
    }
    drop(followed);
    assert_eq!(follower.finish().status.code(), Some(141));
}

/// Ctrl-C does this to a pipeline.
#[test]
fn a_signal_together_with_the_end_of_the_input_stores_no_half_line() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), "append", b"", 0);
    let mut follower = Running::start(folder.path(), "cat --follow");
    let mut followed = BufReader::new(follower.child().stdout.take().unwrap()).lines();

    for _ in 0..20 {
        let mut writer = Running::start(folder.path(), "append");
        writer.write(b"whole\nhalf");
        assert_eq!(followed.next().unwrap().unwrap(), "whole");
        // `send_signal` takes so long that the writer has most often seen the signal before its input ends.
        kill_process(Pid::from_child(writer.child()), Signal::INT).unwrap();
        assert_eq!(writer.finish().status.code(), Some(130));
    }
}

#[test]
fn a_named_pipe_in_place_of_a_file_is_an_error() {
    for name in ["lock", "head", "00000000000000000000.log"] {
        let folder = tempfile::tempdir().unwrap();
        run(folder.path(), "append", b"line\n", 0);
        let path = folder.path().join(name);
        fs::remove_file(&path).unwrap();
        assert!(Command::new("mkfifo").arg(&path).status().unwrap().success());

        let commands = if name == "lock" { &["append"][..] } else { &["append", "cat", "check"] };
        for command in commands {
            let (_, said) = run(folder.path(), command, b"", 1);
            assert!(said.contains(&format!("{name:?} is not a regular file")), "{said}");
        }
    }
}

#[test]
fn a_line_that_is_too_long_for_a_record_or_a_file_ends_append_with_the_count_of_stored_lines() {
    let folder = tempfile::tempdir().unwrap();
    let input = [&b"first\n"[..], &vec![b'x'; (16 << 20) + 1], b"\nthird\n"].concat();
    let (_, said) = run(folder.path(), "append", &input, 1);
    assert_eq!(said, "error: line 2 is longer than 16 MiB; lines that are on the disk: 1\n");

    // The command notices a line that no file can hold, although its input stays open.
    let script = "ulimit -f 1; exec \"$0\" journal append \"$1\"";
    let mut limited =
        Running::of(Command::new("sh").args(["-c", script, PROGRAM]).arg(folder.path()));
    limited.write(&[&[b'x'; 5000][..], b"\n"].concat());
    let _input = limited.child().stdin.take();
    let Output { status, stderr, .. } = limited.finish();
    let said = String::from_utf8(stderr).unwrap();
    assert!(status.code() == Some(1) && said.contains("limit on the size of files"), "{said}");
    assert!(said.ends_with("lines that are on the disk: at least 0\n"), "{said}");

    run(folder.path(), "append", b"second\n", 0);
    assert_eq!(run(folder.path(), "cat", b"", 0).0, b"first\nsecond\n");
}

#[test]
fn check_prints_the_segments_finds_damage_and_cuts_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    for lines in ["a\nb\n", "c\n", "d\n"] {
        run(path, "append --segment-size 1", lines.as_bytes(), 0);
    }
    let table = String::from_utf8(run(path, "check", b"", 0).0).unwrap();
    assert!(table.contains("00000000000000000003.log  lines/1  bytes"), "{table}");
    assert!(
        table.ends_with("records: 4; gaps among them: 0; last number: 4\nno damage\n"),
        "{table}"
    );

    let file = path.join("00000000000000000002.log");
    let mut bytes = fs::read(&file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&file, bytes).unwrap();
    let damage = "2.log\" is damaged at offset 54; the last good number is 2";
    let (printed, said) = run(path, "cat", b"", 1);
    assert!(printed == b"a\nb\n" && said.contains(damage), "{said}");
    assert!(run(path, "check", b"", 1).1.contains(damage));

    let report: Value = serde_json::from_slice(&run(path, "check --cut --json", b"", 1).0).unwrap();
    assert_eq!((&report["last"], report["moved"].as_array().unwrap().len()), (&json!(2), 2));
    run(path, "check --cut", b"", 0);
    run(path, "append", b"e\n", 0);
    assert_eq!(run(path, "cat", b"", 0).0, b"a\nb\ne\n");

    fs::remove_file(path.join("00000000000000000000.log")).unwrap();
    assert!(run(path, "cat", b"", 0).1.contains("are pruned"));
    run(path, "cat --after 0", b"", 1);
}

#[test]
fn cat_prints_all_behind_an_old_head_and_without_one() {
    let folder = tempfile::tempdir().unwrap();
    let (path, head) = (folder.path(), folder.path().join("head"));
    run(path, "append", b"a\n", 0);
    let old = fs::read(&head).unwrap();
    run(path, "append", b"b\n", 0);
    fs::write(&head, old).unwrap();
    assert_eq!(run(path, "cat", b"", 0).0, b"a\nb\n");

    fs::remove_file(&head).unwrap();
    assert_eq!(run(path, "cat", b"", 0).0, b"a\nb\n");
    assert!(run(path, "check", b"", 1).1.contains("head\" is missing"));
    fs::remove_file(path.join("lock")).unwrap();
    run(path, "check", b"", 0);
}

#[test]
fn an_operator_copies_prunes_and_is_told_what_helps() {
    let root = tempfile::tempdir().unwrap();
    let (book, backup) = (&root.path().join("book"), &root.path().join("backup"));
    let copy = |from: &Path, to: &Path| {
        let mut command = Command::new(PROGRAM);
        let Output { status, stderr, .. } =
            command.args(["journal", "copy"]).args([from, to]).output().unwrap();
        (status.code().unwrap(), String::from_utf8(stderr).unwrap())
    };
    ["a", "b", "c"]
        .iter()
        .for_each(|line| _ = run(book, "append --segment-size 1", line.as_bytes(), 0));
    assert!(run(book, "prune", b"", 1).1.contains("no snapshot"));

    let engine = Engine::builder().start_after(3.into()).build().unwrap();
    let journal = Journal::open(book, "lines/1", Raw).unwrap().start(&engine).unwrap();
    journal.save(2.into(), b"state").unwrap();
    assert!(run(book, "prune", b"", 1).1.contains("another writer"));
    assert_eq!((copy(book, backup).0, copy(backup, backup).0), (0, 1));
    assert_eq!(
        copy(book, backup).1,
        "copied: 0 B; the copy ends at number 3, and has a snapshot at 2\n"
    );
    drop(journal);
    run(book, "append", b"d", 0);
    assert!(copy(backup, book).1.contains("order of FROM and TO"));

    fs::write(book.join("00000000000000000000.log"), "spoilt").unwrap();
    let (printed, said) = run(book, "check", b"", 1);
    assert!(String::from_utf8(printed).unwrap().contains("a service can start"));
    assert!(said.contains("still ends at number 4"), "{said}");
    assert!(run(book, "prune", b"", 0).0.ends_with(b"files deleted: 2; freed: 95 B\n"));
    assert_eq!(
        (run(book, "cat", b"", 0).0, run(backup, "cat", b"", 0).0),
        (b"c\nd\n".into(), b"a\nb\nc\n".into())
    );

    fs::write(book.join("00000000000000000002.snapshot"), "spoilt").unwrap();
    let (printed, said) = run(book, "check --json", b"", 1);
    assert_eq!(serde_json::from_slice::<Value>(&printed).unwrap()["can_start"], false);
    assert!(said.contains("backup") && !said.contains("--cut"), "{said}");
}

#[test]
fn an_operator_restores_up_to_a_number_or_a_time_and_is_told_why_not() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    let restore = |words: &str, code: i32| {
        let mut command = Command::new(PROGRAM);
        command.current_dir(&root).args(["journal", "restore"]).args(words.split(' '));
        let Output { status, stderr, .. } = command.output().unwrap();
        let said = String::from_utf8(stderr).unwrap();
        assert_eq!(status.code(), Some(code), "{words}: {said}");
        said
    };
    let lines = |name: &str| run(&path(name), "cat", b"", 0).0;
    run(&path("book"), "append", b"a\nb\nc\n", 0);
    run(&path("book"), "append", b"d\n", 0);
    fs::set_permissions(path("book"), fs::Permissions::from_mode(0o750)).unwrap();
    let (printed, _) = run(&path("book"), "cat --json --last 1", b"", 0);
    let last: Value = serde_json::from_slice(&printed).unwrap();
    let time = last["time"].as_str().unwrap();

    assert_eq!(
        restore("book all", 0),
        format!("restored: the journal ends at number 4 of {time}\n")
    );
    assert_eq!(restore("book two --up-to 2 --quiet", 0), "");
    restore(&format!("book three --before {time}"), 0);
    run(&path("two"), "append", b"x\n", 0);
    assert_eq!(
        ["all", "two", "three"].map(lines),
        [&b"a\nb\nc\nd\n"[..], b"a\nb\nx\n", b"a\nb\nc\n"]
    );
    assert_eq!(path("all").metadata().unwrap().permissions().mode() & 0o777, 0o750);

    for (words, code, cause) in [
        ("book two", 1, "has a journal already"),
        ("book book", 1, "has a journal already"),
        ("absent new", 1, "there is no journal"),
        ("book new --up-to 5", 1, "the backup ends earlier, at number 4"),
        ("book new --before 2500-01-01T00:00Z", 1, "the backup ends earlier, at number 4"),
        ("book new --before 5000", 2, "give a time"),
        ("book new --up-to 1 --before 1h", 2, "cannot be used with"),
    ] {
        let said = restore(words, code);
        assert!(said.contains(cause) && !path("new").exists(), "{words}: {said}");
    }
}

#[test]
fn each_subcommand_has_a_manual_page() {
    for (name, option) in [
        ("append", "segment"),
        ("cat", "follow"),
        ("check", "cut"),
        ("copy", "quiet"),
        ("restore", "before"),
        ("prune", "up"),
    ] {
        let output = Command::new(PROGRAM).args(["man", "journal", name]).output().unwrap();
        let page = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && page.contains(&format!(r"\-\-{option}")), "{page}");
    }
}

#[test]
fn the_inputs_and_the_snapshots_of_a_machine_are_shown_as_json() {
    use mainspring::journal::durable::{Context, Durable, StateMachine};

    #[derive(Default, serde::Serialize, serde::Deserialize)]
    struct Seats(std::collections::BTreeMap<u32, String>);

    impl StateMachine for Seats {
        const SCHEMA: &str = "seats/1";
        /// Postcard cannot hold the wishes.
        type Input = (u32, String, Option<Value>);
        type Output = ();
        type Event = ();

        fn apply(&mut self, (seat, customer, _): Self::Input, _: &mut Context<Self>) {
            self.0.insert(seat, customer);
        }
    }

    let folder = tempfile::tempdir().unwrap();
    let show =
        |words| serde_json::from_slice::<Value>(&run(folder.path(), words, b"", 0).0).unwrap();
    assert!(run(folder.path(), "snapshot", b"", 1).1.contains("no snapshot"));
    let call =
        |key, input| Durable::open(&folder, Seats::default).unwrap().call_once(key, input).unwrap();
    call("a", (7, "ada".into(), None));

    let shown = show("cat --decode");
    assert_eq!((&shown["key"]["text"], &shown["input"]), (&json!("a"), &json!([7, "ada", null])));
    assert_eq!(
        show("snapshot"),
        json!({"seq": 1, "schema": "seats/1", "keys": 1, "events": 0, "state": {"7": "ada"}})
    );
    assert_eq!(show("snapshot --up-to 0")["state"], json!({}));

    call("b", (8, "bob".into(), Some(json!({"aisle": true}))));
    assert_eq!(show("cat --decode --last 1")["input"], json!([8, "bob", {"aisle": true}]));
}

#[test]
fn the_snapshot_of_a_bare_journal_is_printed_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    Journal::open(&folder, "lines/1", Raw).unwrap().save(0.into(), b"\xff state").unwrap();
    assert_eq!(run(folder.path(), "snapshot", b"", 0).0, b"\xff state");
}

#[test]
fn append_refuses_a_packed_or_wide_file_unless_it_is_raw() {
    let folder = tempfile::tempdir().unwrap();
    let inputs: [(&[u8], _); 3] =
        [(b"\x1f\x8b\x08\0\n", "zcat"), (b"\xff\xfea\0\n", "UTF-16"), (b"PK\x03\x04\n", "zip")];
    for (input, cause) in inputs {
        assert!(run(folder.path(), "append", input, 1).1.contains(cause));
        run(folder.path(), "append --raw", input, 0);
    }
    assert_eq!(run(folder.path(), "cat", b"", 0).0, inputs.map(|it| it.0).concat());
    let doubtful: [(&[u8], _); 3] =
        [(b"a\0\n", "NUL"), (b"\x2d\x4e\n\0", "NUL"), (b"a\rb\r", "CR alone")];
    for (input, sign) in doubtful {
        assert!(run(folder.path(), "append", input, 0).1.contains(sign));
        assert_eq!(run(folder.path(), "append --quiet", input, 0).1, "");
    }
}

#[test]
fn a_time_without_a_zone_is_refused_outside_of_utc() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), "append", b"a\n", 0);
    let since = |time| {
        let mut cat = Command::new(PROGRAM);
        cat.args(["journal", "cat", "--since", time]).arg(folder.path());
        cat.env("TZ", "JST-9").output().unwrap()
    };
    assert_eq!(since("2001-01-01 9:30").status.code(), Some(2));
    assert_eq!(since("2001-01-01 9:30 +0900").stdout, b"a\n");
}
