//! A service that saves and prunes runs for ever in the same space.

use std::fs;

use mainspring::journal::{self, Error, Raw, Reader};

use super::Site;
use crate::support::{Running, SCHEMA, assert_fails, drain, message, messages, messages_of};

/// All snapshots of a test together have 20 MB.
const STATE_BYTES: usize = 20_000;

impl Site {
    /// Returns the size of a folder's files. A file that a mirror deletes meanwhile does not count.
    fn bytes_of(&self, machine: &str) -> u64 {
        let files = fs::read_dir(self.folder(machine)).unwrap();
        files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum()
    }
}

fn save_and_prune_a_thousand_times(has_records: bool) {
    let Some(site) = Site::start(1) else { return };
    let standby = site.mirror("b");
    let mut writer = Running::start(site.mirror("a").into_journal(SCHEMA, Raw).unwrap()).unwrap();
    let mut state = Vec::new();
    for round in 0..1000 {
        if has_records || round == 0 {
            writer.store_all([round]);
            state = message(round).repeat(STATE_BYTES / 11);
        }
        writer.journal.save(writer.journal.last(), &state).unwrap();
        writer.journal.prune(writer.journal.last()).unwrap();
        if round % 37 == 0 {
            let sizes =
                [site.stream.status().unwrap().bytes, site.bytes_of("a"), site.bytes_of("b")];
            assert!(sizes.iter().all(|it| *it < 5 << 19), "{sizes:?} after {round} saves");
        }
    }
    let messages = site.stream.status().unwrap().messages;
    assert!(messages < 500, "{messages}");

    let saved = Some((writer.journal.close().unwrap(), state));
    standby.close().unwrap();
    for machine in ["b", "new"] {
        site.mirror(machine).close().unwrap();
        assert!(journal::latest_snapshot(site.folder(machine)).unwrap() == saved);
    }
}

#[test]
fn a_thousand_saves_with_records_between_them_need_bounded_space() {
    save_and_prune_a_thousand_times(true);
}

#[test]
fn a_thousand_saves_without_records_need_bounded_space() {
    save_and_prune_a_thousand_times(false);
}

/// Each run is a new writer, and none leaves enough marks to end a segment.
#[test]
fn the_marks_of_many_short_runs_need_bounded_space() {
    let Some(site) = Site::bare(1, "") else { return };
    site.stream.clone().max_bytes(40_000).create(site.folder("a"), 1).unwrap();
    for round in 0..60 {
        let mirror = site.mirror("a");
        mirror.stand_by(&"a".repeat(255));
        let mut writer = Running::start(mirror.into_journal(SCHEMA, Raw).unwrap()).unwrap();
        writer.store_all([round]);
        writer.journal.save(writer.journal.last(), b"state").unwrap();
        writer.journal.prune(writer.journal.last()).unwrap();
    }
    assert!(site.stream.status().unwrap().bytes < 20_000);
}

#[test]
fn a_stopped_mirror_is_pruned_up_to_its_own_snapshot_and_goes_on() {
    let Some(site) = Site::start(1) else { return };
    let mut writer = site.writer("a");
    writer.store_all(1..=8);
    writer.journal.save(7.into(), &messages(1..=7).join(&b',')).unwrap();
    let mirror = site.mirror("b");
    assert_fails!(journal::prune(site.folder("b"), None), Error::InUse { .. });
    mirror.close().unwrap();

    writer.store_all(9..=10);
    writer.journal.save(10.into(), &messages(1..=10).join(&b',')).unwrap();
    assert_fails!(journal::prune(site.folder("b"), Some(10.into())), Error::Unsaved { .. });
    assert_eq!(journal::prune(site.folder("b"), None).unwrap().len(), 2);
    drop(writer);

    site.writer("b").store_all([11]);
    site.mirror("a").close().unwrap();
    for machine in ["a", "b"] {
        assert!(journal::check(site.folder(machine), |_, _| {}).unwrap().damage.is_empty());
        let mut reader = Reader::open_raw(site.folder(machine), 7.into()).unwrap();
        assert_eq!(messages_of(&drain(&mut reader).0), messages(8..=11));
    }
}
