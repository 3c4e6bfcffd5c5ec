//! A task whose futures are always ready yields by the cooperative budget. A thread does not notice that budget.

use std::time::Duration;

use futures_util::{FutureExt, SinkExt, StreamExt};
use mainspring::object::*;
use tokio::task::coop::{consume_budget, has_budget_remaining};

use super::budget::assert_yields;
use super::support::*;

#[test]
fn a_read_a_wait_and_a_stream_yield() {
    let exchange = Exchange::new();
    let (_observer, mut stream) = observe(&exchange);
    let (_exposer, sink) = expose(&exchange);
    assert_yields(async || {
        sink.publish(state(1)).unwrap();
        stream.next().await.unwrap();
    });
    assert_yields(async || assert_eq!(number(&exchange.read_async(OBJECT).await.unwrap()), 1));
    assert_yields(async || exchange.settled().await);
}

/// Released programs rely on this. A `send` that yields would drop its state here.
#[test]
fn one_poll_of_a_contract_or_a_sink_is_enough() {
    let exchange = Exchange::new();
    let mut contract = exchange.object_observe_contract(OBJECT).build();
    let (_exposer, mut sink) = expose(&exchange);
    for _ in 0..1000 {
        drop(contract.next().now_or_never().unwrap().unwrap());
        sink.send(state(1)).now_or_never().unwrap().unwrap();
    }
}

#[test]
fn a_thread_without_time_to_wait_gets_what_is_there() {
    let exchange = Exchange::new();
    let _observer = observe(&exchange);
    let (_exposer, sink) = expose(&exchange);
    sink.publish(state(1)).unwrap();
    for _ in 0..1000 {
        exchange.read(OBJECT, Duration::ZERO).unwrap();
    }
}

#[tokio::test]
async fn contracts_sinks_and_blocking_calls_ignore_the_budget_of_tokio() {
    let all = || {
        one_poll_of_a_contract_or_a_sink_is_enough();
        a_thread_without_time_to_wait_gets_what_is_there();
        let exchange = Exchange::new();
        (0..1000).for_each(|_| exchange.settled().wait());
    };
    all();
    assert!(has_budget_remaining());
    while has_budget_remaining() {
        consume_budget().await;
    }
    all();
}
