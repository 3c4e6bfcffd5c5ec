//! Prints the outcome of each request of `ask`, in the order of the requests, and counts the failures.

use std::fmt::Display;
use std::io::{self, Write};

use bytes::Bytes;
use mainspring::node::AskError;
use serde_json::json;

use crate::command::json::write_text;
use crate::command::node::early_end::EarlyEnd;
use crate::command::node::error::Error;
use crate::command::stderr;
use crate::command::terminal::{Escapes, say};

/// A long answer is written in pieces, so that a slow reader differs from one that has stopped.
const PIECE: usize = 4096;

pub(super) struct Outcomes<'a> {
    service: &'a str,
    early_end: &'a EarlyEnd,
    is_json: bool,
    /// The only answer is printed as it is, without a line feed.
    is_binary: bool,
    /// The number of the last request that has an outcome. Requests count from 1.
    last: u64,
    failed: u64,
    /// How many of the failed requests may have run.
    doubtful: u64,
}

impl<'a> Outcomes<'a> {
    pub(super) fn new(
        service: &'a str,
        is_json: bool,
        is_binary: bool,
        early_end: &'a EarlyEnd,
    ) -> Self {
        Self { service, early_end, is_json, is_binary, last: 0, failed: 0, doubtful: 0 }
    }

    /// Prints the outcome of the next request.
    pub(super) fn add(&mut self, outcome: Result<Bytes, AskError>) -> Result<(), Error> {
        match outcome {
            Ok(answer) => self.add_answer(&answer),
            Err(AskError::NoServer) => self.add_no_server(""),
            Err(error) => self.add_failure(&error, error.may_have_run()),
        }
    }

    /// Prints that the next request has found no server, with a remark on that.
    pub(super) fn add_no_server(&mut self, remark: &str) -> Result<(), Error> {
        let name = self.service;
        let cause = format!("the service {name:?} has no server{remark}; the request has not run");
        self.add_failure(&cause, false)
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
        self.print(line)
    }

    fn print(&self, mut line: Vec<u8>) -> Result<(), Error> {
        if self.is_json || !self.is_binary {
            line.push(b'\n');
        }
        for piece in Escapes::of_stdout(self.is_json).apply(&line).chunks(PIECE) {
            io::stdout().write_all(piece).map_err(Error::Output)?;
            self.early_end.note_printed();
        }
        io::stdout().flush().map_err(Error::Output)
    }

    /// Prints the outcome of the next request, which was still open when the command had to end.
    pub(super) fn add_abandoned(&mut self) -> Result<(), Error> {
        self.add_failure(&"the command has ended early; the request may have run", true)
    }

    fn add_failure(&mut self, cause: &dyn Display, may_have_run: bool) -> Result<(), Error> {
        self.last += 1;
        self.failed += 1;
        self.doubtful += u64::from(may_have_run);

        if !self.is_json {
            // Nothing else tells which request has failed, so this line must not be dropped.
            stderr::wait_for_space();
        }
        say(format_args!("error: request {}: {cause}", self.last));
        if !self.is_json {
            return Ok(());
        }
        let error = cause.to_string();
        let line = json!({"request": self.last, "error": error, "may_have_run": may_have_run});
        self.print(line.to_string().into_bytes())
    }

    /// Returns an error unless each request has its answer.
    pub(super) fn finish(self) -> Result<(), Error> {
        let Self { last: asked, failed, doubtful, .. } = self;
        if failed == 0 { Ok(()) } else { Err(Error::Unanswered { asked, failed, doubtful }) }
    }
}
