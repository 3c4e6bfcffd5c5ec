//! Random schedules of contracts, states and drops, against the history of the states that sinks have accepted.

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use mainspring::object::*;

use super::support::*;
use crate::effort::repeats;

const OBJECTS: usize = 3;

/// A contract for one object, or with none for the tag of all.
type Contract<T> = (Option<usize>, BoxStream<'static, T>);

fn index(descriptor: &ObjectDescriptor) -> usize {
    descriptor.json().as_u64().unwrap() as usize
}

fn drop_one<T>(rng: &mut fastrand::Rng, list: &mut Vec<T>) {
    if !list.is_empty() {
        list.remove(rng.usize(..list.len()));
    }
}

#[test]
fn each_reader_sees_a_subsequence_of_one_history() {
    let seeds =
        std::env::var("MAINSPRING_SEEDS").map_or_else(|_| repeats(100), |it| it.parse().unwrap());
    let read: usize = (0..seeds).map(run).sum();
    assert!(read as u64 > 5 * seeds, "only {read} states were read");
}

fn run(seed: u64) -> usize {
    let (rng, (exchange, mut pass)) = (&mut fastrand::Rng::with_seed(seed), with_time());
    let mut observers: Vec<Contract<ObjectStateStream>> = Vec::new();
    let mut exposers: Vec<Contract<ObjectStateSink>> = Vec::new();
    let (mut streams, mut sinks) = (Vec::new(), Vec::<(ObjectStateSink, u64)>::new());
    // For each object: the states, each with the step in which its sink was yielded.
    let mut histories = [const { Vec::<(u64, u64)>::new() }; OBJECTS];
    let mut read = 0;
    for step in 0..400 {
        let (object, capacity) = (rng.usize(..OBJECTS), rng.u32(1..4));
        let name = (["tag"], object);
        match rng.u8(..16) {
            0 => observers
                .push((Some(object), exchange.object_observe_contract(name).build().boxed())),
            1 => observers.push((None, exchange.tag_observe_contract("tag").build().boxed())),
            2 => exposers.push((
                Some(object),
                exchange.object_expose_contract(name).with_capacity(capacity).build().boxed(),
            )),
            3 => exposers.push((
                None,
                exchange.tag_expose_contract("tag").with_capacity(capacity).build().boxed(),
            )),
            4 | 5 => drop_one(rng, &mut observers),
            6 | 7 => drop_one(rng, &mut exposers),
            8 => drop_one(rng, &mut streams),
            9 => drop_one(rng, &mut sinks),
            10 => {
                pass(rng.u64(100..3000));
                check_objects(&exchange, &observers, &exposers, seed);
            }
            _ => {
                let Some((sink, born)) = rng.choice(&sinks) else { continue };
                let (history, had_ended) =
                    (&mut histories[index(sink.descriptor())], sink.has_ended());
                assert_eq!(sink.publish(state(step)).is_err(), had_ended, "seed {seed}");
                if !had_ended {
                    assert!(
                        history.last().is_none_or(|it| it.1 <= *born),
                        "seed {seed}: a deposed sink"
                    );
                    history.push((step, *born));
                }
            }
        }
        sinks.retain(|(sink, _)| !sink.has_ended() || rng.bool());
        sinks.extend(exposers.iter_mut().flat_map(|it| all_ready(&mut it.1)).map(|it| (it, step)));
        streams.extend(
            observers.iter_mut().flat_map(|it| all_ready(&mut it.1)).map(|it| (it, state(0))),
        );
        for (stream, last) in streams.iter_mut().filter(|_| rng.bool()) {
            let Some(next) = ready(stream) else { continue };
            let history = &histories[index(stream.descriptor())];
            let place = history.iter().position(|it| it.0 == number(&next)).unwrap();
            assert!(place + 1 == history.len() || has_ended(stream), "seed {seed}: not the newest");
            assert!(next.version >= last.version && number(&next) >= number(last), "seed {seed}");
            assert_ne!(next, *last, "seed {seed}");
            (*last, read) = (next, read + 1);
        }
    }
    drop((observers, exposers));
    let left = exchange.snapshot();
    assert!(left.objects.is_empty() && left.tags.is_empty(), "seed {seed}: {left:?}");
    read
}

/// After all pauses: an object lives if a contract names it, and has an exposer if it is observed and offered.
fn check_objects<A, B>(
    exchange: &Exchange,
    observers: &[Contract<A>],
    exposers: &[Contract<B>],
    seed: u64,
) {
    let targets: [Vec<_>; 2] =
        [observers.iter().map(|it| it.0).collect(), exposers.iter().map(|it| it.0).collect()];
    let alive = (0..OBJECTS).filter(|&object| targets.iter().any(|it| it.contains(&Some(object))));
    let is_served =
        |object| targets.iter().all(|it| it.contains(&None) || it.contains(&Some(object)));
    let expected: Vec<_> = alive.map(|object| (object, is_served(object))).collect();
    let objects = exchange.snapshot().objects;
    let found: Vec<_> =
        objects.iter().map(|it| (index(&it.descriptor), it.exposer.is_some())).collect();
    assert_eq!(found, expected, "seed {seed}");
}
