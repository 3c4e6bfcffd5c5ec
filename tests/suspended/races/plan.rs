//! What a seed chooses: the engine, the receiver, and the calls. With a correct engine, each plan ends by itself.

use fastrand::Rng;

#[derive(Debug)]
pub(super) struct Plan {
    pub(super) passes: Passes,
    pub(super) capacity: usize,
    pub(super) inbox: usize,
    pub(super) has_timestamps: bool,
    /// All passes that the preparation has made due run before the race.
    pub(super) starts_idle: bool,
    /// The calls use their async forms.
    pub(super) is_async: bool,
    /// The handles outlive the race if it can end without their drop, which could hide a lost wake-up.
    pub(super) keeps_handles: bool,
    pub(super) reader: Reader,
    pub(super) calls: Vec<Call>,
    /// The scheduler's seed.
    pub(super) schedule: u64,
}

/// The engine's drive.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Passes {
    Callers,
    Thread,
    Manual,
}

/// The round's receiver, and what its thread does.
#[derive(Debug)]
pub(super) struct Reader {
    pub(super) form: Form,
    pub(super) is_member: bool,
    pub(super) skips: bool,
    pub(super) is_kept_open: bool,
    pub(super) tracking: Tracking,
    /// How often it calls `try_recv` before its ending.
    pub(super) tries: usize,
    pub(super) ending: Ending,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Form {
    Plain,
    Merged,
    /// The only handle of a shared receiver, which was polled once as a stream.
    AbandonedStream,
    TwoWorkers,
    /// The second of two workers panics in its first job.
    FailingWorker,
}

/// The progress for which a stamped send waits.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Tracking {
    None,
    Own,
    /// It is collected with that of a receiver which has ended cleanly.
    Collected,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Ending {
    ReadAll,
    CloseAndReadAll,
    Drop,
    IntoUnread,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Call {
    Use(Handle, Age, Action),
    /// The receiver joins the group, and a broadcast follows.
    Join(Age),
    Leave,
    Remove,
    /// A further member subscribes, leaves or closes, and reads what it has got.
    Visit {
        skips: bool,
        closes: bool,
    },
    CloseEngine(Close),
    /// Waits until the engine's close refuses a sender, and then tries a broadcaster's first send.
    LateBroadcast,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Handle {
    Sender,
    SharedSender,
    OutboxToReceiver,
    Broadcaster,
    SharedBroadcaster,
    OutboxToAll,
    OutboxToNext,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Age {
    /// The handle is created during the race.
    New,
    Unused,
    /// The handle has sent a message before the race.
    Used,
}

/// What is done with a handle. One that lacks a form of sending does a plain send.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Action {
    Send,
    TrySend,
    /// `send_stamped`, and then `wait_handled` if there is a progress.
    Stamp,
    Batch,
    Reserve,
    /// Polls `send_async` once, and takes the value back if it is not sent.
    Cancel,
    /// Sends through a clone, after the drop of the original.
    Clone,
    /// Waits for `closed` or `no_members`.
    WaitForEnd,
    Drop,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Close {
    Patient,
    WhenQuiet,
    /// The time limit is zero.
    Abrupt,
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

impl Plan {
    pub(super) fn new(seed: u64) -> Self {
        let rng = &mut Rng::with_seed(seed);
        // Calls race most if they use the same things, so a round has only some kinds of handle.
        let handles: &[Handle] = match rng.u8(..8) {
            0 => &[Handle::SharedSender],
            1 => &[Handle::SharedBroadcaster],
            2 | 3 => &Handle::DIRECT,
            4 | 5 => &Handle::OF_GROUP,
            _ => &[pick(rng, &Handle::DIRECT), pick(rng, &Handle::OF_GROUP)],
        };
        let has_group = handles.iter().any(|handle| handle.is_of_group());
        let reader = Reader::random(rng, has_group);
        let mut calls =
            Vec::from_iter((0..rng.usize(2..=3)).map(|_| Call::random(rng, handles, has_group)));
        if has_group && !reader.is_member {
            calls[1] = Call::Join(pick(rng, &[Age::Unused, Age::Used]));
        }
        if rng.u8(..4) == 0 {
            calls[0] =
                Call::CloseEngine(pick(rng, &[Close::Patient, Close::WhenQuiet, Close::Abrupt]));
        }

        let mut plan = Self {
            passes: pick(rng, &[Passes::Callers, Passes::Callers, Passes::Thread, Passes::Manual]),
            capacity: pick(rng, &[1, 2, 8]),
            inbox: rng.usize(1..4),
            has_timestamps: rng.u8(..10) == 0,
            starts_idle: rng.bool(),
            is_async: rng.bool(),
            keeps_handles: rng.bool(),
            reader,
            calls,
            schedule: rng.u64(..),
        };
        plan.focus(rng);
        plan.remove_endless_waits();
        plan
    }

    /// Aims half of the rounds at a promise that applies only if several choices meet, which they seldom do by chance.
    fn focus(&mut self, rng: &mut Rng) {
        let Self { reader, calls, .. } = self;
        let age = pick(rng, &[Age::Unused, Age::Used]);
        let sender = pick(rng, &[Handle::Sender, Handle::SharedSender]);
        let broadcaster = pick(rng, &[Handle::Broadcaster, Handle::SharedBroadcaster]);
        match rng.u8(..16) {
            // A wait for the end shares its handle, and so its waker, with a send.
            0..3 => {
                let shared = pick(rng, &[Handle::SharedSender, Handle::SharedBroadcaster]);
                let action = pick(
                    rng,
                    &[Action::Stamp, Action::Stamp, Action::Stamp, Action::Batch, Action::Cancel],
                );
                *calls = vec![
                    Call::Use(shared, age, action),
                    Call::Use(shared, Age::Unused, Action::WaitForEnd),
                ];
                reader.is_member = shared.is_of_group();
                reader.form = Form::Plain;
                reader.tries = 4;
                reader.ending = pick(rng, &[Ending::CloseAndReadAll, Ending::Drop]);
            }
            // A message gets its sequence number while its receiver is dropped.
            3 | 4 => {
                calls[1] = Call::Use(sender, age, Action::Stamp);
                reader.form = Form::Plain;
                reader.ending = pick(rng, &[Ending::IntoUnread, Ending::Drop]);
            }
            // A broadcaster waits for a member that is removed, or leaves.
            5 => {
                calls[0] = pick(rng, &[Call::Remove, Call::Remove, Call::Leave]);
                calls[1] = Call::Use(broadcaster, age, Action::Stamp);
                reader.is_member = true;
                reader.tracking = Tracking::Own;
            }
            // A skipping member has a backlog in several lanes.
            6 => {
                calls[0] = Call::Use(broadcaster, Age::Used, Action::WaitForEnd);
                calls[1] = Call::Use(Handle::Broadcaster, age, Action::TrySend);
                reader.is_member = true;
                reader.skips = true;
                reader.tries = 0;
                reader.ending = Ending::CloseAndReadAll;
            }
            // A group gets its first member during the engine's close.
            7 => {
                calls[0] = Call::CloseEngine(pick(rng, &[Close::Patient, Close::WhenQuiet]));
                calls[1] = Call::Join(age);
                reader.is_member = false;
                reader.is_kept_open = true;
            }
            _ => {}
        }
        reader.skips &= reader.is_member;
    }

    fn remove_endless_waits(&mut self) {
        self.reader.is_kept_open &= self.ends_receiver();
        for index in 0..self.calls.len() {
            self.calls[index] = match self.calls[index] {
                Call::Use(handle, age, Action::WaitForEnd) if !self.ends_without(handle) => {
                    Call::Use(handle, age, Action::Send)
                }
                Call::LateBroadcast if self.close().is_none() => Call::Leave,
                call => call,
            };
        }
    }

    pub(super) fn close(&self) -> Option<Close> {
        self.calls.iter().find_map(|call| match call {
            Call::CloseEngine(close) => Some(*close),
            _ => None,
        })
    }

    /// Whether such a handle outlives the race.
    pub(super) fn keeps(&self, handle: Handle) -> bool {
        self.keeps_handles && self.ends_without(handle)
    }

    /// Whether the receiver ends although it has sources.
    fn ends_receiver(&self) -> bool {
        self.reader.ending != Ending::ReadAll || self.close().is_some()
    }

    /// Whether such a handle loses its receivers, so that the round ends without its drop.
    fn ends_without(&self, handle: Handle) -> bool {
        let leaves = self.calls.iter().any(|call| matches!(call, Call::Leave | Call::Remove));
        let joins = self.calls.iter().any(|call| matches!(call, Call::Join(_)));
        // An outbox stays a source of a member that has left, until its next message.
        let is_broadcaster = matches!(handle, Handle::Broadcaster | Handle::SharedBroadcaster);
        self.ends_receiver() || is_broadcaster && leaves && !joins
    }
}

impl Reader {
    fn random(rng: &mut Rng, has_group: bool) -> Self {
        use Ending::*;
        use Form::*;
        let ending =
            pick(rng, &[ReadAll, ReadAll, CloseAndReadAll, CloseAndReadAll, Drop, IntoUnread]);
        let form = match ending {
            IntoUnread => Plain,
            // A second worker would keep the receiver.
            Drop => pick(rng, &[Plain, Plain, Merged, AbandonedStream]),
            _ => pick(
                rng,
                &[Plain, Plain, Plain, Merged, AbandonedStream, TwoWorkers, FailingWorker],
            ),
        };
        let is_member = has_group && rng.u8(..4) > 0;
        Self {
            form,
            is_member,
            skips: is_member && rng.u8(..4) == 0,
            is_kept_open: rng.bool(),
            tracking: pick(
                rng,
                &[
                    Tracking::None,
                    Tracking::None,
                    Tracking::Own,
                    Tracking::Own,
                    Tracking::Collected,
                ],
            ),
            tries: rng.usize(..3),
            ending,
        }
    }

    pub(super) fn reads_all(&self) -> bool {
        matches!(self.ending, Ending::ReadAll | Ending::CloseAndReadAll)
    }
}

impl Call {
    fn random(rng: &mut Rng, handles: &[Handle], has_group: bool) -> Self {
        use Action::*;
        if has_group && rng.u8(..3) == 0 {
            let visit = Self::Visit { skips: rng.bool(), closes: rng.bool() };
            return pick(
                rng,
                &[Self::Join(Age::Used), Self::Leave, Self::Remove, Self::LateBroadcast, visit],
            );
        }
        let actions = [
            Send, TrySend, Stamp, Stamp, Stamp, Batch, Reserve, Cancel, Clone, WaitForEnd,
            WaitForEnd, Drop,
        ];
        let age = pick(rng, &[Age::New, Age::Unused, Age::Used, Age::Used]);
        Self::Use(pick(rng, handles), age, pick(rng, &actions))
    }
}

impl Handle {
    const DIRECT: [Self; 3] = [Self::Sender, Self::SharedSender, Self::OutboxToReceiver];
    const OF_GROUP: [Self; 4] =
        [Self::Broadcaster, Self::SharedBroadcaster, Self::OutboxToAll, Self::OutboxToNext];

    pub(super) fn is_of_group(self) -> bool {
        Self::OF_GROUP.contains(&self)
    }

    pub(super) fn broadcasts(self) -> bool {
        self.is_of_group() && self != Self::OutboxToNext
    }
}
