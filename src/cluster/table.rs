//! What a member knows of the other members, and of itself.
//!
//! A member has a place in the table, which is freed when the member is forgotten. The place [`ME`] is the owner's own:
//! so its news are encoded and spread as those of all others.
//!
//! **Precedence.** Of two claims about a member, the one with the later life is true. In the same life, to have left is
//! final; then the higher incarnation counts, and then the worse state. Only a member itself raises its incarnation. So
//! the order in which claims arrive does not matter: all members come to the same result.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::ops::Index;
use std::time::Duration;

use fastrand::Rng;

use super::identity::Identity;
use super::wire::{Accusers, Claim, State};

/// The place of the owner.
pub(super) const ME: u32 = 0;

/// In [`Entry::sent`]: there is no news of the member to send.
pub(super) const SETTLED: u8 = u8::MAX;

/// Members that went down stay in the table up to this multiple of the members that are there.
const DOWN_PER_MEMBER: usize = 4;
/// They stay in any case if there are no more of them.
const DOWN_MIN: usize = 256;

/// A member of the cluster.
#[derive(Clone, Copy)]
pub struct Member<'a, T> {
    entry: &'a Entry<T>,
    metadata: &'a [u8],
}

impl<'a, T> Member<'a, T> {
    /// Returns its identity.
    pub fn id(&self) -> &'a T {
        &self.entry.id
    }

    /// Returns the number of its process: a later process of the same identity has a higher one.
    pub fn life(&self) -> u64 {
        self.entry.life
    }

    /// Returns how often the member had to show that it lives.
    pub fn incarnation(&self) -> u32 {
        self.entry.incarnation
    }

    /// Returns how this member sees it.
    pub fn state(&self) -> State {
        self.entry.state
    }

    /// Returns its [metadata](super::Membership::set_metadata).
    pub fn metadata(&self) -> &'a [u8] {
        self.metadata
    }
}

impl<T: fmt::Debug> fmt::Debug for Member<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member")
            .field("id", self.id())
            .field("life", &self.life())
            .field("incarnation", &self.incarnation())
            .field("state", &self.state())
            .finish_non_exhaustive()
    }
}

pub(super) struct Entry<T> {
    pub(super) id: T,
    /// 0 if nothing is known of the member, or the place is free.
    pub(super) life: u64,
    pub(super) incarnation: u32,
    /// When the state has changed, in seconds.
    pub(super) since: u32,
    pub(super) state: State,
    /// How often the last news of the member was sent.
    pub(super) sent: u8,
    /// A message of the member has arrived, in this life.
    pub(super) was_heard: bool,
    /// The owner of the table was told to join through this member.
    is_contact: bool,
}

impl<T> Entry<T> {
    fn new(id: T, life: u64, state: State) -> Self {
        Self {
            id,
            life,
            incarnation: 0,
            since: 0,
            state,
            sent: SETTLED,
            was_heard: false,
            is_contact: false,
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.state <= State::Suspect
    }

    /// Whether it is a member that is not suspected.
    pub(super) fn is_well(&self) -> bool {
        self.state == State::Alive
    }

    /// Whether it does not answer, and may do so again. A member that has left does not.
    pub(super) fn is_lost(&self) -> bool {
        self.state == State::Down
    }

    pub(super) fn is_absent_contact(&self) -> bool {
        self.is_contact && !self.is_active()
    }

    pub(super) fn is_down(&self) -> bool {
        self.life > 0 && self.state > State::Suspect
    }

    /// Whether a claim is news. See the module's documentation.
    pub(super) fn is_beaten_by(&self, claim: &Claim<T>) -> bool {
        let rank =
            |life, incarnation, state: State| (life, state == State::Left, incarnation, state);
        rank(self.life, self.incarnation, self.state)
            < rank(claim.life, claim.incarnation, claim.state)
    }
}

/// The metadata of a member.
pub(super) struct Metadata {
    pub(super) version: u32,
    pub(super) data: Box<[u8]>,
}

/// A member does not answer, and has time to show that it lives.
pub(super) struct Suspicion<T> {
    pub(super) began: Duration,
    accusers: Accusers<T>,
}

impl<T> Suspicion<T> {
    pub(super) fn accuser_count(&self) -> usize {
        self.accusers.iter().flatten().count()
    }
}

pub(super) struct Table<T> {
    entries: Vec<Entry<T>>,
    places: HashMap<T, u32>,
    free: Vec<u32>,
    metadata: HashMap<u32, Metadata>,
    /// One for each entry whose state is `Suspect`.
    suspicions: BTreeMap<u32, Suspicion<T>>,
    /// How many others are members.
    active: usize,
}

impl<T: Identity> Table<T> {
    pub(super) fn new(id: T, life: u64) -> Self {
        let places = HashMap::from([(id.clone(), ME)]);
        Self {
            entries: vec![Entry::new(id, life, State::Alive)],
            places,
            free: Vec::new(),
            metadata: HashMap::new(),
            suspicions: BTreeMap::new(),
            active: 0,
        }
    }

    pub(super) fn find(&self, id: &T) -> Option<u32> {
        self.places.get(id).copied()
    }

    /// The place of another member.
    pub(super) fn find_other(&self, id: &T) -> Option<u32> {
        self.find(id).filter(|&place| place != ME)
    }

    /// How many places there are, used or free.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// How many others are members, suspected ones included.
    pub(super) fn active(&self) -> usize {
        self.active
    }

    pub(super) fn member(&self, place: u32) -> Member<'_, T> {
        let metadata = self.metadata(place).map_or(&[][..], |metadata| &metadata.data);
        Member { entry: &self[place], metadata }
    }

    /// All places but the owner's, used or free.
    pub(super) fn others(&self) -> impl Iterator<Item = (u32, &Entry<T>)> {
        (0..).zip(&self.entries).skip(1)
    }

    /// What there is to say of those members that `accepts` chooses.
    pub(super) fn claims(&self, accepts: fn(&Entry<T>) -> bool) -> impl Iterator<Item = Claim<T>> {
        let chosen = (0..).zip(&self.entries).filter(move |(_, entry)| accepts(entry));
        chosen.map(|(place, _)| self.claim(place))
    }

    /// What there is to say of a member.
    pub(super) fn claim(&self, place: u32) -> Claim<T> {
        let entry = &self[place];
        Claim {
            id: entry.id.clone(),
            life: entry.life,
            incarnation: entry.incarnation,
            state: entry.state,
            metadata: self.metadata_version(place),
            accusers: self.suspicions.get(&place).map(|it| it.accusers.clone()).unwrap_or_default(),
        }
    }

    /// Chooses other members at random, without repetition.
    pub(super) fn pick(
        &self,
        count: usize,
        rng: &mut Rng,
        accepts: impl Fn(&Entry<T>) -> bool,
    ) -> Vec<u32> {
        let round = Round::new(self.len(), rng);
        round.filter(|&place| place != ME && accepts(&self[place])).take(count).collect()
    }

    // ── changes ────────────────────────────────────────────────────────────────────────────────────────────

    /// The owner's entry. The entries of other members change by [claims](Self::update).
    pub(super) fn me_mut(&mut self) -> &mut Entry<T> {
        &mut self.entries[ME as usize]
    }

    /// Makes a place for a member of which nothing is known yet.
    pub(super) fn insert(&mut self, id: T) -> u32 {
        let entry = Entry::new(id.clone(), 0, State::Down);
        let place = match self.free.pop() {
            Some(place) => {
                self.entries[place as usize] = entry;
                place
            }
            None => {
                if self.entries.len() == self.entries.capacity() {
                    // In smaller steps than usual: a cluster is large, and its size changes slowly.
                    self.entries.reserve_exact(self.entries.len() / 8 + 4);
                }
                self.entries.push(entry);
                (self.entries.len() - 1) as u32
            }
        };
        self.places.insert(id, place);
        place
    }

    /// Notes a member to join through. Returns false if that is the owner, or was noted before.
    pub(super) fn add_contact(&mut self, id: &T) -> bool {
        let place = self.find(id).unwrap_or_else(|| self.insert(id.clone()));
        place != ME && !std::mem::replace(&mut self.entries[place as usize].is_contact, true)
    }

    /// Takes [`add_contact`](Self::add_contact) back.
    pub(super) fn remove_contact(&mut self, id: &T) {
        let Some(place) = self.find_other(id) else { return };
        let entry = &mut self.entries[place as usize];
        if std::mem::take(&mut entry.is_contact) && entry.life == 0 {
            self.remove(place);
        }
    }

    /// Changes what is known of another member. A claim of the state `Suspect` begins a suspicion.
    pub(super) fn update(&mut self, place: u32, claim: &Claim<T>, now: Duration) {
        let entry = &mut self.entries[place as usize];
        if entry.life != claim.life {
            entry.was_heard = false;
            self.metadata.remove(&place);
        }
        if entry.life != claim.life || entry.incarnation < claim.incarnation {
            // An identity may have parts that do not count when it is compared, as an address.
            entry.id = claim.id.clone();
        }

        self.active -= usize::from(entry.is_active());
        entry.life = claim.life;
        entry.incarnation = claim.incarnation;
        entry.state = claim.state;
        entry.since = now.as_secs() as u32;
        self.active += usize::from(entry.is_active());

        if claim.state == State::Suspect {
            let suspicion = Suspicion { began: now, accusers: claim.accusers.clone() };
            self.suspicions.insert(place, suspicion);
        } else {
            self.suspicions.remove(&place);
        }
    }

    pub(super) fn note_heard(&mut self, place: u32) {
        self.entries[place as usize].was_heard = true;
    }

    pub(super) fn set_sent(&mut self, place: u32, sent: u8) {
        self.entries[place as usize].sent = sent;
    }

    /// Forgets the members that have been down for so long, and the oldest of too many. `now` is in seconds.
    pub(super) fn forget(&mut self, after: Duration, now: u32) {
        let down = self.others().filter(|(_, entry)| entry.is_down());
        let mut oldest_first: Vec<_> = down.map(|(place, entry)| (entry.since, place)).collect();
        oldest_first.sort_unstable();

        let most = DOWN_MIN.max(DOWN_PER_MEMBER * self.active);
        let too_many = oldest_first.len().saturating_sub(most);
        for (nth, (since, place)) in oldest_first.into_iter().enumerate() {
            if nth < too_many || u64::from(now - since) >= after.as_secs() {
                self.remove(place);
            }
        }
    }

    /// Forgets a member that is down, but not that it was named to join through.
    fn remove(&mut self, place: u32) {
        self.metadata.remove(&place);
        let entry = &mut self.entries[place as usize];
        debug_assert!(!entry.is_active(), "an active member is not forgotten");
        entry.life = 0;
        entry.sent = SETTLED;

        if entry.is_contact {
            entry.state = State::Down;
        } else {
            entry.state = State::Left;
            self.places.remove(&entry.id);
            self.free.push(place);
        }
    }

    // ── metadata ───────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn metadata(&self, place: u32) -> Option<&Metadata> {
        self.metadata.get(&place)
    }

    /// 0 if no metadata of the member is known.
    pub(super) fn metadata_version(&self, place: u32) -> u32 {
        self.metadata(place).map_or(0, |metadata| metadata.version)
    }

    /// Returns the place of another member if this version of its metadata is later than the known one.
    pub(super) fn find_outdated_metadata(&self, id: &T, life: u64, version: u32) -> Option<u32> {
        let place = self.find_other(id)?;
        (self[place].life == life && version > self.metadata_version(place)).then_some(place)
    }

    pub(super) fn set_metadata(&mut self, place: u32, version: u32, data: &[u8]) {
        self.metadata.insert(place, Metadata { version, data: data.into() });
    }

    // ── suspicions ─────────────────────────────────────────────────────────────────────────────────────────

    pub(super) fn suspicions(&self) -> &BTreeMap<u32, Suspicion<T>> {
        &self.suspicions
    }

    /// Adds accusers to a suspicion, until it has `most`. Returns whether it has more than before.
    pub(super) fn add_accusers(&mut self, place: u32, accusers: &Accusers<T>, most: usize) -> bool {
        let Some(suspicion) = self.suspicions.get_mut(&place) else { return false };
        let before = suspicion.accuser_count();
        for accuser in accusers.iter().filter(|accuser| accuser.is_some()) {
            if !suspicion.accusers.contains(accuser)
                && let Some(free) = suspicion.accusers[..most].iter_mut().find(|it| it.is_none())
            {
                free.clone_from(accuser);
            }
        }
        suspicion.accuser_count() > before
    }

    /// Moves the beginning of each suspicion by this time, but not beyond `now`.
    pub(super) fn postpone_suspicions(&mut self, by: Duration, now: Duration) {
        for suspicion in self.suspicions.values_mut() {
            suspicion.began = (suspicion.began + by).min(now);
        }
    }
}

impl<T> Index<u32> for Table<T> {
    type Output = Entry<T>;

    fn index(&self, place: u32) -> &Entry<T> {
        &self.entries[place as usize]
    }
}

/// Each place of the table once, in an order that needs no memory: by steps that have no divisor in common with the
/// length.
#[derive(Default)]
pub(super) struct Round {
    len: u32,
    at: u32,
    step: u32,
    left: u32,
}

impl Round {
    pub(super) fn new(len: usize, rng: &mut Rng) -> Self {
        let len = len as u32;
        let has_common_divisor = |step: u32| {
            let (mut a, mut b) = (len, step);
            while b > 0 {
                (a, b) = (b, a % b);
            }
            a != 1
        };
        let mut step = rng.u32(1..=len);
        while has_common_divisor(step) {
            step = rng.u32(1..=len);
        }
        Self { len, at: rng.u32(..len), step, left: len }
    }
}

impl Iterator for Round {
    type Item = u32;

    fn next(&mut self) -> Option<u32> {
        self.left = self.left.checked_sub(1)?;
        self.at = ((u64::from(self.at) + u64::from(self.step)) % u64::from(self.len)) as u32;
        Some(self.at)
    }
}
