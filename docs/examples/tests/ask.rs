//! The ask example: no answer is lost, each is true at its sequence number, and a request to an owner that has gone
//! returns an error.

#[expect(dead_code, reason = "`main`")]
#[path = "../plain/ask.rs"]
mod example;

use std::thread;

use crate::support::to_the_end;
use example::{Map, Request};
use mainspring::{AnswerError, Engine};

fn put(map: &Map, key: &str, value: u64) -> (u64, Option<u64>) {
    let (seq, before) = map.ask(|reply| Request::Put(key.to_owned(), value, reply)).unwrap();
    (seq.get(), before)
}

/// Goal: the answers are those of a map that handles one request at a time. Method: clients put rising values under
/// keys of their own, and another client asks for the sum. In the order of the sequence numbers the sum only rises, and
/// it contains every put that was answered before the question.
#[test]
fn answers_are_of_one_order() {
    to_the_end(|| {
        let (map, owner) = Map::start(&Engine::new());
        let clients: Vec<_> = (0..3)
            .map(|client| {
                let map = map.clone();
                thread::spawn(move || {
                    let (mut sums, mut last) = (Vec::new(), 0);
                    for value in 1..=500 {
                        let (seq, before) = put(&map, &format!("{client}"), value);
                        assert_eq!(before, value.checked_sub(1).filter(|&before| before > 0));
                        let (sum_seq, sum) = map.ask(Request::Sum).unwrap();
                        assert!(last < seq && seq < sum_seq.get() && sum >= value);
                        last = sum_seq.get();
                        sums.push((last, sum));
                    }
                    sums
                })
            })
            .collect();
        let mut sums: Vec<_> =
            clients.into_iter().flat_map(|client| client.join().unwrap()).collect();
        sums.sort_unstable();
        assert!(sums.is_sorted_by_key(|&(_, sum)| sum), "a later answer saw less");
        assert_eq!(map.ask(Request::Sum).unwrap().1, 1_500);
        assert_eq!(map.ask(|reply| Request::Get("2".to_owned(), reply)).unwrap().1, Some(500));
        assert_eq!(map.ask(|reply| Request::Get("9".to_owned(), reply)).unwrap().1, None);
        drop(map);
        assert_eq!(owner.join().unwrap().len(), 3);
    });
}

/// Goal: a request to an owner that has gone returns an error. Method: the engine is closed, and the owner's thread has
/// ended with it.
#[test]
fn asking_an_owner_that_has_gone_returns_an_error() {
    to_the_end(|| {
        let engine = Engine::new();
        let (map, owner) = Map::start(&engine);
        put(&map, "a", 1);
        assert!(engine.close(std::time::Duration::from_secs(5)).is_clean());
        assert_eq!(owner.join().unwrap().len(), 1);
        assert_eq!(map.ask(Request::Sum), Err(AnswerError::Dropped));
    });
}
