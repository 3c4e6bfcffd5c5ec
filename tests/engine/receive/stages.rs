//! Stages: receivers that say themselves what they have handled, and what happens behind one that ends too early.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread;

use mainspring::error::HandledError;
use mainspring::{
    Engine, Event, Notice, Progress, Receiver, RecvError, Seq, StageEnded, TryRecvError,
};
use smol::stream::StreamExt;

use crate::support::executors::{block_on, counter, poll_until_asleep};
use crate::support::{by_hand, engines, seq, to_the_end, until_kicked_since};

/// Takes the notice that ends a receiver behind a stage, and what follows.
fn ended<T: Send + 'static>(receiver: &mut Receiver<T>) -> StageEnded {
    assert_eq!(receiver.recv().err(), Some(RecvError::Notice));
    let Ok(Event::Notice(_, notice)) = receiver.recv_event() else { panic!("no notice") };
    assert_eq!(receiver.recv().err(), Some(RecvError::Closed));
    assert!(matches!(receiver.recv_event(), Err(RecvError::Closed)));
    assert!(matches!(receiver.try_recv(), Err(TryRecvError::Closed)));
    assert!(receiver.is_closed());
    notice.get::<StageEnded>().unwrap().clone()
}

/// Goal: events count as handled when the stage says so, and not when it has taken them. Method: a journal that syncs
/// once a batch, beside a fast feed, on each drive.
#[test]
fn a_batch_counts_after_its_sync() {
    for engine in engines() {
        to_the_end(move || {
            let events = engine.group::<u64>();
            let (mut journal, mut desk) = (events.subscribe(), events.subscribe());
            desk.behind(&[journal.stage()]).unwrap();
            let synced = Arc::new(AtomicU64::new(0));
            let mut feed = events.broadcaster();
            drop(events);
            let journaling = thread::spawn({
                let synced = synced.clone();
                move || {
                    let mut last = Seq::ZERO;
                    while journal.handle_batch(1024, |seq, _| last = seq).is_ok() {
                        thread::yield_now();
                        synced.store(last.get(), SeqCst);
                        journal.handled(last);
                    }
                }
            });
            let feeding = thread::spawn(move || (0..5000).for_each(|n| feed.send(n).unwrap()));
            let mut received = 0;
            for (seq, _) in desk.messages() {
                assert!(synced.load(SeqCst) >= seq.get(), "{seq} was not synced");
                received += 1;
            }
            assert_eq!(received, 5000);
            assert_eq!(desk.recv_event(), Err(RecvError::Closed), "the journal has handled all");
            feeding.join().unwrap();
            journaling.join().unwrap();
        });
    }
}

/// Goal: what is behind a stage that has died stays behind it, and is told. Method: the journal panics at event 3.
#[test]
fn what_is_behind_a_dead_stage_ends() {
    to_the_end(|| {
        let engine = Engine::new();
        let events = engine.group::<u32>();
        let mut journal = engine.options().name("journal").receiver().unwrap();
        events.join(&journal.address()).unwrap();
        let mut desk = events.subscribe();
        desk.behind(&[journal.stage()]).unwrap();
        let mut feed = events.broadcaster();
        feed.send_batch(1..=10).unwrap();
        thread::spawn(move || {
            while let Ok((seq, event)) = journal.recv() {
                assert!(event < 3, "as planned");
                journal.handled(seq);
            }
        })
        .join()
        .unwrap_err();
        let acted: Vec<_> = desk.messages().map(|(_, event)| event).collect();
        assert_eq!(acted, [1, 2]);
        let ended = ended(&mut desk);
        assert_eq!((ended.name(), ended.handled()), (Some("journal"), seq(2)));
        let text = "the stage \"journal\" has ended early: it has handled everything up to 2";
        assert_eq!(ended.to_string(), text);
    });
}

/// Goal: a stage that ends while messages could still come has ended early, although it has handled all so far. What it
/// was not given does not pass. Method: the next event comes after its end.
#[test]
fn a_stage_that_leaves_before_the_end_lets_nothing_pass() {
    let engine = by_hand();
    let events = engine.group();
    let (mut journal, mut desk) = (events.subscribe(), events.subscribe());
    desk.behind(&[journal.stage()]).unwrap();
    let mut feed = events.broadcaster();
    feed.send(1).unwrap();
    engine.run_until_idle();
    let (first, _) = journal.try_recv().unwrap();
    journal.handled(first);
    assert_eq!(desk.try_recv(), Ok((first, 1)));
    drop(journal);
    feed.send(2).unwrap();
    engine.run_until_idle();
    assert_eq!(ended(&mut desk).handled(), first);
}

/// Goal: a stage that has caught up with the clock need only say what messages it has handled. Method: it closes after
/// that, and lets the next message pass.
#[test]
fn a_stage_may_catch_up() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut to_journal, mut journal) = engine.channel();
        let (mut to_desk, mut desk) = engine.channel();
        desk.behind(&[journal.stage()]).unwrap();
        let first = to_journal.send_stamped(1).unwrap();
        let second = to_desk.send_stamped(2).unwrap();
        assert_eq!(journal.catch_up(second, |_, _| {}), Ok(1));
        journal.handled(first);
        drop(to_journal);
        assert_eq!(journal.recv(), Err(RecvError::Closed));
        drop(journal);
        to_desk.send(3).unwrap();
        drop(to_desk);
        assert!(desk.messages().map(|(_, n)| n).eq([2, 3]));
        assert_eq!(desk.recv(), Err(RecvError::Closed));
    });
}

/// Goal: a receiver that waits without a message hears of the stage's end. Method: it parks first; then the receiver in
/// front becomes a stage, and goes.
#[test]
fn a_parked_receiver_hears_of_the_end() {
    to_the_end(|| {
        let engine = Engine::new();
        let events = engine.group::<u32>();
        let (mut journal, mut desk) = (events.subscribe(), events.subscribe());
        desk.behind(&[journal.progress()]).unwrap();
        // The pass that lets both join.
        engine.pass();
        let before = mainspring::parts::pass_requests(&engine);
        let waiting = thread::spawn(move || {
            assert_eq!(desk.recv(), Err(RecvError::Notice));
            ended(&mut desk)
        });
        until_kicked_since(&engine, before);
        drop(journal.stage());
        drop(journal);
        assert_eq!(waiting.join().unwrap().name(), None);
    });
}

/// Goal: progress of a dead stage stands still, and waits for more fail. Method: with and without a parked waiter, and
/// as a task.
#[test]
fn waits_for_a_dead_stage_fail() {
    to_the_end(|| {
        let engine = Engine::new();
        let (mut tx, mut journal) = engine.channel();
        let progress = journal.stage();
        let (first, second) = (tx.send_stamped(1).unwrap(), tx.send_stamped(2).unwrap());
        assert_eq!(journal.recv(), Ok((first, 1)));
        journal.handled(first);
        assert_eq!(journal.recv(), Ok((second, 2)));
        assert_eq!(progress.now(), first, "the second is not handled");
        let before = mainspring::parts::pass_requests(&engine);
        let waiting = thread::spawn({
            let progress = progress.clone();
            move || progress.wait_handled(second)
        });
        until_kicked_since(&engine, before);
        drop(journal);
        let ended = Err(HandledError::Ended { handled: first });
        assert_eq!(waiting.join().unwrap(), ended);
        assert_eq!(block_on(progress.wait_handled_async(second)), ended);
        assert_eq!(progress.wait_handled(first), Ok(first));
        assert_eq!((progress.now(), progress.handled()), (first, first));
    });
}

/// Goal: a stage that has handled all that it will ever get holds back no other, like any receiver.
#[test]
fn a_stage_that_is_done_lets_all_pass() {
    let engine = by_hand();
    let (mut tx, mut journal) = engine.channel();
    let (mut tx2, mut desk) = engine.channel();
    desk.behind(&[journal.stage()]).unwrap();
    tx.send(1).unwrap();
    drop(tx);
    engine.run_until_idle();
    let (first, _) = journal.try_recv().unwrap();
    assert_eq!(journal.try_recv(), Err(TryRecvError::Closed));
    journal.handled(first);
    drop(journal);
    tx2.send(2).unwrap();
    engine.run_until_idle();
    assert_eq!(desk.try_recv().unwrap().1, 2);
}

/// Goal: a declaration counts for what was received, and not for what comes later; it never falls. Notices and the
/// clock need none.
#[test]
fn only_what_was_received_can_be_declared() {
    let engine = by_hand();
    let (mut tx, mut stage) = engine.channel();
    let progress = stage.stage();
    tx.send_batch([1, 2]).unwrap();
    engine.run_until_idle();
    stage.handled(Seq::MAX);
    assert_eq!(progress.now(), seq(0));
    assert_eq!(stage.try_recv(), Ok((seq(1), 1)));
    stage.handled(Seq::MAX);
    assert_eq!(progress.now(), seq(1));
    assert_eq!(stage.try_recv(), Ok((seq(2), 2)));
    stage.handled(seq(1));
    assert_eq!(stage.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(progress.now(), seq(1), "2 is not declared, though more was asked for");
    stage.handled(seq(2));
    assert_eq!(progress.now(), seq(2));
    let mut ticket = engine.notify(&stage.address(), Notice::new(())).unwrap();
    engine.run_until_idle();
    let noticed = ticket.wait().unwrap();
    assert!(matches!(stage.try_recv_event(), Ok(Event::Notice(at, _)) if at == noticed));
    assert_eq!(stage.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(progress.now(), noticed);
}

/// Goal: of two stages in front, the living one still counts, up to where the dead one ended.
#[test]
fn a_living_stage_beside_a_dead_one_counts() {
    let engine = by_hand();
    let events = engine.group();
    let (mut journal, mut replica) = (events.subscribe(), events.subscribe());
    let mut desk = events.subscribe();
    desk.behind(&[journal.stage(), replica.stage()]).unwrap();
    events.broadcaster().send_batch([1, 2, 3]).unwrap();
    engine.run_until_idle();
    let handle = |stage: &mut Receiver<i32>, count| {
        for _ in 0..count {
            let (seq, _) = stage.try_recv().unwrap();
            stage.handled(seq);
        }
    };
    handle(&mut journal, 2);
    handle(&mut replica, 1);
    drop(journal);
    assert_eq!(desk.try_recv().unwrap().1, 1);
    assert_eq!(desk.try_recv(), Err(TryRecvError::Empty));
    handle(&mut replica, 2);
    assert_eq!(desk.try_recv().unwrap().1, 2);
    assert_eq!(ended(&mut desk).handled(), seq(2));
}

/// Goal: a chain ends as a whole: a stage that a dead stage has ended has handled no more than that.
#[test]
fn a_chain_of_stages_ends_together() {
    let engine = by_hand();
    let events = engine.group();
    let (mut journal, mut risk, mut desk) =
        (events.subscribe(), events.subscribe(), events.subscribe());
    risk.behind(&[journal.stage()]).unwrap();
    desk.behind(&[risk.stage()]).unwrap();
    events.broadcaster().send_batch([1, 2]).unwrap();
    engine.run_until_idle();
    let (first, _) = journal.try_recv().unwrap();
    journal.handled(first);
    drop(journal);
    assert_eq!(risk.try_recv(), Ok((first, 1)));
    assert_eq!(ended(&mut risk).handled(), first);
    risk.handled(first);
    drop(risk);
    assert_eq!(desk.try_recv(), Ok((first, 1)));
    assert_eq!(ended(&mut desk).handled(), first);
}

/// Goal: streams, merges and `catch_up` end behind a dead stage, too, and the rest of a merge goes on.
#[test]
fn every_way_of_receiving_ends() {
    to_the_end(|| {
        let engine = Engine::new();
        let events = engine.group::<u32>();
        let mut journal = events.subscribe();
        let stage = journal.stage();
        let behind = |stage: &Progress| {
            let mut desk = events.subscribe();
            desk.behind(std::slice::from_ref(stage)).unwrap();
            desk
        };
        let (stream, merged, mut meeting) = (behind(&stage), behind(&stage), behind(&stage));
        let (mut quotes, feed) = engine.channel::<u32>();
        let mut merge = merged.map(|n| n).merge(feed).unwrap();
        let last = events.broadcaster().send_stamped(1).unwrap();
        drop(journal);
        assert_eq!(block_on(stream.count()), 0);
        assert_eq!(meeting.catch_up(last, |_, _| panic!("not handled")), Err(RecvError::Notice));
        let quoted = quotes.send_stamped(2).unwrap();
        drop(quotes);
        let mut got = Vec::new();
        loop {
            match merge.recv_event() {
                Ok(Event::Message(seq, value)) => got.push((seq, value)),
                Ok(Event::Notice(_, notice)) => assert!(notice.is::<StageEnded>()),
                Ok(_) => {}
                Err(error) => break assert_eq!(error, RecvError::Closed),
            }
        }
        assert_eq!(got, [(quoted, 2)]);
    });
}

#[test]
fn an_idle_receiver_hears_of_an_early_end_when_the_others_have_come_as_far() {
    let engine = Engine::new();
    let ((mut to_stage, mut stage), (mut to_other, mut other)) =
        (engine.channel(), engine.channel());
    let mut rx = engine.receiver::<u64>();
    rx.behind(&[stage.stage(), other.progress()]).unwrap();
    to_other.send_stamped(1).unwrap();
    to_stage.send_stamped(2).unwrap();
    let (number, _) = stage.recv().unwrap();
    stage.handled(number);
    drop(stage);

    let ((waker, wakes), mut receiving) = (counter(), rx.recv_async());
    poll_until_asleep(&mut receiving, &waker);
    let before = wakes.count();
    assert_eq!(other.handle_batch(1, |_, _| ()), Ok(1));
    assert!(wakes.count() > before);
    assert_eq!(block_on(receiving), Err(RecvError::Notice));
}
