//! Prints the outcome of each request of `ask`, in the order of the requests, and counts the failures.

use std::fmt::Display;
use std::io::{self, Write};

use bytes::Bytes;
use mainspring::node::AskError;
use serde_json::json;

use crate::command::json::{print_line, write_text};
use crate::command::node::error::Error;
use crate::command::terminal::{Escapes, say};

pub(super) struct Outcomes {
    is_json: bool,
    /// The number of the last request that has an outcome. Requests count from 1.
    last: u64,
    failed: u64,
    /// How many of the failed requests may have run.
    doubtful: u64,
}

impl Outcomes {
    pub(super) fn new(is_json: bool) -> Self {
        Self { is_json, last: 0, failed: 0, doubtful: 0 }
    }

    /// Prints the outcome of the next request.
    pub(super) fn add(&mut self, outcome: Result<Bytes, AskError>) -> Result<(), Error> {
        match outcome {
            Ok(answer) => self.add_answer(&answer),
            Err(error) => self.add_failure(&error, error.may_have_run()),
        }
    }

    fn add_answer(&mut self, answer: &[u8]) -> Result<(), Error> {
        self.last += 1;
        let mut line = Vec::new();
        if self.is_json {
            line.extend(format!("{{\"request\":{},", self.last).bytes());
            write_text(answer, &mut |bytes| line.extend(bytes));
            line.push(b'}');
        } else {
            line.extend(answer);
        }
        line.push(b'\n');
        io::stdout()
            .write_all(&Escapes::of_stdout(self.is_json).apply(&line))
            .map_err(Error::Output)
    }

    /// Prints the outcome of the next request, which was still open when the command had to end.
    pub(super) fn add_abandoned(&mut self) -> Result<(), Error> {
        self.add_failure(&"the command has ended early; the request may have run", true)
    }

    fn add_failure(&mut self, cause: &dyn Display, may_have_run: bool) -> Result<(), Error> {
        self.last += 1;
        self.failed += 1;
        self.doubtful += u64::from(may_have_run);

        say(format_args!("error: request {}: {cause}", self.last));
        if !self.is_json {
            return Ok(());
        }
        let error = cause.to_string();
        let line = json!({"request": self.last, "error": error, "may_have_run": may_have_run});
        print_line(&line).map_err(Error::Output)
    }

    /// Returns an error unless each request has its answer.
    pub(super) fn finish(self) -> Result<(), Error> {
        let Self { last: asked, failed, doubtful, .. } = self;
        if failed == 0 { Ok(()) } else { Err(Error::Unanswered { asked, failed, doubtful }) }
    }
}
