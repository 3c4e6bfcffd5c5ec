//! `Transfer`: the states of one attachment, in both directions.
//!
//! The updates of a channel arrive in order, so each can be a difference from the one before. A large update has a
//! stream of its own, and delays no other object. It keeps the order by confirmations: it starts when the peer has
//! confirmed all that came before in its channel, and the channel rests until the peer has confirmed it, too.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use super::agenda::Agenda;
use super::delta;
use super::wire::{BATCH, Channel, Encoding, Frame, Update, Violation};
use crate::object::shared::Shared;
use crate::object::state::{DataBytes, Freshness, ObjectState};
use crate::object::table::{Charge, KeptState};

/// An update with more bytes is large.
const SMALL_MAX: usize = 16 << 10;
/// How many large updates are on their way to one node.
pub(in crate::object) const LARGE_MAX: usize = 4;

pub(in crate::object) struct Transfer {
    shared: Arc<Shared>,
    pub(super) attachment: u64,
    /// The channels that may have something to send.
    pub(super) agenda: Agenda<Channel>,
    flows: HashMap<Channel, Flow>,
    /// The channels whose large updates may start, the oldest first.
    queued: VecDeque<Channel>,
    in_flight: BTreeSet<Channel>,
    /// The channels that send nothing until the peer has confirmed an update. They come on the agenda after that.
    resting: BTreeSet<Channel>,
    /// Counts the states that pass, at the listener's end of a link.
    pub(in crate::object) charge: Option<Charge>,
}

/// What is left of one batch of states.
pub(super) struct Round {
    turns: usize,
    /// The batch ends when the output has so many bytes.
    full: usize,
}

#[derive(Default)]
struct Flow {
    /// The bases of the next differences.
    sent: Option<DataBytes>,
    received: Option<DataBytes>,
    /// Counts `sent` for a client.
    kept: KeptState,
    /// The peer has confirmed everything that was sent.
    is_confirmed: bool,
    large: Option<Box<(Update, DataBytes)>>,
}

impl Transfer {
    pub(super) fn new(shared: &Arc<Shared>, attachment: u64, link: &Waker) -> Self {
        Self {
            shared: shared.clone(),
            attachment,
            agenda: Agenda::new(link),
            flows: HashMap::new(),
            queued: VecDeque::new(),
            in_flight: BTreeSet::new(),
            resting: BTreeSet::new(),
            charge: None,
        }
    }

    /// Opens a channel, of whose object this side has `data`. Returns a waker that puts the channel on the agenda.
    pub(super) fn open(&mut self, channel: Channel, data: Option<DataBytes>) -> Waker {
        self.flows.insert(channel, Flow { received: data, ..Flow::default() });
        self.agenda.watch(channel)
    }

    pub(super) fn close(&mut self, channel: Channel) {
        if self.flows.remove(&channel).is_some_and(|flow| flow.large.is_some()) {
            self.queued.retain(|queued| *queued != channel);
        }
        self.in_flight.remove(&channel);
        self.resting.remove(&channel);
        self.agenda.remove(channel);
    }

    pub(super) fn is_open(&self, channel: Channel) -> bool {
        self.flows.contains_key(&channel)
    }

    /// Begins a batch, in which each channel that is due has one turn.
    pub(super) fn round(&self, out: &[u8]) -> Round {
        Round { turns: self.agenda.len(), full: out.len() + BATCH }
    }

    /// Returns the next channel of a batch.
    pub(super) fn next_due(&mut self, round: &mut Round, out: &[u8]) -> Option<Channel> {
        loop {
            round.turns = round.turns.checked_sub(1).filter(|_| out.len() < round.full)?;
            let channel = self.agenda.take()?;
            if !self.resting.contains(&channel) {
                return Some(channel);
            }
        }
    }

    /// The channels that rest, each with the length of its last state.
    pub(super) fn resting(&self) -> impl Iterator<Item = (Channel, usize)> {
        let len = |channel| self.flows[channel].sent.as_ref().map_or(0, |data| data.len());
        self.resting.iter().map(move |channel| (*channel, len(channel)))
    }

    /// Returns the data that a channel has sent last, if the peer has confirmed it.
    pub(super) fn confirmed(&self, channel: Channel) -> Option<&DataBytes> {
        let flow = self.flows.get(&channel)?;
        flow.sent.as_ref().filter(|_| flow.is_confirmed && !self.resting.contains(&channel))
    }

    /// Whether nothing waits to be sent or confirmed.
    pub(super) fn is_idle(&self) -> bool {
        self.agenda.len() == 0 && self.resting.is_empty()
    }

    /// Sends a frame that the next update of a channel must not overtake.
    pub(super) fn send_ahead(&mut self, channel: Channel, frame: &Frame, out: &mut Vec<u8>) {
        if let Some(flow) = self.flows.get_mut(&channel) {
            flow.is_confirmed = false;
            frame.write(out);
        }
    }

    /// Sends a state. If the peer `has_data` already, only the freshness travels.
    pub(super) fn send(
        &mut self,
        channel: Channel,
        state: ObjectState,
        has_data: bool,
        out: &mut Vec<u8>,
    ) {
        let Some(flow) = self.flows.get_mut(&channel) else { return };
        let ObjectState { data, format, version, freshness } = state;
        let stale = match freshness {
            Freshness::Live => None,
            Freshness::Stale { since, reason } => Some((reason, self.shared.now() - since)),
        };
        let update = |encoding| Update { channel, version, format, stale, encoding };
        let charge = self.charge.as_ref();
        flow.kept = charge.map(|charge| charge.keep_state(&data)).unwrap_or_default();
        let base = flow.sent.replace(data.clone());

        // A large difference waits beside its state, once for each client. The whole state is shared.
        let (update, data) = if has_data {
            (update(Encoding::Same), DataBytes::default())
        } else if let Some(delta) = base.and_then(|base| delta::encode(&base, &data))
            && let charge = charge.filter(|_| delta.len() > SMALL_MAX)
            && charge.is_none_or(|charge| charge.budget.can_spare(delta.len()))
        {
            let delta = DataBytes::from(delta);
            charge.inspect(|charge| charge.count_state(&delta));
            (update(Encoding::Delta { len: data.len() }), delta)
        } else {
            (update(Encoding::Whole), data)
        };
        if data.len() <= SMALL_MAX {
            flow.is_confirmed = false;
            self.agenda.add(channel); // for its next state
            return Frame::Update(update).write_with(&data, out);
        }
        flow.large = Some(Box::new((update, data)));
        self.resting.insert(channel);
        if flow.is_confirmed {
            self.queued.push_back(channel);
        } else {
            Frame::Sync(channel).write(out);
        }
    }

    /// Lets a channel rest until the peer has confirmed its last state. Returns false if there is nothing to confirm.
    pub(super) fn await_confirmation(&mut self, channel: Channel, out: &mut Vec<u8>) -> bool {
        let is_open = |flow: &Flow| flow.sent.is_some() && !flow.is_confirmed;
        if self.flows.get(&channel).is_some_and(is_open) && self.resting.insert(channel) {
            Frame::Sync(channel).write(out);
        }
        self.resting.contains(&channel)
    }

    /// Returns a large update that may start: its frame, and its data.
    pub(in crate::object) fn next_large(&mut self) -> Option<(Vec<u8>, DataBytes)> {
        let channel = self.queued.pop_front_if(|_| self.in_flight.len() < LARGE_MAX)?;
        let (update, data) = *self.flows.get_mut(&channel)?.large.take()?;
        self.in_flight.insert(channel);
        let mut frame = Vec::new();
        Frame::Large { attachment: self.attachment, len: data.len(), update }.write(&mut frame);
        Some((frame, data))
    }

    /// Handles a frame about states. Returns the state that it carries, unless its channel is closed.
    pub(super) fn handle(
        &mut self,
        frame: Frame,
        data: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<Option<(Channel, ObjectState)>, Violation> {
        match frame {
            Frame::Update(update) => return self.receive(update, data),
            Frame::Large { attachment, update, .. } if attachment == self.attachment => {
                Frame::Confirm(update.channel).write(out);
                return self.receive(update, data);
            }
            Frame::Large { .. } => {}
            Frame::Sync(channel) => Frame::Confirm(channel).write(out),
            Frame::Confirm(channel) => self.confirm(channel),
            _ => return Err(Violation::Malformed),
        }
        Ok(None)
    }

    /// Lets all channels go on without a confirmation. That keeps their order only if all updates share one stream,
    /// and no large one is partly written.
    pub(in crate::object) fn assume_confirmed(&mut self) {
        for channel in self.resting.clone() {
            self.confirm(channel);
        }
    }

    /// The peer has all that the channel has sent.
    fn confirm(&mut self, channel: Channel) {
        let Some(flow) = self.flows.get_mut(&channel) else { return };
        if flow.large.is_some() {
            if !std::mem::replace(&mut flow.is_confirmed, true) {
                self.queued.push_back(channel);
            }
        } else if self.resting.remove(&channel) {
            flow.is_confirmed = true;
            self.in_flight.remove(&channel);
            self.agenda.add(channel);
        }
    }

    fn receive(
        &mut self,
        update: Update,
        data: &[u8],
    ) -> Result<Option<(Channel, ObjectState)>, Violation> {
        let Update { channel, version, format, stale, encoding } = update;
        let Some(flow) = self.flows.get_mut(&channel) else { return Ok(None) };
        let len = if let Encoding::Delta { len } = encoding { len } else { data.len() };
        if len > self.shared.state_max() || format.is_too_long() {
            return Err(Violation::TooLarge);
        }
        let base = flow.received.take();
        flow.received = match encoding {
            Encoding::Whole => Some(data.to_vec().into()),
            Encoding::Same => base,
            Encoding::Delta { len } => {
                base.and_then(|it| delta::decode(&it, data, len)).map(Arc::new)
            }
        };
        let data = flow.received.clone().ok_or(Violation::BadDelta)?;
        self.charge.iter().for_each(|charge| charge.count_state(&data));
        let freshness = stale.map_or(Freshness::Live, |(reason, time)| {
            let now = self.shared.now();
            Freshness::Stale { since: now.checked_sub(time).unwrap_or(now), reason }
        });
        Ok(Some((channel, ObjectState { data, format, version, freshness })))
    }
}
