//! Several shards on one clock: their floors, shards that become one, gates over two of them, and the sweeper.

use loom::thread;
use mainspring::parts::WithInbox;
use mainspring::parts::{idle_at_once, send_with_pass};
use mainspring::{Engine, Event, Notice, Receiver, Sender, Seq};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    a_clock_of_another_shard_passes_no_message, 2, 100;
    a_floor_covers_the_runs_of_earlier_passes, 2, 30;
    a_kept_floor_covers_its_runs, 2, 100;
    a_wait_to_catch_up_ends_when_the_floor_is_lifted, 2, 100;
    a_broadcast_reaches_inboxes_of_two_shards, 2, 100;
    a_message_is_found_while_its_shard_is_absorbed, 2, 100;
    a_parked_receiver_wakes_while_its_shard_is_absorbed, 2, 60;
    notices_keep_their_order_while_their_shard_is_absorbed, 2, 100;
    a_notice_and_a_run_come_in_the_order_of_their_numbers, 2, 100;
    a_notice_is_merged_with_a_step, 2, 100;
    a_callback_of_a_pass_runs_beside_another, 2, 100;
    a_gate_over_two_shards_comes_after_both, 2, 20;
    a_waiter_learns_of_a_message_that_is_not_read, 2, 100;
    a_waiter_learns_of_a_source_that_is_being_listed, 2, 100;
    a_source_that_the_sweeper_forgets_is_numbered, 2, 100;
    two_waiters_of_the_clock_wake, 2, 100;
    a_stamped_send_wakes_after_a_step, 2, 100;
}

/// A channel whose first message was received. So the lane's wake-up flag is clear.
pub(crate) fn used_channel(engine: &Engine) -> (Sender<u64>, Receiver<u64>) {
    let (mut tx, mut rx) = engine.channel();
    tx.send(0).unwrap();
    rx.recv().unwrap();
    (tx, rx)
}

/// As `send_stamped`, but a pass assigns the number and hands the message out. `own_numbers.rs` has the other way.
pub(crate) fn stamp_by_pass<T: Send + 'static>(tx: &mut Sender<T>, value: T) -> Seq {
    assert!(send_with_pass(tx, value).is_ok());
    tx.stamped().unwrap()
}

/// A sender's pass claims a number, and a mark moves the clock beyond it, before the run is in the inbox.
fn a_clock_of_another_shard_passes_no_message() {
    must_reach(&["the message is in flight"]);
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel();
    let progress = rx.progress();
    let sender = thread::spawn(move || (stamp_by_pass(&mut tx, 1), tx));
    let mark = engine.marker().mark().unwrap();
    let (handled, received) = (progress.now(), rx.caught_up_to());
    let (seq, _tx) = sender.join().unwrap();
    assert!(handled < seq && received < seq, "{handled} and {received} pass over {seq}");
    if seq < mark {
        reach("the message is in flight");
    }
}

/// The receiver reads the floor of a second pass, which stands at the number of the first.
fn a_floor_covers_the_runs_of_earlier_passes() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let sender = thread::spawn(move || ([1, 2].map(|value| stamp_by_pass(&mut tx, value)), tx));
    assert_eq!(rx.caught_up_to(), Seq::ZERO, "it has received nothing");
    drop(sender.join().unwrap());
}

/// One thread waits for the progress, and keeps the floor. Another reads the progress during a second pass.
fn a_kept_floor_covers_its_runs() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let progress = rx.progress();
    let reader = thread::spawn({
        let progress = progress.clone();
        move || assert_eq!(progress.now(), Seq::ZERO, "nothing is handled")
    });
    stamp_by_pass(&mut tx, 1);
    let mut reached = progress.wait_handled_async(Seq::new(1));
    assert!(crate::tasks::poll(&mut reached, &crate::tasks::ThreadWaker::new()).is_pending());
    stamp_by_pass(&mut tx, 2);
    reader.join().unwrap();
}

/// The clock has reached the number before the wait begins. The floor may hide it, and may fall during the wait.
fn a_wait_to_catch_up_ends_when_the_floor_is_lifted() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    let progress = rx.progress();
    let sender = thread::spawn(move || (stamp_by_pass(&mut tx, 1), tx));
    let mark = engine.marker().mark().unwrap();
    let taken = rx.catch_up(mark, |_, _| ()).unwrap();
    assert!(progress.now() >= mark);
    let (seq, _tx) = sender.join().unwrap();
    assert_eq!(taken, usize::from(seq < mark));
}

/// The second member brings its own shard, and a sender that is at work.
fn a_broadcast_reaches_inboxes_of_two_shards() {
    let engine = engine(2, 4);
    let group = engine.group::<u64>();
    let (mut first, mut all) = (group.subscribe(), group.broadcaster());
    let (mut tx, mut second) = engine.channel();
    let sender = thread::spawn(move || (stamp_by_pass(&mut tx, 1), tx));
    group.join(&second.address()).unwrap();
    let broadcast = (all.send_stamped(2).unwrap(), 2);
    let (seq, _tx) = sender.join().unwrap();
    assert_eq!(first.try_recv(), Ok(broadcast));
    let mut expected = [(seq, 1), broadcast];
    expected.sort_unstable();
    assert_eq!([second.try_recv().unwrap(), second.try_recv().unwrap()], expected);
}

/// Joins a receiver to a group, on another thread. The group's shard is the larger one, and absorbs the receiver's.
pub(crate) fn absorb(
    engine: &Engine,
    receiver: &Receiver<u64>,
) -> thread::JoinHandle<impl Sized + use<>> {
    let (group, address) = (engine.group(), receiver.address());
    let members = [group.subscribe(), group.subscribe()];
    thread::spawn(move || (group.join(&address).unwrap(), group, members))
}

fn a_message_is_found_while_its_shard_is_absorbed() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    let joiner = absorb(&engine, &rx);
    tx.send(1).unwrap();
    assert_eq!(rx.try_recv(), Ok((Seq::new(2), 1)));
    drop(joiner.join().unwrap());
}

/// The sender's request for a pass meets the move. No pass follows after that.
fn a_parked_receiver_wakes_while_its_shard_is_absorbed() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = engine.channel();
    rx.try_recv().unwrap_err();
    let joiner = absorb(&engine, &rx);
    send_with_pass(&mut tx, 1).unwrap();
    let _kept = joiner.join().unwrap();
    assert_eq!(engine.clock().now(), Seq::new(1), "the sender has requested a pass");
}

fn notices_keep_their_order_while_their_shard_is_absorbed() {
    let engine = engine(2, 2);
    let (_tx, mut rx) = engine.channel();
    rx.try_recv().unwrap_err();
    let joiner = absorb(&engine, &rx);
    for number in 1..=2_u64 {
        drop(engine.notify(&rx.address(), Notice::new(number)).unwrap());
    }
    let _kept = joiner.join().unwrap();
    for number in 1..=2_u64 {
        let Ok(Event::Notice(seq, notice)) = rx.try_recv_event() else { panic!("no notice") };
        assert_eq!((seq.get(), notice.get()), (number, Some(&number)));
    }
}

/// Receives `count` messages and notices, and checks that all numbers rise, those of the clock included.
fn receive_in_order(rx: &mut Receiver<u64>, count: usize) {
    let (mut last, mut received) = (Seq::ZERO, 0);
    while received < count {
        let event = rx.recv_event().unwrap();
        let (Event::Message(seq, _) | Event::Notice(seq, _) | Event::Clock(seq)) = event else {
            panic!("{event:?}")
        };
        assert!(seq > last, "{event:?} after {last}");
        received += usize::from(!matches!(event, Event::Clock(_)));
        last = seq;
    }
}

/// The sender's pass has claimed a number, lower or higher than the notice's, and has not written its run.
fn a_notice_and_a_run_come_in_the_order_of_their_numbers() {
    let engine = engine(1, 1);
    let (mut tx, mut rx) = engine.channel();
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    drop(engine.notify(&rx.address(), Notice::new(2)).unwrap());
    receive_in_order(&mut rx, 2);
    drop(sender.join().unwrap());
}

/// The notice gets its number between the receiver's look into the inbox and its claim.
fn a_notice_is_merged_with_a_step() {
    must_reach(&["the notice is first", "the message is first"]);
    let engine = engine(1, 1);
    let (mut tx, mut rx) = used_channel(&engine);
    tx.send(1).unwrap();
    let to = rx.address();
    let author = thread::spawn(move || engine.notify(&to, Notice::new(2)).unwrap().seq());
    let first = rx.recv();
    let notice = author.join().unwrap().unwrap();
    assert_eq!(first.is_ok(), notice == Seq::new(3), "{first:?} before the notice {notice}");
    reach(if first.is_ok() { "the message is first" } else { "the notice is first" });
}

/// A pass opens a gate while another thread runs callbacks. Nothing follows that could run a forgotten one.
fn a_callback_of_a_pass_runs_beside_another() {
    let engine = engine(1, 1);
    let (tx, _rx) = engine.channel::<u8>();
    let (tell, told) = std::sync::mpsc::channel();
    let then = || {
        let tell = tell.clone();
        move |outcome: Result<Seq, _>| tell.send(outcome.unwrap().get()).unwrap()
    };
    drop(engine.marker().gate_then(&[tx.source()], then()).unwrap());
    let ender = thread::spawn(move || drop(tx));
    drop(engine.marker().submit_then(then()));
    ender.join().unwrap();
    assert_eq!(Vec::from_iter(told.try_iter()), [1, 2]);
}

/// Each of two threads ends a sender with a message.
fn a_gate_over_two_shards_comes_after_both() {
    let engine = engine(2, 2);
    let ((mut first, _a), (mut second, _b)) = (used_channel(&engine), used_channel(&engine));
    let sources = [first.source(), second.source()];
    let ends = sources.clone();
    let check = move |_| assert!(ends.iter().all(mainspring::Source::has_ended));
    let gate = engine.marker().gate_then(&sources, check).unwrap();
    let other = thread::spawn(move || first.send(1).unwrap());
    second.send(1).unwrap();
    drop(second);
    other.join().unwrap();
    assert_eq!(gate.seq(), Some(Seq::new(5)));
}

/// The sweeper knows the lane, whose flag is clear.
fn a_waiter_learns_of_a_message_that_is_not_read() {
    let engine = engine(2, 2);
    let (mut tx, _rx) = used_channel(&engine);
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx));
    assert_eq!(engine.clock().wait_for(Seq::new(2)), Ok(Seq::new(2)));
    drop(sender.join().unwrap());
}

/// The first message's pass clears the flag, and lists the lane. The second message requests no pass by itself.
fn a_waiter_learns_of_a_source_that_is_being_listed() {
    let engine = engine(2, 2);
    let (mut tx, _rx) = engine.channel();
    let sender = thread::spawn(move || (tx.send(1).unwrap(), tx.send(2).unwrap(), tx));
    assert_eq!(engine.clock().wait_for(Seq::new(2)), Ok(Seq::new(2)));
    drop(sender.join().unwrap());
}

/// A sweep forgets each silent lane at once. The sender sends meanwhile, and once more after that.
fn a_source_that_the_sweeper_forgets_is_numbered() {
    let engine = idle_at_once(Engine::builder().capacity(4).inbox(4)).build().unwrap();
    let (mut tx, _rx) = used_channel(&engine);
    let mut other = engine.receiver::<u64>();
    let sender = thread::spawn(move || (tx.send_stamped(1).unwrap(), tx));
    other.try_recv_event().ok();
    let (_, mut tx) = sender.join().unwrap();
    tx.send(2).unwrap();
    assert_eq!(engine.clock().wait_for(Seq::new(3)), Ok(Seq::new(3)));
}

/// One waiter may hold the list while the other comes or goes, and while the clock moves.
fn two_waiters_of_the_clock_wake() {
    let engine = engine(1, 1);
    let waiters = [(); 2].map(|()| {
        let clock = engine.clock();
        thread::spawn(move || clock.wait_for(Seq::new(1)).unwrap())
    });
    engine.marker().mark().unwrap();
    waiters.into_iter().for_each(|waiter| assert_eq!(waiter.join().unwrap(), Seq::new(1)));
}

/// The sender finds the shard held by the receiver, which assigns the number without a pass.
fn a_stamped_send_wakes_after_a_step() {
    let engine = engine(2, 2);
    let (mut tx, mut rx) = used_channel(&engine);
    let sender = thread::spawn(move || (tx.send_stamped(1).unwrap(), tx));
    // A slot that becomes free would wake the sender, too.
    let message = rx.recv_ref().unwrap();
    assert_eq!(sender.join().unwrap().0, message.seq());
}
