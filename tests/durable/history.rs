//! The directory looks after itself: it prunes, thins out its snapshots, and outlasts a full disk.

use std::time::Duration;

use mainspring::journal;
use mainspring::journal::durable::{Builder, Durable, Error};

use crate::bank::{
    Bank, Input, Note, Rules, add_all, assert_fails, balance, crash, let_pass, on, open, snapshots,
};
use crate::disk::{Fault, Simulated};

fn bytes_of(disk: &Simulated) -> usize {
    disk.files().values().map(Vec::len).sum()
}

/// Records 2 KB, and saves.
fn note_and_save(bank: &Durable<Bank>) -> Result<(), Box<dyn std::error::Error>> {
    bank.call(Input::Note(Note("x".repeat(2000))))?;
    bank.call(Input::Note(Note(String::new())))?;
    Ok(bank.save().map(drop)?)
}

#[test]
fn the_history_has_its_days_within_its_size_and_two_snapshots() {
    const DAY: u64 = 86_400;
    let kept_of = |configure: fn(_) -> Builder<Bank>| {
        let disk = Simulated::default();
        let bank = configure(on(&disk)).open().unwrap();
        for _ in 0..12 {
            let_pass(&disk, DAY + 1);
            add_all(&bank, [1]);
            bank.save().unwrap();
        }
        let kept = snapshots(&disk);
        assert_eq!(disk.folder().replay::<Bank>(kept[0].into()).unwrap().state().count, kept[0]);
        kept
    };
    assert_eq!(kept_of(|it| it), Vec::from_iter(5..=12));
    assert_eq!(kept_of(|it| it.keep_all_history()), Vec::from_iter(0..=12));
    assert_eq!(kept_of(|it| it.history(Duration::ZERO, u64::MAX)), [11, 12]);
    assert_eq!(kept_of(|it| it.history(Duration::MAX, 0)), [11, 12]);
    assert!((3..12).contains(&kept_of(|it| it.history(Duration::MAX, 5500)).len()));
}

#[test]
fn a_start_prunes_by_the_present_setting() {
    let disk = Simulated::default();
    let bank = open(&disk);
    (0..5).for_each(|_| note_and_save(&bank).unwrap());
    bank.close().unwrap();

    let _bank = on(&disk).history(Duration::ZERO, 0).open().unwrap();
    assert_eq!(snapshots(&disk), [8, 10]);
}

#[test]
fn a_full_disk_shortens_the_history_unless_all_of_it_is_kept() {
    let disk = Simulated::default();
    disk.state().capacity = Some(60_000);
    let bank = on(&disk).history(Duration::MAX, 100_000).event_bytes_max(0).open().unwrap();
    (0..60).for_each(|_| note_and_save(&bank).unwrap());
    assert!(snapshots(&disk).len() > 2 && bank.stats().failed_snapshots == 0);
    assert_eq!(open(&crash(bank, &disk)).read(|bank| bank.count).unwrap(), 120);

    let disk = Simulated::default();
    disk.state().capacity = Some(60_000);
    let bank = on(&disk).keep_all_history().open().unwrap();
    assert!((0..60).any(|_| note_and_save(&bank).is_err()));
    assert_eq!(snapshots(&disk)[..3], [0, 2, 4]);
}

#[test]
fn a_sync_that_finds_the_disk_full_ends_the_machine_and_leaves_space_for_the_next_start() {
    let disk = Simulated::default();
    let bank = on(&disk).history(Duration::MAX, 100_000).open().unwrap();
    (0..10).for_each(|_| note_and_save(&bank).unwrap());
    let before = bytes_of(&disk);
    disk.state().fault_at = Some(("sync", Fault::Full));
    bank.call(Input::Add(1)).unwrap_err();
    assert_fails!(bank.close(), Error::Journal(journal::Error::Full { .. }));
    assert!(bytes_of(&disk) < before);
}

#[test]
fn few_snapshots_stay_and_each_state_of_the_history_can_still_be_replayed() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).open().unwrap();
    add_all(&bank, [0]);
    bank.call(Input::Panic).unwrap_err();
    drop(bank);

    let bank = rules.on(&disk).skip(2).open().unwrap();
    for _ in 3..=100 {
        add_all(&bank, [1]);
        bank.save().unwrap();
    }
    let kept = snapshots(&disk);
    assert_eq!((kept.len(), &kept[..2], &kept[16..]), (18, &[0, 2][..], &[99, 100][..]));
    assert!(kept.windows(2).all(|pair| pair[1] - pair[0] <= 16), "{kept:?}");
    for seq in (2..=100).step_by(7) {
        assert_eq!(
            disk.folder().replay::<Bank>(seq.into()).unwrap().state().balance,
            seq as i64 - 2
        );
    }
}

#[test]
fn a_snapshot_above_the_limit_on_files_fails_alone() {
    let disk = Simulated::default();
    disk.state().file_bytes_max = Some(10_000);
    let bank = open(&disk);
    bank.call_once("key", Input::Add(1)).unwrap();
    bank.save().unwrap();
    (0..500).for_each(|key| _ = bank.submit_once(key.to_string(), Input::Add(0)).unwrap());
    add_all(&bank, [1]);

    assert_fails!(bank.save(), Error::Journal(journal::Error::Full { .. }));
    add_all(&bank, [1]);
    assert_eq!((balance(&bank), snapshots(&disk)), (3, vec![0, 1]));
}
