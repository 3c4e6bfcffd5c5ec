//! A consumer gets each event once, or is told what it has lost.

use mainspring::journal::durable::Error;

use crate::bank::{Event, add_all, assert_fails, crash, drain, on, open};
use crate::disk::Simulated;

#[test]
fn a_consumer_goes_on_from_its_number_after_a_crash_and_after_a_close() {
    let disk = Simulated::default();
    let bank = open(&disk);
    let mut events = bank.events_after(0);
    let waiting = std::thread::spawn(move || events.recv().unwrap());
    add_all(&bank, [5, 6, 7]);
    assert_eq!(waiting.join().unwrap(), Some((1, Event::Added(5))));

    let disk = crash(bank, &disk);
    for seen in [1, 2] {
        let bank = open(&disk);
        let mut events = bank.events_after(seen);
        bank.close().unwrap();
        let rest = Vec::from_iter(std::iter::from_fn(|| events.recv().unwrap()));
        assert_eq!(rest, [(2, Event::Added(6)), (3, Event::Added(7))][seen as usize - 1..]);
    }
}

#[test]
fn a_consumer_beyond_the_kept_events_is_told_and_goes_on() {
    let bank = on(&Simulated::default()).event_bytes_max(100).open().unwrap();
    let mut slow = bank.events_after(0);
    add_all(&bank, 1..=5);
    assert_fails!(slow.try_recv(), Error::Lost { first: 1, last: 3 });
    assert_eq!(drain(&mut slow), [(4, Event::Added(4)), (5, Event::Added(5))]);
    assert_fails!(bank.events_after(6).recv(), Error::Ahead { last: 5 });
}
