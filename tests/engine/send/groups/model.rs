//! Every schedule of groups keeps the promises: random ones against a model, on one thread with passes by hand.
//!
//! A *witness* is a member of every group and reads at once, so the number of each broadcast is known as soon as it is
//! assigned. That determines everything else. A membership has the broadcasts of its group that were sent while it
//! lasted, without those that it had not read when it was removed. Every other number up to the clock is that of a
//! message to one receiver.
//!
//! `MAINSPRING_CASES=20000 cargo test --test engine groups::model` runs more cases. A failure prints its seed, and
//! `MAINSPRING_SEED` repeats that case alone.

// The fuzzer includes this file by its path, and would look beside it.
#[path = "model/receiving.rs"]
mod receiving;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use mainspring::{Broadcaster, Engine, Group, Receiver, Sender, TrySendError};

use super::by_hand_with;
use super::parcel::{Choices, Parcel};

/// A receiver, and what must come.
struct Reader {
    rx: Receiver<Parcel>,
    /// Groups that it is a member of.
    groups: Vec<usize>,
    /// Handles whose broadcasts it gets, and from which value on. An ended handle keeps its members of that moment.
    handles: BTreeMap<usize, u64>,
    /// The handles that it has left, their values that it is still owed, and whether it was removed since.
    left: Vec<(usize, Range<u64>, bool)>,
    /// If a group has made the receiver: that group, and the first value that was sent afterwards.
    subscribed: Option<(usize, u64)>,
    /// Broadcasts that have their number and were not received: number, handle.
    owed: VecDeque<(u64, usize)>,
    /// Messages to it alone, by handle.
    alone: BTreeMap<usize, VecDeque<u64>>,
    told: u64,
    missed: u64,
}

/// A sender to one receiver.
struct Lone {
    tx: Sender<Parcel>,
    handle: usize,
    /// The index of the reader; `None` if that was dropped.
    to: Option<usize>,
}

struct Caster {
    all: Broadcaster<Parcel>,
    handle: usize,
    group: usize,
}

struct World {
    engine: Engine,
    groups: Vec<Group<Parcel>>,
    witness: Receiver<Parcel>,
    /// Keeps the witness open.
    _source: Sender<Parcel>,
    readers: Vec<Option<Reader>>,
    lone: Vec<Lone>,
    casters: Vec<Caster>,
    /// The group of every broadcaster so far, ended ones included.
    group_of: BTreeMap<usize, usize>,
    /// The numbers of broadcasts: the handle, the value.
    broadcasts: BTreeMap<u64, (usize, u64)>,
    /// The numbers of each handle's messages that are known, by value.
    handles: Vec<BTreeMap<u64, u64>>,
    /// The clock when each value was sent.
    above: Vec<u64>,
    there: Arc<AtomicU64>,
}

impl World {
    fn new(choices: &mut Choices) -> Self {
        let engine = by_hand_with(1 + choices.below(4), 1 + choices.below(3));
        let groups: Vec<_> = (0..1 + choices.below(2)).map(|_| engine.group()).collect();
        let witness = engine.receiver();
        for group in &groups {
            group.join(&witness.address()).unwrap();
        }
        let source = engine.sender(&witness.address()).unwrap();
        engine.run_until_idle();
        Self {
            engine,
            groups,
            witness,
            _source: source,
            readers: Vec::new(),
            lone: Vec::new(),
            casters: Vec::new(),
            group_of: BTreeMap::new(),
            broadcasts: BTreeMap::new(),
            handles: Vec::new(),
            above: Vec::new(),
            there: Arc::default(),
        }
    }

    fn now(&self) -> u64 {
        self.engine.clock().now().get()
    }

    fn parcel(&mut self, handle: usize) -> Parcel {
        self.above.push(self.now());
        self.there.fetch_add(1, SeqCst);
        Parcel { id: self.above.len() as u64 - 1, handle, there: Some(self.there.clone()) }
    }

    fn handle(&mut self) -> usize {
        self.handles.push(BTreeMap::new());
        self.handles.len() - 1
    }

    /// O1, O2, O3.
    fn learn(&mut self, number: u64, parcel: &Parcel) {
        assert!(number > self.above[parcel.id as usize], "O3");
        let known = self.handles[parcel.handle].insert(parcel.id, number);
        assert!(known.is_none_or(|known| known == number), "two numbers of one message");
        let numbers = self.handles[parcel.handle].values();
        assert!(numbers.is_sorted_by(|one, next| one < next), "O2");
    }

    fn pass(&mut self, until_idle: bool) {
        if until_idle {
            self.engine.run_until_idle();
        } else {
            self.engine.pass();
        }
        while let Ok((seq, parcel)) = self.witness.try_recv() {
            let number = seq.get();
            self.learn(number, &parcel);
            let handle = parcel.handle;
            assert!(self.broadcasts.insert(number, (handle, parcel.id)).is_none(), "O1");
            for reader in self.readers.iter_mut().flatten() {
                let is_member = reader.handles.get(&handle).is_some_and(|&from| parcel.id >= from);
                match reader.left.iter().find(|it| it.0 == handle && it.1.contains(&parcel.id)) {
                    Some((.., true)) => reader.missed += 1,
                    None if !is_member => {}
                    _ => reader.owed.push_back((number, handle)),
                }
                if let Some((group, first)) = reader.subscribed
                    && group == self.group_of[&handle]
                {
                    let joined_at = reader.rx.joined_at().expect("a pass has run");
                    assert_eq!(parcel.id < first, seq <= joined_at, "G1");
                }
            }
        }
        self.forget_closed();
    }

    /// A closed receiver is a member of no group.
    fn forget_closed(&mut self) {
        for reader in self.readers.iter_mut().flatten().filter(|reader| reader.rx.is_closed()) {
            reader.groups.clear();
        }
    }

    fn step(&mut self, choices: &mut Choices) {
        let which = choices.below(1 << 16);
        match choices.below(40) {
            0 if self.readers.len() < 12 => self.add_reader(choices),
            1 => self.with_reader(which, |world, at| drop(world.readers[at].take())),
            2 | 3 => self.with_reader(which, Self::add_sender),
            4 => {
                let group = which % self.groups.len();
                let (all, handle) = (self.groups[group].broadcaster(), self.handle());
                self.add_caster(all, handle, group);
            }
            5 if !self.lone.is_empty() => self.change(which),
            6 if choices.below(2) == 0 && !self.casters.is_empty() => {
                drop(self.casters.swap_remove(which % self.casters.len()));
            }
            7 if !self.lone.is_empty() => drop(self.lone.swap_remove(which % self.lone.len())),
            8 | 9 => self.with_reader(which, |world, at| world.join(at, choices.below(2))),
            10 => self.with_reader(which, |world, at| world.part(at, choices.below(2), false)),
            11 => self.with_reader(which, |world, at| world.part(at, choices.below(2), true)),
            12..=16 if !self.casters.is_empty() => self.broadcast(which, choices.below(4)),
            17..=19 if !self.lone.is_empty() => self.send(which),
            20..=29 => {
                let way = choices.below(6);
                self.with_reader(which, |world, at| {
                    world.receive(at, way);
                });
            }
            30 => self.with_reader(which, |world, at| world.hold(at, choices)),
            31 => self.settle(),
            _ => self.pass(which.is_multiple_of(4)),
        }
        self.check();
    }

    fn with_reader(&mut self, nth: usize, act: impl FnOnce(&mut Self, usize)) {
        let there: Vec<usize> =
            (0..self.readers.len()).filter(|&at| self.readers[at].is_some()).collect();
        if !there.is_empty() {
            act(self, there[nth % there.len()]);
        }
    }

    fn add_reader(&mut self, choices: &mut Choices) {
        let group = choices.below(2 * self.groups.len());
        let (rx, groups) = match self.groups.get(group) {
            Some(group_of_it) => (group_of_it.subscribe(), vec![group]),
            None => (self.engine.receiver(), Vec::new()),
        };
        self.readers.push(Some(Reader {
            rx,
            handles: groups.iter().flat_map(|&group| self.handles_of(group)).collect(),
            subscribed: groups.first().map(|&group| (group, self.above.len() as u64)),
            groups,
            left: Vec::new(),
            owed: VecDeque::new(),
            alone: BTreeMap::new(),
            told: 0,
            missed: 0,
        }));
    }

    fn add_sender(&mut self, at: usize) {
        let address = self.readers[at].as_ref().unwrap().rx.address();
        if let Ok(tx) = self.engine.sender(&address) {
            let handle = self.handle();
            self.lone.push(Lone { tx, handle, to: Some(at) });
        }
    }

    /// A sender becomes a broadcaster.
    fn change(&mut self, which: usize) {
        let Lone { tx, handle, .. } = self.lone.swap_remove(which % self.lone.len());
        let group = which / 64 % self.groups.len();
        let Ok(all) = tx.into_broadcaster(&self.groups[group]) else { panic!("it is ours") };
        self.add_caster(all, handle, group);
    }

    fn add_caster(&mut self, all: Broadcaster<Parcel>, handle: usize, group: usize) {
        for reader in self.readers.iter_mut().flatten() {
            if reader.groups.contains(&group) {
                reader.handles.insert(handle, 0);
            }
        }
        self.group_of.insert(handle, group);
        self.casters.push(Caster { all, handle, group });
    }

    fn join(&mut self, at: usize, group: usize) {
        let group = group % self.groups.len();
        let handles = self.handles_of(group);
        let reader = self.readers[at].as_mut().unwrap();
        let closed = reader.rx.is_closed();
        let joined = self.groups[group].join(&reader.rx.address());
        assert_eq!(joined.is_err(), closed);
        if !closed && !reader.groups.contains(&group) {
            reader.groups.push(group);
            reader.handles.extend(handles);
        }
    }

    /// The broadcasters of a group that have not ended, each with the next value that is sent.
    fn handles_of(&self, group: usize) -> BTreeMap<usize, u64> {
        let casters = self.casters.iter().filter(|caster| caster.group == group);
        casters.map(|caster| (caster.handle, self.above.len() as u64)).collect()
    }

    fn part(&mut self, at: usize, group: usize, at_once: bool) {
        let group = group % self.groups.len();
        let reader = self.readers[at].as_mut().unwrap();
        let address = reader.rx.address();
        let parted = match at_once {
            true => self.groups[group].remove(&address),
            false => self.groups[group].leave(&address),
        };
        // The group may have forgotten a closed member. A member that has left can still be removed.
        let is_member = reader.groups.contains(&group);
        assert!(parted || !is_member || reader.rx.is_closed());
        assert!(!parted || is_member || at_once || reader.rx.is_closed());
        if parted {
            self.end_membership(at, group, at_once);
        }
    }

    /// Also with the group's ended broadcasters.
    fn end_membership(&mut self, at: usize, group: usize, at_once: bool) {
        let Self { readers, group_of, above, .. } = self;
        let reader = readers[at].as_mut().unwrap();
        reader.groups.retain(|&of| of != group);
        let ended = reader.handles.extract_if(.., |handle, _| group_of[handle] == group);
        let left = ended.map(|(handle, first)| (handle, first..above.len() as u64, false));
        reader.left.extend(left.filter(|_| !at_once));
        if at_once {
            reader.left.iter_mut().for_each(|it| it.2 |= group_of[&it.0] == group);
            let before = reader.owed.len();
            reader.owed.retain(|(_, handle)| group_of[handle] != group);
            reader.missed += (before - reader.owed.len()) as u64;
        }
    }

    fn broadcast(&mut self, which: usize, count: usize) {
        let nth = which % self.casters.len();
        let handle = self.casters[nth].handle;
        for _ in 0..=count {
            let parcel = self.parcel(handle);
            let caster = &mut self.casters[nth];
            match caster.all.try_send(parcel) {
                Ok(()) => assert!(caster.all.len() <= caster.all.capacity()),
                Err(TrySendError::Full(_)) => break,
                Err(error) => panic!("{error:?}"),
            }
        }
    }

    fn send(&mut self, which: usize) {
        let nth = which % self.lone.len();
        let (handle, to) = (self.lone[nth].handle, self.lone[nth].to);
        let parcel = self.parcel(handle);
        let id = parcel.id;
        let there = to.is_some_and(|to| self.readers[to].is_some());
        match self.lone[nth].tx.try_send(parcel) {
            Ok(()) => {
                assert!(there, "sent to an empty group");
                let reader = self.readers[to.unwrap()].as_mut().unwrap();
                reader.alone.entry(handle).or_default().push_back(id);
            }
            Err(TrySendError::Full(_)) => assert!(there),
            Err(_) => assert!(!there, "closed with a receiver"),
        }
    }

    /// Holds a message while one member is removed, all handles send, and passes run.
    fn hold(&mut self, at: usize, choices: &mut Choices) {
        let mut reader = self.readers[at].take().unwrap();
        let address = reader.rx.address();
        let Ok(message) = reader.rx.try_recv_ref() else {
            self.readers[at] = Some(reader);
            return;
        };
        let (number, parcel) = (message.seq().get(), message.clone());
        let group = choices.below(self.groups.len());
        let removed = choices.below(2) == 0 && self.groups[group].remove(&address);
        for _ in 0..4 {
            if !self.casters.is_empty() {
                self.broadcast(choices.below(64), 3);
            }
        }
        assert_eq!(message.id, parcel.id, "the message is there as long as it is held");
        drop(message);
        self.readers[at] = Some(reader);
        self.received(at, number, &parcel);
        if removed {
            self.end_membership(at, group, true);
        }
    }

    /// Everything is received; then every number has its message, and all lanes have free slots.
    fn settle(&mut self) {
        self.pass(true);
        for at in 0..self.readers.len() {
            while self.readers[at].is_some() && self.receive(at, 0) {}
        }
        for reader in self.readers.iter().flatten() {
            assert!(reader.owed.is_empty() && reader.rx.is_empty());
            assert!(reader.alone.values().all(VecDeque::is_empty), "sent, and never received");
        }
        for caster in &mut self.casters {
            assert_eq!((caster.all.len(), caster.all.is_empty()), (0, true));
            caster.all.reclaim();
            let members = self.groups[caster.group].len();
            assert_eq!(caster.all.slowest().is_none(), members == 0);
        }
    }

    fn check(&self) {
        let given: usize = self.handles.iter().map(BTreeMap::len).sum();
        assert!(given as u64 <= self.now(), "O1: {given} numbers up to {}", self.now());
    }

    /// Drops everything, in some order.
    fn end(mut self, choices: &mut Choices) {
        let there = self.there.clone();
        for _ in 0..40 {
            let which = choices.below(64);
            match choices.below(3) {
                0 => self.with_reader(which, |world, at| drop(world.readers[at].take())),
                1 if !self.casters.is_empty() => {
                    drop(self.casters.swap_remove(which % self.casters.len()));
                }
                _ if !self.lone.is_empty() => drop(self.lone.swap_remove(which % self.lone.len())),
                _ => {}
            }
        }
        drop(self);
        assert_eq!(there.load(SeqCst), 0, "values were not dropped");
    }
}

/// Runs one schedule, then drops everything that is left.
pub(crate) fn replay(choices: &mut Choices) {
    let mut world = World::new(choices);
    for _ in 0..20 + choices.below(400) {
        if choices.are_used_up() {
            break;
        }
        world.step(choices);
    }
    if choices.below(2) == 0 {
        world.settle();
    }
    world.end(choices);
}

/// Goal: O1 to O5 and all promises about memberships. Method: see above.
#[test]
fn every_schedule_of_groups_keeps_the_promises() {
    use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

    let number = |name: &str| std::env::var(name).ok().map(|value| value.parse::<u64>().unwrap());
    let seeds = match number("MAINSPRING_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("MAINSPRING_CASES").unwrap_or(400),
    };
    for seed in seeds {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut choices = Choices::by(move |limit| Some(random.usize(..limit)));
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| replay(&mut choices))) {
            eprintln!("MAINSPRING_SEED={seed}");
            resume_unwind(panic);
        }
    }
}
