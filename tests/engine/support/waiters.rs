//! Threads and tasks that wait, and traffic that has nothing to do with them.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::thread::{self, JoinHandle};

use mainspring::{Clock, Engine, Receiver, Sender, Seq, WaitError, parts};
use parking_lot::Mutex;

use super::channels::used_channel;
use super::executors::{block_on, poll_once, poll_until_asleep};
use super::{until, until_kicked_since};

/// More waiters than one batch of wake-ups has.
pub(crate) const WAITERS: usize = 300;

/// Parks the futures, and drops two of each three, in a random order. Returns the others with their indices.
pub(crate) fn park_and_thin_out<F: Future>(
    futures: impl Iterator<Item = F>,
    waker: &Waker,
) -> Vec<(usize, Pin<Box<F>>)> {
    let mut parked = Vec::from_iter(futures.map(Box::pin).enumerate());
    parked.iter_mut().for_each(|(_, future)| poll_until_asleep(future, waker));
    fastrand::Rng::with_seed(85).shuffle(&mut parked);
    parked.truncate(WAITERS / 3);
    parked.sort_by_key(|(index, _)| *index);
    parked
}

/// Parks a thread at a lane that has had a message. Returns the lane's sender, and the thread, which returns the next
/// message.
pub(crate) fn parked_receiver(engine: &Engine) -> (Sender<u64>, JoinHandle<u64>) {
    let (tx, mut rx) = used_channel(engine);
    let requests = parts::pass_requests(engine);
    let thread = thread::spawn(move || rx.recv().unwrap().1);
    until_kicked_since(engine, requests);
    (tx, thread)
}

pub(crate) const FAR: Seq = Seq::new(u64::MAX / 2);

/// A channel that has nothing to do with the waiter.
pub(crate) struct Traffic<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) tx: Sender<u64>,
    pub(crate) rx: Receiver<u64>,
}

impl<'a> Traffic<'a> {
    pub(crate) fn new(engine: &'a Engine) -> Self {
        let (tx, rx) = engine.channel();
        Self { engine, tx, rx }
    }

    /// Sends and receives some bursts. Returns how many numbers were claimed during the sends, plus the passes.
    pub(crate) fn run(&mut self) -> u64 {
        let clock = self.engine.clock();
        let work = |rx: &Receiver<u64>| clock.now().get() + parts::shard_passes(&rx.address());
        let mut in_sends = 0;
        for _ in 0..10 {
            let before = work(&self.rx);
            (0..20).for_each(|value| self.tx.send(value).unwrap());
            in_sends += work(&self.rx) - before;
            (0..20).for_each(|value| assert_eq!(self.rx.recv().unwrap().1, value));
        }
        in_sends
    }

    pub(crate) fn run_until_watched(&mut self) {
        until(|| self.run() == 0 && parts::has_watcher(self.engine));
    }
}

/// Waits for a number, and returns whether it has come.
pub(crate) type Wait = fn(&Engine, Seq) -> Box<dyn FnOnce() -> bool + Send>;

pub(crate) const WAITS: [Wait; 6] = [
    |engine, seq| {
        let clock = engine.clock();
        Box::new(move || clock.wait_for(seq).is_ok())
    },
    |engine, seq| {
        let reached = engine.clock().reached(seq);
        Box::new(|| block_on(reached).is_ok())
    },
    |engine, seq| {
        let mut rx = engine.receiver::<u64>();
        Box::new(move || rx.progress().wait_handled(seq).is_ok())
    },
    |engine, seq| {
        let mut rx = engine.receiver::<u64>();
        Box::new(move || block_on(rx.progress().wait_handled_async(seq)).is_ok())
    },
    |engine, seq| {
        let mut rx = engine.receiver::<u64>();
        Box::new(move || rx.catch_up(seq, |_, _| ()).is_ok())
    },
    |engine, seq| {
        let (mut ahead, mut rx) = (engine.receiver::<u64>(), engine.receiver::<u64>());
        rx.behind(&[ahead.progress()]).unwrap();
        Box::new(move || rx.catch_up(seq, |_, _| _ = &ahead).is_ok())
    },
];

type Reached = Pin<Box<dyn Future<Output = Result<Seq, WaitError>> + Send>>;

/// Each time that the clock has moved: sends, and waits for its next move.
pub(crate) struct Restless {
    clock: Clock,
    tx: Mutex<(Sender<u64>, u64)>,
    wait: Mutex<Option<Reached>>,
}

pub(crate) const RESTLESS: u64 = 1000;

impl Restless {
    /// Sends the first of [`RESTLESS`] messages.
    pub(crate) fn start(engine: &Engine, tx: Sender<u64>) -> Arc<Self> {
        let restless = Arc::new(Self {
            clock: engine.clock(),
            tx: Mutex::new((tx, 0)),
            wait: Mutex::default(),
        });
        restless.clone().wake();
        restless
    }

    /// Drops the last wait, whose waker keeps this value alive.
    pub(crate) fn stop(&self) {
        drop(self.wait.lock().take());
    }
}

impl Wake for Restless {
    fn wake(self: Arc<Self>) {
        let (tx, sent) = &mut *self.tx.lock();
        if *sent == RESTLESS {
            return;
        }
        *sent += 1;
        tx.send(*sent).unwrap();
        let mut wait = Box::pin(self.clock.reached(Seq::new(*sent)));
        assert!(poll_once(&mut wait, &Waker::from(self.clone())).is_pending());
        // The wait that it replaces is over.
        drop(self.wait.lock().replace(wait));
    }
}
