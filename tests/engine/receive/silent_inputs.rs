//! A merge hears of all that happens to its silent inputs.

use mainspring::error::TryRecvError;
use mainspring::{Engine, Event, Notice, Sender, parts};

use crate::support::channels::{silent_merge, take_turns};
use crate::support::executors::{counter, poll_once, poll_until_asleep};

#[test]
fn merges_that_become_one_still_hear_each_input() {
    let engine = Engine::new();
    let (mut senders, mut all) = silent_merge(&engine, 6);
    for inputs in [5, 100, 7] {
        let (more, other) = silent_merge(&engine, inputs);
        senders.extend(more);
        all = all.merge(other).unwrap();
        take_turns(&mut senders, &mut all, 500);

        for (value, tx) in senders.iter_mut().enumerate() {
            let ((waker, wakes), mut receiving) = (counter(), all.recv_async());
            poll_until_asleep(&mut receiving, &waker);
            let before = wakes.count();
            tx.send(value).unwrap();
            assert_eq!(wakes.count(), before + 1);
            assert!(poll_once(&mut receiving, &waker).is_ready());
        }
    }
}

#[test]
fn a_poll_finds_a_notice_and_a_new_source_of_a_silent_input() {
    let engine = Engine::new();
    let (senders, mut merge) = silent_merge(&engine, 8);
    drop(engine.marker().notify(&senders[3].address(), Notice::new(())).unwrap());
    assert!(matches!(merge.try_recv_event(), Ok(Event::Notice(..))));

    let mut out = engine.outbox();
    let to = out.add(&senders[5].address()).unwrap();
    for value in 0..3 {
        assert_eq!(merge.try_recv(), Err(TryRecvError::Empty));
        out.send(to, value).unwrap();
        assert_eq!(merge.try_recv().unwrap().1, value);
    }
}

#[test]
fn a_poll_finds_the_end_of_silent_inputs() {
    type End = fn(&Engine, &mut Vec<Sender<usize>>);
    let ends: [End; 3] = [
        |_, senders| senders.clear(),
        |engine, _| _ = engine.close(std::time::Duration::ZERO),
        |engine, _| parts::poison(engine),
    ];
    for end in ends {
        let engine = Engine::new();
        let (mut senders, mut merge) = silent_merge(&engine, 8);
        end(&engine, &mut senders);
        assert_eq!(merge.try_recv(), Err(TryRecvError::Closed));
    }
}

/// No run tells of the end of a lane without messages.
#[test]
fn a_poll_finds_that_a_fence_has_closed_a_silent_input() {
    let engine = Engine::new();
    let (unused, rx) = engine.channel();
    let (mut senders, merge) = silent_merge(&engine, 8);
    let mut merge = merge.merge(rx.map_then(|value| value, usize::MAX)).unwrap();
    take_turns(&mut senders, &mut merge, 100);
    assert_eq!(merge.try_recv(), Err(TryRecvError::Empty));
    engine.marker().fence(&[unused.source()]).unwrap().wait().unwrap();
    assert_eq!(merge.try_recv().unwrap().1, usize::MAX);
}

#[test]
fn the_clock_of_a_merge_covers_no_message_of_a_silent_input() {
    let engine = Engine::new();
    let (mut senders, mut merge) = silent_merge(&engine, 8);
    let number = senders[2].send_stamped(0).unwrap();
    assert_eq!(merge.caught_up_to().get(), number.get() - 1);
    assert_eq!(merge.try_recv_event(), Ok(Event::Message(number, 0)));
    assert_eq!(merge.caught_up_to(), number);
}
