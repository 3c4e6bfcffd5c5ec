//! Timers are part of the state, and a test needs no waiting for them.

use std::time::{Duration, SystemTime};

use mainspring::journal::durable::{Durable, Replay, TestMachine};

use crate::bank::{Bank, Event, Input, balance, crash, drain, let_pass, open};
use crate::disk::Simulated;

#[test]
fn an_idle_machine_fires_its_timer_and_a_replay_does_so_at_the_same_number() {
    let folder = tempfile::tempdir().unwrap();
    let bank = Durable::open(&folder, Bank::default).unwrap();
    let began = SystemTime::now();
    bank.call(Input::Lend(5, 1)).unwrap();
    assert_eq!(bank.events_after(1).recv().unwrap(), Some((2, Event::Repaid(1))));
    assert_eq!((bank.close().unwrap().get(), bank.stats().journal.records), (2, 2));

    let step = Replay::<Bank>::open(&folder, 1.into()).unwrap().recv().unwrap();
    assert_eq!((step.seq.get(), step.call, step.events), (2, None, vec![(2, Event::Repaid(1))]));
    assert!(step.time >= began + Duration::from_secs(1));
}

#[test]
fn a_timer_fires_before_the_next_input_and_before_the_first_read_after_a_start() {
    let disk = Simulated::default();
    let bank = open(&disk);
    bank.call(Input::Lend(5, 1000)).unwrap();
    let_pass(&disk, 1000);
    assert_eq!(bank.call(Input::Lend(7, 1000)).unwrap().balance, 7);

    let disk = crash(bank, &disk);
    let_pass(&disk, 1000);
    let bank = open(&disk);
    assert_eq!(
        (balance(&bank), drain(&mut bank.events_after(3))),
        (0, vec![(4, Event::Repaid(2))])
    );
}

#[test]
fn a_test_applies_inputs_at_times_of_its_choice() {
    let mut bank = TestMachine::new(Bank::default());
    bank.call(Input::Lend(5, 60));
    bank.advance(Duration::from_secs(30));
    bank.call(Input::Lend(7, 10));
    bank.restart().unwrap();
    bank.advance(Duration::from_secs(29));
    assert_eq!((bank.state().balance, bank.take_events().pop()), (5, Some(Event::Repaid(2))));
    bank.advance_to(SystemTime::UNIX_EPOCH + Duration::from_secs(60));
    bank.gap(0);
    assert_eq!(bank.take_events(), [Event::Repaid(1), Event::Missed(None)]);
}
