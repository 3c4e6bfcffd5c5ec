//! The jobs that send. Each records its attempts in the history.

use std::time::Duration;

use mainspring::{
    Broadcaster, GroupTarget, Outbox, Sender, Seq, SharedBroadcaster, SharedSender, Target,
};

use super::history::{Attempt, Id, Message, READER, Span, Wait};
use super::plan::{Action, Age, Handle, Passes};
use super::round::{Round, block_on};
use super::scheduler::{Job, pause};
use crate::calls::poll_once;

/// The handles of which several calls have clones.
pub(super) struct SharedHandles {
    /// Calls make their lanes from it. It is dropped before the race.
    original: Sender<Message>,
    sender: SharedSender<Message>,
    broadcaster: SharedBroadcaster<Message>,
}

impl SharedHandles {
    pub(super) fn new(round: &Round<'_>) -> Self {
        let original = round.engine.sender(&round.address).unwrap();
        Self {
            original,
            sender: round.engine.sender(&round.address).unwrap().into_shared(),
            broadcaster: round.group.broadcaster().into_shared(),
        }
    }

    pub(super) fn release(self, round: &Round<'_>) {
        round.release(Handle::SharedSender, self.sender);
        round.release(Handle::SharedBroadcaster, self.broadcaster);
    }
}

/// A handle of any kind.
enum Source {
    Sender(Sender<Message>),
    SharedSender(SharedSender<Message>),
    Broadcaster(Broadcaster<Message>),
    SharedBroadcaster(SharedBroadcaster<Message>),
    ToReceiver(Outbox, Target<Message>),
    ToAll(Outbox, GroupTarget<Message>),
    ToNext(Outbox, GroupTarget<Message>),
}

/// A `match` whose first arm stands for the senders and broadcasters, which have the same methods but no trait.
macro_rules! match_source {
    ($source:expr, $tx:ident => $call:expr, $($others:tt)*) => {
        match $source {
            Source::Sender($tx) => $call,
            Source::SharedSender($tx) => $call,
            Source::Broadcaster($tx) => $call,
            Source::SharedBroadcaster($tx) => $call,
            $($others)*
        }
    };
}

/// Each method that sends returns whether it has succeeded.
impl Source {
    /// Creates a handle that is not shared. None if the engine refuses it.
    fn new(round: &Round<'_>, handle: Handle) -> Option<Self> {
        let Round { engine, group, address, .. } = round;
        match handle {
            Handle::Sender => engine.sender(address).ok().map(Self::Sender),
            Handle::Broadcaster => Some(Self::Broadcaster(group.broadcaster())),
            Handle::OutboxToReceiver => {
                let mut outbox = engine.outbox();
                outbox.add(address).ok().map(|to| Self::ToReceiver(outbox, to))
            }
            Handle::OutboxToAll | Handle::OutboxToNext => {
                let mut outbox = engine.outbox();
                let kind = if handle.broadcasts() { Self::ToAll } else { Self::ToNext };
                outbox.add_group(group).ok().map(|to| kind(outbox, to))
            }
            Handle::SharedSender | Handle::SharedBroadcaster => unreachable!("these are cloned"),
        }
    }

    fn send(&mut self, message: Message, is_async: bool) -> bool {
        match_source!(self,
            tx => if is_async { block_on(tx.send_async(message)).is_ok() } else { tx.send(message).is_ok() },
            Self::ToReceiver(outbox, to) => outbox.send(*to, message).is_ok(),
            Self::ToAll(outbox, to) => outbox.send_all(*to, message).is_ok(),
            Self::ToNext(outbox, to) => outbox.send_next(*to, message).is_ok(),
        )
    }

    fn try_send(&mut self, message: Message) -> bool {
        match_source!(self,
            tx => tx.try_send(message).is_ok(),
            Self::ToReceiver(outbox, to) => outbox.try_send(*to, message).is_ok(),
            Self::ToAll(outbox, to) => outbox.try_send_all(*to, message).is_ok(),
            Self::ToNext(outbox, to) => outbox.try_send_next(*to, message).is_ok(),
        )
    }

    /// Also returns the sequence number, if the handle has learned it.
    fn send_stamped(&mut self, message: Message, is_async: bool) -> (bool, Option<Seq>) {
        let seq = match_source!(self,
            tx => if is_async { block_on(tx.send_stamped_async(message)).ok() } else { tx.send_stamped(message).ok() },
            _ => return (self.send(message, is_async), None),
        );
        (seq.is_some(), seq)
    }

    /// Returns how many of the messages are sent.
    fn send_batch(&mut self, messages: [Message; 3]) -> usize {
        match_source!(self,
            tx => tx.send_batch(messages).unwrap_or_else(|error| error.sent),
            Self::ToReceiver(outbox, to) => outbox.send_batch(*to, messages).unwrap_or_else(|error| error.sent),
            _ => messages.into_iter().map(|message| self.send(message, false)).take_while(|&is_sent| is_sent).count(),
        )
    }

    fn send_by_permit(&mut self, message: Message) -> bool {
        let after_pause = || {
            pause();
            message
        };
        match self {
            Self::Sender(tx) => tx.reserve().is_ok_and(|it| it.send(after_pause()).is_ok()),
            Self::SharedSender(tx) => tx.reserve().is_ok_and(|it| it.send(after_pause()).is_ok()),
            Self::Broadcaster(tx) => tx.reserve().is_ok_and(|it| it.send(after_pause()).is_ok()),
            _ => self.send(after_pause(), false),
        }
    }

    fn send_and_cancel(&mut self, message: Message) -> bool {
        let mut is_sent = false;
        match_source!(self,
            tx => {
                let mut sending = tx.send_async(message);
                if poll_once(async { is_sent = (&mut sending).await.is_ok() }) {
                    return is_sent;
                }
                pause();
                sending.into_inner().is_none()
            },
            _ => self.send(message, false),
        )
    }

    fn replace_by_clone(&mut self) {
        match self {
            Self::Sender(tx) => *tx = tx.new_lane(),
            Self::SharedSender(tx) => *tx = tx.clone(),
            Self::Broadcaster(tx) => *tx = tx.new_lane(),
            Self::SharedBroadcaster(tx) => *tx = tx.clone(),
            _ => {}
        }
    }

    fn wait_for_end(&mut self, is_async: bool) {
        match self {
            Self::Sender(tx) if is_async => block_on(tx.closed()),
            Self::SharedSender(tx) if is_async => block_on(tx.closed()),
            Self::Broadcaster(tx) if is_async => block_on(tx.no_members()),
            Self::SharedBroadcaster(tx) if is_async => block_on(tx.no_members()),
            Self::Sender(tx) => assert!(tx.wait_closed(Duration::MAX)),
            Self::SharedSender(tx) => assert!(tx.wait_closed(Duration::MAX)),
            Self::Broadcaster(tx) => assert!(tx.wait_no_members(Duration::MAX)),
            Self::SharedBroadcaster(tx) => assert!(tx.wait_no_members(Duration::MAX)),
            _ => {}
        }
    }
}

/// One call of the plan, which creates its messages and records their fate.
#[derive(Clone, Copy)]
struct Caller<'a> {
    round: &'a Round<'a>,
    call: usize,
    handle: Handle,
    age: Age,
}

impl Caller<'_> {
    fn message(self, nth: usize) -> Message {
        Message { id: Id { call: self.call, nth }, _alive: self.round.alive.clone() }
    }

    fn record(self, nth: usize, span: Span, is_sent: bool, seq: Option<Seq>) {
        let Self { round, call, handle, age } = self;
        let attempt = Attempt { id: Id { call, nth }, handle, age, span, is_sent, seq };
        round.record(|history| history.attempts.push(attempt));
    }

    fn attempt(self, nth: usize, send: impl FnOnce(Message) -> bool) {
        let (span, is_sent) = self.round.timed(|| send(self.message(nth)));
        self.record(nth, span, is_sent, None);
    }

    /// Runs before the race, and so must not block.
    fn prepare(self, mut source: Source) -> Source {
        // Half of the used senders have an open lane in the race, where the drive has such lanes.
        let opens = self.round.plan.passes == Passes::Callers && self.call.is_multiple_of(2);
        match &mut source {
            _ if self.age != Age::Used => {}
            Source::Sender(tx) if opens => {
                mainspring::parts::open_with_next_call(tx);
                self.attempt(0, |message| tx.send_stamped(message).is_ok());
            }
            source => self.attempt(0, |message| source.try_send(message)),
        }
        source
    }

    fn act(self, mut source: Source, action: Action) {
        let is_async = self.round.plan.is_async;
        match action {
            Action::Send => {
                (1..=2).for_each(|nth| self.attempt(nth, |it| source.send(it, is_async)));
            }
            Action::TrySend => self.attempt(1, |message| source.try_send(message)),
            Action::Stamp => self.send_and_wait(&mut source),
            Action::Batch => {
                let messages = [1, 2, 3].map(|nth| self.message(nth));
                let (span, sent) = self.round.timed(|| source.send_batch(messages));
                (1..=3).for_each(|nth| self.record(nth, span, nth <= sent, None));
            }
            Action::Reserve => self.attempt(1, |message| source.send_by_permit(message)),
            Action::Cancel => self.attempt(1, |message| source.send_and_cancel(message)),
            Action::Clone => {
                // Each clone of a `Sender` can take over a lane that this call, or another one, has just dropped.
                for nth in 1..=if self.handle == Handle::Sender { 3 } else { 1 } {
                    source.replace_by_clone();
                    self.attempt(nth, |message| source.send(message, is_async));
                    if let Source::Sender(tx) = &source {
                        assert_eq!(tx.new_lane().len(), 0, "a new clone has messages");
                    }
                }
            }
            Action::WaitForEnd => source.wait_for_end(is_async),
            Action::Drop => return,
        }
        self.round.release(self.handle, source);
    }

    fn send_and_wait(self, source: &mut Source) {
        let Self { round, call, .. } = self;
        let is_async = round.plan.is_async;
        let (span, (is_sent, seq)) = round.timed(|| source.send_stamped(self.message(1), is_async));
        self.record(1, span, is_sent, seq);

        let (Some(seq), Some(progress)) = (seq, &round.progress) else { return };
        let (span, handled) = round.timed(|| {
            if is_async {
                block_on(progress.wait_handled_async(seq))
            } else {
                progress.wait_handled(seq)
            }
        });
        let wait = Wait { id: Id { call, nth: 1 }, ended: span.ended, is_ok: handled.is_ok() };
        round.record(|history| history.waits.push(wait));
    }
}

pub(super) fn job<'a>(
    round: &'a Round<'_>,
    call: usize,
    handle: Handle,
    age: Age,
    action: Action,
    shared: &SharedHandles,
) -> Job<'a> {
    let caller = Caller { round, call, handle, age };
    let source = match handle {
        Handle::SharedSender => Some(Source::SharedSender(shared.sender.clone())),
        Handle::SharedBroadcaster => Some(Source::SharedBroadcaster(shared.broadcaster.clone())),
        _ if age == Age::New => None,
        Handle::Sender if matches!(action, Action::Clone | Action::Drop) => {
            Some(Source::Sender(shared.original.new_lane()))
        }
        _ => Some(Source::new(round, handle).unwrap()),
    };
    let source = source.map(|source| caller.prepare(source));
    Box::new(move || {
        if let Some(source) = source.or_else(|| Source::new(round, handle)) {
            caller.act(source, action);
        }
    })
}

pub(super) fn join_and_broadcast<'a>(round: &'a Round<'_>, call: usize, age: Age) -> Job<'a> {
    let caller = Caller { round, call, handle: Handle::Broadcaster, age };
    let source = caller.prepare(Source::Broadcaster(round.group.broadcaster()));
    Box::new(move || {
        if let (span, Ok(())) = round.timed(|| round.group.join(&round.address)) {
            round.record(|history| history.account(READER).joins.push(span));
        }
        caller.act(source, Action::Send);
    })
}

pub(super) fn late_broadcast<'a>(round: &'a Round<'_>, call: usize) -> Job<'a> {
    let caller = Caller { round, call, handle: Handle::Broadcaster, age: Age::Unused };
    let source = Source::Broadcaster(round.group.broadcaster());
    let (mut probe, probe_rx) = round.engine.channel::<Message>();
    Box::new(move || {
        assert!(probe.wait_closed(Duration::MAX));
        caller.act(source, Action::TrySend);
        drop(probe_rx);
    })
}
