//! States on the engine's clock.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use mainspring::object::*;
use mainspring::{Drive, Engine, Idle};

use super::effort::repeats;
use super::support::*;

#[test]
fn a_version_is_a_number_of_the_engine() {
    let engine = Engine::new();
    let (exchange, (mut sender, _receiver)) = (Exchange::on(&engine), engine.channel());
    let ((_observer, mut stream), (_exposer, sink)) = (observe(&exchange), expose(&exchange));
    let before = sender.send_stamped(()).unwrap();
    sink.publish(state(1)).unwrap();
    let after = sender.send_stamped(()).unwrap();
    let read = ready(&mut stream).unwrap();
    assert!(before < read.version.number && read.version.number < after);
    assert_eq!(exchange.state(stream.descriptor()), Some(read));
}

/// hakuban takes versions from the wall clock, and drops a state with a lower one.
#[test]
fn wall_clock_jumps_and_no_version_of_an_exposer_counts() {
    let exchange = Exchange::new();
    let ((_observer, mut stream), (_exposer, sink)) = (observe(&exchange), expose(&exchange));
    for time in [u64::MAX, 5, 0] {
        let mut sent = state(time);
        sent.version.term = time;
        sink.publish(sent).unwrap();
        let read = ready(&mut stream).unwrap();
        assert_eq!((number(&read), read.version.term), (time, 0));
    }
}

#[test]
fn reader_a_million_states_behind() {
    let exchange = Exchange::new();
    let ((_observer, mut stream), (_exposer, sink)) = (observe(&exchange), expose(&exchange));
    let passed = state(1);
    sink.publish(state(0)).unwrap();
    ready(&mut stream).unwrap();
    (1..1_000_000).for_each(|_| sink.publish(passed.clone()).unwrap());
    sink.publish(state(2)).unwrap();
    assert_eq!(Arc::strong_count(&passed.data), 1);
    assert_eq!((number(&ready(&mut stream).unwrap()), stream.skipped()), (2, 999_999));
}

#[test]
fn snapshot_while_exposers_publish_at_full_rate() {
    let exchange = Exchange::new();
    let objects = [0, 1].map(|it| ObjectDescriptor::new(["tag"], it).unwrap());
    let _observers = objects.each_ref().map(|it| exchange.object_observe_contract(it).build());
    let mut exposer = exchange.tag_expose_contract("tag").build();
    let sinks = all_ready(&mut exposer);
    let writer = thread::spawn(move || {
        (1..).all(|it| sinks.iter().all(|sink| sink.publish(state(it)).is_ok()))
    });
    loop {
        let cut = exchange.engine().cut().unwrap();
        let read = |object| exchange.state_at(object, &cut).unwrap().as_ref().map_or(0, number);
        let [first, second] = objects.each_ref().map(read);
        assert!(first == second || first == second + 1, "{first}, {second}");
        if first > 20_000 {
            break;
        }
    }
    drop(exposer);
    writer.join().unwrap();
}

/// Marks of another thread claim numbers beside the states.
#[test]
fn a_parked_reader_misses_no_state() {
    for drive in [Drive::default(), Drive::thread(Idle::Park)] {
        let engine = Engine::builder().drive(drive).build().unwrap();
        let exchange = Exchange::on(&engine);
        let ((_observer, mut stream), (_exposer, sink)) = (observe(&exchange), expose(&exchange));
        let (read, go_on) = std::sync::mpsc::channel();
        let writer =
            thread::spawn(move || go_on.iter().for_each(|it| sink.publish(state(it)).unwrap()));
        let reader = thread::spawn(move || {
            for expected in 0..1000 {
                read.send(expected).unwrap();
                assert_eq!(number(&wait(&mut stream).unwrap()), expected);
            }
        });
        while !reader.is_finished() {
            engine.marker().mark().unwrap();
        }
        [reader, writer].into_iter().for_each(|thread| thread.join().unwrap());
    }
}

#[test]
fn a_state_beyond_the_limit_comes_back_and_the_sink_goes_on() {
    let exchange = Exchange::new();
    let (_observer, (_exposer, sink)) = (observe(&exchange), expose(&exchange));
    let sized = |len| ObjectState::new(vec![0; len].into());
    let refused = sink.publish(sized(1 << 30)).unwrap_err();
    assert_eq!(refused.to_string(), "the state has 1073741824 bytes, and may have 16777216");
    let refused = sink.publish(sized(0).with_format([""; 2000])).unwrap_err();
    assert_eq!(refused.reason, SinkReason::FormatTooLong);
    sink.publish(sized(16 << 20)).unwrap();
}

#[test]
fn a_closed_engine_ends_the_exchange_at_the_next_state() {
    let exchange = Exchange::new();
    let ((mut observer, mut stream), (_exposer, sink)) = (observe(&exchange), expose(&exchange));
    let _closing = exchange.engine().close(Duration::ZERO);
    assert_eq!(sink.publish(state(1)).unwrap_err().reason, SinkReason::Closed);
    assert!(sink.has_ended() && has_ended(&mut stream) && has_ended(&mut observer));
}

#[test]
fn a_state_that_races_the_close_is_written_or_comes_back() {
    let states = [0, 1, 2].map(state);
    for round in 0..repeats(2000) {
        let engine = Engine::new();
        let exchange = Exchange::on(&engine);
        let (_observer, (_exposer, sink)) = (observe(&exchange), expose(&exchange));
        let close = [Engine::close, Engine::close_when_quiet][round as usize % 2];
        thread::scope(|scope| {
            let closing = scope.spawn(|| close(&engine, Duration::from_secs(60)));
            let results = states.iter().cycle().map(|state| sink.publish(state.clone()));
            let (accepted, refused) = (0..).zip(results).find(|(_, it)| it.is_err()).unwrap();
            let refused = refused.unwrap_err();
            assert_eq!(
                (refused.reason, number(&refused.state)),
                (SinkReason::Closed, accepted % 3)
            );
            // Each state that was written has taken one sequence number.
            assert_eq!(closing.join().unwrap().clock.get(), accepted);
        });
    }
}

#[test]
fn a_reader_finds_each_object_while_others_come_and_go() {
    for seed in 0..10 {
        let [mut changes, mut reads] = [seed, !seed].map(fastrand::Rng::with_seed);
        let exchange = Exchange::new();
        let name = |object: u64| ObjectDescriptor::new(["tag"], object).unwrap();
        let create = |object| exchange.object_observe_contract(name(object)).build();
        let mut exposer = exchange.tag_expose_contract("tag").build();
        let mut observers: Vec<_> = (0..40).map(create).collect();
        (0..).zip(all_ready(&mut exposer)).for_each(|(it, sink)| sink.publish(state(it)).unwrap());
        drop(exposer);
        let _staying = observers.split_off(20);
        thread::scope(|scope| {
            let changing = scope.spawn(|| {
                for object in (40..2000).step_by(2) {
                    observers.extend([create(object), create(object + 1)]);
                    drop(observers.swap_remove(changes.usize(..observers.len())));
                }
            });
            for object in (20..40).cycle().take_while(|_| !changing.is_finished()) {
                assert_eq!(number(&exchange.state(&name(object)).unwrap()), object);
                assert_eq!(exchange.state(&name(reads.u64(40..2000))), None);
            }
        });
        // A second contract finds the object of the first.
        let _all: Vec<_> = (0..2000).map(create).collect();
        assert_eq!(exchange.snapshot().objects.len(), 2000);
    }
}

#[test]
fn a_state_wakes_all_streams_without_a_manual_pass() {
    let engine = Engine::builder().drive(Drive::manual(|| {})).build().unwrap();
    let exchange = Exchange::on(&engine);
    let (observers, (_exposer, sink)) = ([(); 3].map(|()| observe(&exchange)), expose(&exchange));
    let (executor, mut readers) = (smol::LocalExecutor::new(), Vec::new());
    for (observer, stream) in observers {
        readers.push((observer, executor.spawn(futures_util::StreamExt::into_future(stream))));
    }
    while executor.try_tick() {}
    assert!(readers.iter().all(|(_, reader)| !reader.is_finished()));
    sink.publish(state(1)).unwrap();
    while executor.try_tick() {}
    assert!(readers.iter().all(|(_, reader)| reader.is_finished()));
}
