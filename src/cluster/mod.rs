//! Membership: which processes of a cluster are there.
//!
//! [`Membership`] is a state machine. It has no sockets, threads or clocks: the program around it hands it what has
//! arrived and which timers have come, and does what it asks for by a [`Runtime`]. So it runs over any network, and in
//! a simulator.
//!
//! ```text
//!   datagrams, timers ──▶ Membership ──▶ Runtime: datagrams, timers, notifications
//! ```
//!
//! The protocol is SWIM with the improvements of Lifeguard. In reading order:
//!
//! | file | content |
//! |---|---|
//! | `identity`, `config`, `runtime` | what users provide |
//! | `wire` | messages |
//! | `table` | what is known of the members |
//! | `timers` | what is due when |
//! | `receive` | what a message changes |
//! | `probe` | asking members whether they are there |
//! | `suspicion` | from no answer to the end of a member |
//! | `news` | telling what has changed |
//! | `exchange` | telling everything |
//! | `join` | joining and leaving |
//!
#![doc = include_str!(concat!(env!("OUT_DIR"), "/cluster.md"))]

mod config;
mod exchange;
mod identity;
mod join;
mod news;
mod probe;
mod receive;
mod runtime;
mod suspicion;
mod table;
mod timers;
mod wire;

pub use config::Config;
pub use identity::{IDENTITY_MAX, Identity};
pub use news::TooLarge;
pub use runtime::{Cause, Event, Notification, OwnedNotification, Runtime, Timer};
pub use wire::{BROADCAST_MAX, DATAGRAM_MAX, DataError, METADATA_MAX, State};

use std::fmt;
use std::time::{Duration, Instant};

use join::{Join, Leave};
use news::{Broadcasts, Queue};
use probe::Prober;
use receive::Quotas;
use table::{Entry, ME, Table};
use timers::{Task, Timers};
use wire::{Header, Item, Kind, LIFE_MAX};

/// Knows which processes of a cluster are there, and tells them that this one is.
///
/// ```
/// # use mainspring::cluster::{Config, Membership, Notification, Runtime, Timer};
/// # struct Quiet;
/// # impl Runtime<u32> for Quiet {
/// #     fn notify(&mut self, _: Notification<'_, u32>) {}
/// #     fn send_to(&mut self, _: u32, _: &[u8]) {}
/// #     fn submit_after(&mut self, _: Timer<u32>, _: std::time::Duration) {}
/// # }
/// # let (mut runtime, datagrams) = (Quiet, [[0_u8; 3]]);
/// let mut members = Membership::new(1_u32, Config::lan(), 7);
/// members.announce(2, &mut runtime); // joins through the member 2
/// for datagram in datagrams {
///     if let Err(error) = members.handle_data(&datagram, &mut runtime) {
///         eprintln!("refused: {error}");
///     }
/// }
/// for member in members.members() {
///     println!("{:?} is there", member.id());
/// }
/// ```
///
/// # Promises
///
/// - A process that runs and can be reached stays a member in one *life*, however slow it or the network is. A process
///   that was started again has a new life.
/// - Members that can reach each other come to know each other, also after a partition.
/// - Membership is advice: two members can differ for a while, and both sides of a partition go on. Do not let it alone
///   decide what must exist only once.
///
/// - No data makes it panic.
pub struct Membership<T: Identity> {
    config: Config,
    /// The name of the cluster, as it stands in messages.
    cluster: u32,
    members: Table<T>,
    /// Members of which there is news to send.
    updates: Queue<u32>,
    broadcasts: Broadcasts,
    /// A gossip is due.
    gossips: bool,
    prober: Prober,
    quotas: Quotas,
    join: Join,
    leave: Option<Leave>,
    /// The latest life that a member has said it has.
    latest_life: u64,
    /// How often this process had to take a new life.
    lives: u32,
    /// This member is none any more.
    has_ended: bool,
    timers: Timers,
    rng: fastrand::Rng,
    /// The time of the first call; all other times count from there.
    began: Option<Instant>,
    now: Duration,
    /// When another member was heard last.
    heard: Duration,
}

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

    /// Returns its [metadata](Membership::set_metadata).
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

impl<T: Identity> Membership<T> {
    /// Creates a member that has no others yet. `seed` decides its random choices: pass a random number, or in tests
    /// one that repeats a run.
    ///
    /// Its life is the time of the system's clock. So a process that is started again has a later life, as long as that
    /// clock does not go back; [`with_life`](Self::with_life) takes another number.
    ///
    /// # Panics
    ///
    /// If the identity takes more than [`IDENTITY_MAX`] bytes.
    pub fn new(me: T, config: Config, seed: u64) -> Self {
        let life = runtime::microseconds_since_1970();
        let mut encoded = Vec::new();
        me.encode(&mut encoded);
        assert!(encoded.len() <= IDENTITY_MAX, "an identity takes at most {IDENTITY_MAX} bytes");
        // As others name it: what is not encoded would tell it from itself.
        let me = T::decode(&mut &encoded[..]).unwrap_or(me);
        Self {
            cluster: wire::hash(config.cluster.as_bytes()),
            config: config.within_limits(),
            members: Table::new(me, life.max(1)),
            updates: Queue::default(),
            broadcasts: Broadcasts::default(),
            gossips: false,
            prober: Prober::default(),
            quotas: Quotas::default(),
            join: Join::default(),
            leave: None,
            latest_life: 1,
            lives: 0,
            has_ended: false,
            timers: Timers::default(),
            rng: fastrand::Rng::with_seed(seed),
            began: None,
            now: Duration::ZERO,
            heard: Duration::ZERO,
        }
    }

    /// Sets the life of this process, before the first call. It has to be higher than that of all earlier processes
    /// with the same identity: for example a number that is stored, and raised at each start.
    ///
    /// # Panics
    ///
    /// If the life is 0, or above 2^61.
    pub fn with_life(mut self, life: u64) -> Self {
        assert!(
            (1..=LIFE_MAX / 2).contains(&life),
            "a life is a number from 1 to 2^61, not {life}"
        );
        self.members[ME].life = life;
        self
    }

    /// Handles data that has arrived: a datagram, or what was sent by [`Runtime::send_stream`].
    ///
    /// # Errors
    ///
    /// If the data is no message for this member. Then nothing of it was applied.
    pub fn handle_data(
        &mut self,
        data: &[u8],
        runtime: &mut impl Runtime<T>,
    ) -> Result<(), DataError> {
        self.call(runtime, |members, runtime| members.receive(data, runtime)).unwrap_or(Ok(()))
    }

    /// Handles a timer that this member has asked for by [`Runtime::submit_after`].
    ///
    /// After a pause of the process, handle what has arrived first, and then the timers.
    pub fn handle_timer(&mut self, timer: Timer<T>, runtime: &mut impl Runtime<T>) {
        self.timers.take_timer(timer.number);
        self.call(runtime, |members, runtime| {
            while !members.has_ended
                && let Some((due, task)) = members.timers.take_due(members.now)
            {
                members.run(task, due, runtime);
            }
        });
    }

    fn run(&mut self, task: Task, due: Duration, runtime: &mut dyn Runtime<T>) {
        match task {
            Task::Probe => self.probe(runtime),
            Task::AskOthers(number) => self.ask_others(number, runtime),
            Task::EndProbe(number) => self.end_probe(number, due, runtime),
            Task::AnswerForOther(number) => self.answer_for_other(number, runtime),
            Task::Gossip => self.gossip(runtime),
            Task::Exchange => self.exchange(runtime),
            Task::Reconnect => self.reconnect(runtime),
            Task::Join => self.join_again(runtime),
            Task::Leave => self.say_farewell(runtime),
        }
    }

    /// Returns all other members that are there, suspected ones included, in no particular order.
    pub fn members(&self) -> impl Iterator<Item = Member<'_, T>> {
        let active = self.members.others().filter(|(_, entry)| entry.is_active());
        active.map(|(place, _)| self.member(place))
    }

    /// Returns what is known of a member, also if it is down.
    pub fn get(&self, id: &T) -> Option<Member<'_, T>> {
        let place = self.members.find(id).filter(|&place| self.members[place].life > 0);
        place.map(|place| self.member(place))
    }

    /// Returns this member itself.
    pub fn me(&self) -> Member<'_, T> {
        self.member(ME)
    }

    fn member(&self, place: u32) -> Member<'_, T> {
        let metadata = self.members.metadata.get(&place).map_or(&[][..], |it| &it.data);
        Member { entry: &self.members[place], metadata }
    }

    /// Returns how many other members are there.
    pub fn len(&self) -> usize {
        self.members.active
    }

    /// Returns whether this member knows no other.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how well this member seems to work, from 0 (well) to 7. It rises if the network or this process is slow.
    pub fn health(&self) -> u32 {
        self.prober.health
    }

    /// Returns how many pieces of news this member has yet to send.
    pub fn backlog(&self) -> usize {
        self.updates.len() + self.broadcasts.queue.len()
    }

    /// Changes the settings, from the next period on.
    pub fn set_config(&mut self, config: Config) {
        self.cluster = wire::hash(config.cluster.as_bytes());
        self.config = config.within_limits();
        let periods =
            [self.config.probe_period, self.config.exchange_period, self.config.reconnect_period];
        self.timers.hasten(self.now + periods.into_iter().max().unwrap_or_default());
    }

    // ── tools of the parts ─────────────────────────────────────────────────────────────────────────────────

    /// Does the work of a public method, with the time before and the next timer after it. None if this member is none
    /// any more.
    fn call<R>(
        &mut self,
        runtime: &mut dyn Runtime<T>,
        work: impl FnOnce(&mut Self, &mut dyn Runtime<T>) -> R,
    ) -> Option<R> {
        if self.has_ended {
            return None;
        }
        let time = runtime.now();
        let began = *self.began.get_or_insert_with(|| {
            let mut part = |of: Duration| of.mul_f64(self.rng.f64());
            self.timers.add(part(self.config.probe_period), Task::Probe);
            self.timers.add(part(self.config.reconnect_period), Task::Reconnect);
            // The first one comes soon: when many members start, some news of them get lost.
            let first_exchange = self.config.exchange_period / 12;
            self.timers.add(first_exchange + part(first_exchange), Task::Exchange);
            time
        });
        // A clock that goes back stands still.
        self.now = self.now.max(time.saturating_duration_since(began));
        let result = work(self, runtime);
        if !self.has_ended
            && let Some((at, number)) = self.timers.next_timer()
        {
            // So new settings take effect soon.
            let after = at.saturating_sub(self.now).min(Duration::from_secs(60));
            runtime.submit_after(Timer::new(at, number), after);
        }
        Some(result)
    }

    fn seconds(&self) -> u32 {
        self.now.as_secs() as u32
    }

    /// Begins a message of this member.
    fn begin_message(&self, kind: Kind, number: u32, target: Option<T>) -> Vec<u8> {
        let header = Header { kind, from: self.members.claim(ME), number, target };
        let mut message = Vec::with_capacity(64);
        header.encode(self.cluster, &mut message);
        message
    }

    /// Sends a datagram, with as much news as it has room for.
    fn send(&mut self, kind: Kind, to: u32, number: u32, runtime: &mut dyn Runtime<T>) {
        self.send_about(kind, to, number, None, runtime);
    }

    fn send_about(
        &mut self,
        kind: Kind,
        to: u32,
        number: u32,
        target: Option<T>,
        runtime: &mut dyn Runtime<T>,
    ) {
        let mut message = self.begin_message(kind, number, target);
        if self.members[to].life > 0 && self.members[to].state != State::Alive {
            // So it can answer at once, and the suspicion ends.
            Item::Claim(self.members.claim(to)).encode(&mut message);
        }
        self.fill(&mut message);
        runtime.send_to(self.members[to].id.clone(), &message);
    }

    /// Sends a short message over a connection, with what there is to say of this member.
    fn stream(&self, kind: Kind, to: &T, number: u32, runtime: &mut dyn Runtime<T>) {
        let mut message = self.begin_message(kind, number, None);
        Item::Claim(self.members.claim(ME)).encode(&mut message);
        runtime.send_stream(to.clone(), &message);
    }
}

impl<T: Identity> fmt::Debug for Membership<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Membership")
            .field("me", &self.me())
            .field("members", &self.len())
            .finish_non_exhaustive()
    }
}
