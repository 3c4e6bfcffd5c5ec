//! Many messages through many ends that come and go, every promise checked on the way, in bounded memory.
//!
//! Eight senders and two outboxes send to four receivers that stay to the end, in every way, with pauses. Guests join
//! these receivers, send something and leave; they also bring receivers of their own, which leave with unread messages,
//! and are fenced from outside. What is checked, and how:
//!
//! - O1: the count of all seen numbers, and the sum of a hash of each, are those of `1..=clock`. Unread messages of a
//!   leaving receiver were sent by `send_stamped`, so their author knows their numbers. Only a value that comes back
//!   may have taken a number that no end sees: if a pass numbers it at the very moment in which its receiver leaves.
//! - O2: each message has its place in its author's order, and among the author's messages to this receiver; the latter
//!   must come without a gap. For the outboxes a board compares the receivers.
//! - O3: each message brings the clock that its author had read.
//! - O4, O5: every number is above all earlier ones at this receiver, clocks included.
//! - Drops: as many as there were messages.
//!
//! `MAINSPRING_SOAK=1000000000 cargo test --release --test engine soak::` sends that many messages;
//! `MAINSPRING_SOAK_MINUTES=10` begins new rounds, each of another form, for that time; `MAINSPRING_SEED` makes other
//! random choices (it does not fix the interleaving); `MAINSPRING_BARRIER=fence` selects the other form of the barrier.

mod author;
mod broadcasts;
mod closing;
mod stages;

use std::collections::HashMap;
use std::env;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;
use mainspring::parts::WithInbox;
use mainspring::{Address, Clock, Engine, Event, Receiver, RecvTimeoutError, TryRecvError, parts};
use parking_lot::Mutex;

use author::Author;

const RECEIVERS: usize = 4;
const SENDERS: usize = 8;
const OUTBOXES: usize = 2;

/// A message. Its drop is counted.
struct Letter {
    author: u32,
    /// Its place in the order of its author.
    nth: u64,
    /// Its place among the author's letters to this receiver.
    place: u64,
    /// The clock that the author had read.
    above: u64,
    /// The author sends nothing more to this receiver.
    last: bool,
}

/// Drops, in shards, so that counting adds little synchronisation between the threads.
static DROPPED: [AtomicU64; 16] = [const { AtomicU64::new(0) }; 16];

impl Drop for Letter {
    fn drop(&mut self) {
        DROPPED[self.author as usize % DROPPED.len()].fetch_add(1, Relaxed);
    }
}

/// Mostly returns at once; now and then spins for a while, or yields.
fn pause(random: &mut Rng) {
    match random.u64(..256) {
        0 => (0..random.u64(..2_000)).for_each(|_| std::hint::spin_loop()),
        1..3 => thread::yield_now(),
        _ => {}
    }
}

fn hash(number: u64) -> u64 {
    let mixed = (number ^ (number >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    mixed ^ (mixed >> 31)
}

/// The numbers seen so far, and the letters that there were.
#[derive(Default)]
struct Seen {
    count: u64,
    hashes: u64,
    written: u64,
    /// Letters that came back because their receiver had gone.
    returned: u64,
}

impl Seen {
    fn add(&mut self, number: u64) {
        self.count += 1;
        self.hashes = self.hashes.wrapping_add(hash(number));
    }

    fn join(&mut self, other: &Self) {
        self.count += other.count;
        self.hashes = self.hashes.wrapping_add(other.hashes);
        self.written += other.written;
        self.returned += other.returned;
    }
}

/// What all threads share.
struct Stage {
    engine: Engine,
    clock: Clock,
    addresses: Vec<Address<Letter>>,
    /// Receivers may leave while a thread sends to them.
    under_way: bool,
    authors: AtomicU32,
    /// Regular authors that are not done.
    busy: AtomicUsize,
    /// For each outbox, and each receiver, the last letter that came: place in the order, number.
    board: [Mutex<[(u64, u64); RECEIVERS]>; OUTBOXES],
    total: Mutex<Seen>,
}

/// A receiver that checks its letters.
struct Reader<'a> {
    stage: &'a Stage,
    id: usize,
    /// The last number that it got, of a message or of the clock.
    told: u64,
    /// The number up to which it knows that it has everything.
    caught_up: u64,
    /// By author: the place among the letters to this receiver, the place in the author's order.
    authors: HashMap<u32, (u64, u64)>,
    seen: Seen,
}

impl Reader<'_> {
    fn note(&mut self, number: u64, letter: &Letter) {
        let Letter { author, nth, place, above, last } = *letter;
        assert!(number > self.told, "O4, O5: {number} after {} was told", self.told);
        assert!(number > self.caught_up, "O5: {number} after catching up to {}", self.caught_up);
        assert!(number > above, "O3: {number} was sent when the clock was at {above}");
        self.told = number;
        self.seen.add(number);
        let before = self.authors.entry(author).or_default();
        assert_eq!(place, before.0 + 1, "O2: letters of {author} to {}", self.id);
        assert!(nth > before.1, "O2: letters of {author}");
        *before = (place, nth);
        if last {
            self.authors.remove(&author);
        }
        if let Some(board) = self.stage.board.get(author as usize) {
            let mut board = board.lock();
            for (other_nth, other) in *board {
                assert_eq!(
                    other_nth < nth,
                    other < number,
                    "O2: {nth} {number}, {other_nth} {other}"
                );
            }
            board[self.id] = (nth, number);
        }
    }

    fn note_clock(&mut self, clock: u64) {
        assert!(clock > self.told, "O4: clock {clock} after {} was told", self.told);
        assert!((self.caught_up..=self.stage.clock.now().get()).contains(&clock));
        self.told = clock;
    }
}

fn read(stage: &Stage, mut rx: Receiver<Letter>, id: usize, mut random: Rng) {
    let mut reader =
        Reader { stage, id, told: 0, caught_up: 0, authors: HashMap::new(), seen: Seen::default() };
    loop {
        let open = match random.u64(..8) {
            0 => rx.recv().map(|(number, letter)| reader.note(number.get(), &letter)).is_ok(),
            1 => match rx.try_recv() {
                Ok((number, letter)) => {
                    reader.note(number.get(), &letter);
                    true
                }
                Err(error) => error == TryRecvError::Empty,
            },
            2 => match rx.recv_event() {
                Ok(event) => note_event(&mut reader, event),
                Err(_) => false,
            },
            3 => match rx.recv_event_timeout(Duration::from_micros(20)) {
                Ok(event) => note_event(&mut reader, event),
                Err(error) => error == RecvTimeoutError::Timeout,
            },
            4 => {
                let reached = rx.caught_up_to().get();
                assert!(reached >= reader.told && reached >= reader.caught_up);
                reader.caught_up = reached;
                true
            }
            _ => {
                let max = 1 + random.usize(..256);
                rx.handle_batch(max, |number, letter| reader.note(number.get(), &letter)).is_ok()
            }
        };
        if !open {
            break;
        }
        pause(&mut random);
    }
    assert_eq!(rx.try_recv().err(), Some(TryRecvError::Closed));
    assert!(reader.authors.is_empty(), "letters are missing: {:?}", reader.authors);
    stage.total.lock().join(&reader.seen);
}

fn note_event(reader: &mut Reader<'_>, event: Event<Letter>) -> bool {
    match event {
        Event::Message(number, letter) => reader.note(number.get(), &letter),
        Event::Clock(clock) => reader.note_clock(clock.get()),
        _ => unreachable!("an event that this test does not know"),
    }
    true
}

/// Counts a regular author as done, also when it panics.
struct Done<'a>(&'a Stage);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.busy.fetch_sub(1, Relaxed);
    }
}

/// How many messages a soak sends: `MAINSPRING_SOAK`, or `full` at full effort.
fn messages(full: u64) -> u64 {
    let stated = env::var("MAINSPRING_SOAK").ok();
    stated.map_or_else(|| crate::support::repeats(full), |count| count.parse().unwrap())
}

/// Goal: O1 to O5 and the drops, at length, with threads. Method: see above. In one half of the messages, guests'
/// receivers leave only when no thread sends to them, so that every number is seen; the other half has all guests.
#[test]
fn a_soak_keeps_every_promise() {
    let messages = messages(if cfg!(debug_assertions) { 1_200_000 } else { 10_000_000 });
    let seed = seed();
    let mut random = Rng::with_seed(seed);
    let minutes = env::var("MAINSPRING_SOAK_MINUTES").map_or(0, |count| count.parse().unwrap());
    let began = Instant::now();
    loop {
        for under_way in [false, true] {
            soak(messages / 2, seed, &mut random, under_way);
        }
        if began.elapsed() >= Duration::from_secs(60 * minutes) {
            break;
        }
    }
}

fn seed() -> u64 {
    env::var("MAINSPRING_SEED").map_or(1, |seed| seed.parse().unwrap())
}

fn soak(messages: u64, seed: u64, random: &mut Rng, under_way: bool) {
    DROPPED.iter().for_each(|shard| shard.store(0, Relaxed));
    let capacity = [8, 64, 1024][random.usize(..3)];
    let inbox = [2, 16, 256][random.usize(..3)];
    let mut builder = Engine::builder().capacity(capacity).inbox(inbox);
    // In a third of the rounds lanes become idle as soon as they are silent.
    let cold = random.u64(..3) == 0;
    if cold {
        builder = parts::idle_at_once(builder);
    }
    let engine = builder.build().unwrap();
    eprintln!(
        "MAINSPRING_SEED={seed}: {messages} messages, lanes of {capacity}{}, inboxes of {inbox}, {}",
        if cold { ", soon cold" } else { "" },
        parts::barrier_form(),
    );
    let receivers: Vec<_> = (0..RECEIVERS).map(|_| engine.receiver::<Letter>()).collect();
    let stage = Stage {
        clock: engine.clock(),
        addresses: receivers.iter().map(|rx| rx.address()).collect(),
        engine,
        under_way,
        authors: AtomicU32::new(0),
        busy: AtomicUsize::new(SENDERS + OUTBOXES),
        board: Default::default(),
        total: Mutex::default(),
    };
    let each = messages / (SENDERS + OUTBOXES) as u64;
    let stage = &stage;
    thread::scope(|scope| {
        let mut go = |work: Box<dyn FnOnce(&mut Author<'_>) + Send>| {
            let mut author = Author::new(stage, random.fork());
            scope.spawn(move || {
                work(&mut author);
                stage.total.lock().join(&author.seen);
            });
        };
        // The outboxes first: their authors' indices are those of the board.
        for _ in 0..OUTBOXES {
            let mut out = stage.engine.outbox();
            // Each receiver gets a source before any source can end.
            stage.addresses.iter().for_each(|address| assert!(out.add(address).is_ok()));
            go(Box::new(move |author| {
                let _done = Done(author.stage);
                author.send_to_all(&mut out, each);
            }));
        }
        for nth in 0..SENDERS {
            let to = nth % RECEIVERS;
            let mut tx = stage.engine.sender(&stage.addresses[to]).unwrap();
            go(Box::new(move |author| {
                let _done = Done(author.stage);
                author.send_all(&mut tx, to, each);
            }));
        }
        go(Box::new(|author| {
            while author.stage.busy.load(Relaxed) > 0 {
                author.visit();
            }
        }));
        for (id, rx) in receivers.into_iter().enumerate() {
            let random = random.fork();
            scope.spawn(move || read(stage, rx, id, random));
        }
    });
    settle_accounts(stage, messages);
}

/// Checks O1, and the drops.
fn settle_accounts(stage: &Stage, messages: u64) {
    let total = stage.total.lock();
    let last = stage.clock.now().get();
    assert!(last >= messages / 10 * 10, "{last} of {messages}");
    let hashes = (1..=last).fold(0_u64, |sum, number| sum.wrapping_add(hash(number)));
    let unseen =
        last.checked_sub(total.count).expect("O1: more numbers than the clock has counted");
    assert!(unseen <= total.returned, "O1: {unseen} numbers of {last} were not seen");
    let rest = hashes.wrapping_sub(total.hashes);
    let explained = match unseen {
        0 => rest == 0,
        1 => (1..=last).any(|number| hash(number) == rest),
        _ => true,
    };
    assert!(explained, "O1: a number is missing, and another was given twice");
    let dropped: u64 = DROPPED.iter().map(|shard| shard.load(Relaxed)).sum();
    assert_eq!(dropped, total.written, "drops");
}
