//! O6: a send into a merge that has returned comes before each later one, and no plain send waits for its number.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::task::Waker;
use std::thread;
use std::time::Duration;

use mainspring::parts::{hold_shard, hold_shard_and_stop, is_open, shard_passes, unite_and};
use mainspring::{
    Address, Broadcaster, Engine, Merge, Receiver, Sender, Seq, SharedBroadcaster, SharedSender,
};
use parking_lot::Mutex;

use crate::support::channels::read_all;
use crate::support::executors::{Hooked, block_on, now_or_never, poll_once, poll_until_asleep};
use crate::support::{by_hand, engines, repeats, to_the_end, until};

/// A handle of each kind.
enum Handle {
    Sender(Sender<u64>),
    Shared(SharedSender<u64>),
    Broadcaster(Broadcaster<u64>),
    SharedBroadcaster(SharedBroadcaster<u64>),
}

#[derive(Clone, Copy, Debug)]
enum Form {
    Send,
    Try,
    Timeout,
    Async,
    Permit,
    Batch(u64),
    AsyncBatch(u64),
}

const FORMS: [Form; 9] = [
    Form::Send,
    Form::Try,
    Form::Timeout,
    Form::Async,
    Form::Permit,
    Form::Batch(3),
    Form::Batch(40),
    Form::AsyncBatch(2),
    Form::AsyncBatch(33),
];

impl Handle {
    /// Sends the values from `first` on, and returns the next one. Only a full lane may refuse a call.
    fn send(&mut self, form: Form, first: u64) -> u64 {
        macro_rules! send {
            ($tx:expr) => {
                match form {
                    Form::Send => $tx.send(first).unwrap(),
                    Form::Try => {
                        if let Err(error) = $tx.try_send(first) {
                            assert!(error.is_full() && $tx.capacity() < 1024);
                            $tx.send(first).unwrap();
                        }
                    }
                    Form::Timeout => $tx.send_timeout(first, Duration::MAX).unwrap(),
                    Form::Async => block_on($tx.send_async(first)).unwrap(),
                    Form::Permit => $tx.reserve().unwrap().send(first).unwrap(),
                    Form::Batch(len) => _ = $tx.send_batch(first..first + len).unwrap(),
                    Form::AsyncBatch(len) => {
                        _ = block_on($tx.send_batch_async(first..first + len)).unwrap()
                    }
                }
            };
        }
        match self {
            Self::Sender(tx) => send!(tx),
            Self::Shared(tx) => send!(tx),
            Self::Broadcaster(tx) => send!(tx),
            Self::SharedBroadcaster(tx) => send!(tx),
        }
        if let Form::Batch(len) | Form::AsyncBatch(len) = form { first + len } else { first + 1 }
    }
}

/// Returns a merge of four inputs, with two handles of each kind, and an address in its shard.
fn merge_of_each_kind(engine: &Engine, capacity: usize) -> (Vec<Handle>, Merge<u64>, Address<u64>) {
    let options = || engine.options().capacity(capacity);
    let ((own, own_rx), (shared, shared_rx)) =
        (options().channel().unwrap(), options().channel().unwrap());
    let groups = [options().group().unwrap(), options().group().unwrap()];
    let mut handles = vec![
        Handle::Broadcaster(groups[0].broadcaster()),
        Handle::SharedBroadcaster(groups[1].broadcaster().into_shared()),
    ];
    let address = own_rx.address();
    let merge =
        Merge::new([own_rx, shared_rx, groups[0].subscribe(), groups[1].subscribe()]).unwrap();

    // These lanes are younger than the merge.
    handles.extend([
        Handle::Sender(own.new_lane()),
        Handle::Shared(shared.new_lane().into_shared()),
        Handle::Broadcaster(groups[1].broadcaster()),
        Handle::SharedBroadcaster(groups[0].broadcaster().into_shared()),
    ]);
    handles.extend([Handle::Sender(own), Handle::Shared(shared.into_shared())]);
    (handles, merge, address)
}

/// Makes so many random calls, and returns the next value.
fn send_at_random(
    handles: &mut [Handle],
    first: u64,
    calls: usize,
    random: &mut fastrand::Rng,
) -> u64 {
    (0..calls).fold(first, |next, _| {
        let nth = random.usize(..handles.len());
        handles[nth].send(random.choice(FORMS).unwrap(), next)
    })
}

#[track_caller]
fn assert_yields(merge: &mut Merge<u64>, values: impl IntoIterator<Item = u64>) {
    let received = Vec::from_iter(std::iter::from_fn(|| merge.try_recv().ok()).map(|it| it.1));
    assert_eq!(received, Vec::from_iter(values));
}

fn two_inputs(engine: &Engine) -> ([Sender<u64>; 2], Merge<u64>, Address<u64>) {
    let ((first, first_rx), (second, second_rx)) = (engine.channel(), engine.channel());
    let address = first_rx.address();
    ([first, second], first_rx.merge(second_rx).unwrap(), address)
}

/// Returns a merge with the message 0 at its second input, whose place waits for a pass that no thread has promised.
fn with_waiting_place(engine: &Engine) -> ([Sender<u64>; 2], Merge<u64>, Address<u64>) {
    let ([first, mut second], merge, address) = two_inputs(engine);
    hold_shard_and_stop(&address, || second.send(0).unwrap());
    assert_eq!(engine.clock().now(), Seq::ZERO);
    ([first, second], merge, address)
}

fn with_timestamps() -> Engine {
    Engine::builder().timestamps(true).build().unwrap()
}

#[test]
fn each_form_of_each_handle_keeps_the_order_of_the_calls() {
    for (seed, engine) in engines().into_iter().chain([with_timestamps()]).enumerate() {
        let (mut handles, mut merge, _) = merge_of_each_kind(&engine, 4096);
        let end = send_at_random(&mut handles, 0, 600, &mut fastrand::Rng::with_seed(seed as u64));
        assert_yields(&mut merge, 0..end);
    }
}

#[test]
fn a_send_has_its_number_when_it_returns() {
    let engine = Engine::new();
    let (handles, _merge, _) = merge_of_each_kind(&engine, 4096);
    let mut sent = 0;
    for mut handle in handles {
        for form in FORMS.into_iter().cycle().take(3 * FORMS.len()) {
            sent = handle.send(form, sent);
            assert_eq!(engine.clock().now().get(), sent, "{form:?}");
        }
    }
}

/// The receiver writes the value of such a call, and reads no further.
#[test]
fn a_call_that_has_waited_in_a_shared_lane_has_its_number() {
    let engine = Engine::builder().capacity(1).build().unwrap();
    let ([tx, _], mut merge, _) = two_inputs(&engine);
    let shared = tx.into_shared();
    shared.send(0).unwrap();
    thread::scope(|threads| {
        threads.spawn(|| shared.send(1).unwrap());
        until(|| engine.stats().receivers.iter().any(|it| it.stalls > 0));
        merge.recv().unwrap();
    });
    assert_eq!(engine.clock().now(), Seq::new(2));
}

/// The holder is the sending thread itself, so a call that waits for it never returns.
#[test]
fn no_plain_send_waits_for_the_holder_of_the_shard() {
    to_the_end(|| {
        for (seed, engine) in [Engine::new(), with_timestamps()].into_iter().enumerate() {
            let (mut handles, mut merge, address) = merge_of_each_kind(&engine, 4096);
            let (mut random, mut next) = (fastrand::Rng::with_seed(seed as u64), 0);
            // The later rounds begin with open lanes, or with places that wait.
            for round in 0..6 {
                let first = next;
                next = send_at_random(&mut handles, next, 40 * round, &mut random);
                hold_shard_and_stop(&address, || {
                    next = send_at_random(&mut handles, next, 50, &mut random);
                });
                next = send_at_random(&mut handles, next, 20, &mut random);
                assert_yields(&mut merge, first..next);
            }
        }
    });
}

#[test]
fn a_poll_beside_a_held_shard_is_ready_and_keeps_no_call_out_of_a_shared_lane() {
    let ([mut own, shared], mut merge, address) = two_inputs(&Engine::new());
    let shared = shared.into_shared();
    hold_shard(&address, || {
        assert_eq!(now_or_never(&mut shared.send_async(0)), Some(Ok(())));
        assert_eq!(now_or_never(&mut own.send_async(1)), Some(Ok(())));
        shared.try_send(2).unwrap();
        shared.send_timeout(3, Duration::ZERO).unwrap();
        own.try_send(4).unwrap();
    });
    assert_yields(&mut merge, 0..5);
}

#[test]
fn a_stream_of_plain_sends_or_of_short_batches_opens_its_lane() {
    let ([mut single, mut batches], _merge, _) = two_inputs(&Engine::new());
    (0..20).for_each(|value| single.send(value).unwrap());
    (0..20).for_each(|_| _ = batches.send_batch(0..4).unwrap());
    assert!(is_open(&single) && is_open(&batches));
}

/// The cells of batches of any length begin and end anywhere among the old ones. An unordered lane claims in between.
#[test]
fn each_message_of_a_stamped_batch_gets_its_own_number() {
    for (seed, engine) in (0..).zip([Engine::new(), with_timestamps()]) {
        let (mut senders, mut merge, address) = two_inputs(&engine);
        let (mut outbox, mut random) = (engine.outbox(), fastrand::Rng::with_seed(seed));
        let target = outbox.add(&address).unwrap();
        let (mut sent, mut received, mut stamps) = (0, 0, 0);
        for _ in 0..repeats(4000) {
            let len_max = random.choice([1, 3, 9, 70, 600]).unwrap();
            let (tx, len) = (&mut senders[random.usize(..2)], random.u64(1..=len_max));
            if tx.len() as u64 + len > 1024 || random.u8(..8) == 0 {
                outbox.send(target, sent).unwrap();
                while let Ok((seq, value)) = merge.try_recv() {
                    assert_eq!((seq.get(), value), (received + 1, received));
                    received += 1;
                }
                sent += 1;
                assert_eq!(received, sent);
            }
            stamps += u64::from(is_open(tx));
            sent += tx.send_batch(sent..sent + len).unwrap() as u64;
        }
        assert!(stamps > 100, "{stamps} batches have met an open lane");
    }
}

#[test]
fn an_open_lane_keeps_behind_a_place() {
    let ([mut open, mut closed], mut merge, address) = two_inputs(&Engine::new());
    (0..20).for_each(|value| open.send(value).unwrap());
    hold_shard(&address, || {
        closed.send(20).unwrap();
        open.send(21).unwrap();
    });
    assert_yields(&mut merge, 0..22);
}

/// S6: a sender that is suspended must not stop the receiver.
#[test]
fn a_plain_send_behind_a_place_runs_no_pass() {
    let ([mut first, second], mut merge, address) = with_waiting_place(&Engine::new());
    let passes = shard_passes(&address);
    let sent = (1..).take_while(|&value| first.try_send(value).is_ok()).count() as u64;
    drop((second.new_lane(), second, first));
    assert_eq!(shard_passes(&address), passes);
    assert_yields(&mut merge, 0..=sent);
}

#[test]
fn a_call_that_needs_a_number_does_not_wait_for_the_receiver_of_a_place() {
    to_the_end(|| {
        let ([mut first, _], _merge, _) = with_waiting_place(&Engine::new());
        assert_eq!(first.send_stamped(1), Ok(Seq::new(2)));

        let ([first, _], _merge, _) = with_waiting_place(&Engine::new());
        assert_eq!(block_on(first.into_shared().send_stamped_async(1)), Ok(Seq::new(2)));

        let ([_, mut second], _merge, _) = with_waiting_place(&Engine::new());
        assert_eq!(second.stamped(), Ok(Seq::new(1)));

        let engine = Engine::new();
        let _ends = with_waiting_place(&engine);
        assert_eq!(engine.clock().wait_for(Seq::new(1)), Ok(Seq::new(1)));
    });
}

/// The waker runs before the stamped call has announced its wait.
#[test]
fn a_permit_in_a_waker_does_not_wait_for_the_receiver_of_a_place() {
    to_the_end(|| {
        let engine = Engine::new();
        let ([mut merged, _], _merge, address) = two_inputs(&engine);
        let (tx, mut rx) = engine.channel();
        unite_and([&address, &rx.address()], || ());
        let tx = tx.into_shared();
        [tx.send(0), merged.send(0)].into_iter().for_each(Result::unwrap);
        rx.recv().unwrap();
        engine.run_until_idle();

        let permit = Mutex::new(tx.clone().try_reserve_owned().ok());
        let sends = move || _ = permit.lock().take().map(|it| it.send(2).unwrap());
        let (waker, mut receiving) = (Waker::from(Hooked::new(sends)), Box::pin(rx.recv_async()));
        poll_until_asleep(&mut receiving, Waker::noop());
        assert!(poll_once(&mut receiving, &waker).is_pending());
        hold_shard_and_stop(&address, || merged.send(1).unwrap());
        tx.send_stamped(1).unwrap();
        drop(receiving);
        assert_eq!([(); 2].map(|()| rx.recv().unwrap().1), [1, 2]);
    });
}

#[test]
fn a_member_gets_the_placed_broadcasts_between_its_join_and_its_leave() {
    let engine = Engine::new();
    let (group, (mut tx, rx)) = (engine.group(), engine.channel());
    let (mut all, address) = (group.broadcaster(), rx.address());
    let mut merge = rx.merge(group.subscribe()).unwrap();
    let mut visitor = hold_shard(&address, || {
        tx.send(0).unwrap();
        all.send(1).unwrap();
        let visitor = group.subscribe();
        tx.send(2).unwrap();
        all.send(3).unwrap();
        group.leave(&visitor.address());
        tx.send(4).unwrap();
        all.send(5).unwrap();
        visitor
    });
    assert_yields(&mut merge, 0..6);
    assert_eq!(read_all(&mut visitor), [3]);
}

#[test]
fn places_keep_their_order_when_their_shard_is_absorbed() {
    let engine = Engine::new();
    let ([mut first, _second], merge, _) = with_waiting_place(&engine);
    first.send(1).unwrap();
    let (_senders, others): (Vec<_>, Vec<Receiver<u64>>) = (0..4).map(|_| engine.channel()).unzip();
    let mut merge = Merge::new(others).unwrap().merge(merge).unwrap();
    first.send(2).unwrap();
    assert_yields(&mut merge, 0..3);
}

#[test]
fn what_was_waiting_comes_before_all_that_is_sent_after_the_merge() {
    for engine in [Engine::new(), with_timestamps()] {
        let (group, (mut early, early_rx), (mut late, late_rx)) =
            (engine.group(), engine.channel(), engine.channel());
        let (member, mut all, mut second) =
            (group.subscribe(), group.broadcaster(), early.new_lane());
        for _ in 0..100 {
            [&mut early, &mut second].into_iter().for_each(|tx| tx.send(0).unwrap());
            all.send(0).unwrap();
        }
        let mut merge = Merge::new([late_rx, early_rx, member]).unwrap();
        late.send(1).unwrap();
        assert_yields(&mut merge, std::iter::repeat_n(0, 300).chain([1]));
    }
}

#[test]
fn a_group_keeps_the_order_from_the_join_of_an_input_until_its_last_one_has_gone() {
    let engine = Engine::new();
    let (group, inputs) = (engine.group(), [two_inputs(&engine), two_inputs(&engine)]);
    let (mut bystander, mut all) = (group.subscribe(), group.broadcaster());
    // Outside a merge, only a stream is lazy, and a member that reads each message at once gets none.
    let mut is_ordered = || {
        let are_numbered = (0..100).all(|_| {
            let before = engine.clock().now();
            all.send(0).is_ok() && engine.clock().now() == Seq::new(before.get() + 1)
        });
        read_all(&mut bystander);
        are_numbered
    };
    assert!(!is_ordered());

    inputs.iter().for_each(|(_, _, address)| group.join(address).unwrap());
    assert!(is_ordered());
    let [dropped, (_senders, _merge, leaving)] = inputs;
    drop(dropped);
    assert!(is_ordered());
    group.leave(&leaving);
    assert!(!is_ordered());
}

#[test]
fn these_sends_stay_lazy() {
    let assert_lazy = |engine: &Engine, send: &mut dyn FnMut()| {
        (0..100).for_each(|_| send());
        assert!(engine.clock().now() < Seq::new(50));
    };

    let engine = Engine::new();
    let (mut tx, rx) = engine.channel();
    let _mapped = rx.map(|(): ()| ());
    assert_lazy(&engine, &mut || tx.send(()).unwrap());

    let engine = Engine::new();
    let ((mut tx, rx), (_other, other_rx)) = (engine.channel(), engine.channel());
    let _merge = rx.unordered().merge(other_rx).unwrap();
    assert_lazy(&engine, &mut || tx.send(()).unwrap());

    let engine = Engine::new();
    let (group, (_other, other_rx)) = (engine.group(), engine.channel());
    let (_merge, mut all) =
        (group.subscribe_skipping().merge(other_rx).unwrap(), group.broadcaster());
    assert_lazy(&engine, &mut || all.send(()).unwrap());

    let engine = Engine::new();
    let (_senders, _merge, address) = two_inputs(&engine);
    let mut outbox = engine.outbox();
    let target = outbox.add(&address).unwrap();
    assert_lazy(&engine, &mut || outbox.send(target, 0).unwrap());

    let engine = by_hand();
    let ([mut tx, _], _merge, _) = two_inputs(&engine);
    assert_lazy(&engine, &mut || _ = tx.try_send(0));
}

/// Threads and tasks hand a turn to each other outside the engine. Small lanes make calls wait in the shared queues.
#[test]
fn threads_and_tasks_that_take_turns_keep_their_order() {
    for (seed, capacity) in (0..).zip([1, 4, 64, 512]) {
        let (handles, mut merge, _) = merge_of_each_kind(&Engine::new(), capacity);
        let (count, end) = (handles.len() as u64, repeats(40_000));
        let (turn, next) = (&AtomicU64::new(0), &AtomicU64::new(0));
        thread::scope(|threads| {
            let mut handles = handles.into_iter();
            for nth in 0..count / 2 {
                let mut own = Vec::from_iter(handles.by_ref().take(2));
                let mut random = fastrand::Rng::with_seed(count * seed + nth);
                threads.spawn(move || {
                    let mut value = 0;
                    while value < end {
                        until(|| turn.load(SeqCst) % (count / 2) == nth);
                        value = send_at_random(
                            &mut own,
                            next.load(SeqCst),
                            random.usize(1..12),
                            &mut random,
                        );
                        next.store(value, SeqCst);
                        turn.fetch_add(1, SeqCst);
                    }
                });
            }

            let mut received = 0;
            while let Ok((_, value)) =
                if seed % 2 == 0 { merge.recv() } else { block_on(merge.recv_async()) }
            {
                assert_eq!(value, received);
                received += 1;
            }
            assert_eq!(received, next.load(SeqCst));
        });
    }
}
