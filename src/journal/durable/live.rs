//! The writer's part: it looks up keys, applies the blocks that it has stored, and answers.
//!
//! A repeat gets no record. If its first call is in the open block, it is answered behind that block.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use super::call::Call;
use super::deep::Deep;
use super::error::{CallError, Error, Refusal, Result};
use super::hub::Hub;
use super::keys::check_text;
use super::machine::StateMachine;
use super::pending::Caller;
use super::schedule::{Load, Pace};
use super::settings::Limits;
use super::state_lock::TURN;
use super::step::{CallOf, Stepper, catching_at};
use super::tracker::{Tracker, digest_of_input};
use super::turnstile::Turnstile;
use crate::Seq;
use crate::base::log;
use crate::codec::error::AnyError;
use crate::engine::now;
use crate::journal::entry::{Entry, Record};
use crate::journal::error::{Error as JournalError, Result as JournalResult};
use crate::journal::files::Folder;
use crate::journal::stats::{Role, Synced};
use crate::journal::writer::{Admission, Applier};
use crate::sync::block_on_timeout;

/// If a tick leaves a timer due, the next one comes after this time. So a wrong `on_timer` does not fill the disk.
const TICK_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Live<M: StateMachine> {
    hub: Arc<Hub<M>>,
    turnstile: Arc<Turnstile>,
    limits: Limits,
    has_stream: bool,
    uptime: Uptime,
    stepper: Stepper<M>,
    /// When the first record of the open block was admitted.
    opened_at: Instant,
    /// Whether a message is admitted, and not yet in the block. The block before it can end meanwhile.
    is_admitting: bool,
    /// The records of the open block.
    block: VecDeque<(Seq, Record<CallOf<M>>)>,
    /// The place of each key in that block.
    open_keys: HashMap<Arc<str>, usize>,
    /// The repeats of these keys.
    repeats: Vec<(Arc<str>, Caller<M::Output>)>,
    /// The callers of the applied inputs, and their outputs. They wait until the state is unlocked.
    callers: Vec<Caller<M::Output>>,
    outputs: Vec<M::Output>,
    /// Why the state cannot be saved, while that refuses new calls.
    unsavable: Option<String>,
    pace: Pace,
    /// Where the times of the pace begin.
    began: Instant,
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
    /// How long the writer has to pause for a snapshot that is under way.
    pause: Option<Duration>,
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
        turnstile: Arc<Turnstile>,
        folder: Folder,
        limits: Limits,
        has_stream: bool,
    ) -> Result<Self> {
        let tracker = turnstile.lock();
        hub.board.events.change(|events| {
            events.log = tracker.events.clone();
            events.is_current = true;
        });
        let mut live = Self {
            next_timer: hub
                .change(|machine| catching_at(tracker.point.seq, || machine.next_timer()))?,
            hub,
            turnstile: turnstile.clone(),
            limits,
            has_stream,
            uptime: Uptime { before: tracker.keys.uptime(), began: folder.monotonic(), folder },
            stepper: Stepper::new(),
            opened_at: now(),
            is_admitting: false,
            block: VecDeque::new(),
            open_keys: HashMap::new(),
            repeats: Vec::new(),
            callers: Vec::new(),
            outputs: Vec::new(),
            unsavable: None,
            pace: Pace::default(),
            began: now(),
            panic: None,
        };
        live.publish(&tracker, Duration::ZERO, Load::default());
        Ok(live)
    }

    pub(super) fn next_timer(&self) -> Option<SystemTime> {
        self.next_timer
    }

    fn look_up(&self, call: &mut CallOf<M>) -> Result<Lookup<M::Output>, CallError> {
        let (Some(key), Record::Message(input)) = (&mut call.key, &call.record) else {
            return Ok(Lookup::New);
        };
        check_text(&key.text)?;
        if let Some(&place) = self.open_keys.get(&key.text)
            && let (_, Record::Message(Call { record: Record::Message(first), .. })) =
                &self.block[place]
        {
            let is_repeat = self.stepper.is_repeat(input, digest_of_input(first));
            return if is_repeat { Ok(Lookup::Open) } else { Err(CallError::KeyReused) };
        }

        let mut tracker = self.turnstile.lock();
        if let Some(kept) = tracker.keys.get(&key.text) {
            return match self.stepper.answer_repeat(kept, tracker.version, input) {
                Err(CallError::KeyReused) => Err(CallError::KeyReused),
                answer => Ok(Lookup::Applied(answer)),
            };
        }
        key.uptime = self.uptime.now();
        if tracker.keys.make_room(key.uptime, self.open_keys.len(), &self.limits) {
            Ok(Lookup::New)
        } else {
            Err(Refusal::TooManyKeys.into())
        }
    }

    /// Fails for a new call while the state cannot be saved. A further input has no caller who could try again.
    fn check_savable(&self, call: &CallOf<M>) -> Result<(), CallError> {
        match &self.unsavable {
            Some(cause) if call.caller.exists() => {
                Err(Refusal::Unsavable { cause: cause.clone() }.into())
            }
            _ => Ok(()),
        }
    }

    /// Asks before each block whether the schedule refuses new calls.
    fn update_refusal(&mut self) {
        if !self.block.is_empty() {
            return;
        }
        let unsavable = self.hub.board.status.lock().schedule.refusal().map(String::from);
        if let (None, Some(cause)) = (&self.unsavable, &unsavable) {
            log!(ERROR, cause = cause; "the state cannot be saved, so new calls are refused, and further inputs wait");
        }
        self.unsavable = unsavable;
    }

    /// Opens the block for its first record, and has that tell what has happened since the last one.
    fn open_block(&mut self, call: &mut CallOf<M>) {
        let tracker = self.turnstile.open_block();
        call.digest = Some(tracker.point.digest);
        call.reloads = tracker.reloads;
        self.opened_at = now();
    }

    /// Applies records of the block until it is the turn of the readers. `load` is what the block has cost before.
    fn apply_some(
        &mut self,
        machine: &mut M,
        tracker: &mut Tracker,
        time: SystemTime,
        mut load: Load,
    ) -> Result<News> {
        let began = now();
        let turn_ends = began + TURN;
        let (mut ended, mut ends_with_tick) = (began, false);
        while ended < turn_ends
            && let Some((seq, mut record)) = self.block.pop_front()
        {
            ends_with_tick =
                matches!(record, Record::Tick | Record::Message(Call { record: Record::Tick, .. }));
            if let Record::Message(call) = &mut record
                && call.input().is_some()
            {
                self.callers.push(call.caller.take_for_block());
            }
            self.outputs.extend(self.stepper.step(
                machine,
                tracker,
                Entry { seq, time, record },
            )?);
            load.records += 1;
            ended = now();
        }
        let took = ended - began;

        let deadline = catching_at(tracker.point.seq, || machine.next_timer())?;
        self.next_timer =
            deadline.map(|it| if ends_with_tick && it <= time { time + TICK_PAUSE } else { it });
        load.work += took;
        Ok(self.publish(tracker, took, load))
    }

    /// Publishes what was applied in so much time, and asks for a snapshot if one is due.
    ///
    /// The state is still locked, so that a read is never ahead of the events. The waiters are woken after that.
    fn publish(&mut self, tracker: &Tracker, took: Duration, load: Load) -> News {
        let board = &self.hub.board;
        let mut status = board.status.lock();
        let has_events = status.stats.events != tracker.events.last();
        if has_events {
            board.events.lock().log.catch_up(&tracker.events, self.limits.event_bytes);
        }
        status.applied = tracker.point;
        status.stats.applied = tracker.point.seq;
        status.stats.apply_time += took;
        status.stats.events = tracker.events.last();
        status.stats.keys = tracker.keys.iter().len();
        status.stats.key_bytes = tracker.keys.bytes();

        status.schedule.add(load);
        let pause = status
            .schedule
            .is_paced()
            .then(|| self.pace.pause_after(load.work, now() - self.began));
        // Before it opens the gate, the keeper waits for the overdue timers.
        let for_keeper =
            status.schedule.is_due(tracker.point.time) || status.role != Some(Role::Writer);
        News { for_keeper, for_consumers: has_events, pause: pause.flatten() }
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
        self.update_refusal();
        let lookup = self.look_up(call).and_then(|lookup| match lookup {
            Lookup::New => self.check_savable(call).map(|()| lookup),
            _ => Ok(lookup),
        });
        let answer = match lookup {
            Ok(Lookup::New) => {
                if self.block.is_empty() {
                    self.open_block(call);
                }
                self.is_admitting = true;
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

    fn encode(&self, call: &CallOf<M>, out: &mut Vec<u8>) -> Result<CallOf<M>, AnyError> {
        self.stepper.inputs.encode_and_copy(call, out)
    }

    fn refuse(&mut self, mut call: CallOf<M>, cause: &JournalError) -> bool {
        self.hub.board.status.lock().stats.refused += 1;
        let has_caller = call.caller.exists();
        call.caller.answer(Err(Refusal::BadInput(Arc::new(cause.clone())).into()));
        if std::mem::take(&mut self.is_admitting) {
            if self.block.is_empty() {
                self.turnstile.close_block();
            }
            // The encoder may have stopped at its limit of levels.
            drop(Deep::new(call));
        }
        has_caller
    }

    fn wrap(&mut self, record: Record<!>) -> Option<CallOf<M>> {
        if !self.block.is_empty() {
            return None;
        }
        self.update_refusal();
        let mut call = Call::of(record.widen());
        self.open_block(&mut call);
        // All copies begin by loading the first state.
        let is_first = self.turnstile.lock().point.seq == Seq::ZERO;
        (call.reloads > 0 && !is_first).then_some(call)
    }

    fn keep(&mut self, seq: Seq, mut record: Record<CallOf<M>>, sent: Option<CallOf<M>>) {
        if let (Record::Message(call), Some(mut sent)) = (&mut record, sent) {
            call.caller = sent.caller.take_for_block();
            self.open_keys.extend(sent.key.map(|key| (key.text, self.block.len())));
        }
        self.is_admitting = false;
        self.block.push_back((seq, record));
    }

    fn apply_block(&mut self, time: SystemTime, synced: Synced) -> JournalResult {
        let (hub, turnstile) = (self.hub.clone(), self.turnstile.clone());
        // A replay decodes each input once. The writer has done that twice while it gathered the block.
        let gathering = (now() - self.opened_at).saturating_sub(synced.took) / 2;
        let mut before = Load { work: gathering, bytes: synced.bytes as u64, records: 0 };
        self.open_keys.clear();
        while !self.block.is_empty() {
            let mut tracker = turnstile.lock();
            let applied = hub
                .change(|it| self.apply_some(it, &mut tracker, time, std::mem::take(&mut before)));
            drop(tracker);
            let news = match applied {
                Ok(news) => news,
                Err(panic) => {
                    let message = panic.to_string();
                    self.panic = Some(panic);
                    return Err(JournalError::Panicked { message });
                }
            };
            self.wake(&news);
            for (mut caller, output) in self.callers.drain(..).zip(self.outputs.drain(..)) {
                caller.answer(Ok(output));
            }
            if let Some(pause) = news.pause {
                block_on_timeout(
                    pause,
                    hub.board
                        .status
                        .until(|it| (it.is_closing || !it.schedule.is_paced()).then_some(())),
                );
            }
        }

        for (text, mut caller) in self.repeats.drain(..) {
            let answer =
                turnstile.lock().keys.get(&text).map(|kept| self.stepper.first_answer(kept));
            caller.answer(answer.unwrap_or(Err(CallError::Unknown)));
        }
        self.opened_at = now();
        if !self.is_admitting {
            turnstile.close_block();
        }
        Ok(())
    }

    fn holds_inputs(&self) -> bool {
        self.hub.board.status.lock().schedule.refusal().is_some()
    }

    fn tick_at(&self) -> Option<SystemTime> {
        // The marks of an idle writer fill its stream, until a snapshot lets it prune.
        let daily = self.has_stream.then(|| {
            let status = self.hub.board.status.lock();
            status.schedule.due_at(status.applied.time)
        });
        self.next_timer.into_iter().chain(daily).min()
    }

    fn end(&mut self, end: &JournalResult) {
        let end = self.panic.take().map_or_else(|| end.clone().map_err(Error::from), Err);
        let refusal = match &end {
            Ok(()) => Error::Closed,
            Err(error) if error.is_lost_lease() => Error::Standby,
            Err(error) => error.clone(),
        };
        if end.is_err() {
            self.turnstile.note_failure();
        }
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
        self.hub.wake_readers();
    }
}
