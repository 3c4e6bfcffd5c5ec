//! The statistics tell how far each reader is behind, and a reader can hold the writer back.

use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::FutureExt;
use mainspring::journal::{Error, Journal, Raw, Reader, ReaderStats, Record};
use mainspring::{Engine, Seq};

use crate::disk::Simulated;
use crate::support::{LONG, Running, SCHEMA, assert_fails, closed_journal, drain, message};

const SECOND: u64 = 1_000_000_000;

fn behind(journal: &Journal<Vec<u8>>) -> Vec<u64> {
    journal.stats().readers.iter().map(|reader| reader.records_behind).collect()
}

/// Returns the first reader's backlog, and its age in whole seconds.
fn lag(journal: &Journal<Vec<u8>>) -> (u64, u64) {
    let ReaderStats { records_behind, time_behind, .. } = journal.stats().readers.remove(0);
    (records_behind, time_behind.as_secs())
}

/// Has so many events take numbers that are not recorded.
fn leave_hole(engine: &Engine, len: usize) {
    let (mut sender, mut receiver) = engine.channel();
    for _ in 0..len {
        sender.send(()).unwrap();
        receiver.recv().unwrap();
    }
}

/// Stores three messages, a second apart, with holes between their numbers.
fn store_three(running: &mut Running, disk: &Simulated) {
    for index in 1..=3 {
        leave_hole(&running.engine, 10);
        running.store(message(index)).unwrap();
        disk.state().nanos += SECOND;
    }
}

#[test]
fn a_record_counts_with_its_age_until_the_reader_asks_for_the_next() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    let mut reader = running.journal.read_after(Seq::ZERO).unwrap();
    for _ in 0..2 {
        // The age does not include the time in which the reader had nothing to do.
        disk.state().nanos += 100 * SECOND;
        assert_eq!(lag(&running.journal), (0, 0));
        store_three(&mut running, &disk);
        assert_eq!(lag(&running.journal), (3, 3));
        for left in [3, 2, 1, 0] {
            assert_eq!(reader.try_recv().unwrap().is_some(), left > 0);
            assert_eq!(lag(&running.journal), (left, left));
        }
    }
    assert_eq!(running.journal.stats().readers[0].applied, running.journal.last());
    drop(reader);
    assert!(behind(&running.journal).is_empty());
}

#[test]
fn a_task_counts_what_it_has_applied_and_not_what_its_thread_has_read() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    let mut entries = running.journal.read_after(Seq::ZERO).unwrap().into_async().unwrap();
    store_three(&mut running, &disk);
    assert_eq!(lag(&running.journal), (3, 3));
    for left in [3, 2, 1] {
        smol::block_on(entries.recv()).unwrap().unwrap();
        assert_eq!(lag(&running.journal), (left, left));
    }
    assert!(entries.recv().now_or_never().is_none());
    assert_eq!(lag(&running.journal), (0, 0));
}

#[test]
fn a_reader_that_begins_within_this_run_has_an_exact_count_also_after_a_prune() {
    let disk = closed_journal(4);
    let mut running = Running::on(&disk);
    let mut seqs = vec![running.journal.last()];
    for round in 0..12 {
        leave_hole(&running.engine, round * round);
        // These share blocks.
        seqs.extend(
            (0..round % 4).map(|index| running.sender.send_stamped(message(index)).unwrap()),
        );
        seqs.push(running.store(message(0)).unwrap());
    }
    for first in [0, 20] {
        running.journal.save(seqs[first], b"").unwrap();
        running.journal.prune(seqs[first]).unwrap();
        for (index, seq) in seqs.iter().enumerate().skip(first) {
            let _reader = running.journal.read_after(*seq).unwrap();
            assert_eq!(behind(&running.journal), [(seqs.len() - 1 - index) as u64], "{seq}");
        }
    }
}

#[test]
fn a_recovery_is_estimated_without_a_scan_and_ends_at_exactly_zero() {
    const RECORDS: u64 = 4000;
    let disk = Simulated::default();
    let builder = disk.folder().open(SCHEMA, Raw).unwrap().segment_bytes(1 << 20);
    let mut running = Running::start(builder).unwrap();
    for index in 0..RECORDS {
        leave_hole(&running.engine, if index == RECORDS / 2 { 50_000 } else { 0 });
        running.sender.send(vec![7; 4000]).unwrap();
    }
    drop(running);

    let mut running = Running::on(&disk);
    running.store_all(1..=2);
    disk.state().nanos += 5 * SECOND;
    disk.state().bytes_read = 0;
    let mut reader = running.journal.read_after(Seq::ZERO).unwrap();
    let (estimate, age) = lag(&running.journal);
    assert!(disk.state().bytes_read < 4_000_000 && age == 5);
    assert!(estimate.abs_diff(RECORDS) < RECORDS / 10, "{estimate}");

    let counts = Vec::from_iter((0..RECORDS + 3).map(|_| {
        reader.try_recv().unwrap();
        behind(&running.journal)[0]
    }));
    assert!(counts.is_sorted_by(|a, b| a >= b) && counts.ends_with(&[3, 2, 1, 0]));
}

#[test]
fn an_estimate_does_not_go_by_the_first_records_alone() {
    let disk = Simulated::default();
    let mut running = Running::start(disk.folder().open(SCHEMA, Raw).unwrap()).unwrap();
    (0..4000).for_each(|index| {
        running.sender.send(vec![7; if index < 100 { 2000 } else { 100 }]).unwrap();
    });
    drop(running);
    let running = Running::on(&disk);
    let _reader = running.journal.read_after(Seq::ZERO).unwrap();
    assert!((3000..=4000).contains(&lag(&running.journal).0), "{:?}", lag(&running.journal));
}

#[cfg(feature = "openmetrics")]
#[test]
fn the_metrics_name_each_reader() {
    let mut running = Running::on(&Simulated::default());
    let _first = running.journal.read_after(Seq::ZERO).unwrap().name("the \"matcher\"");
    running.store_all(1..=2);
    let _second = running.journal.read_after(Seq::new(1)).unwrap().limit_backlog(9).unwrap();
    let text = running.journal.stats().to_open_metrics();
    for line in [
        r#"reader_records_behind{id="1",name="the \"matcher\""} 2"#,
        r#"reader_records_behind{id="2"} 1"#,
        r#"reader_applied{id="2"} 1"#,
        r#"reader_backlog_limit{id="2"} 9"#,
        r#"reader_behind_seconds{id="2"} "#,
    ] {
        assert!(text.contains(&format!("\nmainspring_journal_{line}")), "{text}");
    }
}

/// Returns a journal whose reader has a limit of 2, and holds the writer back from 5 further messages.
fn held(disk: &Simulated) -> (Running, Reader<Vec<u8>>) {
    let mut running = Running::on(disk);
    let reader = running.journal.read_after(Seq::ZERO).unwrap().limit_backlog(2).unwrap();
    running.store_all(1..=3);
    (4..=8).for_each(|index| _ = running.sender.send_stamped(message(index)).unwrap());
    assert_stays_at(&running, 3);
    (running, reader)
}

#[track_caller]
fn assert_stays_at(running: &Running, last: u64) {
    assert_eq!(running.journal.wait_for_timeout(last.into(), LONG).unwrap().get(), last);
    let next = running.journal.wait_for_timeout(Seq::new(last + 1), Duration::from_millis(30));
    assert_fails!(next, Error::Timeout);
}

#[test]
fn above_its_limit_a_reader_holds_the_writer_back_until_it_applies_or_is_dropped() {
    let (running, mut reader) = held(&Simulated::default());
    reader.recv().unwrap();
    assert_stays_at(&running, 3);
    reader.recv().unwrap();
    assert_stays_at(&running, 4);

    // Neither of these waits for the hold.
    running.journal.save(Seq::new(1), b"state").unwrap();
    running.journal.prune(Seq::new(1)).unwrap();

    let mut entries = reader.into_async().unwrap();
    assert_stays_at(&running, 5);
    (0..2).for_each(|_| drop(smol::block_on(entries.recv())));
    assert_stays_at(&running, 6);
    drop(entries);
    assert_stays_at(&running, 8);
}

#[test]
fn a_tick_lifts_the_hold_until_it_is_recorded_and_a_close_for_good() {
    let disk = Simulated::default();
    let (mut running, mut reader) = held(&disk);
    let mut other = running.journal.read_after(Seq::new(3)).unwrap().into_async().unwrap();
    // While the writer is in the sync of one further record, the tick and a later message wait in their lanes.
    disk.stall(true);
    (0..2).for_each(|_| _ = reader.recv().unwrap());
    disk.wait_for_stalled_sync();
    assert!(other.recv_by(Some(UNIX_EPOCH)).now_or_never().is_none());
    running.engine.clock().wait_for(Seq::new(9)).unwrap();
    running.sender.send_stamped(message(10)).unwrap();
    disk.stall(false);
    assert_stays_at(&running, 9);
    assert_eq!(running.journal.stats().syncs, 5);
    assert_eq!(running.journal.close().unwrap().get(), 10);
    assert_eq!(drain(&mut reader).0[6].record, Record::Tick);
}

#[test]
fn the_inputs_learn_what_is_stored_although_the_writer_is_held() {
    let engine = Engine::new();
    let (mut sender, mut input) = engine.channel();
    let progress = input.progress();
    let builder = Simulated::default().folder().open(SCHEMA, Raw).unwrap();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    let _reader = journal.read_after(Seq::ZERO).unwrap().limit_backlog(0).unwrap();
    let stored = sender.send_stamped(message(1)).unwrap();
    progress.wait_handled_timeout(stored, LONG).unwrap();
}

#[test]
fn a_limit_holds_although_the_writer_was_waiting_before_it_was_set() {
    for _ in 0..20 {
        let mut running = Running::on(&Simulated::default());
        let seq = running.store(message(1)).unwrap();
        let _reader = running.journal.read_after(seq).unwrap().limit_backlog(1).unwrap();
        running.sender.send_batch((2..=9).map(message)).unwrap();
        assert_eq!(running.journal.wait_for(Seq::new(3)).unwrap().get(), 3);
    }
}

#[test]
fn a_skipping_input_records_a_gap_for_what_it_loses_during_a_hold() {
    let engine = Engine::builder().capacity(4).build().unwrap();
    let group = engine.group();
    let builder = Simulated::default().folder().open(SCHEMA, Raw).unwrap();
    let journal = builder.input(group.subscribe_skipping(), |it| it).start(&engine).unwrap();
    let mut reader = journal.read_after(Seq::ZERO).unwrap().limit_backlog(0).unwrap();
    let mut sender = group.broadcaster();
    journal.wait_for(sender.send_stamped(message(0)).unwrap()).unwrap();
    (1..=20).for_each(|index| _ = sender.send_stamped(message(index)).unwrap());
    journal.close().unwrap();
    assert_eq!(drain(&mut reader).0[1].record, Record::Gap(16));
}

#[test]
fn in_a_flood_no_backlog_exceeds_its_limit_by_more_than_one_record() {
    const COUNT: usize = 1500;
    let Running { journal, mut sender, engine: _engine } = Running::on(&Simulated::default());
    let limited = [0, 7]
        .map(|limit| (journal.read_after(Seq::ZERO).unwrap().limit_backlog(limit).unwrap(), limit));
    sender.send(message(0)).unwrap();
    journal.wait_for(Seq::new(1)).unwrap();
    thread::scope(|scope| {
        for (mut reader, limit) in limited {
            let journal = &journal;
            // The stricter reader leaves early.
            let count = if limit == 0 { COUNT / 10 } else { COUNT };
            scope.spawn(move || {
                for _ in 0..count {
                    let seq = reader.recv_timeout(LONG).unwrap().unwrap().seq;
                    assert!(journal.last().get() <= seq.get() + limit);
                }
            });
        }
        (1..COUNT).for_each(|index| sender.send(message(index)).unwrap());
    });
}

#[test]
fn only_a_reader_of_the_writers_own_process_can_have_a_limit() {
    let disk = Simulated::default();
    let _running = Running::on(&disk);
    let follower = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
    assert_fails!(follower.limit_backlog(1), Error::NoWriter);
}

#[test]
fn a_prune_stops_in_front_of_each_live_reader() {
    let disk = closed_journal(9);
    let running = Running::on(&disk);
    let journal = &running.journal;
    let mut exporter = journal.read_after(Seq::ZERO).unwrap();
    let mut task = journal.read_after(3.into()).unwrap().into_async().unwrap();
    journal.save(8.into(), b"state").unwrap();
    assert_fails!(journal.prune(9.into()), Error::Unsaved { .. });
    assert_eq!((journal.prune(8.into()).unwrap().get(), disk.names(".log").len()), (0, 3));

    (0..8).for_each(|_| _ = exporter.recv().unwrap());
    smol::block_on(task.recv()).unwrap();
    assert_eq!((journal.prune(8.into()).unwrap().get(), disk.names(".log").len()), (4, 2));
    drop(task);
    assert_eq!((journal.prune(8.into()).unwrap().get(), disk.names(".log").len()), (8, 1));
}

#[test]
fn only_a_named_reader_that_is_dropped_before_the_end_is_counted() {
    let running = Running::on(&closed_journal(1));
    let reader = |name: &str| running.journal.read_after(Seq::ZERO).unwrap().name(name);
    drop((reader("ledger"), reader("ledger").into_async(), running.journal.read_after(Seq::ZERO)));
    let retired = reader("retired");
    #[cfg(feature = "openmetrics")]
    assert!(
        running.journal.stats().to_open_metrics().contains("dropped_total{name=\"retired\"} 0\n")
    );
    retired.retire();
    reader("retired").into_async().unwrap().retire();
    let (mut ending, mut task) = (reader("ended"), reader("ended").into_async().unwrap());
    running.journal.close().unwrap();
    while ending.recv().unwrap().is_some() || smol::block_on(task.recv()).unwrap().is_some() {}
    drop((ending, task));
    assert_eq!(running.journal.stats().dropped_readers, [("ledger".into(), 2)].into());

    (0..100).for_each(|index| drop(reader(&index.to_string())));
    let stats = running.journal.stats();
    assert_eq!((stats.dropped_readers.len(), stats.dropped_readers[""]), (65, 37));
    #[cfg(feature = "openmetrics")]
    assert!(
        stats
            .to_open_metrics()
            .contains("\nmainspring_journal_readers_dropped_total{name=\"ledger\"} 2\n")
    );
}
