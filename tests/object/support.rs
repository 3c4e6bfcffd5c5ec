//! Short forms for numbers as states, and an exchange whose time the test moves.

use std::time::{Duration, Instant};

use futures_util::{FutureExt, Stream, StreamExt};
use mainspring::object::*;

pub(crate) const OBJECT: ([&str; 1], &str) = (["tag"], "object");

pub(crate) fn state(number: u64) -> ObjectState {
    ObjectState::new(number).json_serialize()
}

pub(crate) fn number(state: &ObjectState) -> u64 {
    state.clone().json_deserialize().data
}

/// The next item, if it is there. A stream may yield to its executor once.
pub(crate) fn ready<S: Stream + Unpin>(stream: &mut S) -> Option<S::Item> {
    stream.next().now_or_never().or_else(|| stream.next().now_or_never())?
}

pub(crate) fn all_ready<S: Stream + Unpin>(stream: &mut S) -> Vec<S::Item> {
    std::iter::from_fn(|| ready(stream)).collect()
}

pub(crate) fn has_ended<S: Stream + Unpin>(stream: &mut S) -> bool {
    matches!(stream.next().now_or_never(), Some(None))
}

/// Waits for the next item. A wake-up that is lost fails the test, even if the item is there by then.
pub(crate) fn wait<S: Stream + Unpin>(stream: &mut S) -> Option<S::Item> {
    let late = smol::Timer::after(Duration::from_secs(60));
    smol::block_on(smol::future::or(FutureExt::map(late, |_| panic!("no item")), stream.next()))
}

/// An observer of `OBJECT`.
pub(crate) fn observe(exchange: &Exchange) -> (ObjectObserveContract, ObjectStateStream) {
    let mut contract = exchange.object_observe_contract(OBJECT).build();
    let stream = ready(&mut contract).unwrap();
    (contract, stream)
}

/// An exposer of `OBJECT`, once it is elected.
pub(crate) fn expose(exchange: &Exchange) -> (ObjectExposeContract, ObjectStateSink) {
    let mut contract = exchange.object_expose_contract(OBJECT).build();
    let sink = wait(&mut contract).unwrap();
    (contract, sink)
}

/// An exchange, and a function that lets so many milliseconds pass.
pub(crate) fn with_time() -> (Exchange, impl FnMut(u64)) {
    let mut now = Instant::now();
    let (exchange, mut site) = Exchange::builder().simulated(1, "local", now);
    let mut pass = move |millis| {
        now += Duration::from_millis(millis);
        site.handle_time(now);
    };
    pass(1000); // it has found no other home
    (exchange, pass)
}
