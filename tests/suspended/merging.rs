//! O6 beside a suspended thread: the receiver of a merge stops no plain send, and a send behind a place stops no
//! receiver.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use mainspring::parts::hold_shard_and_stop;
use mainspring::{Address, Broadcaster, Engine, Merge, Sender, SharedSender};

use crate::calls::poll_once;
use crate::stepping::{self, Place, suspend};
use crate::suspend_throughout;

/// A thread that is not stopped takes microseconds.
const PATIENCE: Duration = Duration::from_secs(30);

/// A message of the suspended thread, which has no order with the others.
const OF_SUSPENDED: u64 = u64::MAX;

/// The senders of a merge. They send the values 0, 1, 2, and so on.
struct Senders {
    own: Sender<u64>,
    shared: SharedSender<u64>,
    /// A broadcaster can take the lock of its group, which a member takes, too. So it only sends before the suspension.
    all: Broadcaster<u64>,
    next: u64,
}

impl Senders {
    fn new() -> (Self, Merge<u64>, Address<u64>) {
        let engine = Engine::new();
        let ((own, own_rx), (shared, shared_rx)) = (engine.channel(), engine.channel());
        let (group, address) = (engine.group(), own_rx.address());
        let merge = Merge::new([own_rx, shared_rx, group.subscribe()]).unwrap();
        (
            Self { own, shared: shared.into_shared(), all: group.broadcaster(), next: 0 },
            merge,
            address,
        )
    }

    fn send_in_each_form(&mut self) {
        let Self { own, shared, next, .. } = self;
        let mut value = || std::mem::replace(next, *next + 1);
        shared.send(value()).unwrap();
        own.send(value()).unwrap();
        shared.try_send(value()).unwrap();
        own.send_timeout(value(), Duration::ZERO).unwrap();
        assert!(is_prompt(shared.send_async(value())) && is_prompt(own.send_async(value())));
        shared.send_batch([value(), value()]).unwrap();
        own.send_batch([value(), value()]).unwrap();
        own.reserve().unwrap().send(value()).unwrap();
    }
}

/// Whether a future is ready at once, or after the yield that its thread's budget asks for now and then.
fn is_prompt(mut future: impl Future + Unpin) -> bool {
    poll_once(&mut future) || poll_once(&mut future)
}

/// Runs work on a new thread. Ends the process if that is stopped: the threads cannot be joined then.
fn goes_on(what: &str, place: Place, work: impl FnOnce() + Send) {
    let (done, is_done) = mpsc::channel();
    thread::scope(|threads| {
        threads.spawn(move || (work(), done.send(())));
        if is_done.recv_timeout(PATIENCE) == Err(mpsc::RecvTimeoutError::Timeout) {
            eprintln!("{place:?}: {what} is stopped");
            std::process::exit(1);
        }
    });
}

fn values(merge: &mut Merge<u64>) -> impl Iterator<Item = u64> {
    std::iter::from_fn(|| merge.try_recv().ok()).map(|it| it.1).filter(|&it| it != OF_SUSPENDED)
}

#[test]
fn a_suspended_merge_stops_no_plain_send() {
    let _stepping = stepping::install();
    for (rounds, has_places) in [(1, false), (1, true), (6, false), (6, true)] {
        let count = suspend_throughout(|place| {
            let (mut senders, mut merge, address) = Senders::new();
            senders.all.send(0).unwrap();
            senders.next = 1;
            // After several rounds, the lanes are open.
            (0..rounds).for_each(|_| senders.send_in_each_form());
            let mut received = Vec::from_iter(values(&mut merge));
            match has_places {
                true => _ = hold_shard_and_stop(&address, || senders.send_in_each_form()),
                false => senders.send_in_each_form(),
            }

            let mut receive = || received.extend(values(&mut merge).take(1));
            let was_suspended = suspend(place, &mut receive, || {
                goes_on("a send", place, || senders.send_in_each_form());
            });
            received.extend(values(&mut merge));
            assert_eq!(received, Vec::from_iter(0..senders.next), "{place:?}");
            was_suspended
        });
        println!("a merge after {rounds} rounds, with places: {has_places}: {count} suspensions");
        assert!(count > 0, "the call was never suspended");
    }
}

#[test]
fn a_suspended_send_behind_a_place_stops_neither_the_merge_nor_its_order() {
    let _stepping = stepping::install();
    let count = suspend_throughout(|place| {
        let (mut senders, mut merge, address) = Senders::new();
        let mut suspended = senders.own.new_lane();
        suspended.send_batch([OF_SUSPENDED; 2]).unwrap();
        hold_shard_and_stop(&address, || senders.send_in_each_form());
        // With three messages that have no numbers, the call leaves its place without a pause.
        suspended.send_batch([OF_SUSPENDED; 2]).unwrap();

        let mut received = Vec::new();
        let others = || {
            for _ in 0..2 {
                senders.send_in_each_form();
                received.extend(values(&mut merge));
            }
        };
        let mut send = || suspended.send(OF_SUSPENDED).unwrap();
        let was_suspended = suspend(place, &mut send, || goes_on("the merge", place, others));
        assert_eq!(received, Vec::from_iter(0..senders.next), "{place:?}");
        was_suspended
    });
    println!("a send behind a place: {count} suspensions");
    assert!(count > 0, "the call was never suspended");
}
