//! Broadcasts at length: members that stay, guests that come and go in every way, and broadcasters that do, too.
//!
//! The letters of each author are counted up, so a member gets them without a gap within its membership, and a member
//! that stays gets all. Values are counted: none is dropped twice, none is left.

use std::mem::forget;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::thread;

use fastrand::Rng;
use mainspring::parts::WithInbox;
use mainspring::{Broadcaster, Engine, Group, Receiver, RecvTimeoutError, Seq, TrySendError};
use parking_lot::Mutex;

/// A broadcast: its author, and its index there.
#[derive(Clone)]
struct Word {
    author: usize,
    index: u64,
    _there: Arc<()>,
}

const AUTHORS: usize = 3;

/// Counts an author as done, also when it panics.
struct Done<'a>(&'a AtomicUsize, &'a Mutex<Option<Broadcaster<Word>>>);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        if self.0.fetch_sub(1, SeqCst) == 1 {
            // Until now no member closes.
            drop(self.1.lock().take());
        }
    }
}

/// What a member has got.
#[derive(Default)]
struct Told {
    number: u64,
    next: [Option<u64>; AUTHORS],
    count: u64,
}

impl Told {
    fn note(&mut self, seq: Seq, &Word { author, index, .. }: &Word) {
        assert!(seq.get() > self.number, "O4");
        self.number = seq.get();
        let next = self.next[author].replace(index + 1);
        assert!(next.is_none_or(|next| next == index), "a gap: {index} and not {next:?}");
        self.count += 1;
    }
}

/// Reads in any way; false when it has closed.
fn read(rx: &mut Receiver<Word>, told: &mut Told, random: &mut Rng) -> bool {
    match random.u64(..8) {
        0..3 => rx.handle_batch(20, |seq, word| told.note(seq, &word)).is_ok(),
        3 | 4 => rx.handle_batch_ref(20, |seq, word| told.note(seq, word)).is_ok(),
        5 => rx.recv().map(|(seq, word)| told.note(seq, &word)).is_ok(),
        6 => match rx.recv_ref_timeout(std::time::Duration::from_micros(20)) {
            Ok(word) => {
                told.note(word.seq(), &word);
                true
            }
            Err(error) => error == RecvTimeoutError::Timeout,
        },
        _ => {
            let Ok(word) = rx.recv_ref() else { return false };
            told.note(word.seq(), &word);
            forget(word);
            // Its slot is free with the next message.
            rx.recv().map(|(seq, word)| told.note(seq, &word)).is_ok()
        }
    }
}

/// Broadcasts `count` messages, on one lane after the other, and removes the member that blocks it.
fn write(
    author: usize,
    count: u64,
    mut all: Broadcaster<Word>,
    there: &Arc<()>,
    stuck: &AtomicU64,
    mut random: Rng,
) {
    let word = |index| Word { author, index, _there: there.clone() };
    let mut index = 0;
    while index < count {
        match random.u64(..64) {
            0 => {
                // Waits for the number of the last message, since the two handles have no common order.
                all.stamped().ok();
                all = all.new_lane();
            }
            1 => all.reclaim(),
            2..20 => {
                let end = count.min(index + random.u64(..64));
                all.send_batch((index..end).map(word)).unwrap_or_else(|_| panic!("open"));
                index = end;
            }
            _ => {
                let mut next = Some(word(index));
                while let Some(word) = next.take() {
                    if let Err(error) = all.try_send(word) {
                        assert!(error.is_full());
                        next = Some(TrySendError::into_inner(error));
                        thread::yield_now();
                    }
                }
                index += 1;
            }
        }
        // A member that never reads is named in the end, and removed.
        if let Some(slowest) = all.slowest()
            && slowest.member.name() == Some("stuck")
        {
            stuck.fetch_add(u64::from(all.group().remove(&slowest.member)), SeqCst);
        }
    }
}

/// A guest: stays for a while, and leaves in one of the ways.
fn visit(
    engine: &Engine,
    group: &Group<Word>,
    idle: &Mutex<Option<Broadcaster<Word>>>,
    random: &mut Rng,
) {
    // While the idle broadcaster is there, the guest has a source. After the last one, it would wait for ever.
    let idle = idle.lock();
    if idle.is_none() {
        return;
    }
    let alone = engine.receiver();
    let mut rx = if random.bool() { group.subscribe() } else { alone };
    group.join(&rx.address()).ok();
    drop(idle);
    let (mut told, looks) = (Told::default(), random.u64(..30));
    for _ in 0..looks {
        if !read(&mut rx, &mut told, random) {
            return;
        }
    }
    let address = rx.address();
    match random.u64(..4) {
        0 => drop(rx),
        1 => {
            group.leave(&address);
            while read(&mut rx, &mut told, random) {}
        }
        2 => {
            let held = rx.try_recv_ref().ok();
            group.remove(&address);
            drop(held);
            while rx.recv().is_ok() {}
        }
        _ => {
            group.remove(&address);
            while rx.handle_batch(5, |seq, _| assert!(seq.get() > told.number)).is_ok() {}
        }
    }
}

/// Goal: as above. Method: three authors, two members that stay, two threads of guests, and now and then a member that
/// never reads.
#[test]
fn many_threads_keep_every_promise() {
    // A fiftieth of the other soak, since each broadcast goes to several members.
    let all = super::messages(2_000_000);
    let count: u64 = all / 50;
    let seed = std::env::var("MAINSPRING_SEED").map_or(7, |seed| seed.parse().unwrap());
    let mut random = Rng::with_seed(seed);
    let there = Arc::new(());
    let (busy, stuck) = (AtomicUsize::new(AUTHORS), AtomicU64::new(0));
    for (capacity, inbox, part) in [(1, 1, 10), (8, 2, 3), (256, 64, 1)] {
        let engine = Engine::builder().capacity(capacity).inbox(inbox).build().unwrap();
        let (group, count) = (engine.group::<Word>(), count / (AUTHORS as u64 * part));
        let idle = Mutex::new(Some(group.broadcaster()));
        busy.store(AUTHORS, SeqCst);
        let members = [group.subscribe(), group.subscribe()];
        engine.run_until_idle();
        thread::scope(|scope| {
            let mut threads = Vec::new();
            let mut next = || random.fork();
            let (engine, group, there) = (&engine, &group, &there);
            let (busy, stuck, idle) = (&busy, &stuck, &idle);
            for mut rx in members {
                let mut random = next();
                threads.push(scope.spawn(move || {
                    let mut told = Told::default();
                    while read(&mut rx, &mut told, &mut random) {}
                    assert_eq!((told.next, told.count), ([Some(count); AUTHORS], 3 * count));
                }));
            }
            for author in 0..AUTHORS {
                let (all, random) = (group.broadcaster(), next());
                threads.push(scope.spawn(move || {
                    let _done = Done(busy, idle);
                    write(author, count, all, there, stuck, random);
                }));
            }
            for _ in 0..2 {
                let mut random = next();
                threads.push(scope.spawn(move || {
                    while busy.load(SeqCst) == AUTHORS {
                        visit(engine, group, idle, &mut random);
                    }
                }));
            }
            threads.push(scope.spawn(move || {
                let never_reads = || engine.options().name("stuck").receiver().unwrap();
                while busy.load(SeqCst) == AUTHORS {
                    let rx = never_reads();
                    if group.join(&rx.address()).is_ok() {
                        // Where all authors wait for this member, none can ask which one it is.
                        let mut patience = 300;
                        while group.members().contains(&rx.address()) && patience > 0 {
                            thread::yield_now();
                            patience -= 1;
                        }
                        group.remove(&rx.address());
                    }
                }
            }));
            // The thread sanitizer sees a join, but not the end of a scope.
            threads.into_iter().for_each(|thread| thread.join().unwrap());
        });
        eprintln!("{} members that never read were named", stuck.load(SeqCst));
        assert_eq!(engine.clock().now().get(), 3 * count);
        drop((group, engine));
        assert_eq!(Arc::strong_count(&there), 1, "values are left");
    }
}
