//! The lines that may not have been handled: counts them, and writes each of them once.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use bytes::Bytes;
use indicatif::ProgressBar;
use mainspring::Receiver;
use mainspring::node::{Ended, Undeliverable, Undelivered};
use parking_lot::Mutex;

use super::list_file::ListFile;
use crate::command::node::error::Error;
use crate::command::terminal::say;

/// How many lines are written at once.
const BATCH: usize = 1024;
/// So many ranges of sequence numbers are remembered. The oldest ones are long settled at all subscribers.
const RANGES_MAX: usize = 1 << 20;

pub(super) struct List {
    /// Warnings are printed above this bar, if there is one.
    bar: Option<ProgressBar>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    file: Option<ListFile>,
    lines: u64,
    reason: String,
    /// Why the command has given up.
    stop: Option<&'static str>,
    /// Why the file is not complete.
    failure: Option<Error>,
}

impl List {
    /// Opens the file, and leaves its content.
    pub(super) fn open(path: Option<&Path>, bar: Option<ProgressBar>) -> Result<Self, Error> {
        let open = |path| ListFile::open(path).map_err(|source| file_error(path, source));
        let state = State { file: path.map(open).transpose()?, ..State::default() };
        Ok(Self { bar, state: Mutex::new(state) })
    }

    /// The command has its subscribers and its input: empties the file of an earlier run.
    pub(super) fn begin(&self, has_pipe: bool) {
        self.state.lock().with_file(|file| file.empty(has_pipe));
    }

    pub(super) fn set_head(&self, head: Vec<u8>) {
        if let Some(file) = &mut self.state.lock().file {
            file.set_head(head);
        }
    }

    /// Adds lines. They are in the file when the call returns.
    pub(super) fn add(&self, lines: impl IntoIterator<Item = Bytes>, reason: &str) {
        let mut state = self.state.lock();
        let mut text = Vec::new();
        for line in lines {
            state.lines += 1;
            text.extend_from_slice(&line);
            text.push(b'\n');
        }
        if text.is_empty() {
            return;
        }
        state.with_file(|file| file.append(&text));
        if std::mem::replace(&mut state.reason, reason.to_owned()) != reason
            && let Some(bar) = &self.bar
        {
            bar.suspend(|| say(format_args!("warning: undelivered lines: {reason}")));
        }
    }

    /// The command gives up, and is about to leave.
    pub(super) fn note_stop(&self, reason: &'static str) {
        self.state.lock().stop = Some(reason);
    }

    /// Adds what the topic reports, until the node has left.
    pub(super) fn collect(&self, mut reports: Receiver<Undelivered<Bytes>>) {
        let (mut seen, mut new) = (Ranges::default(), Vec::new());
        while reports.handle_batch(BATCH, |_, report| new.push(report)).is_ok() {
            // Each subscriber that lacks a broadcast has a report of it.
            new.retain(|report| report.seq.is_none_or(|seq| seen.insert(seq.get())));
            let stop = self.state.lock().stop;
            let reason = match (new.last().map(|last| &last.reason), stop) {
                // The node that has left is that of the command.
                (Some(Undeliverable::Ended(Ended::Left)), Some(stop)) => stop.to_owned(),
                (reason, _) => reason.map(ToString::to_string).unwrap_or_default(),
            };
            self.add(new.drain(..).map(|report| report.message), &reason);
        }
        if reports.missed() > 0 {
            let mut state = self.state.lock();
            state.lines += reports.missed();
            state.with_file(|_| Err(io::Error::other("lines came faster than it was written")));
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.state.lock().failure.is_some()
    }

    /// Returns what the user has to be told.
    pub(super) fn finish(&self) -> impl Iterator<Item = Error> + use<> {
        let mut state = std::mem::take(&mut *self.state.lock());
        state.with_file(ListFile::truncate_outdated);
        let State { lines, reason, failure, .. } = state;
        failure.into_iter().chain((lines > 0).then_some(Error::Undelivered { lines, reason }))
    }
}

impl State {
    fn with_file(&mut self, work: impl FnOnce(&mut ListFile) -> io::Result<()>) {
        if let Some(mut file) = self.file.take() {
            match work(&mut file) {
                Ok(()) => self.file = Some(file),
                Err(source) => self.failure = Some(file_error(file.path(), source)),
            }
        }
    }
}

fn file_error(path: &Path, source: io::Error) -> Error {
    Error::File { name: path.display().to_string(), source }
}

/// A set of numbers that mostly come in rising order: from the first of each range to the one behind it.
#[derive(Default)]
struct Ranges(BTreeMap<u64, u64>);

impl Ranges {
    /// Returns whether the number is new.
    fn insert(&mut self, number: u64) -> bool {
        match self.0.range_mut(..=number).next_back() {
            Some((_, end)) if *end > number => return false,
            Some((_, end)) if *end == number => *end += 1,
            _ => _ = self.0.insert(number, number + 1),
        }
        if self.0.len() > RANGES_MAX {
            self.0.pop_first();
        }
        true
    }
}
