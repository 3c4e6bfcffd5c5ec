//! A process is killed at each call of its disk, or the call fails. Then the power may fail, too.

use std::sync::Arc;
use std::time::Duration;

use mainspring::Seq;
use mainspring::journal::{Error, Raw};

use crate::disk::{Fault, Simulated};
use crate::machine::{Machine, machines, orders, serve, within};
use crate::simulation::World;
use crate::support::{SCHEMA, assert_fails, check, drain, messages};

/// Has a mirror catch up from this disk, with a fault at each call. The next mirror has to reach the same book.
fn interrupt_each_step(world: &World, disk: &Simulated, book: &[Vec<u8>]) {
    for call in 0.. {
        let machine = Machine::with(world, disk.fork(call as u64));
        let fault = [Fault::Kill, Fault::Once, Fault::Kill, Fault::Full][call % 4];
        machine.disk.state().fault = Some((call, fault));
        println!("{fault:?} at call {call}: {:?}", machine.mirror().and_then(|it| it.close()));
        if machine.disk.state().fault.is_some() {
            return assert!(call > 50);
        }

        for disk in [machine.disk.fork(0), machine.disk.after_power_loss(call as u64)] {
            let next = Machine::with(world, disk);
            assert_eq!(next.book(), book);
            assert_eq!(next.disk.names(".tmp"), [""; 0]);
            assert!(check(&next.disk.after_power_loss(0)).damage.is_empty());
        }
    }
}

#[test]
fn a_first_mirror_returns_only_a_usable_folder() {
    let (world, [a]) = machines();
    serve(&mut a.writer().unwrap(), &mut 0, 9).unwrap();
    interrupt_each_step(&world, &Simulated::default(), &orders(9));
}

#[test]
fn a_mirror_behind_the_purge_returns_only_a_usable_folder() {
    let (world, [a, b]) = machines();
    let (mut writer, mut confirmed) = (a.writer().unwrap(), 0);
    serve(&mut writer, &mut confirmed, 7).unwrap();
    b.book();
    serve(&mut writer, &mut confirmed, 17).unwrap();
    interrupt_each_step(&world, &b.disk, &orders(17));
}

#[test]
fn any_bad_block_beyond_the_head_of_a_mirror_is_a_torn_tail() {
    let (world, [a, b]) = machines();
    let mut writer = a.writer().unwrap();
    b.book();
    writer.store_all(1..=3);
    for seed in 0..40 {
        let machine = Machine::with(&world, b.disk.fork(seed));
        let disk = machine.disk.clone();
        machine.route.state.lock().meddling =
            Some((0, Box::new(move || disk.state().fault_at = Some(("sync", Fault::Once)))));
        assert_fails!(machine.mirror(), Error::Io { action: "sync", .. });

        let torn = machine.disk.after_power_loss(seed);
        assert!(check(&torn).damage.is_empty());
        drain(&mut torn.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap()).1.unwrap();
        assert_eq!(Machine::with(&world, torn).book(), messages(1..=3));

        // The cache has all three blocks, and takes them for synced.
        machine.book();
        assert!(check(&machine.disk.after_power_loss(seed)).damage.is_empty());
    }
}

#[test]
fn a_block_that_the_stream_has_counts_although_its_writer_dies() {
    let mut late_blocks = 0;
    for call in 0.. {
        let (world, [a, b]) = machines();
        let mut writer = a.writer().unwrap();
        let calls = a.disk.state().calls.len();
        a.disk.state().fault = Some((calls + call, [Fault::Kill, Fault::Once][call % 2]));
        let mut confirmed = 0;
        println!("at call {call}: {:?}", serve(&mut writer, &mut confirmed, 6));
        if a.disk.state().fault.is_some() {
            return assert!(late_blocks > 10);
        }
        drop(writer);

        let book = b.book();
        assert!(book == orders(confirmed) || book == orders(confirmed + 1));
        late_blocks += book.len() - confirmed;
        assert_eq!(Machine::with(&world, a.disk.after_power_loss(call as u64)).book(), book);
    }
}

#[test]
fn a_mirror_waits_for_a_descriptor_at_any_step() {
    let (world, [a, b]) = machines();
    b.book();
    serve(&mut a.writer().unwrap(), &mut 0, 9).unwrap();
    for call in 0.. {
        let machine = Machine::with(&world, b.disk.fork(0));
        let disk = machine.disk.clone();
        let plant = move || {
            let mut state = disk.state();
            state.meddling =
                Some((state.calls.len() + call, Arc::new(|it| it.lacks_descriptors = true)));
        };
        machine.route.state.lock().meddling = Some((0, Box::new(plant)));
        let mirror = machine.disk.folder().mirror(&machine.stream()).unwrap();
        while within(Duration::from_millis(1), mirror.caught_up()).is_none() {
            let mut state = machine.disk.state();
            state.lacks_descriptors &= state.pause_max.is_zero();
        }
        mirror.close().unwrap();
        assert_eq!(machine.files(), a.files());
        if machine.disk.state().meddling.is_some() {
            return assert!(call > 50);
        }
    }
}
