//! `--exec`: each command gets the lines of its receiver, and no failure of a command goes unnoticed.

use std::io::{BufRead, BufReader, Write};

use super::workspace::{AssertStatus, Workspace, lines, start, text};

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<_> = text.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn a_command_gets_what_the_file_of_its_receiver_would_have() {
    for options in ["-n 11 -k 2", "-n 3 --by broadcast", "-n 4 --csv -d ' ' -k user-0"] {
        let workspace = Workspace::new();
        let parts = workspace.parts(&format!("{options} --format plain"), lines("a", 20_000));
        let script =
            format!("cat in | route {options} --exec 'gzip > part-{{}}.gz' && gunzip *.gz");
        workspace.shell(&script).succeeds();
        for (index, part) in parts.iter().enumerate() {
            assert!(workspace.read(&format!("part-{}", index + 1)) == part.as_bytes());
        }
    }
}

#[test]
fn a_command_knows_its_number() {
    let script = "route -n 2 --exec 'printf {}{}-$MAINSPRING_RECEIVER/$MAINSPRING_RECEIVERS'";
    let run = Workspace::new().shell(script).succeeds();
    assert_eq!(sorted(&text(&run.stdout)), ["11-1/2", "22-2/2"]);
}

#[test]
fn the_output_of_commands_passes_in_whole_lines() {
    let workspace = Workspace::new();
    let long: String = (0..9).map(|nth| nth.to_string().repeat(200_000) + "\n").collect();
    let input = lines("a", 20_000) + &long;
    workspace.write("in", &input);
    let run = workspace.shell("route -n 4 --memory 64K --exec 'dd obs=777' in").succeeds();
    assert!(sorted(&text(&run.stdout)) == sorted(&input));
    let single = workspace.shell("route --exec gzip in | gunzip").succeeds();
    assert!(single.stdout == input.as_bytes());
    workspace.shell("route -n 2 --max-line 1K --exec 'cat /dev/zero'").fails(1, "over --max-line");
}

#[test]
fn a_command_that_fails_or_ends_early_stops_the_run() {
    let workspace = Workspace::new();
    for (end, message) in [
        ("exit 3", "failed with exit code 3"),
        ("kill -9 $$", "was ended by signal 9"),
        ("exit 0", "ended early"),
    ] {
        for input in ["yes", "seq 3"] {
            let script = format!("{input} | route -n 3 --exec '[ {{}} = 2 ] && {end}; wc -l'");
            let run = workspace.shell(&script);
            let stderr = text(&run.fails(1, &format!("receiver 2: the command {message}")).stderr);
            assert!(stderr.lines().any(|row| row.starts_with(" 2 ") && row.contains(message)));
            assert_eq!(stderr.matches("error:").count(), 1, "{stderr}");
        }
    }
}

#[test]
fn a_command_gets_a_line_soon_and_its_failure_needs_no_further_input() {
    let workspace = Workspace::new();
    let mut child = start(&mut workspace.script("route --exec 'head -n 1; exit 3'"));
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(b"$(text)\n").unwrap();
    assert_eq!(child.wait_with_output().unwrap().fails(1, "exit code 3").stdout, b"$(text)\n");
}

#[test]
fn keep_going_feeds_the_other_commands_while_there_are_any() {
    let workspace = Workspace::new();
    let script = "seq 300000 | route -n 3 --keep-going --exec '[ {} != 2 ] && wc -l'";
    assert_eq!(workspace.shell(script).fails(1, "receiver 2").stdout, b"100000\n100000\n");
    workspace.shell("yes | route -n 3 --keep-going --exec false").fails(1, "receiver 3");
}

#[test]
fn a_failing_standard_output_ends_the_commands() {
    let workspace = Workspace::new();
    workspace.shell("yes | route -n 2 --exec cat > /dev/full").fails(1, "output: No space left");
    let mut child = start(&mut workspace.script("yes | route -n 3 --keep-going --exec cat"));
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    let run = child.wait_with_output().unwrap();
    assert!(!text(&run.fails(141, "closed by its reader").stderr).contains("receiver"));
}

#[test]
fn the_limit_on_open_files_is_raised_or_named_before_any_command_starts() {
    let workspace = Workspace::new();
    workspace.shell("ulimit -n 40; route -n 30 --exec ': > started'").fails(1, "the limit is 40");
    assert!(!workspace.path("started").exists());
    let run = workspace.shell("ulimit -Sn 40; seq 30 | route -n 30 --exec cat").succeeds();
    assert_eq!(text(&run.stdout).lines().count(), 30);
}

#[test]
fn the_output_of_commands_passes_in_whole_records() {
    let workspace = Workspace::new();
    // Each command has printed more than a pipe holds before either ends its record.
    let command = r#"printf "{},\""; yes {} | head -n 100000; : > half-{}
        until [ -e half-1 ] && [ -e half-2 ]; do sleep 0.01; done; echo \""#;
    let run = workspace.shell(&format!("route --csv -n 2 --exec '{command}'")).succeeds();
    for number in 1..=2 {
        let record = format!("{number},\"{}\"\n", format!("{number}\n").repeat(100_000));
        assert!(text(&run.stdout).contains(&record));
    }
    for limit in ["1K", "1M"] {
        let script = format!(r#"route --csv -n 2 --max-line {limit} --exec 'echo \"; seq 999'"#);
        assert_eq!(text(&workspace.shell(&script).succeeds().stdout).lines().count(), 2000);
    }
}

#[test]
fn compressed_outputs_are_not_mixed() {
    let workspace = Workspace::new();
    let run = workspace.shell("seq 9 | route -n 2 --exec gzip");
    assert!(run.fails(1, "printed compressed data").stdout.is_empty());
}

#[test]
fn a_background_process_does_not_hide_the_failure_of_its_command() {
    let workspace = Workspace::new();
    let command = "sleep 130 2>&- & echo $! > pid; echo last; exit 3";
    let script = format!("yes | route --exec '{command}'; code=$?; kill $(cat pid); exit $code");
    assert_eq!(workspace.shell(&script).fails(1, "exit code 3").stdout, b"last\n");
}
