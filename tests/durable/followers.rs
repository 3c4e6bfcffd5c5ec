//! A copy follows from a number, shows an earlier state, and is told where it cannot go on.

use std::time::{Duration, SystemTime};

use mainspring::journal;
use mainspring::journal::durable::{Durable, Error, Replay};

use crate::bank::{
    Bank, Branch, Event, Input, LONG, Receipt, Rules, add_all, assert_fails, let_pass, on, open,
};
use crate::disk::Simulated;

#[test]
fn a_follower_goes_on_from_its_number_across_restarts_and_reads_an_earlier_time() {
    let folder = tempfile::tempdir().unwrap();
    assert_fails!(
        Replay::<Bank>::open(&folder, 0.into()),
        Error::Journal(journal::Error::NoJournal { .. })
    );
    let bank = Durable::open(&folder, Bank::default).unwrap();
    add_all(&bank, [1, 2]);
    let (between, mut follower) =
        (SystemTime::now(), Replay::<Bank>::open(&folder, 1.into()).unwrap());
    drop(bank);
    add_all(&Durable::open(&folder, Bank::default).unwrap(), [4]);

    assert_eq!((follower.state().balance, follower.recv_timeout(LONG).unwrap().seq.get()), (1, 2));
    let step = follower.recv().unwrap();
    assert_eq!(step.call, Some((Input::Add(4), Receipt { count: 3, balance: 7 })));
    assert_eq!(step.events, [(3, Event::Added(4))]);
    assert!(follower.try_recv().unwrap().is_none());

    let at = |time| Replay::<Bank>::open_at(&folder, time).unwrap().state().balance;
    assert_eq!([SystemTime::UNIX_EPOCH, between, SystemTime::now()].map(at), [0, 3, 7]);
    assert_fails!(
        Replay::<Bank>::open(&folder, 4.into()),
        Error::Journal(journal::Error::Ahead { .. })
    );
}

#[test]
fn a_follower_finds_no_journal_until_the_first_state_is_saved() {
    let disk = Simulated::default();
    let folder = disk.folder();
    let import = move || {
        assert_fails!(
            folder.replay::<Bank>(0.into()),
            Error::Journal(journal::Error::NoJournal { .. })
        );
        assert_fails!(
            folder.replay_at::<Bank>(SystemTime::now()),
            Error::Journal(journal::Error::NoJournal { .. })
        );
        Bank::default()
    };
    let bank = disk.folder().durable(import).open().unwrap();
    add_all(&bank, [1]);

    disk.put(&disk.names(".snapshot")[0], None);
    assert_fails!(disk.folder().replay::<Bank>(0.into()), Error::Snapshot { .. });
}

#[test]
fn the_present_is_the_newest_state_while_the_journal_is_ahead_of_the_clock() {
    let disk = Simulated::default();
    let bank = open(&disk);
    for seconds in [10, 100] {
        let_pass(&disk, seconds);
        add_all(&bank, [1]);
    }
    let at = |millis| {
        let time = SystemTime::UNIX_EPOCH + Duration::from_millis(millis);
        disk.folder().replay_at::<Bank>(time).unwrap().state().balance
    };
    assert_eq!(at(109_500), 1);

    disk.state().nanos = 50_000_000_000;
    assert_eq!([5_000, 48_000, 49_500, 50_000, 60_000].map(at), [0, 1, 2, 2, 1]);
}

#[test]
fn a_follower_before_the_history_is_told() {
    let disk = Simulated::default();
    let bank = on(&disk).history(Duration::ZERO, 0).open().unwrap();
    for _ in 0..3 {
        add_all(&bank, [1]);
        bank.save().unwrap();
    }
    let old = disk.folder().replay::<Bank>(1.into());
    assert_fails!(old, Error::Journal(journal::Error::Pruned { first }) if first.get() == 2);
}

#[test]
fn a_number_without_a_record_has_the_state_of_the_record_before_it() {
    let disk = Simulated::default();
    let bank = open(&disk);
    for key in ["a", "a", "b"] {
        bank.call_once(key, Input::Add(1)).unwrap();
    }
    let mut copy = disk.folder().replay::<Bank>(2.into()).unwrap();
    assert_eq!((copy.state().count, copy.recv().unwrap().seq.get()), (1, 3));
}

#[test]
fn each_version_follows_its_own_records() {
    let disk = Simulated::default();
    add_all(&open(&disk), [1, 2]);
    let mut waiting = disk.folder().replay::<Branch>(2.into()).unwrap();
    assert!(waiting.try_recv().unwrap().is_none());
    disk.folder().durable(Branch::default).open().unwrap().call(Input::Add(4).into()).unwrap();
    assert_eq!(waiting.recv().unwrap().call.unwrap().1.balance, 7);

    let mut early = disk.folder().replay::<Branch>(1.into()).unwrap();
    assert_eq!(early.state().bank.balance, 1);
    assert_fails!(early.recv(), Error::OtherMachine { .. });
    let mut old = disk.folder().replay::<Bank>(1.into()).unwrap();
    assert_eq!(old.recv().unwrap().seq.get(), 2);
    assert_fails!(old.recv(), Error::OtherMachine { .. });
}

#[test]
fn a_recorded_folder_shows_a_changed_rule() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    add_all(&rules.on(&disk).open().unwrap(), [13, 1]);
    rules.set(|it| it.bonus = 100);
    let mut day = disk.folder().replay::<Bank>(0.into()).unwrap();
    day.recv().unwrap();
    for _ in 0..2 {
        assert_fails!(day.recv(), Error::Differs { last, .. } if last.get() == 1);
    }
    day.accept_difference(1);
    assert_eq!(day.recv().unwrap().call.unwrap().1.balance, 114);
}
