//! A restored directory and a stream of the old history refuse each other, and the manual's steps go back for good.

use mainspring::journal::{Error, RestorePoint, StreamRefusal};

use crate::bank::{self, Input, add_all, balance};
use crate::disk::Simulated;
use crate::durable::take_over;
use crate::machine::{Machine, machines, orders, serve};
use crate::simulation::Stored;
use crate::support::{assert_fails, message};

fn restore(backup: &Simulated, point: RestorePoint) -> Result<Simulated, Error> {
    let disk = Simulated::default();
    backup.folder().restore_to(&disk.folder(), point, &mut |_, _| {}).map(|_| disk)
}

/// Asserts that the stream refuses a machine's directory with a remedy, and that neither changes.
fn assert_refused(machine: &Machine) {
    let state = || (machine.files(), machine.route.world.lock().last());
    let before = state();
    let error = machine.writer().map(drop).unwrap_err();
    assert!(error.to_string().contains("`mainspring journal create`"), "{error}");
    assert_fails!(
        Err::<(), _>(error),
        Error::Stream {
            reason: StreamRefusal::ForeignFolder(_) | StreamRefusal::CreatedEmpty(_),
            ..
        }
    );
    assert_eq!(state(), before);
}

#[test]
fn the_old_stream_never_fills_a_restored_directory_and_the_new_one_takes_no_old_directory() {
    // The fifth order is followed by a prune.
    for (backed_up, served) in [(3, 3), (3, 4), (3, 9), (7, 9)] {
        let (world, [a, late, level]) = machines();
        let (mut writer, mut confirmed) = (a.writer().unwrap(), 0);
        serve(&mut writer, &mut confirmed, backed_up - 1).unwrap();
        late.book();
        serve(&mut writer, &mut confirmed, backed_up).unwrap();
        let backup = Simulated::default();
        a.disk.folder().copy_to(&backup.folder(), &mut |_, _| {}).unwrap();
        serve(&mut writer, &mut confirmed, served).unwrap();
        drop(writer);
        level.book();

        let restored = Machine::with(&world, restore(&backup, RestorePoint::End).unwrap());
        assert_refused(&restored);

        *world.lock() = Stored::default();
        assert_eq!(restored.create().unwrap().get(), backed_up as u64);
        [&a, &late, &level].into_iter().for_each(assert_refused);
        Machine::new(&world).writer().unwrap().store_all([99]);
        assert_eq!(restored.book(), [orders(backed_up), vec![message(99)]].concat());
    }
}

#[test]
fn a_directory_of_a_stream_is_no_target_even_without_its_records() {
    let (_, [a]) = machines();
    a.writer().unwrap().store_all([1]);
    let backup = a.disk.fork(0);
    a.disk.files().keys().filter(|name| *name != "stream").for_each(|name| a.disk.put(name, None));
    let restored = backup.folder().restore_to(&a.disk.folder(), RestorePoint::End, &mut |_, _| {});
    assert_fails!(restored, Error::Occupied { .. });
}

#[test]
fn a_state_machine_goes_back_to_a_number_with_its_keys_with_and_without_a_stream() {
    let (world, [a, b]) = machines();
    let open = |machine: &Machine| bank::on(&machine.disk).stream(machine.stream()).open();
    let old = open(&a).unwrap();
    take_over(&a, &old);
    add_all(&old, [1]);
    old.save().unwrap();
    old.call_once("kept", Input::Add(2)).unwrap();
    let point = RestorePoint::UpTo(old.stats().journal.last);
    old.call_once("undone", Input::Add(4)).unwrap();
    old.save().unwrap();
    old.close().unwrap();

    let restored = Machine::with(&world, restore(&a.disk, point).unwrap());
    assert_eq!(balance(&bank::open(&restored.disk.fork(0))), 3);
    let refusal = open(&restored).map(drop).unwrap_err().to_string();
    assert!(refusal.contains("`mainspring journal create`"), "{refusal}");

    *world.lock() = Stored::default();
    restored.create().unwrap();
    let new = open(&b).unwrap();
    take_over(&b, &new);
    assert_eq!(new.call_once("kept", Input::Add(2)).unwrap().count, 2);
    assert_eq!(new.call_once("undone", Input::Add(8)).unwrap().balance, 11);
}

#[test]
fn a_state_machine_is_not_restored_before_its_oldest_snapshot() {
    let disk = Simulated::default();
    let machine = bank::open(&disk);
    add_all(&machine, [1, 2]);
    let saved = machine.save().unwrap();
    add_all(&machine, [4]);
    machine.close().unwrap();

    // A prune keeps the first segment while that has later records.
    disk.put(&disk.names(".snapshot")[0], None);
    let restored = restore(&disk, RestorePoint::UpTo(1.into()));
    assert_fails!(restored, Error::BeforeHistory { earliest } if earliest == Some(saved));
    assert_eq!(balance(&bank::open(&restore(&disk, RestorePoint::UpTo(saved)).unwrap())), 3);
}
