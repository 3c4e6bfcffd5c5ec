//! `Group`: a set of receivers of one type, to which messages go together, or one by one.

use std::fmt;
use std::marker::PhantomData;

use super::members::{Ending, GroupState, MemberOptions, Owner, Selectable};
use crate::engine::board::Sent;
use crate::engine::branches::outbox;
use crate::engine::clock::Seq;
use crate::engine::driver::Shard;
use crate::engine::error::AddressError;
use crate::engine::event::{Marker, Source, Ticket};
use crate::engine::lane::AnyLane;
use crate::engine::receive::{Address, AnyGroup, Receiver, ReceiverSpec};
use crate::sync::Arc;

/// To read so many lanes costs about as much as a pass.
const LANES_PER_PASS: usize = 64;

/// A set of receivers of one type, the *members*.
///
/// This is a handle. Clones belong to the same group.
///
/// - A [`Broadcaster`](crate::Broadcaster) sends each message to all members.
/// - An [`Outbox`](crate::Outbox) sends a message to all members, to the member that a key selects, or to the member
///   whose turn is next.
///
/// The page [Groups](crate::manual::groups) compares these, and shows how to deal with slow members.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let engine = mainspring::Engine::new();
/// let quotes = engine.group::<f64>();
/// let mut desk = quotes.subscribe();
/// let mut all = quotes.broadcaster();
/// all.send(1.25)?;
/// let seq = all.stamped()?;
/// let mut late = quotes.subscribe();
/// all.send(1.5)?;
/// drop(all);
/// assert_eq!(desk.messages().map(|(_, quote)| quote).collect::<Vec<_>>(), [1.25, 1.5]);
/// assert_eq!(late.messages().map(|(_, quote)| quote).collect::<Vec<_>>(), [1.5]);
/// # assert_eq!(seq.get(), 1);
/// # Ok(()) }
/// ```
///
/// # Members
///
/// A receiver can be a member of several groups, and have senders of its own.
///
/// - A receiver that [joins](Self::join) gets each broadcast that is sent after that, and none that was sent before.
/// - A receiver that [leaves](Self::leave) still gets each broadcast that was sent before that.
/// - A slow member applies backpressure to every broadcaster of the group, when that broadcaster's lane is full.
///   It can be [removed](Self::remove). A [skipping member](Self::subscribe_skipping) loses messages instead.
///
/// A group is no source of its members, so it keeps none of them open. Its broadcasters are sources, and so are the
/// outboxes to which the group was [added](crate::Outbox::add_group). A member that changes between groups can be
/// [kept open](Receiver::keep_open).
///
/// If a send overlaps a join or a leave, the member may or may not get that broadcast. Joining and leaving take time
/// for each busy broadcaster of the group, and for each quiet one, too, while a pass is due.
pub struct Group<T: Send + 'static> {
    pub(crate) state: Arc<GroupState>,
    /// The type of the members' messages.
    of: PhantomData<fn(T) -> T>,
}

impl<T: Send + 'static> Group<T> {
    pub(crate) fn new(shard: Arc<Shard>, name: Option<Box<str>>, spec: ReceiverSpec) -> Self {
        Self { state: Arc::new(GroupState::new(shard, name, spec)), of: PhantomData }
    }

    /// Creates a receiver, and makes it a member.
    ///
    /// The receiver gets each broadcast that is sent after the call, and none that was sent before it. The earlier ones
    /// have sequence numbers up to [`Receiver::joined_at`], and the later ones have higher numbers.
    ///
    /// To choose the receiver's name or its capacities, create it with [`Options`](crate::Options), and let it
    /// [`join`](Self::join).
    pub fn subscribe(&self) -> Receiver<T> {
        self.add_receiver(self.state.name.clone(), None, MemberOptions::default())
    }

    /// Creates a member that loses its oldest broadcasts when it falls behind, instead of applying backpressure.
    ///
    /// When a broadcaster needs a slot that only skipping members hold, the member keeps at least the newest half of
    /// that lane. That also holds for a lane that it has left. Of a group's lanes that have ended, it keeps one
    /// lane's capacity: the newest messages. It keeps as many of all groups that it has left. These limits end when it
    /// [closes](Receiver::close). It loses no other message.
    ///
    /// It goes on in order. [`recv_event`](Receiver::recv_event) returns each gap at its place, as a notice with a
    /// [`Skipped`](crate::Skipped). Calls that return only messages skip it, and [`missed`](Receiver::missed)
    /// counts it.
    ///
    /// The message that the member is cloning or borrowing keeps its slot. For that time a broadcaster can have to
    /// wait, and its `try_send` can return `Full`.
    ///
    /// The member skips in each group that it joins. An outbox selects it neither by key nor round-robin. It cannot be
    /// a [stage](Receiver::stage).
    ///
    /// Each message costs the member a memory fence. A `try_send` that fails costs it no message. Its `len` counts only
    /// the messages that it can still receive. A clock covers the messages and the gaps that it has received. For a
    /// member of several groups, a gap can also count losses that follow another group's next message.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use mainspring::{Engine, Event, Skipped};
    /// let quotes = Engine::new().options::<u32>().capacity(4).group()?;
    /// let (mut chart, mut feed) = (quotes.subscribe_skipping(), quotes.broadcaster());
    /// (1..=5).try_for_each(|quote| feed.send(quote))?;
    ///
    /// let Event::Notice(_, gap) = chart.recv_event()? else { panic!("the gap comes first") };
    /// assert_eq!(gap.get::<Skipped>().map(|gap| gap.count), Some(2));
    /// assert_eq!((chart.recv()?.1, chart.missed()), (3, 2));
    /// # Ok(()) }
    /// ```
    pub fn subscribe_skipping(&self) -> Receiver<T> {
        let spec = ReceiverSpec { skips: true, ..self.state.spec };
        self.add_receiver_with(spec, self.state.name.clone(), None, MemberOptions::default())
    }

    /// Creates a member with a name and an id of the caller's choice.
    ///
    /// A key selects a member by the members' ids. Without this method, these depend on the order of joining. So groups
    /// in several processes select alike if all their members have ids, and the same ones: hashes of the members'
    /// names, for example.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let engine = mainspring::Engine::new();
    /// let selected = [[("north", 1), ("south", 2)], [("south", 2), ("north", 1)]].map(|order| {
    ///     let shards = engine.group();
    ///     let members = order.map(|(name, id)| shards.subscribe_as(name, id));
    ///     let mut out = engine.outbox();
    ///     let to_shards = out.add_group(&shards).unwrap();
    ///     out.send_keyed(to_shards, "ada", 7).unwrap();
    ///     let found = members.into_iter().filter_map(|mut member| {
    ///         member.try_recv().is_ok().then(|| member.address().name().unwrap().to_owned())
    ///     });
    ///     found.collect::<Vec<_>>()
    /// });
    /// assert_eq!(selected[0], selected[1]);
    /// # Ok(()) }
    /// ```
    pub fn subscribe_as(&self, name: impl Into<String>, id: u64) -> Receiver<T> {
        self.add_receiver(Some(name.into().into_boxed_str()), Some(id), MemberOptions::default())
    }

    pub(super) fn add_receiver(
        &self,
        name: Option<Box<str>>,
        id: Option<u64>,
        options: MemberOptions,
    ) -> Receiver<T> {
        self.add_receiver_with(self.state.spec, name, id, options)
    }

    fn add_receiver_with(
        &self,
        spec: ReceiverSpec,
        name: Option<Box<str>>,
        id: Option<u64>,
        options: MemberOptions,
    ) -> Receiver<T> {
        let (endpoint, receiver) = Receiver::create(self.shard().clone(), name, spec);
        self.state.add_receiver(endpoint, id, options);
        receiver
    }

    /// Makes a receiver a member. A receiver that is a member already stays one.
    ///
    /// It gets each broadcast that is sent after the call, and none that was sent before it.
    ///
    /// # Blocking
    ///
    /// Unites the [shards](crate::manual::how_it_works#words) of the group and the receiver, for good.
    /// Waits while another thread runs a pass of either.
    ///
    /// # Errors
    ///
    /// [`Foreign`](AddressError::Foreign) if the receiver belongs to another engine, and
    /// [`Closed`](AddressError::Closed) if it was dropped, or has closed because its last source was gone.
    pub fn join(&self, receiver: &Address<T>) -> Result<(), AddressError> {
        if !self.state.shard.is_of_same_engine(&receiver.shard) {
            return Err(AddressError::Foreign);
        }
        // Beside a pass that is due, the join would read each lane.
        let _united = self
            .state
            .shard
            .unite(&receiver.shard)
            .filter(|_| self.broadcasters() <= LANES_PER_PASS);
        self.state.join(&receiver.endpoint)
    }

    /// Ends a membership. The receiver still gets each broadcast whose send has returned, and none that is sent later.
    ///
    /// Returns false if the receiver is no member.
    ///
    /// A [skipping member](Self::subscribe_skipping) keeps at most one capacity, and counts the rest as missed.
    ///
    /// Any other member applies backpressure until it has read these broadcasts, or is removed or dropped.
    pub fn leave(&self, member: &Address<T>) -> bool {
        self.state.leave(&member.endpoint)
    }

    /// Ends a membership at once. The receiver loses the broadcasts that it has not read.
    ///
    /// So it applies no backpressure to the group any more. The call also works for a receiver that has left, and has
    /// yet to read what it got before. Returns false if the receiver is neither.
    ///
    /// The receiver counts what it lost ([`Receiver::missed`]), and closes if it has no other source. It still gets
    /// what an outbox has sent to it alone. A member that is a [stage](Receiver::stage) ends early, so nothing behind
    /// it gets a later broadcast.
    ///
    /// A message that the receiver is reading at this moment stays valid, and its slot is not free before the receiver
    /// has finished: that is a message in a [`Ref`](crate::Ref), or in a batch by reference.
    ///
    /// A clock that the receiver reports does not cover the lost broadcasts.
    pub fn remove(&self, member: &Address<T>) -> bool {
        self.state.ask_owner_to_end(&member.endpoint, Ending::Remove)
            || self.state.end_membership(&member.endpoint, true)
    }

    /// Returns the members, in the order in which they joined.
    pub fn members(&self) -> Vec<Address<T>> {
        let members = self.state.members_in_order();
        members.iter().map(|member| Address::new(self.shard(), &member.endpoint)).collect()
    }

    /// Returns how many members there are.
    pub fn len(&self) -> usize {
        self.state.len()
    }

    /// Returns whether there is no member.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how many broadcasters the group has that were neither dropped nor fenced.
    ///
    /// The clones of a [`SharedBroadcaster`](crate::SharedBroadcaster) count as one, and outboxes do not count. The
    /// group of a node's topic has one that belongs to the node, and keeps its subscribers open.
    ///
    /// A member that subscribes after the last broadcaster has gone waits for the next one. To end it instead, ask
    /// after it has subscribed. If a broadcaster is left then, the member closes by itself with the last one.
    ///
    /// ```
    /// let room = mainspring::Engine::new().group::<u32>();
    /// drop(room.broadcaster());
    /// let mut late = room.subscribe();
    /// if room.broadcasters() == 0 {
    ///     late.close();
    /// }
    /// assert_eq!(late.recv(), Err(mainspring::error::RecvError::Closed));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn broadcasters(&self) -> usize {
        self.state.backlog.broadcasters()
    }

    /// Returns the name that the group was given.
    pub fn name(&self) -> Option<&str> {
        self.state.name.as_deref()
    }

    /// Returns a handle with another type, for code that touches no message. New ends need the true type.
    pub(crate) fn cast<U: Send + 'static>(&self) -> Group<U> {
        Group { state: self.state.clone(), of: PhantomData }
    }

    pub(crate) fn shard(&self) -> &Arc<Shard> {
        &self.state.shard
    }

    pub(crate) fn capacity(&self) -> usize {
        self.state.spec.capacity
    }
}

impl<T: Send + 'static> Clone for Group<T> {
    /// Creates another handle of the same group.
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), of: PhantomData }
    }
}

impl<T: Send + 'static> fmt::Debug for Group<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group")
            .field("name", &self.name())
            .field("members", &self.len())
            .finish_non_exhaustive()
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// A group whose owner accounts for each broadcast.
//
// Beyond what a plain group does:
//
// - Passes count the broadcasts that find no member.
// - An outbox stops being a source of a former member without having to send again.

impl<T: Send + 'static> Group<T> {
    /// Gives a new group its owner. A call that would end a membership first asks `end_member`, with the receiver's id.
    /// It returns whether the owner takes that over.
    pub(crate) fn set_owner(
        &self,
        end_member: impl Fn(u64, Ending) -> bool + Send + Sync + 'static,
    ) {
        self.state.owner.get_or_init(|| Owner::new(Box::new(end_member)));
    }

    /// Has a receiver ask the owner before it closes itself, although it is no member.
    pub(crate) fn adopt(&self, receiver: &Address<T>) {
        receiver.endpoint.add_group(Arc::<GroupState>::downgrade(&self.state));
    }

    /// Runs passes until the broadcasts that were sent before the call have their sequence numbers.
    pub(crate) fn assign_sent(&self) {
        let sent: Vec<_> =
            self.state.backlog.unassigned(&|| true).into_iter().map(Sent::on).collect();
        self.shard().pass_until(|| sent.iter().all(Sent::is_assigned));
    }

    /// Creates a member. Also returns a sequence number: the member gets the later broadcasts, and no earlier one.
    pub(crate) fn admit(
        &self,
        name: String,
        id: u64,
        options: MemberOptions,
    ) -> (Receiver<T>, Seq) {
        self.assign_sent();
        let before = Seq::new(self.shard().clock().now());
        let receiver = self.add_receiver(Some(name.into()), Some(id), options);
        self.shard().await_pass(|| true);
        let joined_at = receiver.joined_at().unwrap_or(before);
        (receiver, joined_at)
    }

    /// Counts the members whose options pass a test.
    pub(crate) fn count_members(&self, test: impl Fn(MemberOptions) -> bool) -> usize {
        self.state.count(test)
    }

    /// Returns the listed members whose options pass a test.
    pub(crate) fn find_members(&self, test: impl Fn(MemberOptions) -> bool) -> Vec<Address<T>> {
        let found = self.state.members_in_order().into_iter().filter(|it| test(it.options));
        found.map(|member| Address::new(self.shard(), &member.endpoint)).collect()
    }

    /// Changes whether outboxes select a member, from their next message on.
    pub(crate) fn set_selectable(&self, member: &Address<T>, selectable: Selectable) {
        self.state.set_selectable(&member.endpoint, selectable);
    }

    /// Ends a membership. The receiver still gets what was sent before the call.
    ///
    /// These broadcasts have their sequence numbers afterwards, unless only the program drives the engine.
    pub(crate) fn dismiss(&self, member: &Address<T>) {
        self.end_membership(member, false);
        self.shard().pass_until(|| member.unassigned_broadcasts() == 0);
    }

    /// Waits until the last broadcasts for a dismissed receiver have their sequence numbers, or never get any.
    pub(crate) async fn dismissed(&self, member: &Address<T>) {
        if member.unassigned_broadcasts() > 0 {
            Marker::new(self.shard().clone()).after_pass().await.ok();
        }
    }

    /// Ends a membership as [`remove`](Self::remove) does, without asking the owner.
    pub(crate) fn expel(&self, member: &Address<T>) {
        self.assign_sent();
        self.end_membership(member, true);
    }

    fn end_membership(&self, member: &Address<T>, at_once: bool) {
        self.state.end_membership(&member.endpoint, at_once);
        // An outbox that opens its lane after this look finds that the members have changed.
        for lane in member.endpoint.lanes() {
            if self.state.is_member_lane(&*lane) {
                self.retire(&*lane);
            }
        }
    }

    /// Ends a lane after what it holds, if it belongs to an outbox. Returns whether it does.
    fn retire(&self, lane: &dyn AnyLane) -> bool {
        let Some(log) = lane.target_log() else { return false };
        self.shard().submit_change(outbox::retire_target(log, lane.state().clone()));
        true
    }

    /// Refuses all further broadcasts. When the ticket is ready, those of broadcasters have their sequence numbers.
    pub(crate) fn close(&self) -> Ticket {
        // First the flag, then the list: a new broadcaster is in the list, or finds the flag.
        self.state.owner.get().inspect(|owner| owner.close());
        let mut lanes = self.state.backlog.lanes();
        // A fence would end the other targets of an outbox, too.
        lanes.retain(|lane| !self.retire(&**lane));
        let states = lanes.iter().map(|lane| lane.state().clone());
        let sources: Vec<_> = states.map(|it| Source::new(self.shard().clone(), it)).collect();
        Marker::new(self.shard().clone()).fence(&sources).expect("the lanes are of this engine")
    }

    /// How many broadcasts have found no member, of those that have their sequence numbers.
    pub(crate) fn unheard(&self) -> u64 {
        self.state.backlog.unheard()
    }

    /// The sequence number of the last broadcast, or 0.
    pub(crate) fn last_broadcast(&self) -> Seq {
        Seq::new(self.state.backlog.last_seq())
    }
}

impl<T: Send + 'static> Address<T> {
    /// Declares that the unread broadcasts of this member are no backlog of the program.
    ///
    /// A close does not wait for them or report them, and the member's depth and lag in the statistics are 0.
    pub(crate) fn set_internal(&self) {
        self.endpoint.set_internal();
        self.shard.notify_drain();
    }

    /// Finishes a [close](Receiver::close) that the owner has taken over.
    pub(crate) fn finish_close(&self) {
        self.endpoint.finish_close(&self.shard);
    }
}
