//! A copy recovers with all that was confirmed before it began, whatever its writer does.

use std::thread;

use mainspring::Seq;
use mainspring::journal::{self, Copied, Error, Journal, Raw, Reader};

use crate::disk::{Fault, Simulated};
use crate::support::{
    BLOCK, HEADER, Running, SCHEMA, SMALL, assert_fails, check, closed_journal, drain, message,
    messages, messages_of, recover_service, segment, snapshot,
};

fn copy(from: &Simulated, to: &Simulated) -> Result<Copied, Error> {
    from.folder().copy_to(&to.folder(), &mut |_, _| {})
}

/// Goes on up to the message `last`. Saves at the one before it, and prunes up to `pruned`.
fn go_on(disk: &Simulated, last: u64, pruned: u64) {
    let mut running = Running::on(disk);
    running.store_all(running.journal.last().get() as usize + 1..=last as usize);
    running.journal.save(Seq::new(last - 1), b"state").unwrap();
    running.journal.prune(pruned.into()).unwrap();
}

#[test]
fn a_hundred_copies_beside_a_writer_that_saves_and_prunes_all_recover() {
    let root = tempfile::tempdir().unwrap();
    let live = root.path().join("live");
    let builder = Journal::open(&live, SCHEMA, Raw).unwrap().segment_bytes(SMALL);
    let Running { journal, mut sender, .. } = Running::start(builder).unwrap();
    let copy_and_recover = |round: usize| {
        // Each third copy is the first in its folder.
        let backup = root.path().join((round / 3).to_string());
        let confirmed = journal.wait_for(Seq::new(journal.last().get() + 1)).unwrap();
        let copied = journal::copy(&live, &backup, |done, total| assert!(done <= total)).unwrap();
        for folder in [&live, &backup] {
            let report = journal::check(folder, |_, _| {}).unwrap();
            assert!(report.damage.is_empty() && report.can_start(), "{report:?}");
        }

        let last = Journal::open(&backup, SCHEMA, Raw).unwrap().last();
        assert!(last >= confirmed && last == copied.last);
        let (saved, _) = journal::latest_snapshot(&backup).unwrap().unwrap_or_default();
        let (entries, _) = drain(&mut Reader::open(&backup, SCHEMA, Raw, saved).unwrap());
        assert_eq!(messages_of(&entries), messages(saved.get() as usize + 1..=last.get() as usize));
    };

    thread::scope(|scope| {
        let copying = scope.spawn(|| (0..100).for_each(copy_and_recover));
        for index in (1..).take_while(|_| !copying.is_finished()) {
            let seq = journal.wait_for(sender.send_stamped(message(index)).unwrap()).unwrap();
            if index % 7 == 0 {
                journal.save(seq, b"state").and_then(|()| journal.prune(seq)).unwrap();
            }
        }
    });
}

#[test]
fn a_second_copy_takes_only_what_is_new_and_keeps_what_it_can() {
    let (disk, backup) = (closed_journal(4), Simulated::default());
    assert_eq!(copy(&disk, &backup).unwrap().bytes as usize, 2 * HEADER + 4 * BLOCK);
    go_on(&disk, 7, 0);
    let new = HEADER + 3 * BLOCK + disk.files()[&snapshot(6)].len();
    assert_eq!([(); 2].map(|()| copy(&disk, &backup).unwrap().bytes as usize), [new, 0]);
    assert_eq!(backup.after_power_loss(0).files(), disk.files());

    go_on(&disk, 10, 8);
    copy(&disk, &backup).unwrap();
    assert_eq!((backup.names(".log").len(), backup.names(".snapshot").len()), (4, 2));
    go_on(&disk, 20, 19);
    assert_eq!(copy(&disk, &backup).unwrap().moved.len(), 6);
    backup.names(".cut-1").iter().for_each(|name| backup.put(name, None));
    assert_eq!(backup.files(), disk.files());
}

#[test]
fn a_copy_that_fails_at_any_call_can_be_repeated() {
    for (is_first, pruned) in [(true, 10), (false, 0), (false, 10)] {
        let (disk, earlier) = (closed_journal(4), Simulated::default());
        if !is_first {
            copy(&disk, &earlier).unwrap();
        }
        go_on(&disk, 14, pruned);
        for (index, fault) in (0..).flat_map(|it| [(it, Fault::Kill), (it, Fault::Once)]) {
            let (backup, case) =
                (earlier.fork(index as u64), format!("{is_first}, {pruned}, {index}, {fault:?}"));
            backup.state().fault = Some((index, fault));
            if copy(&disk, &backup).is_ok() {
                assert!(backup.state().fault.is_some(), "{case} is hidden");
                break;
            }
            if !is_first && !backup.state().calls.contains(&"rename") {
                assert!(recover_service(&backup.fork(0).folder()).expect(&case) >= 4);
            }
            for backup in [backup.fork(0), backup.after_power_loss(index as u64)] {
                copy(&disk, &backup).expect(&case);
                let backup = backup.after_power_loss(1);
                assert!(check(&backup).damage.is_empty(), "{case}");
                assert_eq!(recover_service(&backup.folder()).expect(&case), 14);
            }
        }
    }
}

#[test]
fn a_copy_overwrites_no_other_history_and_passes_no_damage_on() {
    let disk = closed_journal(4);
    let (old, diverged) = (disk.fork(0), disk.fork(0));
    Running::on(&diverged).store_all([50]);
    Running::on(&disk).store_all(5..=12);
    let refused = |from: &Simulated, to: &Simulated| {
        let before = to.files();
        let result = copy(from, to);
        assert_eq!(to.files(), before);
        result
    };
    assert_fails!(refused(&disk, &diverged), Error::Diverged { .. });
    assert_fails!(refused(&old, &disk), Error::Diverged { .. });
    assert_fails!(refused(&disk, &closed_journal(1)), Error::OtherJournal { .. });
    assert_fails!(refused(&Simulated::default(), &old), Error::NoJournal { .. });

    [0, 3].iter().for_each(|after| disk.put(&segment(*after), None));
    assert_fails!(refused(&disk, &old), Error::Pruned { .. });
    disk.edit(&segment(9), |bytes| bytes[HEADER + 40] ^= 1);
    assert_fails!(refused(&disk, &Simulated::default()), Error::Damaged { .. });
    let _writer = Running::on(&old);
    assert_fails!(refused(&disk, &old), Error::InUse { .. });
}

#[test]
fn a_copy_that_has_lost_what_a_recovery_needs_is_an_error_until_it_is_cut() {
    let disk = closed_journal(9);
    let [flipped, shortened] = [0, 1].map(|seed| disk.fork(seed));
    shortened.put(&segment(0), None);
    assert_fails!(copy(&disk, &shortened), Error::Missing { .. });
    flipped.edit(&segment(3), |bytes| bytes[HEADER + 40] ^= 1);
    assert_fails!(copy(&disk, &flipped), Error::Damaged { .. });

    flipped.folder().cut(&mut |_, _| {}).and_then(|_| copy(&disk, &flipped)).unwrap();
    assert_eq!(recover_service(&flipped.folder()).unwrap(), 9);
}
