//! From their first message to their last, the threads at spinning ends make no system call and no allocation, and
//! touch no new memory.
//!
//! A filter of the kernel refuses the system calls of such a thread, and a signal counts them. The filter stays, so the
//! thread sleeps for ever after its work.

use std::cell::Cell;
use std::hint::spin_loop;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use mainspring::parts::WithInbox;
use mainspring::{Arena, Engine, Event, Frame, Merge, Receiver, Sender, TryRecvError, parts};

use super::asked_by;
use crate::lanes::lanes;

const COUNT: usize = 30_000;

/// Code and stack are touched for the first time, too. The memory of each test has many more pages.
const FAULTS_MAX: i64 = 40;

thread_local!(static CALLS: Cell<u64> = const { Cell::new(0) });

/// What a thread has done: its system calls, allocations and page faults.
#[derive(Debug)]
struct Costs {
    calls: u64,
    allocations: usize,
    faults: i64,
}

extern "C" fn count_call(_signal: i32) {
    CALLS.set(CALLS.get() + 1);
}

fn page_faults() -> i64 {
    // SAFETY: the struct consists of numbers.
    let mut usage = unsafe { std::mem::zeroed() };
    // SAFETY: the call writes to the struct, and keeps no pointer.
    assert_eq!(unsafe { libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage) }, 0);
    usage.ru_minflt
}

/// Has the kernel refuse this thread's system calls, but for those that the test itself needs.
fn refuse_system_calls() {
    let step = |code: u32, jf, k| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = vec![step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0)];
    for call in
        [libc::SYS_getrusage, libc::SYS_rt_sigreturn, libc::SYS_clock_gettime, libc::SYS_ppoll]
    {
        steps.push(step(libc::BPF_JMP | libc::BPF_JEQ, 1, call as u32));
        steps.push(step(libc::BPF_RET, 0, libc::SECCOMP_RET_ALLOW));
    }
    steps.push(step(libc::BPF_RET, 0, libc::SECCOMP_RET_TRAP));
    let filter = libc::sock_fprog { len: steps.len() as u16, filter: steps.leak().as_mut_ptr() };
    // SAFETY: the handler only writes to a thread-local number.
    unsafe { libc::signal(libc::SIGSYS, count_call as *const () as usize) };
    // SAFETY: takes numbers only.
    assert_eq!(unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) }, 0);
    // SAFETY: the kernel copies the filter, which lives until the call returns.
    assert_eq!(unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &filter) }, 0);
}

/// Starts a watched thread. It never drops what `work` owns.
fn start(mut work: impl FnMut() + Send + 'static) -> Arc<OnceLock<Costs>> {
    let result = Arc::new(OnceLock::new());
    let costs = result.clone();
    thread::spawn(move || {
        refuse_system_calls();
        let before = page_faults();
        let (allocations, _) = asked_by(&mut work);
        costs.get_or_init(|| Costs {
            calls: CALLS.get(),
            allocations,
            faults: page_faults() - before,
        });
        loop {
            // SAFETY: waits for no descriptor, without a time limit.
            unsafe { libc::ppoll(std::ptr::null_mut(), 0, std::ptr::null(), std::ptr::null()) };
        }
    });
    result
}

/// Returns the costs of a thread. Calls `meanwhile` until it has ended.
fn finish<'a>(thread: &'a OnceLock<Costs>, meanwhile: &mut impl FnMut()) -> &'a Costs {
    let end = Instant::now() + Duration::from_secs(120);
    while thread.get().is_none() && Instant::now() < end {
        meanwhile();
        // The watched thread cannot wake this one: that is a system call.
        thread::sleep(Duration::from_millis(1));
    }
    thread.get().expect("the thread has failed, or hangs")
}

#[track_caller]
fn assert_hot(threads: &[Arc<OnceLock<Costs>>], mut meanwhile: impl FnMut()) {
    let costs = Vec::from_iter(threads.iter().map(|thread| finish(thread, &mut meanwhile)));
    let is_hot = |it: &&Costs| it.calls == 0 && it.allocations == 0 && it.faults <= FAULTS_MAX;
    assert!(costs.iter().all(is_hot), "{costs:#?}");
}

/// Calls `send` for each message: in bursts and one by one, with pauses in which a receiver would park.
fn produce(mut send: impl FnMut(usize)) {
    for nth in 0..COUNT {
        send(nth);
        let micros = if nth % 5_000 == 0 { 2_000 } else { u64::from(nth % 5_000 < 2_000) };
        let end = Instant::now() + Duration::from_micros(micros);
        while Instant::now() < end {
            spin_loop();
        }
    }
}

fn spinning<T: Send + 'static>(engine: &Engine) -> (Sender<T>, Receiver<T>) {
    engine.options().capacity(16_384).spin().channel().unwrap()
}

#[test]
fn the_watch_sees_a_system_call_and_an_allocation() {
    let thread = start(|| {
        thread::yield_now();
        std::hint::black_box(Box::leak(Box::new(0_u8)));
    });
    let costs = finish(&thread, &mut || ());
    assert!(costs.calls >= 1 && costs.allocations == 1, "{costs:?}");
}

#[test]
fn frames_pass_between_two_threads() {
    let ((mut tx, mut rx), mut arena) =
        (spinning::<Frame>(&Engine::new()), Arena::with_capacity(8 << 20));
    let bytes = |nth: usize| ([nth as u8; 275], 20 + nth % 256);
    let sender = start(move || {
        produce(|nth| assert!(tx.send(arena.copy(&bytes(nth).0[..bytes(nth).1])).is_ok()));
    });
    let receiver = start(move || {
        (0..COUNT).for_each(|nth| assert_eq!(rx.recv().unwrap().1, bytes(nth).0[..bytes(nth).1]));
    });
    assert_hot(&[sender, receiver], || ());
}

/// The other channels have so many lanes that their sweeps forget some.
#[test]
fn a_polling_loop_reads_many_senders_beside_other_channels() {
    let engine = Engine::new();
    let (tx, mut rx) = engine.options::<usize>().capacity(256).spin().channel().unwrap();
    let mut senders = Vec::from_iter((0..20).map(|_| tx.new_lane()));
    let _others = Vec::from_iter((0..20).map(|_| engine.channel::<u8>()));
    (0..1_000).for_each(|_| parts::sweep(&engine));

    let sender = start(move || produce(|nth| senders[nth % 20].send(nth).unwrap()));
    let receiver = start(move || {
        let polls = std::iter::repeat_with(|| rx.try_recv());
        let messages = polls.filter(|polled| *polled != Err(TryRecvError::Empty)).take(COUNT);
        assert_eq!(messages.map(|it| it.unwrap().1).sum::<usize>(), COUNT * (COUNT - 1) / 2);
    });
    assert_hot(&[sender, receiver], || parts::sweep(&engine));
}

#[test]
fn a_broadcaster_feeds_a_subscriber_and_a_skipping_member() {
    let quotes = Engine::new().options::<usize>().capacity(4_096).inbox(64).spin().group().unwrap();
    let (mut desk, mut chart) = (quotes.subscribe(), quotes.subscribe_skipping());
    let mut feed = quotes.broadcaster();
    let sender = start(move || produce(|nth| feed.send(nth).unwrap()));
    let receiver = start(move || {
        for nth in 0..COUNT {
            assert_eq!(desk.recv().unwrap().1, nth);
            if nth % 9_000 == 0 {
                assert!(matches!(chart.recv_event(), Ok(Event::Message(..) | Event::Notice(..))));
            }
        }
        assert!(chart.missed() > 0);
    });
    assert_hot(&[sender, receiver], || ());
}

#[test]
fn a_merge_reads_two_channels_and_a_sender_waits_for_its_numbers() {
    let engine = Engine::new();
    let ((mut bids, first), (mut asks, second)) = (spinning(&engine), spinning(&engine));
    let mut book = Merge::new([first, second]).unwrap();
    let sender = start(move || {
        produce(|nth| match nth % 1_000 {
            0 => _ = asks.send_stamped(nth).unwrap(),
            _ => bids.send(nth).unwrap(),
        });
    });
    let receiver = start(move || (0..COUNT).for_each(|_| assert!(book.recv().is_ok())));
    assert_hot(&[sender, receiver], || ());
}

/// The receiver begins when the lane is full, so each slot has its allotment.
#[test]
fn each_message_is_stamped() {
    let engine = Engine::new();
    let (mut tx, mut rx) = engine.options().capacity(256).spin().channel().unwrap();
    let clock = engine.clock();
    let sender = start(move || (0..COUNT).for_each(|nth| _ = tx.send_stamped(nth).unwrap()));
    let receiver = start(move || {
        while clock.now().get() < 256 {
            spin_loop();
        }
        (0..COUNT).for_each(|nth| assert_eq!(rx.recv().unwrap().1, nth));
    });
    assert_hot(&[sender, receiver], || ());
}

#[test]
fn a_broadcaster_does_no_work_for_skipping_members_that_poll() {
    let engine = Engine::new();
    let quotes = engine.options::<usize>().capacity(64).inbox(2).spin().group().unwrap();
    let (mut hot, mut cold) = (quotes.subscribe_skipping(), engine.group().subscribe_skipping());
    quotes.join(&cold.address()).unwrap();
    let mut feed = quotes.broadcaster();
    let sender = start(move || produce(|nth| _ = feed.send_stamped(nth).unwrap()));
    let receiver = start(move || while !hot.try_recv().is_ok_and(|it| it.1 == COUNT - 1) {});
    assert_hot(&[sender, receiver], || while cold.try_recv().is_ok() {});
}

#[test]
fn a_merge_reads_a_plain_channel_with_many_lanes_and_a_small_inbox() {
    let engine = Engine::new();
    let (_tx, first) = spinning(&engine);
    let (tx, second) = engine.options::<usize>().inbox(2).channel().unwrap();
    let mut senders = lanes![tx; 20];
    let mut book = Merge::new([first, second]).unwrap();
    senders.iter_mut().for_each(|tx| _ = tx.send_batch(0..1_000).unwrap());
    let receiver =
        start(move || assert_eq!((0..COUNT).flat_map(|_| book.try_recv()).count(), 20_000));
    assert_hot(&[receiver], || ());
}
