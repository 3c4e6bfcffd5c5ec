//! A later version starts on the folder of an earlier one, whose records keep their rules.

use mainspring::journal::durable::{CallError, Context, Durable, Error, Previous, StateMachine};
use serde::{Deserialize, Serialize};

use crate::bank::{
    Branch, Event, Input, Slip, add_all, assert_fails, balance, crash, drain, on, open, snapshots,
};
use crate::disk::Simulated;

fn second(disk: &Simulated) -> Durable<Branch> {
    disk.folder().durable(Branch::default).open().unwrap()
}

/// Version 3 has only a balance, and other types of all kinds.
#[derive(Default, Serialize, Deserialize)]
struct Third(i64);

impl StateMachine for Third {
    const SCHEMA: &str = "bank/3";
    type Input = i64;
    type Output = String;
    type Event = u8;

    fn apply(&mut self, factor: i64, _: &mut Context<Self>) -> String {
        self.0 *= factor;
        self.0.to_string()
    }

    fn previous() -> Option<Previous<Self>> {
        Some(Previous::new(|branch: Branch| Self(branch.bank.balance)))
    }
}

/// Returns the disk of version 1 after a crash.
fn first_life() -> Simulated {
    let disk = Simulated::default();
    let bank = open(&disk);
    bank.call_once("a", Input::Add(5)).unwrap();
    add_all(&bank, [2]);
    crash(bank, &disk)
}

#[test]
fn version_2_starts_after_a_crash_and_has_the_keys_and_events() {
    let disk = first_life();
    let branch = second(&disk);
    assert_eq!(
        branch.call_once("a", Input::Add(99).into()).unwrap(),
        Slip { teller: 0, balance: 5, count: 1 }
    );
    assert_eq!(
        branch.call_once("b", Input::Add(1).into()).unwrap(),
        Slip { teller: 1, balance: 8, count: 3 }
    );
    assert_fails!(branch.call_once("b", Input::Add(2).into()), CallError::KeyReused);
    assert_eq!(drain(&mut branch.events_after(1)), [(2, Event::Added(2)), (3, Event::Added(1))]);

    let disk = crash(branch, &disk);
    let old = on(&disk).open();
    assert_fails!(old, Error::OtherMachine { expected, found } if [expected, found] == ["bank/1", "bank/2"]);
    let branch = second(&disk);
    branch.save().unwrap();
    assert_eq!(branch.read(|it| (it.since, it.bank.balance)).unwrap(), (2, 8));
    assert_eq!((branch.stats().differences, snapshots(&disk).len()), (0, 3));
    drop(branch);
    assert_fails!(on(&disk).open(), Error::OtherMachine { .. });
}

#[test]
fn version_1_can_start_until_version_2_has_recorded() {
    let disk = first_life();
    let branch = second(&disk);
    branch.call_once("a", Input::Add(5).into()).unwrap();
    branch.save().unwrap();
    branch.close().unwrap();

    let bank = open(&disk);
    add_all(&bank, [1]);
    assert_eq!(balance(&bank), 8);
    assert_eq!(second(&crash(bank, &disk)).read(|it| it.since).unwrap(), 3);
}

#[test]
fn version_3_starts_behind_both_and_says_what_it_cannot_read() {
    for has_second in [false, true] {
        let mut disk = first_life();
        if has_second {
            let branch = second(&disk);
            branch.call(Input::Add(3).into()).unwrap();
            disk = crash(branch, &disk);
        }
        let third = disk.folder().durable(Third::default).open().unwrap();
        assert_eq!(third.call(2).unwrap(), if has_second { "20" } else { "14" });
        assert_fails!(third.call_once("a", 5), CallError::Applied);
        assert_fails!(third.events_after(0).recv(), Error::Lost { first: 1, last: 1 });
        third.save().unwrap();
        assert_eq!(third.stats().differences, 0);
    }
}

#[test]
fn a_later_version_mends_a_state_that_cannot_be_saved() {
    let disk = Simulated::default();
    let bank = open(&disk);
    add_all(&bank, [4]);
    bank.call(Input::Note(crate::bank::Note("spoil".into()))).unwrap();
    assert_fails!(bank.close(), Error::Snapshot { .. });

    let third = disk.folder().durable(Third::default).open().unwrap();
    assert_eq!((third.call(2).unwrap(), snapshots(&disk)), ("8".into(), vec![0, 2]));
    third.close().unwrap();
}
