//! Other programs move, replace and delete files under the writer, take its descriptors, or fork. It confirms only
//! what a recovery finds.

use std::fs;
use std::sync::Arc;

use mainspring::Seq;
use mainspring::journal::{self, Error, Journal, Raw};

use crate::disk::{Meddling, State};
use crate::support::{
    BLOCK, HEADER, LONG, Running, SCHEMA, SMALL, assert_fails, check, closed_journal, message,
    recover_service, segment,
};

#[test]
fn a_segment_that_is_changed_before_any_call_up_to_its_sync_confirms_nothing() {
    fn cut_to(state: &mut State, len: usize) {
        state.put(&segment(0), Some(state.bytes(&segment(0))[..len].to_vec()));
    }
    let changes: [Meddling; _] = [
        Arc::new(|state| state.put(&segment(0), None)),
        Arc::new(|state| state.rename(&segment(0), "moved").unwrap()),
        Arc::new(|state| state.replace(&segment(0), state.bytes(&segment(0)))),
        Arc::new(|state| cut_to(state, 0)),
        Arc::new(|state| cut_to(state, HEADER + BLOCK - 1)),
        // An older copy, with zeros ahead.
        Arc::new(|state| {
            state.put(&segment(0), Some([&state.bytes(&segment(0))[..HEADER], &[0; 200]].concat()));
        }),
    ];
    for (change, is_reopened) in changes.iter().flat_map(|it| [(it, false), (it, true)]) {
        for call in 0.. {
            let disk = closed_journal(is_reopened.into());
            let mut running = Running::on(&disk);
            running.store_all((!is_reopened).then_some(1));
            disk.state().calls.clear();
            disk.state().meddling = Some((call, change.clone()));
            assert_fails!(
                running.store(message(2)),
                Error::Missing { .. } | Error::Replaced { .. }
            );
            if disk.state().calls[..call].contains(&"sync") {
                break;
            }
        }
    }
}

#[test]
fn no_segment_begins_behind_one_that_was_truncated_and_no_snapshot_is_saved() {
    let disk = closed_journal(3);
    let mut running = Running::on(&disk);
    disk.edit(&segment(0), |bytes| bytes.truncate(HEADER));
    assert_fails!(running.store(message(4)), Error::Replaced { .. });
    assert_fails!(running.journal.save(3.into(), b"state"), Error::Replaced { .. });
    assert_eq!(disk.files().len(), 2);
}

#[test]
fn the_writer_writes_a_head_again_that_was_deleted_or_replaced() {
    let disk = closed_journal(1);
    let (mut running, old) = (Running::on(&disk), disk.files().remove("head"));
    for (index, head) in [(2, None), (3, old)] {
        disk.put("head", None);
        disk.put("head", head);
        disk.state().nanos += 1_000_000_000;
        running.store_all([index]);
        assert_eq!(usize::from(disk.files()["head"][16]), index);
    }
}

#[test]
fn without_descriptors_the_segment_grows_and_readers_go_on_afterwards() {
    let disk = closed_journal(4);
    let mut running = Running::on(&disk);
    let [mut reader, for_task] = [(); 2].map(|()| running.journal.read_after(2.into()).unwrap());
    disk.state().lacks_descriptors = true;
    running.store_all(5..=12);
    assert_eq!(reader.recv().unwrap().unwrap().seq.get(), 3);
    assert_fails!(reader.recv(), Error::Io { action: "open", .. });
    let mut entries = for_task.into_async().unwrap();
    disk.wait_for_pause();

    disk.state().lacks_descriptors = false;
    assert_eq!(reader.recv_timeout(LONG).unwrap().unwrap().seq.get(), 4);
    assert_eq!(
        [(); 2].map(|()| smol::block_on(entries.recv()).unwrap().unwrap().seq.get()),
        [3, 4]
    );
    drop(entries);
    running.store_all([13]);
    disk.state().lacks_descriptors = true;
    running.journal.close().unwrap();
    disk.state().lacks_descriptors = false;
    assert_eq!(disk.names(".log"), [0, 3, 12].map(segment));
    assert_eq!(recover_service(&disk.folder()).unwrap(), 13);
}

#[test]
fn a_check_finds_the_segment_that_its_listing_has_missed() {
    let disk = closed_journal(9).fork(0);
    disk.state().rename(&segment(3), "unseen").unwrap();
    disk.state().meddling =
        Some((1, Arc::new(|state| state.rename("unseen", &segment(3)).unwrap())));
    let report = check(&disk);
    assert!(report.damage.is_empty() && report.segments.len() == 3, "{report:?}");
}

#[test]
fn a_writer_keeps_to_its_folder_when_that_is_moved() {
    let root = tempfile::tempdir().unwrap();
    let (path, moved) = (root.path().join("book"), root.path().join("moved"));
    let start =
        || Running::start(Journal::open(&path, SCHEMA, Raw).unwrap().segment_bytes(SMALL)).unwrap();
    let mut old = start();
    fs::rename(&path, &moved).unwrap();
    start().store_all([1]);

    old.store_all(1..=7);
    assert_eq!(old.journal.read_after(6.into()).unwrap().recv().unwrap().unwrap().seq.get(), 7);
    old.journal.close().unwrap();
    old.journal.save(7.into(), b"state").and_then(|()| old.journal.prune(7.into())).unwrap();
    for (folder, first, last) in [(&path, 0, 1), (&moved, 6, 7)] {
        let report = journal::check(folder, |_, _| {}).unwrap();
        assert!(report.damage.is_empty() && report.can_start(), "{report:?}");
        assert_eq!([report.segments[0].after, report.last()], [first, last].map(Seq::new));
    }
}
