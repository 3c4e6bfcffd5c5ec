//! `Grant`: an object that the member exposes.

use std::task::{Context, Waker};

use crate::object::arrival::Receipt;
use crate::object::handle::leased::Leased;
use crate::object::handle::sink::ObjectStateSink;
use crate::object::lease::ContractId;
use crate::object::link::wire::{Channel, Frame};
use crate::object::state::{DataVersion, ObjectState};

pub(super) struct Grant {
    pub(super) sink: ObjectStateSink,
    pub(super) contract: ContractId,
    /// The last state that the sink has taken, in the member's count.
    pub(super) accepted: Option<DataVersion>,
    /// The member wants to hear of the arrival of its states.
    is_awaited: bool,
    /// For the accepted state.
    receipt: Option<Receipt>,
    /// The member was told of that arrival, over the present channel.
    is_told: bool,
    waker: Waker,
}

impl Grant {
    pub(super) fn new(sink: ObjectStateSink, contract: ContractId) -> Self {
        let waker = Waker::noop().clone();
        Self {
            sink,
            contract,
            accepted: None,
            is_awaited: false,
            receipt: None,
            is_told: false,
            waker,
        }
    }

    /// Tells the member of the sink, for the first time or after it has attached again.
    pub(super) fn open(&mut self, channel: Channel, waker: Waker, out: &mut Vec<u8>) {
        (self.waker, self.is_told) = (waker, false);
        let (contract, accepted) = (self.contract, self.accepted);
        Frame::Grant { channel, contract, object: self.sink.descriptor().clone(), accepted }
            .write(out);
    }

    pub(super) fn accept(&mut self, state: ObjectState) {
        let (version, arrivals) = (state.version, &self.sink.leased.shared.arrivals);
        let receipt = self.is_awaited.then(|| arrivals.watch(&state.data, &self.waker));
        // Asked first: an observer may go because it has the state.
        let arrives_here = self.is_awaited && self.is_observed_here();
        if self.sink.publish(state).is_ok() {
            receipt.iter().filter(|_| arrives_here).for_each(Receipt::note_arrival);
            (self.accepted, self.receipt, self.is_told) = (Some(version), receipt, false);
        }
    }

    pub(super) fn await_arrival(&mut self) {
        self.is_awaited = true;
        self.receipt.iter().filter(|_| self.is_observed_here()).for_each(Receipt::note_arrival);
    }

    fn is_observed_here(&self) -> bool {
        let Leased { shared, lease, .. } = &self.sink.leased;
        shared.with(|table| table.is_observed_here(lease))
    }

    /// Tells the member if the accepted state has arrived.
    pub(super) fn write_arrival(&mut self, channel: Channel, out: &mut Vec<u8>) {
        if let Some((receipt, version)) = self.receipt.as_ref().zip(self.accepted)
            && !self.is_told
            && receipt.has_arrived(&self.waker)
        {
            self.is_told = true;
            Frame::Arrived(channel, version).write(out);
        }
    }

    pub(super) fn resign(&self) {
        let Leased { shared, lease, .. } = &self.sink.leased;
        shared.with(|table| table.release(lease));
    }

    /// Returns whether the sink has ended, and the fate of its last state is known. If not, a change wakes the channel.
    ///
    /// At a listener with a home above it, the sink has only posted that state.
    pub(super) fn has_ended(&self) -> bool {
        let Leased { shared, lease, .. } = &self.sink.leased;
        self.sink.poll_ended(&Context::from_waker(&self.waker)).is_ready()
            && !shared.with(|table| table.awaits_answer(lease))
    }

    /// The last state of an ended sink, if the home has accepted it.
    pub(super) fn confirmed(&self) -> Option<DataVersion> {
        self.accepted.filter(|_| self.sink.leased.lease.unconfirmed().is_none())
    }
}
