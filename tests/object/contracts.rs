//! What contracts yield, and how long objects live.

use std::time::Duration;

use futures_util::FutureExt;
use mainspring::Engine;
use mainspring::object::*;

use super::support::*;

#[test]
fn observe_before_any_exposer() {
    let exchange = Exchange::new();
    let (mut contract, mut stream) = observe(&exchange);
    assert!(
        ready(&mut stream).is_none() && !has_ended(&mut stream) && ready(&mut contract).is_none()
    );
    let [object] = &exchange.snapshot().objects[..] else { panic!() };
    assert!(object.state.is_none() && object.exposer.is_none() && object.observers == ["local"]);
    drop(stream);
    let mut stream = ready(&mut contract).unwrap();
    drop(contract);
    assert!(has_ended(&mut stream));
    assert_eq!(exchange.snapshot(), Exchange::new().snapshot());
}

#[test]
fn expose_with_no_observer() {
    let exchange = Exchange::new();
    let mut contract = exchange.object_expose_contract(OBJECT).build();
    assert!(ready(&mut contract).is_none());
    let observer = observe(&exchange);
    let mut sink = ready(&mut contract).unwrap();
    assert!(ready(&mut sink).is_some() && !has_ended(&mut sink));
    drop(observer);
    assert_eq!(wait(&mut sink), None); // by the exchange's own timer
}

#[test]
fn last_observer_leaves_while_a_state_is_on_its_way() {
    let exchange = Exchange::builder().linger(Duration::ZERO).on(&Engine::new());
    for _ in 0..50 {
        let ((observer, mut stream), (_exposer, sink)) = (observe(&exchange), expose(&exchange));
        let exposing =
            std::thread::spawn(move || (0..).find_map(|it| sink.publish(state(it)).err()));
        wait(&mut stream).unwrap();
        drop(observer);
        assert_eq!(exposing.join().unwrap().unwrap().reason, SinkReason::Deposed);
        assert_eq!(ready(&mut observe(&exchange).1), None);
    }
}

#[test]
fn observer_leaves_and_returns_at_once() {
    let (exchange, mut pass) = with_time();
    let mut exposer = exchange.tag_expose_contract("tag").build();
    let observer = observe(&exchange);
    let sink = ready(&mut exposer).unwrap();
    sink.publish(state(1)).unwrap();
    drop(observer);
    pass(99);
    let mut observer = observe(&exchange);
    pass(1000);
    assert!(ready(&mut observer.1).unwrap().freshness.is_live() && !sink.has_ended());
    drop(observer);
    pass(100);
    assert!(sink.has_ended() && exchange.snapshot().objects.is_empty());
}

#[test]
fn contracts_for_tags_keep_no_object_alive() {
    let exchange = Exchange::new();
    let mut observer = exchange.tag_observe_contract("tag").build();
    let mut other = exchange.tag_observe_contract("other").build();
    let (exposer, sink) = expose(&exchange);
    let mut standby = exchange.tag_expose_contract("tag").build();
    let mut stream = ready(&mut observer).unwrap();
    sink.publish(state(1)).unwrap();
    drop(exposer);
    assert_eq!(number(&ready(&mut stream).unwrap()), 1);
    assert!(has_ended(&mut stream) && exchange.snapshot().objects.is_empty());
    assert!(ready(&mut other).is_none() && ready(&mut standby).is_none());
}

#[test]
fn a_late_observer_gets_the_last_state_of_a_lost_exposer() {
    let (exchange, mut pass) = with_time();
    let ((_observer, mut stream), (exposer, sink)) = (observe(&exchange), expose(&exchange));
    sink.publish(state(123)).unwrap();
    let live = ready(&mut stream).unwrap();
    pass(700);
    drop(exposer);
    let stale = ready(&mut observe(&exchange).1).unwrap();
    assert_eq!(
        (stale.version, stale.freshness.reason()),
        (live.version, Some(StaleReason::ExposerLost))
    );
    assert_eq!(ready(&mut stream), Some(stale));
    let shown = exchange.snapshot().objects.remove(0).state.unwrap();
    assert_eq!((shown.size, shown.age.as_millis()), (3, 700));
}

#[test]
fn a_future_runs_till_the_next_item() {
    let work = |mut seen: ForEachTillNextContext<Vec<u32>>, item| async move {
        seen.push(item);
        if item == 2 {
            std::future::pending::<()>().await;
        }
        seen.push(10 * item);
    };
    let seen = futures_util::stream::iter(1..4).for_each_till_next(Vec::new(), work);
    assert_eq!(seen.now_or_never().unwrap(), [1, 10, 2, 3, 30]);
}

/// A step for each other contract would take a hundred times as long.
#[test]
fn many_contracts_of_one_object_end_as_fast_as_they_begin() {
    let (exchange, began) = (Exchange::new(), std::time::Instant::now());
    let mut observers: Vec<_> = (0..50_000).map(|_| observe(&exchange)).collect();
    observers.iter_mut().for_each(|(_, stream)| assert!(ready(stream).is_none())); // they park
    let (_exposer, sink) = expose(&exchange);
    let (most, (_observer, mut stream)) = (20 * began.elapsed(), observers.swap_remove(25_000));
    for observer in observers {
        drop(observer);
        assert!(began.elapsed() < most);
    }
    sink.publish(state(1)).unwrap();
    assert_eq!(number(&ready(&mut stream).unwrap()), 1);
    assert_eq!(exchange.snapshot().objects[0].observers.len(), 1);
}
