//! Version 1 of what a machine stores keeps opening.
//!
//! `version_1/` is the folder of a `Bank` after a crash. Its snapshot at 3 has keys, events and a timer, and each
//! record behind it has a digest. Never write these files again.

use std::fs;
use std::path::Path;

use mainspring::journal::durable::{CallError, Durable, Replay, snapshot_to_json};
use mainspring::journal::latest_snapshot;

use crate::bank::{Bank, Event, Input, Note, Receipt, assert_fails, drain};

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
