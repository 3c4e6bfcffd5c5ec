//! All readers get the same entries, only what is synced, and only of their schema.

use std::time::Duration;

use mainspring::Seq;
use mainspring::journal::{Error, Journal, Json, Postcard, Raw, Reader, Record};

use crate::disk::Simulated;
use crate::support::{
    LONG, Running, SCHEMA, assert_fails, closed_journal, drain, engine_after, message, messages,
    messages_of, read_after, recover, saved, segment,
};

#[test]
fn a_live_reader_a_late_one_another_process_and_recovery_get_the_same_entries() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("made/on/demand");
    let open = || Journal::open(&path, SCHEMA, Raw).unwrap().segment_bytes(2000);
    let Running { journal, mut sender, engine } = Running::start(open()).unwrap();
    let mut follower = Reader::open(&path, SCHEMA, Raw, Seq::ZERO).unwrap();
    let mut reader = journal.read_after(Seq::ZERO).unwrap();
    std::thread::spawn(move || {
        // The events of this channel are not recorded, and leave holes.
        let (mut other, _unread) = engine.options().capacity(1024).channel().unwrap();
        for index in 0..1000 {
            sender.send(message(index)).unwrap();
            other.send_stamped(()).unwrap();
        }
    });

    let live = Vec::from_iter(std::iter::from_fn(|| reader.recv().unwrap()));
    assert_eq!(messages_of(&live), messages(0..1000));
    assert!(live[999].seq.get() > 1000 && journal.close().unwrap() == live[999].seq);
    assert_eq!(drain(&mut follower).0, live);
    let journal = Running::start(open()).unwrap().journal;
    for (index, entry) in live.iter().enumerate().step_by(37) {
        let before = Seq::new(entry.seq.get() - 1);
        assert_eq!(drain(&mut journal.read_after(before).unwrap()).0, live[index..]);
    }
}

#[test]
fn no_reader_gets_a_record_before_its_sync() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    running.store_all([1]);
    disk.stall(true);
    let seq = running.sender.send_stamped(message(2)).unwrap();
    disk.wait_for_stalled_sync();

    let other = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
    let mut readers = [running.journal.read_after(Seq::ZERO).unwrap(), other];
    for reader in &mut readers {
        assert_eq!(messages_of(&drain(reader).0), [message(1)]);
        assert_fails!(reader.recv_timeout(Duration::from_millis(1)), Error::Timeout);
    }
    assert_fails!(running.journal.wait_for_timeout(seq, Duration::ZERO), Error::Timeout);
    assert_fails!(running.journal.save(seq, b""), Error::Ahead { last } if last.get() == 1);
    assert_fails!(running.journal.read_after(seq), Error::Ahead { .. });

    disk.stall(false);
    for reader in &mut readers {
        assert_eq!(reader.recv_timeout(LONG).unwrap().unwrap().seq, seq);
    }
}

#[test]
fn a_follower_goes_on_after_a_restart_of_the_writer_into_the_next_segment() {
    let disk = closed_journal(2);
    let mut follower = disk.folder().reader(SCHEMA, Raw, 1.into()).unwrap();
    assert_eq!(messages_of(&drain(&mut follower).0), [message(2)]);
    for first in [3, 7] {
        Running::on(&disk).store_all(first..first + 4);
        assert_eq!(messages_of(&drain(&mut follower).0), messages(first..first + 4));
    }
    assert_eq!((follower.position().get(), disk.names(".log").len()), (10, 4));
}

#[test]
fn a_follower_notices_that_what_it_has_read_was_cut() {
    let disk = closed_journal(5);
    let mut follower = disk.folder().reader(SCHEMA, Raw, 5.into()).unwrap();
    disk.put(&segment(3), None);
    disk.folder().cut(&mut |_, _| {}).unwrap();
    assert_fails!(follower.try_recv(), Error::Ahead { last } if last.get() == 3);
}

#[test]
fn another_schema_begins_a_segment_and_each_reader_refuses_the_others() {
    let disk = closed_journal(2);
    let mut old_follower = disk.folder().reader(SCHEMA, Raw, 2.into()).unwrap();
    let builder = disk.folder().open("test/2", Raw).unwrap();
    assert_eq!((&*builder.stored_schema().name, disk.names(".log").len()), (SCHEMA, 1));
    let mut running = Running::start(saved(builder)).unwrap();
    running.store_all([3]);

    assert_fails!(running.journal.read_after(1.into()), Error::OtherSchema { .. });
    assert_eq!(drain(&mut running.journal.read_after(2.into()).unwrap()).0.len(), 1);
    assert_fails!(old_follower.recv(), Error::OtherSchema { found, after, .. }
        if found.name == "test/2" && after.get() == 2);
    assert_fails!(disk.folder().reader::<u8>(SCHEMA, Json, Seq::ZERO), Error::OtherSchema { .. });
}

#[test]
fn a_start_with_the_wrong_schema_leaves_no_trace_if_it_records_nothing() {
    let disk = closed_journal(2);
    drop(Running::start(saved(disk.folder().open("a longer and wrong name", Raw).unwrap())));
    let mut wrong = disk.folder().reader("a longer and wrong name", Raw, 2.into()).unwrap();
    assert_eq!(disk.folder().open("any", Raw).unwrap().stored_schema().name, SCHEMA);
    Running::on(&disk).store_all([3]);
    assert_eq!(messages_of(&recover(&disk).unwrap()), messages(1..=3));
    assert_fails!(wrong.recv(), Error::OtherSchema { .. });
}

#[test]
fn a_raw_reader_takes_each_schema() {
    let folder = tempfile::tempdir().unwrap();
    assert_fails!(Reader::open_raw(folder.path(), Seq::ZERO), Error::NoJournal { .. });
    for schema in ["first", "second"] {
        let builder = saved(Journal::open(folder.path(), schema, Json).unwrap());
        let engine = engine_after(builder.last());
        let (mut sender, input) = engine.channel();
        let _journal = builder.input(input, str::to_owned).start(&engine).unwrap();
        sender.send(schema).unwrap();
    }

    let mut reader = Reader::open_raw(folder.path(), Seq::ZERO).unwrap();
    for schema in ["first", "second"] {
        let record = reader.try_recv().unwrap().unwrap().record;
        assert_eq!(record, Record::Message(format!("{schema:?}").into_bytes()));
        assert_eq!((&*reader.schema().name, &*reader.schema().codec), (schema, "json"));
    }
}

#[test]
fn a_reader_stays_in_front_of_a_message_that_it_cannot_decode() {
    let disk = Simulated::default();
    let engine = engine_after(Seq::ZERO);
    let (mut sender, input) = engine.channel::<u8>();
    let journal = disk.folder().open(SCHEMA, Postcard).unwrap().input(input, |it| it);
    sender.send_batch([1, 2, 0]).unwrap();
    journal.start(&engine).unwrap().close().unwrap();

    // A journal may have no shapes.
    disk.put(&disk.names(".shape")[0], None);
    let mut reader = disk.folder().reader::<bool>(SCHEMA, Postcard, Seq::ZERO).unwrap();
    assert_eq!(messages_of(&drain(&mut reader).0), [true]);
    assert_fails!(reader.try_recv(), Error::Codec { seq, .. } if seq.get() == 2);
}

#[test]
fn opening_reads_only_the_headers_and_the_last_segment() {
    const SEGMENT: usize = 20_000;
    for segments in [4, 40] {
        let disk = Simulated::default();
        let builder = disk.folder().open(SCHEMA, Raw).unwrap().segment_bytes(SEGMENT as u32);
        let mut running = Running::start(builder).unwrap();
        (0..4 * segments).for_each(|_| _ = running.store(vec![7; SEGMENT / 4]).unwrap());
        drop(running);
        assert_eq!(disk.names(".log").len(), segments);

        let disk = disk.fork(0);
        drop(disk.folder().open(SCHEMA, Raw).unwrap());
        let bytes = disk.state().bytes_read;
        assert!(bytes < 600 * segments + SEGMENT + 300, "{bytes} bytes");

        disk.state().bytes_read = 0;
        assert_eq!(read_after(&disk, 4 * segments as u64 - 1).unwrap().len(), 1);
        assert!(disk.state().bytes_read < SEGMENT + 2 * 600 + 300);
    }
}

#[test]
fn a_second_writer_is_refused_until_the_first_has_closed() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Journal::open(folder.path(), SCHEMA, Raw);
    let first = Running::start(open().unwrap()).unwrap();
    assert_fails!(open(), Error::InUse { folder: path } if path == folder.path());
    std::fs::remove_file(folder.path().join("lock")).unwrap();
    assert_fails!(open(), Error::InUse { .. });
    first.journal.close().unwrap();

    let _second = open().unwrap();
    assert_fails!(first.journal.save(Seq::ZERO, b""), Error::InUse { .. });
}

#[test]
fn a_close_reports_that_the_folder_was_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let mut running = Running::start(Journal::open(folder.path(), SCHEMA, Raw).unwrap()).unwrap();
    running.store_all([1]);
    folder.close().unwrap();
    assert_fails!(running.journal.close(), Error::Missing { after: Seq::ZERO, .. });
}

#[test]
fn a_wrong_name_or_place_is_a_typed_error_and_other_files_stay() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("notes.tmp");
    std::fs::write(&file, "not the journal's").unwrap();
    assert_fails!(Journal::open(&file, SCHEMA, Raw), Error::Io { .. });
    for name in [String::new(), "x".repeat(256)] {
        assert_fails!(Journal::open(folder.path(), &name, Raw), Error::Name { .. });
    }
    for _ in 0..2 {
        drop(Journal::open(folder.path(), &"x".repeat(255), Raw).unwrap());
    }
    assert!(file.exists());
}

#[test]
fn an_upgrade_is_refused_while_old_records_follow_the_newest_snapshot() {
    let disk = closed_journal(5);
    let upgrade = || Running::start(disk.folder().open("test/2", Raw).unwrap());
    Running::on(&disk).journal.save(4.into(), b"state").unwrap();
    let before = disk.files();
    assert_fails!(upgrade(), Error::OtherSchema { after, .. } if after.get() == 4);
    assert_eq!(disk.files(), before);

    Running::on(&disk).journal.save(5.into(), b"state").unwrap();
    upgrade().unwrap().store_all([6]);
}

#[test]
fn without_a_head_all_is_read_and_a_follower_finds_the_new_one() {
    let disk = closed_journal(0);
    disk.put("head", None);
    assert_fails!(read_after(&disk, 0), Error::NoJournal { .. });
    Running::on(&disk).store_all([1]);

    let mut follower = disk.folder().reader(SCHEMA, Raw, 1.into()).unwrap();
    disk.put("head", None);
    assert_eq!(messages_of(&read_after(&disk, 0).unwrap()), [message(1)]);
    Running::on(&disk).store_all([2]);
    assert_eq!(follower.recv_timeout(LONG).unwrap().unwrap().seq.get(), 2);
}

#[test]
fn a_service_refuses_an_upgrade_also_before_its_first_snapshot() {
    let disk = closed_journal(2);
    let start = |schema| Running::start(disk.folder().open(schema, Raw).unwrap());
    assert_fails!(start("test/2"), Error::OtherSchema { after: Seq::ZERO, .. });
    start(SCHEMA).unwrap().journal.save(2.into(), b"state").unwrap();
    start("test/2").unwrap().store_all([3]);
}

#[test]
fn a_follower_rests_after_an_idle_second_and_is_prompt_again_after_a_record() {
    let disk = closed_journal(0);
    let mut follower = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
    let longest_pause = |follower: &mut Reader<_>| {
        assert_fails!(follower.recv_timeout(Duration::from_millis(60)), Error::Timeout);
        std::mem::take(&mut disk.state().pause_max).as_millis()
    };
    assert!((0..200).any(|_| longest_pause(&mut follower) == 50));
    Running::on(&disk).store_all([1]);
    follower.recv().unwrap();
    assert!(longest_pause(&mut follower) <= 1);
}

#[test]
fn a_reader_until_now_does_not_chase_the_writer() {
    let disk = closed_journal(2);
    let mut reader = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap().until_now().unwrap();
    Running::on(&disk).store_all(3..=5);
    assert_eq!(std::iter::from_fn(|| reader.recv().unwrap()).count(), 2);
}

#[test]
fn a_follower_waits_for_a_notification_and_still_polls_if_none_comes() {
    let disk = Simulated::default();
    let (waits, waited) = std::sync::mpsc::channel();
    disk.state().notification_waits = Some(waits);
    let mut running = Running::on(&disk);
    let mut follower = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
    std::thread::scope(|scope| {
        let received = scope.spawn(|| follower.recv_timeout(LONG));
        // An idle follower rests, in one wait for a notification after the other.
        while waited.recv_timeout(LONG).unwrap() < Duration::from_millis(50) {}
        assert_eq!(disk.state().pause_max, Duration::ZERO);
        let seq = running.store(message(1)).unwrap();
        assert_eq!(received.join().unwrap().unwrap().unwrap().seq, seq);
    });
}

#[cfg(target_os = "linux")]
#[test]
fn on_linux_a_follower_watches_the_head_also_a_new_one_until_it_is_dropped() {
    use std::fs;
    use std::os::unix::fs::MetadataExt;

    let folder = tempfile::tempdir().unwrap();
    let head = folder.path().join("head");
    let is_watched = || {
        let watch = format!(" ino:{:x} sdev:", head.metadata().unwrap().ino());
        let descriptors = fs::read_dir("/proc/self/fdinfo").unwrap().flatten();
        descriptors
            .filter_map(|it| fs::read_to_string(it.path()).ok())
            .any(|it| it.contains(&watch))
    };
    let start = || Running::start(Journal::open(&folder, SCHEMA, Raw).unwrap()).unwrap();
    drop(start());
    let mut follower = Reader::open(&folder, SCHEMA, Raw, Seq::ZERO).unwrap();
    for index in 1..=2 {
        let mut running = start();
        let mut tries = (0..10_000).map(|_| follower.recv_timeout(Duration::from_millis(2)));
        assert!(tries.any(|result| matches!(result, Err(Error::Timeout)) && is_watched()));
        running.store_all([index]);
        assert_eq!(follower.recv().unwrap().unwrap().record, Record::Message(message(index)));
        drop(running);
        if index == 1 {
            fs::remove_file(&head).unwrap();
        }
    }
    drop(follower);
    assert!(!is_watched());
}
