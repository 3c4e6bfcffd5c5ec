//! Replies: a wait for an answer ends with the answer, with a dropped reply, and with the engine; either end may be
//! dropped while the other is at work.

use loom::sync::Arc;
use loom::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use loom::thread;
use mainspring::{Answer, AnswerError, Engine, Seq, TryAnswerError, parts};

use crate::harness::{models, must_reach, reach};
use crate::marks::by_hand;
use crate::promises::engine;
use crate::tasks::{ThreadWaker, block_on, poll};

models! {
    a_wait_ends_with_the_answer, 3, 20;
    a_wait_ends_with_an_answer_of_another_pass, 2, 7000;
    a_task_wakes_for_the_answer, 3, 3;
    a_wait_ends_with_a_dropped_reply, 3, 20;
    a_wait_for_an_answer_ends_with_the_engine, 6, 500;
    a_task_wakes_for_an_answer_of_a_pass, 2, 100;
    the_wait_of_a_task_ends_with_the_engine, 3, 20;
    another_waiter_passes_the_end_on, 3, 100;
    an_answer_leaves_its_seat_while_the_engine_ends, 3, 50;
    a_reply_wakes_for_the_end_of_its_answer, 3, 10;
    an_answer_races_with_the_end, 3, 400;
    an_answer_races_with_a_cancelled_wait, 3, 4;
    a_reader_of_the_clock_finds_the_answer, 3, 6;
    an_answer_is_below_later_messages, 2, 600;
}

/// A value whose drop is counted.
struct Counted(Arc<AtomicUsize>);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_add(1, Relaxed);
    }
}

/// The answer is numbered at once, or by another thread's pass.
fn a_wait_ends_with_the_answer() {
    let engine = engine(1, 1);
    let (reply, mut answer) = engine.reply();
    let waiter = thread::spawn(move || answer.wait());
    reply.send(7).unwrap();
    assert_eq!(waiter.join().unwrap(), Ok((Seq::new(1), 7)));
}

/// Passes by hand: the answer is submitted, a pass comes before or after.
fn a_wait_ends_with_an_answer_of_another_pass() {
    must_reach(&["numbered by the passer"]);
    let engine = by_hand();
    let (reply, mut answer) = engine.reply();
    let waiter = thread::spawn(move || answer.wait());
    let passer = thread::spawn({
        let engine = engine.clone();
        move || {
            if engine.pass() {
                reach("numbered by the passer");
            }
        }
    });
    reply.send(7).unwrap();
    passer.join().unwrap();
    engine.pass();
    assert_eq!(waiter.join().unwrap(), Ok((Seq::new(1), 7)));
}

fn a_task_wakes_for_the_answer() {
    must_reach(&["slept"]);
    let engine = engine(1, 1);
    let (reply, answer) = engine.reply();
    let waiter = thread::spawn(move || block_on(answer));
    reply.send(7).unwrap();
    assert_eq!(waiter.join().unwrap(), Ok((Seq::new(1), 7)));
}

fn a_wait_ends_with_a_dropped_reply() {
    let engine = engine(1, 1);
    let (reply, mut answer) = engine.reply::<u8>();
    let waiter = thread::spawn(move || answer.wait());
    drop(reply);
    assert_eq!(waiter.join().unwrap(), Err(AnswerError::Dropped));
}

/// No answer comes, and the reply is kept.
fn a_wait_for_an_answer_ends_with_the_engine() {
    let engine = engine(1, 1);
    let (reply, mut answer) = engine.reply::<u8>();
    let waiter = thread::spawn(move || answer.wait());
    parts::poison(&engine);
    assert_eq!(waiter.join().unwrap(), Err(AnswerError::Closed));
    assert!(reply.is_closed());
}

/// The task waits for the reply first, and then for its mark.
fn a_task_wakes_for_an_answer_of_a_pass() {
    must_reach(&["slept"]);
    let engine = by_hand();
    let (reply, answer) = engine.reply();
    let waiter = thread::spawn(move || block_on(answer));
    reply.send(7).unwrap();
    engine.pass();
    assert_eq!(waiter.join().unwrap(), Ok((Seq::new(1), 7)));
}

fn the_wait_of_a_task_ends_with_the_engine() {
    must_reach(&["slept"]);
    let engine = engine(1, 1);
    let (_reply, answer) = engine.reply::<u8>();
    let waiter = thread::spawn(move || block_on(answer));
    parts::poison(&engine);
    assert_eq!(waiter.join().unwrap(), Err(AnswerError::Closed));
}

/// A waiter for the clock leaves their common list while the engine ends, and wakes the others in its place.
fn another_waiter_passes_the_end_on() {
    let engine = engine(1, 1);
    let (mut reply, _answer) = engine.reply::<u8>();
    let clock = engine.clock();
    let mut reached = Box::pin(async move { clock.reached(Seq::new(9)).await });
    assert!(poll(&mut reached, &ThreadWaker::new()).is_pending());
    let waiter = thread::spawn(move || {
        drop(reached);
        block_on(reply.closed());
    });
    parts::poison(&engine);
    waiter.join().unwrap();
}

/// The end has to reach the second answer, whether it sits in the seat of the first or comes too late for it.
fn an_answer_leaves_its_seat_while_the_engine_ends() {
    must_reach(&["slept"]);
    let engine = engine(1, 1);
    let [(reply, mut first), (_reply, second)] = [(); 2].map(|()| engine.reply::<u8>());
    assert!(poll(&mut first, &ThreadWaker::new()).is_pending());
    let waiter = thread::spawn(move || {
        drop((first, reply));
        block_on(second)
    });
    parts::poison(&engine);
    assert_eq!(waiter.join().unwrap(), Err(AnswerError::Closed));
}

fn a_reply_wakes_for_the_end_of_its_answer() {
    must_reach(&["slept"]);
    let engine = engine(1, 1);
    let (mut reply, answer) = engine.reply::<u8>();
    let service = thread::spawn(move || block_on(reply.closed()));
    drop(answer);
    service.join().unwrap();
}

/// The answer has its number, or goes back, or is dropped with the waiting end; once.
fn an_answer_races_with_the_end() {
    must_reach(&["answered", "came back"]);
    let engine = engine(1, 1);
    let drops = Arc::new(AtomicUsize::new(0));
    let (reply, mut answer) = engine.reply();
    let value = Counted(drops.clone());
    let answerer = thread::spawn(move || reply.send(value));
    parts::poison(&engine);
    let heard = answer.wait();
    let said = answerer.join().unwrap();
    match (&said, &heard) {
        (Ok(()), Ok((seq, _))) => {
            reach("answered");
            assert_eq!(*seq, Seq::new(1));
        }
        (Err(_), Err(AnswerError::Closed)) => reach("came back"),
        _ => panic!("the ends disagree"),
    }
    assert_eq!(drops.load(Relaxed), 0);
    drop((said, heard, answer));
    assert_eq!(drops.load(Relaxed), 1);
}

fn an_answer_races_with_a_cancelled_wait() {
    must_reach(&["came back", "dropped unread"]);
    let engine = engine(1, 1);
    let drops = Arc::new(AtomicUsize::new(0));
    let (reply, answer) = engine.reply();
    let value = Counted(drops.clone());
    let answerer = thread::spawn(move || reply.send(value));
    drop(answer);
    match answerer.join().unwrap() {
        Ok(()) => reach("dropped unread"),
        Err(error) => {
            reach("came back");
            assert_eq!(drops.load(Relaxed), 0);
            drop(error);
        }
    }
    assert_eq!(drops.load(Relaxed), 1);
}

/// The answer is numbered at once, without a pass.
fn a_reader_of_the_clock_finds_the_answer() {
    must_reach(&["the clock covers it"]);
    let engine = engine(1, 1);
    let (reply, mut answer): (_, Answer<u8>) = engine.reply();
    let reader = thread::spawn({
        let clock = engine.clock();
        move || {
            let covers = clock.now() >= Seq::new(1);
            match answer.try_take() {
                Ok(taken) => {
                    assert_eq!(taken, (Seq::new(1), 7));
                    if covers {
                        reach("the clock covers it");
                    }
                }
                Err(error) => {
                    assert!(!covers, "it was not there");
                    assert_eq!(error, TryAnswerError::Empty);
                }
            }
            answer
        }
    });
    reply.send(7).unwrap();
    let _answer = reader.join().unwrap();
}

/// The answering thread sends a message; another passes meanwhile.
fn an_answer_is_below_later_messages() {
    let engine: Engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let (reply, mut answer) = engine.reply();
    let answerer = thread::spawn(move || {
        reply.send(7).unwrap();
        tx.send(8).unwrap();
        tx
    });
    let (answered, _) = answer.wait().unwrap();
    assert!(answered < rx.recv().unwrap().0);
    answerer.join().unwrap();
}
