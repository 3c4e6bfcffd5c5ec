//! Released journals and streams on real servers, and large ones.

use std::fs;
use std::path::Path;

use mainspring::Seq;
use mainspring::journal::{self, Mirror, RECORD_BYTES_MAX, Raw, Reader, Record};
use serde_json::json;

use super::Site;
use crate::machine::writer_of;
use crate::released::{assert_records_of_version_1, version_1};
use crate::support::{SCHEMA, drain};

#[test]
fn a_journal_of_version_1_is_uploaded_mirrored_and_read_back_equal() {
    let Some(site) = Site::bare(3, "") else { return };
    let original = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/journal/version_1");
    fs::create_dir(site.folder("a")).unwrap();
    for file in fs::read_dir(&original).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), site.folder("a").join(file.file_name())).unwrap();
    }
    assert_eq!(site.stream.create(site.folder("a"), 3).unwrap().get(), 9);
    site.mirror("b").close().unwrap();

    let content = |folder: &Path| {
        let mut reader = Reader::open_raw(folder, Seq::ZERO).unwrap();
        let next = || reader.try_recv().unwrap().map(|entry| (entry, reader.schema().clone()));
        (Vec::from_iter(std::iter::from_fn(next)), journal::latest_snapshot(folder).unwrap())
    };
    assert_eq!(content(&site.folder("b")), content(&original));
}

#[test]
fn a_purged_stream_of_version_1_is_found_by_its_subjects() {
    let Some(site) = Site::bare(1, "") else { return };
    let subjects = [version_1().next().unwrap().0.replace("segment.0", ">")];
    site.api(
        "STREAM.CREATE",
        &json!({"name": "quotes", "subjects": subjects, "discard": "new", "deny_delete": true}),
    );
    version_1().for_each(|(subject, bytes)| _ = site.request(subject.into(), bytes));
    let first = version_1().position(|(subject, _)| subject.ends_with("segment.8")).unwrap() + 1;
    site.api("STREAM.PURGE", &json!({"seq": first}));

    assert_records_of_version_1(&site.mirror("a"));
    assert_eq!(site.stream.status().unwrap().writer, None);
}

/// The blocking calls come from a task, too.
#[tokio::test]
async fn the_largest_record_and_a_large_snapshot_reach_a_task_and_a_prune_frees_their_space() {
    let Some(site) = Site::start(1) else { return };
    let mut writer = site.writer("a");
    let standby = Mirror::start(site.folder("b"), &site.stream).unwrap();
    standby.caught_up().await.unwrap();
    let mut entries = standby.read_after(SCHEMA, Raw, Seq::ZERO).unwrap().into_async().unwrap();

    let large = b"0123456".repeat(RECORD_BYTES_MAX / 7);
    writer.store(large.clone()).unwrap();
    assert!(entries.recv().await.unwrap().unwrap().record == Record::Message(large.clone()));
    writer.store_all([2]);
    writer.journal.save(2.into(), &large[..2 << 20]).unwrap();
    writer.journal.prune_async(2.into()).await.unwrap();
    assert!(site.stream.status().unwrap().bytes < 3 << 20);

    writer.journal.close_async().await.unwrap();
    standby.stand_by("b");
    assert_eq!(standby.claimed().await.unwrap().get(), 2);
    assert!(journal::latest_snapshot(site.folder("b")).unwrap().unwrap().1 == large[..2 << 20]);
    let new = writer_of(standby).unwrap();
    assert_eq!(drain(&mut new.journal.read_after(1.into()).unwrap()).0.len(), 1);
}
