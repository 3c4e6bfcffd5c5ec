//! The machine beside its writer: in another process, at an earlier time, or over a recorded folder.

use std::fmt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use super::deep::Deep;
use super::error::{Error, Result};
use super::history::{History, Records, Source};
use super::machine::StateMachine;
use super::recovery::{check_schemas, first_state, replay};
use super::step::Stepper;
use super::tracker::Tracker;
use crate::Seq;
use crate::journal::entry::Record;
use crate::journal::error::Error as JournalError;
use crate::journal::files::Folder;

/// A time of at most this age was probably just read from the clock.
const PRESENT: Duration = Duration::from_secs(1);

/// A copy of a machine that applies the records of a directory one by one. It takes no lock, and changes nothing.
///
/// It follows across restarts of the writer, and compares the digests as a restart does. A difference shows at the
/// next block, so the steps of one block have been returned by then.
///
/// A copy returns only steps of its own version. Where the next version has the next record, it fails with
/// [`OtherMachine`](Error::OtherMachine). Open a copy of that version at the same [position](Self::position).
pub struct Replay<M: StateMachine> {
    machine: Deep<M>,
    tracker: Tracker,
    records: Records<M::Input, M::Output>,
    stepper: Stepper<M>,
    /// The panic or the failed reload that has spoilt the state.
    failure: Option<Error>,
}

/// What the machine has done at one record.
#[non_exhaustive]
pub struct Step<M: StateMachine> {
    /// The number of the record. A follower stores it with its own model.
    pub seq: Seq,
    /// The time of the record.
    pub time: SystemTime,
    /// The input and its output. None for a tick, a gap, or a record that was skipped.
    pub call: Option<(M::Input, M::Output)>,
    /// The events, each with its number.
    pub events: Vec<(u64, M::Event)>,
}

impl Folder {
    /// See [`Replay::open`].
    pub fn replay<M: StateMachine>(&self, after: Seq) -> Result<Replay<M>> {
        check_schemas::<M>(&mut Vec::new())?;
        let mut history = History::load(self, Source::Files(self.clone()), after, None)?;
        let mut machine = first_state(&mut history)?;
        let records = replay(&mut *machine, &mut history)?;
        Ok(Replay {
            machine,
            tracker: history.tracker,
            records,
            stepper: Stepper::new(),
            failure: None,
        })
    }

    /// See [`Replay::open_at`].
    pub fn replay_at<M: StateMachine>(&self, time: SystemTime) -> Result<Replay<M>> {
        // In this order, a record that comes meanwhile does not pass for one that is ahead of the clock.
        let last = self.last_record()?;
        let now = self.now();
        if now.duration_since(time).is_ok_and(|age| age <= PRESENT) {
            let is_ahead = match self.seq_before(now + Duration::from_nanos(1)) {
                Err(JournalError::Pruned { .. }) => true,
                seq => seq? < last,
            };
            if is_ahead {
                return self.replay(last);
            }
        }
        self.replay(self.seq_before(time)?)
    }
}

impl<M: StateMachine> Replay<M> {
    /// Returns a copy with the state as of a number. The first state has the number 0.
    ///
    /// # Blocking
    ///
    /// Loads the snapshot before that number, and replays the records in between.
    ///
    /// # Errors
    ///
    /// The journal's [`Pruned`](crate::journal::Error::Pruned) for a number before the kept history, and its
    /// [`Ahead`](crate::journal::Error::Ahead) for one behind the last record. Its
    /// [`NoJournal`](crate::journal::Error::NoJournal) until the first writer has saved the first state. Each
    /// other error of a recovery.
    pub fn open(folder: impl AsRef<Path>, after: Seq) -> Result<Self> {
        Folder::at(folder.as_ref())?.replay(after)
    }

    /// Returns a copy with the state just before a time. With the present time, that is the newest state.
    ///
    /// The journal's time stays [ahead](crate::journal::Entry::time) of a clock that was set back. Meanwhile, each time
    /// within the last second stands for the present.
    ///
    /// # Blocking
    ///
    /// Loads the snapshot before that time, and replays the records in between.
    ///
    /// # Errors
    ///
    /// Those of [`open`](Self::open).
    pub fn open_at(folder: impl AsRef<Path>, time: SystemTime) -> Result<Self> {
        Folder::at(folder.as_ref())?.replay_at(time)
    }

    /// Returns the state as of the last step. After a panic of the machine, it is spoilt.
    pub fn state(&self) -> &M {
        &self.machine
    }

    /// Returns the number of the last record that was applied.
    pub fn position(&self) -> Seq {
        self.tracker.point.seq
    }

    /// Lets the copy go on behind the [difference](Error::Differs) that ends at this number.
    pub fn accept_difference(&mut self, last: impl Into<Seq>) {
        self.tracker.repairs.accepted.push(last.into());
    }

    /// Has the copy skip the record with this number, as the writer was [told](super::Builder::skip) to.
    ///
    /// No copy opens between a repaired record and the snapshot of that repair. Open it before the record, and step on.
    pub fn skip(&mut self, seq: impl Into<Seq>) {
        self.tracker.repairs.skipped.push(seq.into());
    }

    /// Applies the next record; waits until there is one.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, and blocks the thread until the next record is synced.
    ///
    /// # Errors
    ///
    /// [`Differs`](Error::Differs), [`Panicked`](Error::Panicked), [`OtherMachine`](Error::OtherMachine), and those of
    /// [`Reader::recv`](crate::journal::Reader::recv). A copy that has fallen behind the kept history gets `Pruned`.
    pub fn recv(&mut self) -> Result<Step<M>> {
        self.recv_timeout(Duration::MAX)
    }

    /// Applies the next record; waits for it, but no longer than `timeout`.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, and blocks the thread until the next record is synced, or the time is up.
    ///
    /// # Errors
    ///
    /// The journal's [`Timeout`](crate::journal::Error::Timeout), and those of [`recv`](Self::recv).
    pub fn recv_timeout(&mut self, timeout: Duration) -> Result<Step<M>> {
        self.next(Some(timeout))?.ok_or(Error::Closed)
    }

    /// Applies the next record, or returns none if there is none now.
    ///
    /// # Blocking
    ///
    /// Reads from the disk, as [`Reader::try_recv`](crate::journal::Reader::try_recv) does.
    ///
    /// # Errors
    ///
    /// Those of [`recv`](Self::recv).
    pub fn try_recv(&mut self) -> Result<Option<Step<M>>> {
        self.next(None)
    }

    fn next(&mut self, timeout: Option<Duration>) -> Result<Option<Step<M>>> {
        self.failure.clone().map_or(Ok(()), Err)?;
        let Some(mut entry) = self.records.next(timeout)? else { return Ok(None) };
        let mut input = None;
        if let Record::Message(call) = &mut entry.record {
            // The copy stays in front of a difference, which the program may accept.
            if let Some(Err(difference)) = call.digest.map(|recorded| self.tracker.check(recorded))
            {
                self.records.put_back(entry);
                return Err(difference);
            }
            call.digest = None;
            input = call.input().cloned();
        }

        let (seq, time) = (entry.seq, entry.time);
        let output = self.stepper.step(&mut self.machine, &mut self.tracker, entry);
        self.failure = output.as_ref().err().cloned();
        Ok(Some(Step {
            seq,
            time,
            call: input.zip(output?),
            events: self.stepper.cx.take_events().collect(),
        }))
    }
}

impl<M: StateMachine> fmt::Debug for Replay<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replay").field("position", &self.position()).finish_non_exhaustive()
    }
}

impl<M> fmt::Debug for Step<M>
where
    M: StateMachine<Input: fmt::Debug, Output: fmt::Debug, Event: fmt::Debug>,
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seq, time, call, events } = self;
        f.debug_struct("Step")
            .field("seq", seq)
            .field("time", time)
            .field("call", call)
            .field("events", events)
            .finish()
    }
}
