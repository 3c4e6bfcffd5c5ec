//! The receiving threads. Each reads until its receiver closes, and reports to the check what it observes, in that
//! order.

use std::time::{Duration, Instant};

use mainspring::{Event, Group, Merge, Receiver, Sender, Seq};

use super::Traffic;
use super::meter::{ReceiverMeter, SenderMeter};
use super::senders::MessageCounter;
use crate::command::demo::check::{GroupRole, Observation, ReceiverId};
use crate::command::demo::message::{Header, Note, Quote};

/// How long a guest is a member of the group, and the pause before the next one.
const GUEST_STAY: Duration = Duration::from_millis(700);
const GUEST_PAUSE: Duration = Duration::from_millis(300);
/// The pause between two notes of `watch`.
const WATCH_PAUSE: Duration = Duration::from_millis(10);

/// A receiver, or several merged ones.
pub(super) trait ReceiveHandle {
    /// Waits for messages and takes at most `max`. Returns false if it is closed.
    fn handle_batch(&mut self, max: usize, f: &mut dyn FnMut(Seq, Header)) -> bool;
    /// Returns an event if there is one, without waiting.
    fn try_recv_event(&mut self) -> Option<Event<Header>>;
    fn caught_up_to(&mut self) -> Seq;
}

/// A receiver that reports what it observes to the check.
pub(super) struct CheckedReceiver<'a, H> {
    traffic: &'a Traffic,
    handle: H,
    id: ReceiverId,
    batch: usize,
    /// Observations since the last report.
    observations: Vec<Observation>,
}

impl<'a, H: ReceiveHandle> CheckedReceiver<'a, H> {
    pub(super) fn new(
        traffic: &'a Traffic,
        name: &str,
        role: GroupRole,
        handle: H,
        batch: usize,
    ) -> Self {
        let id = traffic.check().add_receiver(name, role);
        Self { traffic, handle, id, batch, observations: Vec::new() }
    }

    /// Reads to the end. Until the demo is over it pauses after each batch.
    pub(super) fn run(mut self, pause: Duration) {
        while self.handle_batch().is_some() {
            self.traffic.stop.pause(pause);
        }
    }

    /// Takes a batch, and then one more event, which is the clock if no message is there. Returns up to which number
    /// the receiver has read everything, or `None` if it is closed.
    fn handle_batch(&mut self) -> Option<Seq> {
        let Self { handle, observations, .. } = self;
        let observe = &mut |seq, header| observations.push(Observation::Message(seq, header));
        let is_open = handle.handle_batch(self.batch, observe);
        while let Some(event) = self.handle.try_recv_event() {
            self.observe(event);
            // A closed receiver is read to its end.
            if is_open {
                break;
            }
        }
        let caught_up = self.handle.caught_up_to();
        self.observations.push(Observation::CaughtUp(caught_up));
        self.report();
        is_open.then_some(caught_up)
    }

    fn observe(&mut self, event: Event<Header>) {
        match event {
            Event::Message(seq, header) => {
                self.observations.push(Observation::Message(seq, header));
            }
            Event::Clock(seq) => self.observations.push(Observation::Clock(seq)),
            // The demo causes no other events.
            _ => {}
        }
    }

    fn report(&mut self) {
        self.traffic.check().observe(self.id, self.observations.drain(..));
    }
}

impl CheckedReceiver<'_, Receiver<Quote>> {
    /// Reports the membership of a receiver that has ended.
    fn report_membership(mut self, until: Seq) {
        let joined = self.handle.joined_at();
        self.observations.push(Observation::Membership { joined, until });
        self.report();
    }
}

/// A member of the group from the beginning to the end.
pub(super) fn member(mut receiver: CheckedReceiver<'_, Receiver<Quote>>, pause: Duration) {
    while receiver.handle_batch().is_some() {
        receiver.traffic.stop.pause(pause);
    }
    receiver.report_membership(Seq::MAX);
}

/// Creates one member of the group after the other. Each stays for a while and leaves.
pub(super) fn guests(traffic: &Traffic, group: &Group<Quote>, meter: &ReceiverMeter) {
    while traffic.stop.pause(GUEST_PAUSE) {
        let mut receiver = group.subscribe();
        let address = receiver.address();
        // A receiver closes when its last source ends. If the demo has just ended, all feeds may be gone, and a
        // receiver without any source would wait forever. So it gets one, which ends at once.
        drop(traffic.engine.sender(&address));
        meter.add_join(receiver.progress());
        let name = format!("guest {}", meter.joined());
        let mut receiver = CheckedReceiver::new(traffic, &name, GroupRole::Member, receiver, 256);
        let leave_at = Instant::now() + GUEST_STAY;
        let mut until = Seq::MAX;
        while receiver.handle_batch().is_some() {
            if until == Seq::MAX && Instant::now() >= leave_at {
                // The guest must get every broadcast up to the clock that is read before it leaves.
                until = traffic.clock.now();
                group.leave(&address);
            }
        }
        receiver.report_membership(until);
    }
}

/// Sends a note to `audit` after each batch that it has received.
pub(super) fn relay<H: ReceiveHandle>(
    mut receiver: CheckedReceiver<'_, H>,
    meter: &SenderMeter,
    mut to_audit: Sender<Note>,
) {
    let mut counter = MessageCounter::new(receiver.traffic, meter);
    while let Some(cause) = receiver.handle_batch() {
        counter.send(&mut to_audit, cause);
    }
}

/// Receives clock events only, and sends a note to `audit` after each.
pub(super) fn watch(
    mut receiver: CheckedReceiver<'_, Receiver<Note>>,
    meter: &SenderMeter,
    mut to_audit: Sender<Note>,
) {
    let mut counter = MessageCounter::new(receiver.traffic, meter);
    while let Ok(event) = receiver.handle.recv_event() {
        let Some(event) = with_header(event) else { continue };
        let clock = if let Event::Clock(clock) = event { Some(clock) } else { None };
        receiver.observe(event);
        receiver.report();
        // The note itself advances the clock, which causes the next clock event. The pause limits this loop.
        if let Some(cause) = clock
            && receiver.traffic.stop.pause(WATCH_PAUSE)
        {
            counter.send(&mut to_audit, cause);
        }
    }
}

fn with_header<T: Into<Header>>(event: Event<T>) -> Option<Event<Header>> {
    match event {
        Event::Message(seq, message) => Some(Event::Message(seq, message.into())),
        Event::Clock(seq) => Some(Event::Clock(seq)),
        _ => None,
    }
}

impl<T: Into<Header> + Send + 'static> ReceiveHandle for Receiver<T> {
    fn handle_batch(&mut self, max: usize, f: &mut dyn FnMut(Seq, Header)) -> bool {
        Self::handle_batch(self, max, |seq, message| f(seq, message.into())).is_ok()
    }

    fn try_recv_event(&mut self) -> Option<Event<Header>> {
        Self::try_recv_event(self).ok().and_then(with_header)
    }

    fn caught_up_to(&mut self) -> Seq {
        Self::caught_up_to(self)
    }
}

impl ReceiveHandle for Merge<Header> {
    fn handle_batch(&mut self, max: usize, f: &mut dyn FnMut(Seq, Header)) -> bool {
        Self::handle_batch(self, max, f).is_ok()
    }

    fn try_recv_event(&mut self) -> Option<Event<Header>> {
        Self::try_recv_event(self).ok()
    }

    fn caught_up_to(&mut self) -> Seq {
        Self::caught_up_to(self)
    }
}
