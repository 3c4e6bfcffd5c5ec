//! Time never falls, and a timer fires once, at the same number in each replay.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use mainspring::Seq;
use mainspring::journal::{Entry, Journal, Raw, Reader, Record, Timers};

use crate::disk::Simulated;
use crate::support::{Running, SCHEMA, check, drain, engine_after, read_after};

/// Each message sets a timer, of as many milliseconds as its first byte says.
#[derive(Default)]
struct Alarms {
    timers: Timers<Vec<u8>>,
    fired: Vec<(Seq, Vec<u8>)>,
}

impl Alarms {
    fn apply(&mut self, entry: Entry<Vec<u8>>) {
        while let Some(key) = self.timers.take_due(entry.time) {
            self.fired.push((entry.seq, key));
        }
        if let Record::Message(key) = entry.record {
            let at = entry.time + Duration::from_millis(key[0].into());
            self.timers.set(key, at);
        }
    }

    fn run_until_fired(&mut self, reader: &mut Reader<Vec<u8>>, count: usize) {
        while self.fired.len() < count {
            let entry = reader.recv_by(self.timers.first()).unwrap().unwrap();
            self.apply(entry);
        }
    }
}

#[test]
fn a_reader_that_catches_up_later_fires_each_timer_at_the_same_number() {
    let folder = tempfile::tempdir().unwrap();
    let mut running = Running::start(Journal::open(folder.path(), SCHEMA, Raw).unwrap()).unwrap();
    let mut stopped = running.journal.read_after(Seq::ZERO).unwrap();
    let (mut reader, mut live) =
        (running.journal.read_after(Seq::ZERO).unwrap(), Alarms::default());
    for round in 0..5 {
        running.sender.send_batch([vec![9, round], vec![0, round], vec![3, round]]).unwrap();
        live.run_until_fired(&mut reader, 3 * usize::from(round + 1));
    }
    let recorded = running.journal.stats().records;
    assert!((20..=30).contains(&recorded), "{recorded} messages and ticks");

    let mut late = Alarms::default();
    late.run_until_fired(&mut stopped, 15);
    assert_eq!(late.fired, live.fired);
    running.journal.close().unwrap();
    assert_eq!(running.journal.stats().records, recorded, "the replay has asked for a tick");
}

#[test]
fn a_timer_in_a_snapshot_fires_after_a_restart_without_any_traffic() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Journal::open(folder.path(), SCHEMA, Raw).unwrap();
    let (mut running, mut alarms) = (Running::start(open()).unwrap(), Alarms::default());
    let seq = running.store(vec![20]).unwrap();
    alarms.apply(running.journal.read_after(Seq::ZERO).unwrap().recv().unwrap().unwrap());
    running.journal.save(seq, &serde_json::to_vec(&alarms.timers).unwrap()).unwrap();
    drop(running);

    let journal = open().start(&engine_after(seq)).unwrap();
    let (saved, state) = mainspring::journal::latest_snapshot(folder.path()).unwrap().unwrap();
    let mut restored =
        Alarms { timers: serde_json::from_slice(&state).unwrap(), fired: Vec::new() };
    assert_eq!(restored.timers, alarms.timers);
    restored.run_until_fired(&mut journal.read_after(saved).unwrap(), 1);
    assert!(SystemTime::now() >= alarms.timers.first().unwrap() && restored.timers.is_empty());
    assert_eq!(journal.close().unwrap(), restored.fired[0].0);
}

#[test]
fn time_never_falls_while_the_clock_is_behind_also_across_restarts_and_segments() {
    let disk = Simulated::default();
    for nanos in [5000, 1000, 2000, 9000] {
        disk.state().nanos = nanos;
        Running::on(&disk).store_all(0..3);
    }
    let nanos = |entry: &Entry<_>| entry.time.duration_since(UNIX_EPOCH).unwrap().as_nanos();
    let times = Vec::from_iter(read_after(&disk, 0).unwrap().iter().map(nanos));
    assert_eq!(times, [[5001, 5002, 5003], [5003; 3], [5003; 3], [9001, 9002, 9003]].concat());
}

#[test]
fn a_deadline_that_the_journals_time_has_reached_gets_its_tick_although_the_clock_is_behind() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    disk.state().nanos = 1 << 60;
    running.store(vec![0]).unwrap();
    disk.state().nanos = 0;
    Alarms::default().run_until_fired(&mut running.journal.read_after(Seq::ZERO).unwrap(), 1);
}

#[test]
fn a_reader_that_waits_for_a_deadline_ends_with_the_journal() {
    let running = Running::on(&Simulated::default());
    let mut reader = running.journal.read_after(Seq::ZERO).unwrap();
    let waiting = std::thread::spawn(move || reader.recv_by(Some(SystemTime::now())).unwrap());
    running.journal.close().unwrap();
    assert_eq!(waiting.join().unwrap(), None);

    let mut reader = running.journal.read_after(Seq::ZERO).unwrap();
    assert!(reader.recv_by(Some(UNIX_EPOCH)).unwrap().is_none() && drain(&mut reader).1.is_ok());
}

#[test]
fn timers_are_due_by_time_and_key_and_a_cancelled_one_never_is() {
    let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
    let mut timers = Timers::new();
    for (key, seconds) in [('c', 2), ('a', 1), ('b', 2), ('d', 1), ('a', 3)] {
        timers.set(key, at(seconds));
    }
    timers.cancel(&'d');
    assert_eq!((timers.len(), timers.get(&'a'), timers.get(&'d')), (3, Some(at(3)), None));

    let mut copy: Timers<char> = postcard::from_bytes(&postcard::to_vec(&timers).unwrap()).unwrap();
    assert_eq!(String::from_iter(std::iter::from_fn(|| copy.take_due(at(2)))), "bc");
    assert_eq!(copy.first(), Some(at(3)));
}

#[test]
fn time_goes_on_a_little_slower_while_it_is_ahead_and_the_lead_is_shown() {
    let disk = Simulated::default();
    let set_clocks = |system: u64, monotonic| {
        let mut state = disk.state();
        // The reading adds a nanosecond.
        state.nanos = system * 1_000_000_000 - 1;
        state.monotonic = Duration::from_secs(monotonic);
    };
    set_clocks(1010, 0);
    Running::on(&disk).store_all([1]);
    set_clocks(1000, 0);
    assert_eq!(check(&disk).clock_lead, Duration::from_secs(10));

    let running = Running::on(&disk);
    let mut reader = running.journal.read_after(1.into()).unwrap();
    for (elapsed, lead) in [(100, 9), (500, 5), (2000, 0)] {
        set_clocks(1000 + elapsed, elapsed);
        assert_eq!(running.journal.stats().clock_lead, Duration::from_secs(lead));
        let due = UNIX_EPOCH + Duration::from_secs(1000 + elapsed + lead);
        let tick = reader.recv_by(Some(due)).unwrap().unwrap();
        assert!(tick.time.duration_since(due).unwrap() < Duration::from_micros(1));
    }
}
