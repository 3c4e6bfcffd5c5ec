//! `publish` and `expose` read files as `route` does, and destroy none.

use std::fs::{self, File};
use std::io::Write;

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::delivery::{LONG, lines_of};
use super::{Running, User, assert_ended, text};

/// A text as editors and packers save it.
fn forms(text: &str) -> [Vec<u8>; 5] {
    let marked = format!("\u{feff}{text}");
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(&utf16).unwrap();
    let zstd = compress_to_vec(text.as_bytes(), CompressionLevel::Fastest);
    [text.into(), marked.into(), utf16, gzip.finish().unwrap(), zstd]
}

#[test]
fn a_publisher_decodes_its_input_unless_it_is_raw() {
    const LINES: &str = "anna 1\r\n\nKöln 2\n";
    let user = User::new();
    let _subscriber = Running(user.start(&["subscribe", "t"], "out"));
    let mut expected = Vec::new();
    for mut form in forms(LINES) {
        fs::write(user.path("in"), &form).unwrap();
        assert_ended(&user.run(&["publish", "t", "in", "-q"]), 0, "");
        assert_ended(&user.run(&["publish", "t", "in", "-q", "--raw"]), 0, "");
        form.pop_if(|last| *last == b'\n');
        expected.extend([LINES.as_bytes(), &form, b"\n"].concat());
    }
    assert_eq!(fs::read(user.path("out")).unwrap(), expected);
}

#[test]
fn a_publisher_skips_a_hole_and_padding_unless_it_is_raw() {
    let user = User::new();
    let _subscriber = Running(user.start(&["subscribe", "t"], "out"));
    let log = format!("{}one\n", "\0".repeat(5000));
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(log.as_bytes()).unwrap();
    fs::write(user.path("log.gz"), [gzip.finish().unwrap(), vec![0; 512]].concat()).unwrap();
    fs::write(user.path("log"), &log).unwrap();
    assert_ended(&user.run(&["publish", "t", "-q", "log", "log.gz"]), 0, "");
    assert_ended(&user.run(&["publish", "t", "-q", "log", "--raw"]), 0, "");
    assert_eq!(user.lines("out"), ["one", "one", log.trim_end()]);
}

#[test]
fn a_text_in_place_of_a_file_is_explained() {
    let user = User::new();
    for (command, subject) in [("publish", "t"), ("expose", "1")] {
        for argument in ["hello", &"long ".repeat(100)] {
            let output = user.run(&[command, subject, argument]);
            assert_eq!(output.status.code(), Some(1));
            let advice = format!("{command} reads files or standard input");
            assert!(text(&output.stderr).contains(&advice), "{output:?}");
        }
    }
}

#[test]
fn a_key_selects_one_subscriber_from_each_format_and_from_a_program() {
    let user = User::new();
    let outputs = ["one", "two", "three"];
    let _subscribers = outputs.map(|name| Running(user.start(&["subscribe", "t"], name)));
    let keys: Vec<_> = (10..50).map(|number| format!("k{number}")).collect();
    for (options, header, line) in [
        ("-k2", "", "x KEY\r\n"),
        ("--csv -kuser", "note;user\n", "\"a;\nb\";\"KEY\"\n"),
        ("--jsonl -kuser.id", "", "{\"n\":1, \"user\": {\"id\": \"KEY\"}}\n"),
    ] {
        let lines: String = keys.iter().map(|key| line.replace("KEY", key)).collect();
        let args: Vec<_> = options.split(' ').chain(["t", "-qw3"]).collect();
        assert_ended(&user.publish(&args, &format!("{header}{lines}")), 0, "");
    }
    let (node, topic) = user.node();
    topic.wait_for_running_subscribers(LONG).wait().unwrap();
    let mut outbox = node.engine().outbox();
    let workers = outbox.add_group(topic.group()).unwrap();
    for key in &keys {
        outbox.send_keyed(workers, key.as_bytes(), Bytes::from(key.clone())).unwrap();
    }
    assert!(node.leave(LONG).wait());

    let printed = outputs.map(|name| fs::read_to_string(user.path(name)).unwrap());
    assert!(printed.iter().all(|it| !it.is_empty() && !it.contains("note")));
    for key in &keys {
        assert!(printed.iter().any(|it| it.matches(key).count() == 4), "{key} is spread");
    }
}

#[test]
fn a_key_that_no_line_has_is_a_warning() {
    let user = User::new();
    fs::write(user.path("in"), "{\"user\":7}\nno JSON\n").unwrap();
    for command in [&["publish", "t", "-w0"][..], &["route"]] {
        let output = user.run(&[command, &["in", "--jsonl", "-k", "usr"]].concat());
        for warning in ["no line has a value in field `usr`", "in: line 2 is no JSON object"] {
            assert!(text(&output.stderr).contains(warning), "{output:?}");
        }
    }
}

#[test]
fn route_takes_the_value_of_a_json_field_however_it_is_written() {
    let user = User::new();
    let lines = [r#"{"id":7}"#, r#"{ "x": {"id":1}, "id": "7" }"#, r#"{"\u0069d":"\u0037"}"#];
    fs::write(user.path("json"), lines.join("\n")).unwrap();
    fs::write(user.path("word"), "7").unwrap();
    assert_ended(&user.run(&["route", "json", "-qn64", "-kid", "--jsonl", "-oa"]), 0, "");
    assert_ended(&user.run(&["route", "word", "-qn64", "-k1", "-ob"]), 0, "");
    let chosen = (1..=64).find(|n| !user.lines(&format!("b/receiver-{n:04}.tsv")).is_empty());
    assert_eq!(user.lines(&format!("a/receiver-{:04}.jsonl", chosen.unwrap())), lines);
}

#[test]
fn the_undelivered_records_of_a_table_are_a_table() {
    let (user, table) = (User::new(), "id,note\n1,\"a\nb\"\n");
    let output = user.publish(&["t", "-w0", "--csv", "-kid", "-urest"], table);
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(fs::read_to_string(user.path("rest")).unwrap(), table);
}

#[test]
fn a_retry_with_the_same_options_sends_each_undelivered_record() {
    for (options, records) in
        [("--header", &["1,a", "2,b"][..]), ("-q", &["id,user", "1,a", "2,b"])]
    {
        let user = User::new();
        let first = ["t", "-w0", "--csv", "--skip=1", options, "-urest"];
        assert_eq!(user.publish(&first, "Report\nid,user\n1,a\n2,b\n").status.code(), Some(1));

        let _subscriber = Running(user.start(&["subscribe", "t"], "out"));
        assert!(user.run(&["publish", "t", "--csv", "--skip=1", options, "rest"]).status.success());
        assert_eq!(user.lines("out"), records);
    }
}

#[test]
fn a_pipe_from_the_undelivered_file_keeps_all_of_its_lines() {
    let user = User::new();
    fs::write(user.path("rest"), "one\ntwo\n").unwrap();
    let mut earlier = File::open(user.path("rest")).unwrap();
    let mut subscriber = user.piped("subscribe t");
    let mut printed = lines_of(&mut subscriber.0.stdout).map(Result::unwrap);
    let mut publisher = user.piped("publish t -u rest");
    let mut pipe = publisher.0.stdin.take().unwrap();

    // The first line makes the command empty the file.
    std::io::copy(&mut std::io::Read::take(&mut earlier, 4), &mut pipe).unwrap();
    assert_eq!(printed.next().unwrap(), "one");
    assert_eq!(std::io::copy(&mut earlier, &mut pipe).unwrap(), 4);
    drop(pipe);
    assert_eq!(printed.next().unwrap(), "two");
    assert!(publisher.0.wait().unwrap().success());
    assert!(user.lines("rest").is_empty());
}

#[test]
fn a_publisher_that_gives_up_appends_only_what_fits_the_earlier_lines() {
    let user = User::new();
    fs::write(user.path("rest"), "id,user\n1,a").unwrap();
    let give_up = |table: &str| {
        fs::write(user.path("in"), table).unwrap();
        user.run(&["publish", "t", "in", "-t100ms", "--csv", "-kuser", "-urest"])
    };
    assert_eq!(give_up("id,user\n2,b\n").status.code(), Some(1));
    assert!(text(&give_up("user,id\nc,3\n").stderr).contains("which had another header"));
    assert_eq!(user.lines("rest"), ["id,user", "1,a", "2,b"]);
}

#[test]
fn a_log_that_is_the_undelivered_file_keeps_its_lines() {
    let user = User::new();
    fs::write(user.path("log"), "earlier\n").unwrap();
    fs::write(user.path("in"), "one\n").unwrap();
    let mut command = user.command(&["publish", "t", "in", "-w0", "-u/dev/stdout"]);
    command.stdout(File::options().append(true).open(user.path("log")).unwrap());
    assert_eq!(command.output().unwrap().status.code(), Some(1));
    assert_eq!(user.lines("log"), ["earlier", "one"]);
}

#[test]
fn json_behind_a_comment_is_a_warning() {
    let user = User::new();
    let mut exposer = user.piped("expose 1");
    exposer.0.stdin.take().unwrap().write_all(b"// limits\n{\n  \"limit\": 21\n}\n").unwrap();
    assert!(lines_of(&mut exposer.0.stderr).next().unwrap().unwrap().contains("--whole"));
}

#[test]
fn an_exposer_warns_if_it_offers_only_the_last_line_of_a_document() {
    let user = User::new();
    for (content, args, warns) in [
        ("port: 80\nhost: a\n", "in", false),
        ("port: 80\nhost: a\n", "in --lines", false),
        ("port: 80\nhost: a\n", "- --raw", true),
        ("port: 80\nhost: a", "-", true),
        ("port: 80\nhost: a\n", "in --whole", false),
        ("port: 80\n\n", "in", false),
        ("21\n{\"a\":1}\n", "in", false),
        ("a,b\nc,d\n", "in --csv", false),
    ] {
        fs::write(user.path("in"), content).unwrap();
        let mut exposer = user.piped(&format!("expose 1 {args} --exit --timeout 1ms"));
        // An exposer of a file may have ended.
        exposer.0.stdin.take().unwrap().write_all(content.as_bytes()).ok();
        let said = Vec::from_iter(lines_of(&mut exposer.0.stderr).map(Result::unwrap));
        assert_eq!(said.iter().any(|line| line.contains("--whole")), warns, "{args}: {said:?}");
    }
}

#[test]
fn an_exposer_warns_if_json_lines_become_one_text() {
    let user = User::new();
    fs::write(user.path("in"), "{\"a\":1}\n{\"a\":2}\n").unwrap();
    let mut exposer = user.piped("expose 1 in");
    assert!(lines_of(&mut exposer.0.stderr).next().unwrap().unwrap().contains("--lines"));
}

#[test]
fn an_empty_input_is_no_whole_state() {
    let output = User::new().run(&["expose", "1", "--whole", "--exit"]);
    assert_ended(&output, 1, "error: the last state has not arrived: the input is empty\n");
}

#[test]
fn a_publisher_that_cannot_work_keeps_the_undelivered_file() {
    let user = User::new();
    fs::write(user.path("rest"), "kept\n").unwrap();
    fs::hard_link(user.path("rest"), user.path("link")).unwrap();
    fs::write(user.path("damaged"), b"\x1f\x8b\x08\0 no gzip").unwrap();
    for mistake in ["rest", "link", "-", "none", "damaged", "/dev/null --listen=nonsense"] {
        let mut command = user.command(&["publish", "t", "-w0", "-urest"]);
        command.args(mistake.split(' ')).stdin(File::open(user.path("rest")).unwrap());
        assert!(!command.output().unwrap().status.success(), "{mistake}");
        assert_eq!(user.lines("rest"), ["kept"], "{mistake}");
    }
}

#[test]
fn the_secret_file_cannot_be_the_undelivered_file() {
    let user = User::new();
    let secret = user.run(&["secret"]).stdout;
    fs::write(user.path("key"), &secret).unwrap();
    assert!(!user.run(&["publish", "t", "-w0", "-ukey", "--secret-file=key"]).status.success());
    assert_eq!(fs::read(user.path("key")).unwrap(), secret);
}

#[test]
fn a_subscriber_without_standard_output_does_not_start() {
    let user = User::new();
    let mut shell = std::process::Command::new("sh");
    shell.args([
        "-c",
        "exec \"$0\" subscribe t --state-dir . >&-",
        env!("CARGO_BIN_EXE_mainspring"),
    ]);
    let output = shell.current_dir(user.path("")).output().unwrap();
    assert_ended(&output, 1, "error: standard output is closed\n");
}

#[test]
fn an_exposer_offers_a_whole_file_unless_it_is_read_by_lines() {
    const JSON: &str = "{\n  \"limit\": 21\n}\n";
    let files = forms(JSON).map(|form| (form, "in", JSON));
    let others = [
        (b"21\r\n\r\n".to_vec(), "--file=in", "21\n"),
        (b"a,b\n1,\"2\n3\"\n".to_vec(), "in --csv --header", "1,\"2\n3\"\n"),
        (Vec::new(), "--whole", JSON),
        (b"limit: 5\nmode: safe\n".to_vec(), "in", "limit: 5\nmode: safe\n"),
        (b"[desk]\nlimit = 5\n".to_vec(), "in", "[desk]\nlimit = 5\n"),
        (b"{\n\n".to_vec(), "in --lines", "{\n"),
    ];
    for (content, args, expected) in files.into_iter().chain(others) {
        let user = User::new();
        fs::write(user.path("in"), content).unwrap();
        let mut exposer = user.piped(&format!("expose 1 {args}"));
        exposer.0.stdin.take().unwrap().write_all(JSON.as_bytes()).unwrap();
        assert_eq!(text(&user.run(&["observe", "1", "-c1"]).stdout), expected, "{args}");
    }

    let user = User::new();
    let mut exposer = user.piped("expose 1");
    exposer.0.stdin.take().unwrap().write_all(JSON.as_bytes()).unwrap();
    assert!(lines_of(&mut exposer.0.stderr).next().unwrap().unwrap().contains("--whole"));
    fs::write(user.path("cut"), &JSON[..10]).unwrap();
    assert!(text(&user.run(&["expose", "2", "cut"]).stderr).contains("begins as JSON"));
}
