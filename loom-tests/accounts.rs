//! Where something ends, each accepted message is received or reported, and each wait learns what became of it.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use loom::thread;
use mainspring::parts::pass_each_shard;
use mainspring::{Drive, Engine, HandledError, Receiver, Stamping};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;
use crate::shards::stamp_by_pass;
use crate::shutdown::{LONG, by_hand};
use crate::tasks::block_on;

models! {
    a_stamped_value_is_unread_or_comes_back, 2, 30;
    a_stamped_send_hides_no_earlier_value_from_into_unread, 2, 30;
    a_close_counts_what_a_leaving_receiver_drops, 2, 2000;
    a_close_counts_the_broadcast_for_a_new_member, 2, 400;
    a_join_beside_the_last_source_fails_or_has_joined, 3, 100;
    a_join_beside_a_receiver_that_closes_and_goes_fails, 2, 20;
    a_refused_join_blocks_no_broadcaster, 2, 20;
    a_leave_beside_a_pass_goes_by_the_sends, 2, 100;
    a_wait_for_a_job_ends_when_it_is_done, 2, 80;
    a_wait_for_a_job_fails_when_its_worker_ends, 2, 25;
    a_wait_learns_of_a_job_that_is_taken_meanwhile, 2, 25;
    a_wait_fails_for_what_a_removed_member_passes_over, 2, 40;
    a_close_wakes_for_the_last_message_of_a_sender, 2, 300;
    a_close_wakes_for_the_last_broadcast, 2, 100;
    a_close_wakes_for_the_last_message_of_a_shared_receiver, 2, 70;
    a_close_wakes_for_a_handled_message, 2, 30;
    a_close_wakes_for_a_removal, 2, 200;
}

fn received(rx: &mut Receiver<u64>) -> Vec<u64> {
    std::iter::from_fn(|| rx.try_recv().ok()).map(|(_, value)| value).collect()
}

/// Polls a stamped send once, which publishes its value. Returns whether it has succeeded, if that is decided.
fn poll_once(stamping: &mut Stamping<'_, u64>) -> Poll<bool> {
    Pin::new(stamping).poll(&mut Context::from_waker(Waker::noop())).map(|sent| sent.is_ok())
}

/// The pass can assign the number just after the receiver has left the value in its lane.
fn a_stamped_value_is_unread_or_comes_back() {
    must_reach(&["unread", "returned"]);
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    engine.run_until_idle();
    let mut stamping = tx.send_stamped_async(1);
    assert!(poll_once(&mut stamping).is_pending());

    let leaver = thread::spawn(move || rx.into_unread());
    engine.pass();
    let is_unread = leaver.join().unwrap() == [1];
    reach(if is_unread { "unread" } else { "returned" });
    assert_eq!(block_on(stamping).is_ok(), is_unread);
}

fn a_stamped_send_hides_no_earlier_value_from_into_unread() {
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    engine.run_until_idle();
    tx.send(1).unwrap();

    let leaver = thread::spawn(move || rx.into_unread());
    let mut stamping = tx.send_stamped_async(2);
    assert_ne!(poll_once(&mut stamping), Poll::Ready(true));
    assert_eq!(leaver.join().unwrap(), [1]);
}

fn a_close_counts_what_a_leaving_receiver_drops() {
    let engine = by_hand();
    let (mut tx, rx) = engine.channel();
    engine.run_until_idle();

    let leaver = thread::spawn(move || drop(rx));
    let is_sent = tx.send(1_u64).is_ok();
    let report = engine.close(Duration::ZERO);
    assert_eq!(report.is_clean(), !is_sent, "{report}");
    leaver.join().unwrap();
}

fn a_close_counts_the_broadcast_for_a_new_member() {
    must_reach(&["sent", "refused"]);
    let engine = by_hand();
    let (rx, room) = (engine.receiver::<u64>(), engine.group());
    let (mut speaker, address) = (room.broadcaster(), rx.address());
    engine.run_until_idle();

    let joiner =
        thread::spawn(move || (room.join(&address).is_ok() && speaker.send(7).is_ok(), speaker));
    let report = engine.close(Duration::ZERO);
    let (is_sent, _speaker) = joiner.join().unwrap();
    reach(if is_sent { "sent" } else { "refused" });
    assert!(!(is_sent && report.is_clean()));
}

fn a_join_beside_the_last_source_fails_or_has_joined() {
    must_reach(&["joined", "refused"]);
    let engine = by_hand();
    let ((tx, mut rx), room) = (engine.channel::<u64>(), engine.group());
    let mut speaker = room.broadcaster();
    engine.run_until_idle();
    drop(tx);

    let driver = engine.clone();
    let ender = thread::spawn(move || (driver.pass(), driver));
    let has_joined = room.join(&rx.address()).is_ok();
    ender.join().unwrap();
    reach(if has_joined { "joined" } else { "refused" });

    speaker.send(7).unwrap();
    engine.run_until_idle();
    assert_eq!(rx.try_recv().is_ok(), has_joined);
}

/// A member has the broadcaster as a source. So a receiver that closes has not joined.
fn a_join_beside_a_receiver_that_closes_and_goes_fails() {
    let engine = by_hand();
    let ((tx, rx), room) = (engine.channel::<u64>(), engine.group());
    let (_speaker, address) = (room.broadcaster(), rx.address());
    engine.run_until_idle();
    drop(tx);

    let joiner = thread::spawn(move || (room.join(&address).is_ok(), room, address));
    engine.pass();
    let has_closed = rx.is_closed();
    drop(rx);
    assert!(!(joiner.join().unwrap().0 && has_closed));
}

fn a_refused_join_blocks_no_broadcaster() {
    let engine = Engine::builder().capacity(1).drive(Drive::manual(|| {})).build().unwrap();
    let ((tx, rx), room) = (engine.channel::<u64>(), engine.group());
    let mut speaker = room.broadcaster();
    speaker.send(1).unwrap();
    engine.run_until_idle();
    drop(tx);

    let address = rx.address();
    let joiner = thread::spawn(move || (room.join(&address).is_ok(), room, address));
    engine.pass();
    if rx.is_closed() {
        speaker.send(2).unwrap();
    }
    joiner.join().unwrap();
}

fn a_leave_beside_a_pass_goes_by_the_sends() {
    let engine = by_hand();
    let room = engine.group();
    let (mut member, mut speaker) = (room.subscribe(), room.broadcaster());
    engine.run_until_idle();

    let driver = engine.clone();
    let passer = thread::spawn(move || (pass_each_shard(&driver), driver));
    speaker.send(1).unwrap();
    assert!(room.leave(&member.address()));
    speaker.send(2).unwrap();
    passer.join().unwrap();

    engine.run_until_idle();
    assert_eq!(received(&mut member), [1]);
}

fn a_wait_for_a_job_ends_when_it_is_done() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let (progress, seq) = (rx.progress(), stamp_by_pass(&mut tx, 1_u64));
    let (busy, is_done) = (rx.into_shared(), Arc::new(AtomicBool::new(false)));
    let (idle, done) = (busy.clone(), is_done.clone());

    let worker = thread::spawn(move || {
        busy.try_recv().unwrap();
        idle.try_recv().unwrap_err();
        done.store(true, Ordering::Relaxed);
        busy.try_recv().unwrap_err();
        (busy, idle)
    });
    assert_eq!(progress.wait_handled(seq), Ok(seq));
    assert!(is_done.load(Ordering::Relaxed));
    worker.join().unwrap();
}

/// The other worker does not ask, so the progress never reaches the job.
fn a_wait_for_a_job_fails_when_its_worker_ends() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let (progress, seq) = (rx.progress(), stamp_by_pass(&mut tx, 1_u64));
    let other = rx.into_shared();
    let dying = other.clone();
    dying.try_recv().unwrap();

    let worker = thread::spawn(move || drop(dying));
    assert!(matches!(progress.wait_handled(seq), Err(HandledError::Ended { .. })));
    worker.join().unwrap();
}

/// Only the list of jobs tells the waiter that its message has left the lane.
fn a_wait_learns_of_a_job_that_is_taken_meanwhile() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let (progress, seq) = (rx.progress(), stamp_by_pass(&mut tx, 1_u64));
    let other = rx.into_shared();
    let dying = other.clone();

    let worker = thread::spawn(move || dying.try_recv().unwrap());
    assert!(matches!(progress.wait_handled(seq), Err(HandledError::Ended { .. })));
    worker.join().unwrap();
}

fn a_wait_fails_for_what_a_removed_member_passes_over() {
    let engine = by_hand();
    let room = engine.group();
    let (mut member, mut speaker) = (room.subscribe(), room.broadcaster());
    let progress = member.progress();
    speaker.send(1_u64).unwrap();
    engine.run_until_idle();
    assert!(room.remove(&member.address()));

    let reader = thread::spawn(move || (member.try_recv().unwrap_err(), member));
    assert!(matches!(progress.wait_handled(1.into()), Err(HandledError::Ended { .. })));
    reader.join().unwrap();
}

/// Closes the engine beside `work`. That returns its handles, since their drop would wake the close, too.
fn close_beside<R: Send + 'static>(engine: &Engine, work: impl FnOnce() -> R + Send + 'static) {
    engine.run_until_idle();
    let worker = thread::spawn(work);
    assert!(engine.close(LONG).is_clean());
    worker.join().unwrap();
}

fn a_close_wakes_for_the_last_message_of_a_sender() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    tx.send(1_u64).unwrap();
    close_beside(&engine, move || (rx.try_recv().unwrap(), rx));
}

fn a_close_wakes_for_the_last_broadcast() {
    let engine = engine(2, 2);
    let room = engine.group();
    let (mut member, mut speaker) = (room.subscribe(), room.broadcaster());
    speaker.send(1_u64).unwrap();
    close_beside(&engine, move || (member.try_recv().unwrap(), member));
}

fn a_close_wakes_for_the_last_message_of_a_shared_receiver() {
    let engine = engine(2, 2);
    let (mut tx, rx) = engine.channel();
    let rx = rx.into_shared();
    tx.send_batch([1_u64, 2]).unwrap();
    rx.try_recv().unwrap();
    close_beside(&engine, move || (rx.try_recv().unwrap(), rx));
}

fn a_close_wakes_for_a_handled_message() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let _progress = rx.stage();
    tx.send(1_u64).unwrap();
    let (seq, _) = rx.try_recv().unwrap();
    close_beside(&engine, move || (rx.handled(seq), rx));
}

fn a_close_wakes_for_a_removal() {
    let engine = engine(2, 2);
    let room = engine.group();
    let (member, mut speaker) = (room.subscribe(), room.broadcaster());
    speaker.send(1_u64).unwrap();
    close_beside(&engine, move || (room.remove(&member.address()), member));
}
