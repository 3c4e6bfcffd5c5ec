//! Threads use objects without an executor.

use std::thread;
use std::time::Duration;

use futures_util::FutureExt;
use mainspring::RecvTimeoutError;
use mainspring::object::*;

use super::support::*;

const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(1);

/// Answers each object of the tag with twice its number, until the last observer has gone.
fn serve(exchange: &Exchange) -> thread::JoinHandle<()> {
    let mut exposer = exchange.tag_expose_contract("tag").build();
    thread::spawn(move || {
        let mut sink = exposer.recv().unwrap();
        sink.publish(state(2 * sink.descriptor().json().as_u64().unwrap())).unwrap();
        sink.wait_ended();
    })
}

#[test]
fn threads_wait_for_streams_states_and_ends() {
    let exchange = Exchange::new();
    let mut observer = exchange.tag_observe_contract("tag").build();
    assert_eq!(observer.recv_timeout(SHORT).unwrap_err(), RecvTimeoutError::Timeout);
    let named = exchange.object_observe_contract((["tag"], 21)).build();
    let mut stream = observer.recv().unwrap();
    assert_eq!(stream.recv_timeout(SHORT), Err(RecvTimeoutError::Timeout));

    let server = serve(&exchange);
    assert_eq!(number(&stream.recv().unwrap()), 42);
    drop(named);
    server.join().unwrap();
    assert!(!stream.recv_timeout(LONG).unwrap().freshness.is_live() && stream.is_repeat());
    assert_eq!((stream.recv(), stream.recv_timeout(LONG)), (None, Err(RecvTimeoutError::Closed)));
}

#[test]
fn a_wait_for_the_end_of_a_sink_says_whether_it_has_come() {
    let exchange = Exchange::new();
    let (observer, (_exposer, mut sink)) = (observe(&exchange), expose(&exchange));
    assert!(!sink.wait_ended_timeout(SHORT));
    drop(observer);
    assert!(sink.wait_ended_timeout(LONG));
}

#[test]
fn one_call_reads_a_value_and_leaves_no_observer() {
    let exchange = Exchange::new();
    let server = serve(&exchange);
    assert_eq!(number(&exchange.read((["tag"], 4), LONG).unwrap()), 8);
    server.join().unwrap();

    let server = serve(&exchange);
    assert_eq!(number(&smol::block_on(exchange.read_async((["tag"], 5))).unwrap()), 10);
    server.join().unwrap();
    assert!(exchange.read_async(OBJECT).now_or_never().is_none());
    assert!(exchange.snapshot().objects.is_empty());
}

#[test]
fn a_read_that_fails_says_why() {
    let exchange = Exchange::new();
    assert!(matches!(exchange.read((u64::MAX,), LONG), Err(ReadError::Contract(_))));
    assert_eq!(exchange.read(OBJECT, SHORT), Err(ReadError::Timeout { stale: None }));

    let ((_observer, stream), (exposer, sink)) = (observe(&exchange), expose(&exchange));
    sink.publish(state(1)).unwrap();
    drop(exposer);
    assert_eq!(exchange.read(OBJECT, SHORT), Err(ReadError::Timeout { stale: stream.current() }));

    let (_exposer, sink) = expose(&exchange);
    let _closing = exchange.engine().close(Duration::ZERO);
    sink.publish(state(2)).unwrap_err();
    assert_eq!(exchange.read(OBJECT, LONG), Err(ReadError::Closed));
}

#[test]
fn a_state_that_is_not_the_expected_json_is_an_error() {
    assert_eq!(state(7).json::<u8>().unwrap(), 7);
    assert!(matches!(state(7).json::<String>(), Err(JsonDeserializeError::Json(_))));
    let text = state(7).with_format(["text"]);
    assert!(matches!(text.json::<u8>(), Err(JsonDeserializeError::WrongFormat(_))));
}
