//! The writer's part: it looks up keys, applies the blocks that it has stored, and answers.
//!
//! A repeat gets no record. If its first call is in the open block, it is answered behind that block.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;

use super::error::{CallError, Error, Refusal, Result};
use super::hub::Hub;
use super::keys::{KEY_BYTES_MAX, Kept};
use super::machine::{Context, StateMachine};
use super::pending::Caller;
use super::settings::{Settings, Unsaved};
use super::state_lock::TURN;
use super::step::{CallOf, catching_at, step};
use super::tracker::{Tracker, decode, digest_of_input};
use crate::Seq;
use crate::codec::described;
use crate::engine::now;
use crate::journal::entry::{Entry, Record};
use crate::journal::error::{Error as JournalError, Result as JournalResult};
use crate::journal::files::Folder;
use crate::journal::stats::Role;
use crate::journal::writer::{Admission, Applier};

/// If a tick leaves a timer due, the next one comes after this time. So a wrong `on_timer` does not fill the disk.
const TICK_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Live<M: StateMachine> {
    hub: Arc<Hub<M>>,
    /// The writer holds it while it applies a block. The keeper takes it to save the live state.
    tracker: Arc<Mutex<Tracker>>,
    settings: Settings,
    has_stream: bool,
    uptime: Uptime,
    cx: Context<M>,
    /// The records of the open block.
    block: VecDeque<(Seq, Record<CallOf<M>>)>,
    /// The place of each key in that block.
    open_keys: HashMap<Arc<str>, usize>,
    /// The repeats of these keys.
    repeats: Vec<(Arc<str>, Caller<M::Output>)>,
    /// The callers of the applied inputs, and their outputs. They wait until the state is unlocked.
    callers: Vec<Caller<M::Output>>,
    outputs: Vec<M::Output>,
    unsaved: Unsaved,
    next_timer: Option<SystemTime>,
    panic: Option<Error>,
}

/// The seconds for which this writer and those before it have run.
struct Uptime {
    folder: Folder,
    before: u32,
    began: Duration,
}

impl Uptime {
    fn now(&self) -> u32 {
        self.before
            .saturating_add(self.folder.monotonic().saturating_sub(self.began).as_secs() as u32)
    }
}

struct News {
    for_keeper: bool,
    for_consumers: bool,
}

/// What a key says of its input.
enum Lookup<O> {
    New,
    /// The first call is in the open block.
    Open,
    Applied(Result<O, CallError>),
}

impl<M: StateMachine> Live<M> {
    /// Takes over the recovered state, and publishes its events and its position.
    pub(super) fn new(
        hub: Arc<Hub<M>>,
        shared_tracker: Arc<Mutex<Tracker>>,
        folder: Folder,
        settings: Settings,
        unsaved: Unsaved,
        has_stream: bool,
    ) -> Result<Self> {
        let tracker = shared_tracker.lock();
        hub.board.events.change(|events| {
            events.log = tracker.events.clone();
            events.is_current = true;
        });
        let mut live = Self {
            next_timer: hub
                .change(|machine| catching_at(tracker.point.seq, || machine.next_timer()))?,
            hub,
            tracker: shared_tracker.clone(),
            settings,
            has_stream,
            uptime: Uptime { before: tracker.keys.uptime(), began: folder.monotonic(), folder },
            cx: Context::new(),
            block: VecDeque::new(),
            open_keys: HashMap::new(),
            repeats: Vec::new(),
            callers: Vec::new(),
            outputs: Vec::new(),
            unsaved,
            panic: None,
        };
        live.publish(&tracker, Duration::ZERO);
        Ok(live)
    }

    pub(super) fn next_timer(&self) -> Option<SystemTime> {
        self.next_timer
    }

    fn look_up(&self, call: &mut CallOf<M>) -> Result<Lookup<M::Output>, CallError> {
        let Some(key) = &mut call.key else { return Ok(Lookup::New) };
        if key.text.is_empty() || key.text.len() > KEY_BYTES_MAX {
            return Err(Refusal::BadKey.into());
        }
        if let Some(&place) = self.open_keys.get(&key.text)
            && let (_, Record::Message(first)) = &self.block[place]
        {
            let is_same = digest_of_input(&first.input) == digest_of_input(&call.input);
            return if is_same { Ok(Lookup::Open) } else { Err(CallError::KeyReused) };
        }

        let mut tracker = self.tracker.lock();
        if let Some(kept) = tracker.keys.get(&key.text) {
            if kept.version == tracker.version && kept.input_digest != digest_of_input(&call.input)
            {
                return Err(CallError::KeyReused);
            }
            return Ok(Lookup::Applied(first_answer(kept)));
        }
        key.uptime = self.uptime.now();
        if tracker.keys.make_room(key.uptime, self.open_keys.len(), &self.settings.limits) {
            Ok(Lookup::New)
        } else {
            Err(Refusal::TooManyKeys.into())
        }
    }

    /// Applies records of the block until it is the turn of the readers.
    fn apply_some(
        &mut self,
        machine: &mut M,
        tracker: &mut Tracker,
        time: SystemTime,
    ) -> Result<News> {
        let began = now();
        let (mut took, mut ends_with_tick) = (Duration::ZERO, false);
        while took < TURN
            && let Some((seq, mut record)) = self.block.pop_front()
        {
            ends_with_tick = matches!(record, Record::Tick);
            if let Record::Message(call) = &mut record {
                self.callers.push(call.caller.take_for_block());
            }
            self.outputs.extend(step(machine, tracker, &mut self.cx, Entry { seq, time, record })?);
            self.unsaved.records += 1;
            took = now() - began;
        }

        let deadline = catching_at(tracker.point.seq, || machine.next_timer())?;
        self.next_timer =
            deadline.map(|it| if ends_with_tick && it <= time { time + TICK_PAUSE } else { it });
        Ok(self.publish(tracker, took))
    }

    /// Publishes what was applied in so much time, and asks for a snapshot if one is due.
    ///
    /// The state is still locked, so that a read is never ahead of the events. The waiters are woken after that.
    fn publish(&mut self, tracker: &Tracker, took: Duration) -> News {
        let board = &self.hub.board;
        let mut status = board.status.lock();
        let has_events = status.stats.events != tracker.events.last();
        if has_events {
            board.events.lock().log.catch_up(&tracker.events, self.settings.limits.event_bytes);
        }
        status.applied = tracker.point;
        status.stats.applied = tracker.point.seq;
        status.stats.apply_time += took;
        status.stats.events = tracker.events.last();
        status.stats.keys = tracker.keys.iter().len();
        status.stats.key_bytes = tracker.keys.bytes();

        self.unsaved.work += took;
        let is_due =
            self.settings.is_snapshot_due(&self.unsaved, tracker.point.time, status.snapshot_bytes);
        if is_due {
            status.wanted = Some(tracker.point);
            self.unsaved = Unsaved::since(tracker.point.time);
        }
        // Before it opens the gate, the keeper waits for the overdue timers.
        News { for_keeper: is_due || status.role != Some(Role::Writer), for_consumers: has_events }
    }

    fn wake(&self, news: &News) {
        if news.for_keeper {
            self.hub.board.status.change(|_| {});
        }
        if news.for_consumers {
            self.hub.board.events.change(|_| {});
        }
    }
}

impl<M: StateMachine> Applier<CallOf<M>> for Live<M> {
    fn admit(&mut self, seq: Seq, call: &mut CallOf<M>) -> Admission {
        let answer = match self.look_up(call) {
            Ok(Lookup::New) => {
                call.digest = self.block.is_empty().then(|| self.tracker.lock().point.digest);
                return Admission::Record;
            }
            Ok(Lookup::Open) => None,
            Ok(Lookup::Applied(answer)) => Some(answer),
            Err(refusal) if !call.caller.exists() => {
                return Admission::Refused(JournalError::Codec { seq, source: Arc::new(refusal) });
            }
            Err(refusal) => {
                self.hub.board.status.lock().stats.refused += 1;
                call.caller.answer(Err(refusal));
                return Admission::Answered;
            }
        };

        self.hub.board.status.lock().stats.repeats += 1;
        match answer {
            Some(answer) => call.caller.answer(answer),
            None => self
                .repeats
                .extend(call.key.take().map(|key| (key.text, call.caller.take_for_block()))),
        }
        Admission::Answered
    }

    fn refuse(&mut self, mut call: CallOf<M>, cause: &JournalError) -> bool {
        self.hub.board.status.lock().stats.refused += 1;
        let has_caller = call.caller.exists();
        call.caller.answer(Err(Refusal::BadInput(Arc::new(cause.clone())).into()));
        has_caller
    }

    fn keep(&mut self, seq: Seq, mut record: Record<CallOf<M>>, sent: Option<CallOf<M>>) {
        if let (Record::Message(call), Some(mut sent)) = (&mut record, sent) {
            call.caller = sent.caller.take_for_block();
            self.open_keys.extend(sent.key.map(|key| (key.text, self.block.len())));
        }
        self.block.push_back((seq, record));
    }

    fn apply_block(&mut self, time: SystemTime, bytes: usize) -> JournalResult {
        let (hub, tracker) = (self.hub.clone(), self.tracker.clone());
        let mut tracker = tracker.lock();
        self.unsaved.bytes += bytes as u64;
        self.open_keys.clear();
        while !self.block.is_empty() {
            match hub.change(|machine| self.apply_some(machine, &mut tracker, time)) {
                Ok(news) => self.wake(&news),
                Err(panic) => {
                    let message = panic.to_string();
                    self.panic = Some(panic);
                    return Err(JournalError::Panicked { message });
                }
            }
            for (mut caller, output) in self.callers.drain(..).zip(self.outputs.drain(..)) {
                caller.answer(Ok(output));
            }
        }

        for (text, mut caller) in self.repeats.drain(..) {
            caller.answer(tracker.keys.get(&text).map_or(Err(CallError::Unknown), first_answer));
        }
        Ok(())
    }

    fn tick_at(&self) -> Option<SystemTime> {
        // The marks of an idle writer fill its stream, until a snapshot lets it prune.
        self.next_timer.into_iter().chain(self.has_stream.then(|| self.unsaved.due_at())).min()
    }

    fn end(&mut self, end: &JournalResult) {
        let end = self.panic.take().map_or_else(|| end.clone().map_err(Error::from), Err);
        let refusal = match &end {
            Ok(()) => Error::Closed,
            Err(error) if error.is_lost_lease() => Error::Standby,
            Err(error) => error.clone(),
        };
        let board = &self.hub.board;
        board.status.change(|status| {
            match refusal {
                Error::Closed => {}
                Error::Standby => status.role = Some(Role::Mirror),
                _ => status.stats.has_failed = true,
            }
            board.events.lock().is_current = matches!(refusal, Error::Closed);
            self.hub.set_gate(Err(refusal));
            status.writer_end = Some(end);
        });
    }
}

fn first_answer<O: described::Value>(kept: &Kept) -> Result<O, CallError> {
    let bytes = kept.output.as_ref().ok_or(Refusal::Skipped)?;
    decode(bytes).ok_or(CallError::Applied)
}
