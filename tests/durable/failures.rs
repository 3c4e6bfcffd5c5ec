//! A replay that differs is refused, and a panic stops the machine.

use std::time::{Duration, SystemTime};

use mainspring::journal::durable::{CallError, Context, Error, Refusal, StateMachine};
use serde::{Deserialize, Serialize};

use crate::bank::{Input, Rules, add_all, assert_fails, balance, crash, drain, snapshots};
use crate::disk::Simulated;

#[test]
fn a_changed_rule_is_refused_with_its_numbers_until_that_difference_is_accepted() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).open().unwrap();
    add_all(&bank, [1, 13, 1]);
    let disk = crash(bank, &disk);
    rules.set(|it| it.bonus = 100);

    let error = rules.on(&disk).open().unwrap_err();
    assert!(
        matches!(error, Error::Differs { first, last } if first.get() == 2 && last.get() == 2),
        "{error}"
    );
    assert!(error.to_string().contains("accept_difference(2)"));
    assert_fails!(rules.on(&disk).accept_difference(1).open(), Error::Differs { .. });
    assert_eq!(snapshots(&disk), [0]);

    let bank = rules.on(&disk).accept_difference(2).open().unwrap();
    assert_eq!((balance(&bank), snapshots(&disk)), (115, vec![0, 3]));
    add_all(&bank, [1, 1]);
    assert_eq!(balance(&rules.on(&crash(bank, &disk)).open().unwrap()), 117);
}

#[test]
fn a_snapshot_finds_a_difference_and_then_has_the_state_that_callers_have_seen() {
    for amounts in [[13, 1], [1, 13]] {
        let (disk, rules) = (Simulated::default(), Rules::new());
        let bank = rules.on(&disk).open().unwrap();
        add_all(&bank, amounts);
        rules.set(|it| it.bonus = 100);
        bank.save().unwrap();
        assert_eq!(bank.stats().differences, 1);
        add_all(&bank, [1, 1]);
        assert_eq!(balance(&rules.on(&crash(bank, &disk)).open().unwrap()), 16);
    }
}

/// Returns a disk whose second record panics. The third is in the same block.
fn after_a_panic(rules: Rules) -> Simulated {
    let disk = Simulated::default();
    let bank = rules.on(&disk).open().unwrap();
    disk.stall(true);
    let first = bank.submit(Input::Add(1)).unwrap();
    disk.wait_for_stalled_sync();
    let waiting = [("bad", Input::Panic), ("next", Input::Add(2))]
        .map(|(key, it)| bank.submit_once(key, it).unwrap());
    disk.stall(false);

    first.wait().unwrap();
    let [bad, next] = waiting.map(|it| it.wait());
    assert_fails!(bad, CallError::Unknown);
    assert_fails!(next, CallError::Unknown | CallError::Refused(_));
    assert_fails!(bank.read(|_| ()), Error::Panicked { .. });
    assert_fails!(bank.read_stale(|_| ()), Error::Panicked { .. });
    assert_fails!(bank.call(Input::Add(1)), CallError::Refused(Refusal::Closed));
    assert!(bank.stats().has_failed);
    #[cfg(feature = "openmetrics")]
    assert!(bank.stats().to_open_metrics().contains("mainspring_durable_failed 1\n"));

    assert_fails!(smol::block_on(bank.ended()), Error::Panicked { seq, .. } if seq.get() == 2);
    assert_fails!(bank.save(), Error::Panicked { .. });
    let mut events = bank.events_after(0);
    events.recv().unwrap();
    assert_fails!(events.recv(), Error::Panicked { .. });
    assert_eq!(snapshots(&disk), [0]);
    disk
}

#[test]
fn after_a_panic_the_start_names_the_record_and_a_mended_program_goes_on() {
    let rules = Rules::new();
    let disk = after_a_panic(rules);
    let error = rules.on(&disk).open().unwrap_err().to_string();
    assert!(error.contains("record 2: as it was told") && error.contains("skip(2)"), "{error}");

    rules.set(|it| it.is_mended = true);
    let bank = rules.on(&disk).open().unwrap();
    assert_eq!(bank.call_once("bad", Input::Panic).unwrap().count, 2);
    assert_eq!(bank.call_once("next", Input::Add(2)).unwrap().count, 3);
}

#[test]
fn a_skipped_record_is_never_applied_and_its_key_stays_refused() {
    let rules = Rules::new();
    let disk = after_a_panic(rules);
    let bank = rules.on(&disk).skip(2).open().unwrap();
    assert_eq!(bank.call_once("next", Input::Add(2)).unwrap().count, 2);

    let bank = rules.on(&crash(bank, &disk)).open().unwrap();
    assert_fails!(bank.call_once("bad", Input::Panic), CallError::Refused(Refusal::Skipped));
    assert_eq!((balance(&bank), drain(&mut bank.events_after(0)).len()), (3, 2));
}

#[test]
fn a_repair_that_names_a_later_number_is_refused() {
    assert_fails!(Rules::default().on(&Simulated::default()).skip(1).open(), Error::Program(_));
}

#[test]
fn a_panic_of_next_timer_names_the_record_that_has_set_the_deadline() {
    #[derive(Default, Serialize, Deserialize)]
    struct Alarm(Option<u64>);

    impl StateMachine for Alarm {
        const SCHEMA: &str = "alarm/1";
        type Input = u64;
        type Output = ();
        type Event = ();

        fn apply(&mut self, seconds: u64, _: &mut Context<Self>) {
            self.0 = Some(seconds);
        }

        fn next_timer(&self) -> Option<SystemTime> {
            Some(SystemTime::UNIX_EPOCH + Duration::from_secs(self.0?))
        }
    }

    let disk = Simulated::default();
    let builder = || disk.folder().durable(Alarm::default);
    assert_fails!(builder().open().unwrap().call(u64::MAX), CallError::Unknown);
    assert_fails!(builder().open(), Error::Panicked { seq, .. } if seq.get() == 1);
    assert_eq!(builder().skip(1).open().unwrap().read(|it| it.0).unwrap(), None);
}
