//! A restore makes a new journal that ends at the chosen point, or nothing that opens.

use std::time::{Duration, UNIX_EPOCH};

use mainspring::Seq;
use mainspring::journal::RestorePoint::{Before, End, UpTo};
use mainspring::journal::{Error, Postcard, Raw, RestorePoint, Restored};

use crate::disk::{Fault, Simulated};
use crate::support::{
    HEADER, Running, SCHEMA, SMALL, assert_fails, check, closed_journal, engine_after, message,
    messages, messages_of, read_after, recover, recover_service, segment, snapshot,
};

/// Returns the new directory after a loss of power. Asserts that it is intact, and that the backup is unchanged.
fn restore(backup: &Simulated, point: RestorePoint) -> Result<(Simulated, Restored), Error> {
    let (disk, before) = (Simulated::default(), backup.files());
    let progress = &mut |done, total| assert!(done <= total);
    let restored = backup.folder().restore_to(&disk.folder(), point, progress);
    assert_eq!(backup.files(), before);
    if restored.as_ref().is_err_and(|error| !error.is_damage()) {
        assert!(disk.state().calls.is_empty(), "a refusal has touched the target");
    }

    let (restored, disk) = (restored?, disk.after_power_loss(0));
    let report = check(&disk);
    assert!(report.damage.is_empty() && report.torn_bytes == 0, "{report:?}");
    assert_eq!(
        (report.last(), report.snapshots.last()),
        (restored.last, restored.snapshot.as_ref())
    );
    Ok((disk, restored))
}

fn up_to(seq: u64) -> RestorePoint {
    UpTo(seq.into())
}

/// Returns a journal with the messages 1 to 12, three in each segment, and with these snapshots.
fn saved_journal(snapshots: &[u64], pruned: u64) -> Simulated {
    let disk = closed_journal(12);
    let running = Running::on(&disk);
    for &seq in snapshots {
        running.journal.save(seq.into(), &message(seq as usize)).unwrap();
    }
    running.journal.prune(pruned.into()).unwrap();
    disk
}

/// Returns a journal with the odd numbers up to 17, three in each block, and two blocks in the first segment.
fn journal_with_holes() -> Simulated {
    let disk = Simulated::default();
    for first in [1, 7, 13] {
        let engine = engine_after(Seq::new(first - 1));
        let (mut sender, input) = engine.channel();
        let (mut unrecorded, _receiver) = engine.channel();
        for index in [0, 2, 4] {
            sender.send_stamped(message(first as usize + index)).unwrap();
            unrecorded.send_stamped(()).unwrap();
        }
        let builder = disk.folder().open(SCHEMA, Raw).unwrap().segment_bytes(SMALL);
        builder.input(input, |it| it).start(&engine).unwrap().close().unwrap();
    }
    let entries = read_after(&disk, 0).unwrap();
    assert!(entries.iter().map(|it| it.seq.get()).eq((1..=17).step_by(2)));
    assert_eq!(entries.chunk_by(|a, b| a.time == b.time).count(), 3);
    disk
}

#[test]
fn a_restore_ends_at_each_number_also_in_a_block_or_a_hole_and_goes_on_there() {
    let backup = journal_with_holes();
    let entries = read_after(&backup, 0).unwrap();
    for (seq, point) in (0..=17).map(|seq| (seq, up_to(seq))).chain([(17, End)]) {
        let (disk, restored) = restore(&backup, point).unwrap();
        let kept = &entries[..seq.div_ceil(2) as usize];
        assert_eq!(read_after(&disk, 0).unwrap(), kept);
        assert_eq!(restored.time, kept.last().map(|it| it.time));

        let next = Running::on(&disk).store(message(99)).unwrap();
        assert_eq!(next.get(), kept.last().map_or(0, |it| it.seq.get()) + 1);
        assert_eq!(
            messages_of(&recover(&disk).unwrap()),
            [messages_of(kept), messages([99])].concat()
        );
    }
    assert_fails!(restore(&backup, up_to(18)), Error::Ahead { last } if last.get() == 17);
}

#[test]
fn a_restore_ends_before_a_time_that_the_backup_reaches() {
    let backup = closed_journal(7);
    let entries = read_after(&backup, 0).unwrap();
    for (index, entry) in entries.iter().enumerate() {
        let (disk, _) = restore(&backup, Before(entry.time)).unwrap();
        assert_eq!(recover(&disk).unwrap(), entries[..index]);
    }
    let later = entries[6].time + Duration::from_nanos(1);
    assert_fails!(restore(&backup, Before(later)), Error::Ahead { last } if last.get() == 7);
}

#[test]
fn a_restore_has_the_snapshots_of_its_part_and_needs_one_if_that_is_pruned() {
    let (whole, pruned) = (saved_journal(&[5, 9], 0), saved_journal(&[2, 5, 9], 5));
    for seq in 0..=12 {
        let kept = Vec::from_iter([5, 9].into_iter().filter(|it| *it <= seq));
        for backup in if seq < 5 { vec![&whole] } else { vec![&whole, &pruned] } {
            let (disk, _) = restore(backup, up_to(seq)).unwrap();
            assert_eq!(disk.names(".snapshot"), Vec::from_iter(kept.iter().copied().map(snapshot)));
            let newest = kept.last().map(|&seq| (seq.into(), message(seq as usize)));
            assert_eq!(disk.folder().latest_snapshot().unwrap(), newest);
            assert_eq!(recover_service(&disk.folder()).unwrap(), seq);
        }
    }
    for point in (0..5).map(up_to).chain([Before(UNIX_EPOCH)]) {
        assert_fails!(restore(&pruned, point), Error::BeforeHistory { earliest } if earliest == Some(5.into()));
    }

    // The first segment begins at the snapshot.
    let (disk, _) = restore(&saved_journal(&[6], 6), up_to(6)).unwrap();
    assert_eq!(recover_service(&disk.folder()).unwrap(), 6);
}

#[test]
fn a_large_snapshot_in_a_hole_is_restored_only_with_the_record_behind_it() {
    let backup = journal_with_holes();
    let state = Vec::from_iter((0..300_000_u32).map(|index| (index % 251) as u8));
    let running = Running::on(&backup);
    running.journal.save(14.into(), &state).unwrap();
    running.journal.prune(14.into()).unwrap();
    drop(running);

    assert_fails!(restore(&backup, up_to(14)), Error::BeforeHistory { earliest } if earliest == Some(15.into()));
    let (disk, _) = restore(&backup, up_to(15)).unwrap();
    assert!(disk.folder().latest_snapshot().unwrap() == Some((14.into(), state)));
}

#[test]
fn a_plain_log_is_restored_without_the_segments_that_were_archived() {
    let backup = closed_journal(8);
    backup.put(&segment(0), None);
    let (disk, _) = restore(&backup, up_to(7)).unwrap();
    assert_eq!(messages_of(&read_after(&disk, 3).unwrap()), messages(4..=7));
    assert_fails!(restore(&backup, up_to(2)), Error::BeforeHistory { earliest } if earliest == Some(3.into()));
}

#[test]
fn a_restore_from_before_an_upgrade_has_only_the_old_schema_and_its_shape() {
    let backup = Simulated::default();
    for schema in ["old", "new"] {
        let mut builder = backup.folder().open::<u8>(schema, Postcard).unwrap();
        builder.save(builder.last(), b"").unwrap();
        let engine = engine_after(builder.last());
        let (mut sender, input) = engine.channel();
        sender.send_batch(vec![1, 2]).unwrap();
        builder.input(input, |it| it).start(&engine).unwrap().close().unwrap();
    }
    for (seq, shapes, schema) in [(1, 1, "old"), (2, 1, "old"), (3, 2, "new")] {
        let (disk, _) = restore(&backup, up_to(seq)).unwrap();
        assert_eq!(disk.names(".shape").len(), shapes);
        assert_fails!(disk.folder().open::<i64>(schema, Postcard), Error::OtherType { .. });
        assert_eq!(
            disk.folder().open::<u8>(schema, Postcard).unwrap().stored_schema().name,
            schema
        );
    }
}

#[test]
fn damage_stops_a_restore_unless_it_lies_after_the_point() {
    let spoil: [fn(&Simulated); 4] = [
        |disk| disk.edit(&segment(6), |bytes| bytes[HEADER + 40] ^= 1),
        |disk| disk.put(&segment(6), None),
        |disk| disk.edit(&segment(9), |bytes| bytes[HEADER + 40] ^= 1),
        |disk| disk.edit(&snapshot(8), |bytes| bytes[22] ^= 1),
    ];
    for spoil in spoil {
        let backup = saved_journal(&[8], 0);
        spoil(&backup);
        assert_fails!(restore(&backup, End), error if error.is_damage());
        let (disk, _) = restore(&backup, up_to(6)).unwrap();
        assert_eq!(recover_service(&disk.folder()).unwrap(), 6);
    }

    // Only the snapshot shows that the backup has lost its end.
    let backup = saved_journal(&[11], 0);
    backup.put(&segment(9), None);
    backup.put("head", None);
    assert_fails!(restore(&backup, End), Error::Missing { .. });
}

#[test]
fn a_restore_overwrites_no_journal_and_the_old_backup_takes_no_restored_one() {
    let backup = closed_journal(4);
    let (restored, _) = restore(&backup, End).unwrap();
    for target in [&backup, &restored, &closed_journal(0)] {
        let before = target.files();
        let result = backup.folder().restore_to(&target.folder(), End, &mut |_, _| {});
        assert_fails!(result, Error::Occupied { .. });
        assert_eq!(target.files(), before);
    }
    let copied = restored.folder().copy_to(&backup.folder(), &mut |_, _| {});
    assert_fails!(copied, Error::OtherJournal { .. });
    assert_fails!(restore(&Simulated::default(), End), Error::NoJournal { .. });
}

#[test]
fn a_restore_that_fails_at_any_call_leaves_no_half_journal_and_can_be_repeated() {
    let backup = saved_journal(&[2, 5], 0);
    let run = |disk: &Simulated, seq| {
        backup.folder().restore_to(&disk.folder(), up_to(seq), &mut |_, _| {})
    };

    // An earlier attempt has left files that go beyond this one's point.
    let unfinished = Simulated::default();
    run(&unfinished, 12).unwrap();
    let calls = unfinished.state().calls.iter().rposition(|call| *call == "create").unwrap();
    let unfinished = Simulated::default();
    unfinished.state().fault = Some((calls, Fault::Kill));
    run(&unfinished, 12).unwrap_err();
    assert_eq!(unfinished.names(".log").len(), 4);

    for earlier in [Simulated::default(), unfinished] {
        let mut refused = 0;
        for (index, fault) in (0..).flat_map(|it| [(it, Fault::Kill), (it, Fault::Once)]) {
            let (disk, case) = (earlier.fork(index as u64), format!("{index}, {fault:?}"));
            disk.state().fault = Some((index, fault));
            if run(&disk, 8).is_ok() {
                assert!(disk.state().fault.is_some(), "{case} is hidden");
                break;
            }
            for disk in [disk.fork(0), disk.after_power_loss(index as u64)] {
                match recover_service(&disk.fork(0).folder()) {
                    Ok(8) => continue,
                    Ok(last) => assert!(
                        last == 0 && disk.files().keys().all(|it| it == "head.tmp"),
                        "{case}"
                    ),
                    Err(_) => refused += 1,
                }
                run(&disk, 4).expect(&case);
                let disk = disk.after_power_loss(1);
                assert!(check(&disk).damage.is_empty() && disk.names(".tmp").is_empty(), "{case}");
                assert_eq!(recover_service(&disk.folder()).expect(&case), 4);
            }
        }
        assert!(refused > 100, "{refused}");
    }
}
