//! All features of the engine at once, on real threads and tasks, while signals suspend the threads at random.
//!
//! ```text
//!   authors ──┬─ senders, a shared sender, an outbox ──▶ audit ◀── desk, in most rounds behind it
//!             ├─ broadcasts ─▶ a group that audit joins and leaves, and a chart may skip in; a group of workers
//!             ├─ new channels ─▶ a merge, which is read as a stream
//!             └─ jobs ─▶ a shared receiver, whose futures are cancelled
//! ```
//!
//! Each message has a frame. In some rounds, the ends of the audit spin.
//!
//! An author often waits, outside of the engine, until its last message was received. So a lost wake-up is a hang.
//! `MAINSPRING_SEED=7` repeats the choices of one round; the order of the threads differs each time.

mod author;
mod readers;
mod suspender;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use mainspring::parts::WithInbox;
use mainspring::{
    Address, Drive, Engine, Frame, Group, Idle, Progress, Receiver, Reply, Seq, SharedBroadcaster,
    SharedPublisher, SharedSender, Slot,
};
use parking_lot::Mutex;

use crate::support::executors::block_on;
use crate::support::repeats;

/// A round that makes no step for this long hangs.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone)]
struct Message {
    /// Unique in a round, and rising for each handle.
    id: u64,
    /// Names the handle that has sent it.
    handle: u64,
    /// A number that its author knew before.
    after: u64,
    is_broadcast: bool,
    /// Has [the bytes of the id](bytes_of).
    frame: Frame,
    is_received: Arc<OnceLock<()>>,
    reply: Arc<Mutex<Option<Reply<u64>>>>,
}

fn bytes_of(id: u64) -> Vec<u8> {
    vec![id as u8; id as usize * 37 % 300]
}

/// What the threads of a round share.
struct World {
    engine: Engine,
    /// Of the audit, the desk and the shared receiver.
    addresses: [Address<Message>; 3],
    audited: Progress,
    is_desk_behind: bool,
    quotes: Group<Message>,
    workers: Group<Message>,
    /// Holds the highest number that its publisher knew.
    state: Slot<u64>,
    ids: AtomicU64,
    /// The highest number that any thread has seen.
    known: AtomicU64,
    /// For each message that was received: its number, its handle, and how often it came unless it is a broadcast.
    received: Mutex<BTreeMap<u64, (Seq, u64, u32)>>,
    /// For each message that was sent to one receiver: its number, if the author has asked.
    sent: Mutex<BTreeMap<u64, Option<Seq>>>,
}

/// The ends that only authors have.
#[derive(Clone)]
struct Ends {
    shared: SharedSender<Message>,
    /// Brings new inputs to the merge.
    inputs: SharedSender<Receiver<Message>>,
    feed: SharedBroadcaster<Message>,
    state: SharedPublisher<u64>,
}

impl World {
    fn learn(&self, seq: Seq) {
        self.known.fetch_max(seq.get(), SeqCst);
    }

    /// Checks a message against its author's knowledge, answers it, and tells the author.
    fn receive(&self, seq: Seq, message: &Message) {
        assert!(seq.get() > message.after, "O3: {seq} after {}", message.after);
        assert_eq!(message.frame, bytes_of(message.id));
        self.learn(seq);
        let mut received = self.received.lock();
        let (first_seq, _, count) = received.entry(message.id).or_insert((seq, message.handle, 0));
        assert_eq!(*first_seq, seq, "a broadcast has one number");
        *count += u32::from(!message.is_broadcast);
        drop(received);
        let reply = message.reply.lock().take();
        reply.into_iter().for_each(|reply| reply.send(seq.get()).unwrap());
        message.is_received.get_or_init(|| ());
    }

    /// Each message has arrived once, under the number that its author was told, in the order of its handle.
    fn check(&self) {
        let (sent, received) = (self.sent.lock(), self.received.lock());
        for (id, stamp) in &*sent {
            let (seq, _, count) = received[id];
            assert_eq!((stamp.unwrap_or(seq), count), (seq, 1), "message {id}");
        }
        let (mut last_of_handle, mut owners) = (BTreeMap::new(), BTreeMap::new());
        for (id, &(seq, handle, count)) in &*received {
            assert!(
                count == 0 || sent.contains_key(id),
                "message {id} came back, and was received"
            );
            assert!(last_of_handle.insert(handle, seq) < Some(seq), "O2: message {id}");
            assert_eq!(owners.insert(seq, id), None, "O1: {seq} twice");
        }
    }
}

/// What a thread of a round does.
type Work = Box<dyn FnOnce(&World, fastrand::Rng) + Send>;

/// Reports the end of a thread, also by a panic.
struct Ending(Sender<bool>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.send(!thread::panicking()).ok();
    }
}

fn round(seed: u64) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let drive = if rng.u8(..4) == 0 { Drive::thread(Idle::Park) } else { Drive::Callers };
    let builder = Engine::builder().capacity(1 << rng.u8(..5)).inbox(1 << rng.u8(..4));
    let engine = builder.drive(drive).build().unwrap();
    let channel_of = |index| {
        let spins = index == 0 && seed % 8 == 3;
        // With a dispatcher thread, the ends cannot spin.
        let spinning = spins.then(|| engine.options().spin().channel().ok()).flatten();
        spinning.unwrap_or_else(|| engine.channel())
    };
    let (keepers, mut receivers): (Vec<_>, Vec<_>) = (0..3).map(channel_of).unzip();
    let world = Arc::new(World {
        addresses: std::array::from_fn(|index| receivers[index].address()),
        audited: receivers[0].progress(),
        is_desk_behind: seed % 4 != 2,
        quotes: engine.group(),
        workers: engine.group(),
        state: engine.slot(),
        ids: AtomicU64::new(0),
        known: AtomicU64::new(0),
        received: Mutex::default(),
        sent: Mutex::default(),
        engine,
    });
    let [audit, mut desk, jobs]: [_; 3] = receivers.try_into().unwrap();
    if world.is_desk_behind {
        desk.behind(std::slice::from_ref(&world.audited)).unwrap();
    }
    world.workers.join(&world.addresses[2]).unwrap();
    let (inputs, new_inputs) = world.engine.channel();
    let ends = Ends {
        shared: keepers[1].new_lane().into_shared(),
        inputs: inputs.into_shared(),
        feed: world.quotes.broadcaster().into_shared(),
        state: world.state.shared_publisher(0).unwrap(),
    };

    let (done, has_ended) = channel();
    let mut threads = Vec::new();
    let mut spawn = |work: Work| {
        let (world, rng, ending) = (world.clone(), rng.fork(), Ending(done.clone()));
        threads.push(thread::spawn(move || {
            let _ending = ending;
            work(&world, rng);
        }));
    };
    spawn(Box::new(|world, rng| readers::read(world, rng, audit, None)));
    spawn(Box::new(|world, rng| {
        readers::read(world, rng, desk, world.is_desk_behind.then_some(&world.audited));
    }));
    spawn(Box::new(|world, _| readers::read_merge(world, new_inputs)));
    if seed % 2 == 1 {
        let chart = world.quotes.subscribe_skipping();
        spawn(Box::new(|world, rng| readers::read(world, rng, chart, None)));
    }
    let jobs = jobs.into_shared();
    for jobs in [jobs.clone(), jobs] {
        spawn(Box::new(move |world, rng| readers::work(world, rng, &jobs)));
    }
    // The receivers close with the last author.
    let keepers = Arc::new(keepers);
    for (index, (ends, keepers)) in std::iter::repeat_n((ends, keepers), 2).enumerate() {
        spawn(Box::new(move |world, rng| {
            author::write(world, rng, &ends, index == 0);
            drop(keepers);
        }));
    }

    let (mut running, mut last_step) = (threads.len(), (0, Instant::now()));
    while running > 0 {
        match has_ended.recv_timeout(Duration::from_micros(300)) {
            Ok(is_fine) => {
                assert!(is_fine, "a thread has panicked, with seed {seed}");
                running -= 1;
            }
            Err(_) => suspender::suspend(&threads[rng.usize(..threads.len())]),
        }
        let ids = world.ids.load(SeqCst);
        if ids > last_step.0 {
            last_step = (ids, Instant::now());
        }
        assert!(last_step.1.elapsed() < PATIENCE, "it hangs, with seed {seed}");
    }
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    world.check();
    let report = block_on(world.engine.close_async(Duration::ZERO));
    assert!(report.is_clean(), "{report}, with seed {seed}");
}

#[test]
fn all_features_together_keep_the_promises() {
    match std::env::var("MAINSPRING_SEED") {
        Ok(seed) => round(seed.parse().unwrap()),
        Err(_) => (0..repeats(40)).for_each(round),
    }
}
