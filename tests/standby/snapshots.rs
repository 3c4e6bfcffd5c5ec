//! Large snapshots end a segment early, so that a prune frees the stream of them. Small ones do not.

use mainspring::journal::Raw;
use mainspring::journal::server_calls::Label;

use crate::disk::Fault;
use crate::machine::{Machine, machines};
use crate::simulation::World;
use crate::support::{
    BLOCK, HEADER, Running, SCHEMA, check, closed_journal, drain, message, messages, messages_of,
    segment, snapshot,
};

/// Three of these exceed 1 MiB, and two do not.
const LARGE: usize = 400 << 10;

/// Returns a writer with segments of the default size, and pieces of the real size.
fn writer_on(machine: &Machine) -> Running {
    machine.route.state.lock().piece_bytes = Some(512 << 10);
    let mirror = machine.claim(machine.mirror().unwrap()).unwrap();
    Running::start(mirror.into_journal(SCHEMA, Raw).unwrap()).unwrap()
}

fn store_and_save(writer: &mut Running, index: usize, bytes: usize) {
    writer.store_all([index]);
    writer.journal.save(writer.journal.last(), &vec![1; bytes]).unwrap();
}

/// Returns the N of each segment that the stream has ever had.
fn segments(world: &World) -> Vec<u64> {
    let after = |(label, _): &(Label, _)| {
        if let Label::Segment(after) = label { Some(*after) } else { None }
    };
    let mut found = Vec::from_iter(world.lock().messages.values().filter_map(after));
    found.dedup();
    found
}

#[test]
fn only_snapshots_of_more_than_a_mebibyte_together_end_a_segment() {
    let (world, [a]) = machines();
    let mut writer = writer_on(&a);
    (1..=20).for_each(|index| store_and_save(&mut writer, index, 10_000));
    assert_eq!(segments(&world), [0]);
    (21..=30).for_each(|index| store_and_save(&mut writer, index, LARGE));
    assert_eq!(segments(&world), [0, 23, 26, 29]);
    // The zeros ahead have gone.
    assert_eq!(a.disk.files()[&segment(23)].len(), HEADER + 3 * BLOCK);
}

#[test]
fn the_snapshots_of_earlier_writers_count() {
    let (world, [a, b]) = machines();
    for index in 1..=7 {
        let mut writer = writer_on([&a, &b][index % 2]);
        store_and_save(&mut writer, index, LARGE);
        writer.journal.prune(writer.journal.last()).unwrap();
    }
    assert_eq!(segments(&world), [0, 3, 6]);
    assert_eq!(world.lock().labels_left().filter(|it| matches!(it, Label::Snapshot(_))).count(), 1);
}

#[test]
fn a_repeated_save_and_prune_store_nothing_unless_the_bytes_differ() {
    let (world, [a, b]) = machines();
    let mut writer = a.writer().unwrap();
    writer.store_all([1]);
    let stores = |state: &[u8]| {
        let before = world.lock().last();
        writer.journal.save(1.into(), state).unwrap();
        writer.journal.prune(1.into()).unwrap();
        world.lock().last() > before
    };
    let states = ["ab", "ab", "a", "ab", "abc", "abd", "abd", "", ""];
    let stored = states.map(|it| stores(it.as_bytes()));
    assert_eq!(stored, [true, false, true, true, true, true, false, true, false]);

    // A damaged file is replaced, and a writer that is fenced has not saved.
    a.disk.edit(&snapshot(1), |bytes| *bytes.last_mut().unwrap() ^= 1);
    assert!(stores(b""));
    let _rival = b.writer().unwrap();
    writer.store(message(2)).unwrap_err();
    writer.journal.save(1.into(), b"").unwrap_err();
}

#[test]
fn a_repeated_save_is_stored_if_a_restored_stream_lacks_it() {
    let (world, backup) = (World::default(), closed_journal(3));
    let [a, b] = [0; 2].map(|seed| Machine::with(&world, backup.fork(seed)));
    Running::on(&a.disk).journal.save(3.into(), b"state").unwrap();
    b.create().unwrap();

    for is_stored in [true, false] {
        let writer = a.writer().unwrap();
        let before = world.lock().last();
        writer.journal.save(3.into(), b"state").unwrap();
        assert_eq!(world.lock().last() > before, is_stored);
    }
    b.mirror().unwrap();
    assert_eq!(b.disk.folder().latest_snapshot().unwrap(), Some((3.into(), b"state".into())));
}

/// Such a segment still has its zeros ahead, which only the last one may have.
#[test]
fn a_crash_at_any_step_of_an_early_segment_loses_nothing() {
    for call in 0.. {
        let (world, [a, b]) = machines();
        let mut writer = writer_on(&a);
        store_and_save(&mut writer, 1, 3 * LARGE);
        let calls = a.disk.state().calls.len();
        a.disk.state().fault = Some((calls + call, Fault::Kill));
        let is_confirmed = writer.store(message(2)).is_ok();
        if a.disk.state().fault.is_some() {
            return assert!(call > 8 && segments(&world) == [0, 1]);
        }
        drop(writer);

        for disk in [a.disk.fork(0), a.disk.after_power_loss(call as u64), b.disk.clone()] {
            let machine = Machine::with(&world, disk);
            let mut reader = machine.mirror().unwrap().read_after(SCHEMA, Raw, 0.into()).unwrap();
            let found = messages_of(&drain(&mut reader).0);
            assert!(found == messages(1..=2) || !is_confirmed && found == messages([1]));
            assert!(check(&machine.disk.after_power_loss(0)).damage.is_empty());
        }
    }
}
