//! A cluster whose links and time the test moves, without a membership. A node's key and name are its place.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Waker;
use std::time::{Duration, Instant};

use mainspring::object::*;

pub(crate) struct Sites {
    pub(crate) nodes: Vec<Exchange>,
    pub(crate) sites: Vec<Site>,
    /// What is on its way, from and to.
    pipes: BTreeMap<(usize, usize), Vec<Transmit>>,
    /// These nodes neither send nor receive.
    pub(crate) stopped: BTreeSet<usize>,
    now: Instant,
}

impl Sites {
    /// So many nodes with the usual settings. Node 0 is the home.
    pub(crate) fn new(nodes: usize) -> Self {
        Self::of(vec![Exchange::builder(); nodes])
    }

    pub(crate) fn of(builders: Vec<ExchangeBuilder>) -> Self {
        let now = Instant::now();
        let start = |(place, builder): (usize, ExchangeBuilder)| {
            builder.simulated(id(place), &place.to_string(), now)
        };
        let (nodes, sites) = builders.into_iter().enumerate().map(start).unzip();
        let (pipes, stopped) = (BTreeMap::new(), BTreeSet::new());
        let mut sites = Self { nodes, sites, pipes, stopped, now };
        sites.heal();
        sites.run(1000);
        sites
    }

    pub(crate) fn homes(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|place| self.nodes[*place].snapshot().is_home).collect()
    }

    pub(crate) fn link(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.sites[from].connect(to as u64, id(to), &to.to_string(), Waker::noop());
            self.pipes.insert((from, to), Vec::new());
        }
    }

    /// Breaks a connection. What is on its way is lost.
    pub(crate) fn disconnect(&mut self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.sites[from].disconnect(to as u64);
            self.pipes.remove(&(from, to));
        }
    }

    /// Breaks the connections between these nodes and the others.
    pub(crate) fn cut_off(&mut self, side: &[usize]) {
        self.across(side)
            .into_iter()
            .for_each(|(inside, outside)| self.disconnect(inside, outside));
    }

    /// The others give these nodes up, which have noticed only that their connections are broken.
    pub(crate) fn give_up(&mut self, side: &[usize]) {
        self.cut_off(side);
        for (inside, outside) in self.across(side) {
            self.sites[outside].remove(inside as u64);
        }
    }

    /// These nodes and the others give each other up.
    pub(crate) fn split(&mut self, side: &[usize]) {
        self.give_up(side);
        for (inside, outside) in self.across(side) {
            self.sites[inside].remove(outside as u64);
        }
    }

    /// Each of these nodes with each other node.
    fn across(&self, side: &[usize]) -> Vec<(usize, usize)> {
        let others = (0..self.sites.len()).filter(|place| !side.contains(place));
        others.flat_map(|outside| side.iter().map(move |inside| (*inside, outside))).collect()
    }

    /// Links all nodes that run.
    pub(crate) fn heal(&mut self) {
        let running = (0..self.sites.len()).filter(|place| !self.stopped.contains(place));
        let running: Vec<_> = running.collect();
        for (&one, &other) in running.iter().flat_map(|one| running.iter().map(move |it| (one, it)))
        {
            if one < other && !self.pipes.contains_key(&(one, other)) {
                self.link(one, other);
            }
        }
    }

    /// Carries what one node has for another. Returns false if there is nothing.
    pub(crate) fn carry(&mut self, from: usize, to: usize) -> bool {
        let Some(pipe) = self.pipes.get_mut(&(from, to)) else { return false };
        let sent = (!self.stopped.contains(&from)).then(|| self.sites[from].transmit(to as u64));
        let has_sent = sent.flatten().map(|sent| pipe.push(sent)).is_some();
        if self.stopped.contains(&to) || pipe.is_empty() {
            return has_sent;
        }
        for Transmit { stream, large } in pipe.drain(..) {
            self.sites[to].handle_stream(from as u64, &stream).unwrap();
            if let Some((frame, data)) = large {
                self.sites[to].handle_large(from as u64, &[&frame[..], &data].concat()).unwrap();
            }
        }
        true
    }

    /// Carries bytes until no node has any.
    pub(crate) fn settle(&mut self) {
        let ways: Vec<_> = self.pipes.keys().copied().collect();
        // A poll that opens or closes a channel can leave one round without bytes.
        for _ in 0..2 {
            while ways.iter().filter(|(from, to)| self.carry(*from, *to)).count() > 0 {}
        }
    }

    pub(crate) fn run(&mut self, millis: u64) {
        for _ in 0..millis / 50 {
            self.settle();
            self.now += Duration::from_millis(50);
            self.sites.iter_mut().for_each(|site| site.handle_time(self.now));
        }
        self.settle();
    }

    /// An exposer of an object, and its sink.
    pub(crate) fn expose(
        &mut self,
        place: usize,
        object: impl TryInto<ObjectDescriptor, Error: Into<DescriptorError>>,
    ) -> (ObjectExposeContract, ObjectStateSink) {
        let mut contract = self.nodes[place].object_expose_contract(object).build();
        self.settle();
        let sink = contract.recv_timeout(Duration::ZERO).unwrap();
        (contract, sink)
    }
}

/// A lower place is an older node.
fn id(place: usize) -> u64 {
    100 - place as u64
}
