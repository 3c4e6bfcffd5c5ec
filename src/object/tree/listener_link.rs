//! `ListenerLink`: the listener's end of one connection, as a state machine without I/O.
//!
//! It stands between the client and a session, and passes on only the frames that a client may send.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use super::handshake::{self, Welcome};
use super::pieces::{Inbound, Outbound};
use super::reason::CloseReason;
use super::rights::Rights;
use crate::object::error::Denial;
use crate::object::exchange::Exchange;
use crate::object::handle::question::Question;
use crate::object::lease::ContractId;
use crate::object::link::agenda::Agenda;
use crate::object::link::session::{Phase, Session, Tenure};
use crate::object::link::wire::{Encoding, Frame, Position};
use crate::object::shared::Shared;
use crate::object::table::{Budget, Charge, Target, Terms};

/// The link takes no input while so many bytes wait for the client. That bounds the answers to one that does not read.
const UNREAD_MAX: usize = 256 << 10;

/// Each pair of an object and a contract for its tag is a stream. The contracts of a client may add so many for each
/// contract that it may have, and at least the second number.
const STREAMS_A_CONTRACT: usize = 20;
const STREAMS_MIN: usize = 1_000_000;

/// An estimate of the memory of a connection with short messages.
pub(super) const CONNECTION_BYTES: usize = 64 << 10;

/// The listener's end of one connection. Dropping it ends the contracts of the client.
pub struct ListenerLink {
    inbound: Inbound,
    client: Client,
}

struct Client {
    shared: Arc<Shared>,
    rights: Rights,
    contracts_max: usize,
    /// The streams that each contract has added, if any, and how many more the client may add.
    streams: BTreeMap<ContractId, usize>,
    streams_left: usize,
    session: Session,
    /// The client's `Ready` or ping waits for this, because the listener's own home has to answer first.
    question: Option<Question>,
    /// Has an item when the position of the listener has changed.
    moves: Agenda<()>,
    out: Outbound,
    /// The most bytes that have waited in `out`. The buffers of the socket grow with them, and do not shrink.
    out_peak: usize,
    /// For the buffers and the session.
    charge: Charge,
    waker: Waker,
}

impl ListenerLink {
    /// Admits a client. `waker` is woken when there is something to [transmit](Self::transmit).
    pub fn new(
        exchange: &Exchange,
        name: &str,
        rights: Rights,
        contracts_max: usize,
        waker: &Waker,
    ) -> Self {
        Self::with_budget(exchange, name, rights, contracts_max, Budget::new(None, || ()), waker)
    }

    /// Admits a client that shares a limit of memory with others.
    pub(super) fn with_budget(
        exchange: &Exchange,
        name: &str,
        rights: Rights,
        contracts_max: usize,
        budget: Arc<Budget>,
        waker: &Waker,
    ) -> Self {
        let charge = Charge::new(budget, CONNECTION_BYTES);
        let shared = exchange.shared.clone();
        let moves = Agenda::new(waker);
        let on_move = moves.watch(());
        let party = shared.with(|table| table.add_client(name, on_move, charge.another(0)));
        let mut session = Session::of_party(&shared, RandomState::new().hash_one(()), party, waker);
        session.transfer.charge = Some(charge.another(0));

        let client = Client {
            session,
            shared,
            rights,
            contracts_max,
            streams: BTreeMap::new(),
            streams_left: contracts_max.saturating_mul(STREAMS_A_CONTRACT).max(STREAMS_MIN),
            question: None,
            moves,
            out: Outbound::default(),
            out_peak: 0,
            charge,
            waker: waker.clone(),
        };
        Self { inbound: Inbound::default(), client }
    }

    /// Returns the first message for the client.
    pub fn welcome(&mut self, idle_timeout: Duration) -> Result<Vec<u8>, CloseReason> {
        self.client.moves.take();
        Ok(handshake::write(&Welcome { idle_timeout, position: self.client.position()? }))
    }

    /// Whether the owner may pass more bytes to [`handle`](Self::handle).
    pub fn wants_input(&self) -> bool {
        self.client.out.len() < UNREAD_MAX
    }

    /// How many contracts the client has.
    pub fn contracts(&self) -> usize {
        self.client.session.contract_count()
    }

    /// How many of these next bytes of the client end one frame. The owner can take turns with other work by that.
    pub fn frame_len(&self, bytes: &[u8]) -> usize {
        self.inbound.frame_len(bytes)
    }

    /// Handles bytes of the client. After an error, the owner drops the link.
    pub fn handle(&mut self, bytes: &[u8]) -> Result<(), CloseReason> {
        let Self { inbound, client } = self;
        let large_max = if client.rights.expose.is_empty() { 0 } else { client.shared.state_max() };
        inbound.read(bytes, large_max, |frame, data| client.handle(frame, data))?;
        self.check_memory()
    }

    /// Fails if the client has taken memory beyond the limit. Its streams also grow while nothing is transmitted.
    pub(super) fn check_memory(&mut self) -> Result<(), CloseReason> {
        let Client { session, out, out_peak, charge, .. } = &mut self.client;
        *out_peak = out.len().max(*out_peak);
        charge.set(CONNECTION_BYTES + 2 * *out_peak + self.inbound.large_len() + session.bytes());
        if charge.is_overdrawn() { Err(CloseReason::OutOfMemory) } else { Ok(()) }
    }

    /// Returns the next message. To be called only when the socket has taken the one before.
    pub fn transmit(&mut self) -> Result<Option<Vec<u8>>, CloseReason> {
        if self.client.out.wants_batch() {
            self.client.write()?;
            self.check_memory()?;
        }
        Ok(self.client.out.take_message())
    }
}

impl Client {
    fn position(&self) -> Result<Position, CloseReason> {
        let path = self.shared.with(|table| table.path()).ok_or(CloseReason::GoingAway)?;
        self.charge.budget.adapt_to(self.shared.state_max());
        Ok(Position { path, state_max: self.shared.state_max() })
    }

    fn handle(&mut self, frame: Frame, data: &[u8]) -> Result<(), CloseReason> {
        if !matches!(frame, Frame::Update(_)) {
            self.waker.wake_by_ref();
        }
        match &frame {
            Frame::Attach(_) if self.session.phase == Phase::Detached => {}
            _ if self.session.phase == Phase::Detached => return Err(CloseReason::Malformed),
            Frame::Declare(id, target, terms) => {
                if !self.session.has_contract(*id)
                    && let Some(denial) =
                        self.check(target, *terms).or_else(|| self.reserve(*id, target))
                {
                    Frame::write_denial(*id, denial, &mut self.out.frames);
                    return Ok(());
                }
            }
            // The listener takes no state and no sink on the word of a client.
            Frame::Claim(..) => return Ok(()),
            Frame::Update(update) | Frame::Large { update, .. } => {
                if self.session.is_feed(update.channel) {
                    return Err(CloseReason::Malformed);
                }
                // Before the state is published: its observers would keep it beyond this connection.
                let len =
                    if let Encoding::Delta { len } = update.encoding { len } else { data.len() };
                if len <= self.shared.state_max() && !self.charge.budget.admits_state(len) {
                    return Err(CloseReason::OutOfMemory);
                }
            }
            Frame::Ready | Frame::Ping(_) => self.question = Some(Question::ask(&self.shared)),
            Frame::Withdraw(id) => self.streams_left += self.streams.remove(id).unwrap_or(0),
            Frame::Resign(_) | Frame::Await(_) | Frame::Sync(_) | Frame::Confirm(_) => {}
            _ => return Err(CloseReason::Malformed),
        }
        Ok(self.session.handle((frame, data), Tenure::default(), &mut self.out.frames)?)
    }

    fn check(&self, target: &Target, terms: Terms) -> Option<Denial> {
        if !self.rights.allow(target, terms) {
            return Some(Denial::Forbidden);
        }
        // A client that is cut off would keep its sink beyond the lease.
        if terms.exposes() && self.shared.permit.is_some() {
            return Some(Denial::Quorum);
        }
        // The home of a cluster takes twice the limit of a node. So the node keeps its own share, and some to spare.
        let of_all_clients = self.shared.with(|table| table.client_contracts());
        let is_full = self.session.contract_count() >= self.contracts_max
            || of_all_clients >= self.shared.limits.contracts_max / 2;
        is_full.then_some(Denial::TooManyContracts)
    }

    fn reserve(&mut self, id: ContractId, target: &Target) -> Option<Denial> {
        let streams = self.shared.with(|table| table.streams_for(target));
        let Some(left) = self.streams_left.checked_sub(streams) else {
            return Some(Denial::TooManyContracts);
        };
        if !self.charge.budget.admits(target.bytes(streams)) {
            return Some(Denial::OutOfMemory);
        }
        self.streams_left = left;
        self.streams.extend((streams > 0).then_some((id, streams)));
        None
    }

    fn write(&mut self) -> Result<(), CloseReason> {
        // Before the batch, which then has all that came before the answer.
        let waker = || Some(self.waker.clone());
        let is_answered = self.question.take_if(|it| it.poll_with(waker()).is_ready()).is_some();

        // An exchange that leaves answers each question at once.
        if self.moves.take().is_some() {
            Frame::Position(self.position()?).write(&mut self.out.frames);
        } else if is_answered {
            self.position()?;
        }

        if self.session.phase >= Phase::Answering {
            let tenure = Tenure { is_gathering: self.question.is_some(), ..Tenure::default() };
            self.session.write(tenure, &mut self.out.frames);
            self.out.write_piece(&mut self.session.transfer);
        }
        Ok(())
    }
}

impl fmt::Debug for ListenerLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListenerLink").field("rights", &self.client.rights).finish_non_exhaustive()
    }
}
