//! Each call of the servers fails in turn, in each way, or meets a rival. Then all of that happens at random.

use std::sync::mpsc;

use mainspring::journal::{Error, StreamRefusal};

use crate::disk;
use crate::effort::repeats;
use crate::machine::{
    Machine, book_in, finish, machines, order, orders, save_and_prune, serve, writer_of,
};
use crate::simulation::{FAULTS, Fault, World};
use crate::support::{Running, assert_fails, closed_journal, messages};

/// Runs a history with each fault at each call, until the fault lies behind its last call.
fn with_each_fault(calls_min: usize, history: impl Fn(&dyn Fn(&Machine)) -> Machine) {
    for fault in FAULTS {
        let is_met = |call: &usize| {
            println!("{fault:?} at call {call}");
            let plant = |machine: &Machine| {
                let mut route = machine.route.state.lock();
                route.fault = Some((route.calls + call, fault));
            };
            let route = history(&plant).route;
            route.world.lock().assert_one_chain();
            route.state.lock().fault.is_none()
        };
        assert!((0..2 * calls_min).take_while(is_met).count() >= calls_min);
    }
}

#[test]
fn a_writer_goes_on_after_each_fault_without_a_loss_or_a_double() {
    with_each_fault(18, |plant| {
        let (_, [a, b]) = machines();
        let mut writer = a.writer().unwrap();
        plant(&a);
        serve(&mut writer, &mut 0, 7).unwrap();
        writer.journal.close().unwrap();
        assert_eq!((b.book(), b.files()), (orders(7), a.files()));
        a
    });
}

#[test]
fn a_standby_catches_up_and_claims_after_each_fault() {
    with_each_fault(6, |plant| {
        let (_, [a, b]) = machines();
        serve(&mut a.writer().unwrap(), &mut 0, 9).unwrap();
        plant(&b);
        let mirror = b.disk.folder().mirror(&b.stream()).unwrap();
        mirror.stand_by("b");
        assert_eq!(finish(mirror.claimed()).unwrap().get(), 9);
        assert_eq!((book_in(&b.disk.folder()), b.files()), (orders(9), a.files()));
        b
    });
}

#[test]
fn an_upload_goes_on_after_each_fault() {
    with_each_fault(10, |plant| {
        let world = World::default();
        let a = Machine::with(&world, closed_journal(7));
        plant(&a);
        a.create().unwrap();
        assert_eq!(Machine::new(&world).book(), messages(1..=7));
        a
    });
}

#[test]
fn after_a_takeover_before_any_call_the_old_writer_stores_nothing() {
    for (call, fault) in (0..18).flat_map(|call| {
        [None, Some(Fault::LostAnswer), Some(Fault::Delayed(9))].map(|it| (call, it))
    }) {
        println!("{fault:?}, and a takeover before call {call}");
        let (world, [a, b]) = machines();
        let mut old = a.writer().unwrap();
        let (claims, claimed) = mpsc::channel();
        let rival = b.clone();
        let take_over = move || claims.send(rival.claim(rival.mirror().unwrap()).unwrap()).unwrap();
        {
            let mut route = a.route.state.lock();
            route.fault = fault.map(|fault| (route.calls + call - 1, fault));
            route.meddling = Some((route.calls + call, Box::new(take_over)));
        }

        let mut confirmed = 0;
        let end = serve(&mut old, &mut confirmed, 9);
        world.lock().assert_one_chain();
        assert_fails!(end, Error::Fenced);
        drop(old);

        // The old writer has learnt the outcome of each block, also if its answer was lost.
        let mut new = writer_of(claimed.recv().unwrap()).unwrap();
        assert_eq!(book_in(&b.disk.folder()), orders(confirmed));
        serve(&mut new, &mut confirmed, 9).unwrap();
        assert_eq!(a.book(), orders(9));
    }
}

/// What a machine runs.
enum Process {
    None,
    Mirror(mainspring::journal::Mirror),
    /// With the book as this writer knows it.
    Writer(Box<Running>, Vec<Vec<u8>>),
}

/// Takes one step. Adds each confirmed order to `confirmed`.
fn step(
    machine: &Machine,
    process: Process,
    id: usize,
    rng: &mut fastrand::Rng,
    confirmed: &mut Vec<Vec<u8>>,
) -> Result<Process, Error> {
    Ok(match process {
        Process::None => Process::Mirror(machine.mirror()?),
        Process::Mirror(mirror) if rng.u8(..4) > 0 => Process::Mirror(mirror),
        Process::Mirror(mirror) => {
            let writer = writer_of(machine.claim(mirror)?)?;
            Process::Writer(Box::new(writer), book_in(&machine.disk.fork(0).folder()))
        }
        Process::Writer(mut writer, mut book) => {
            for order in (4 * id..).take(rng.usize(1..=4)).map(order) {
                writer.store(order.clone())?;
                confirmed.push(order.clone());
                book.push(order);
            }
            if rng.u8(..3) == 0 {
                save_and_prune(&writer, &book)?;
            }
            Process::Writer(writer, book)
        }
    })
}

fn random_history(seed: u64) -> usize {
    let mut rng = fastrand::Rng::with_seed(seed);
    let (world, mut all) = machines::<3>();
    all.iter().for_each(|it| it.route.state.lock().chance = Some(rng.fork()));
    let mut processes = [const { Process::None }; 3];
    let mut confirmed = Vec::new();
    for id in 0..60 {
        let index = rng.usize(..3);
        let (machine, process) =
            (&mut all[index], std::mem::replace(&mut processes[index], Process::None));
        match rng.u8(..20) {
            0 => continue,
            1 => {
                drop(process);
                machine.disk = disk::Simulated::default();
                continue;
            }
            2 | 3 => {
                let mut disk = machine.disk.state();
                disk.fault = Some((disk.calls.len() + rng.usize(..60), disk::Fault::Kill));
            }
            _ => {}
        }
        match step(machine, process, id, &mut rng, &mut confirmed) {
            Ok(process) => processes[index] = process,
            Err(Error::Fenced | Error::Io { .. }) => {
                machine.disk = machine.disk.after_power_loss(rng.u64(..1000));
            }
            Err(error) => panic!("{error:?}"),
        }
    }

    drop(processes);
    // This claim fences the messages that are still delayed.
    drop(Machine::new(&world).writer().unwrap());
    world.lock().assert_one_chain();
    let book = Machine::new(&world).book();
    assert!(book.is_sorted_by(|a, b| a < b), "an order is doubled, or out of order");
    assert!(confirmed.iter().all(|order| book.contains(order)), "a confirmed order is lost");
    for machine in all {
        assert_eq!(Machine::with(&world, machine.disk.after_power_loss(seed)).book(), book);
    }
    confirmed.len()
}

/// A seed decides the steps and the faults. The threads of the mirrors still race.
#[test]
fn random_histories_keep_each_confirmed_record_once() {
    let seeds = repeats(100);
    let confirmed: usize =
        (0..seeds).inspect(|seed| println!("seed {seed}")).map(random_history).sum();
    assert!(confirmed as u64 >= 5 * seeds, "{confirmed}");
}

#[test]
fn half_an_upload_is_never_claimed_and_a_second_one_finishes_it() {
    for call in [2, 4, 6, 11] {
        let world = World::default();
        let (a, b) = (Machine::with(&world, closed_journal(7)), Machine::new(&world));
        let route = a.route.state.clone();
        a.route.state.lock().meddling = Some((call, Box::new(move || route.lock().is_cut = true)));
        assert_fails!(a.create(), Error::Unreachable { .. });

        let mirror = b.disk.folder().mirror(&b.stream()).unwrap();
        assert_fails!(b.claim(mirror), Error::Stream { reason: StreamRefusal::Unfinished, .. });
        // Neither another journal nor a copy of the first half may finish it.
        for other in [Machine::with(&world, closed_journal(7)), Machine::new(&world), b.clone()]
            .iter()
            .filter(|_| call > 2)
        {
            assert_fails!(other.create(), Error::Stream { reason: StreamRefusal::Exists, .. });
        }

        a.route.state.lock().is_cut = false;
        a.create().unwrap();
        assert_eq!(b.book(), messages(1..=7));
        assert_fails!(a.create(), Error::Stream { reason: StreamRefusal::Exists, .. });
    }
}
