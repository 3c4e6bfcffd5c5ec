//! Tasks and threads at random, under a seed: they send, receive, give up, join, leave and move. Each letter to a
//! receiver that stays arrives once, in order.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};
use std::thread;

use fastrand::Rng;
use mainspring::parts::WithInbox;
use mainspring::{
    Address, Broadcaster, Drive, Engine, Event, Idle, Merge, Outbox, Progress, Receiver, Sender,
    Seq, Target,
};
use parking_lot::Mutex;
use smol::stream::StreamExt;

use crate::support::executors::{
    Job, Runtime, all, block_on, forget, in_thread, job, poll_times, yield_now,
};
use crate::support::{
    Letter, Stamped, assert_complete, assert_dense, assert_in_order, repeats, to_the_end, until,
};

const AUTHORS: usize = 4;
const EACH: u64 = 150;

/// Writes all letters of an author, in changing ways, and drops some sends before they are ready.
async fn write(mut tx: Sender<Letter>, author: usize, mut random: Rng) {
    for index in 0..EACH {
        let letter = Letter { author, index };
        match random.u64(..6) {
            0 => tx.send_async(letter).await.unwrap(),
            1 => assert!(tx.send_stamped_async(letter).await.unwrap() > Seq::ZERO),
            2 => {
                // Dropped once or twice, then sent.
                let mut letter = letter;
                for _ in 0..2 {
                    let mut sending = tx.send_async(letter);
                    if poll_times(random.usize(..16), &mut sending).await.is_some() {
                        letter.author = AUTHORS;
                        break;
                    }
                    letter = sending.into_inner().unwrap();
                    yield_now().await;
                }
                if letter.author != AUTHORS {
                    tx.send_async(letter).await.unwrap();
                }
            }
            3 => {
                let mut stamping = tx.send_stamped_async(letter);
                poll_times(random.usize(..16), &mut stamping).await;
                // `None` if it was sent, numbered or not.
                let back = stamping.into_inner();
                if let Some(letter) = back {
                    tx.send_async(letter).await.unwrap();
                }
            }
            4 => {
                // A new lane for the rest: the earlier letters get their numbers first.
                tx.send_stamped_async(letter).await.unwrap();
                let next = tx.new_lane();
                drop(std::mem::replace(&mut tx, next));
            }
            _ => {
                tx.send_async(letter).await.unwrap();
                // The rest is sent by a thread for a while.
                if random.u64(..10) == 0 {
                    tx = in_thread(move || {
                        tx.stamped().unwrap();
                        tx
                    })
                    .await;
                }
            }
        }
    }
}

/// Reads everything, in changing ways, and drops some receives before they are ready.
async fn read(mut rx: Receiver<Letter>, mut random: Rng) -> Vec<Stamped> {
    let mut letters = Vec::new();
    let mut told = Seq::ZERO;
    loop {
        let polls = match random.u64(..3) {
            0 => random.usize(..16),
            _ => usize::MAX,
        };
        let mut batch = Vec::new();
        macro_rules! get {
            ($future:expr) => {
                if polls == usize::MAX {
                    Some($future.await)
                } else {
                    poll_times(polls, $future).await
                }
            };
        }
        let more = match random.u64(..5) {
            0 => get!(rx.recv_async()).map(|got| got.map(|got| batch.push(got)).is_ok()),
            1 => get!(rx.next()).map(|got| got.map(|got| batch.push(got)).is_some()),
            2 => get!(rx.handle_batch_async(3, |seq, letter| batch.push((seq, letter))))
                .map(|got| got.is_ok()),
            3 => get!(rx.recv_event_async()).map(|got| {
                match got {
                    Ok(Event::Message(seq, letter)) => batch.push((seq, letter)),
                    Ok(Event::Clock(seq)) => {
                        assert!(seq > told, "clock {seq} after {told}");
                        told = seq;
                    }
                    _ => {}
                }
                got.is_ok()
            }),
            _ => {
                // By a thread, if something comes soon.
                let read = in_thread(move || {
                    let got = rx.recv_timeout(std::time::Duration::from_micros(50));
                    (got, rx)
                })
                .await;
                rx = read.1;
                read.0.map(|got| batch.push(got)).ok().map(|()| true)
            }
        };
        for (seq, letter) in batch {
            assert!(seq > told, "told {seq} after {told}");
            told = seq;
            letters.push((seq.get(), letter));
        }
        match more {
            Some(true) => {}
            Some(false) => return letters,
            None => yield_now().await,
        }
    }
}

/// Short-lived ends: receivers that are dropped at once, merges, waits that are given up.
async fn disturb(engine: Engine, to: Address<Letter>, progress: Progress, mut random: Rng) {
    for _ in 0..60 {
        let clock = engine.clock();
        let ahead = Seq::new(clock.now().get() + random.u64(..20));
        let polls = random.usize(..16);
        match random.u64(..6) {
            0 => drop(poll_times(polls, clock.reached(ahead)).await.map(|got| got.unwrap())),
            1 => drop(
                poll_times(polls, progress.wait_handled_async(ahead)).await.map(|got| got.unwrap()),
            ),
            2 => {
                let (tx, mut rx) = engine.channel::<u8>();
                assert!(poll_times(polls, rx.recv_async()).await.is_none());
                drop(tx);
                assert!(rx.recv_async().await.is_err());
            }
            3 => {
                let mut merge = Merge::new([engine.receiver::<u8>(), engine.receiver()]).unwrap();
                assert!(poll_times(polls, merge.recv_async()).await.is_none());
                forget(poll_times(polls, merge.next()));
            }
            4 => {
                // A lane without messages, to a busy receiver.
                let joined = engine.sender(&to);
                yield_now().await;
                drop(joined);
            }
            _ => forget(clock.reached(ahead)),
        }
        yield_now().await;
    }
}

/// Goal: whatever tasks and threads do at a time, every letter arrives once and in the order of its author, numbers are
/// dense, and all tasks end. Method: see above; the seed chooses what happens, the executor, the drive and the sizes.
/// `MAINSPRING_SEED` sets one seed, `MAINSPRING_CASES` the number of seeds.
#[test]
fn everything_arrives_once_and_in_order() {
    let number = |name: &str| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    let seeds = match number("MAINSPRING_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("MAINSPRING_CASES").unwrap_or(42),
    };
    for seed in seeds {
        let letters = to_the_end(move || storm(seed));
        assert_complete(&letters, &[EACH; AUTHORS]);
        assert_dense(&letters, 1);
        assert_in_order(&letters);
    }
}

fn storm(seed: u64) -> Vec<Stamped> {
    let mut random = Rng::with_seed(seed);
    let runtime: Runtime = all()[seed as usize % all().len()];
    let drive = match random.u64(..3) {
        0 => Drive::thread(if random.bool() { Idle::Park } else { Idle::Yield }),
        _ => Drive::Callers,
    };
    let (capacity, inbox) = (1 << random.u64(..4), 1 << random.u64(..3));
    let builder = Engine::builder().capacity(capacity).inbox(inbox).drive(drive);
    let engine = builder.build().unwrap();
    let letters: Arc<Mutex<Vec<Stamped>>> = Arc::default();
    let mut jobs: Vec<Job> = Vec::new();
    let mut others = Vec::new();
    let mut receivers: Vec<_> = (0..2).map(|_| engine.receiver::<Letter>()).collect();
    for author in 0..AUTHORS {
        let tx = engine.sender(&receivers[author % 2].address()).unwrap();
        let work = write(tx, author, random.fork());
        // Some authors are threads of their own.
        if random.u64(..3) == 0 {
            others.push(thread::spawn(move || block_on(work)));
        } else {
            jobs.push(job(work));
        }
    }
    for rx in &mut receivers {
        let (progress, to) = (rx.progress(), rx.address());
        jobs.push(job(disturb(engine.clone(), to, progress, random.fork())));
    }
    for rx in receivers {
        let (to, random) = (letters.clone(), random.fork());
        jobs.push(job(async move {
            let got = read(rx, random).await;
            to.lock().extend(got);
        }));
    }
    drop(engine);
    runtime.run(jobs);
    others.into_iter().for_each(|other| other.join().unwrap());
    let mut letters = std::mem::take(&mut *letters.lock());
    letters.sort_unstable_by_key(|&(number, _)| number);
    letters
}

/// Runs a future in this thread, which spins until it was woken: so a message comes as close as possible to the moment
/// of parking.
fn spin_on<F: Future>(future: F) -> F::Output {
    struct Flag(AtomicBool);
    impl Wake for Flag {
        fn wake(self: Arc<Self>) {
            self.0.store(true, SeqCst);
        }
    }
    let flag = Arc::new(Flag(AtomicBool::new(true)));
    let waker = Waker::from(flag.clone());
    let mut future = pin!(future);
    loop {
        until(|| flag.0.swap(false, SeqCst));
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
    }
}

/// The asking end in a storm of questions.
enum Asks {
    Sender(Sender<u64>),
    Outbox(Outbox, Target<u64>),
    Broadcaster(Broadcaster<u64>),
}

impl Asks {
    async fn ask(&mut self, question: u64) {
        // Sometimes as a thread, sometimes as a task: a lane of one has a free slot, once the last question was read.
        let thread = question.is_multiple_of(3);
        match self {
            Self::Sender(tx) if thread => tx.send(question).unwrap(),
            Self::Sender(tx) => tx.send_async(question).await.unwrap(),
            Self::Outbox(out, to) if thread => out.send(*to, question).unwrap(),
            Self::Outbox(out, to) => out.send_async(*to, question).await.unwrap(),
            Self::Broadcaster(all) if thread => all.send(question).unwrap(),
            Self::Broadcaster(all) => all.send_async(question).await.unwrap(),
        }
    }
}

/// Goal: each message wakes a task that parks after each one, and relies on the fences of its senders, for every kind
/// of sender. Method: questions and answers, each from a thread of its own, so that most meet the other while it parks;
/// in between the receiver waits for an event, which needs more than fences.
#[test]
fn each_message_wakes_a_task_that_parks_after_each_one() {
    let trips = repeats(20_000);
    for drive in [Drive::Callers, Drive::thread(Idle::Park)] {
        for form in 0..3 {
            let drive = drive.clone();
            to_the_end(move || {
                let engine = Engine::builder().capacity(1).inbox(1).drive(drive).build().unwrap();
                let group = engine.group();
                let mut at_server = engine.receiver::<u64>();
                let mut asks = match form {
                    0 => Asks::Sender(engine.sender(&at_server.address()).unwrap()),
                    1 => {
                        let mut out = engine.outbox();
                        let to = out.add(&at_server.address()).unwrap();
                        Asks::Outbox(out, to)
                    }
                    _ => {
                        at_server = group.subscribe();
                        Asks::Broadcaster(group.broadcaster())
                    }
                };
                let (mut tx, mut at_client) = engine.channel::<u64>();
                let server = thread::spawn(move || {
                    spin_on(async {
                        for trip in 0..trips {
                            let question = match trip % 64 {
                                7 => loop {
                                    if let Event::Message(_, question) =
                                        at_server.recv_event_async().await.unwrap()
                                    {
                                        break question;
                                    }
                                },
                                8 => at_server.recv().unwrap().1,
                                _ => at_server.recv_async().await.unwrap().1,
                            };
                            assert_eq!(question, trip);
                            tx.send_async(question).await.unwrap();
                        }
                        (at_server, tx)
                    })
                });
                spin_on(async {
                    for trip in 0..trips {
                        asks.ask(trip).await;
                        assert_eq!(at_client.recv_async().await.unwrap().1, trip);
                    }
                });
                drop(server.join().unwrap());
            });
        }
    }
}
