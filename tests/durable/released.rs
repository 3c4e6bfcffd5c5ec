//! Version 1 of what a machine stores keeps opening.
//!
//! `version_1/` is the folder of a `Bank` after a crash. Its snapshot at 3 has keys, events and a timer, and each
//! record behind it has a digest. Never write these files again. `upgraded` describes `version_1_upgraded/`.

use std::fs;
use std::path::Path;

use mainspring::journal::durable::{
    CallError, Context, Durable, Error, Previous, Replay, StateMachine, snapshot_to_json,
};
use mainspring::journal::{RestorePoint, latest_snapshot};

use crate::bank::{
    Bank, Branch, Event, Input, Note, Order, Receipt, Slip, assert_fails, crash, drain, let_pass,
    snapshots,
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
    // Without a record of this version, 0.2.0 can still start.
    branch.close().unwrap();
    assert_eq!(snapshots(&disk), [0, 2, 4, 6]);

    // The first record is a tick. A restart replays both formats, and then has a snapshot of the second.
    let_pass(&disk, 3600);
    let mut disk = crash(open_branch(&disk), &disk);
    for newest in [6, 11] {
        assert_eq!(snapshots(&disk).pop(), Some(newest));
        let branch = open_branch(&disk);
        assert_eq!(branch.call_once("a", Input::Add(5).into()).unwrap().balance, 5);
        let repaid = [(11, Event::Repaid(2))];
        assert_eq!(drain(&mut branch.events_after(0)), [&upgraded::events()[..], &repaid].concat());
        assert_eq!(branch.save().unwrap().get(), 11);
        assert_eq!((branch.stats().keys, branch.stats().differences), (7, 0));
        disk = crash(branch, &disk);
    }
    let mut copy = disk.folder().replay::<Branch>(9.into()).unwrap();
    assert_eq!(std::iter::from_fn(|| copy.try_recv().unwrap()).count(), 2);
    assert_eq!(copy.state().bank.balance, 423);
}

/// `Branch`, with conversions that show.
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
struct Converting(Branch);

impl StateMachine for Converting {
    const SCHEMA: &str = Branch::SCHEMA;
    type Input = Order;
    type Output = Slip;
    type Event = Event;

    fn apply(&mut self, _: Order, _: &mut Context<Self>) -> Slip {
        unreachable!("the test has no record after the snapshot")
    }

    fn previous() -> Option<Previous<Self>> {
        let previous = Previous::new(|_: Bank| unreachable!("the snapshot is of this version"));
        let previous =
            previous.outputs(|Receipt { count, balance }| Slip { teller: 99, balance, count });
        Some(previous.events(|_| Event::Missed(None)))
    }
}

#[test]
fn outputs_and_events_that_an_upgrade_under_0_2_0_has_left_are_converted() {
    let disk = Simulated::default();
    let up_to = RestorePoint::UpTo(6.into());
    disk_with(UPGRADED).folder().restore_to(&disk.folder(), up_to, &mut |_, _| {}).unwrap();
    let branch = disk.folder().durable::<Converting>(|| unreachable!()).open().unwrap();

    let repeat =
        |key, teller, input| branch.call_once(key, Order { teller, input }).unwrap().teller;
    assert_eq!((repeat("a", 1, Input::Add(5)), repeat("d", 2, Input::Add(-20))), (99, 2));
    let events = drain(&mut branch.events_after(3));
    assert_eq!(events, [(4, Event::Missed(None)), (5, Event::Added(-20)), (6, Event::Added(30))]);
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
