//! The memory that slots take.

use mainspring::{Drive, Engine, publish_all};

use super::{asked_by, assert_allocates_nothing, kept_by};

/// Goal: publishing and reading allocate nothing, if no other thread passes and no snapshot is kept. Method: each way
/// many times.
#[test]
fn states_allocate_nothing() {
    let engine = Engine::new();
    let slot = engine.slot();
    let (mut publisher, mut latest) = (slot.publisher(), slot.latest());
    assert_allocates_nothing("publishing", || _ = publisher.publish([1_u64; 16]).unwrap());
    assert_allocates_nothing("publishing and reading", || {
        publisher.publish([3; 16]).unwrap();
        assert_eq!(latest.get().unwrap()[0], 3);
    });
    assert_allocates_nothing("reading", || assert_eq!(latest.read().unwrap()[0], 3));
    assert_allocates_nothing("a cut of the newest", || {
        let cut = engine.cut().unwrap();
        assert_eq!(cut.read(&latest).unwrap().unwrap()[0], 3);
    });
}

/// Goal: dropped slots leave nothing behind. Method: many thousands, each used in every way, with passes by callers and
/// by hand.
#[test]
fn slots_leave_nothing_behind() {
    for drive in [Drive::Callers, Drive::manual(|| {})] {
        let engine = Engine::builder().drive(drive).build().unwrap();
        let cycle = || {
            let (one, other) = (engine.slot(), engine.slot());
            let (mut a, mut b) = (one.publisher(), other.publisher());
            a.publish([1_u64; 4]).unwrap();
            publish_all(&mut [a.stage([2; 4]), b.stage(2_u8)]).unwrap();
            engine.pass();
            let (mut latest, cut) = (one.latest(), engine.cut().unwrap());
            a.publish([3; 4]).unwrap();
            a.publish([4; 4]).unwrap();
            engine.pass();
            assert_eq!(*cut.read(&latest).unwrap().unwrap(), [2; 4]);
            let mut second = one.publisher();
            let kept = latest.get().unwrap();
            second.publish([5; 4]).unwrap();
            latest.read();
            drop((one, a, second, latest, cut));
            assert_eq!(*kept, [4; 4]);
        };
        (0..100).for_each(|_| cycle());
        assert_eq!(kept_by(|| (0..25_000).for_each(|_| cycle())), 0);
    }
}

/// Goal: the memory of an idle slot is known. Method: a thousand with a state each, and a reader as the only handle.
#[test]
fn an_idle_slot_takes_this_many_bytes() {
    let engine = Engine::new();
    let mut readers = Vec::with_capacity(1000);
    let bytes = kept_by(|| {
        for state in 0..1000_u64 {
            let slot = engine.slot();
            slot.publisher().publish(state).unwrap();
            readers.push(slot.latest());
        }
    });
    assert_eq!(bytes % 1000, 0);
    let each = bytes / 1000;
    assert!((200..=320).contains(&each), "{each} bytes");
    assert_eq!(asked_by(|| drop(readers)), (0, 0));
}

/// Marks that wait for a manual pass hold no state back.
#[test]
fn replaced_states_take_no_memory_between_manual_passes() {
    let engine = Engine::builder().drive(Drive::manual(|| {})).build().unwrap();
    let slot = engine.slot();
    let (mut publisher, marker) = (slot.publisher(), engine.marker());
    let bytes = kept_by(|| {
        for state in 0..100_000_u64 {
            if state.is_multiple_of(10_000) {
                drop(marker.submit());
            }
            publisher.publish(state).unwrap();
        }
    });
    assert!(bytes < 50_000, "{bytes} bytes");
    assert_eq!(slot.latest().get().as_deref(), Some(&99_999));
}
