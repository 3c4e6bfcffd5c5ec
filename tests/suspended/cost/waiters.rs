//! W15: to begin or to drop a wait searches no list of other waiters.
//!
//! Each kind of wait is counted among few and among many of its kind. The waiters are tasks; a thread that blocks
//! enters the same lists. Some lists are compacted when half of their waiters have left. That takes constant time on
//! average, and no test here drops so many.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Seq};

use crate::lanes::lanes;
use crate::stepping::{install, instructions_of};

const FEW: usize = 10;

/// Far from a power of two, where a list would move to more memory.
const MANY: usize = 3_000;

/// How many more instructions a step may take among many than among few. That is twice what the deeper trees and heaps
/// take, and less than a walk over half of the waiters.
const EXTRA_MAX: usize = if cfg!(debug_assertions) { 4 * MANY } else { MANY / 2 };

/// Each step with its instructions.
type Costs = Vec<(String, usize)>;

/// Notes that a task was woken.
#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, SeqCst);
    }
}

/// Polls a future until it no longer asks for another poll.
fn park<F: Future>(future: F) -> Pin<Box<F>> {
    let (mut future, woken) = (Box::pin(future), Arc::new(Woken::default()));
    let waker = Waker::from(woken.clone());
    for _ in 0..100 {
        assert!(future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        if !woken.0.swap(false, SeqCst) {
            return future;
        }
    }
    panic!("the task does not park");
}

/// Parks a wait for each handle, and counts the instructions of some that begin and of some that are dropped.
///
/// The waits of the first, the middle and the last handle begin after all others. So they are at the front, in the
/// middle and at the end of a list that is sorted by sequence numbers, and at the end of a queue. The waits of their
/// neighbours are at those three places of a queue.
fn costs<'a, H: Send, F: Future + Send>(
    handles: &'a mut [H],
    wait: impl Fn(&'a mut H) -> F + Sync,
) -> Costs {
    let last = handles.len() - 1;
    let late = [("first", 0), ("middle", last / 2), ("last", last)];
    let early = [("oldest", 1), ("middle early", last / 2 + 1), ("last early", last - 1)];
    let mut handles = Vec::from_iter(handles.iter_mut().map(Some));
    let mut parked = Vec::from_iter(handles.iter().map(|_| None));
    let mut begin = |index: usize| parked[index] = Some(park(wait(handles[index].take().unwrap())));
    (1..last).filter(|&index| index != last / 2).for_each(&mut begin);

    let mut costs = Costs::new();
    for (place, index) in late {
        costs.push((format!("to begin the {place} wait"), instructions_of(|| begin(index))));
    }
    for (place, index) in late.into_iter().chain(early) {
        costs.push((format!("to drop the {place} wait"), instructions_of(|| parked[index] = None)));
    }
    costs
}

/// Compares the [`costs`] among few and many waiters. `among` gets a new engine, and the number of waiters.
#[track_caller]
fn assert_no_search(among: impl Fn(Engine, usize) -> Costs) {
    let _stepping = install();
    let engine = || Engine::builder().capacity(1).inbox(1).build().unwrap();
    let [few, many] = [FEW, MANY].map(|count| among(engine(), count));
    for ((step, few), (_, many)) in few.into_iter().zip(many) {
        assert!(
            many <= few + EXTRA_MAX,
            "{step} takes {few} instructions among {FEW} waiters, and {many} among {MANY}"
        );
    }
}

fn many<H>(count: usize, handle: impl FnMut() -> H) -> Vec<H> {
    std::iter::repeat_with(handle).take(count).collect()
}

/// Rising numbers that no test reaches.
fn far_seqs(count: usize) -> Vec<Seq> {
    (1_000_000..).map(Seq::new).take(count).collect()
}

#[test]
fn a_wait_for_the_clock_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let clock = engine.clock();
        costs(&mut far_seqs(count), |seq| clock.reached(*seq))
    });
    assert_no_search(|engine, count| {
        let clock = engine.clock();
        costs(&mut vec![(); count], |()| clock.reached(Seq::new(1)))
    });
}

#[test]
fn a_wait_for_an_event_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let mut channels = many(count, || engine.channel::<u8>());
        costs(&mut channels, |(_, rx)| rx.recv_event_async())
    });
}

#[test]
fn a_wait_for_a_progress_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let (_tx, mut rx) = engine.channel::<u8>();
        let progress = rx.progress();
        costs(&mut far_seqs(count), |seq| progress.wait_handled_async(*seq))
    });
    // The clock has passed this number, and the receiver has not.
    assert_no_search(|engine, count| {
        let (mut tx, mut rx) = engine.channel();
        let (progress, seq) = (rx.progress(), tx.send_stamped(0_u8).unwrap());
        costs(&mut vec![(); count], |()| progress.wait_handled_async(seq))
    });
}

#[test]
fn a_wait_for_a_job_searches_no_waiters() {
    for is_one_job in [true, false] {
        assert_no_search(|engine, count| {
            let (mut tx, mut rx) = engine.channel();
            let progress = rx.progress();
            let workers = vec![rx.into_shared(); count];
            let mut jobs = Vec::from_iter(workers.iter().map(|worker| {
                tx.send(0_u8).unwrap();
                worker.recv().unwrap().0
            }));
            if is_one_job {
                jobs = vec![jobs[0]; count];
            }
            costs(&mut jobs, |job| progress.wait_handled_async(*job))
        });
    }
}

#[test]
fn a_receiver_behind_another_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let group = engine.group();
        let mut ahead = group.subscribe();
        let mut stages = many(count, || group.subscribe());
        stages.iter_mut().for_each(|stage| stage.behind(&[ahead.progress()]).unwrap());
        let mut all = group.broadcaster();
        all.send_stamped(0_u8).unwrap();
        costs(&mut stages, |stage| stage.recv_async())
    });
}

#[test]
fn a_member_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let all = engine.group::<u8>().broadcaster();
        costs(&mut many(count, || all.group().subscribe()), |member| member.recv_async())
    });
}

#[test]
fn a_shared_receiver_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let (_tx, rx) = engine.channel::<u8>();
        costs(&mut vec![rx.into_shared(); count], |worker| worker.recv_async())
    });
    assert_no_search(|engine, count| {
        let (_tx, rx) = engine.channel::<u8>();
        costs(&mut vec![rx.into_shared(); count], |worker| worker.handle_batch_async(2, |_, _| ()))
    });
}

#[test]
fn a_shared_sender_searches_no_waiters() {
    let at_full_lane = |engine: Engine, count| {
        let (mut tx, rx) = engine.channel();
        tx.send(0_u8).unwrap();
        (vec![tx.into_shared(); count], rx)
    };
    assert_no_search(|engine, count| {
        costs(&mut at_full_lane(engine, count).0, |tx| tx.send_async(0))
    });
    assert_no_search(|engine, count| {
        costs(&mut at_full_lane(engine, count).0, |tx| tx.send_stamped_async(0))
    });
    assert_no_search(|engine, count| {
        costs(&mut at_full_lane(engine, count).0, |tx| tx.reserve_async())
    });
    assert_no_search(|engine, count| costs(&mut at_full_lane(engine, count).0, |tx| tx.closed()));
}

#[test]
fn a_shared_broadcaster_searches_no_waiters() {
    let at_full_lane = |engine: Engine, count| {
        let group = engine.group();
        let (member, mut all) = (group.subscribe(), group.broadcaster());
        all.send(0_u8).unwrap();
        (vec![all.into_shared(); count], member)
    };
    assert_no_search(|engine, count| {
        costs(&mut at_full_lane(engine, count).0, |all| all.send_async(0))
    });
    assert_no_search(|engine, count| {
        costs(&mut at_full_lane(engine, count).0, |all| all.no_members())
    });
}

#[test]
fn a_sender_searches_no_waiters() {
    let at_full_lanes = |engine: Engine, count| {
        let (tx, rx) = engine.channel();
        let mut senders = lanes![tx; count];
        senders.iter_mut().for_each(|tx| tx.send(0_u8).unwrap());
        engine.run_until_idle();
        (senders, rx)
    };
    assert_no_search(|engine, count| {
        costs(&mut at_full_lanes(engine, count).0, |tx| tx.send_async(0))
    });
    assert_no_search(|engine, count| costs(&mut at_full_lanes(engine, count).0, |tx| tx.closed()));
}

#[test]
fn a_broadcaster_at_a_full_lane_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let group = engine.group();
        let (_member, mut speakers) = (group.subscribe(), lanes![group.broadcaster(); count]);
        speakers.iter_mut().for_each(|all| all.send(0_u8).unwrap());
        engine.run_until_idle();
        costs(&mut speakers, |all| all.send_async(0))
    });
}

#[test]
fn a_wait_for_no_members_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let group = engine.group();
        let (_member, mut speakers) = (group.subscribe(), lanes![group.broadcaster(); count]);
        speakers.iter_mut().for_each(|all| all.send(0_u8).unwrap());
        engine.run_until_idle();
        costs(&mut speakers, |all| all.no_members())
    });
}

#[test]
fn an_outbox_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let group = engine.group();
        let _member = group.subscribe();
        let mut outboxes = many(count, || {
            let mut outbox = engine.outbox();
            let to = outbox.add_group(&group).unwrap();
            outbox.send_next(to, 0_u8).unwrap();
            (outbox, to)
        });
        engine.run_until_idle();
        costs(&mut outboxes, |(outbox, to)| outbox.send_next_async(*to, 0))
    });
}

#[test]
fn a_wait_at_a_slot_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let slot = engine.slot::<u8>();
        costs(&mut vec![slot.latest(); count], |latest| latest.changed())
    });
    assert_no_search(|engine, count| {
        let slot = engine.slot::<u8>();
        let mut readers = Vec::from_iter(far_seqs(count).into_iter().map(|at| (slot.latest(), at)));
        costs(&mut readers, |(latest, at)| latest.at_least_async(*at))
    });
    assert_no_search(|engine, count| {
        let slot = engine.slot::<u8>();
        let (publisher, _latest) = (slot.publisher(), slot.latest());
        costs(&mut vec![(); count], |()| publisher.closed())
    });
}

#[test]
fn a_wait_for_a_mark_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let (tx, _rx) = engine.channel::<u8>();
        let mut gates = many(count, || engine.marker().gate(&[tx.source()]).ok());
        engine.run_until_idle();
        costs(&mut gates, |gate| gate.take().unwrap())
    });
    assert_no_search(|_, count| {
        let engine = Engine::builder().drive(Drive::manual(|| {})).build().unwrap();
        let mut tickets = many(count, || Some(engine.marker().submit()));
        costs(&mut tickets, |ticket| ticket.take().unwrap())
    });
}

#[test]
fn a_wait_for_a_reply_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let (_replies, mut answers): (Vec<_>, Vec<_>) =
            (0..count).map(|_| engine.reply::<u8>()).map(|(reply, it)| (reply, Some(it))).unzip();
        costs(&mut answers, |answer| answer.take().unwrap())
    });
    assert_no_search(|engine, count| {
        costs(&mut many(count, || engine.reply::<u8>()), |(reply, _)| reply.closed())
    });
}

#[test]
fn a_wait_for_a_close_searches_no_waiters() {
    assert_no_search(|engine, count| {
        let (mut tx, _rx) = engine.channel();
        tx.send(0_u8).unwrap();
        costs(&mut vec![(); count], |()| engine.close_when_quiet_async(Duration::MAX))
    });
}
