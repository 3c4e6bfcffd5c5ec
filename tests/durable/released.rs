//! Version 1 of what a machine stores keeps opening.
//!
//! `version_1/` is the folder of a `Bank` after a crash. Its snapshot at 3 has keys, events and a timer, and each
//! record behind it has a digest. Never write these files again. `upgraded` describes `version_1_upgraded/`.

use std::fs;
use std::path::Path;

use mainspring::journal::durable::{CallError, Durable, Error, Replay, snapshot_to_json};
use mainspring::journal::latest_snapshot;

use crate::bank::{
    Bank, Branch, Event, Input, Note, Receipt, assert_fails, crash, drain, snapshots,
};
use crate::disk::Simulated;
use crate::upgraded::{self, assert_recovered, assert_timers_fire, disk_with};

const UPGRADED: &str = "tests/durable/version_1_upgraded";

fn open_branch(disk: &Simulated) -> Durable<Branch> {
    disk.folder().durable(|| unreachable!()).open().unwrap()
}

#[test]
fn the_folder_of_version_1_opens_with_its_digests_keys_and_events() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/durable/version_1");
    let folder = tempfile::tempdir().unwrap();
    for file in fs::read_dir(stored).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), folder.path().join(file.file_name())).unwrap();
    }
    let (seq, bytes) = latest_snapshot(&folder).unwrap().unwrap();
    let json = snapshot_to_json(seq, &bytes).unwrap();
    assert!(
        json.starts_with(
            r#"{"seq":3,"schema":"bank/1","keys":2,"events":3,"state":{"rules":null,"count":3,"#
        ),
        "{json}"
    );
    let mut day = Replay::<Bank>::open(&folder, 0.into()).unwrap();
    assert_eq!(std::iter::from_fn(|| day.try_recv().unwrap()).count(), 5);

    let bank = Durable::<Bank>::open(&folder, || unreachable!()).unwrap();
    assert_eq!(bank.call_once("a", Input::Add(5)).unwrap(), Receipt { count: 1, balance: 5 });
    assert_eq!(
        bank.call_once("b", Input::Note(Note("a text of more than eight bytes".into())))
            .unwrap()
            .count,
        3
    );
    assert_eq!(bank.call_once("c", Input::Add(-20)).unwrap(), Receipt { count: 4, balance: -8 });
    assert_fails!(bank.call_once("a", Input::Add(6)), CallError::KeyReused);
    assert!(
        drain(&mut bank.events_after(0))
            .into_iter()
            .eq((1..).zip([5, 7, 0, -20, 1].map(Event::Added)))
    );
    assert_eq!(bank.read(|bank| (bank.balance, bank.loans.len())).unwrap(), (-7, 1));
}

#[test]
fn a_killed_machine_of_0_2_0_opens_with_its_keys_events_and_timers() {
    let disk = disk_with(UPGRADED);
    assert_eq!(snapshots(&disk), [0, 2, 4, 6]);
    let branch = open_branch(&disk);
    assert_recovered(&branch);
    assert_timers_fire(&branch, &disk);
}

#[test]
fn a_machine_of_0_2_0_opens_from_the_snapshot_before_its_upgrade() {
    let disk = disk_with(UPGRADED);
    disk.put("00000000000000000006.snapshot", None);
    assert_eq!(snapshots(&disk), [0, 2, 4]);
    let branch = open_branch(&disk);
    assert_recovered(&branch);
    assert_timers_fire(&branch, &disk);
}

#[test]
fn what_0_2_0_has_stored_outlasts_a_further_crash_and_a_new_snapshot() {
    let disk = disk_with(UPGRADED);
    let disk = crash(open_branch(&disk), &disk);
    let branch = open_branch(&disk);
    assert_recovered(&branch);
    branch.close().unwrap();
    assert!(snapshots(&disk).last() >= Some(&10));

    let branch = open_branch(&disk);
    assert_recovered(&branch);
    assert_timers_fire(&branch, &disk);
}

#[test]
fn each_version_replays_its_records_of_0_2_0() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join(UPGRADED);
    let mut events = Vec::new();

    let mut bank = Replay::<Bank>::open(&directory, 0.into()).unwrap();
    for _ in 1..=4 {
        events.extend(bank.try_recv().unwrap().unwrap().events);
    }
    assert_fails!(bank.try_recv(), Error::OtherMachine { .. });

    let mut branch = Replay::<Branch>::open(&directory, bank.position()).unwrap();
    while let Some(step) = branch.try_recv().unwrap() {
        events.extend(step.events);
    }
    assert_eq!((branch.position().get(), branch.state().bank.balance), (10, 523));
    assert_eq!(events, upgraded::events());
}
