//! After set-up no message allocates, and a lane has no memory before its first message.
//!
//! The allocator of this binary counts the requests of each thread. A test compares the counts of its own threads at
//! two points, after a warm-up in which tables and lists reach their size.

#![cfg(not(loom))]
#![expect(unsafe_code, reason = "an allocator is unsafe to implement")]

mod backlogs;
mod cluster;
mod events;
mod frames;
#[cfg(target_os = "linux")]
mod hot;
#[cfg(all(feature = "journal", unix))]
mod journal;
#[path = "../support/lanes.rs"]
mod lanes;
#[cfg(feature = "net")]
mod node;
#[cfg(feature = "object")]
mod object;
mod slots;
mod supervise;
#[cfg(feature = "net")]
mod topics;

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::thread;

use futures_util::Stream;
use mainspring::parts::WithInbox;
use mainspring::{
    Drive, Engine, Event, Outbox, Receiver, Sender, SharedSending, Target, TryRecvError, parts,
};

/// Counts, and leaves the work to the system's allocator.
struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

thread_local! {
    /// Calls and bytes that this thread has requested.
    static ASKED: Cell<(usize, usize)> = const { Cell::new((0, 0)) };
    /// Bytes that this thread has given back.
    static RETURNED: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: everything is done by the system's allocator; a thread-local cell that needs no
// destructor and no memory is all that is touched besides.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: as the caller says.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        RETURNED.set(RETURNED.get() + layout.size());
        // SAFETY: as the caller says.
        unsafe { System.dealloc(memory, layout) }
    }

    unsafe fn realloc(&self, memory: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size);
        RETURNED.set(RETURNED.get() + layout.size());
        // SAFETY: as the caller says.
        unsafe { System.realloc(memory, layout, size) }
    }
}

fn count(bytes: usize) {
    ASKED.set({
        let (calls, asked) = ASKED.get();
        (calls + 1, asked + bytes)
    });
}

/// What the calling thread requests while `what` runs: calls and bytes.
fn asked_by(what: impl FnOnce()) -> (usize, usize) {
    let (calls, bytes) = ASKED.get();
    what();
    let (calls_after, bytes_after) = ASKED.get();
    (calls_after - calls, bytes_after - bytes)
}

/// The growth of the memory that the calling thread owns while `what` runs, in bytes.
fn kept_by(what: impl FnOnce()) -> isize {
    let returned = RETURNED.get();
    let (_, asked) = asked_by(what);
    asked as isize - (RETURNED.get() - returned) as isize
}

/// Runs rounds until they no longer allocate, then asserts that it stays so.
#[track_caller]
fn assert_allocates_nothing(what: &str, mut round: impl FnMut()) {
    (0..200).for_each(|_| round());
    let asked = asked_by(|| (0..1000).for_each(|_| round()));
    assert_eq!(asked, (0, 0), "{what}");
}

/// Goal: the test can fail at all. Method: an allocation is counted.
#[test]
fn an_allocation_is_counted() {
    let (calls, bytes) = asked_by(|| drop(std::hint::black_box(Box::new([0_u8; 300]))));
    assert_eq!((calls, bytes), (1, 300));
    let mut kept = Vec::new();
    assert_eq!(kept_by(|| kept = vec![0_u8; 300]), 300);
    assert_eq!(kept_by(|| kept.reserve_exact(700)), 700);
    assert_eq!(kept_by(|| drop(kept)), -1000);
}

/// An engine with a channel and an outbox with two targets.
struct Ends {
    engine: Engine,
    tx: Sender<u64>,
    rx: Receiver<u64>,
    out: Outbox,
    to: [Target<u64>; 2],
    far: Receiver<u64>,
}

impl Ends {
    fn new(drive: Drive, timestamps: bool) -> Self {
        let builder = Engine::builder().capacity(16).inbox(16).drive(drive);
        let engine = builder.timestamps(timestamps).build().unwrap();
        let (tx, rx) = engine.channel();
        let far = engine.receiver();
        let mut out = engine.outbox();
        let to = [out.add(&rx.address()).unwrap(), out.add(&far.address()).unwrap()];
        Self { engine, tx, rx, out, to, far }
    }
}

/// Goal: the messages of one thread allocate nothing, in any way to send and receive. Method: each way many times, with
/// passes by hand and by callers, with timestamps and without.
#[test]
fn messages_of_one_thread_allocate_nothing() {
    for (by_hand, timestamps) in [(true, false), (false, false), (true, true), (false, true)] {
        let drive = if by_hand { Drive::manual(|| {}) } else { Drive::Callers };
        let Ends { engine, mut tx, mut rx, mut out, to, mut far } = Ends::new(drive, timestamps);
        assert_allocates_nothing("send, recv", || {
            tx.send(1).unwrap();
            engine.pass();
            rx.recv().unwrap();
        });
        assert_allocates_nothing("batches", || {
            assert_eq!(tx.send_batch([1, 2, 3]).unwrap(), 3);
            engine.pass();
            let mut taken = 0;
            while taken < 3 {
                taken += rx.handle_batch(8, |_, _| ()).unwrap();
                engine.pass();
            }
        });
        assert_allocates_nothing("try_send, try_recv, full and empty", || {
            while tx.try_send(1).is_ok() {}
            engine.run_until_idle();
            while rx.try_recv().is_ok() {}
            assert_eq!(rx.try_handle_batch(4, |_, _| ()), Err(TryRecvError::Empty));
        });
        assert_allocates_nothing("an outbox", || {
            out.send(to[0], 1).unwrap();
            out.try_send(to[1], 2).unwrap();
            out.send_batch(to[0], [3, 4]).unwrap();
            out.send(to[1], 5).unwrap();
            engine.run_until_idle();
            (0..3).for_each(|_| assert!(rx.recv().is_ok()));
            (0..2).for_each(|_| assert!(far.try_recv().is_ok()));
        });
        assert_allocates_nothing("events and clocks", || {
            tx.send(1).unwrap();
            engine.pass();
            assert!(matches!(rx.recv_event(), Ok(Event::Message(..))));
            assert!(matches!(far.recv_event(), Ok(Event::Clock(_))));
            assert_eq!(far.try_recv_event(), Err(TryRecvError::Empty));
            assert_eq!(far.caught_up_to(), engine.clock().now());
        });
        if !by_hand {
            assert_allocates_nothing("send_stamped", || {
                let seq = tx.send_stamped(1).unwrap();
                assert_eq!(tx.stamped(), Ok(seq));
                assert_eq!(rx.recv().unwrap().0, seq);
            });
        }
    }
}

/// Long enough for a waiting thread to park: it yields a few times first.
fn linger() {
    (0..200).for_each(|_| thread::yield_now());
}

/// Goal: parking and waking allocate nothing. Method: a thread answers each message, and is often parked before it gets
/// the next; both threads count.
#[test]
fn threads_that_park_and_wake_each_other_allocate_nothing() {
    assert_eq!(question_and_answer(false), [(0, 0); 2]);
}

/// Goal: waiting for the clock allocates nothing. Method: as above, by `send_stamped` and `recv_event`.
#[test]
fn threads_that_wait_for_the_clock_allocate_nothing() {
    assert_eq!(question_and_answer(true), [(0, 0); 2]);
}

/// What the asking and the answering thread request in 2,000 rounds after a warm-up.
fn question_and_answer(with_clock: bool) -> [(usize, usize); 2] {
    let engine = Engine::new();
    let (mut there, mut inn) = engine.channel::<u64>();
    let (mut back, mut home) = engine.channel::<u64>();
    let rounds = 2_000;
    let answering = thread::spawn(move || {
        let mut round = |nth: u64| {
            let question = if with_clock && nth.is_multiple_of(2) {
                loop {
                    if let Event::Message(_, question) = inn.recv_event().unwrap() {
                        break question;
                    }
                }
            } else {
                inn.recv().unwrap().1
            };
            back.send(question).unwrap();
        };
        (0..200).for_each(&mut round);
        // The ends stay: to take one out can allocate, on the other thread and within its last round.
        (asked_by(|| (0..rounds).for_each(&mut round)), inn, back)
    });
    let mut round = |nth: u64, warm_up: bool| {
        if warm_up || nth.is_multiple_of(16) {
            linger();
        }
        if with_clock && nth.is_multiple_of(3) {
            there.send_stamped(nth).unwrap();
        } else {
            there.send(nth).unwrap();
        }
        assert_eq!(home.recv().unwrap().1, nth);
    };
    (0..200).for_each(|nth| round(nth, true));
    let kicks = parts::pass_requests(&engine);
    let asked = asked_by(|| (0..rounds).for_each(|nth| round(nth, false)));
    assert!(parts::pass_requests(&engine) > kicks, "no thread has ever parked");
    [asked, answering.join().unwrap().0]
}

/// Goal: waiting for a free slot allocates nothing. Method: two threads, a lane of one slot and an inbox of one entry,
/// an outbox with an order ring of one word; each side waits for the other all the time.
#[test]
fn blocked_senders_allocate_nothing() {
    let engine = Engine::builder().capacity(1).inbox(1).build().unwrap();
    let (mut tx, mut rx) = engine.channel::<u64>();
    let mut out = engine.outbox();
    let to = out.add(&rx.address()).unwrap();
    let rounds = 2_000;
    let receiving = thread::spawn(move || {
        let mut round = |_| {
            let mut taken = 0;
            while taken < 4 {
                taken += rx.handle_batch(1, |_, _| ()).unwrap();
            }
        };
        (0..200).for_each(&mut round);
        (asked_by(|| (0..rounds).for_each(&mut round)), rx)
    });
    let mut round = |nth| {
        tx.send(nth).unwrap();
        out.send(to, nth).unwrap();
        tx.send_batch([nth]).unwrap();
        out.send_batch(to, [nth]).unwrap();
    };
    (0..200).for_each(&mut round);
    assert_eq!(asked_by(|| (0..rounds).for_each(&mut round)), (0, 0), "sending");
    assert_eq!(receiving.join().unwrap().0, (0, 0), "receiving");
}

/// Goal: a task's call that waits in the queue of a shared sender allocates nothing. Method: a lane of one slot, and
/// two calls that wait for it.
#[test]
fn queued_calls_of_a_shared_sender_allocate_nothing() {
    let engine = Engine::builder().capacity(1).build().unwrap();
    let (tx, mut rx) = engine.channel::<u64>();
    let tx = tx.into_shared();
    let cx = &mut Context::from_waker(Waker::noop());
    assert_allocates_nothing("two queued calls", || {
        tx.try_send(0).unwrap();
        let mut calls = [tx.send_async(1), tx.send_async(2)];
        // A poll does nothing when the task's budget is spent.
        let mut is_ready = |call: &mut SharedSending<'_, u64>| {
            (0..2).any(|_| Pin::new(&mut *call).poll(cx) == Poll::Ready(Ok(())))
        };
        assert!(!calls.iter_mut().any(&mut is_ready));
        for (before, call) in (0..).zip(&mut calls) {
            assert_eq!(rx.try_recv().unwrap().1, before);
            assert!(is_ready(call));
        }
        assert_eq!(rx.try_recv().unwrap().1, 2);
    });
}

/// Goal: the sweeper's list keeps no pile of lanes that have ended. Method: channels that each run too few passes for a
/// sweep of their own.
#[test]
fn channels_that_come_and_go_leave_few_lanes_behind() {
    let engine = Engine::new();
    let use_channel = |_| {
        let (mut tx, mut rx) = engine.channel::<u64>();
        tx.send(7).unwrap();
        assert_eq!(rx.recv().unwrap().1, 7);
    };
    let few = kept_by(|| (0..100).for_each(use_channel));
    let more = kept_by(|| (0..2_000).for_each(use_channel));
    assert!(more < 64 << 10, "{few} bytes after 100 channels, and {more} more after 2,000");
}

/// Goal: an unused lane costs little. Method: lanes of four mebibytes; the first message requests all of the bytes, and
/// nothing else does.
#[test]
fn a_lane_takes_its_memory_with_its_first_message() {
    type Message = [u64; 8];
    let slots = 1 << 16;
    let memory = slots * size_of::<Message>();
    let engine = Engine::new();
    let mut ends = None;
    let (_, bytes) = asked_by(|| {
        let (tx, rx) = engine.options::<Message>().capacity(slots).channel().unwrap();
        let mut out = engine.outbox();
        let to = out.add(&rx.address()).unwrap();
        ends = Some((tx.new_lane(), tx, rx, out, to));
    });
    assert!(bytes < 100_000, "{bytes} bytes before anything was sent");
    let (mut tx, _silent, mut rx, mut out, to) = ends.unwrap();
    let first = |bytes: usize| assert!((memory..memory + 50_000).contains(&bytes), "{bytes}");
    first(asked_by(|| tx.send([1; 8]).unwrap()).1);
    first(asked_by(|| out.send(to, [2; 8]).unwrap()).1);
    let (_, bytes) = asked_by(|| {
        tx.send([3; 8]).unwrap();
        out.send(to, [4; 8]).unwrap();
        (0..4).for_each(|_| assert!(rx.recv().is_ok()));
    });
    assert!(bytes < 50_000, "{bytes} bytes for later messages");
}

/// Goal: broadcasting allocates nothing, nor does receiving, by a clone that allocates nothing itself, by reference,
/// and in batches; nor do a full lane and a backlog. Method: three members, two broadcasters, a sender beside them.
#[test]
fn broadcasting_allocates_nothing() {
    let engine = Engine::builder().capacity(8).inbox(2).build().unwrap();
    let group = engine.group();
    let mut members: Vec<Receiver<[u64; 3]>> = (0..3).map(|_| group.subscribe()).collect();
    let mut broadcasters = [group.broadcaster(), group.broadcaster()];
    let mut alone = engine.sender(&members[0].address()).unwrap();
    let mut way = 0;
    assert_allocates_nothing("broadcasting", || {
        for (nth, all) in broadcasters.iter_mut().enumerate() {
            all.send([nth as u64; 3]).unwrap();
            all.send_batch([[1; 3], [2; 3]]).unwrap();
            while all.try_send([7; 3]).is_ok() && all.len() < 8 {}
            all.reclaim();
        }
        alone.try_send([9; 3]).ok();
        way += 1;
        while broadcasters.iter().any(|all| !all.is_empty()) {
            for (nth, rx) in members.iter_mut().enumerate() {
                match (way + nth) % 3 {
                    0 => while rx.try_recv().is_ok() {},
                    1 => while rx.try_recv_ref().is_ok() {},
                    _ => while rx.try_handle_batch_ref(3, |_, _| ()).is_ok() {},
                }
            }
        }
    });
}

#[test]
fn a_member_that_parks_after_a_stream_allocates_nothing() {
    let mut feed = Engine::new().group().broadcaster();
    let mut member = feed.group().subscribe();
    let mut cx = Context::from_waker(Waker::noop());
    assert_allocates_nothing("the end of a stream", || {
        parts::let_stream(&feed, true);
        feed.send(7_u8).unwrap();
        member.try_recv().unwrap();
        assert!(parts::is_streaming(&feed));

        // A task yields before it parks.
        let mut receiving = member.recv_async();
        (0..4).for_each(|_| assert!(Pin::new(&mut receiving).poll(&mut cx).is_pending()));
        assert!(!parts::is_streaming(&feed));
    });
}

/// With thousands of channels, their size decides how many cache misses a message takes.
#[test]
fn a_small_channel_takes_about_four_kilobytes() {
    const CHANNELS: usize = 1000;
    let engine = Engine::builder().capacity(16).inbox(16).build().unwrap();
    let mut channels = Vec::with_capacity(CHANNELS);
    let bytes = kept_by(|| {
        for _ in 0..CHANNELS {
            let (mut tx, mut rx) = engine.channel();
            tx.send(1_u64).unwrap();
            rx.try_recv().unwrap();
            channels.push((tx, rx));
        }
    });
    let each = bytes / CHANNELS as isize;
    assert!(each <= 4400, "a channel takes {each} bytes");
}

#[test]
fn a_waiting_mailbox_with_one_handle_takes_at_most_five_kilobytes() {
    const ACTORS: usize = 1000;
    let (engine, mut cx) = (Engine::new(), Context::from_waker(Waker::noop()));
    let mut actors = Vec::with_capacity(ACTORS);
    let bytes = kept_by(|| {
        for _ in 0..ACTORS {
            let (handle, mut mailbox) = engine.options().capacity(16).channel().unwrap();
            let handle = handle.into_shared();
            handle.send(1_u64).unwrap();
            mailbox.try_recv().unwrap();
            (0..2).for_each(|_| assert!(Pin::new(&mut mailbox).poll_next(&mut cx).is_pending()));
            actors.push((handle, mailbox));
        }
    });
    let each = bytes / ACTORS as isize;
    assert!(each <= 5000, "a mailbox takes {each} bytes");
}

/// The queue of a `SharedReceiver` is the waker of its own receiver. Here it is still being woken when it ends.
#[test]
#[cfg(feature = "tokio")]
fn a_shared_receiver_that_a_wake_up_drops_leaves_nothing_behind() {
    use std::sync::{Arc, Mutex};

    struct DropOnWake(Mutex<Option<mainspring::SharedReceiver<u8>>>);

    impl std::task::Wake for DropOnWake {
        fn wake(self: Arc<Self>) {
            drop(self.0.lock().unwrap().take());
        }
    }

    let round = || {
        let (mut tx, rx) = Engine::new().channel();
        let (mut jobs, last) = (rx.into_shared(), Arc::new(DropOnWake(Mutex::new(None))));
        let mut park = |waker: &Waker| {
            let mut cx = Context::from_waker(waker);
            (0..3).any(|_| Pin::new(&mut jobs).poll_next(&mut cx).is_ready())
        };
        for job in 0..5 {
            assert!(!park(Waker::noop()));
            tx.send(job).unwrap();
            assert!(park(Waker::noop()));
        }
        assert!(!park(&last.clone().into()));
        *last.0.lock().unwrap() = Some(jobs);
        tx.send(5).unwrap();
        assert!(last.0.lock().unwrap().is_none());
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let rounds = runtime.spawn(tokio::task::unconstrained(async move {
        round();
        kept_by(|| (0..100).for_each(|_| round()))
    }));
    let kept = runtime.block_on(rounds).unwrap();
    assert!(kept < 10 << 10, "{kept} bytes after 100 receivers");
}

#[test]
fn only_a_large_engine_allocates_in_batches_and_it_frees_what_is_left() {
    // The first engine of a process allocates what all of them share.
    drop(Engine::new().channel::<usize>());
    let kept = kept_by(|| {
        let engine = Engine::builder().capacity(2).inbox(2).build().unwrap();
        let mut channels = Vec::new();
        let makes_batch = |_: &usize| asked_by(|| channels.push(engine.channel())).0 > 3 * 256;
        // The engine's own shard is the first of 1,024.
        assert_eq!((1..=1500).filter(makes_batch).collect::<Vec<_>>(), [1023, 1023 + 256]);

        for (value, (tx, _)) in channels.iter_mut().enumerate() {
            tx.send(value).unwrap();
        }
        assert!(channels.iter_mut().map(|(_, rx)| rx.try_recv().unwrap().1).eq(0..1500));
    });
    assert_eq!(kept, 0);
}
