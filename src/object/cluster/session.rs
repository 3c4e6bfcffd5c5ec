//! `Session`: the home's side of the link to one member. It holds the member's contracts, streams and sinks.
//!
//! Contracts and sinks outlive a broken connection, until the member is gone or attaches again. So a short break
//! changes no election.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use super::agenda::Agenda;
use super::transfer::Transfer;
use super::wire::{BATCH, Channel, Frame, Violation};
use crate::object::descriptor::ObjectDescriptor;
use crate::object::handle::contract::Contract;
use crate::object::handle::sink::ObjectStateSink;
use crate::object::handle::stream::ObjectStateStream;
use crate::object::lease::{ContractId, Key};
use crate::object::shared::Shared;
use crate::object::state::{DataVersion, ObjectState, Office, StaleReason};
use crate::object::table::{Target, Terms};
use crate::sync::WakeUps;

pub(super) struct Session {
    shared: Arc<Shared>,
    node: Key,
    link: Waker,
    pub(super) phase: Phase,
    /// By the member's ids.
    contracts: BTreeMap<ContractId, Proxy>,
    /// The contracts that may have a stream or a sink to yield.
    offers: Agenda<ContractId>,
    /// The contracts that the member has not declared again since it attached.
    undeclared: BTreeSet<ContractId>,
    /// The versions that the member has from before.
    versions: HashMap<ObjectDescriptor, DataVersion>,
    /// The sinks that the member has from before.
    claims: BTreeSet<(ContractId, ObjectDescriptor)>,
    /// The ping that waits for its answer.
    ping: Option<u64>,
    feeds: BTreeMap<Channel, Feed>,
    feed_of: HashMap<ObjectDescriptor, Channel>,
    grants: BTreeMap<Channel, Grant>,
    channels: Channel,
    pub(super) transfer: Transfer,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// There is no connection, or the member has not attached over it.
    Detached,
    /// The member says what it has.
    Listening,
    /// The home says what goes on.
    Answering,
    Running,
}

/// A contract of the member.
struct Proxy {
    contract: Contract,
    observes: bool,
    waker: Waker,
}

/// An object that the member observes. Its states travel once, however many contracts observe it.
struct Feed {
    stream: ObjectStateStream,
    /// The streams of the other contracts.
    spares: Vec<ObjectStateStream>,
    /// The version that the member has.
    known: Option<DataVersion>,
    waker: Waker,
}

/// An object that the member exposes.
struct Grant {
    sink: ObjectStateSink,
    contract: ContractId,
    accepted: Option<DataVersion>,
    waker: Waker,
}

impl Session {
    pub(super) fn new(shared: &Arc<Shared>, name: &str, link: &Waker) -> Self {
        Self {
            shared: shared.clone(),
            node: shared.with(|table| table.add_node(name)),
            link: link.clone(),
            phase: Phase::Detached,
            contracts: BTreeMap::new(),
            offers: Agenda::new(link),
            undeclared: BTreeSet::new(),
            versions: HashMap::new(),
            claims: BTreeSet::new(),
            ping: None,
            feeds: BTreeMap::new(),
            feed_of: HashMap::new(),
            grants: BTreeMap::new(),
            channels: 0,
            transfer: Transfer::new(shared, 0, link),
        }
    }

    /// Twice the limit of a node: new contracts can arrive before the ends of the old ones.
    fn most(&self) -> usize {
        2 * self.shared.limits.contracts_max
    }

    // ── from the member ────────────────────────────────────────────────────────────────────────────────────

    /// Handles a frame. A home that leaves has no `office`, and takes no more states.
    pub(super) fn handle(
        &mut self,
        (frame, data): (Frame, &[u8]),
        office: Option<Office>,
        out: &mut Vec<u8>,
    ) -> Result<(), Violation> {
        match (frame, self.phase) {
            (Frame::Attach(attachment), _) => self.attach(attachment, out),
            (_, Phase::Detached) => {}
            (Frame::Declare(id, target, terms), _) => self.declare(id, target, terms)?,
            // The member takes an unanswered last state to the next home.
            (Frame::Resign(_) | Frame::Withdraw(_), _) if office.is_none() => {}
            (Frame::Withdraw(id), _) => self.withdraw(id),
            // Without these hints the home elects anew, and sends the whole state.
            (Frame::Claim(..) | Frame::Have(..), _)
                if self.claims.len() + self.versions.len() >= self.most() => {}
            (Frame::Claim(id, object), Phase::Listening) => {
                self.claims.insert((id, object.clone()));
                if let Some(proxy) = self.contracts.get(&id) {
                    self.shared.with(|table| table.claim(proxy.contract.id, object));
                }
            }
            (Frame::Have(object, version), Phase::Listening) => {
                self.versions.insert(object, version);
            }
            (Frame::Ready, Phase::Listening) => {
                std::mem::take(&mut self.undeclared).into_iter().for_each(|id| self.withdraw(id));
                // A sink with a state and without a claim was dropped during the break.
                let claims = std::mem::take(&mut self.claims);
                self.grants.retain(|_, it| {
                    it.accepted.is_none()
                        || claims.contains(&(it.contract, it.sink.descriptor().clone()))
                });
                self.phase = Phase::Answering;
            }
            (Frame::Ping(ping), _) => self.ping = Some(ping),
            (Frame::Resign(channel), _) => self.revoke(channel, out),
            (frame, _) => {
                if let Some(((channel, state), office)) =
                    self.transfer.handle(frame, data, out)?.zip(office)
                {
                    self.accept(channel, state, office);
                }
            }
        }
        Ok(())
    }

    fn attach(&mut self, attachment: u64, out: &mut Vec<u8>) {
        self.phase = Phase::Listening;
        self.undeclared = self.contracts.keys().copied().collect();
        // The contracts yield new streams for the dropped ones.
        (self.feeds, self.feed_of, self.versions, self.claims) = Default::default();
        self.transfer = Transfer::new(&self.shared, attachment, &self.link);
        Frame::Attached(attachment).write(out);
    }

    fn declare(&mut self, id: ContractId, target: Target, terms: Terms) -> Result<(), Violation> {
        self.undeclared.remove(&id);
        match (self.contracts.get(&id), terms) {
            (Some(proxy), Terms::Expose { capacity, limit }) => {
                proxy.contract.amend(|old_capacity, old_limit| {
                    (*old_capacity, *old_limit) = (capacity, limit);
                });
            }
            (Some(_), _) => {}
            (None, _) if self.contracts.len() >= self.most() => {
                return Err(Violation::TooManyContracts);
            }
            (None, _) => {
                let contract = Contract::new(&self.shared, self.node, target, terms);
                let (observes, waker) = (terms == Terms::Observe, self.offers.watch(id));
                self.contracts.insert(id, Proxy { contract, observes, waker });
            }
        }
        Ok(())
    }

    fn withdraw(&mut self, id: ContractId) {
        self.contracts.remove(&id);
        self.offers.remove(id);
    }

    fn accept(&mut self, channel: Channel, state: ObjectState, office: Office) {
        let version = state.version;
        if let Some(grant) = self.grants.get_mut(&channel) {
            if grant.sink.publish(state).is_ok() {
                grant.accepted = Some(version);
            }
        } else if let Some(feed) = self.feeds.get(&channel) {
            // A state that has survived only in the member. It must lie before all states to come.
            let (engine, now) = (&self.shared.engine, self.shared.now());
            let is_past = (version.office(), version.number) <= (office, engine.clock().now());
            let mut wake_ups = WakeUps::default();
            let mut cell = feed.stream.leased.cell.open(engine, &mut wake_ups);
            if is_past && cell.last().is_none_or(|last| !last.freshness.is_live()) {
                let freshness = state.freshness.stale(StaleReason::ExposerLost, now);
                cell.merge(ObjectState { freshness, ..state }, now);
            }
        }
    }

    // ── to the member ──────────────────────────────────────────────────────────────────────────────────────

    /// Writes the next batch. A home that still gathers cannot say yet what has ended.
    pub(super) fn write(&mut self, is_gathering: bool, out: &mut Vec<u8>) {
        // Sinks from before the member attached get new channels.
        while let Some(entry) = self.grants.first_entry()
            && !self.transfer.is_open(*entry.key())
        {
            let Grant { sink, contract, accepted, .. } = entry.remove();
            self.grant(sink, contract, accepted, out);
        }
        // Ends come before offers, so that a contract at its limit has a place for its next sink.
        let mut round = self.transfer.round(out);
        while let Some(channel) = self.transfer.next_due(&mut round, out) {
            self.poll_feed(channel, out);
            self.poll_grant(channel, out);
        }
        let full = out.len() + BATCH;
        while out.len() < full
            && let Some(id) = self.offers.take()
        {
            self.take_offer(id, out);
        }
        if !is_gathering && out.len() < full {
            if self.phase == Phase::Answering {
                (self.phase, self.versions) = (Phase::Running, HashMap::new());
                Frame::Ready.write(out);
            }
            if let Some(ping) = self.ping.take() {
                Frame::Ping(ping).write(out);
            }
        }
    }

    /// Whether the member was sent all states.
    pub(super) fn is_idle(&self) -> bool {
        self.transfer.is_idle() && self.feeds.values().all(|feed| feed.stream.has_read_all())
    }

    /// Whether the member has never had a stream or a sink of this session.
    pub(super) fn is_new(&self) -> bool {
        self.channels == 0
    }

    /// Tells the member which states a home that leaves has accepted.
    pub(super) fn write_accepted(&self, out: &mut Vec<u8>) {
        for (channel, grant) in &self.grants {
            Frame::Accepted(*channel, grant.accepted).write(out);
        }
    }

    fn take_offer(&mut self, id: ContractId, out: &mut Vec<u8>) {
        let Some(Proxy { contract, observes, waker }) = self.contracts.get(&id) else { return };
        let Poll::Ready(Some(leased)) = contract.poll_lease(&Context::from_waker(waker)) else {
            return;
        };
        self.offers.add(id);
        if *observes {
            self.feed(ObjectStateStream::new(leased), out);
        } else {
            self.grant(ObjectStateSink::new(leased), id, None, out);
        }
    }

    fn open_channel(&mut self) -> (Channel, Waker) {
        self.channels += 1;
        (self.channels, self.transfer.open(self.channels, None))
    }

    fn feed(&mut self, stream: ObjectStateStream, out: &mut Vec<u8>) {
        let object = stream.descriptor().clone();
        if let Some(feed) = self.feed_of.get(&object).and_then(|it| self.feeds.get_mut(it)) {
            if feed.spares.len() == feed.spares.capacity() {
                feed.spares.retain(|spare| !spare.leased.lease.is_over());
                feed.spares.reserve(feed.spares.len());
            }
            return feed.spares.push(stream);
        }
        let (known, own) = (self.versions.remove(&object), stream.current().map(|it| it.version));
        let wants_state = known > own;
        let (channel, waker) = self.open_channel();
        self.feed_of.insert(object.clone(), channel);
        self.feeds.insert(channel, Feed { stream, spares: Vec::new(), known, waker });
        Frame::Open { channel, object, wants_state }.write(out);
    }

    fn poll_feed(&mut self, channel: Channel, out: &mut Vec<u8>) {
        let Some(feed) = self.feeds.get_mut(&channel) else { return };
        let Poll::Ready(next) = feed.stream.poll_state(&mut Context::from_waker(&feed.waker))
        else {
            return;
        };
        if let Some(state) = next {
            let has_data = feed.known.replace(state.version) == Some(state.version);
            let is_awaited = self.shared.arrival.awaits(&state.data);
            self.transfer.send(channel, state, has_data, out);
            if is_awaited {
                self.transfer.await_arrival(channel, out);
            }
            return;
        }
        // If the state was dropped meanwhile, the member has to hear of that: the spares begin another feed.
        if let Some(spare) = feed.spares.pop_if(|it| feed.known.is_none() || it.current().is_some())
        {
            feed.stream = spare;
            return self.transfer.agenda.add(channel);
        }
        self.feed_of.remove(feed.stream.descriptor());
        self.feeds.remove(&channel);
        self.transfer.close(channel);
        Frame::Close(channel).write(out);
    }

    fn grant(
        &mut self,
        sink: ObjectStateSink,
        contract: ContractId,
        accepted: Option<DataVersion>,
        out: &mut Vec<u8>,
    ) {
        let (channel, waker) = self.open_channel();
        Frame::Grant { channel, contract, object: sink.descriptor().clone(), accepted }.write(out);
        self.grants.insert(channel, Grant { sink, contract, accepted, waker });
    }

    fn poll_grant(&mut self, channel: Channel, out: &mut Vec<u8>) {
        if let Some(Grant { sink, waker, .. }) = self.grants.get(&channel)
            && sink.poll_ended(&Context::from_waker(waker)).is_ready()
        {
            self.revoke(channel, out);
        }
    }

    fn revoke(&mut self, channel: Channel, out: &mut Vec<u8>) {
        if let Some(Grant { accepted, .. }) = self.grants.remove(&channel) {
            Frame::Revoke { channel, accepted }.write(out);
            self.transfer.close(channel);
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.contracts.clear();
        self.shared.with(|table| table.remove_node(self.node));
    }
}
