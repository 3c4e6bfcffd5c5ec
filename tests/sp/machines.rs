//! The protocols as state machines, under a virtual clock, against simple models.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::{Duration, Instant};

use mainspring::sp::protocol::*;
use mainspring::sp::{Error, Fault, Message, PipeId};
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

use crate::support::seeded;

/// What a socket does for its protocol.
struct Rig<P> {
    machine: P,
    step: Step,
    pipes: BTreeSet<PipeId>,
    alarm: Option<Instant>,
}

impl<P: Protocol + Default> Rig<P> {
    fn new() -> Self {
        let step = Step::new(Instant::now());
        Self { machine: P::default(), step, pipes: BTreeSet::new(), alarm: None }
    }

    fn handle(&mut self, event: Event) -> Vec<Command> {
        self.machine.handle(event, &mut self.step);
        let mut commands = mem::take(&mut self.step.commands);
        commands.retain(|command| {
            let &Command::Alarm(at) = command else { return true };
            assert!(at > self.step.now, "an alarm in the past");
            self.alarm = Some(self.alarm.map_or(at, |alarm| alarm.min(at)));
            false
        });
        commands
    }

    fn receive(&mut self, pipe: PipeId, message: &Message) -> Vec<Command> {
        self.handle(Event::Received(pipe, [&message.header[..], &message.body].concat().into()))
    }

    /// Opens the pipe, or closes it if it is open. Pipes from 3 have a worse priority.
    fn toggle(&mut self, pipe: PipeId) -> Vec<Command> {
        if self.pipes.remove(&pipe) {
            self.step.writable.remove(pipe);
            return self.handle(Event::Closed(pipe));
        }
        self.pipes.insert(pipe);
        self.step.writable.insert(pipe, (pipe.0 / 3) as u8);
        self.handle(Event::Opened(pipe))
    }

    fn advance(&mut self, time: Duration) -> Vec<Command> {
        self.step.now += time;
        let due = self.alarm.take_if(|alarm| *alarm <= self.step.now);
        due.map(|_| self.handle(Event::Alarm)).unwrap_or_default()
    }
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Send(ContextId),
    Leave(ContextId),
    Toggle(PipeId),
    /// Echoes the nth last message that was written.
    Answer(usize),
    Wait(Duration),
}

const PERIOD: Duration = Duration::from_secs(60);

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let action = prop_oneof![
        3 => (0..3_u64).prop_map(|id| Action::Send(ContextId(id))),
        1 => (0..3_u64).prop_map(|id| Action::Leave(ContextId(id))),
        3 => (0..5_u32).prop_map(|id| Action::Toggle(PipeId(id))),
        2 => (0..5_usize).prop_map(Action::Answer),
        2 => (1..5_u32).prop_map(|parts| Action::Wait(PERIOD * parts / 4)),
    ];
    vec(action, 0..80)
}

/// A request without a reply.
struct Open {
    context: ContextId,
    /// The pipe and the time of the transmission that still counts.
    sent: Option<(PipeId, Instant)>,
    losses: u32,
    /// The earliest and the latest end of the pause after the last loss.
    pause: [Instant; 2],
}

fn check_requests(actions: Vec<Action>) {
    let mut rig = Rig::<Req>::new();
    rig.step.options.retry_ivl = PERIOD / 3;
    let mut written: Vec<Message> = Vec::new();
    // By body.
    let mut open: BTreeMap<u8, Open> = BTreeMap::new();
    for (number, action) in (0..).zip(actions) {
        let mut commands = match action {
            Action::Send(context) if rig.machine.check_send(context, &rig.step).is_ok() => {
                open.retain(|_, other| other.context != context);
                open.insert(
                    number,
                    Open { context, sent: None, losses: 0, pause: [rig.step.now; 2] },
                );
                rig.handle(Event::Send(context, vec![number].into()))
            }
            Action::Send(_) => continue,
            Action::Leave(context) => {
                open.retain(|_, other| other.context != context);
                rig.handle(Event::Left(context))
            }
            Action::Toggle(pipe) => rig.toggle(pipe),
            Action::Wait(time) => rig.advance(time),
            Action::Answer(back) => {
                let Some(reply) = written.iter().nth_back(back) else { continue };
                let answer =
                    open.remove(&reply[0]).map(|it| Command::Answer(it.context, reply.clone()));
                assert_eq!(rig.receive(PipeId(0), reply), [answer.unwrap_or(Command::Dropped)]);
                continue;
            }
        };

        let (now, mut reports) = (rig.step.now, 0);
        for request in open.values_mut() {
            if request.sent.take_if(|(pipe, _)| !rig.pipes.contains(pipe)).is_some() {
                request.losses += 1;
                let pause = PERIOD / 3 * [0, 1, 2, 3][request.losses.min(4) as usize - 1];
                request.pause = [now + pause * 3 / 4, now + pause];
                reports += usize::from(request.losses >= 3);
            }
            request.sent.take_if(|(_, at)| *at + PERIOD <= now);
        }
        let reported = commands.extract_if(.., |it| *it == Command::Report(Fault::RequestRepeats));
        assert_eq!(reported.count(), reports);

        for command in commands {
            let Command::Write(pipe, request) = command else { panic!("{command:?}") };
            let Open { sent, pause, .. } =
                open.get_mut(&request[0]).expect("only an open request is sent");
            assert!(rig.pipes.contains(&pipe) && sent.replace((pipe, now)).is_none());
            assert!(pause[0] <= now, "a resend within the pause");
            assert!(
                written.iter().all(|old| (old.header == request.header) == (old[0] == request[0]))
            );
            written.push(request);
        }
        let is_in_time = |request: &Open| request.sent.is_some() || now < request.pause[1];
        assert!(rig.pipes.is_empty() || open.values().all(is_in_time));
    }
}

fn check_surveys(actions: Vec<Action>) {
    let mut rig = Rig::<Surveyor>::new();
    rig.step.options.survey_deadline = PERIOD;
    let (mut written, mut open) = (Vec::new(), BTreeMap::new());
    for action in actions {
        match action {
            Action::Send(context) => {
                let commands = rig.handle(Event::Send(context, "who".into()));
                let [Command::Broadcast(survey)] = &commands[..] else { panic!("{commands:?}") };
                open.insert(context, (written.len(), rig.step.now + PERIOD));
                written.push((context, survey.clone()));
            }
            Action::Leave(context) => {
                open.remove(&context);
                rig.handle(Event::Left(context));
            }
            Action::Toggle(pipe) => assert_eq!(rig.toggle(pipe), []),
            Action::Wait(time) => {
                let commands = rig.advance(time);
                for (context, _) in open.extract_if(.., |_, (_, end)| *end <= rig.step.now) {
                    assert!(commands.contains(&Command::Wake(context)));
                    if context.0 == 0 {
                        let ended = rig.machine.check_recv(context, &rig.step);
                        assert!(matches!(ended, Err(Error::TimedOut)));
                    }
                }
            }
            Action::Answer(back) => {
                let Some(index) = written.len().checked_sub(back + 1) else { continue };
                let (context, echo) = &written[index];
                let current = open.get(context).filter(|(current, _)| *current == index);
                let answer = current.map(|_| Command::Answer(*context, echo.clone()));
                assert_eq!(rig.receive(PipeId(0), echo), [answer.unwrap_or(Command::Dropped)]);
            }
        }
    }
}

proptest! {
    #![proptest_config(seeded(256))]

    #[test]
    fn a_request_is_resent_exactly_when_due_and_answered_once(actions in actions()) {
        check_requests(actions);
    }

    #[test]
    fn only_the_current_survey_is_answered_and_only_in_time(actions in actions()) {
        check_surveys(actions);
    }

    #[test]
    fn push_picks_the_best_pipe_that_has_waited_longest(actions in actions()) {
        let (mut rig, mut since) = (Rig::<Push>::new(), BTreeMap::new());
        for (time, action) in actions.into_iter().enumerate() {
            let best = rig.pipes.iter().copied().min_by_key(|pipe| (pipe.0 / 3, since[pipe]));
            prop_assert_eq!(rig.machine.check_send(ContextId(0), &rig.step).is_ok(), best.is_some());
            if let Action::Toggle(pipe) = action {
                rig.toggle(pipe);
                since.insert(pipe, time);
            } else if let Some(pipe) = best {
                let commands = rig.handle(Event::Send(ContextId(0), "job".into()));
                prop_assert_eq!(commands, [Command::Write(pipe, "job".into())]);
                since.insert(pipe, time);
            }
        }
    }

    #[test]
    fn a_reply_takes_the_way_of_its_contexts_last_request(
        requests in vec((0..3_u64, 0..9_u32, 1..11_usize, 0..128_u8), 0..12),
    ) {
        let (mut rig, mut ways) = (Rig::<Rep>::new(), BTreeMap::new());
        for (context, pipe, hops, byte) in requests {
            let tags = [vec![byte; 4 * hops - 4], vec![byte | 128; 4]].concat();
            let request = Message::from("echo").with_header(tags);
            match &mut rig.receive(PipeId(pipe), &request)[..] {
                [Command::Deliver(message)] if hops <= 8 => {
                    prop_assert!(rig.machine.take(ContextId(context), message, &rig.step));
                    ways.insert(ContextId(context), Command::Offer(PipeId(pipe), request));
                }
                other => prop_assert!(hops > 8 && other == [Command::Dropped]),
            }
        }
        for (context, way) in ways {
            prop_assert_eq!(rig.handle(Event::Send(context, "echo".into())), [way]);
            prop_assert!(rig.machine.check_send(context, &rig.step).is_err());
        }
    }

    #[test]
    fn sub_delivers_exactly_what_has_a_subscribed_prefix(
        prefixes in btree_set(vec(0..3_u8, 1..5), 0..10),
        bodies in vec(vec(0..3_u8, 0..6), 20),
    ) {
        let mut rig = Rig::<Sub>::new();
        rig.machine.prefixes.clone_from(&prefixes);
        for body in bodies {
            let is_wanted = prefixes.iter().any(|prefix| body.starts_with(prefix));
            prop_assert_eq!(rig.receive(PipeId(0), &body.into()).len(), usize::from(is_wanted));
        }
    }
}

#[test]
fn pair1_counts_hops_as_nng_does() {
    let (mut rig, pipe) = (Rig::<Pair1>::new(), PipeId(0));
    rig.step.is_raw = true;
    rig.toggle(pipe);
    let after = |hops: u32| Message::from("p").with_header(hops.to_be_bytes().to_vec());
    for hops in 0..=256 {
        let expected = match hops {
            0..=8 => Command::Deliver(after(hops)),
            9..=255 => Command::Dropped,
            _ => Command::Close(pipe, Fault::Malformed),
        };
        assert_eq!(rig.receive(pipe, &after(hops)), [expected]);
    }
    assert_eq!(rig.receive(pipe, &"\0\0".into()), [Command::Close(pipe, Fault::Malformed)]);
    assert_eq!(rig.handle(Event::Send(ContextId(0), after(3))), [Command::Write(pipe, after(4))]);
    assert_eq!(rig.handle(Event::Send(ContextId(0), after(255))), [Command::Dropped]);
}

/// Random actions seldom end this many pipes under one request.
#[test]
fn the_resends_of_a_request_that_ends_each_pipe_pause_ever_longer() {
    let (toggle, wait) = (Action::Toggle(PipeId(0)), Action::Wait(PERIOD / 12));
    let round = [&[toggle; 2][..], &[wait; 12]].concat();
    check_requests([vec![toggle, Action::Send(ContextId(0))], round.repeat(6)].concat());
}
