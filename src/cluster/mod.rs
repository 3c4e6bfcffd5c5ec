//! Membership: which processes of a cluster are there.
//!
//! <!-- For maintainers. Rustdoc shows the user's page instead.
//!
//! [`Membership`] is a state machine. It has no sockets, threads or clocks: the program around it hands it what has
//! arrived and which timers have come, and does what it asks for by a [`Runtime`]. So it runs over any network, and in
//! a simulator.
//!
//! ```text
//!   datagrams, timers ──▶ Membership ──▶ Runtime: datagrams, timers, notifications
//! ```
//!
//! The protocol is SWIM with the improvements of Lifeguard. The state consists of parts with private fields. A part
//! borrows the other parts that it needs, and returns what is to be sent. Only the last three files join the parts.
//!
//! In reading order:
//!
//! | file | content |
//! |---|---|
//! | `identity`, `config`, `runtime` | what users provide |
//! | `wire` | messages as bytes |
//! | `table` | the part with what is known of the members |
//! | `timers` | the part with the time, and what is due when |
//! | `news`, `outgoing` | the part with what has changed; writing messages |
//! | `probe` | the part that asks members whether they are there |
//! | `suspicion` | when a member without an answer is down; the part that knows whether this one is deaf |
//! | `roll_call` | the part that asks many members at once when most are silent |
//! | `limits` | the parts that limit what other members can cause |
//! | `join` | the part that joins and leaves |
//! | `update` | what a claim changes |
//! | `tasks` | what a timer causes |
//! | `receive` | what a message causes |
//! -->
//!
#![cfg_attr(doc, doc = links!(
    Config::lan, Config::suspicion_periods, Config::wan, Event::Metadata, Membership, Membership::broadcast,
    Membership::leave, Membership::set_metadata, Notification::MemberUp, Runtime, Runtime::send_stream,
    Runtime::send_to,
))]
#![cfg_attr(doc, doc = include_str!("../../docs/cluster.md"))]

mod config;
mod identity;
mod join;
mod limits;
mod news;
mod outgoing;
mod probe;
mod receive;
mod roll_call;
mod runtime;
mod suspicion;
mod table;
mod tasks;
mod timers;
mod update;
mod wire;

pub use config::Config;
pub use identity::{IDENTITY_MAX, Identity};
pub use news::TooLarge;
pub(crate) use runtime::microseconds_since_1970;
pub use runtime::{Cause, Event, Notification, OwnedNotification, Runtime, Timer};
pub use table::Member;
pub use wire::{BROADCAST_MAX, DATAGRAM_MAX, DataError, METADATA_MAX, State};

use std::fmt;

use join::Presence;
use limits::{Plausibility, Quotas};
use news::News;
use outgoing::Outgoing;
use probe::Prober;
use roll_call::RollCall;
use suspicion::Hearing;
use table::{ME, Table};
use timers::Timers;
use wire::{INCARNATION_MAX, Kind, LIFE_MAX};

/// Knows which processes of a cluster are there, and announces this one to them.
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
    timers: Timers,
    news: News,
    prober: Prober,
    roll_call: RollCall,
    hearing: Hearing,
    quotas: Quotas,
    plausibility: Plausibility,
    presence: Presence,
    /// The only source of chance, so a seed repeats a run.
    rng: fastrand::Rng,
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
        let me = as_others_name_it(me);
        let life = microseconds_since_1970();
        Self {
            cluster: wire::hash(config.cluster.as_bytes()),
            config: config.within_limits(),
            members: Table::new(me, life.max(1)),
            timers: Timers::default(),
            news: News::default(),
            prober: Prober::default(),
            roll_call: RollCall::default(),
            hearing: Hearing::default(),
            quotas: Quotas::default(),
            plausibility: Plausibility::new(),
            presence: Presence::default(),
            rng: fastrand::Rng::with_seed(seed),
        }
    }

    /// Sets the life of this process, before the first call. It has to be higher than that of all earlier processes
    /// with the same identity: for example a number that is stored, and raised at each start.
    ///
    /// A running process keeps its life, however long it was unreachable. It takes a higher life only if the cluster
    /// already knows a later one for its identity, or regards its life as ended.
    ///
    /// # Panics
    ///
    /// If the life is 0, or above 2^61.
    pub fn with_life(mut self, life: u64) -> Self {
        assert!(
            (1..=LIFE_MAX / 2).contains(&life),
            "a life is a number from 1 to 2^61, not {life}"
        );
        self.members.me_mut().life = life;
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
        runtime: &mut (impl Runtime<T> + ?Sized),
    ) -> Result<(), DataError> {
        self.call(runtime, |this, runtime| this.receive(data, runtime)).unwrap_or(Ok(()))
    }

    /// Handles a timer that this member has asked for by [`Runtime::submit_after`].
    ///
    /// After a pause of the process, handle what has arrived first, and then the timers.
    pub fn handle_timer(&mut self, timer: Timer<T>, runtime: &mut (impl Runtime<T> + ?Sized)) {
        self.timers.take_timer(timer.number);
        self.call(runtime, |this, runtime| {
            while !this.presence.has_ended()
                && let Some((task, delay)) = this.timers.take_due()
            {
                this.run(task, delay, runtime);
            }
        });
    }

    /// Joins the cluster through another member, and repeats the request until that has answered.
    ///
    /// Several members can be named, one call each; one of them has to be there. [`Notification::Active`] says that
    /// this member has joined. Now and then it goes on to ask the named ones that are not there.
    ///
    /// Only [`Runtime::send_to`] and [`Runtime::send_stream`] use `other`: what they do not need can be a placeholder.
    pub fn announce(&mut self, other: T, runtime: &mut (impl Runtime<T> + ?Sized)) {
        self.call(runtime, |this, runtime| {
            if this.members.add_contact(&other) {
                this.outgoing(runtime).send_state(Kind::StateRequest, other);
                this.presence.note_request(&mut this.timers, &mut this.rng);
            }
        });
    }

    /// Stops asking a member that [`announce`](Self::announce) has named, for example because it has left for good.
    pub fn forget_contact(&mut self, other: &T) {
        self.members.remove_contact(other);
    }

    /// Leaves the cluster. The other members hear that at once, and do not have to find out.
    ///
    /// [`Event::Left`] and [`Notification::Defunct`] say that some other members know, or that
    /// [`Config::leave_timeout`] is over. Go on handling data and timers until then.
    /// After it, this member does nothing more. A process comes back as a new [`Membership`].
    pub fn leave(&mut self, runtime: &mut (impl Runtime<T> + ?Sized)) {
        self.call(runtime, |this, runtime| {
            if !this.presence.is_leaving() {
                this.presence.begin_leave(this.timers.now() + this.config.leave_timeout);
                this.members.me_mut().state = State::Left;
                this.spread(ME);
                this.go_on_leaving(runtime);
            }
        });
    }

    /// Sends `data` to all members, each of which hears of it by [`Event::Broadcast`].
    ///
    /// Of several versions of a key, a member hears only later and later ones, and at least the last. It hears of one
    /// within seconds, or, rarely, with its next [exchange](Config::exchange_period). So do members that join
    /// later. That suits what changes now and then, such as a setting, not frequent messages: the cluster keeps 256
    /// keys, those with the highest versions.
    ///
    /// Returns false, and sends nothing, if this member knows the same or a later version of the key: perhaps one from
    /// before the process was started again. The time is a good version. The result is also false if 256 other keys
    /// have higher versions, or if this member has left.
    ///
    /// # Errors
    ///
    /// If the data is larger than [`BROADCAST_MAX`].
    pub fn broadcast(
        &mut self,
        key: u64,
        version: u64,
        data: &[u8],
        runtime: &mut (impl Runtime<T> + ?Sized),
    ) -> Result<bool, TooLarge> {
        if data.len() > BROADCAST_MAX {
            return Err(TooLarge { len: data.len(), max: BROADCAST_MAX });
        }
        let is_new = self.call(runtime, |this, _| {
            this.news.plan_gossip(&this.config, &mut this.timers, &mut this.rng);
            this.news.add_broadcast(key, version, data)
        });
        Ok(is_new == Some(true))
    }

    /// Sets the metadata of this member, for example its role and where to find its services. All other members hear of
    /// it.
    ///
    /// ```
    /// use mainspring::cluster::{Membership, Runtime, TooLarge};
    ///
    /// fn introduce(
    ///     members: &mut Membership<u32>,
    ///     runtime: &mut impl Runtime<u32>,
    /// ) -> Result<(), TooLarge> {
    ///     members.set_metadata(b"role=trader", runtime)?;
    ///     assert_eq!(members.me().metadata(), b"role=trader");
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// If the metadata is larger than [`METADATA_MAX`].
    pub fn set_metadata(
        &mut self,
        data: &[u8],
        runtime: &mut (impl Runtime<T> + ?Sized),
    ) -> Result<(), TooLarge> {
        if data.len() > METADATA_MAX {
            return Err(TooLarge { len: data.len(), max: METADATA_MAX });
        }
        self.call(runtime, |this, _| {
            let version = this.members.metadata_version(ME) + 1;
            this.members.set_metadata(ME, version, data);
            this.spread(ME);
        });
        Ok(())
    }

    /// Replaces the identity of this member by an equal one, and notifies the other members.
    ///
    /// That changes a part which does not count when identities are compared, such as an address beside a name.
    ///
    /// # Panics
    ///
    /// If the identity is not equal to the present one, or takes more than [`IDENTITY_MAX`] bytes.
    pub fn update_identity(&mut self, me: T, runtime: &mut (impl Runtime<T> + ?Sized)) {
        let me = as_others_name_it(me);
        assert!(me == self.members[ME].id, "a member cannot become another one");
        self.call(runtime, |this, _| {
            let entry = this.members.me_mut();
            entry.id = me;
            entry.incarnation = (entry.incarnation + 1).min(INCARNATION_MAX);
            this.spread(ME);
        });
    }

    /// Probes this member next, ahead of the round-robin order: something points to its end, such as a connection that
    /// broke.
    pub fn check(&mut self, id: &T) {
        if let Some(place) = self.members.find_other(id) {
            self.prober.add_urgent(place);
        }
    }

    /// Returns all other members that are there, suspected ones included, in no particular order.
    pub fn members(&self) -> impl Iterator<Item = Member<'_, T>> {
        let active = self.members.others().filter(|(_, entry)| entry.is_active());
        active.map(|(place, _)| self.members.member(place))
    }

    /// Returns what is known of a member, also if it is down.
    pub fn get(&self, id: &T) -> Option<Member<'_, T>> {
        let place = self.members.find(id).filter(|&place| self.members[place].life > 0);
        place.map(|place| self.members.member(place))
    }

    /// Returns this member itself.
    pub fn me(&self) -> Member<'_, T> {
        self.members.member(ME)
    }

    /// Returns how many other members are there.
    pub fn len(&self) -> usize {
        self.members.active()
    }

    /// Returns whether this member knows no other.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how well this member seems to work, from 0 (well) to 7. It rises if the network or this process is slow.
    pub fn health(&self) -> u32 {
        self.prober.health()
    }

    /// Returns how many pieces of news this member has yet to send.
    pub fn backlog(&self) -> usize {
        self.news.len()
    }

    /// Changes the settings, from the next period on.
    pub fn set_config(&mut self, config: Config) {
        self.cluster = wire::hash(config.cluster.as_bytes());
        self.config = config.within_limits();
        let periods =
            [self.config.probe_period, self.config.exchange_period, self.config.reconnect_period];
        self.timers.hasten(periods.into_iter().max().unwrap_or_default());
    }

    /// Does the work of a public method, with the time before and the next timer after it. None if this member is none
    /// any more.
    fn call<R>(
        &mut self,
        mut runtime: impl Runtime<T>,
        work: impl FnOnce(&mut Self, &mut dyn Runtime<T>) -> R,
    ) -> Option<R> {
        if self.presence.has_ended() {
            return None;
        }
        let is_first_call = self.timers.set_time(runtime.now());
        if is_first_call {
            self.plan_first_tasks();
        }

        let result = work(self, &mut runtime);

        if !self.presence.has_ended()
            && let Some((timer, after)) = self.timers.next_timer()
        {
            runtime.submit_after(timer, after);
        }
        Some(result)
    }

    /// Lends the parts that write a message.
    fn outgoing<'a>(&'a mut self, runtime: &'a mut dyn Runtime<T>) -> Outgoing<'a, T> {
        Outgoing {
            config: &self.config,
            cluster: self.cluster,
            members: &mut self.members,
            news: &mut self.news,
            runtime,
        }
    }
}

/// Returns an identity without what is not encoded: that would tell a member from itself.
fn as_others_name_it<T: Identity>(me: T) -> T {
    let mut encoded = Vec::new();
    me.encode(&mut encoded);
    assert!(encoded.len() <= IDENTITY_MAX, "an identity takes at most {IDENTITY_MAX} bytes");
    T::decode(&mut &encoded[..]).unwrap_or(me)
}

impl<T: Identity> fmt::Debug for Membership<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Membership")
            .field("me", &self.me())
            .field("members", &self.len())
            .finish_non_exhaustive()
    }
}
