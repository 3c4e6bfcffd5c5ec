//! Records are found by their time, and from the end. A search reads nothing in front of its place but a few headers.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use mainspring::Seq;
use mainspring::journal::{Error, Journal, Raw, Reader, Record};

use crate::disk::Simulated;
use crate::support::{
    BLOCK, Entries, HEADER, Running, SCHEMA, assert_fails, closed_journal, drain, message,
    read_after, segment,
};

const NANO: Duration = Duration::from_nanos(1);

/// Returns a journal with blocks of several sizes, with ticks, and with holes between its numbers.
fn varied(rng: &mut fastrand::Rng, blocks: usize, len_max: usize, segment_bytes: u32) -> Simulated {
    let disk = Simulated::default();
    let builder = disk.folder().open(SCHEMA, Raw).unwrap().segment_bytes(segment_bytes);
    let mut running = Running::start(builder).unwrap();
    let (mut others, mut unrecorded) = running.engine.channel();
    for _ in 0..blocks {
        for _ in 0..rng.u8(..3) {
            running.sender.send(vec![1; rng.usize(..len_max)]).unwrap();
            others.send_stamped(()).unwrap();
            unrecorded.recv().unwrap();
        }
        let last = running.store(vec![2; rng.usize(..len_max)]).unwrap();
        if rng.u8(..5) == 0 {
            running.journal.read_after(last).unwrap().recv_by(Some(UNIX_EPOCH)).unwrap();
        }
    }
    disk
}

fn last_before(entries: &Entries, time: SystemTime) -> Seq {
    entries.iter().rfind(|entry| entry.time < time).map_or(Seq::ZERO, |entry| entry.seq)
}

#[test]
fn a_search_finds_what_a_reading_of_everything_finds() {
    let mut rng = fastrand::Rng::with_seed(1);
    // Many small segments; segments that are halved; blocks that are larger than a read.
    for (blocks, len_max, segment_bytes) in
        [(40, 9, 150), (150, 3000, 1 << 20), (4, 150_000, 1 << 20)]
    {
        let disk = varied(&mut rng, blocks, len_max, segment_bytes);
        let (folder, entries) = (disk.folder(), read_after(&disk, 0).unwrap());
        for (index, entry) in entries.iter().enumerate() {
            for time in [entry.time, entry.time + NANO] {
                assert_eq!(folder.seq_before(time).unwrap(), last_before(&entries, time));
            }
            let mut reader = folder.reader(SCHEMA, Raw, entry.seq).unwrap();
            assert_eq!(reader.try_recv().unwrap().as_ref(), entries.get(index + 1));
        }
        assert_eq!(folder.seq_before(UNIX_EPOCH - NANO).unwrap(), Seq::ZERO);

        let messages = entries.iter().filter(|entry| matches!(entry.record, Record::Message(_)));
        let seqs = Vec::from_iter(messages.map(|entry| entry.seq));
        for _ in 0..20 {
            let (count, end) = (rng.usize(..seqs.len() + 2), rng.usize(..seqs.len()));
            let after = folder.seq_before_last(count as u64, seqs[end]).unwrap();
            assert_eq!(seqs.partition_point(|seq| *seq <= after), (end + 1).saturating_sub(count));
        }
        assert_eq!(folder.seq_before_last(0, Seq::MAX).unwrap(), entries.last().unwrap().seq);
    }
}

#[test]
fn a_search_in_a_large_segment_reads_a_small_part_of_it() {
    let disk = varied(&mut fastrand::Rng::with_seed(2), 1500, 3000, 1 << 30);
    let entries = read_after(&disk, 0).unwrap();
    let wanted = &entries[entries.len() - 9];
    disk.state().bytes_read = 0;
    let calls = disk.state().calls.len();
    let after = disk.folder().seq_before(wanted.time).unwrap();
    let first = disk.folder().reader(SCHEMA, Raw, after).unwrap().recv().unwrap().unwrap();
    let size = disk.files()[&segment(0)].len();
    let read = disk.state().bytes_read;
    assert!(first.time == wanted.time && read < size / 3, "{read} of {size}");
    assert!(disk.state().calls.len() - calls < 300);
}

#[test]
fn a_search_from_the_end_lists_the_folder_no_more_often_for_many_segments() {
    let [few, many] = [6, 90].map(|count| {
        let disk = closed_journal(count);
        disk.state().calls.clear();
        assert_eq!(disk.folder().seq_before_last(count as u64 - 1, Seq::MAX).unwrap().get(), 1);
        disk.state().calls.iter().filter(|call| **call == "list").count()
    });
    assert_eq!(few, many);
}

#[test]
fn damage_in_front_of_the_place_does_not_matter_and_damage_at_it_is_reported() {
    let disk = closed_journal(20);
    let entries = read_after(&disk, 0).unwrap();
    for after in [0, 3, 6, 9] {
        disk.edit(&segment(after), |bytes| bytes.fill(0xee));
    }
    assert_eq!(disk.folder().seq_before(entries[13].time).unwrap().get(), 13);
    assert_eq!(disk.folder().seq_before_last(8, Seq::MAX).unwrap().get(), 12);
    assert_fails!(disk.folder().seq_before(entries[5].time), Error::Damaged { .. });
    assert_fails!(disk.folder().seq_before_last(9, Seq::MAX), Error::Damaged { .. });

    // Bad are: a segment's header, the blocks of 14 and 19 in front of good ones, and the last block of a segment.
    let disk = closed_journal(20);
    disk.edit(&segment(9), |bytes| bytes[20] ^= 1);
    for (after, block) in [(12, 1), (15, 2), (18, 0)] {
        disk.edit(&segment(after), |bytes| bytes[HEADER + block * BLOCK + 9] ^= 1);
    }
    let find = |seq: usize, later| disk.folder().seq_before(entries[seq - 1].time + later);
    for seq in [5, 9, 13, 16, 17] {
        assert_eq!(find(seq, Duration::ZERO).unwrap().get(), seq as u64 - 1);
    }
    assert_eq!(find(20, NANO).unwrap().get(), 20);
    for seq in [10, 11, 14, 15, 18, 19, 20] {
        assert_fails!(find(seq, Duration::ZERO), Error::Damaged { .. });
    }

    // An archive has no head, which would tell that the journal goes on.
    disk.put("head", None);
    assert_fails!(find(20, NANO), Error::Damaged { .. });
    assert_fails!(disk.folder().seq_before_last(0, Seq::MAX), Error::Damaged { .. });
    disk.put(&segment(3), None);
    assert_fails!(find(5, NANO), Error::Missing { .. });
}

#[test]
fn a_pruned_time_is_an_error_and_a_block_that_is_not_synced_is_not_found() {
    let disk = closed_journal(7);
    let entries = read_after(&disk, 0).unwrap();
    let mut running = Running::on(&disk);
    running.journal.save(Seq::new(3), b"").unwrap();
    running.journal.prune(Seq::new(3)).unwrap();
    assert_fails!(disk.folder().seq_before(entries[2].time), Error::Pruned { first } if first.get() == 3);
    assert_eq!(disk.folder().seq_before(entries[2].time + NANO).unwrap().get(), 3);
    assert_eq!(disk.folder().seq_before_last(9, Seq::MAX).unwrap().get(), 3);

    disk.stall(true);
    running.sender.send(message(8)).unwrap();
    disk.wait_for_stalled_sync();
    let found = disk.folder().seq_before(SystemTime::now());
    disk.stall(false);
    assert_eq!(found.unwrap().get(), 7);
    assert_fails!(Simulated::default().folder().seq_before(UNIX_EPOCH), Error::NoJournal { .. });
}

#[test]
fn a_reader_opens_at_a_time_and_a_snapshot_is_found_by_a_number() {
    let folder = tempfile::tempdir().unwrap();
    let mut running = Running::start(Journal::open(&folder, SCHEMA, Raw).unwrap()).unwrap();
    running.store_all(1..=5);
    let (entries, _) = drain(&mut running.journal.read_after(Seq::ZERO).unwrap());
    let mut reader = Reader::open_at(&folder, SCHEMA, Raw, entries[3].time).unwrap();
    assert_eq!(drain(&mut reader).0, entries[3..]);

    [2, 4].into_iter().for_each(|seq| running.journal.save(Seq::new(seq), &[seq as u8]).unwrap());
    let at = |seq| mainspring::journal::snapshot_at(&folder, Seq::new(seq)).unwrap();
    let saved = |seq| Some((Seq::new(seq), vec![seq as u8]));
    assert_eq!([1, 2, 3, 4, 9].map(at), [None, saved(2), saved(2), saved(4), saved(4)]);
}
