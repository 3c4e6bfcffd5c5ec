//! The membership example: two members on the loopback interface find each other, and one leaves.

#[expect(dead_code, reason = "`main` and what it needs")]
#[path = "../plain/membership.rs"]
mod example;

use std::cell::Cell;
use std::sync::mpsc::channel;
use std::thread;

use crate::support::to_the_end;

/// Goal: members find each other over UDP, and each hears when the other leaves. Method: a thread each; the second
/// leaves as soon as it has joined, and the first when it has heard that.
#[test]
fn members_find_each_other() {
    to_the_end(|| {
        let any = || "127.0.0.1:0".parse().unwrap();
        let (tell, told) = channel();
        let first = thread::spawn(move || {
            let has_left = Cell::new(false);
            let tell = |line: &str| {
                has_left.set(has_left.get() || line.ends_with("has left"));
                tell.send(line.to_owned()).unwrap();
            };
            example::run(any(), &[], tell, || has_left.get())
        });
        let line = told.recv().unwrap();
        let address = line.strip_prefix("listening on ").unwrap().parse().unwrap();
        let has_joined = Cell::new(false);
        let tell = |line: &str| has_joined.set(has_joined.get() || line == "joined");
        example::run(any(), &[address], tell, || has_joined.get()).unwrap();
        first.join().unwrap().unwrap();
        let lines: Vec<_> = told.into_iter().collect();
        assert!(lines.iter().any(|line| line.ends_with("is there")), "{lines:?}");
        assert!(lines.iter().any(|line| line.ends_with("has left")), "{lines:?}");
    });
}
