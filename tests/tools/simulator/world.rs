//! The world: its processes, the network between them, and what the processes believe of each other.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;
use std::time::{Duration, Instant};

use fastrand::Rng;

use super::{Input, News, Output, Process};

/// Groups of processes that can be cut off from each other.
const GROUPS: usize = 4;

/// The first pause before a lost part of a stream is sent again.
const RETRANSMISSION: Duration = Duration::from_millis(50);

/// How the network treats datagrams.
#[derive(Clone, Debug)]
pub struct Network {
    /// How long one is on its way. Some overtake others.
    pub latency: Range<Duration>,
    /// The share that is lost.
    pub loss: f64,
    /// The share that arrives twice, the second time up to a minute later.
    pub duplicates: f64,
}

impl Network {
    /// A local network with this loss.
    pub fn lan(loss: f64) -> Self {
        let latency = Duration::from_micros(200)..Duration::from_micros(800);
        Self { latency, loss, duplicates: 0.0 }
    }
}

/// What has happened so far.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// Datagrams that were sent, and their bytes.
    pub datagrams: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Bytes over connections.
    pub stream_bytes: u64,
    /// How often a process had to take a new life.
    pub renewals: u64,
    /// How often a process was told of the end of one that runs and that it could reach.
    pub false_ends: u64,
    /// The time that the processes took to compute.
    pub computed: Duration,
}

/// What the others have learned of the end of a process.
#[derive(Clone, Debug)]
pub struct Watch {
    id: u32,
    life: u64,
    began: Duration,
    /// When another process first had no answer from it.
    pub suspected: Option<Duration>,
    /// When each of the others knew of its end.
    pub known: Vec<Duration>,
}

enum Happening<T> {
    Data { from: u32, to: u32, data: Vec<u8>, is_read: bool },
    Timer { to: u32, start: u32, timer: T },
}

/// Something that happens at some time.
struct Due<T>(Duration, u64, Happening<T>);

impl<T> PartialEq for Due<T> {
    fn eq(&self, other: &Self) -> bool {
        (self.0, self.1) == (other.0, other.1)
    }
}

impl<T> Eq for Due<T> {}

impl<T> PartialOrd for Due<T> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Due<T> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.0, self.1).cmp(&(other.0, other.1))
    }
}

struct Place<P> {
    process: Option<P>,
    /// How often it was started.
    starts: u32,
    life: u64,
    /// How late it reads what arrives.
    delay: Duration,
    paused_until: Duration,
    is_leaving: bool,
    group: usize,
}

/// Processes on a network, in virtual time.
pub struct World<P: Process> {
    /// The seed, which repeats the run.
    pub seed: u64,
    /// The time.
    pub now: Duration,
    /// The network.
    pub network: Network,
    /// What has happened so far.
    pub totals: Totals,
    /// The process that ended last, if it is watched.
    pub watch: Option<Watch>,
    /// Lives that some processes saw end although they go on, and how many of them did.
    pub false_ends: BTreeMap<(u32, u64), usize>,
    places: Vec<Place<P>>,
    happenings: BinaryHeap<Reverse<Due<P::Timer>>>,
    happened: u64,
    /// Whether datagrams from one group to another are lost.
    cuts: [[bool; GROUPS]; GROUPS],
    /// For each process and each other one: the life in which it holds the other one for a member, or 0.
    beliefs: Vec<u16>,
    living: usize,
    /// How many pairs of living processes know each other's current life.
    acquainted: usize,
    output: Output<P::Timer>,
    rng: Rng,
}

impl<P: Process> World<P> {
    /// A world with places for so many processes, none of which runs.
    pub fn new(places: usize, network: Network, seed: u64) -> Self {
        let place = |_| Place {
            process: None,
            starts: 0,
            life: 0,
            delay: Duration::ZERO,
            paused_until: Duration::ZERO,
            is_leaving: false,
            group: 0,
        };
        Self {
            seed,
            now: Duration::ZERO,
            network,
            totals: Totals::default(),
            watch: None,
            false_ends: BTreeMap::new(),
            places: (0..places).map(place).collect(),
            happenings: BinaryHeap::new(),
            happened: 0,
            cuts: [[false; GROUPS]; GROUPS],
            beliefs: vec![0; places * places],
            living: 0,
            acquainted: 0,
            output: Output::default(),
            rng: Rng::with_seed(seed),
        }
    }

    /// A world in which all processes run and know each other.
    pub fn settled(places: usize, network: Network, seed: u64) -> Self {
        let mut world = Self::new(places, Network { loss: 0.0, ..network.clone() }, seed);
        for id in 0..places as u32 {
            world.start(id, (id > 0).then_some(0));
        }
        let took = world.run_until(Duration::from_secs(600), Self::all_know_all);
        assert!(took.is_some(), "seed {seed}: {} of {places} know each other", world.share_known());
        world.run(Duration::from_secs(10));
        world.network = network;
        world.false_ends.clear();
        world
    }

    /// How many processes run.
    pub fn living(&self) -> usize {
        self.living
    }

    /// The process at a place, if it runs.
    pub fn process(&self, id: u32) -> Option<&P> {
        self.places[id as usize].process.as_ref()
    }

    /// A random process that runs, other than the first.
    pub fn choose(&mut self) -> u32 {
        loop {
            let id = self.rng.u32(1..self.places.len() as u32);
            if self.process(id).is_some() {
                return id;
            }
        }
    }

    /// Whether each living process holds exactly the living ones for members, in their current lives.
    pub fn all_know_all(&self) -> bool {
        let is_right = |place: &Place<P>| {
            place.process.as_ref().is_none_or(|process| process.members() == self.living - 1)
        };
        self.acquainted == self.living * (self.living - 1) && self.places.iter().all(is_right)
    }

    /// The share of pairs that know each other's current life.
    pub fn share_known(&self) -> f64 {
        self.acquainted as f64 / (self.living * (self.living - 1)).max(1) as f64
    }

    // ── what happens to processes ──────────────────────────────────────────────────────────────────────────

    /// Starts a process, in a life after its last one. It joins through `contact`.
    pub fn start(&mut self, id: u32, contact: Option<u32>) {
        let (index, len, seed) = (id as usize, self.places.len(), self.rng.u64(..));
        assert!(self.process(id).is_none(), "{id} runs already");
        self.beliefs[index * len..(index + 1) * len].fill(0);
        let place = &mut self.places[index];
        (place.starts, place.is_leaving) = (place.starts + 1, false);
        // Room for lives that a process has to take without a start.
        place.life = (place.life / 16 + 1) * 16;
        place.process = Some(P::start(id, place.life, seed, len));
        self.living += 1;
        self.acquainted += self.acquaintances(id);
        if let Some(contact) = contact {
            self.handle(id, Input::Join(contact));
        }
    }

    /// Ends a process without a word, and watches what the others learn.
    pub fn crash(&mut self, id: u32) {
        self.acquainted -= self.acquaintances(id);
        let place = &mut self.places[id as usize];
        assert!(place.process.take().is_some(), "{id} does not run");
        self.living -= 1;
        let (life, began) = (place.life, self.now);
        self.watch = Some(Watch { id, life, began, suspected: None, known: Vec::new() });
    }

    /// Lets a process leave. It ends as soon as it says that it has left.
    pub fn leave(&mut self, id: u32) {
        let place = &mut self.places[id as usize];
        place.is_leaving = true;
        let (life, began) = (place.life, self.now);
        self.watch = Some(Watch { id, life, began, suspected: None, known: Vec::new() });
        self.handle(id, Input::Leave);
    }

    /// Stops a process for some time. What arrives meanwhile it finds afterwards.
    pub fn pause(&mut self, id: u32, time: Duration) {
        self.places[id as usize].paused_until = self.now + time;
    }

    /// Makes a process slow: it reads each message so late.
    pub fn delay(&mut self, id: u32, delay: Duration) {
        self.places[id as usize].delay = delay;
    }

    /// Puts a process into a group.
    pub fn assign(&mut self, id: u32, group: usize) {
        self.places[id as usize].group = group;
    }

    /// Cuts the way from one group to another, or opens it.
    pub fn cut(&mut self, from: usize, to: usize, is_cut: bool) {
        self.cuts[from][to] = is_cut;
    }

    fn can_reach(&self, from: u32, to: u32) -> bool {
        let [from, to] = [from, to].map(|id| self.places[id as usize].group);
        !self.cuts[from][to]
    }

    // ── time ───────────────────────────────────────────────────────────────────────────────────────────────

    /// Lets time pass.
    pub fn run(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Lets time pass until something holds. Returns how long that took, or none if it took longer than `most`.
    pub fn run_until(&mut self, most: Duration, holds: impl Fn(&Self) -> bool) -> Option<Duration> {
        let began = self.now;
        loop {
            if holds(self) {
                return Some(self.now - began);
            }
            let is_in_time = |Reverse(due): &Reverse<Due<_>>| due.0 <= began + most;
            if !self.happenings.peek().is_some_and(is_in_time) {
                self.now = began + most;
                return None;
            }
            let Reverse(Due(at, _, happening)) = self.happenings.pop()?;
            self.now = at;
            self.happen(happening);
        }
    }

    fn add(&mut self, at: Duration, happening: Happening<P::Timer>) {
        self.happened += 1;
        self.happenings.push(Reverse(Due(at, self.happened, happening)));
    }

    fn happen(&mut self, happening: Happening<P::Timer>) {
        match happening {
            Happening::Data { from, to, data, is_read } => {
                let place = &self.places[to as usize];
                if place.process.is_none() || !is_read && !self.can_reach(from, to) {
                    return;
                }
                let late = if is_read { Duration::ZERO } else { place.delay };
                let read_at = (self.now + late).max(place.paused_until);
                if read_at > self.now {
                    self.add(read_at, Happening::Data { from, to, data, is_read: true });
                } else {
                    self.handle(to, Input::Data(&data));
                }
            }
            Happening::Timer { to, start, timer } => {
                let place = &self.places[to as usize];
                if place.starts == start && place.paused_until > self.now {
                    self.add(place.paused_until, Happening::Timer { to, start, timer });
                } else if place.starts == start && place.process.is_some() {
                    self.handle(to, Input::Timer(timer));
                }
            }
        }
    }

    fn handle(&mut self, id: u32, input: Input<'_, P::Timer>) {
        let Some(process) = &mut self.places[id as usize].process else { return };
        let mut output = std::mem::take(&mut self.output);
        let began = Instant::now();
        process.handle(input, self.now, &mut output);
        self.totals.computed += began.elapsed();
        let (seed, news) = (self.seed, process.backlog());
        assert!(news <= 2 * self.places.len() + 256, "seed {seed}: {id} has {news} news to send");
        let start = self.places[id as usize].starts;
        for (after, timer) in output.timers.drain(..) {
            self.add(self.now + after, Happening::Timer { to: id, start, timer });
        }
        for (to, data) in output.datagrams.drain(..) {
            self.send(id, to, data);
        }
        for (to, data) in output.streams.drain(..) {
            self.send_stream(id, to, data);
        }
        for news in output.news.drain(..) {
            self.learn(id, news);
        }
        self.output = output;
    }

    fn latency(&mut self) -> Duration {
        let Range { start, end } = self.network.latency;
        start + (end - start).mul_f64(self.rng.f64())
    }

    fn send(&mut self, from: u32, to: u32, data: Vec<u8>) {
        self.totals.datagrams += 1;
        self.totals.bytes += data.len() as u64;
        if self.rng.f64() < self.network.duplicates {
            let again = Duration::from_secs(60).mul_f64(self.rng.f64());
            let data = data.clone();
            self.add(self.now + again, Happening::Data { from, to, data, is_read: false });
        }
        if self.rng.f64() >= self.network.loss {
            let at = self.now + self.latency();
            self.add(at, Happening::Data { from, to, data, is_read: false });
        }
    }

    /// A stream arrives in any case, later if parts of it have to be sent again.
    fn send_stream(&mut self, from: u32, to: u32, data: Vec<u8>) {
        self.totals.stream_bytes += data.len() as u64;
        let mut latest = Duration::ZERO;
        for _ in 0..data.len().div_ceil(1200).max(1) {
            let (mut took, mut pause) = (self.latency(), RETRANSMISSION);
            while self.rng.f64() < self.network.loss && took < Duration::from_secs(10) {
                took += pause;
                pause *= 2;
            }
            latest = latest.max(took);
        }
        // The connection has to be opened first.
        let at = self.now + 2 * self.latency() + latest;
        self.add(at, Happening::Data { from, to, data, is_read: false });
    }

    // ── what processes believe ─────────────────────────────────────────────────────────────────────────────

    /// How many pairs with this process know each other's current life, counted once for each direction.
    fn acquaintances(&self, id: u32) -> usize {
        let knows = |one: usize, other: usize| {
            let (place, known) =
                (&self.places[other], self.beliefs[one * self.places.len() + other]);
            one != other
                && self.places[one].process.is_some()
                && place.process.is_some()
                && u64::from(known) == place.life
        };
        let pairs =
            |other| usize::from(knows(id as usize, other)) + usize::from(knows(other, id as usize));
        (0..self.places.len()).map(pairs).sum()
    }

    fn believe(&mut self, observer: u32, id: u32, life: u64) {
        let belief = observer as usize * self.places.len() + id as usize;
        let place = &self.places[id as usize];
        let current = if place.process.is_some() { place.life } else { 0 };
        let knew = current > 0 && u64::from(self.beliefs[belief]) == current;
        self.beliefs[belief] = life as u16;
        let knows = current > 0 && life == current;
        self.acquainted = self.acquainted + usize::from(knows) - usize::from(knew);
    }

    fn learn(&mut self, observer: u32, news: News) {
        let seed = self.seed;
        match news {
            News::Up(id, life) => {
                let known = self.beliefs[observer as usize * self.places.len() + id as usize];
                assert_eq!(known, 0, "seed {seed}: {observer} is told twice that {id} is there");
                let place = &self.places[id as usize];
                assert!(life <= place.life, "seed {seed}: {observer} knows a life {life} of {id}");
                self.believe(observer, id, life);
            }
            News::Down(id, life) => {
                let known = self.beliefs[observer as usize * self.places.len() + id as usize];
                assert_eq!(u64::from(known), life, "seed {seed}: {observer} did not know {id}");
                self.believe(observer, id, 0);
                let place = &self.places[id as usize];
                if place.process.is_some() && place.life == life && !place.is_leaving {
                    if self.can_reach(id, observer) && self.can_reach(observer, id) {
                        self.totals.false_ends += 1;
                    }
                    *self.false_ends.entry((id, life)).or_default() += 1;
                } else if let Some(watch) = &mut self.watch
                    && (watch.id, watch.life) == (id, life)
                {
                    watch.known.push(self.now - watch.began);
                }
            }
            News::NoAnswer(id) => {
                if let Some(watch) = &mut self.watch
                    && watch.id == id
                {
                    watch.suspected.get_or_insert(self.now - watch.began);
                }
            }
            News::Renewed(life) => {
                self.totals.renewals += 1;
                self.acquainted -= self.acquaintances(observer);
                self.places[observer as usize].life = life;
                self.acquainted += self.acquaintances(observer);
            }
            News::Left => {
                self.acquainted -= self.acquaintances(observer);
                self.places[observer as usize].process = None;
                self.living -= 1;
            }
        }
    }
}
