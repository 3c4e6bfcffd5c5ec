//! Trees of three levels whose connections are cut, and whose processes restart.
//!
//! ```text
//!              0
//!        1           2          each process observes and exposes
//!      3   4       5   6
//! ```
//!
//! The two ends of a cut connection notice it at different times. Each reader checks each state. When the faults have
//! stopped, each observed object has one exposer in the tree, and all readers have its newest value.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

use mainspring::object::*;

use super::cluster::{ready, seeds};

const PLACES: usize = 7;
const OBJECTS: u32 = 3;
const STEP: Duration = Duration::from_millis(20);
/// How many bytes a socket holds.
const WINDOW: usize = 32 << 10;

fn parent(place: usize) -> usize {
    (place - 1) / 2
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

/// One direction of a connection. Its sender transmits only when it is woken.
#[derive(Default)]
struct Pipe {
    bytes: VecDeque<u8>,
    woken: Arc<Woken>,
}

impl Pipe {
    fn fill(&mut self, mut transmit: impl FnMut() -> Result<Option<Vec<u8>>, CloseReason>) {
        while self.bytes.len() < WINDOW && self.woken.0.swap(false, Relaxed) {
            if let Some(message) = transmit().unwrap() {
                self.bytes.extend(message);
                self.woken.0.store(true, Relaxed);
            }
        }
    }

    fn take(&mut self, rng: &mut fastrand::Rng) -> Vec<u8> {
        self.bytes.drain(..rng.usize(..=4 * self.bytes.len()).min(self.bytes.len())).collect()
    }
}

struct Connection {
    listener: ListenerLink,
    up: Pipe,
    down: Pipe,
}

struct Process {
    exchange: Exchange,
    /// Keeps the time of the exchange.
    site: Site,
    client: Option<ClientLink>,
    /// The listener's end of a cut connection to this process, until the listener notices.
    abandoned: Option<Connection>,
    connection: Option<Connection>,
    is_cut: bool,
    readers: BTreeMap<u32, (ObjectObserveContract, ObjectStateStream, Option<ObjectState>)>,
    writers: BTreeMap<u32, (ObjectExposeContract, Vec<ObjectStateSink>, DataBytes)>,
}

struct Tree {
    seed: u64,
    rng: fastrand::Rng,
    now: Instant,
    processes: Vec<Process>,
    offered: BTreeSet<(u32, DataBytes)>,
}

impl Tree {
    fn new(seed: u64) -> Self {
        let (rng, now) = (fastrand::Rng::with_seed(seed), Instant::now());
        let mut tree = Self { seed, rng, now, processes: Vec::new(), offered: BTreeSet::new() };
        tree.processes = (0..PLACES).map(|place| tree.start(place)).collect();
        tree
    }

    fn start(&mut self, place: usize) -> Process {
        let began = self.now - Duration::from_secs(1);
        let (exchange, mut site) = Exchange::builder().simulated(self.rng.u64(..), "local", began);
        site.handle_time(self.now);
        Process {
            client: (place > 0).then(|| ClientLink::new(&exchange, self.rng.u64(..)).unwrap()),
            exchange,
            site,
            abandoned: None,
            connection: None,
            is_cut: false,
            readers: BTreeMap::new(),
            writers: BTreeMap::new(),
        }
    }

    // ── programs and faults ────────────────────────────────────────────────────────────────────────────────

    fn observe(&mut self, place: usize, object: u32) {
        let process = &mut self.processes[place];
        let mut contract = process.exchange.object_observe_contract((["tag"], object)).build();
        let stream = ready(&mut contract).unwrap();
        process.readers.insert(object, (contract, stream, None));
    }

    /// Offers an object with a new value. Some values are large.
    fn expose(&mut self, place: usize, object: u32) {
        let len = if self.rng.u8(..8) == 0 { 40_000 } else { 8 };
        let mut data = vec![0; len];
        self.rng.fill(&mut data);
        let data = DataBytes::new(data);
        self.offered.insert((object, data.clone()));

        let Process { exchange, writers, .. } = &mut self.processes[place];
        let new = || {
            (exchange.object_expose_contract((["tag"], object)).build(), Vec::new(), data.clone())
        };
        let (_, sinks, newest) = writers.entry(object).or_insert_with(new);
        *newest = data.clone();
        sinks.retain(|sink| sink.publish(ObjectState::new(data.clone())).is_ok());
    }

    /// The client gives its connection up.
    fn disconnect(&mut self, place: usize) {
        let process = &mut self.processes[place];
        process.client.iter_mut().for_each(ClientLink::disconnect);
        process.abandoned = process.connection.take().or_else(|| process.abandoned.take());
    }

    fn restart(&mut self, place: usize) {
        for child in (1..PLACES).filter(|child| parent(*child) == place) {
            self.disconnect(child);
            self.processes[child].abandoned = None;
        }
        self.disconnect(place);
        let abandoned = self.processes[place].abandoned.take();
        self.processes[place] = Process { abandoned, ..self.start(place) };
    }

    fn act(&mut self, has_faults: bool) {
        let (place, object) = (self.rng.usize(..PLACES), self.rng.u32(..OBJECTS));
        match self.rng.u8(..if has_faults { 20 } else { 14 }) {
            0..3 => self.observe(place, object),
            3 => drop(self.processes[place].readers.remove(&object)),
            4..11 => self.expose(place, object),
            11 => drop(self.processes[place].writers.remove(&object)),
            12..14 => {
                self.processes[place].writers.values_mut().for_each(|writer| writer.1.clear());
            }
            14..17 => self.processes[place].is_cut ^= true,
            17..19 => self.disconnect(place),
            _ => self.restart(place),
        }
    }

    // ── time ───────────────────────────────────────────────────────────────────────────────────────────────

    fn run(&mut self, steps: u32) {
        for _ in 0..steps {
            self.now += STEP;
            for place in 0..PLACES {
                self.processes[place].site.handle_time(self.now);
                if place > 0 {
                    self.run_connection(place);
                }
                self.run_programs(place);
            }
        }
    }

    fn run_connection(&mut self, place: usize) {
        if self.processes[place].is_cut && self.rng.u8(..10) == 0 {
            self.disconnect(place);
        }
        let upstream = self.processes[parent(place)].exchange.clone();
        let Process { client, abandoned, connection, is_cut, .. } = &mut self.processes[place];
        abandoned.take_if(|_| self.rng.u8(..10) == 0);
        let Some(client) = client.as_mut().filter(|_| !*is_cut) else { return };

        let Connection { listener, up, down } = connection.get_or_insert_with(|| {
            let (up, down) = (Pipe::default(), Pipe::default());
            let wakers = [&up, &down].map(|pipe| Waker::from(pipe.woken.clone()));
            let mut listener =
                ListenerLink::new(&upstream, &place.to_string(), Rights::all(), 100, &wakers[1]);
            client
                .connect(&listener.welcome(Duration::from_secs(15)).unwrap(), &wakers[0])
                .unwrap();
            wakers.into_iter().for_each(Waker::wake);
            Connection { listener, up, down }
        });
        up.fill(|| client.transmit());
        listener.handle(&up.take(&mut self.rng)).unwrap();
        down.fill(|| listener.transmit());
        client.handle(&down.take(&mut self.rng)).unwrap();
    }

    fn run_programs(&mut self, place: usize) {
        let (seed, Process { readers, writers, .. }) = (self.seed, &mut self.processes[place]);
        for (contract, sinks, data) in writers.values_mut() {
            while let Some(sink) = ready(contract) {
                sinks.extend(sink.publish(ObjectState::new(data.clone())).is_ok().then_some(sink));
            }
        }
        for (object, (_, stream, last)) in readers {
            let Some(state) = ready(stream) else { continue };
            let is_offered = self.offered.contains(&(*object, state.data.clone()));
            assert!(is_offered, "seed {seed}: no exposer has offered this value");
            if let Some(last) = last.replace(state.clone()) {
                assert!(last.version <= state.version, "seed {seed}: a version has fallen");
                let is_new = last.version < state.version && !stream.is_repeat();
                assert!(
                    is_new || last.data == state.data,
                    "seed {seed}: another value is no new state"
                );
            }
        }
    }

    // ── checks ─────────────────────────────────────────────────────────────────────────────────────────────

    fn heal(&mut self) {
        self.processes.iter_mut().for_each(|process| process.is_cut = false);
        self.run(250);
    }

    /// Returns how many objects have readers and writers.
    fn assert_converged(&self) -> usize {
        let seed = self.seed;
        let check = |object: &u32| {
            let readers: Vec<_> =
                self.processes.iter().filter_map(|it| it.readers.get(object)).collect();
            let writers: Vec<_> =
                self.processes.iter().filter_map(|it| it.writers.get(object)).collect();
            let elected: Vec<_> =
                writers.iter().filter(|it| it.1.iter().any(|sink| !sink.has_ended())).collect();
            let is_served = !readers.is_empty() && !writers.is_empty();
            assert_eq!(elected.len(), usize::from(is_served), "seed {seed}: exposers of {object}");

            for (_, _, last) in readers {
                let live = last
                    .as_ref()
                    .filter(|state| state.freshness.is_live())
                    .map(|state| &state.data);
                assert!(
                    live == elected.first().map(|it| &it.2),
                    "seed {seed}: a reader of {object}"
                );
            }
            is_served
        };
        (0..OBJECTS).filter(check).count()
    }

    /// No process knows an object that concerns neither it nor a process below it.
    fn assert_pruned(&self) {
        for (place, process) in self.processes.iter().enumerate() {
            let is_below = |other: &usize| {
                std::iter::successors(Some(*other), |it| (*it > 0).then(|| parent(*it)))
                    .any(|it| it == place)
            };
            let below = (0..PLACES).filter(is_below).map(|other| &self.processes[other]);
            let wanted: BTreeSet<_> =
                below.flat_map(|it| it.readers.keys().chain(it.writers.keys())).collect();
            assert_eq!(
                process.exchange.snapshot().objects.len(),
                wanted.len(),
                "seed {}: at {place}",
                self.seed
            );
        }
    }
}

#[test]
fn a_tree_of_three_levels_converges_after_cuts_and_restarts() {
    let mut served = 0;
    for seed in seeds(60) {
        let mut tree = Tree::new(seed);
        for has_faults in [true, false, true] {
            for _ in 0..80 {
                tree.act(has_faults);
                let steps = tree.rng.u32(..4);
                tree.run(steps);
            }
            tree.heal();
            served += tree.assert_converged();
            tree.assert_pruned();
        }
    }
    assert!(served > seeds(60).count(), "{served}");
}

#[test]
fn a_cut_makes_the_states_below_it_stale_and_no_others() {
    let mut tree = Tree::new(1);
    [4, 6].into_iter().for_each(|place| tree.observe(place, 0));
    tree.expose(5, 0);
    tree.heal();
    let stale = |tree: &Tree| {
        [4, 6].map(|it| tree.processes[it].readers[&0].2.as_ref().unwrap().freshness.reason())
    };

    for (cut, expected) in [
        (1, [Some(StaleReason::HomeLost), None]),
        (2, [Some(StaleReason::ExposerLost), Some(StaleReason::HomeLost)]),
        (5, [Some(StaleReason::ExposerLost); 2]),
    ] {
        tree.processes[cut].is_cut = true;
        tree.run(250);
        assert_eq!(stale(&tree), expected, "cut above {cut}");
        tree.heal();
        assert_eq!(stale(&tree), [None; 2]);
    }
}
