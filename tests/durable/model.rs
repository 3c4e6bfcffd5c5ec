//! Calls, repeats, cancellations, timers, snapshots, crashes and an upgrade, mixed by a seed, against a plain model.
//!
//! The model knows what each key has asked for and has got, and the events that one consumer has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;
use mainspring::journal::durable::{CallError, Durable, Error, Pending, Refusal, StateMachine};

use crate::bank::{Bank, Branch, Event, Input, LONG, Receipt, let_pass};
use crate::disk::{Fault, Simulated};

trait Version:
    StateMachine<Input: From<Input>, Output: Into<Receipt>, Event = Event> + Default
{
}

impl Version for Bank {}
impl Version for Branch {}

#[derive(Default)]
struct Model {
    /// The input of each key. Its amount is its index plus 100, so that an event tells its call.
    inputs: Vec<Input>,
    answers: BTreeMap<usize, Receipt>,
    events: Vec<Event>,
    repeats: u64,
    unknown: u64,
}

impl Model {
    fn new_key(&mut self, rng: &mut Rng) -> usize {
        let amount = self.inputs.len() as i64 + 100;
        self.inputs.push(if rng.u8(..4) == 0 {
            Input::Lend(amount, rng.u32(..50))
        } else {
            Input::Add(amount)
        });
        self.inputs.len() - 1
    }

    fn submit<M: Version>(
        &self,
        machine: &Durable<M>,
        key: usize,
    ) -> Option<(usize, Pending<M::Output>)> {
        Some((key, machine.submit_once(key.to_string(), self.inputs[key].clone().into()).ok()?))
    }

    fn take<O: Into<Receipt>>(&mut self, (key, pending): (usize, Pending<O>)) {
        match pending.wait().map(Into::into) {
            Ok(receipt) => {
                let first = self.answers.insert(key, receipt);
                self.repeats += u64::from(first.is_some());
                assert!(first.is_none_or(|first| first == receipt), "an answer has changed");
            }
            Err(CallError::Unknown) => self.unknown += 1,
            Err(error) => assert!(matches!(error, CallError::Refused(Refusal::Closed)), "{error}"),
        }
    }

    /// Reads from some events back, so that a changed event shows.
    fn consume<M: Version>(&mut self, machine: &Durable<M>, back: usize) {
        let mut events = machine.events_after(self.events.len().saturating_sub(back) as u64);
        loop {
            match events.try_recv() {
                Ok(Some((number, event))) => match self.events.get(number as usize - 1) {
                    Some(seen) => assert_eq!(*seen, event, "an event has changed"),
                    None => self.events.push(event),
                },
                Ok(None) | Err(Error::Journal(_)) => return,
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// Runs one process, which ends by a close or at a fault.
    fn live<M: Version>(&mut self, disk: &Simulated, rng: &mut Rng) {
        if rng.u8(..4) > 0 {
            let fault = rng.choice([Fault::Kill, Fault::Kill, Fault::Once, Fault::Full]).unwrap();
            disk.state().fault = Some((rng.usize(..300), fault));
        }
        let builder = disk.folder().durable(M::default).snapshot_every(rng.u64(3..40));
        let machine = match builder.history(Duration::MAX, rng.u64(..100_000)).open() {
            Ok(machine) => machine,
            Err(error) => {
                return assert!(matches!(error, Error::Journal(cause) if !cause.is_damage()));
            }
        };

        let mut pending = Vec::new();
        for _ in 0..rng.usize(..60) {
            match rng.u8(..12) {
                0..5 => {
                    let key = self.new_key(rng);
                    pending.extend(self.submit(&machine, key));
                }
                5 | 6 if !self.inputs.is_empty() => {
                    let key = self.inputs.len() - 1 - rng.usize(..self.inputs.len().min(20));
                    pending.extend(self.submit(&machine, key));
                }
                7 => drop(pending.pop()),
                8 => let_pass(disk, rng.u64(..20)),
                9 => self.consume(&machine, rng.usize(..10)),
                _ => pending.drain(..).for_each(|it| self.take(it)),
            }
        }
        machine.close().ok();
        pending.into_iter().for_each(|it| self.take(it));
        assert_eq!(machine.stats().differences, 0);
    }

    /// Repeats each call, lets each loan run out, and compares all with one run of the events.
    fn settle<M: Version>(&mut self, disk: &Simulated) {
        let machine = disk.folder().durable(M::default).open().unwrap();
        for key in 0..self.inputs.len() {
            self.take(self.submit(&machine, key).unwrap());
        }
        let_pass(disk, 100);
        machine.submit(Input::Add(0).into()).unwrap().wait_timeout(LONG).unwrap();
        self.consume(&machine, usize::MAX);
        assert_eq!(self.events.pop(), Some(Event::Added(0)));

        let (mut applied, mut balance, mut loans) = (BTreeSet::new(), 0, BTreeMap::new());
        for event in &self.events {
            match *event {
                Event::Added(amount) => {
                    let key = amount as usize - 100;
                    assert!(applied.insert(key), "a call was applied twice");
                    balance += amount;
                    let count = applied.len() as u64;
                    assert_eq!(self.answers[&key], Receipt { count, balance });
                    loans.extend(
                        matches!(self.inputs[key], Input::Lend(..)).then_some((count, amount)),
                    );
                }
                Event::Repaid(count) => {
                    balance -= loans.remove(&count).expect("a timer has fired twice");
                }
                Event::Missed(_) => panic!("a call has left a gap"),
            }
        }
        assert_eq!((applied.len(), loans.len()), (self.inputs.len(), 0));
    }
}

#[test]
fn no_answer_changes_no_call_is_applied_twice_and_no_event_is_lost_or_doubled() {
    let (mut repeats, mut unknown) = (0, 0);
    for seed in 0..crate::effort::repeats(200) {
        eprintln!("seed {seed}");
        let (mut rng, mut model, mut disk) =
            (Rng::with_seed(seed), Model::default(), Simulated::default());
        let upgrade = rng.usize(1..10);
        for life in 0..10 {
            if life < upgrade {
                model.live::<Bank>(&disk, &mut rng);
            } else {
                model.live::<Branch>(&disk, &mut rng);
            }
            disk = if rng.bool() {
                disk.after_power_loss(rng.u64(..1000))
            } else {
                disk.fork(rng.u64(..1000))
            };
            let_pass(&disk, rng.u64(..30));
        }
        model.settle::<Branch>(&disk);
        repeats += model.repeats;
        unknown += model.unknown;
    }
    assert!(repeats > 100 && unknown > 10, "{repeats} repeats, {unknown} unknown");
}
