//! Pruning deletes only what an intact snapshot covers. `crashes` has both beside a failing disk.

use mainspring::Seq;
use mainspring::journal::{Error, Journal, Raw, latest_snapshot};

use crate::disk::{Fault, Simulated};
use crate::support::{
    Running, SCHEMA, assert_fails, check, closed_journal, drain, messages, messages_of, read_after,
    segment, snapshot,
};

#[test]
fn the_newest_snapshot_is_returned_and_there_may_be_none() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(latest_snapshot(folder.path().join("absent")).unwrap(), None);

    let disk = closed_journal(5);
    let journal = Running::on(&disk).journal;
    assert_eq!(disk.folder().latest_snapshot().unwrap(), None);
    for (seq, state) in [(4, "first"), (2, "older"), (4, "")] {
        journal.save(seq.into(), state.as_bytes()).unwrap();
    }
    assert_eq!(disk.folder().latest_snapshot().unwrap(), Some((4.into(), Vec::new())));
    journal.close().unwrap();
    journal.save(5.into(), b"after the close").unwrap();
    assert_eq!(disk.folder().latest_snapshot().unwrap().unwrap().1, b"after the close");
}

#[test]
fn pruning_deletes_whole_segments_and_older_snapshots_but_never_the_last_segment() {
    let disk = closed_journal(9);
    let journal = Running::on(&disk).journal;
    assert_fails!(journal.prune(1.into()), Error::Unsaved { newest: Seq::ZERO });
    [2, 5, 8].into_iter().for_each(|seq| journal.save(seq.into(), b"state").unwrap());
    assert_fails!(journal.prune(9.into()), Error::Unsaved { newest } if newest.get() == 8);

    let mut slow = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
    slow.recv().unwrap();
    journal.prune(5.into()).unwrap();
    assert_eq!(disk.names(".log"), [segment(3), segment(6)]);
    assert_eq!(disk.names(".snapshot"), [snapshot(5), snapshot(8)]);
    assert_eq!(messages_of(&read_after(&disk, 5).unwrap()), messages(6..=9));
    assert_fails!(journal.read_after(2.into()), Error::Pruned { first } if first.get() == 3);

    journal.save(9.into(), b"state").unwrap();
    journal.prune(9.into()).unwrap();
    assert_eq!(disk.names(".log"), [segment(6)]);
    let (entries, end) = drain(&mut slow);
    assert_eq!(messages_of(&entries), messages(2..=3));
    assert_fails!(end, Error::Pruned { first } if first.get() == 6);
}

#[test]
fn a_damaged_snapshot_is_an_error_and_deletes_nothing() {
    let intact = closed_journal(9);
    let journal = Running::on(&intact).journal;
    [2, 8].into_iter().for_each(|seq| journal.save(seq.into(), b"state").unwrap());
    drop(journal);
    let other = closed_journal(9);
    Running::on(&other).journal.save(8.into(), b"state").unwrap();

    let bytes = intact.files()[&snapshot(8)].clone();
    let mut spoilt = Vec::from_iter((0..bytes.len()).map(|len| bytes[..len].to_vec()));
    for index in 0..bytes.len() {
        spoilt.push_mut(bytes.clone())[index] ^= 4;
    }
    spoilt.extend([other.files()[&snapshot(8)].clone(), intact.files()[&snapshot(2)].clone()]);
    for bytes in spoilt {
        let disk = intact.fork(0);
        disk.put(&snapshot(8), Some(bytes));
        let before = disk.files();
        assert_fails!(disk.folder().latest_snapshot(), Error::DamagedSnapshot { .. });
        assert_fails!(Running::on(&disk).journal.prune(8.into()), Error::DamagedSnapshot { .. });
        assert_eq!((check(&disk).damage.len(), disk.files()), (1, before));

        // A cut takes only that snapshot.
        assert_eq!(disk.folder().cut(&mut |_, _| {}).unwrap().moved.len(), 1);
        assert_eq!(disk.folder().latest_snapshot().unwrap().unwrap().0.get(), 2);
        assert_eq!(disk.folder().open(SCHEMA, Raw).unwrap().last().get(), 9);
    }
}

#[test]
fn a_snapshot_that_finds_no_space_leaves_no_file_and_the_journal_goes_on() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    running.store_all([1]);
    disk.state().fault_at = Some(("write", Fault::Full));
    assert_fails!(running.journal.save(1.into(), b"state"), Error::Full { .. });
    assert!(disk.names(".tmp").is_empty() && disk.names(".snapshot").is_empty());
    running.store_all([2]);
    running.journal.save(2.into(), b"state").unwrap();
}

#[test]
fn the_statistics_have_the_newest_snapshot_and_the_size_of_the_folder() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Journal::open(&folder, SCHEMA, Raw);
    let mut running = Running::start(open().unwrap().segment_bytes(1)).unwrap();
    (0..10).for_each(|_| _ = running.store(vec![7; 10_000]).unwrap());
    let stats = running.journal.stats();
    assert!(
        (stats.snapshot, stats.snapshot_age) == (None, None) && stats.folder_bytes / 10_000 == 10
    );

    running.journal.save(9.into(), &[7; 20_000]).unwrap();
    running.journal.prune(9.into()).unwrap();
    assert_eq!(running.journal.stats().folder_bytes / 10_000, 3);
    drop(running);

    let hour = std::time::Duration::from_secs(3600);
    let file = std::fs::File::open(folder.path().join(snapshot(9))).unwrap();
    file.set_modified(std::time::SystemTime::now() - hour).unwrap();
    let stats = Running::start(open().unwrap()).unwrap().journal.stats();
    assert!(
        stats.snapshot == Some(9.into()) && (hour..2 * hour).contains(&stats.snapshot_age.unwrap())
    );
}
