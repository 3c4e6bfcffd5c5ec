//! The state of a socket: its protocol, joined to its pipes and its receive queues.
//!
//! ```text
//!   send ──── Event ───▶ ┌──────────┐ ── Command ─▶ ┌───────┐     ┌───────────┐
//!                        │ protocol │               │ pipes │ ◀── │ endpoints │
//!   recv ◀── queues ◀─── └──────────┘ ◀── Event ─── └───────┘     └───────────┘
//! ```
//!
//! The state is behind one lock, and the thread that holds it does the I/O, which never blocks:
//!
//! - A sender writes its message itself. Only within a burst does it leave small messages to gather, until they fill
//!   a batch or the I/O thread has woken.
//! - A receiver that empties the queue refills it from the pipes that still have input.
//! - A replier does not read a full pipe. A receiver sets the queued requests of that pipe aside until it has space.
//!   A raw replier does the same while the `window` of a pipe is closed.
//! - The I/O thread does what has to wait for readiness or for a time, in a *turn* of bounded length.
//!
//! In reading order: `waiters`, `schedule` and `queues` stand alone. `link` is one pipe, `pipes` all of them, and
//! `endpoint` makes them. [`Core`] here connects the parts.

mod endpoint;
mod link;
mod pipes;
mod queues;
mod schedule;
mod waiters;
mod window;

pub(super) use endpoint::{Port, Side};
pub(super) use link::Origin;
pub(super) use waiters::Change;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};
use std::{fmt, mem};

use parking_lot::Mutex;

use super::error::Error;
use super::mailbox::{Key, Mailbox, SocketId, Watcher};
use super::message::{Message, PipeId};
use super::options::PRIORITY_DEFAULT;
use super::protocol::{Command, ContextId, Event, Protocol, Step};
use super::stats::Stats;
use super::wait::now;
use crate::Engine;
use crate::base::log;
use pipes::Pipes;
use queues::Queues;
use schedule::Schedule;
use waiters::Waiters;

/// A send this soon after a write belongs to a burst.
const BURST_GAP: Duration = Duration::from_micros(20);
/// The work of one round of reading, in bytes. A frame costs its size and `FRAME_COST`, any other read `READ_COST`.
const READ_BUDGET: usize = 1 << 20;
const FRAME_COST: usize = 2 << 10;
const READ_COST: usize = 16 << 10;

/// A socket, as its handles and the I/O thread share it.
pub(super) struct Shared(Mutex<Core>);

impl Shared {
    pub(super) fn new(
        id: SocketId,
        protocol: Box<dyn Protocol>,
        engine: Engine,
        mailbox: Arc<Mailbox>,
    ) -> Self {
        Self(Mutex::new(Core {
            step: Step::new(now()),
            pipes: Pipes::new(Schedule::new(id, mailbox), &*protocol),
            queues: Queues::new(engine, protocol.answers_max()),
            protocol,
            endpoints: BTreeMap::new(),
            waiters: Waiters::default(),
            contexts: 0,
            burst_until: None,
            is_clock_stopped: false,
            is_closed: false,
            unsent_excused: 0,
        }))
    }

    /// Works on the state, and then wakes the callers that the work concerns.
    #[inline]
    pub(super) fn with<R>(&self, work: impl FnOnce(&mut Core) -> R) -> R {
        let mut core = self.0.lock();
        let result = work(&mut core);
        if !core.waiters.due.is_empty() || !core.waiters.replaced.is_empty() {
            let due = mem::take(&mut core.waiters.due);
            let replaced = mem::take(&mut core.waiters.replaced);
            drop(core);
            drop(replaced);
            drop(due);
        }
        result
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

pub(super) struct Core {
    pub(super) protocol: Box<dyn Protocol>,
    pub(super) step: Step,
    pub(super) waiters: Waiters,
    pipes: Pipes,
    queues: Queues,
    endpoints: BTreeMap<Key, Port>,
    contexts: usize,
    burst_until: Option<Instant>,
    /// Whether only `advance_clock` moves `step.now`.
    is_clock_stopped: bool,
    is_closed: bool,
    /// The unsent bytes that `close` does not report: those from before it, if the protocol may drop or repeat.
    unsent_excused: u64,
}

impl Core {
    pub(super) fn check_open(&self) -> Result<(), Error> {
        if self.is_closed { Err(Error::Closed) } else { Ok(()) }
    }

    pub(super) fn check_send(&self, context: ContextId) -> Result<(), Error> {
        self.check_open()?;
        self.protocol.check_send(context, &self.step)
    }

    /// Takes the message and sends it. After an error, the message is still there.
    pub(super) fn send(
        &mut self,
        context: ContextId,
        message: &mut Option<Message>,
    ) -> Result<(), Error> {
        self.check_send(context)?;
        let mut message = message.take().expect("a send succeeds once");
        if !self.step.is_raw {
            message.header.clear();
        }
        if self.queues.has_answer(context) {
            self.queues.drop_answers(context);
        }
        self.read_clock();
        self.dispatch(Event::Send(context, message));
        let is_burst = self
            .burst_until
            .is_some_and(|until| self.pipes.schedule.is_requested() || self.step.now < until);
        if !is_burst {
            self.flush();
        }
        self.settle();
        Ok(())
    }

    pub(super) fn has_message(&self, context: ContextId) -> bool {
        self.queues.has_message(context)
    }

    pub(super) fn recv(&mut self, context: ContextId) -> Result<Message, Error> {
        self.check_open()?;
        while let Some(mut message) = self.queues.pop(context) {
            if !self.has_message(context) {
                // The next send is probably an answer for which the peer waits.
                self.burst_until = None;
                if !self.pipes.readable.is_empty() {
                    self.read_clock();
                    self.read();
                }
            }
            if let Some(pipe) = message.pipe.filter(|&pipe| self.pipes.is_held(pipe)) {
                self.queues.hold(pipe, message);
            } else if self.protocol.take(context, &mut message, &self.step) {
                if !self.step.is_raw {
                    message.header.clear();
                } else if let Some(pipe) = message.pipe {
                    self.read_clock();
                    self.pipes.count_request(pipe, self.step.now);
                }
                // A probe may wait until the context can answer.
                self.waiters.wake(Change::Context(context));
                return Ok(message);
            }
        }
        if !self.has_message(context) {
            self.read_clock();
            self.protocol.check_recv(context, &self.step)?;
        }
        Err(Error::WouldBlock)
    }

    /// Receives, or registers the waker. The caller of a pending receive must poll again, or call `end_recv`.
    pub(super) fn poll_recv(
        &mut self,
        context: ContextId,
        waker: &Waker,
    ) -> Poll<Result<Message, Error>> {
        // A refill must wake other receivers than this one.
        self.waiters.withdraw(context);
        match self.recv(context) {
            Err(Error::WouldBlock) => {
                self.waiters.add(context.0, &[Change::Takeable, Change::Context(context)], waker);
                Poll::Pending
            }
            result => {
                self.wake_next_receiver();
                Poll::Ready(result)
            }
        }
    }

    /// Cancels a pending receive.
    pub(super) fn end_recv(&mut self, context: ContextId) {
        self.waiters.withdraw(context);
        self.wake_next_receiver();
    }

    /// A receiver that stops waiting may have used up the wake-up of a message that is still there.
    fn wake_next_receiver(&mut self) {
        if self.queues.has_shared() {
            self.waiters.announce();
        }
    }

    /// Returns the loss that `close` reports.
    pub(super) fn unsent_bytes(&self) -> u64 {
        self.pipes.totals.unsent_bytes - self.unsent_excused
    }

    pub(super) fn stats(&self) -> Stats {
        let stats = self.pipes.stats();
        Stats { dropped: stats.dropped + self.queues.dropped, ..stats }
    }

    pub(super) fn watcher(&self) -> Watcher {
        self.pipes.schedule.watcher()
    }

    pub(super) fn add_endpoint(&mut self, port: Port) -> Result<(), Error> {
        self.check_open()?;
        if port.origin.options.recv_priority != PRIORITY_DEFAULT {
            self.queues.stop_reading_ahead();
        }
        port.request_turn();
        self.endpoints.insert(port.origin.key, port);
        Ok(())
    }

    pub(super) fn close_endpoint(&mut self, key: Key) {
        if self.endpoints.remove(&key).is_some() {
            self.read_clock();
            self.pipes.linger(key, &mut self.step);
            self.settle();
        }
    }

    pub(super) fn add_context(&mut self) {
        self.contexts += 1;
    }

    /// Ends a context, and with the last one the socket.
    pub(super) fn remove_context(&mut self, context: ContextId) {
        self.read_clock();
        self.dispatch(Event::Left(context));
        self.settle();
        self.queues.drop_answers(context);
        self.end_recv(context);
        self.waiters.remove(context.0, context);
        self.contexts -= 1;
        if self.contexts == 0 {
            self.close();
        }
    }

    /// Refuses all further calls, and lets the pipes linger.
    pub(super) fn close(&mut self) {
        if !self.is_closed && !self.protocol.is_lossless() {
            self.unsent_excused = self.pipes.totals.unsent_bytes;
        }
        self.is_closed = true;
        while let Some(&key) = self.endpoints.keys().next() {
            self.close_endpoint(key);
        }
        self.queues.clear();
        self.waiters.wake_all();
        self.pipes.schedule.soon();
    }

    /// Closes for a caller that waits for the result. With any protocol, a peer that keeps reading then gets the rest.
    pub(super) fn close_patiently(&mut self) {
        self.pipes.patience = self.pipes.patience.max(self.step.options.linger);
        self.close();
    }

    /// Closes without a linger, and without a call to the protocol or the transports.
    pub(super) fn abort(&mut self) {
        self.is_closed = true;
        self.endpoints.clear();
        self.pipes.clear();
        self.close();
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_closed && self.pipes.is_empty()
    }

    /// Does the I/O thread's work.
    pub(super) fn turn(&mut self, ready: &[Key]) {
        self.read_clock();
        let is_alarm = self.pipes.schedule.begin(self.step.now);
        self.flush();
        for &key in ready {
            self.pipes.handle_ready(PipeId(key), &mut self.step);
        }
        // Reading comes before accepting, so that a PAIR sees its old peer leave before it meets the next.
        self.read();
        if self.queues.is_paused() {
            self.pipes.discard_input(&mut self.step);
        }
        for key in ready {
            if let Some(port) = self.endpoints.get_mut(key) {
                port.handle_ready(&mut self.pipes, &mut self.step);
            }
        }
        if is_alarm {
            self.pipes.expire(&mut self.step);
            for port in self.endpoints.values_mut() {
                port.handle_alarm(&mut self.pipes, &mut self.step);
            }
            self.pipes.events.push_back(Event::Alarm);
        }
        self.settle();
    }

    /// Stops the clock, moves it forward, and does what is due by then.
    pub(super) fn advance_clock(&mut self, time: Duration) {
        self.is_clock_stopped = true;
        self.step.now += time;
        self.turn(&[]);
        // Only the I/O thread removes a socket that is done.
        self.pipes.schedule.soon();
    }

    fn read_clock(&mut self) {
        if !self.is_clock_stopped {
            self.step.now = now();
        }
    }

    /// Reads one frame of each readable pipe in turn, until the queue is full or the budget is spent.
    fn read(&mut self) {
        self.dispatch_pending();
        let mut spent = 0;
        while spent < READ_BUDGET
            && !self.queues.is_paused()
            && let Some(pipe) = self.pipes.readable.turn()
        {
            match self.pipes.read(pipe, &mut self.step) {
                Some(message) => {
                    spent += FRAME_COST + message.size();
                    self.dispatch(Event::Received(pipe, message));
                }
                None => spent += READ_COST,
            }
        }
        self.settle();
    }

    fn flush(&mut self) {
        if self.pipes.is_gathering() {
            self.pipes.flush(&mut self.step);
            self.burst_until = Some(now() + BURST_GAP);
        }
    }

    /// Ends each piece of work: passes on what the pipes report, and leaves the remaining I/O to the next turn.
    fn settle(&mut self) {
        self.dispatch_pending();
        while let Some((key, was_open)) = self.pipes.ended.pop() {
            if let Some(port) = self.endpoints.get_mut(&key) {
                port.handle_pipe_end(was_open, &mut self.pipes, self.step.now);
            }
        }
        let can_read = !self.pipes.readable.is_empty() && !self.queues.is_paused();
        if can_read || self.pipes.is_gathering() {
            self.pipes.schedule.soon();
        }
        self.waiters.wake(Change::Stats);
    }

    fn dispatch_pending(&mut self) {
        while let Some(event) = self.pipes.events.pop_front() {
            if matches!(event, Event::Opened(_) | Event::Writable(_)) {
                self.waiters.wake(Change::Writable);
            }
            if let Event::Writable(pipe) = event {
                self.pipes.resume(pipe);
            }
            if let Event::Writable(pipe) | Event::Closed(pipe) = event
                && self.queues.release(pipe)
            {
                self.waiters.announce();
            }
            self.dispatch(event);
        }
    }

    /// Gives the protocol an event, and runs its commands.
    fn dispatch(&mut self, event: Event) {
        if self.is_closed {
            return;
        }
        let Self { protocol, step, pipes, queues, waiters, .. } = self;
        protocol.handle(event, step);
        let mut commands = mem::take(&mut step.commands);
        for command in commands.drain(..) {
            match command {
                Command::Write(pipe, message) => pipes.write(pipe, &message, true, step),
                Command::Offer(pipe, message) => pipes.write(pipe, &message, false, step),
                Command::Broadcast(message) => pipes.broadcast(&message, step),
                Command::Deliver(message) => {
                    queues.deliver(message, &step.options);
                    waiters.announce();
                }
                Command::Answer(context, message) => {
                    queues.answer(context, message, &step.options);
                    waiters.wake(Change::Context(context));
                }
                Command::Wake(context) => waiters.wake(Change::Context(context)),
                Command::Alarm(time) => pipes.schedule.at(time),
                Command::Dropped => queues.dropped += 1,
                Command::Report(fault) => {
                    log!(WARN; "{fault}");
                    pipes.totals.count(fault);
                }
                Command::Close(pipe, fault) => pipes.close(pipe, Some(fault), step),
            }
        }
        step.commands = commands;
    }
}
