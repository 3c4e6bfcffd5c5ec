//! The engine is closed while ends join, send, receive and leave, at random under a seed, in each drive, with small
//! rings.

use std::marker::PhantomData;
use std::sync::atomic::{AtomicI64, Ordering};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Event, Idle, Receiver};

use crate::support::{repeats, to_the_end, until};

/// Counts the existing values and clones of one test.
trait Live: Send + Sync + 'static {
    fn count() -> &'static AtomicI64;
}

/// A counted value with a payload `W`, or without one: `()` makes it a type without a size.
struct Parcel<L: Live, W: Copy + Default>(W, PhantomData<fn(L)>);

impl<L: Live, W: Copy + Default> Parcel<L, W> {
    fn new() -> Self {
        L::count().fetch_add(1, Ordering::Relaxed);
        Self(W::default(), PhantomData)
    }
}

impl<L: Live, W: Copy + Default> Clone for Parcel<L, W> {
    fn clone(&self) -> Self {
        let mut clone = Self::new();
        clone.0 = self.0;
        clone
    }
}

impl<L: Live, W: Copy + Default> Drop for Parcel<L, W> {
    fn drop(&mut self) {
        L::count().fetch_sub(1, Ordering::Relaxed);
    }
}

struct Small;
struct Large;
static SMALL: AtomicI64 = AtomicI64::new(0);
static LARGE: AtomicI64 = AtomicI64::new(0);

impl Live for Small {
    fn count() -> &'static AtomicI64 {
        &SMALL
    }
}

impl Live for Large {
    fn count() -> &'static AtomicI64 {
        &LARGE
    }
}

/// Reads for a while, in one of the ways.
fn read<T: Send + 'static>(mut rx: Receiver<T>, way: u64, count: u64) {
    match way {
        0 => drop(rx),
        1 => rx.messages().take(count as usize).for_each(drop),
        2 => while let Ok(Event::Message(..) | Event::Clock(_)) = rx.recv_event() {},
        3 => smol::future::block_on(async { while rx.recv_async().await.is_ok() {} }),
        4 => while rx.handle_batch(3, |_, value| drop(value)).is_ok() {},
        _ => while rx.recv_timeout(Duration::from_millis(1)).is_ok() {},
    }
}

/// Joins, sends and leaves, until everything is refused.
fn work<L: Live, W: Copy + Default + Send + Sync + 'static>(engine: &Engine, seed: u64) {
    let value = Parcel::<L, W>::new;
    let mut random = Rng::with_seed(seed);
    let group = engine.group();
    while !engine.is_closed() {
        let (mut tx, rx) = engine.channel();
        let (mut member, mut other) = (group.subscribe(), group.subscribe());
        if random.bool() {
            member.behind(&[other.progress()]).unwrap();
        }
        let mut all = group.broadcaster();
        let mut out = engine.outbox();
        let to = out.add(&rx.address());
        let to_all = out.add_group(&group).unwrap();
        let shared = tx.new_lane().into_shared();
        let count = 1 + random.u64(..8);
        let readers = [(rx, random.u64(..6)), (member, random.u64(..6)), (other, random.u64(..6))]
            .map(|(rx, way)| thread::spawn(move || read(rx, way, count)));
        for _ in 0..random.u64(..20) {
            match random.u64(..10) {
                0 => drop(tx.send(value())),
                1 => drop(tx.send_stamped(value())),
                2 => drop(tx.send_batch((0..3).map(|_| value()))),
                3 => drop(all.send_timeout(value(), Duration::from_millis(1))),
                4 => drop(to.as_ref().map(|&to| out.try_send(to, value()))),
                5 => drop(out.try_send_keyed(to_all, "key", value())),
                6 => drop(out.try_send_next(to_all, value())),
                7 => drop(out.try_send_all(to_all, value())),
                8 => drop(shared.send_timeout(value(), Duration::from_millis(1))),
                _ => drop(shared.try_send(value())),
            }
        }
        drop((tx, all, out, shared));
        readers.into_iter().for_each(|reader| reader.join().unwrap());
    }
}

fn play<L: Live, W: Copy + Default + Send + Sync + 'static>(seed: u64, drive: Drive) {
    let mut random = Rng::with_seed(seed);
    let (capacity, inbox) = (1 << random.u64(..4), 1 << random.u64(..3));
    let builder = Engine::builder().capacity(capacity).inbox(inbox).drive(drive);
    let engine = builder.timestamps(random.bool()).build().unwrap();
    let workers: Vec<_> = (0..3)
        .map(|nth| {
            let engine = engine.clone();
            thread::spawn(move || work::<L, W>(&engine, seed * 10 + nth))
        })
        .collect();
    let at = random.u64(..60);
    until(|| engine.clock().now().get() >= at);
    let within = [0, 1, 60_000][random.usize(..3)];
    let report = engine.close(Duration::from_millis(within));
    workers.into_iter().for_each(|worker| worker.join().unwrap());
    assert!(engine.close(Duration::ZERO).clock == report.clock, "no number after the end");
    drop(engine);
    // The dispatcher thread may hold the last reference.
    until(|| L::count().load(Ordering::Relaxed) == 0);
}

fn drives() -> [Drive; 3] {
    [Drive::Callers, Drive::thread(Idle::Park), Drive::thread(Idle::Yield)]
}

/// Goal: a close in the midst of a storm ends, no thread stays parked, and each value is dropped once. Method: values
/// without a size.
#[test]
fn a_storm_of_small_values_ends() {
    for seed in 1..=repeats(10) {
        for drive in drives() {
            to_the_end(move || play::<Small, ()>(seed, drive));
        }
    }
}

/// The same with large values.
#[test]
fn a_storm_of_large_values_ends() {
    for seed in 1..=repeats(10) {
        for drive in drives() {
            to_the_end(move || play::<Large, [u64; 32]>(seed, drive));
        }
    }
}
