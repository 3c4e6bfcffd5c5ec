//! Threads find objects without a lock while other threads add and remove them, so that the registry grows and shrinks.
//!
//! `tests/tools/sanitized` builds this file by itself, and so it uses nothing of the others.

use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Context, Poll, Waker};
use std::thread;

use futures_core::Stream;
use mainspring::object::{
    Exchange, JsonDeserializeState, JsonSerializeState, ObjectDescriptor, ObjectExposeContract,
    ObjectObserveContract, ObjectState,
};

const WRITERS: usize = 2;
const READERS: usize = 2;
/// Objects that stay from the start to the end.
const STAYING: u64 = 16;
/// Objects that a writer has at once. The registry begins with 64 entries, and is replaced several times for these.
const WAVE: u64 = 150;
const WAVES: u64 = 3;

/// Keeps an object alive, with its number as its state.
type Contracts = (ObjectObserveContract, ObjectExposeContract);

fn name(object: u64) -> ObjectDescriptor {
    ObjectDescriptor::new([0; 0], object).unwrap()
}

fn create(exchange: &Exchange, object: u64) -> Contracts {
    let observer = exchange.object_observe_contract(name(object)).build();
    let mut exposer = exchange.object_expose_contract(name(object)).build();
    // No executor: those of others stand on locks that the thread sanitizer does not see.
    let sink = loop {
        match Pin::new(&mut exposer).poll_next(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(sink) => break sink.unwrap(),
            Poll::Pending => thread::yield_now(),
        }
    };
    sink.publish(ObjectState::new(object).json_serialize()).unwrap();
    while look_up(exchange, object).is_none() {
        thread::yield_now(); // another thread's pass assigns the sequence number
    }
    (observer, exposer)
}

fn look_up(exchange: &Exchange, object: u64) -> Option<u64> {
    exchange.state(&name(object)).map(|state| state.json_deserialize().data)
}

/// Adds waves of new objects, and removes each in a random order. `current` is the object that it works on.
fn write(exchange: &Exchange, next: &AtomicU64, current: &AtomicU64) {
    for _ in 0..WAVES {
        let objects = (0..WAVE).map(|_| next.fetch_add(1, Relaxed));
        let objects = objects.inspect(|&object| current.store(object, Relaxed));
        let mut wave: Vec<_> = objects.map(|object| (object, create(exchange, object))).collect();
        fastrand::Rng::with_seed(wave[0].0).shuffle(&mut wave);
        for (object, contracts) in wave {
            current.store(object, Relaxed);
            assert_eq!(look_up(exchange, object), Some(object));
            drop(contracts);
            assert_eq!(look_up(exchange, object), None);
        }
    }
}

/// The atomics of the test are relaxed: they must not order what the registry has to order by itself.
#[test]
fn readers_find_the_right_object_while_writers_add_and_remove_others() {
    for _ in 0..3 {
        let exchange = &Exchange::new();
        let _staying: Vec<_> = (0..STAYING).map(|object| create(exchange, object)).collect();
        let next = &AtomicU64::new(STAYING);
        let is_writing = &AtomicBool::new(true);
        let current = &[const { AtomicU64::new(0) }; WRITERS];
        let read = move || {
            for staying in (0..STAYING).cycle().take_while(|_| is_writing.load(Relaxed)) {
                assert_eq!(look_up(exchange, staying), Some(staying));
                for object in current.iter().map(|current| current.load(Relaxed)) {
                    assert!(look_up(exchange, object).is_none_or(|found| found == object));
                }
            }
        };
        thread::scope(|scope| {
            let readers = [(); READERS].map(|()| scope.spawn(read));
            let writers =
                current.each_ref().map(|it| scope.spawn(move || write(exchange, next, it)));
            // The readers end also if a writer has panicked.
            let ended = writers.map(|writer| writer.join());
            is_writing.store(false, Relaxed);
            // The thread sanitizer sees a join, but not the wait at the end of a scope.
            readers.into_iter().for_each(|reader| reader.join().unwrap());
            assert!(ended.iter().all(Result::is_ok));
        });
    }
}
