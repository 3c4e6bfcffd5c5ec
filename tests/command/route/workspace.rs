//! A temporary directory for each test of `mainspring route`, and functions that read and check the outputs.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};

use tempfile::TempDir;

use crate::process::heed_signals;

/// A line of an output.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row {
    pub(crate) seq: u64,
    pub(crate) file: String,
    pub(crate) line: u64,
    pub(crate) text: Vec<u8>,
    /// The number of its output file, counted from 1.
    pub(crate) output: usize,
}

/// A temporary directory with inputs and outputs. The command runs in it.
pub(crate) struct Workspace(TempDir);

impl Workspace {
    pub(crate) fn new() -> Self {
        heed_signals();
        Self(TempDir::new().unwrap())
    }

    pub(crate) fn path(&self, name: impl AsRef<OsStr>) -> PathBuf {
        self.0.path().join(name.as_ref())
    }

    pub(crate) fn write(&self, name: impl AsRef<OsStr>, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.path(name)).unwrap()
    }

    pub(crate) fn open(&self, name: &str) -> File {
        File::open(self.path(name)).unwrap()
    }

    /// Any command, with the directory as its user's home.
    pub(crate) fn mainspring(&self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mainspring"));
        command.current_dir(self.0.path()).args(args).stdin(Stdio::null());
        command
            .env("HOME", self.0.path())
            .env_remove("XDG_STATE_HOME")
            .env_remove("MAINSPRING_SECRET");
        command
    }

    pub(crate) fn command(&self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
        let mut command = self.mainspring(["route"]);
        command.args(args);
        command
    }

    /// The command in a shell that first runs `limits`, such as `ulimit`.
    pub(crate) fn command_with_limits(&self, limits: &str) -> Command {
        let mut command = Command::new("sh");
        let script = format!("{limits}; exec \"$0\" route \"$@\"");
        command.current_dir(self.0.path()).args(["-c", &script, env!("CARGO_BIN_EXE_mainspring")]);
        command
    }

    pub(crate) fn route(&self, args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Output {
        self.command(args).output().unwrap()
    }

    /// A shell script in which `route` and `mainspring` are the command. It ends after two minutes at the latest.
    pub(crate) fn script(&self, script: &str) -> Command {
        let script =
            format!(r#"mainspring() {{ "$0" "$@"; }}; route() {{ "$0" route "$@"; }}; {script}"#);
        let mut command = Command::new("timeout");
        command.args(["-s", "KILL", "120", "sh", "-c", &script, env!("CARGO_BIN_EXE_mainspring")]);
        command.current_dir(self.0.path()).stdin(Stdio::null());
        command
    }

    pub(crate) fn shell(&self, script: &str) -> Output {
        self.script(script).output().unwrap()
    }

    /// The texts of all files in `dir`, in the order of their names.
    pub(crate) fn texts(&self, dir: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path(dir)).unwrap();
        let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        paths.sort();
        paths.iter().map(|path| text(&fs::read(path).unwrap())).collect()
    }

    /// Routes `input` with `options`, expects no warning, and returns the texts of the outputs.
    pub(crate) fn parts(&self, options: &str, input: impl AsRef<[u8]>) -> Vec<String> {
        self.write("in", input);
        let stderr = text(&self.shell(&format!("route -f -o out {options} in")).succeeds().stderr);
        assert!(!stderr.contains("warning"), "{stderr}");
        self.texts("out")
    }

    /// Reads the outputs in `dir`, and returns all lines by sequence number.
    pub(crate) fn rows(&self, dir: &str) -> Vec<Row> {
        let mut rows = Vec::new();
        for output in 1.. {
            let Ok(bytes) = fs::read(self.path(format!("{dir}/receiver-{output:04}.tsv"))) else {
                break;
            };
            let output_rows = rows_in(&bytes, output);
            assert!(output_rows.is_sorted(), "sequence numbers rise in each output");
            rows.extend(output_rows);
        }
        rows.sort();
        rows
    }
}

/// Checks how a run ended, and returns its output.
pub(crate) trait AssertStatus {
    fn succeeds(&self) -> Output;
    fn warns(&self, message: &str) -> Output {
        self.fails(0, "warning: ").fails(0, message)
    }
    fn fails(&self, code: i32, message: &str) -> Output;
}

impl AssertStatus for Output {
    fn succeeds(&self) -> Output {
        let stderr = String::from_utf8_lossy(&self.stderr);
        assert_eq!(self.status.code(), Some(0), "{stderr}");
        self.clone()
    }

    fn fails(&self, code: i32, message: &str) -> Output {
        let stderr = String::from_utf8_lossy(&self.stderr);
        assert_eq!(self.status.code(), Some(code), "{stderr}");
        assert!(stderr.contains(message), "`{message}` is not in:\n{stderr}");
        assert!(!stderr.contains("panicked"), "{stderr}");
        self.clone()
    }
}

/// Makes `count` lines with the file's name, the line's index and one of 97 keys.
pub(crate) fn lines(file: &str, count: usize) -> String {
    (0..count).map(|nth| format!("{file} {nth} user-{}\n", nth % 97)).collect()
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn start(command: &mut Command) -> Child {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Parses an output.
pub(crate) fn rows_in(bytes: &[u8], output: usize) -> Vec<Row> {
    let lines = bytes.split_inclusive(|&byte| byte == b'\n');
    let row = |line: &[u8]| {
        let line = line.strip_suffix(b"\n").expect("an output ends with a complete line");
        let mut columns = line.splitn(4, |&byte| byte == b'\t');
        let mut word = || String::from_utf8(columns.next().unwrap().to_vec()).unwrap();
        let (seq, file, line) = (word().parse().unwrap(), word(), word().parse().unwrap());
        Row { seq, file, line, text: columns.next().unwrap().to_vec(), output }
    };
    lines.map(row).collect()
}

/// The texts of the lines of one input file.
pub(crate) fn texts_of(rows: &[Row], file: &str) -> Vec<Vec<u8>> {
    rows.iter().filter(|row| row.file == file).map(|row| row.text.clone()).collect()
}

/// Checks that the sequence numbers are 1, 2, 3 and so on.
pub(crate) fn assert_dense(rows: &[Row]) {
    assert!(rows.iter().map(|row| row.seq).eq(1..=rows.len() as u64));
}

/// Checks that the lines of each input file keep their order.
pub(crate) fn assert_in_order(rows: &[Row]) {
    let mut next = BTreeMap::new();
    for row in rows {
        let line = next.entry(row.file.as_str()).or_insert(1);
        assert_eq!(row.line, *line, "{row:?}");
        *line += 1;
    }
}

/// Parses the summary. Returns messages, bytes, last seq and clock by the first column.
pub(crate) fn summary_in(stderr: &[u8]) -> BTreeMap<String, Vec<String>> {
    let text = String::from_utf8_lossy(stderr);
    let mut summary = BTreeMap::new();
    for line in text.lines() {
        let mut words = line.split_whitespace().map(str::to_owned);
        let Some(first) = words.next() else { continue };
        if first == "total" || first.parse::<u64>().is_ok() {
            summary.insert(first, words.take(4).collect());
        }
    }
    assert!(summary.contains_key("total"), "{text}");
    summary
}

/// Checks that the summary has the messages and the last sequence number of each output, and of all together.
pub(crate) fn assert_summary_matches(summary: &BTreeMap<String, Vec<String>>, rows: &[Row]) {
    for (name, columns) in summary {
        let receiver = name.parse::<usize>().ok();
        let output_rows = || rows.iter().filter(|row| receiver.is_none_or(|nth| row.output == nth));
        let last =
            output_rows().next_back().map_or_else(|| "-".to_owned(), |row| row.seq.to_string());
        assert_eq!(
            [&columns[0], &columns[2]],
            [&output_rows().count().to_string(), &last],
            "{name}"
        );
    }
}
