//! Damage is an error that names its place and changes nothing. It is never taken for the end.

use std::path::Path;

use mainspring::Seq;
use mainspring::journal::{Error, Raw};

use crate::disk::{Fault, Simulated};
use crate::support::{
    BLOCK, HEADER, Running, SCHEMA, assert_fails, check, closed_journal, drain, message, messages,
    messages_of, read_after, recover, segment, snapshot,
};

fn is_damage_at(error: &Error, name: &str, at: usize, last: u64) -> bool {
    matches!(error, Error::Damaged { file, offset, after }
        if *file == Path::new("simulated").join(name) && *offset == at as u64 && after.get() == last)
}

#[test]
fn damage_in_the_last_segment_is_an_error_for_opening_also_without_the_head() {
    for (offset, has_head) in [(5, true), (5, false), (40, true), (40, false)] {
        let disk = closed_journal(6);
        disk.edit(&segment(3), |bytes| bytes[HEADER + BLOCK + offset] ^= 1);
        if !has_head {
            disk.put("head", None);
        }
        let before = disk.files();
        let error = disk.folder().open(SCHEMA, Raw).unwrap_err();
        assert!(is_damage_at(&error, &segment(3), HEADER + BLOCK, 4), "{error}");
        assert!(
            error
                .to_string()
                .contains("3.log\" is damaged at offset 98; the last good number is 4")
        );
        assert_eq!(disk.files(), before);
    }
}

#[test]
fn a_reader_gets_what_is_before_the_damage_and_then_the_error_each_time() {
    for (name, last) in [(segment(0), 1), (segment(3), 4)] {
        let disk = closed_journal(6);
        disk.edit(&name, |bytes| bytes[HEADER + BLOCK + 40] ^= 1);
        let mut reader = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
        let (entries, end) = drain(&mut reader);
        assert_eq!(messages_of(&entries), messages(1..=last));
        for error in [end.unwrap_err(), reader.recv().unwrap_err(), check(&disk).damage.remove(0)] {
            assert!(is_damage_at(&error, &name, HEADER + BLOCK, last as u64), "{error}");
        }
    }
}

#[test]
fn no_flipped_bit_of_a_closed_journal_costs_a_record_in_silence() {
    let closed = closed_journal(5);
    let entries = read_after(&closed, 0).unwrap();
    for (name, bytes) in closed.files() {
        for bit in 0..8 * bytes.len() {
            let disk = closed.fork(0);
            disk.edit(&name, |bytes| bytes[bit / 8] ^= 1 << (bit % 8));
            let case = format!("bit {bit} of {name}");
            if bit % 8 == 0 || name != "head" {
                assert!(read_after(&disk, 0).is_err(), "{case}");
                let report = disk.folder().check(&mut |_, _| {});
                assert!(!report.is_ok_and(|it| it.damage.is_empty()), "{case}");
            }
            // Only the head can be made again.
            assert_eq!(recover(&disk).ok(), (name == "head").then(|| entries.clone()), "{case}");
        }
    }
}

#[test]
fn a_segment_that_is_cut_at_the_edge_of_a_block_or_removed_is_an_error() {
    let closed = closed_journal(9);
    let changed = |after, len: Option<usize>| {
        let disk = closed.fork(0);
        disk.put(&segment(after), len.map(|len| disk.files()[&segment(after)][..len].to_vec()));
        assert_eq!(check(&disk).damage.len(), 1);
        recover(&disk)
    };
    assert_fails!(changed(3, Some(HEADER + BLOCK)), Error::Missing { after, .. } if after.get() == 4);
    assert_fails!(changed(3, Some(HEADER)), Error::Damaged { after, .. } if after.get() == 3);
    assert_fails!(changed(3, None), Error::Missing { file, .. } if file.ends_with(segment(3)));
    assert_fails!(changed(6, Some(HEADER + BLOCK)), Error::Damaged { after, .. } if after.get() == 7);
    assert_fails!(changed(6, None), Error::Missing { after, .. } if after.get() == 6);

    let disk = closed.fork(0);
    disk.put(&segment(0), None);
    assert_fails!(recover(&disk), Error::Pruned { first } if first.get() == 3);
    [3, 6].iter().for_each(|after| disk.put(&segment(*after), None));
    assert_fails!(recover(&disk), Error::Missing { .. });
}

#[test]
fn a_snapshot_beyond_the_last_good_block_proves_damage() {
    let disk = closed_journal(5);
    Running::on(&disk).journal.save(5.into(), b"state").unwrap();
    disk.put("head", None);
    disk.edit(&segment(3), |bytes| bytes.truncate(HEADER + BLOCK + 9));
    assert_fails!(recover(&disk), error if is_damage_at(&error, &segment(3), HEADER + BLOCK, 4));
}

#[test]
fn blocks_of_another_journal_segment_or_offset_are_not_replayed() {
    let (own, other) = (closed_journal(5), closed_journal(6));
    let block = |disk: &Simulated, after, nth: usize| {
        disk.files()[&segment(after)][HEADER + nth * BLOCK..][..BLOCK].to_vec()
    };
    let longer = own.fork(0);
    Running::on(&longer).store_all(6..=9);
    for stale in
        [block(&other, 3, 2), block(&longer, 6, 2), block(&longer, 6, 0), block(&own, 3, 1)]
    {
        let disk = own.fork(0);
        disk.edit(&segment(3), |bytes| bytes.extend(&stale));
        assert_eq!(messages_of(&recover(&disk).unwrap()), messages(1..=5));
    }

    own.put(&segment(3), other.files().remove(&segment(3)));
    assert_fails!(read_after(&own, 0), Error::OtherJournal { .. });
    assert_fails!(recover(&own), Error::OtherJournal { file } if file.ends_with(segment(3)));
}

#[test]
fn an_unknown_version_is_refused_and_not_cut() {
    let disk = closed_journal(5);
    disk.edit(&segment(3), |bytes| bytes[8] = 2);
    let before = disk.files();
    assert_fails!(recover(&disk), Error::Version { version: 2, .. });
    assert_fails!(disk.folder().cut(&mut |_, _| {}), Error::Version { version: 2, .. });
    assert_eq!(disk.files(), before);
}

/// Returns a journal with nine messages, these snapshots, and damage in the block of message 5.
fn damaged_journal(snapshots: &[u64]) -> Simulated {
    let disk = closed_journal(9);
    let journal = Running::on(&disk).journal;
    snapshots.iter().for_each(|&seq| journal.save(seq.into(), b"state").unwrap());
    drop(journal);
    disk.edit(&segment(3), |bytes| bytes[HEADER + BLOCK + 40] ^= 1);
    disk
}

#[test]
fn a_cut_moves_the_damage_and_all_behind_it_aside_and_the_journal_goes_on() {
    let disk = damaged_journal(&[2]);
    let before = disk.files();
    let cut = disk.folder().cut(&mut |_, _| {}).unwrap();
    assert_eq!((cut.report.last().get(), cut.moved.len()), (4, 2));
    for name in [segment(3), segment(6)] {
        assert_eq!(disk.files()[&format!("{name}.cut-1")], before[&name]);
    }

    let mut running = Running::on(&disk);
    assert_fails!(disk.folder().cut(&mut |_, _| {}), Error::InUse { .. });
    assert_eq!(running.store(message(10)).unwrap().get(), 5);
    drop(running);
    assert_eq!(messages_of(&recover(&disk).unwrap()), messages([1, 2, 3, 4, 10]));
    assert_eq!(disk.folder().latest_snapshot().unwrap().unwrap().0.get(), 2);

    // An intact journal stays as it is, and a second cut keeps the files of the first.
    let intact = disk.files();
    assert!(disk.folder().cut(&mut |_, _| {}).unwrap().moved.is_empty() && disk.files() == intact);
    disk.put(&snapshot(2), None);
    disk.edit(&segment(0), |bytes| bytes[..8].fill(0));
    assert_eq!(disk.folder().cut(&mut |_, _| {}).unwrap().moved.len(), 3);
    assert_eq!((disk.names(".cut-1").len(), recover(&disk).unwrap().len()), (2, 0));
}

#[test]
fn a_cut_that_crashes_at_any_call_loses_no_byte_and_can_be_repeated() {
    let damaged = damaged_journal(&[2]);
    for index in 0.. {
        let disk = damaged.fork(index as u64);
        disk.state().fault = Some((index, Fault::Kill));
        if disk.folder().cut(&mut |_, _| {}).is_ok() {
            return assert!(index > 30);
        }
        let disk = disk.after_power_loss(index as u64);
        disk.folder().cut(&mut |_, _| {}).unwrap();
        assert_eq!(messages_of(&recover(&disk).unwrap()), messages(1..=4), "call {index}");
        for (name, bytes) in damaged.files().into_iter().filter(|(name, _)| name != "head") {
            assert!(disk.files().values().any(|it| *it == bytes), "call {index} has lost {name}");
        }
    }
}

#[test]
fn a_check_reports_segments_numbers_times_and_its_progress() {
    let disk = closed_journal(5);
    let (entries, mut shown) = (read_after(&disk, 0).unwrap(), Vec::new());
    let report = disk.folder().check(&mut |read, total| shown.push((read, total))).unwrap();
    let rows =
        report.segments.iter().map(|it| (it.after.get(), it.last.get(), it.records, it.times));
    let times = |first: usize, last: usize| Some((entries[first].time, entries[last].time));
    assert_eq!(Vec::from_iter(rows), [(0, 3, 3, times(0, 2)), (3, 5, 2, times(3, 4))]);
    let total = (2 * HEADER + 5 * BLOCK) as u64;
    assert!(shown.len() == 5 && shown.is_sorted() && shown[4] == (total, total), "{shown:?}");
    assert_fails!(Simulated::default().folder().check(&mut |_, _| {}), Error::NoJournal { .. });
}

#[test]
fn a_check_names_the_snapshot_that_covers_the_damage() {
    let disk = damaged_journal(&[2, 8]);
    let report = check(&disk);
    let later = Path::new("simulated").join(segment(6));
    assert_eq!((report.unread, report.covered_by), (vec![later.clone()], Some((8.into(), later))));
    [0, 3].iter().for_each(|after| disk.put(&segment(*after), None));
    assert!(check(&disk).damage.is_empty());

    // The newest snapshot has lost the segments behind it now.
    disk.put(&snapshot(8), None);
    assert!(matches!(check(&disk).damage[..], [Error::Missing { after, .. }] if after.get() == 2));
}

#[test]
fn a_check_begins_again_if_the_writer_prunes_all_that_it_has_listed() {
    let disk = closed_journal(5);
    let mut running = Some(Running::on(&disk));
    let report = disk.folder().check(&mut |_, _| {
        let Some(mut running) = running.take() else { return };
        running.store_all(6..=8);
        running.journal.save(8.into(), b"state").unwrap();
        running.journal.prune(8.into()).unwrap();
    });
    let report = report.unwrap();
    assert!(report.damage.is_empty() && report.last().get() == 8, "{report:?}");
}
