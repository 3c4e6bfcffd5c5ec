//! A cluster of exchanges, and the programs on its nodes.
//!
//! The membership runs in a [`World`]. Two nodes have a connection while they hold each other for members, and a node
//! gives a peer up when its membership does. Each reader checks each state against the history of the whole cluster:
//! its version, and its value.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Wake, Waker};
use std::time::{Duration, Instant};

use futures_util::{FutureExt, Stream, StreamExt};
use mainspring::object::*;
use simulator::member::Member;
use simulator::{Network, World};

use crate::effort::repeats;

const STEP: Duration = Duration::from_millis(20);
/// How many bytes a stream holds.
const WINDOW: usize = 32 << 10;

pub fn ready<S: Stream + Unpin>(stream: &mut S) -> Option<S::Item> {
    stream.next().now_or_never()?
}

pub fn seeds(usual: u64) -> std::ops::Range<u64> {
    0..std::env::var("MAINSPRING_SEEDS").map_or_else(|_| repeats(usual), |it| it.parse().unwrap())
}

pub struct Cluster {
    places: u32,
    builder: ExchangeBuilder,
    world: World<Member>,
    began: Instant,
    pub nodes: BTreeMap<u32, Node>,
    /// By the ids of the sites, from and to.
    pipes: BTreeMap<(u64, u64), Pipe>,
    cuts: BTreeSet<(u32, u32)>,
    /// This node leaves, and gets no new connection.
    leaving: Option<u32>,
    /// The first node of each pair holds the second for down, whatever its membership says.
    pub blind: BTreeSet<(u32, u32)>,
    /// The data of each version that was read.
    history: BTreeMap<DataVersion, DataBytes>,
    /// The values that were offered for each object.
    offered: BTreeSet<(u32, DataBytes)>,
    pub next_id: u64,
    pub bytes: usize,
    /// Large updates do not arrive.
    pub holds_large: bool,
    pub rng: fastrand::Rng,
}

pub struct Node {
    pub exchange: Exchange,
    pub site: Site,
    id: u64,
    life: u64,
    paused_until: Duration,
    /// How fast the node's clock runs.
    clock_rate: f64,
    /// For each site that this one knows: its place, its life, and whether its link was woken.
    peers: BTreeMap<u64, (u32, u64, Arc<Woken>)>,
    pub readers: BTreeMap<u32, Reader>,
    pub writers: BTreeMap<u32, Writer>,
}

pub struct Reader {
    _contract: ObjectObserveContract,
    stream: ObjectStateStream,
    pub states: Vec<ObjectState>,
    pub new_homes: usize,
}

/// Sends its data to each sink that it gets.
pub struct Writer {
    pub contract: ObjectExposeContract,
    pub sinks: Vec<ObjectStateSink>,
    pub data: DataBytes,
}

impl Writer {
    pub fn is_elected(&self) -> bool {
        self.sinks.iter().any(|sink| !sink.has_ended())
    }

    fn send(&self) {
        if let Some(sink) = self.sinks.last() {
            sink.publish(ObjectState::new(self.data.clone())).ok();
        }
    }
}

#[derive(Default)]
struct Pipe {
    stream: VecDeque<u8>,
    large: Vec<Vec<u8>>,
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

impl Cluster {
    /// So many of four nodes run, and node 0 is the home.
    pub fn new(nodes: u32, seed: u64) -> Self {
        Self::of(Exchange::builder(), nodes, seed)
    }

    /// There are places for at least four nodes.
    pub fn of(builder: ExchangeBuilder, nodes: u32, seed: u64) -> Self {
        let places = nodes.max(4);
        let mut cluster = Self {
            places,
            builder,
            world: World::new(places as _, Network::lan(0.0), seed),
            began: Instant::now(),
            nodes: BTreeMap::new(),
            pipes: BTreeMap::new(),
            cuts: BTreeSet::new(),
            leaving: None,
            blind: BTreeSet::new(),
            history: BTreeMap::new(),
            offered: BTreeSet::new(),
            next_id: 1000,
            bytes: 0,
            holds_large: false,
            rng: fastrand::Rng::with_seed(seed),
        };
        (0..nodes).for_each(|place| cluster.start(place, HomeOffer::Always));
        cluster.run(5.0);
        cluster
    }

    // ── programs ───────────────────────────────────────────────────────────────────────────────────────────

    pub fn node(&mut self, place: u32) -> &mut Node {
        self.nodes.get_mut(&place).unwrap()
    }

    pub fn observe(&mut self, place: u32, object: u32) {
        let node = self.node(place);
        let mut _contract = node.exchange.object_observe_contract((["tag"], object)).build();
        let stream = ready(&mut _contract).unwrap();
        node.readers.insert(object, Reader { _contract, stream, states: Vec::new(), new_homes: 0 });
    }

    /// Offers an object with this data, or changes the data.
    pub fn expose(&mut self, place: u32, object: u32, data: impl Into<Vec<u8>>) {
        let data = DataBytes::new(data.into());
        self.offered.insert((object, data.clone()));
        let node = self.node(place);
        let writer = node.writers.entry(object).or_insert_with(|| Writer {
            contract: node.exchange.object_expose_contract((["tag"], object)).build(),
            sinks: Vec::new(),
            data: DataBytes::default(),
        });
        writer.data = data;
        writer.send();
    }

    /// What a node has read of object 0, with a `?` behind what was stale.
    pub fn story(&self, place: u32) -> String {
        let states = self.nodes[&place].readers[&0].states.iter();
        let show = |it: &ObjectState| {
            String::from_utf8_lossy(&it.data).into_owned()
                + if it.freshness.is_live() { "" } else { "?" }
        };
        let mut shown: Vec<_> = states.map(show).collect();
        shown.dedup();
        shown.join(" ")
    }

    pub fn last(&self, place: u32, object: u32) -> &ObjectState {
        self.nodes[&place].readers[&object].states.last().unwrap()
    }

    pub fn homes(&self) -> Vec<u32> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.exchange.snapshot().is_home)
            .map(|it| *it.0)
            .collect()
    }

    /// The nodes that are not paused, and have an open sink for an object.
    pub fn exposers(&self, object: u32) -> Vec<u32> {
        let exposes = |node: &Node| {
            node.paused_until <= self.world.now
                && node.writers.get(&object).is_some_and(Writer::is_elected)
        };
        self.nodes.iter().filter(|(_, node)| exposes(node)).map(|(place, _)| *place).collect()
    }

    // ── faults ─────────────────────────────────────────────────────────────────────────────────────────────

    pub fn start(&mut self, place: u32, offer: HomeOffer) {
        self.world.start(place, self.nodes.keys().next().copied());
        self.next_id -= 1;
        let clock_rate = [0.995, 1.005][(self.next_id + self.world.seed) as usize % 2];
        let (id, now) = (self.next_id, self.began + self.world.now.mul_f64(clock_rate));
        let (exchange, site) =
            self.builder.clone().home(offer).simulated(id, &place.to_string(), now);
        let life = self.world.process(place).unwrap().membership.me().life();
        let (paused_until, peers, readers, writers) = Default::default();
        self.nodes.insert(
            place,
            Node { exchange, site, id, life, paused_until, clock_rate, peers, readers, writers },
        );
    }

    pub fn crash(&mut self, place: u32) {
        self.world.crash(place);
        self.nodes.remove(&place);
    }

    /// Returns whether the node has delivered its last states.
    pub fn leave(&mut self, place: u32) -> bool {
        self.node(place).site.leave();
        self.leaving = Some(place);
        self.run(0.5);
        self.leaving = None;
        assert!(self.node(place).site.has_left());
        let has_delivered = self.node(place).site.has_delivered();
        self.crash(place);
        has_delivered
    }

    pub fn pause(&mut self, place: u32, seconds: u64) {
        self.world.pause(place, Duration::from_secs(seconds));
        self.node(place).paused_until = self.world.now + Duration::from_secs(seconds);
    }

    /// Cuts the ways from one node to another for which this holds, and opens the others.
    pub fn cut(&mut self, is_cut: impl Fn(u32, u32) -> bool) {
        self.cuts.clear();
        let places = self.places;

        // The world has four groups. Nodes with the same cuts share one.
        let ways =
            |place| Vec::from_iter((0..places).map(|it| [is_cut(place, it), is_cut(it, place)]));
        let kinds = Vec::from_iter((0..places).map(ways).collect::<BTreeSet<_>>());
        let group = |place| kinds.binary_search(&ways(place)).unwrap();
        for (from, to) in (0..places * places).map(|it| (it / places, it % places)) {
            self.world.assign(from, group(from));
            self.world.cut(group(from), group(to), is_cut(from, to));
            self.cuts
                .extend(is_cut(from, to).then_some([(from, to), (to, from)]).into_iter().flatten());
        }
    }

    /// Breaks all connections of a node. What is on its way is lost.
    pub fn disconnect(&mut self, place: u32) {
        let id = self.node(place).id;
        self.pipes.retain(|(from, to), _| *from != id && *to != id);
    }

    // ── time ───────────────────────────────────────────────────────────────────────────────────────────────

    pub fn run(&mut self, seconds: f64) {
        let end = self.world.now + Duration::from_secs_f64(seconds);
        while self.world.now < end {
            self.world.run(STEP);
            let awake = self.nodes.iter().filter(|(_, node)| node.paused_until <= self.world.now);
            let awake: Vec<_> = awake.map(|(place, _)| *place).collect();
            for &place in &awake {
                let mut node = self.nodes.remove(&place).unwrap();
                node.site.handle_time(self.began + self.world.now.mul_f64(node.clock_rate));
                self.run_links(place, &mut node);
                self.run_programs(&mut node);
                self.nodes.insert(place, node);
                awake
                    .iter()
                    .filter(|other| **other < place)
                    .for_each(|other| self.connect(place, *other));
            }
        }
    }

    fn knows(&self, place: u32, other: u32, life: u64) -> bool {
        let mut members = self.world.process(place).unwrap().membership.members();
        // A process that takes a new life without a start stays within its 16.
        members.any(|it| *it.id() == other && it.life() / 16 == life / 16)
            && !self.blind.contains(&(place, other))
    }

    fn connect(&mut self, one: u32, other: u32) {
        let ways = [(one, other), (other, one)];
        let may = |&(from, to): &(u32, u32)| {
            let (site, peer) = (&self.nodes[&from].site, &self.nodes[&to]);
            !site.is_connected(peer.id)
                && self.leaving != Some(from)
                && self.knows(from, to, peer.life)
        };
        if !ways.iter().all(may) || self.cuts.contains(&(one, other)) {
            return;
        }
        for (from, to) in ways {
            let (Node { id, life, .. }, own) = (&self.nodes[&to], self.nodes[&from].id);
            let (id, life) = (*id, *life);
            self.pipes.insert((own, id), Pipe::default());
            let node = self.node(from);
            let waker = Waker::from(
                node.peers.entry(id).or_insert_with(|| (to, life, Arc::default())).2.clone(),
            );
            node.site.connect(id, id, &to.to_string(), &waker);
            waker.wake();
        }
    }

    fn run_links(&mut self, place: u32, node: &mut Node) {
        for (peer, (other, life, woken)) in node.peers.clone() {
            let ways = [(peer, node.id), (node.id, peer)];
            if !self.knows(place, other, life) {
                node.peers.remove(&peer);
                node.site.remove(peer);
            }
            if !node.site.is_connected(peer) {
                self.pipes.retain(|way, _| !ways.contains(way));
                continue;
            }
            let Some(Pipe { stream, large }) = self.pipes.get_mut(&ways[0]) else {
                node.site.disconnect(peer);
                continue;
            };
            if !self.cuts.contains(&(other, place)) {
                // Large updates overtake the stream, and fall behind it.
                for bytes in large.extract_if(.., |_| !self.holds_large && self.rng.bool()) {
                    node.site.handle_large(peer, &bytes).unwrap();
                }
                let len = self.rng.usize(..=4 * stream.len()).min(stream.len());
                node.site.handle_stream(peer, &stream.make_contiguous()[..len]).unwrap();
                stream.drain(..len);
            }
            let pipe = self.pipes.get_mut(&ways[1]).unwrap();
            while pipe.stream.len() < WINDOW && woken.0.swap(false, Relaxed) {
                let Some(Transmit { stream, large }) = node.site.transmit(peer) else { continue };
                let large = large.map(|(frame, data)| [&frame[..], &data].concat());
                self.bytes += stream.len() + large.as_ref().map_or(0, Vec::len);
                pipe.stream.extend(stream);
                pipe.large.extend(large);
                woken.0.store(true, Relaxed);
            }
        }
    }

    fn run_programs(&mut self, node: &mut Node) {
        let seed = self.world.seed;
        for writer in node.writers.values_mut() {
            while let Some(sink) = ready(&mut writer.contract) {
                writer.sinks.push(sink);
                writer.send();
            }
        }
        for (object, Reader { stream, states, new_homes, .. }) in &mut node.readers {
            let Some(state) = ready(stream) else { continue };
            assert!(states.last().is_none_or(|last| last.version <= state.version), "seed {seed}");
            let known = self.history.entry(state.version).or_insert_with(|| state.data.clone());
            assert!(*known == state.data, "seed {seed}: two states have one version");
            let is_offered = self.offered.contains(&(*object, state.data.clone()));
            assert!(is_offered, "seed {seed}: no exposer has offered this value");
            let is_same = states.last().is_some_and(|last| last.data == state.data);
            assert!(
                is_same || !stream.is_repeat(),
                "seed {seed}: another value counts as a repeat"
            );
            *new_homes += usize::from(stream.has_new_home());
            states.push(state);
        }
    }
}
