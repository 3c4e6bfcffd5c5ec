//! The programs of one build, as processes. Each wait has a limit, and a drop kills the process.

use std::fmt::Debug;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

/// Nothing here takes longer, unless it never ends.
pub(crate) const LONG: Duration = Duration::from_secs(60);

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

pub(crate) fn expect<T: PartialEq + Debug>(found: T, expected: T) -> Outcome {
    if found == expected {
        return Ok(());
    }
    let [found, expected] = [found, expected].map(|value| format!("{value:?}"));
    Err(format!("found {found:.200}, expected {expected:.200}").into())
}

/// The folder into which cargo has built, and the home of the user who runs its programs.
pub(crate) struct Build<'a> {
    programs: &'a Path,
    home: &'a Path,
}

impl<'a> Build<'a> {
    pub(crate) fn new(programs: &'a Path, home: &'a Path) -> Self {
        Self { programs, home }
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.home.join(name)
    }

    /// Starts the command `mainspring`.
    pub(crate) fn command(&self, args: &str) -> Outcome<Process> {
        self.start("mainspring", args)
    }

    /// Starts one of the [typed](crate::typed) programs.
    pub(crate) fn typed(&self, args: &str) -> Outcome<Process> {
        self.start("compat", args)
    }

    /// Repeats a command until its output has a word.
    pub(crate) fn wait_until_shown(&self, args: &str, word: &str) -> Outcome {
        for _ in 0..100 {
            let (_, output) = self.command(args)?.end()?;
            if output.iter().any(|line| line.contains(word)) {
                return Ok(());
            }
        }
        Err(format!("`{args}` does not show {word}").into())
    }

    /// Starts a program of this build, or one with an absolute path.
    pub(crate) fn start(&self, program: &str, args: &str) -> Outcome<Process> {
        let mut command = Command::new(self.programs.join(program));
        command.args(args.split(' ')).current_dir(self.home).env("HOME", self.home);
        command.env_remove("XDG_STATE_HOME").env_remove("MAINSPRING_SECRET");
        command.env_remove("MAINSPRING_TOKEN").env("MAINSPRING_TRUST_SYNC", "1");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

        let mut child = command.spawn()?;
        let output = lines_of(child.stdout.take().ok_or("no pipe")?);
        let errors = lines_of(child.stderr.take().ok_or("no pipe")?);
        Ok(Process { args: args.to_owned(), child, output, errors })
    }
}

fn lines_of(pipe: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, lines) = channel();
    let mut read = BufReader::new(pipe).lines().map_while(Result::ok);
    std::thread::spawn(move || read.try_for_each(|line| sender.send(line)));
    lines
}

pub(crate) struct Process {
    args: String,
    child: Child,
    output: Receiver<String>,
    errors: Receiver<String>,
}

impl Process {
    pub(crate) fn write_line(&mut self, line: &str) -> Outcome {
        Ok(writeln!(self.child.stdin.as_mut().ok_or("no pipe")?, "{line}")?)
    }

    pub(crate) fn read_line(&self) -> Outcome<String> {
        self.output.recv_timeout(LONG).map_err(|_| self.failure("prints no line"))
    }

    pub(crate) fn read_json(&self) -> Outcome<serde_json::Value> {
        Ok(serde_json::from_str(&self.read_line()?)?)
    }

    /// Waits for a line of standard error that has these words, and returns what follows them.
    pub(crate) fn read_note(&self, words: &str) -> Outcome<String> {
        loop {
            let line = self.errors.recv_timeout(LONG);
            let line = line.map_err(|_| self.failure(&format!("does not print {words:?}")))?;
            if let Some((_, rest)) = line.split_once(words) {
                return Ok(rest.to_owned());
            }
        }
    }

    /// For `STOP` it returns when all threads of the process have stopped.
    pub(crate) fn signal(&self, name: &str) -> Outcome {
        let kill = format!("kill -s {name} {}", self.child.id());
        expect(Command::new("sh").args(["-c", &kill]).status()?.success(), true)?;
        if name == "STOP" {
            waitid(WaitId::Pid(Pid::from_child(&self.child)), WaitIdOptions::STOPPED)?;
        }
        Ok(())
    }

    pub(crate) fn expect_lines(&self, lines: &[impl AsRef<str>]) -> Outcome {
        lines.iter().try_for_each(|line| expect(self.read_line()?.as_str(), line.as_ref()))
    }

    /// Closes the input, and waits for the end. Returns the exit code and the rest of the output.
    pub(crate) fn end(&mut self) -> Outcome<(Option<i32>, Vec<String>)> {
        drop(self.child.stdin.take());
        let mut lines = Vec::new();
        loop {
            match self.output.recv_timeout(LONG) {
                Ok(line) => lines.push(line),
                Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) => return Err(self.failure("does not end")),
            }
        }
        Ok((self.child.wait()?.code(), lines))
    }

    /// Waits for an end with the code 0. Returns the rest of the output.
    pub(crate) fn succeed(mut self) -> Outcome<Vec<String>> {
        match self.end()? {
            (Some(0), lines) => Ok(lines),
            (code, _) => Err(self.failure(&format!("has ended with {code:?}"))),
        }
    }

    fn failure(&self, what: &str) -> Box<dyn std::error::Error> {
        let said: Vec<_> = self.errors.try_iter().collect();
        format!("`{}` {what}, and says {said:?}", self.args).into()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}
